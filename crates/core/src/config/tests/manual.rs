//! The YAML examples of the README and the manual.

use super::{Config, yaml_blocks};
use crate::config::acls;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The clusters that a part of a file may name.
const CLUSTERS: [&str; 7] = ["primary", "secondary", "old", "old-standby", "new", "new-standby", "c2"];

fn pages(path: PathBuf) -> Vec<PathBuf> {
    match fs::read_dir(&path) {
        Ok(entries) => entries.flat_map(|entry| pages(entry.expect("an entry").path())).collect(),
        Err(_) => path.extension().is_some_and(|kind| kind == "md").then_some(path).into_iter().collect(),
    }
}

/// The files that an example can stand for: it is whole, or has keys of the top level, of a cluster or of a virtual cluster.
fn files(example: &str) -> Vec<String> {
    let clusters = CLUSTERS.map(|name| format!("  {name}:\n    bootstrap_servers: [{name}:9092]\n")).concat();
    let clusters = format!("clusters:\n{clusters}");
    let main = |keys: &str, more: &[&str]| {
        let is_missing =
            |line: &&&str| !keys.contains(&format!("    {}", line.split(' ').next().expect("a key")));
        let needed = ["listen: 127.0.0.1:9092", "chain: [primary]"];
        let added: Vec<&str> = needed.iter().chain(more).filter(is_missing).copied().collect();
        format!("virtual_clusters:\n  main:\n    {}\n{keys}", added.join("\n    "))
    };
    let keys = if example.starts_with(' ') {
        example.to_owned()
    } else {
        format!("\n{example}").replace('\n', "\n    ")
    };
    let secure = ["tls: { cert_file: a.pem, key_file: a.key }", "authorization: allow_everything"];
    vec![
        example.to_owned(),
        format!("{example}{}", main("", &[])),
        format!("{clusters}{example}"),
        format!("{clusters}{example}{}", main("", &[])),
        format!("{clusters}{}", main(&keys, &[])),
        format!("{clusters}{}", main(&keys, &secure)),
        format!(
            "{clusters}{}",
            main(&format!("    chain: [primary, secondary]\n{keys}"), &["replication: asynchronous"])
        ),
    ]
}

/// Why no reading of an example is valid.
fn faults(example: &str) -> Option<String> {
    if example.starts_with("- ") {
        return acls::parse(example, "acls.yaml").err().map(|errors| errors.to_string());
    }
    let set = |name: &str| Some(format!("value of {name}"));
    let errors =
        |file: &String| Config::parse_with(file, "pointsman.yaml", Path::new("/etc/pointsman"), &set).err();
    files(example).iter().map(|file| errors(file).map(|errors| format!("{errors}\n\n"))).collect()
}

#[test]
fn docs_show_valid_yaml_only() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let (mut read, mut found) = (0, Vec::new());
    for page in ["README.md", "docs"].into_iter().flat_map(|name| pages(root.join(name))) {
        for example in yaml_blocks(&fs::read_to_string(&page).expect("a page")) {
            found.extend(faults(example).map(|faults| format!("{}:\n{example}\n{faults}", page.display())));
            read += 1;
        }
    }
    assert!(found.is_empty(), "{}", found.concat());
    assert!(read > 30, "{read}");
}

#[test]
fn docs_with_a_wrong_key_or_value_are_found() {
    for example in ["    positions: two_logs\n", "advise: true\n", "- { allow: User:a, topic: b }\n"] {
        assert!(faults(example).is_some(), "{example}");
    }
}

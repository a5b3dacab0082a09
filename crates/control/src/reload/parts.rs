//! Digests of the parts of a configuration file, by which the status tells that instances of a fleet have different files.
//!
//! They are made of what [may be shown](Shown), so nobody can try passwords against them. What a digest covers must not change between releases.

use crate::state::checksum::digest;
use pointsman_core::{config::Shown, fleet::FileDigests};
use serde_json::Value;
use std::collections::BTreeMap;

/// Each of their entries is a part of its own.
const NAMED: [&str; 2] = ["clusters", "virtual_clusters"];
/// Hexadecimal digits of a digest. Every instance reads all reports in each round.
const DIGITS: usize = 12;

pub(super) fn digests(file: &Shown) -> FileDigests {
    let mut all = FileDigests::new();
    let mut add = |path: &[&str], value: &Value| {
        if let Some(text) = canonical(path, value) {
            all.insert(path.join(".").into(), digest(&text)[..DIGITS].into());
        }
    };
    for (key, value) in file.config.as_object().into_iter().flatten() {
        match value.as_object().filter(|_| NAMED.contains(&key.as_str())) {
            Some(entries) => entries.iter().for_each(|(name, value)| add(&[key, name], value)),
            None => add(&[key], value),
        }
    }
    all
}

/// The text of a value, whatever the order of its keys. `None`: it has nothing that instances share.
fn canonical(path: &[&str], value: &Value) -> Option<String> {
    match value {
        _ if is_own(path) => None,
        Value::Null => None,
        // The short form of `admin.listen`.
        Value::String(_) if matches!(path, ["admin"]) => None,
        Value::Object(entries) => {
            let entry = |(key, value): (&String, &Value)| {
                Some((key.clone(), canonical(&[path, &[key.as_str()]].concat(), value)?))
            };
            let shared: BTreeMap<String, String> = entries.iter().filter_map(entry).collect();
            let texts =
                Vec::from_iter(shared.iter().map(|(key, text)| format!("{}:{text}", Value::from(&**key))));
            // `tls: {}` turns TLS on, but a part with only the instance's address says nothing.
            (!texts.is_empty() || path.len() > 1).then(|| format!("{{{}}}", texts.join(",")))
        }
        Value::Array(items) => {
            let mut texts = Vec::from_iter(items.iter().filter_map(|item| canonical(path, item)));
            if path.last() == Some(&"bootstrap_servers") {
                texts.sort();
            }
            Some(format!("[{}]", texts.join(",")))
        }
        _ if path.last().copied().is_some_and(names_file) => Some("file".into()),
        scalar => Some(scalar.to_string()),
    }
}

/// The name of an instance, its addresses, and its way to etcd.
fn is_own(path: &[&str]) -> bool {
    matches!(
        path,
        ["admin" | "metrics", "listen"]
            | ["state", "fleet", "instance" | "advertise" | "peer_listen" | "peer_advertise"]
            | ["state", "etcd", "endpoints"]
            | ["clusters", _, "health_listeners"]
            | ["virtual_clusters", _, "listen" | "advertise"]
    )
}

/// Only the presence of such a key counts, because each machine can have its own paths and certificates.
fn names_file(key: &str) -> bool {
    matches!(key, "file" | "directory") || key.ends_with("_file")
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::{
        config::shown,
        fleet::{Leader, Report, View},
    };

    const FILE: &str = "\
admin: { listen: 127.0.0.1:9901 }
state: { etcd: { endpoints: [e:1] }, fleet: { instance: one, decide: majority } }
clusters:
  a: { bootstrap_servers: [a:1, a:2], sasl: { username: p, password: hunter2 } }
virtual_clusters:
  main: { listen: 127.0.0.1:9092, chain: [a], tls: { cert_file: one.pem } }
";

    fn differences(other: &str) -> String {
        let report = |text| Report { file: digests(&shown(text)), ..Report::default() };
        let view = View {
            leader: Some(Leader { instance: "one".into(), election: 1 }),
            instances: [("one".into(), report(FILE))].into(),
            ..View::default()
        };
        view.file_differences(&report(other)).join(" ")
    }

    #[test]
    fn each_part_counts_except_for_secrets_and_what_belongs_to_one_instance() {
        for (old, new, expected) in [
            ("127.0.0.1", "127.0.0.2", ""),
            ("one", "two", ""),
            ("e:1", "e:2", ""),
            ("hunter2", "hunter3", ""),
            ("a:1, a:2", "a:2, a:1", ""),
            ("instance: one, decide: majority", "decide: majority", ""),
            ("admin: { listen: 127.0.0.1:9901 }", "# a comment", ""),
            ("{ listen: 127.0.0.1:9901 }", "127.0.0.2:9901", ""),
            ("a:2", "b:2", "clusters.a"),
            ("  a:", "  b:", "clusters.b clusters.a"),
            ("majority", "leader", "state"),
            ("admin: {", "log: { format: json }\nadmin: { users_file: u,", "admin log"),
            ("cert_file: one.pem", "", "virtual_clusters.main"),
            ("chain: [a]", "chain: [a], failover: { automatic: false }", "virtual_clusters.main"),
        ] {
            assert_eq!(differences(&FILE.replace(old, new)), expected, "{new}");
        }
        assert_eq!(differences(""), "", "an instance that reports no file");
    }
}

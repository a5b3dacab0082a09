//! A snapshot of all help texts, so that a change to them can be reviewed in one file.

use std::{env, fs, process::Command};

const SNAPSHOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/help_texts.txt");
const UPDATE: &str = "UPDATE_SNAPSHOTS=1 cargo test --workspace --test help_texts";

/// A command line and what it prints.
fn transcript(args: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_pointsman")).args(args).output().expect("the binary");
    assert!(output.status.success() && output.stderr.is_empty(), "{args:?}: {output:?}");
    format!("$ pointsman {}\n{}", args.join(" "), String::from_utf8_lossy(&output.stdout))
}

/// The general help, and that of each command that it lists.
fn all_texts() -> String {
    let general = transcript(&["--help"]);
    let rows = general.split_once("\nCommands:\n").expect("a list of commands").1.lines();
    let names = rows.map_while(|row| row.strip_prefix("  ")?.split(' ').next());
    let texts: Vec<String> =
        names.filter(|name| !name.is_empty()).map(|name| transcript(&[name, "--help"])).collect();
    assert!(texts.len() > 10, "{general}");
    format!("{general}\n{}", texts.join("\n"))
}

#[test]
fn help_texts_match_their_snapshot() {
    let texts = all_texts();
    if env::var_os("UPDATE_SNAPSHOTS").is_some_and(|value| value == "1") {
        fs::write(SNAPSHOT, &texts).expect("a writable file");
    }
    let snapshot = fs::read_to_string(SNAPSHOT).expect("the snapshot");
    let equal = texts.lines().zip(snapshot.lines()).take_while(|(found, expected)| found == expected).count();
    let (found, expected) = (texts.lines().nth(equal), snapshot.lines().nth(equal));
    assert_eq!(found, expected, "{SNAPSHOT}:{}; if the change is intended, run `{UPDATE}`", equal + 1);
}

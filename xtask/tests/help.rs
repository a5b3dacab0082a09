//! Whoever asks for help gets it, and success.

use std::process::Command;

/// The tasks that the general help lists.
fn tasks(help: &str) -> Vec<&str> {
    let list = help.split_once("Tasks:\n").expect("a list of tasks").1;
    list.lines().map_while(|line| line.split_whitespace().next()).collect()
}

fn help_of(args: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_xtask")).args(args).output().expect("xtask starts");
    assert_eq!(output.status.code(), Some(0), "{args:?}: {output:?}");
    assert!(output.stderr.is_empty(), "{args:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn every_help_is_printed_and_exits_with_0() {
    let general = help_of(&["--help"]);
    assert_eq!((help_of(&["-h"]), help_of(&["help"])), (general.clone(), general.clone()));
    let dispatch = include_str!("../src/main.rs");
    let known = dispatch.lines().filter_map(|line| line.trim().strip_prefix('"')?.split_once("\" => "));
    assert_eq!(tasks(&general), known.map(|(name, _)| name).collect::<Vec<_>>());
    // The others are programs of their own, whose tests ask them.
    for task in
        tasks(&general).into_iter().filter(|t| !["bench", "drill", "fuzz", "matrix", "simulate"].contains(t))
    {
        assert_eq!(help_of(&[task, "--help"]), general, "{task}");
    }
}

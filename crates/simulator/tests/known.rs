//! The faults that Pointsman still has: each case shows its fault, and the reference names each case.

use std::{collections::BTreeSet, fs, ops::Range, process::Command};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/guarantees.md");

struct Known {
    case: String,
    seeds: Range<u64>,
    finding: String,
}

/// Returns whether it has passed, and its output.
fn run(args: &[&str]) -> (bool, String) {
    let output =
        Command::new(env!("CARGO_BIN_EXE_simulate")).args(args).output().expect("the simulator starts");
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}

fn known_faults() -> Vec<Known> {
    let (has_passed, list) = run(&["--list-known-faults"]);
    assert!(has_passed, "{list}");
    let parse = |line: &str| {
        let [case, start, end, finding] = Vec::from_iter(line.split('\t'))[..] else { panic!("{line}") };
        let [start, end] = [start, end].map(|seed| seed.parse().expect("a seed"));
        Known { case: case.into(), seeds: start..end, finding: finding.into() }
    };
    list.lines().map(parse).collect()
}

#[test]
fn each_known_fault_is_still_found() {
    let is_found = |known: &Known| {
        known.seeds.clone().any(|seed| {
            let (has_passed, text) = run(&["--case", &known.case, "--seed", &seed.to_string()]);
            !has_passed && text.contains(&known.finding)
        })
    };

    let gone =
        Vec::from_iter(known_faults().into_iter().filter(|known| !is_found(known)).map(|known| known.case));

    assert!(gone.is_empty(), "{gone:?} pass: remove them from the known faults, or repair their steps");
}

#[test]
fn the_page_guarantees_names_exactly_the_known_faults() {
    let page = fs::read_to_string(PAGE).expect("the page");
    let section =
        page.split("\n## ").find(|section| section.starts_with("Known faults")).expect("the section");

    let named = section.lines().filter_map(|row| row.strip_suffix("` |")?.rsplit('`').next());

    let known = BTreeSet::from_iter(known_faults().into_iter().map(|known| known.case));
    assert_eq!(BTreeSet::from_iter(named.map(str::to_owned)), known);
}

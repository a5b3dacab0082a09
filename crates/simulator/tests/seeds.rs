//! The share of seeds that every test run includes, and the proof that a seed repeats.

use std::process::Command;

fn simulate(args: &[&str]) -> String {
    let output =
        Command::new(env!("CARGO_BIN_EXE_simulate")).args(args).output().expect("the simulator starts");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text
}

#[test]
fn the_first_seeds_have_no_violation() {
    assert!(simulate(&["--seeds", "0..200"]).starts_with("0 of "));
}

#[test]
fn the_first_seeds_with_replication_have_no_violation() {
    assert!(simulate(&["--seeds", "1000000..1000100"]).starts_with("0 of "));
    assert!(simulate(&["--seeds", "900000..900015"]).starts_with("0 of "));
}

#[test]
fn the_first_seeds_with_placeholders_have_no_violation() {
    assert!(simulate(&["--seeds", "800000..800020"]).starts_with("0 of "));
}

#[test]
fn the_first_seeds_with_shared_clusters_have_no_violation() {
    assert!(simulate(&["--seeds", "2000000..2000040"]).starts_with("0 of "));
}

#[test]
fn the_first_seeds_with_peers_have_no_violation() {
    assert!(simulate(&["--seeds", "3000000..3000012"]).starts_with("0 of "));
}

#[test]
fn two_clusters_that_acknowledge_one_partition_are_found() {
    let is_found = |seed: u64| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_simulate"));
        let output =
            command.args(["--without-permit", "--seed", &seed.to_string()]).output().expect("it starts");
        !output.status.success()
            && String::from_utf8_lossy(&output.stdout).contains("two clusters acknowledge")
    };
    assert!((3_000_001..3_000_100).any(is_found));
}

#[test]
fn a_seed_gives_the_same_history_again() {
    for seed in ["0", "3002001", "4002002"] {
        let run = || simulate(&["--seed", seed, "--log", "debug"]);
        assert_eq!(run(), run());
    }
}

#[test]
fn the_first_seeds_with_synchronous_replication_have_no_violation() {
    assert!(simulate(&["--seeds", "4000001..4000021"]).starts_with("0 of "));
}

#[test]
fn each_rule_of_synchronous_replication_is_missed() {
    for (rule, _) in pointsman_core::log::synchronous::Rule::ALL {
        let fails = |seed: &String| {
            let output = Command::new(env!("CARGO_BIN_EXE_simulate"))
                .args(["--without", rule, "--seed", seed])
                .output();
            !output.expect("it starts").status.success()
        };
        // The search begins where the rare ones were last found.
        let first = match rule {
            "decision" => 4_000_065,
            "catch-up" | "eligibility" => 4_000_003,
            "commit" => 4_000_033,
            "transaction" => 4_000_175,
            "completion" => 4_000_301,
            _ => 4_000_023,
        };
        // Every 21st seed is a day of transactions.
        let step = if matches!(rule, "transaction" | "completion") { 21 } else { 1 };
        let seed =
            (first..).step_by(step).take(450).map(|seed: u64| seed.to_string()).find(fails).expect(rule);
        assert!(simulate(&["--seed", &seed]).contains(" passes: "), "{rule}");
    }
}

#[test]
fn seeds_with_a_common_start_differ_after_it() {
    let summary = |seed: &str| simulate(&["--seed", seed]).replace(seed, "");
    assert_ne!(summary("4002002"), summary("4004002"));
}

#[test]
fn an_instance_restarts_after_a_common_start() {
    assert!(simulate(&["--seed", "4032002"]).contains(" passes: "));
}

#[test]
fn the_help_names_the_command() {
    assert!(simulate(&["--help"]).contains("cargo xtask simulate"));
}

/// A commit in flight at a reset, drains while a member reconnects or looks for its offsets, and a write that arrives after a switch.
#[test]
fn seeds_with_rare_coincidences_have_no_violation() {
    for seed in ["83301", "43497", "66242", "70362", "76467", "85812", "3072000"] {
        assert!(simulate(&["--seed", seed]).contains(" passes: "), "{seed}");
    }
}

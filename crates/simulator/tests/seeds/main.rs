//! The seeds and cases of the gate, and the searches that show what the judge finds.

mod clean_copies;
mod dialects;
mod restarts;
mod timestamps;

use pointsman_core::log::Rule;
use std::{collections::BTreeSet, process::Command};

const LOST: &str = "acknowledged records not consumed";
const DUPLICATE: &str = "duplicates without a cause";
const REREAD: &str = "records read again without a cause";
const ERROR: &str = "application errors without a cause";
const WRONG_VALUE: &str = "wrong values in a table";
const UNCOPIED: &str = "records that the copier has left behind";
const FALSE_GREEN: &str = "records missing under a green verdict";
const STOPPED: &str = "its copy has stopped";
/// A search gives up after so many seeds.
const SEARCHED: usize = 500;

/// Returns whether all seeds have passed, and the output.
fn run(args: &str) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_simulate")).args(args.split_whitespace()).output();
    let output = output.expect("the simulator starts");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn simulate(args: &str) -> String {
    let (has_passed, text) = run(args);
    assert!(has_passed, "{text}");
    text
}

fn finds(args: &str, violation: &str) -> bool {
    let (has_passed, text) = run(args);
    !has_passed && text.contains(violation)
}

#[test]
fn the_first_seeds_have_no_violation() {
    simulate("--seeds 0..12");
}

#[test]
fn the_first_single_episodes_have_no_violation() {
    simulate("--seeds 3000001..3000005");
    simulate("--seeds 4000001..4000021");
}

#[test]
fn transactions_go_on_between_brokers_with_hidden_offsets() {
    for dialects in ["redpanda,kafka", "kafka,redpanda"] {
        for first in [6_000_001, 7_000_001] {
            simulate(&format!("--seeds {first}..{} --dialects {dialects}", first + 3));
        }
    }
}

#[test]
#[ignore = "needs minutes"]
fn the_first_seeds_of_each_kind_have_no_violation() {
    for (first, count) in
        [(0, 40), (800_000, 20), (900_000, 15), (1_000_000, 100), (2_000_000, 40), (3_000_000, 12)]
    {
        simulate(&format!("--seeds {first}..{}", first + count));
    }
    simulate("--case three-outages --seeds 0..12");
}

#[test]
fn three_sites_serve_while_only_etcd_is_cut_off() {
    simulate("--case all-instances-lose-etcd --seed 0");
}

/// Without optimisation each takes most of a minute.
const CUTS_IN_THE_GATE: usize = 2;

/// The cases of cuts between sites, each with its seed.
const CUTS: [(&str, u64); 16] = [
    ("two-instances-lose-the-active-cluster", 0),
    ("refuse-waits-for-a-transaction", 0),
    ("refuse-without-a-journal", 0),
    ("one-instance-loses-the-standby", 0),
    ("leader-loses-both-clusters", 0),
    ("leader-fails-over-without-the-standby", 2),
    ("instance-keeps-its-clients", 0),
    ("abandoned-write-after-a-failback", 0),
    ("peers-are-cut-after-a-failover", 0),
    ("leader-loses-a-synchronous-standby", 0),
    ("site-of-the-active-cluster-is-deaf", 0),
    // Seed 1 delays only batches outside of transactions, and seed 6 also one of a transaction.
    ("client-write-arrives-after-a-switch", 1),
    ("client-write-arrives-after-a-switch", 6),
    ("failover-is-never-completed", 0),
    ("peers-are-cut-before-a-failover", 0),
    ("standby-is-lost-amid-a-failover", 2),
];

#[test]
fn work_goes_to_the_instances_that_reach_the_clusters() {
    for (case, seed) in &CUTS[..CUTS_IN_THE_GATE] {
        simulate(&format!("--case {case} --seed {seed}"));
    }
}

#[test]
#[ignore = "needs minutes"]
fn the_other_cuts_between_sites_have_no_violation() {
    for (case, seed) in &CUTS[CUTS_IN_THE_GATE..] {
        simulate(&format!("--case {case} --seed {seed}"));
    }
}

#[test]
#[ignore = "needs minutes"]
fn a_majority_serves_although_its_instances_lack_links() {
    for case in [
        "clients-reach-only-a-cut-off-instance",
        "cut-off-instance-has-no-peers",
        "helper-loses-the-active-cluster",
        "votes-are-tied",
        "peer-link-is-slow",
    ] {
        simulate(&format!("--case {case} --seed 0"));
    }
}

#[test]
#[ignore = "needs minutes"]
fn the_copy_goes_on_to_a_cluster_that_is_replaced_amid_a_failover() {
    simulate("--case cluster-is-replaced-amid-a-failover --seed 1");
}

/// Checks the reads of `orders` in a debug log. The judge lets a late record have a second offset, and this does not.
/// A group may read one offset again: its members' sessions end while the clients are cut off.
fn assert_one_offset_for_each_record(text: &str) {
    let reads = text.lines().filter_map(|line| line.split_once(" reads orders.")?.1.split_once(" at "));
    let places = BTreeSet::from_iter(reads);
    let records = BTreeSet::from_iter(places.iter().map(|(record, _)| record));
    assert!(!records.is_empty(), "{text}");
    assert_eq!(places.len(), records.len(), "a record has two offsets: {places:?}");
}

#[test]
fn a_batch_that_is_resent_after_its_late_delivery_is_not_written_again() {
    let text = simulate("--case write-is-resent-after-its-late-delivery --seed 0 --log debug");

    assert!(text.contains("late records were delivered"), "{text}");
    assert_one_offset_for_each_record(&text);
}

#[test]
fn a_batch_that_is_resent_after_two_failovers_is_not_written_again() {
    let text = simulate("--case write-is-resent-after-two-failovers --seed 0 --log debug");

    assert!(text.contains("moved to a1"), "{text}");
    assert_one_offset_for_each_record(&text);
}

#[test]
fn the_unanswered_writes_of_clients_are_not_delivered_although_their_clock_is_ahead() {
    for case in ["unanswered-write-and-a-fast-clock", "isolated-site-with-a-fast-clock"] {
        let text = simulate(&format!("--case {case} --seed 0 --log info"));

        assert!(text.contains("are discarded") && !text.contains("late records were delivered"), "{text}");
    }
}

#[test]
fn the_ends_of_a_log_keep_their_rules_over_an_asynchronous_failover() {
    simulate("--case empty-partition-at-a-failover --seeds 0..2");
    simulate("--case end-goes-back-at-a-failover --seeds 0..2");
}

#[test]
fn a_late_tombstone_that_has_expired_still_deletes_its_key() {
    let text = simulate("--case late-tombstone-expires --seed 0 --log info");

    assert!(text.contains("late tombstones had expired"), "{text}");
}

#[test]
fn a_static_member_returns_to_a_cluster_that_still_lists_it() {
    simulate("--case static-member-comes-back --seeds 0..2");
    simulate("--case static-member-after-a-restart --seeds 0..2");
}

#[test]
fn a_group_reads_nothing_again_because_of_the_cluster_that_it_has_left() {
    simulate("--case stale-member-blocks-copied-commits --seeds 0..2");
    simulate("--case old-cluster-fails-after-a-switch --seeds 0..2");
}

#[test]
fn a_placeholder_takes_the_last_commit_of_a_member_whose_cluster_is_lost() {
    simulate("--case old-cluster-fails-after-a-switch --seed 0 --dialects redpanda,redpanda");
    simulate("--case old-cluster-fails-after-a-switch --seed 1 --rebalance-delay 3");
}

#[test]
fn an_engine_with_small_steps_gets_over_a_failover() {
    simulate("--case small-steps-after-a-failover --seeds 0..4");
}

#[test]
fn an_engine_with_small_steps_gets_over_a_switch_that_loses_its_leader() {
    simulate("--case leader-dies-in-the-fence-of-a-switch --seeds 0..2");
    simulate("--case leader-dies-before-the-logs-of-a-switch --seed 0");
}

#[test]
fn a_member_that_joins_at_a_switch_reads_nothing_again() {
    simulate("--case switch-during-a-rebalance --seeds 0..4");
    simulate("--case member-joins-at-a-switch --seeds 0..4");
    simulate("--case member-joins-a-fleet-at-a-switch --seeds 0..2");
    simulate("--case heartbeating-member-joins-at-a-switch --seeds 0..2");
}

#[test]
fn a_shared_cluster_protects_like_any_standby() {
    simulate("--case stale-member-on-a-shared-cluster --seed 8");
    simulate("--case shared-cluster-is-replaced-after-a-migration --seeds 0..4");
}

#[test]
fn a_delayed_write_right_before_a_failover_changes_no_offset() {
    simulate("--case failover-right-after-a-stray-write --seeds 0..6");
    simulate("--case failover-right-after-an-abandoned-write --seeds 0..4");
    simulate("--case fleet-fails-over-after-a-stray-write --seed 7");
    simulate("--case standby-in-sync-has-a-stray-write --seed 5");
}

#[test]
#[ignore = "needs minutes"]
fn copies_that_a_cut_has_held_never_arrive() {
    simulate("--seed 8009419");
}

#[test]
#[ignore = "needs minutes"]
fn an_instance_that_has_missed_a_term_recognises_a_resent_batch() {
    simulate("--seed 8009965");
}

#[test]
fn a_crash_amid_a_move_kills_no_producer_and_repeats_no_batch() {
    simulate("--seed 9000401");
    simulate("--case crash-right-after-a-switch --seed 5");
}

#[test]
#[ignore = "needs minutes"]
fn the_first_seeds_on_three_sites_have_no_violation() {
    simulate("--seeds 8000000..8000016");
}

#[test]
#[ignore = "needs minutes"]
fn the_first_seeds_without_a_copy_have_no_violation() {
    simulate("--seeds 700000..700200");
}

#[test]
#[ignore = "needs minutes"]
fn crossed_chains_have_no_violation() {
    for case in ["commits", "synchronous", "reset"] {
        simulate(&format!("--case {case}-on-crossed-chains --seeds 0..10"));
    }
}

#[test]
fn rare_coincidences_have_no_violation() {
    for case in [
        "reset-before-a-loss",
        "drain-after-cut-connections",
        "write-after-a-switch",
        "restart-during-a-switch",
        "switch-while-members-join",
        "switch-without-a-copy-while-members-join",
        "former-chain-is-destroyed-twice",
        "migration-back-to-a-replaced-cluster",
        "standby-fails-after-its-return",
        "migration-after-a-failback",
        "commit-resent-after-a-switch",
        "commit-in-doubt-at-a-switch",
        "new-values-meet-late-ones",
    ] {
        simulate(&format!("--case {case} --seeds 0..2"));
    }
}

#[test]
fn some_races_have_no_violation() {
    for case in [
        "leader-stops-amid-a-failover",
        "resent-batch-has-a-misplaced-copy",
        "abort-follows-a-replay-and-a-restart",
        "commit-overtakes-a-note",
        "commit-is-resent-elsewhere",
    ] {
        simulate(&format!("--case {case} --seed 0"));
    }
}

#[test]
#[ignore = "needs minutes"]
fn no_race_has_a_violation() {
    for case in [
        "leader-stops-amid-a-failover",
        "resent-batch-has-a-misplaced-copy",
        "dead-connection-holds-a-batch",
        "duplicate-outlives-its-first-instance",
        "commit-is-refused-after-a-restart",
        "member-joins-before-a-switch",
        "member-rejoins-by-itself-at-a-switch",
        "copy-begins-anew-on-another-instance",
        "leader-dies-at-a-deletion",
        "leader-dies-while-records-are-deleted",
        "instance-starts-after-an-election",
        "copy-is-deleted-after-a-switch",
        "producer-is-renewed-after-a-restart",
        "transaction-goes-on-in-the-second-chain",
        "abort-follows-a-replay-and-a-restart",
        "commit-overtakes-a-note",
        "refresh-meets-a-commit",
        "abort-meets-a-commit",
        "commit-is-resent-elsewhere",
    ] {
        simulate(&format!("--case {case} --seeds 0..4"));
    }
}

#[test]
fn some_wider_set_ups_have_no_violation() {
    for case in ["two-of-three-are-destroyed", "writes-wait-for-a-standby", "hang-with-patient-probes"] {
        simulate(&format!("--case {case} --seed 0"));
    }
}

#[test]
#[ignore = "needs minutes"]
fn no_wider_set_up_has_a_violation() {
    for case in [
        "two-of-three-are-destroyed",
        "switch-while-one-of-three-is-away",
        "writes-wait-for-a-standby",
        "writes-go-on-with-a-second-standby",
        "hang-with-patient-probes",
        "thousand-partitions",
        "standby-rejoins-among-quiet-partitions",
    ] {
        simulate(&format!("--case {case} --seeds 0..2"));
    }
}

#[test]
fn some_partial_outages_have_no_violation() {
    for day in
        ["below-minimum --seed 0", "leaderless --seed 1", "stalls --seed 0", "unprotected-topic --seed 1"]
    {
        simulate(&format!("--case {day}"));
    }
}

#[test]
#[ignore = "needs minutes"]
fn no_partial_outage_has_a_violation() {
    for case in [
        "below-minimum",
        "leaderless",
        "no-produce",
        "transactions-below-minimum",
        "stalls",
        "maintenance",
        "append-time",
        "unprotected-topic",
        "silent-site",
    ] {
        simulate(&format!("--case {case} --seeds 0..4"));
    }
}

#[test]
fn some_changes_on_the_clusters_have_no_violation() {
    for case in
        ["retention-raised-in-an-outage", "lost-tail", "direct-writer", "unclean-election", "fetch-quota"]
    {
        simulate(&format!("--case {case} --seeds 0..2"));
    }
}

#[test]
#[ignore = "needs minutes"]
fn no_change_on_the_clusters_has_a_violation() {
    for case in [
        "records-expire",
        "retention-is-raised",
        "retention-raised-in-an-outage",
        "retention-is-refused",
        "retention-is-refused-after-an-election",
        "standby-gets-a-short-retention",
        "defaults-are-raised",
        "standby-gets-a-short-default",
        "copy-is-compacted",
        "records-are-deleted",
        "records-are-deleted-directly",
        "copied-records-are-deleted",
        "failback-right-after-a-deletion",
        "failback-right-after-a-deleted-copy",
        "switches-amid-transactions",
        "restarts-amid-replays",
        "copy-is-deleted",
        "topic-is-created-again-without-ids",
        "direct-writer",
        "lost-tail",
        "standby-loses-its-tail",
        "unclean-election",
        "unclean-election-behind-a-failover",
        "unclean-election-behind-a-failback",
        "unclean-election-after-a-rejoin",
        "unclean-election-after-a-switch-back",
        "crash-before-a-cut-is-stored",
        "unclean-election-on-a-standby",
        "quiet-copies-are-damaged",
        "fetch-quota",
    ] {
        simulate(&format!("--case {case} --seeds 0..4"));
    }
    simulate("--seeds 5000000..5000008");
    // Few of them create the copy again during the fence.
    simulate("--case failback-right-after-a-deleted-copy --seeds 4..12");
}

#[test]
fn transactions_outlive_their_cluster_with_a_journal() {
    simulate("--seeds 6000001..6000013");
}

#[test]
fn an_asynchronous_failover_leaves_transactions_whole_or_absent() {
    simulate("--seeds 7000001..7000013");
}

#[test]
fn written_lean_days_have_no_violation() {
    for case in [
        "new-topic-on-a-cluster-that-hangs",
        "batch-resent-to-a-topic-that-has-waited",
        "commit-for-a-topic-with-a-slow-copy",
        "first-batch-resent-after-a-restart",
        "transactions-meet-new-lanes",
        "offsets-without-a-member-while-a-cluster-joins",
        "output-with-a-slow-copy",
        "commits-during-a-rejoin",
        "loss-right-after-a-rejoin",
    ] {
        simulate(&format!("--case {case} --seeds 0..2"));
    }
}

#[test]
fn planted_faults_are_found() {
    for (case, violation) in [
        ("duplicate", DUPLICATE),
        ("error", ERROR),
        ("pause", "pauses above the bound"),
        ("expiry", "records gone before their retention"),
        ("holes", FALSE_GREEN),
    ] {
        assert!(finds(&format!("--case planted-{case} --seed 0"), violation), "{case}");
    }
}

#[test]
fn a_copier_that_stalls_and_reports_no_lag_is_found() {
    assert!(finds("--case destroyed-for-good --seed 0 --without progress", UNCOPIED));
    simulate("--case destroyed-for-good --seed 0");
}

/// Where the absence of a rule is looked for.
enum Among {
    /// From this seed on.
    Seeds(usize),
    Case(&'static str),
}

/// The days that need a rule, and the violation that it prevents there.
fn need(rule: Rule) -> (Among, &'static str) {
    use Among::{Case, Seeds};
    let (asynchronous, synchronous) = (Seeds(1_000_000), Seeds(4_000_002));
    match rule {
        Rule::Acknowledgement | Rule::Decision | Rule::CatchUp | Rule::Eligibility => (synchronous, LOST),
        Rule::Watermark => (synchronous, "consumed records gone from their offset"),
        Rule::Commit => (synchronous, "commits that have gone back"),
        Rule::Completion => (Seeds(7_000_001), "transactions without their group offset"),
        Rule::Transaction | Rule::Flush => (Seeds(6_000_001), LOST),
        Rule::Pending => (Seeds(6_000_001), "commits that have gone back"),
        Rule::Manifest | Rule::WholeRecords => (Seeds(7_000_001), "records missing from a transaction"),
        Rule::WholeOffsets => (Seeds(7_000_001), "group offsets without their transaction"),
        Rule::Continuation => (Seeds(7_000_001), LOST),
        Rule::Kept => (Seeds(7_000_001), DUPLICATE),
        Rule::Topic => (synchronous, "is missing"),
        Rule::Continuity => (synchronous, "jumps of offsets without a cause"),
        Rule::Resend => (synchronous, DUPLICATE),
        Rule::Rescue => (Case("below-minimum"), DUPLICATE),
        Rule::Waiting => (Case("unprotected-topic"), "records out of order"),
        Rule::Progress => (asynchronous, UNCOPIED),
        Rule::Address => (asynchronous, STOPPED),
        Rule::Stray => (Case("write-after-a-switch"), DUPLICATE),
        Rule::Direct => (Case("direct-writer"), LOST),
        Rule::Comparison => (Case("lost-tail"), LOST),
        Rule::Cut => (Case("unclean-election-behind-a-failover"), LOST),
        Rule::History => (Case("retention-raised-in-an-outage"), LOST),
        Rule::Committed => (asynchronous, "aborted records consumed"),
        Rule::Gap => (asynchronous, "the copies differ"),
        Rule::Filler => (asynchronous, "records that nobody wrote"),
        Rule::Offsets => (asynchronous, REREAD),
        Rule::Late => (asynchronous, LOST),
        Rule::Handover => (asynchronous, DUPLICATE),
        Rule::Jump => (asynchronous, "offsets with two records"),
        Rule::Newest => (Case("new-values-meet-late-ones"), WRONG_VALUE),
        Rule::StoredPlace => (Case("crash-during-a-first-copy"), STOPPED),
        Rule::Rewind => (Case("reset-before-a-loss"), LOST),
        Rule::Placement => (Case("write-after-a-switch"), UNCOPIED),
        Rule::Tombstone => (Case("tombstones-expire"), WRONG_VALUE),
        Rule::Once => (Case("crash-while-late-records-come"), DUPLICATE),
        Rule::Hold => (Case("new-values-meet-late-ones"), WRONG_VALUE),
        Rule::Permit => (Case("instance-sleeps-through-a-failover"), WRONG_VALUE),
        Rule::FirstBatch => (Case("first-copy-is-refused"), "offsets with two records"),
        Rule::Migration => (Case("migration-with-a-lag"), LOST),
        Rule::ScatteredGroups => (Case("scattered-with-groups-behind"), LOST),
        Rule::ScatteredReaders => (Case("scattered-and-standby-fails"), LOST),
        Rule::ScatteredTable => (Case("scattered-twice"), WRONG_VALUE),
        Rule::ScatteredPlaces => (Case("scattered-and-excluded"), DUPLICATE),
        Rule::DirectReader => (Case("group-reads-a-standby"), LOST),
        Rule::Deletion => (Case("records-are-deleted"), "deleted records consumed"),
        Rule::Undeleted => (Case("records-are-deleted"), LOST),
    }
}

#[test]
#[ignore = "needs minutes"]
fn each_rule_of_replication_is_missed_by_the_violation_that_it_prevents() {
    let is_missed = |(name, rule): &(&str, Rule)| {
        let (among, violation) = need(*rule);
        let day = |number| match among {
            Among::Seeds(first) => format!("--seed {}", first + number),
            Among::Case(case) => format!("--case {case} --seed {number}"),
        };
        let found = (0..SEARCHED)
            .map(day)
            .find(|day| finds(&format!("{day} --without {name}"), violation) && run(day).0);
        found.inspect(|day| println!("{name}: {day}")).is_some()
    };
    assert_eq!(Vec::from_iter(Rule::ALL.into_iter().filter(|rule| !is_missed(rule))), []);
}

#[test]
#[ignore = "needs minutes"]
fn two_clusters_that_acknowledge_one_partition_are_found() {
    assert!(
        (3_000_001..3_000_100)
            .any(|seed| finds(&format!("--without-permit --seed {seed}"), "two clusters acknowledge"))
    );
}

#[test]
fn a_seed_gives_the_same_history_again() {
    for seed in [1_000_000, 3_002_001, 4_002_002] {
        let run = || simulate(&format!("--seed {seed} --log debug"));
        assert_eq!(run(), run());
    }
}

#[test]
fn seeds_with_a_common_start_differ_after_it() {
    let summary = |seed: &str| simulate(&format!("--seed {seed}")).replace(seed, "");
    assert_ne!(summary("4002002"), summary("4004002"));
}

#[test]
fn an_instance_restarts_after_a_common_start() {
    assert!(simulate("--seed 4032002").contains(" passes: "));
}

#[test]
fn the_help_names_the_command() {
    assert!(simulate("--help").contains("cargo xtask simulate"));
}

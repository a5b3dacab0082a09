//! Hundreds of histories, and each rule switched off.

use super::*;

/// Seeds that each run plays, at least.
const SEEDS: u64 = 400;
/// Seeds within which every missing rule must be noticed.
const SEEDS_TO_CATCH: u64 = 4_000;

fn from_env(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[test]
#[ignore = "needs minutes"]
fn every_record_is_read_and_none_again_that_was_committed() {
    if let Some(seed) = from_env("ONE_LOG_SEED") {
        let (result, trace) = run(seed, Without::Nothing, true);
        println!("{}", trace.join("\n"));
        panic!("replayed seed {seed}: {result:?}");
    }
    let seeds = from_env("ONE_LOG_SEEDS").unwrap_or(SEEDS).max(SEEDS);
    let mut all = Summary::default();
    for seed in 0..seeds {
        match run(seed, Without::Nothing, false).0 {
            Ok(one) => all += one,
            Err(fault) => panic!("ONE_LOG_SEED={seed} replays this: {fault}"),
        }
    }
    println!("{seeds} histories: {all:?}");
    assert!(all.sidings > 100 && all.transactions > 1_000, "not eventful enough: {all:?}");
}

fn is_noticed(without: Without) {
    let caught = (0..SEEDS_TO_CATCH).find_map(|seed| Some((seed, run(seed, without, false).0.err()?)));
    let Some((seed, fault)) = caught else { panic!("nothing goes wrong without {without:?}") };
    println!("without {without:?}: seed {seed}: {fault}");
}

/// A test for each rule, so that a failure names it.
macro_rules! noticed {
    ($($name:ident: $rule:ident,)*) => { $(#[test] #[ignore = "needs minutes"] fn $name() { is_noticed(Without::$rule); })* };
}

noticed! {
    a_planned_switch_waits_for_answers: Hold,
    a_failover_leaves_room: Room,
    each_switch_takes_in_the_rest: Rest,
    what_was_passed_is_offered_again: Passed,
    old_members_say_nothing_of_returned_clusters: Generations,
    commits_do_not_mean_later_records: Anew,
    commits_are_written_everywhere: Everywhere,
    commits_are_kept_from_expiring: Refresh,
    expired_commits_are_written_again: Restore,
    the_end_stays_until_there_is_a_record: Mark,
    offsets_come_from_every_live_cluster: All,
    spans_are_copied_to_the_clusters: Copies,
    a_start_in_doubt_opens_a_span_above_all: Doubt,
    members_get_sidings: Sidings,
    transactions_carry_the_position: Stamps,
    groups_are_remembered: Memory,
    readers_wait_for_groups_to_join: Waiting,
    old_members_are_fenced: Fence,
    readers_that_start_in_lost_history_wait: Starters,
    records_of_tables_keep_their_place: InPlace,
    groups_of_tables_never_go_back: Forward,
}

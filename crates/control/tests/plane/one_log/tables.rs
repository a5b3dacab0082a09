//! Compacted logs over the return of a lost cluster.

use super::*;
use pointsman_control::handle::CommandError;
use pointsman_core::cluster::CleanupPolicies;

/// Replaces what a cluster has said of `cleanup.policy`.
async fn set_policy(control: &Control, cluster: usize, compacts: Option<bool>) {
    let ends = control.snapshots.borrow().clusters[cluster].ends.clone();
    control.until_status("the polled policies", |_| ends.policies().revision > 0).await;
    ends.set_policies(CleanupPolicies { revision: 9, compacted: [("orders".into(), compacts)].into() });
}

async fn compact(control: &mut Control) {
    set_policy(control, 1, Some(true)).await;
    let is_table = |s: &Snapshot| {
        s.virtual_clusters[0].home().one_log.as_ref().is_some_and(|logs| logs.topics.is_table("orders"))
    };
    control.until("a table", is_table).await;
}

/// The primary was lost with 4 known records and 2 late ones, and the secondary has taken 3. Nothing is deleted below 10 records.
async fn lost(is_table: bool, failback: Failback) -> (Brokers, Brokers, Config, Control) {
    let (primary, secondary, config, mut control) =
        started(|config| config.virtual_clusters[0].failover.failback = failback).await;
    for (cluster, brokers, end) in [(0, &primary, 4), (1, &secondary, 0)] {
        brokers.set_end(end);
        until_polled(&control, cluster, end).await;
    }
    if is_table {
        compact(&mut control).await;
    }
    (0..3).for_each(|node| primary.kill(node));
    control.until_active("secondary").await;
    primary.set_end(6);
    secondary.set_end(3);
    (primary, secondary, config, control)
}

async fn until_taken_in(control: &mut Control) {
    let is_live = |s: &Snapshot| {
        let logs = s.virtual_clusters[0].home().one_log.as_ref().expect("one log");
        logs.named("primary").is_some_and(|primary| logs.clusters.is_live(primary))
    };
    control.until("the primary taken in", is_live).await;
}

/// Cluster and first offset of each span of the last partition.
fn order(control: &Control) -> Vec<(u16, i64)> {
    let logs = control.main().home().one_log.clone().expect("one log");
    let log = logs.logs.get("orders", 5).expect("spans");
    log.spans().iter().map(|span| (span.cluster.0, span.real)).collect()
}

#[tokio::test]
async fn producers_return_only_when_each_table_has_reported_its_end() {
    let (primary, _secondary, _, mut control) = lost(true, Failback::Automatic).await;
    primary.withhold(Some(5));
    for node in 0..3 {
        primary.revive(node).await;
    }
    until_taken_in(&mut control).await;
    assert_eq!(control.active().as_deref(), Some("secondary"));
    for command in [Command::Switch { to: "primary".into(), seen: None, force: false }, Command::Failback] {
        let answer = control.plane.handle().command("main".into(), command).await.expect("it runs");
        assert!(
            matches!(&answer, Err(CommandError::Refused(why)) if why.word() == "ends_unknown"),
            "{answer:?}"
        );
    }

    primary.withhold(None);

    control.until_active("primary").await;
    assert_eq!(order(&control), [(0, 0), (1, 0), (0, 6)]);
    control.stop().await;
}

#[tokio::test]
async fn a_failover_reads_where_the_tables_of_its_target_end() {
    let (primary, secondary, _, mut control) = lost(true, Failback::Manual).await;
    for node in 0..3 {
        primary.revive(node).await;
    }
    until_taken_in(&mut control).await;
    primary.set_end(7);
    until_polled(&control, 0, 7).await;
    primary.set_end(8);

    (0..3).for_each(|node| secondary.kill(node));
    control.until_active("primary").await;

    assert_eq!(order(&control), [(0, 0), (1, 0), (0, 8)]);
    control.stop().await;
}

#[tokio::test]
async fn the_status_names_a_table_that_was_stored_with_older_records_behind_newer_ones() {
    let (primary, _secondary, config, mut control) = lost(false, Failback::Manual).await;
    for node in 0..3 {
        primary.revive(node).await;
    }
    until_taken_in(&mut control).await;
    let stored = order(&control);
    assert_eq!(stored[..3], [(0, 0), (1, 0), (0, 4)]);
    control.stop().await;
    let mut control = Control::start(config).await;
    control.until_active("secondary").await;

    compact(&mut control).await;

    let reordered = control.status().await.virtual_clusters.remove(0).home.compacted_topics.reordered;
    assert_eq!((reordered.topics, reordered.total), (vec!["orders".into()], 1));
    assert_eq!(order(&control), stored, "it keeps its offsets");
    control.stop().await;
}

#[tokio::test]
async fn a_million_late_records_keep_their_place_after_a_planned_switch() {
    let (primary, _secondary, _, mut control) = started(|_| {}).await;
    until_polled(&control, 0, 200).await;
    until_polled(&control, 1, 70).await;
    compact(&mut control).await;
    switch(&mut control, "secondary").await;

    primary.set_end(1_000_200);

    let has_them = |s: &Snapshot| spans(s).is_some_and(|spans| spans.contains(":1000200"));
    control.until("the late records", has_them).await;
    assert_eq!(order(&control), [(0, 0), (1, 70)]);
    control.stop().await;
}

#[tokio::test]
async fn the_commits_of_an_outage_are_stored_before_the_lost_cluster_is_read_again() {
    let (primary, _secondary, config, mut control) = lost(true, Failback::Manual).await;
    let groups = control.main().home().groups.clone();
    groups.saw("billing", "orders", 5, &"secondary".into(), 0, 0);
    control.plane.save().await;
    groups.saw("billing", "orders", 5, &"secondary".into(), 0, 3);

    for node in 0..3 {
        primary.revive(node).await;
    }
    until_taken_in(&mut control).await;

    assert_eq!(*stored(&config).chains["main"].groups, groups.saved());
    control.stop().await;
}

#[tokio::test]
async fn a_topic_with_an_unreadable_policy_keeps_its_order_and_offers_its_late_records() {
    let (primary, _secondary, _, mut control) = lost(false, Failback::Manual).await;
    for cluster in 0..2 {
        set_policy(&control, cluster, None).await;
    }

    for node in 0..3 {
        primary.revive(node).await;
    }
    until_taken_in(&mut control).await;

    let spans = spans(&control.snapshots.borrow()).expect("spans");
    assert!(spans.starts_with("0:0:0:4;2000004:0:4:6;3000007:1:0:3;"), "{spans}");
    control.stop().await;
}

#[tokio::test]
async fn a_failover_to_a_partition_without_a_leader_keeps_its_late_records_in_place_over_a_restart() {
    let (primary, secondary, config, mut control) = lost(true, Failback::Manual).await;
    until_polled(&control, 1, 3).await;
    primary.withhold(Some(5));
    for node in 0..3 {
        primary.revive(node).await;
    }
    (0..3).for_each(|node| secondary.kill(node));
    control.until_active("primary").await;
    control.stop().await;
    let mut control = Control::start(config).await;

    primary.withhold(None);

    let has_them = |s: &Snapshot| spans(s).is_some_and(|spans| spans.starts_with("0:0:0:6;"));
    control.until("the late records", has_them).await;
    assert_eq!(order(&control), [(0, 0), (1, 0), (0, 6)]);
    control.stop().await;
}

#[tokio::test]
async fn more_late_records_than_free_numbers_stay_before_newer_ones() {
    let (primary, _secondary, _, mut control) = lost(true, Failback::Manual).await;
    primary.set_end(2_000_005);

    for node in 0..3 {
        primary.revive(node).await;
    }
    until_taken_in(&mut control).await;

    assert_eq!(order(&control), [(0, 0), (0, 2_000_000), (1, 0)]);
    control.stop().await;
}

//! `positions: one_log`: which cluster holds which part of a log, over switches and restarts.

mod span_limit;
mod tables;
mod unsound;
mod unstored;

use crate::support::{Brokers, Control, TestFence, config, state_file, stored};
use pointsman_control::{
    handle::Applied,
    state::{FileStore, StateStore},
};
use pointsman_core::{
    config::{Config, Failback, Positions},
    failover::Command,
    fleet::facts::Fact,
    observe::{signal::Signal, status::Status},
    snapshot::Snapshot,
};
use std::{sync::Arc, time::Duration};

/// Two clusters with 200 and 70 records in each partition, with the first one active.
async fn started(change: impl Fn(&mut Config)) -> (Brokers, Brokers, Config, Control) {
    let (primary, secondary) = (Brokers::start("a", 3).await, Brokers::start("b", 3).await);
    primary.set_end(200);
    secondary.set_end(70);
    let mut config = config(&primary, &secondary);
    config.virtual_clusters[0].positions = Positions::OneLog;
    config.virtual_clusters[0].failover.failback = Failback::Manual;
    change(&mut config);
    let mut control = Control::start(config.clone()).await;
    control.until_active("primary").await;
    (primary, secondary, config, control)
}

async fn until_polled(control: &Control, cluster: usize, end: i64) {
    let cell = control.snapshots.borrow().clusters[cluster].ends.clone();
    let all = |_: &_| (0..6).all(|partition| cell.end("orders", partition) == Some(end));
    control.until_status("the polled ends", all).await;
}

async fn switch(control: &mut Control, to: &str) {
    control.until_status("quorum", |s| s.clusters.iter().any(|c| &*c.name == to && c.quorum)).await;
    let command = Command::Switch { to: to.into(), seen: None, force: false };
    control.plane.handle().command("main".into(), command).await.expect("it runs").expect("it is done");
    control.until_active(to).await;
}

/// The spans of the last partition: `first:cluster:real:end:since`.
fn spans(snapshot: &Snapshot) -> Option<String> {
    let one_log = snapshot.virtual_clusters[0].home().one_log.as_ref()?;
    one_log.logs.get("orders", 5).map(ToString::to_string)
}

#[tokio::test]
async fn a_planned_switch_and_its_way_back_go_on_behind_the_exact_ends() {
    let (primary, secondary, _, mut control) = started(|_| {}).await;
    assert_eq!(spans(&control.snapshots.borrow()), None, "numbers are offsets");
    until_polled(&control, 0, 200).await;
    until_polled(&control, 1, 70).await;
    // What comes after the last poll counts too.
    primary.set_end(210);
    switch(&mut control, "secondary").await;
    assert_eq!(spans(&control.snapshots.borrow()).as_deref(), Some("0:0:0:210;211:1:70:"));

    secondary.set_end(90);
    switch(&mut control, "primary").await;
    assert_eq!(spans(&control.snapshots.borrow()).as_deref(), Some("0:0:0:210;211:1:70:90;232:0:210:"));
    control.stop().await;
}

#[tokio::test]
async fn a_failover_leaves_room_and_a_cluster_that_is_back_is_taken_in_without_moving_producers() {
    let (primary, secondary, _, mut control) = started(|_| {}).await;
    until_polled(&control, 0, 200).await;
    until_polled(&control, 1, 70).await;
    (0..3).for_each(|node| primary.kill(node));
    control.until_active("secondary").await;
    assert_eq!(spans(&control.snapshots.borrow()).as_deref(), Some("0:0:0:200;2000000:1:70:"));
    let one_log = control.main().home().one_log.clone().expect("one log");
    let old = one_log.named("primary").expect("a number");
    assert!(!one_log.clusters.is_live(old));
    one_log.passed.lower(&"orders".into(), 5, old, 190);
    let since = control.main().home().active.as_ref().map(|term| term.since);

    // Five records more than were known.
    primary.set_end(205);
    secondary.set_end(90);
    for node in 0..3 {
        primary.revive(node).await;
    }
    let is_live = |s: &Snapshot| {
        let chain = s.virtual_clusters[0].home();
        chain.active.is_some() && chain.one_log.as_ref().is_some_and(|logs| logs.clusters.is_live(old))
    };
    let snapshot = control.until("the primary taken in", is_live).await;
    let spans = spans(&snapshot).expect("spans");
    // The records of the primary's first span are deleted by now.
    assert!(spans.starts_with("2000000:1:70:90;2000021:0:190:205"), "{spans}");
    assert!(spans.ends_with(":1:90:"), "producers stay on the secondary: {spans}");
    assert_eq!(snapshot.virtual_clusters[0].home().active.as_ref().map(|term| term.since), since);
    control.stop().await;
}

#[tokio::test]
async fn the_late_records_of_a_partition_whose_leader_returns_last_do_not_count_as_new() {
    for (failback, hold) in [(Failback::Automatic, 500), (Failback::Automatic, 0), (Failback::Manual, 500)] {
        let (primary, _secondary, _, mut control) = started(|config| {
            let failover = &mut config.virtual_clusters[0].failover;
            (failover.failback, failover.hold) = (failback, Duration::from_millis(hold));
        })
        .await;
        until_polled(&control, 0, 200).await;
        until_polled(&control, 1, 70).await;
        (0..3).for_each(|node| primary.kill(node));
        control.until_active("secondary").await;
        for node in 0..2 {
            primary.revive(node).await;
        }
        control.until_status("quorum", |s| s.clusters[0].quorum).await;
        // Two polls take longer than `hold`.
        let ends = control.snapshots.borrow().clusters[0].ends.clone();
        for end in [205, 206] {
            primary.set_end(end);
            control.until_status("a poll", |_| ends.end("orders", 0) == Some(end)).await;
        }

        primary.revive(2).await;

        let is_back = |s: &Snapshot| spans(s).is_some_and(|spans| spans.contains(":0:200:"));
        let snapshot = control.until("the primary taken in", is_back).await;
        let spans = spans(&snapshot).expect("spans");
        // A span with a generation would void the commits in it.
        assert!(spans.contains(":0:200:206;"), "{failback:?} after {hold} ms: {spans}");
        control.stop().await;
    }
}

#[tokio::test]
async fn what_groups_go_on_reading_is_stranded_only_when_its_cluster_is_down() {
    let (primary, _secondary, _, mut control) = started(|_| {}).await;
    until_polled(&control, 0, 200).await;
    let since = control.main().home().active.as_ref().map_or(0, |term| term.since);
    for (partition, offset) in (0..).zip([200, 200, 200, 200, 200, 193]) {
        control.main().home().groups.saw("billing", "orders", partition, &"primary".into(), since, offset);
    }
    switch(&mut control, "secondary").await;
    let status = control.until_status("two switches", |s| s.virtual_clusters[0].switches_total == 2).await;
    let main = &status.virtual_clusters[0];
    assert_eq!((&main.switches[0].stranded, &*main.stranded), (&None, &[][..]));
    let unread = main.one_log.as_ref().map(|one_log| one_log.unread.clone()).expect("one log");
    assert_eq!((unread.len(), &*unread[0].cluster, unread[0].records), (1, "primary", 7));

    (0..3).for_each(|node| primary.kill(node));
    let is_stranded = |s: &Status| s.virtual_clusters[0].stranded == unread;
    let status = control.until_status("the stranded records", is_stranded).await;
    assert!(status.virtual_clusters[0].one_log.as_ref().is_some_and(|one_log| one_log.unread.is_empty()));
    control.stop().await;
}

#[tokio::test]
async fn a_restart_goes_on_with_the_stored_logs() {
    let (_primary, _secondary, config, mut control) = started(|_| {}).await;
    assert!(
        stored(&config).chains["main"].one_log.as_ref().is_some_and(|saved| saved
            .logs
            .iter()
            .next()
            .is_none())
    );
    switch(&mut control, "secondary").await;
    let before = control.main().home().one_log.clone().expect("one log");
    before.passed.lower(&"orders".into(), 2, before.clusters.home, 7);
    control.plane.save().await;
    control.stop().await;

    let control = Control::start(config).await;
    let after = control.main().home().one_log.clone().expect("one log");
    assert_eq!((&after.logs, &after.clusters), (&before.logs, &before.clusters));
    assert_eq!(after.passed.all(), before.passed.all());
    assert_eq!(control.active().as_deref(), Some("secondary"));
    control.stop().await;
}

#[tokio::test]
async fn the_first_step_of_a_switch_stores_where_groups_began() {
    let (_primary, _secondary, config, control) = started(|_| {}).await;
    control.stop().await;
    // The switch stays in its first step for as long as it may.
    let control = Control::try_start(config.clone(), TestFence(false)).await.expect("it starts");
    control.until_status("quorum", |s| s.clusters.iter().all(|c| c.quorum)).await;
    let began = Fact::Began(("billing".into(), "orders".into(), 5), "log #0".into(), 40);
    control.main().home().groups.learn(&began);

    let command = Command::Switch { to: "secondary".into(), seen: None, force: false };
    control.plane.handle().command("main".into(), command).await.expect("it runs").expect("it has begun");

    let has_left = |_: &Status| stored(&config).chains["main"].failover.active.as_deref() != Some("primary");
    control.until_status("the first step", has_left).await;
    assert!(!stored(&config).chains["main"].groups.is_empty());
    control.stop().await;
}

#[tokio::test]
async fn a_topic_that_is_made_again_on_the_active_cluster_begins_at_0() {
    let (_primary, secondary, _, mut control) = started(|_| {}).await;
    until_polled(&control, 1, 70).await;
    switch(&mut control, "secondary").await;
    assert!(spans(&control.snapshots.borrow()).is_some());
    let seen = control.snapshots.borrow().clusters[1].topology.clone();
    control.until_status("the topics of the secondary", |_| !seen.load().topics.is_empty()).await;
    // The loop has seen them when it answers again.
    control.status().await;

    secondary.make_topics_again();
    control
        .signals
        .send(Signal::TopologyStale { cluster: "secondary".into(), topics: Vec::new() })
        .await
        .unwrap();

    let is_new = |s: &Snapshot| s.virtual_clusters[0].home().active.is_some() && spans(s).is_none();
    control.until("offsets of the new topic", is_new).await;
    control.stop().await;
}

#[tokio::test]
async fn a_topic_that_is_made_again_just_after_a_switch_to_its_empty_log_begins_at_0() {
    let (_primary, secondary, _, mut control) = started(|_| {}).await;
    secondary.set_end(0);
    until_polled(&control, 1, 0).await;
    switch(&mut control, "secondary").await;
    let stale = || Signal::TopologyStale { cluster: "secondary".into(), topics: Vec::new() };
    // The first poll has been taken in when the second one begins.
    for _ in 0..2 {
        let polls = secondary.asked_for().len();
        control.signals.send(stale()).await.unwrap();
        control.until_status("a poll", |_| secondary.asked_for().len() > polls).await;
    }

    secondary.make_topics_again();
    control.signals.send(stale()).await.unwrap();

    control.until("offsets of the new topic", |s| spans(s).is_none()).await;
    control.stop().await;
}

#[tokio::test]
async fn a_topic_that_no_cluster_has_any_more_is_forgotten_with_the_next_switch() {
    let (primary, secondary, _, mut control) = started(|_| {}).await;
    until_polled(&control, 1, 70).await;
    switch(&mut control, "secondary").await;
    assert!(spans(&control.snapshots.borrow()).is_some());

    for (number, (name, brokers)) in
        [("primary", &primary), ("secondary", &secondary)].into_iter().enumerate()
    {
        brokers.set_topics(&[("other", 1)]);
        control
            .signals
            .send(Signal::TopologyStale { cluster: name.into(), topics: Vec::new() })
            .await
            .unwrap();
        let seen = control.snapshots.borrow().clusters[number].topology.clone();
        control.until_status("no orders", |_| !seen.load().topics.contains_key("orders")).await;
    }
    let ends = control.snapshots.borrow().clusters[0].ends.clone();
    control.until_status("the end of the other topic", |_| ends.end("other", 0) == Some(200)).await;
    switch(&mut control, "primary").await;

    assert_eq!(spans(&control.snapshots.borrow()), None);
    let logs = control.main().home().one_log.clone().expect("one log").logs.clone();
    assert_eq!(logs.get("other", 0).map(ToString::to_string).as_deref(), Some("0:1:0:70;71:0:200:"));
    control.stop().await;
}

#[tokio::test]
async fn a_process_that_ended_in_the_middle_of_a_switch_makes_its_logs_at_the_next_start() {
    let (_primary, _secondary, config, control) = started(|_| {}).await;
    control.stop().await;
    // given a state that names the new cluster, and logs that are still open on the old one
    let store = FileStore::open(state_file(&config)).expect("the state file");
    let mut state = store.load().expect("valid").expect("a state");
    let chain = state.chains.get_mut("main").expect("the chain");
    chain.failover.active = Some("secondary".into());
    store.store(&state).expect("stored");

    // when
    let mut control = Control::start_with(config, Arc::new(store)).await;
    assert_eq!(control.active(), None, "numbers would have two meanings");
    control.until_active("secondary").await;

    // then
    let spans = spans(&control.snapshots.borrow()).expect("spans");
    assert!(spans.starts_with("0:0:0:200;") && spans.ends_with(":1:70:"), "{spans}");
    control.stop().await;
}

#[tokio::test]
async fn a_failover_at_a_start_opens_the_logs_of_a_cluster_that_has_not_answered() {
    let (primary, _secondary, config, control) = started(|_| {}).await;
    control.stop().await;
    (0..3).for_each(|node| primary.kill(node));

    let mut control = Control::start(config).await;
    control.until_active("secondary").await;

    let spans =
        spans(&control.snapshots.borrow()).expect("the offsets of the primary mean nothing on the secondary");
    assert!(spans.starts_with("0:0:0:0;") && spans.ends_with(":1:70:"), "{spans}");
    control.stop().await;
}

#[tokio::test]
async fn records_that_no_poll_has_seen_keep_their_place_if_all_readers_have_them() {
    let (primary, _secondary, config, control) = started(|_| {}).await;
    control.stop().await;
    (0..3).for_each(|node| primary.kill(node));
    let mut control = Control::start(config).await;
    control.until_active("secondary").await;

    let one_log = control.main().home().one_log.clone().expect("one log");
    one_log.passed.lower(&"orders".into(), 5, one_log.named("primary").expect("a number"), 195);

    control.until("a longer span", |s| spans(s).is_some_and(|spans| spans.starts_with("0:0:0:195;"))).await;
    control.stop().await;
}

#[tokio::test]
async fn nobody_is_sent_to_a_cluster_that_was_removed_while_it_was_active() {
    let (_primary, _secondary, mut config, mut control) = started(|_| {}).await;
    until_polled(&control, 1, 70).await;
    config.clusters.remove(0);
    config.virtual_clusters[0].chain.remove(0);
    control.plane.handle().apply(config).await.expect("it runs");
    control.until_active("secondary").await;

    let one_log = control.main().home().one_log.clone().expect("one log");
    assert_eq!(one_log.clusters.live().collect::<Vec<_>>(), [one_log.clusters.home]);
    assert!(spans(&control.snapshots.borrow()).is_some_and(|spans| spans.ends_with(":1:70:")));
    control.stop().await;
}

#[tokio::test]
async fn readers_wait_for_no_group_before_a_cluster_that_holds_nothing() {
    let (_primary, _secondary, mut config, mut control) =
        started(|config| drop(config.virtual_clusters[0].chain.pop())).await;
    config.virtual_clusters[0].chain.push("secondary".into());
    control.plane.handle().apply(config).await.expect("it runs");

    let live = |s: &Snapshot| {
        let one_log = s.virtual_clusters[0].home().one_log.clone().expect("one log");
        one_log.clusters.live().count() == 2
    };
    let snapshot = control.until("the secondary taken in", live).await;
    let one_log = snapshot.virtual_clusters[0].home().one_log.clone().expect("one log");
    assert_eq!(one_log.clusters.joining, None);
    control.stop().await;
}

#[tokio::test]
async fn a_planned_switch_gives_up_while_a_leader_does_not_report_its_ends() {
    let (primary, _secondary, _, mut control) = started(|_| {}).await;
    until_polled(&control, 0, 200).await;
    until_polled(&control, 1, 70).await;
    primary.pause(0, true);
    control.until_brokers(0, "unhealthy", 1).await;
    primary.set_end(210);
    let command = Command::Switch { to: "secondary".into(), seen: None, force: false };
    control.plane.handle().command("main".into(), command).await.expect("it runs").expect("it is decided");
    control
        .until_status("the switch is given up", |status| {
            format!("{status:?}").contains("did not report all end offsets")
        })
        .await;
    assert_eq!(spans(&control.snapshots.borrow()), None);

    primary.pause(0, false);
    switch(&mut control, "secondary").await;
    assert_eq!(spans(&control.snapshots.borrow()).as_deref(), Some("0:0:0:210;211:1:70:"));
    control.stop().await;
}

/// Producers have gone to the secondary.
async fn switched() -> (Brokers, Brokers, Config, Control) {
    let (primary, secondary, config, mut control) = started(|_| {}).await;
    until_polled(&control, 0, 200).await;
    until_polled(&control, 1, 70).await;
    switch(&mut control, "secondary").await;
    (primary, secondary, config, control)
}

#[tokio::test]
async fn records_that_appear_on_the_old_cluster_after_a_switch_get_a_span() {
    let (primary, _secondary, _, mut control) = switched().await;
    primary.set_end(203);
    control.until("the late records", |s| spans(s).is_some_and(|spans| spans.contains(":0:200:203;"))).await;
    assert_eq!(control.active().as_deref(), Some("secondary"));
    control.stop().await;
}

#[tokio::test]
async fn nobody_waits_for_the_records_of_a_topic_that_the_old_cluster_has_deleted() {
    let (primary, _secondary, _, mut control) = switched().await;
    control.status().await;
    primary.set_topics(&[("other", 1)]);
    control
        .signals
        .send(Signal::TopologyStale { cluster: "primary".into(), topics: Vec::new() })
        .await
        .unwrap();
    control.until("an empty span", |s| spans(s).is_some_and(|spans| spans.contains(":0:0:0:"))).await;
    control.stop().await;
}

#[tokio::test]
async fn a_topic_that_was_made_again_between_two_starts_begins_at_0() {
    let (_primary, secondary, config, control) = switched().await;
    control.status().await;
    control.stop().await;
    secondary.make_topics_again();
    let mut control = Control::start(config).await;
    control.until("offsets of the new topic", |s| spans(s).is_none()).await;
    control.stop().await;
}

#[tokio::test]
async fn neither_a_reload_nor_a_start_drops_the_logs() {
    let (_primary, _secondary, mut config, control) = switched().await;
    config.virtual_clusters[0].positions = Positions::SwitchPoint;
    let applied = control.plane.handle().apply(config.clone()).await.expect("it runs");
    let Applied::Refused(why) = applied else { panic!("{applied:?}") };
    assert!(why[0].contains("keep positions: one_log"), "{why:?}");
    control.stop().await;
    let refused = Control::try_start(config, TestFence(true)).await.err().expect("no start");
    assert_eq!(refused.to_string(), why[0]);
}

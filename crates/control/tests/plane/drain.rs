//! A planned switch with a consumer drain: producers move first, consumers follow when they have read the old logs, and
//! a restart in between is safe.

use crate::support::{Brokers, Control, DEADLINE, config, ms, stored};
use pointsman_core::{
    config::Config,
    failover::{Command, Ended},
    observe::status::{Status, SwitchStatus},
    snapshot::{Consumers, Snapshot},
};
use std::{pin::pin, sync::mpsc, time::Duration};
use tokio::{
    runtime,
    sync::oneshot,
    task::spawn_blocking,
    time::{interval, timeout},
};

/// No group needs so long.
const LONG: Duration = Duration::from_secs(600);

async fn serving(drain: Duration) -> (Brokers, Brokers, Config, Control) {
    let (primary, secondary) = (Brokers::start("a", 3).await, Brokers::start("b", 3).await);
    let mut config = config(&primary, &secondary);
    config.virtual_clusters[0].failover.consumer_drain = drain;
    let mut control = Control::start(config.clone()).await;
    control.until_active("primary").await;
    control.until_brokers(1, "healthy", 3).await;
    (primary, secondary, config, control)
}

async fn switch(control: &Control, to: &str) {
    let command = Command::Switch { to: to.into(), seen: None, force: false };
    control
        .plane
        .handle()
        .command("main".into(), command)
        .await
        .expect("a running process")
        .expect("it is carried out");
}

fn draining(snapshot: &Snapshot) -> Option<(&str, bool)> {
    let main = &snapshot.virtual_clusters[0];
    main.home().active.as_ref()?;
    main.home().draining().map(|s| (&*s.on.cluster.name, s.leaving))
}

/// The latest switch, once consumers have moved.
async fn followed(control: &Control) -> SwitchStatus {
    let over = |s: &Status| {
        let main = &s.virtual_clusters[0];
        main.switches[0].drain.is_some() && main.draining.is_none()
    };
    let status = control.until_status("a drain that is over", over).await;
    let consumers = control.main().home().consumers.clone();
    assert!(
        matches!(consumers, Consumers::Together),
        "the status shows a drain until its last step: {consumers:?}"
    );
    status.virtual_clusters[0].switches[0].clone()
}

#[tokio::test]
async fn consumers_follow_when_nobody_is_left_who_has_not_committed() {
    let (primary, _secondary, config, mut control) = serving(LONG).await;
    primary.set_end(100);
    let groups = control.main().home().groups.clone();
    let old = control.main().home().active.clone().expect("active");
    for partition in 0..6 {
        groups.saw("g", "orders", partition, &old.cluster.name, old.since, 90);
    }
    groups.member_lives("g", "member");

    switch(&control, "secondary").await;

    let staying =
        control.until("a group that has yet to fetch", |s| draining(s) == Some(("primary", false))).await;
    let (reader, topic) = (
        staying.virtual_clusters[0].home().draining().expect("staying").readers.enter(false),
        "orders".into(),
    );
    reader.asks((0..6).map(|partition| (&topic, partition, 100)));
    // No records are unread. The group only has to commit, so its members are asked to rejoin.
    let snapshot = control.until("a group that is asked", |s| draining(s) == Some(("primary", true))).await;
    let main = &snapshot.virtual_clusters[0];
    let on = &main.home().draining().expect("staying").on;
    assert_eq!((on.since, on.epoch_base), (old.since, old.epoch_base), "as it was");
    let active = main.home().active.clone().expect("active");
    assert_eq!(&*active.cluster.name, "secondary");
    let status = control.status().await;
    let draining = status.virtual_clusters[0].draining.as_ref().expect("a drain");
    assert_eq!(
        (&*draining.cluster, status.virtual_clusters[0].switches[0].stranded.is_none()),
        ("primary", true)
    );
    until_stored(&control, &config).await;
    groups.member_gone("g", "member");
    for partition in 0..6 {
        groups.saw("g", "orders", partition, &old.cluster.name, old.since, 100);
    }

    let switch = followed(&control).await;
    assert_eq!(switch.drain.map(|d| d.ended), Some(Ended::Complete));
    assert_eq!(switch.stranded.map(|s| (s.cluster, s.records)), Some(("primary".into(), 0)));
    let together = |s: &Snapshot| matches!(s.virtual_clusters[0].home().consumers, Consumers::Together);
    let snapshot = control.until("consumers that have followed", together).await;
    let now = snapshot.virtual_clusters[0].home().active.clone().expect("active");
    assert_eq!(now.since, active.since, "produces notice nothing");
    assert!(now.epoch_base > active.epoch_base);
    assert_eq!(now.switch_point.ends, active.switch_point.ends, "of the moment when produces moved");
    assert_eq!(
        (now.switch_point.epoch_base, active.switch_point.epoch_base),
        (now.epoch_base, active.epoch_base)
    );
    control.stop().await;
}

/// Waits until the state file has a drain.
async fn until_stored(control: &Control, config: &Config) {
    let trailing = |_: &Status| stored(config).chains["main"].failover.trailing;
    control.until_status("a stored drain", trailing).await;
}

#[tokio::test]
async fn what_is_not_committed_in_time_is_stranded() {
    let (primary, _secondary, _, control) = serving(ms(200)).await;
    primary.set_end(100);
    let ends = control.snapshots.borrow().clusters[0].ends.clone();
    control.until_status("polled ends", |_| ends.end("orders", 0) == Some(100)).await;
    let (groups, old) =
        (control.main().home().groups.clone(), control.main().home().active.clone().expect("active"));
    groups.saw("g", "orders", 0, &old.cluster.name, old.since, 90);
    groups.member_lives("g", "member");

    switch(&control, "secondary").await;

    let switch = followed(&control).await;
    let drain = switch.drain.expect("a drain");
    assert_eq!(drain.ended, Ended::Deadline);
    assert!(drain.took_ms >= 200.0, "{drain:?}");
    assert_eq!(switch.stranded.map(|s| s.records), Some(10));
    control.stop().await;
}

#[tokio::test]
async fn a_group_that_was_away_is_missed_and_what_it_has_not_read_is_counted() {
    let (_primary, secondary, _, mut control) = serving(LONG).await;
    let (groups, old) =
        (control.main().home().groups.clone(), control.main().home().active.clone().expect("active"));
    groups.saw("away", "orders", 0, &old.cluster.name, old.since, 0);
    switch(&control, "secondary").await;
    assert_eq!(followed(&control).await.drain.map(|d| d.ended), Some(Ended::Complete));
    let absent = |s: &Status| s.virtual_clusters[0].absent_groups.total;
    let status = control.until_status("a group that is missed", |s| absent(s) == 1).await;
    assert_eq!(status.virtual_clusters[0].absent_groups.groups, ["away"]);
    secondary.set_end(3_497);
    let ends = control.main().home().active.clone().expect("active").cluster.ends.clone();
    control.until_status("polled ends", |_| ends.end("orders", 0) == Some(3_497)).await;

    switch(&control, "primary").await;

    control.until_active("primary").await;
    let switch = followed(&control).await;
    assert_eq!(switch.stranded.as_ref().map(|s| (&*s.cluster, s.records)), Some(("secondary", 3_497)));
    assert_eq!(
        switch.drain.map(|d| d.ended),
        Some(Ended::Absent),
        "everything was read by those that were there"
    );
    let together = |s: &Snapshot| matches!(s.virtual_clusters[0].home().consumers, Consumers::Together);
    control.until("consumers that have followed", together).await;
    assert_eq!(absent(&control.status().await), 1, "it is still missing");
    let is_listed = |s: &Status| {
        groups.mark_seen("away", None);
        absent(s) == 0
    };
    control.until_status("a group that is back", is_listed).await;
    control.stop().await;
}

#[tokio::test]
async fn a_cluster_that_loses_quorum_is_drained_no_longer() {
    let (primary, _secondary, _, mut control) = serving(LONG).await;
    control.main().home().groups.member_lives("g", "member");
    switch(&control, "secondary").await;
    control.until("a drain", |s| draining(s).is_some()).await;

    (0..3).for_each(|node| primary.kill(node));

    assert_eq!(followed(&control).await.drain.map(|d| d.ended), Some(Ended::Lost));
    assert_eq!(control.active().as_deref(), Some("secondary"));
    control.stop().await;
}

#[tokio::test]
async fn a_restart_amid_a_drain_moves_consumers_to_higher_epochs() {
    let (_primary, _secondary, config, mut control) = serving(LONG).await;
    control.main().home().groups.member_lives("g", "member");
    switch(&control, "secondary").await;
    control.until("a drain", |s| draining(s).is_some()).await;
    until_stored(&control, &config).await;
    let before = control.main().home().active.clone().expect("active");
    control.stop().await;

    let mut control = Control::start(config).await;

    let together = |s: &Snapshot| {
        let main = &s.virtual_clusters[0];
        assert!(main.home().draining().is_none(), "nobody knows what was read");
        matches!(main.home().consumers, Consumers::Together)
    };
    control.until("consumers that have followed", together).await;
    let now = control.main().home().active.clone().expect("active");
    assert_eq!((&now.cluster.name, now.since), (&before.cluster.name, before.since));
    assert!(now.epoch_base > before.epoch_base);
    assert_eq!(now.switch_point.epoch_base, now.epoch_base);
    control.stop().await;
}

/// Occupies a blocking thread until the result is dropped.
async fn occupy_blocking_thread() -> mpsc::Sender<()> {
    let ((release, released), (start, started)) = (mpsc::channel(), oneshot::channel());
    spawn_blocking(move || (start.send(()), released.recv_timeout(DEADLINE)));
    started.await.expect("it runs");
    release
}

/// Both run on blocking threads. While the only one is occupied, they take as long as the test wants.
#[test]
fn neither_a_slow_status_nor_a_slow_scan_of_groups_delays_a_failover() {
    let runtime = runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build();
    runtime.expect("a runtime").block_on(async {
        // given a drain that the next scan would end, and a request for the status
        let (_primary, secondary, _, mut control) = serving(LONG).await;
        let (groups, handle) = (control.main().home().groups.clone(), control.plane.handle());
        groups.member_lives("g", "member");
        switch(&control, "secondary").await;
        let occupying = async {
            control.until("a drain", |s| draining(s) == Some(("primary", true))).await;
            occupy_blocking_thread().await
        };
        // That thread also writes the state, which on a busy disk can outlast a silent member.
        let heartbeats = async {
            let mut beats = interval(ms(100));
            loop {
                beats.tick().await;
                groups.member_lives("g", "member");
            }
        };
        let occupied = tokio::select! {
            occupied = occupying => occupied,
            never = heartbeats => never,
        };
        groups.member_gone("g", "member");
        let mut status = pin!(handle.status());
        assert!(timeout(ms(250), &mut status).await.is_err(), "the deciding task built the status");
        assert!(draining(&control.snapshots.borrow()).is_some(), "the deciding task scanned the groups");
        // when
        (0..3).for_each(|node| secondary.kill(node));
        // then
        control.until_active("primary").await;
        occupied.send(()).expect("the thread was occupied all the time");
        status.await.expect("a status");
        control.stop().await;
    });
}

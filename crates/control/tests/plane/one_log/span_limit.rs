//! Logs with as many spans as planned moves may make.

use super::*;
use pointsman_control::handle::Order;
use pointsman_core::log::Log;

/// The secondary is active, and each partition has so many spans of one record, on both clusters in turn.
async fn with_spans(count: i64, failback: Failback) -> (Brokers, Brokers, Control) {
    let (primary, secondary, mut config, control) = switched().await;
    control.stop().await;
    for cluster in [&primary, &secondary] {
        cluster.set_end(count / 2);
        cluster.retain(count);
    }
    let span = |n: i64| format!("{}:{}:{}:", 2 * n, n % 2, n / 2);
    let closed: String = (0..count - 1).map(|n| format!("{}{};", span(n), n / 2 + 1)).collect();
    let log: Log = (closed + &span(count - 1)).parse().expect("a log");
    let store = FileStore::open(state_file(&config)).expect("the state file");
    let mut state = store.load().expect("valid").expect("a state");
    let chain = state.chains.get_mut("main").expect("the chain");
    chain.failover.pinned = false;
    Arc::make_mut(chain.one_log.as_mut().expect("logs")).logs.set("orders".into(), vec![log; 6].into());
    store.store(&state).expect("stored");
    let failover = &mut config.virtual_clusters[0].failover;
    (failover.failback, failover.hold) = (failback, Duration::ZERO);
    let control = Control::start_with(config, Arc::new(store)).await;
    for cluster in 0..2 {
        until_polled(&control, cluster, count / 2).await;
    }
    control.until_status("quorum", |s| s.clusters.iter().all(|cluster| cluster.quorum)).await;
    (primary, secondary, control)
}

fn count(control: &Control) -> usize {
    spans(&control.snapshots.borrow()).expect("spans").split(';').count()
}

fn used_percent(status: &Status) -> Option<u64> {
    serde_json::to_value(&status.virtual_clusters[0]).expect("JSON")["spans"]["used_percent"].as_u64()
}

fn to_primary(force: bool) -> Command {
    Command::Switch { to: "primary".into(), seen: None, force }
}

#[tokio::test]
async fn a_planned_switch_below_the_limit_keeps_every_span() {
    let (_primary, _secondary, mut control) = with_spans(900, Failback::Manual).await;

    switch(&mut control, "primary").await;

    assert_eq!((count(&control), used_percent(&control.status().await)), (901, Some(90)));
    control.stop().await;
}

#[tokio::test]
async fn at_the_limit_a_planned_switch_and_its_dry_run_are_refused_unless_forced() {
    let (_primary, _secondary, mut control) = with_spans(1_000, Failback::Manual).await;
    let handle = control.plane.handle();

    for (command, dry_run) in
        [(to_primary(false), true), (to_primary(false), false), (Command::Failback, false)]
    {
        let answer =
            handle.command("main".into(), Order { dry_run, ..command.into() }).await.expect("it runs");
        let refusal = answer.expect_err("it is refused").to_string();
        assert!(refusal.contains("too many spans") && refusal.contains("orders"), "{refusal}");
    }

    handle.command("main".into(), to_primary(true)).await.expect("it runs").expect("it is forced");
    control.until_active("primary").await;
    assert_eq!(count(&control), 1_001);
    control.stop().await;
}

#[tokio::test]
async fn at_the_limit_a_failback_waits_until_old_records_are_deleted() {
    let (primary, secondary, mut control) = with_spans(1_000, Failback::Automatic).await;
    let status = control.status().await;
    let main = &status.virtual_clusters[0];
    assert_eq!((main.active.as_deref(), main.failback.is_some()), (Some("secondary"), false));

    primary.retain(2);
    secondary.retain(2);

    control.until_active("primary").await;
    assert!(count(&control) < 1_000);
    control.stop().await;
}

#[tokio::test]
async fn far_beyond_the_limit_a_failover_keeps_every_span_and_its_cluster_returns_when_there_is_room() {
    let (primary, secondary, mut control) = with_spans(1_500, Failback::Manual).await;

    (0..3).for_each(|node| secondary.kill(node));

    control.until_active("primary").await;
    assert_eq!(count(&control), 1_501);
    for node in 0..3 {
        secondary.revive(node).await;
    }
    control.until_status("quorum", |s| s.clusters[1].quorum).await;
    // Without `hold`, the first poll would take it in.
    for end in 751..754 {
        secondary.set_end(end);
        until_polled(&control, 1, end).await;
    }
    let is_left_out =
        |s: &Status| s.virtual_clusters[0].one_log.as_ref().is_some_and(|of| !of.left_out.is_empty());
    assert!(is_left_out(&control.status().await));
    primary.retain(2);
    control.until_status("the secondary taken in", |s| !is_left_out(s)).await;
    control.stop().await;
}

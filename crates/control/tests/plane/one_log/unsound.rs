//! Logs that cannot be made, or that break an invariant, reach neither clients nor the store.

use super::*;
use pointsman_control::state::{State, StateError};
use pointsman_core::{
    failover::Reason,
    log::{ChainSwitch, ClusterId, Holding, Logs},
};

/// No numbers are left for a span behind this end.
const LAST_END: i64 = i64::MAX - 1;

/// A file whose logs are damaged in memory, after they were read.
struct Damaging(FileStore);

impl StateStore for Damaging {
    fn load(&self) -> Result<Option<State>, StateError> {
        let mut state = self.0.load()?.expect("a state");
        let saved = state.chains.get_mut("main").and_then(|chain| chain.one_log.as_mut()).expect("one log");
        Arc::make_mut(saved).logs = impossible_logs();
        Ok(Some(state))
    }

    fn store(&self, state: &State) -> std::io::Result<()> {
        self.0.store(state)
    }
}

/// The last one begins at the highest offset. No start reads it, and a switch of it panics.
fn impossible_logs() -> Logs {
    let mut holding = Holding::default();
    holding.starts.set(&"orders".into(), 5, i64::MAX);
    Logs::default().switched(&ChainSwitch {
        from: ClusterId(1),
        is_replicated: true,
        topics: Some([("orders".into(), 6)].into()),
        live: [(ClusterId(0), holding)].into(),
        ..ChainSwitch::default()
    })
}

async fn damaged() -> (Brokers, Brokers, Config, Control) {
    let (primary, secondary, config, control) = started(|_| {}).await;
    control.stop().await;
    let store = Damaging(FileStore::open(state_file(&config)).expect("the state file"));
    let control = Control::start_with(config.clone(), Arc::new(store)).await;
    (primary, secondary, config, control)
}

/// Orders a switch, and expects that it changes nothing for this reason.
async fn expect_cancelled(control: &Control, why: &str) {
    let before = spans(&control.snapshots.borrow());
    control.until_status("quorum", |s| s.clusters.iter().all(|of| of.quorum)).await;
    let command = Command::Switch { to: "secondary".into(), seen: None, force: false };

    control.plane.handle().command("main".into(), command).await.expect("it runs").expect("it is accepted");

    let has_ended =
        |s: &Status| s.virtual_clusters[0].switches_total > 1 && s.virtual_clusters[0].active.is_some();
    let status = control.until_status("the end of the switch", has_ended).await;
    assert_eq!((control.active(), spans(&control.snapshots.borrow())), (Some("primary".into()), before));
    let last = &status.virtual_clusters[0].switches[0];
    assert!(last.cause == Some(Reason::Behind) && last.reason.contains(why), "{last:?}");
}

#[tokio::test]
async fn a_panic_cancels_a_switch_and_keeps_the_logs() {
    let (_primary, _secondary, _, control) = damaged().await;
    until_polled(&control, 0, 200).await;

    expect_cancelled(&control, "panicked").await;

    control.stop().await;
}

#[tokio::test]
async fn logs_that_no_start_could_read_do_not_replace_the_stored_ones() {
    let (_primary, _secondary, config, control) = damaged().await;

    assert!(stored(&config).chains["main"].one_log.as_ref().is_some_and(|saved| saved.logs.is_empty()));
    control.until_status("a failed write", |s| s.state_write_failures > 0).await;
    assert_eq!(control.active().as_deref(), Some("primary"));
    control.stop().await;
}

#[tokio::test]
async fn a_log_that_stays_open_on_the_old_cluster_cancels_a_switch() {
    let (primary, _secondary, _, control) = started(|_| {}).await;
    primary.set_end(LAST_END);
    until_polled(&control, 0, LAST_END).await;

    expect_cancelled(&control, "partition 0 of topic orders").await;

    control.stop().await;
}

#[tokio::test]
async fn a_failover_without_sound_logs_says_why_it_waits_and_ends_when_the_old_cluster_is_back() {
    let (primary, _secondary, _, mut control) = started(|_| {}).await;
    primary.set_end(LAST_END);
    until_polled(&control, 0, LAST_END).await;
    until_polled(&control, 1, 70).await;

    (0..3).for_each(|node| primary.kill(node));

    let has_outcome = |s: &Status| {
        let main = serde_json::json!(s.virtual_clusters[0]);
        main["active"] == "secondary" || main["one_log"]["switch_fault"].is_string()
    };
    control.until_status("an outcome", has_outcome).await;
    assert_eq!(control.active(), None);
    for node in 0..3 {
        primary.revive(node).await;
    }
    control.until_active("primary").await;
    assert_eq!(spans(&control.snapshots.borrow()), None);
    control.stop().await;
}

#[tokio::test]
async fn the_state_is_stored_again_after_a_write_has_panicked() {
    struct PanicsOnce(FileStore, std::sync::atomic::AtomicBool);
    impl StateStore for PanicsOnce {
        fn load(&self) -> Result<Option<State>, StateError> {
            self.0.load()
        }

        fn store(&self, state: &State) -> std::io::Result<()> {
            assert!(self.1.swap(true, std::sync::atomic::Ordering::Relaxed), "the first write");
            self.0.store(state)
        }
    }
    let (_primary, _secondary, config, control) = started(|_| {}).await;
    control.stop().await;
    let before = stored(&config).generation;
    let store = PanicsOnce(FileStore::open(state_file(&config)).expect("the state file"), false.into());

    let control = Control::start_with(config.clone(), Arc::new(store)).await;

    control.until_status("a failed write", |s| s.state_write_failures == 1).await;
    control.stop().await;
    assert!(stored(&config).generation > before);
}

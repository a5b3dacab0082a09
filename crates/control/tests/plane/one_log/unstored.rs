//! A replicated chain whose store fails in the middle of a switch.

use super::*;
use pointsman_control::state::{State, StateError};
use pointsman_core::{config::Replication, log::ClusterId};
use std::{
    io,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

/// A store that only runs a function.
struct Scripted<F>(F);

impl<F: Fn(&State) -> io::Result<()> + Send + Sync + 'static> StateStore for Scripted<F> {
    fn load(&self) -> Result<Option<State>, StateError> {
        Ok(None)
    }

    fn store(&self, state: &State) -> io::Result<()> {
        self.0(state)
    }
}

async fn replicated(
    store: impl Fn(&State) -> io::Result<()> + Send + Sync + 'static,
) -> ([Brokers; 2], Control) {
    let (primary, secondary) = (Brokers::start("a", 3).await, Brokers::start("b", 3).await);
    let mut config = config(&primary, &secondary);
    let main = &mut config.virtual_clusters[0];
    (main.positions, main.replication) = (Positions::OneLog, Replication::Asynchronous);
    let mut control = Control::start_with(config, Arc::new(Scripted(store))).await;
    control.until_active("primary").await;
    until_polled(&control, 0, 0).await;
    until_polled(&control, 1, 0).await;
    ([primary, secondary], control)
}

async fn force_switch(control: &Control) {
    let command = Command::Switch { to: "secondary".into(), seen: None, force: true };
    control.plane.handle().command("main".into(), command).await.expect("it runs").expect("it is accepted");
}

#[tokio::test]
async fn no_cluster_serves_while_only_the_write_of_the_new_logs_fails() {
    static IS_FULL: AtomicBool = AtomicBool::new(true);
    let (_brokers, mut control) = replicated(|state| {
        let home = state.chains["main"].one_log.as_ref().and_then(|logs| Some(logs.clusters.as_ref()?.home));
        if home == Some(ClusterId(1)) && IS_FULL.load(Relaxed) {
            Err(io::ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    })
    .await;

    force_switch(&control).await;

    control.until_status("two retries", |s| s.state_write_failures >= 3).await;
    assert_eq!(control.active(), None);
    IS_FULL.store(false, Relaxed);
    control.until_active("secondary").await;
    control.stop().await;
}

#[tokio::test]
async fn a_store_that_hangs_cancels_the_switch() {
    static DISK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let (_brokers, control) = replicated(|_| {
        drop(DISK.blocking_lock());
        Ok(())
    })
    .await;
    let hanging = DISK.lock().await;

    force_switch(&control).await;

    let status = control.until_status("a cluster", |s| s.virtual_clusters[0].active.is_some()).await;
    assert_eq!(control.active().as_deref(), Some("primary"));
    assert!(status.virtual_clusters[0].switches[0].reason.contains("a write has not ended"));
    drop(hanging);
    control.stop().await;
}

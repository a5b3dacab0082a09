//! A cache of the status, for listeners without logins. It limits the load on the reconcile loop.

use crate::{
    handle::{Handle, ShuttingDown},
    prometheus::Lags,
    tasks::spawn_blocking,
};
use pointsman_core::observe::status::Status;
use std::{sync::Arc, time::Duration};
use tokio::{sync::Mutex, time::Instant};

/// Maximum age of a status on listeners without logins.
pub(crate) const FRESH: Duration = Duration::from_millis(50);
/// Maximum age of lags. End offsets are not polled more often.
const FRESH_LAGS: Duration = Duration::from_secs(1);

/// The last status.
#[derive(Debug)]
pub(crate) struct Statuses {
    handle: Handle,
    /// Maximum age of a status; zero: always ask for a new one.
    fresh: Duration,
    last: Mutex<Option<(Instant, Arc<Status>)>>,
    lags: Mutex<Option<(Instant, Arc<[Lags]>)>>,
}

impl Statuses {
    pub(crate) fn new(handle: Handle, fresh: Duration) -> Self {
        Self { handle, fresh, last: Mutex::default(), lags: Mutex::default() }
    }

    pub(crate) async fn now(&self) -> Result<Arc<Status>, ShuttingDown> {
        let mut last = self.last.lock().await;
        if let Some((at, status)) = &*last
            && at.elapsed() < self.fresh
        {
            return Ok(status.clone());
        }
        let status = Arc::new(self.handle.status().await?);
        *last = Some((Instant::now(), status.clone()));
        Ok(status)
    }

    pub(crate) async fn lags(&self) -> Arc<[Lags]> {
        let mut last = self.lags.lock().await;
        if let Some((_, lags)) = last.as_ref().filter(|(at, _)| at.elapsed() < FRESH_LAGS) {
            return lags.clone();
        }
        let Ok(snapshot) = self.handle.snapshot().await else { return Arc::default() };
        let lags = spawn_blocking(move || snapshot.virtual_clusters.iter().map(Lags::of).collect()).await;
        last.insert((Instant::now(), lags.unwrap_or_default())).1.clone()
    }

    /// Whether the reconcile loop answers. This is cheap for the loop, so it is not cached.
    pub(crate) async fn alive(&self) -> Result<(), ShuttingDown> {
        self.handle.alive().await
    }
}

//! The data behind the web console: lists of topics, groups, clients and rights, recent traffic and lag, and the time lines of switches.
//!
//! It only observes. Lists are made on request, from the newest snapshot and outside of the reconcile loop. `api` serves all of it as public
//! routes.

pub(crate) mod acls;
pub(crate) mod audit;
pub(crate) mod clients;
pub(crate) mod groups;
mod lag_history;
pub(crate) mod members;
pub(crate) mod partitions;
pub(crate) mod query;
mod ranges;
pub(crate) mod rates;
mod recorder;
pub(crate) mod rows;
pub(crate) mod timelines;
pub(crate) mod topics;
pub(crate) mod traffic;
pub(crate) mod users;

use crate::{clock::Clock, handle::Handle, metrics::AllMetrics, state};
use pointsman_core::{config::StateConfig, snapshot::Snapshot};
use recorder::Recorder;
use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// What the console's routes use. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct Console {
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
    pub(crate) traffic: Arc<traffic::Traffic>,
    pub(crate) timelines: Arc<timelines::Timelines>,
    pub(crate) rates: Arc<topics::Rates>,
    pub(crate) lags: Arc<lag_history::LagHistory>,
    pub(crate) clock: Clock,
    /// Ends the recording and all event streams.
    pub(crate) stop: CancellationToken,
    commands_without_users: Arc<AtomicBool>,
}

/// A console of a process without clusters.
impl Default for Console {
    fn default() -> Self {
        let empty = Snapshot { generation: 0, clusters: Vec::new(), virtual_clusters: Vec::new() };
        Self::new(watch::channel(Arc::new(empty)).1, Clock::start(), CancellationToken::new())
    }
}

impl Console {
    /// A console that follows these snapshots until `stop`.
    pub fn new(snapshots: watch::Receiver<Arc<Snapshot>>, clock: Clock, stop: CancellationToken) -> Self {
        Self {
            snapshots,
            traffic: Arc::default(),
            timelines: Arc::default(),
            rates: Arc::default(),
            lags: Arc::default(),
            clock,
            stop,
            commands_without_users: Arc::default(),
        }
    }

    /// The task that records traffic, lag and time lines. With a state file, time lines are stored next to it.
    pub fn record(
        &self,
        handle: Handle,
        metrics: Arc<AllMetrics>,
        state: &StateConfig,
    ) -> impl Future<Output = ()> + use<> {
        let file = state::place(state).ok().flatten().map(|file| file.with_added_extension("timelines"));
        let (traffic, timelines) = (self.traffic.clone(), self.timelines.clone());
        Recorder { handle, metrics, clock: self.clock, traffic, timelines, lags: self.lags.clone(), file }
            .run(self.snapshots.clone(), self.stop.clone())
    }

    /// Offers commands even if the admin API has no users. This is for the demo.
    pub fn offer_commands(&self) {
        self.commands_without_users.store(true, Ordering::Relaxed);
    }

    pub(crate) fn offers_commands(&self) -> bool {
        self.commands_without_users.load(Ordering::Relaxed)
    }
}

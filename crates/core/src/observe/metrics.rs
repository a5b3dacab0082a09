//! Counters that the data plane writes and the control plane shows. They are atomics, so writing them needs no lock.

use crate::{
    access::{acl::Resource, audit::Events},
    observe::{
        clients::{Clients, OpenConnections},
        closed::ClosedList,
        switch_marks::SwitchMarks,
        totals::RecentTotals,
    },
    traffic::Traffic,
};
pub use crate::{
    observe::close_reason::{CloseReason, Refusal},
    support::counter::{Counter, Gauge},
};
use std::{
    array,
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, atomic::AtomicBool},
    time::Duration,
};

/// All API keys are below this.
pub const API_KEYS: usize = 128;
/// Upper bounds of the latency buckets, in microseconds. Another bucket has the rest.
pub const LATENCY_BOUNDS_US: [u64; 14] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    5_000_000,
];

/// Latencies in fixed buckets.
#[derive(Debug, Default)]
pub struct Histogram {
    buckets: [Counter; LATENCY_BOUNDS_US.len() + 1],
    sum_us: Counter,
}

impl Histogram {
    /// Adds a latency.
    pub fn record(&self, latency: Duration) {
        let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        let bucket = LATENCY_BOUNDS_US.partition_point(|bound| *bound < us);
        self.buckets[bucket].add(1);
        self.sum_us.add(us);
    }
    /// The counts of the buckets (not cumulated), and the sum in microseconds.
    pub fn values(&self) -> ([u64; LATENCY_BOUNDS_US.len() + 1], u64) {
        (array::from_fn(|i| self.buckets[i].value()), self.sum_us.value())
    }
}

/// Counters of the process that belong to no virtual cluster.
#[derive(Debug)]
pub struct ProcessMetrics {
    /// Log lines that were dropped, because standard error was not read fast enough or could not be written.
    pub log_lines_dropped: Counter,
    /// Connections to the admin API or a health listener that were closed to make room for newer ones.
    pub admin_connections_cut: Counter,
    /// The effective `limits.memory` in bytes; 0: none.
    pub memory_limit: Gauge,
    /// Requests to the admin API that were refused.
    pub admin_refused: Counter,
    /// Entries that could not be written to the audit log.
    pub audit_failures: Counter,
    /// Offset resets that were committed.
    pub offset_resets: Counter,
    /// Whether the last reload of the configuration failed.
    pub reload_failed: AtomicBool,
}

/// The counters of this process.
pub static PROCESS: ProcessMetrics = ProcessMetrics {
    log_lines_dropped: Counter::new(),
    admin_connections_cut: Counter::new(),
    memory_limit: Gauge::new(),
    admin_refused: Counter::new(),
    audit_failures: Counter::new(),
    offset_resets: Counter::new(),
    reload_failed: AtomicBool::new(false),
};

/// Counters of one API.
#[derive(Debug, Default)]
pub struct ApiMetrics {
    /// Requests received from clients.
    pub requests: Counter,
    /// Requests that Pointsman answered with an error, because of a switch or because no cluster was available.
    pub local_errors: Counter,
    /// Time from a complete request to its complete response.
    pub latency: Histogram,
}

/// The counters of each API on each chain of a mesh. A request for several chains counts on each of them.
#[derive(Debug, Default)]
pub struct ChainApis(Mutex<BTreeMap<Arc<str>, Arc<[ApiMetrics]>>>);

impl ChainApis {
    /// The counters of a chain, by API key.
    pub fn of(&self, chain: &Arc<str>) -> Arc<[ApiMetrics]> {
        let mut chains = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        chains
            .entry(chain.clone())
            .or_insert_with(|| (0..API_KEYS).map(|_| ApiMetrics::default()).collect())
            .clone()
    }

    /// All chains that clients have used.
    pub fn all(&self) -> BTreeMap<Arc<str>, Arc<[ApiMetrics]>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The two sides of Pointsman.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// Clients.
    Clients,
    /// The brokers of clusters.
    Brokers,
}

impl Side {
    /// Both sides, in the order of their numbers.
    pub const ALL: [Side; 2] = [Self::Clients, Self::Brokers];

    /// The word in metrics.
    pub fn word(self) -> &'static str {
        match self {
            Self::Clients => "clients",
            Self::Brokers => "brokers",
        }
    }
}

/// Connections that are not read because a side accepts no more data.
#[derive(Debug, Default)]
pub struct PausedReads {
    /// The present number of connections.
    pub connections: Gauge,
    /// Total time in microseconds. Each pause is added when it ends.
    pub time_us: Counter,
}

/// All counters of one virtual cluster.
#[derive(Debug)]
pub struct VirtualClusterMetrics {
    /// By API key.
    pub apis: [ApiMetrics; API_KEYS],
    /// By chain of a mesh, and API key.
    pub chain_apis: ChainApis,
    /// Record batches that `produce` of their cluster has refused.
    pub refused_batches: Counter,
    /// Commits of lost partitions that a mesh has acknowledged and not written.
    pub dropped_commits: Counter,
    /// Requests for a group or a topic that the zone of their client has no logs for.
    pub zone_refusals: Counter,
    /// Open client connections.
    pub connections: Gauge,
    /// Client connections accepted.
    pub accepted: Counter,
    /// Refused client connections by reason.
    pub refused: [Counter; Refusal::ALL.len()],
    /// Open connections to brokers.
    pub upstreams: Gauge,
    /// Bytes from clients.
    pub bytes_in: Counter,
    /// Bytes to clients.
    pub bytes_out: Counter,
    /// Paused reads, by the side that accepts no more data.
    pub paused: [PausedReads; Side::ALL.len()],
    /// Requests that were split over several brokers.
    pub splits: Counter,
    /// Fetch sessions that were evicted because their connection had too many.
    pub fetch_sessions_evicted: Counter,
    /// Partitions for which Pointsman answered a group with a position that the active cluster does not have.
    pub positions_given: Counter,
    /// Passthrough: how often a broker became an outlier.
    pub ejections: Counter,
    /// Partitions whose request had a leader epoch of an older generation, and was answered with the switch point.
    pub epochs_answered: Counter,
    /// Batches that were refused after a switch to move their partition to its slot.
    pub redirects: Counter,
    /// Failed logins.
    pub failed_logins: Counter,
    /// What waits for the audit log.
    pub audit: Events,
    /// Usage, limits, circuit breakers, policies and advice.
    pub traffic: Traffic,
    /// Denied requests by [`Resource`].
    pub denials: [Counter; Resource::ALL.len()],
    /// Connected clients.
    pub clients: Clients,
    /// What each open connection does.
    pub open: OpenConnections,
    /// The moments of recent switches.
    pub switch_marks: SwitchMarks,
    /// Closed client connections, by reason.
    pub closed: [Counter; CloseReason::ALL.len()],
    /// The latest closed and refused connections.
    pub closed_list: ClosedList,
    /// Readings of these counters in the last minutes. Only the control plane uses them.
    pub totals: RecentTotals,
}

impl Default for VirtualClusterMetrics {
    fn default() -> Self {
        Self {
            apis: array::from_fn(|_| ApiMetrics::default()),
            chain_apis: ChainApis::default(),
            refused_batches: Counter::default(),
            dropped_commits: Counter::default(),
            zone_refusals: Counter::default(),
            connections: Gauge::default(),
            accepted: Counter::default(),
            refused: array::from_fn(|_| Counter::default()),
            upstreams: Gauge::default(),
            bytes_in: Counter::default(),
            bytes_out: Counter::default(),
            paused: array::from_fn(|_| PausedReads::default()),
            splits: Counter::default(),
            fetch_sessions_evicted: Counter::default(),
            positions_given: Counter::default(),
            ejections: Counter::default(),
            epochs_answered: Counter::default(),
            redirects: Counter::default(),
            failed_logins: Counter::default(),
            audit: Events::default(),
            traffic: Traffic::default(),
            denials: array::from_fn(|_| Counter::default()),
            clients: Clients::default(),
            open: OpenConnections::default(),
            switch_marks: SwitchMarks::default(),
            closed: array::from_fn(|_| Counter::default()),
            closed_list: ClosedList::default(),
            totals: RecentTotals::default(),
        }
    }
}

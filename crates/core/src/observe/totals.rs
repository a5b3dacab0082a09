//! Recent readings of a virtual cluster's traffic counters. An instance answers from them when another one asks for its rates.

use crate::{
    Now,
    limits::{RATE_READINGS, RATE_STEP},
};
use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The counters at one moment, since the process started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Totals {
    /// When they were read.
    pub at: Now,
    /// Produce requests that were answered without an error of Pointsman.
    pub produces: u64,
    /// The same for Fetch and ShareFetch.
    pub fetches: u64,
    /// Those of both kinds that Pointsman answered with an error itself.
    pub refused: u64,
    /// Bytes from clients.
    pub bytes_in: u64,
    /// Bytes to clients.
    pub bytes_out: u64,
    /// Requests of all APIs.
    pub requests: u64,
    /// Those that Pointsman answered with an error itself.
    pub errors: u64,
    /// Accepted connections.
    pub accepted: u64,
    /// Produce requests in each bucket of their latency.
    pub produce_latency: Vec<u64>,
}

/// The last [`RATE_READINGS`], one in each [`RATE_STEP`].
#[derive(Debug, Default)]
pub struct RecentTotals(Mutex<VecDeque<Totals>>);

impl RecentTotals {
    /// Keeps a reading, unless this step has one.
    pub fn offer(&self, now: Now, read: impl FnOnce() -> Totals) {
        let step = |at: Now| at.as_millis() / RATE_STEP.as_millis();
        let mut readings = self.readings();
        if readings.back().is_some_and(|last| step(last.at) == step(now)) {
            return;
        }
        if readings.len() == RATE_READINGS {
            readings.pop_front();
        }
        readings.push_back(read());
    }

    /// The oldest first.
    pub fn all(&self) -> Vec<Totals> {
        self.readings().iter().cloned().collect()
    }

    fn readings(&self) -> MutexGuard<'_, VecDeque<Totals>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

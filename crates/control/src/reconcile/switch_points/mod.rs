//! Switch points and the consumer drain: how consumers move when each cluster keeps its own offsets.

mod state;
mod steps;

use pointsman_core::{
    Now,
    cluster::{Cluster, LogOffsets},
    failover::{Readers, SwitchPoint},
};
use std::{sync::Arc, time::Duration};

/// Time between two checks of how far consumers have read during a drain, and of open transactions.
pub(crate) const DRAIN_INTERVAL: Duration = Duration::from_millis(25);

/// The old cluster during a consumer drain.
pub(super) struct Drained {
    cluster: Arc<Cluster>,
    /// The switch point of its own term.
    point: Arc<SwitchPoint>,
    readers: Arc<Readers>,
    /// When all producers had left it.
    begun: Now,
    /// Its final end offsets, once they are known.
    ends: Option<Arc<LogOffsets>>,
    /// Time of the last check.
    checked: Now,
}

//! The logs that a task has made for a switch.

use pointsman_core::log::{ClusterId, Clusters, Logs, Topics};
use std::sync::Arc;

/// What comes of a switch.
#[derive(Debug, Clone)]
pub(crate) struct SwitchedLogs {
    pub(crate) generation: u64,
    pub(crate) clusters: Clusters,
    pub(crate) logs: Logs,
    pub(crate) topics: Arc<Topics>,
    /// The clusters that it takes in.
    pub(crate) returned: Vec<ClusterId>,
}

//! The counters that the data plane fills.

use pointsman_core::observe::metrics::VirtualClusterMetrics;
use std::sync::Arc;

/// The counters of every virtual cluster, by name.
pub type AllMetrics = Vec<(Arc<str>, Arc<VirtualClusterMetrics>)>;

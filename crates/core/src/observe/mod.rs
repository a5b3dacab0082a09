//! What the process reports: metrics, status, connections, and the signals of the data plane. Nothing here decides.

pub mod availability;
pub mod clients;
pub(crate) mod close_reason;
pub mod closed;
pub mod direct;
pub mod metrics;
pub mod readiness;
pub mod replication;
pub mod signal;
pub mod status;
pub mod switch_marks;
pub mod totals;

//! What the status says of a failover report (`docs/decisions/0072-failover-reports.md`).

use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// The sums of a failover report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "FailoverSummary")]
pub struct ReportSummary {
    /// The number of the report.
    pub id: u64,
    /// When clients left the cluster, as Unix time in milliseconds.
    pub at_ms: u64,
    /// The cluster that has failed.
    pub from: Arc<str>,
    /// The cluster that has taken over.
    pub to: Arc<str>,
    /// At least so many offsets are only on the failed cluster, which is not back.
    pub missing_records: u64,
    /// At least so many offsets are gone for good.
    pub lost_records: u64,
    /// Records that were only on the failed cluster, and have got into the log since.
    pub late_records: u64,
    /// Records that were not acknowledged with `acks=all`, and were dropped when the cluster returned.
    pub discarded_records: u64,
    /// Partitions that may lack more than is counted.
    pub uncertain_partitions: u64,
    /// Whether records are missing, lost or discarded, or may be.
    pub needs_attention: bool,
}

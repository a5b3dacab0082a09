//! The report of `pointsman replication verify`.

use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// A comparison of the records on the active clusters and their standbys. A partition counts once for each standby.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct Verification {
    /// Names it on this instance.
    pub id: u64,
    /// The result.
    pub state: Verdict,
    /// Why it has ended early.
    pub error: Option<String>,
    /// Partitions to compare.
    pub partitions: usize,
    /// Those without a difference.
    pub equal: usize,
    /// Those with one.
    pub different: usize,
    /// Those that could not be compared.
    pub not_compared: usize,
    /// Records of the equal partitions that both clusters have.
    pub records: u64,
    /// Their offsets behind the end of the copy.
    pub lag_records: u64,
    /// Their offsets that only the standby has deleted from the start of its log.
    pub trimmed_records: u64,
    /// One for each partition that is not equal; at most 100, differences first.
    pub findings: Vec<Finding>,
}

/// The result of a comparison.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Verdict {
    /// It has not ended.
    #[default]
    Running,
    /// All partitions were compared, and none differs.
    Equal,
    /// At least one differs.
    Different,
    /// No difference was found, but not everything was compared.
    Incomplete,
}

/// A partition that is not known to be equal.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct Finding {
    /// The standby.
    pub cluster: Arc<str>,
    /// The topic.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// What was found.
    pub kind: FindingKind,
    /// The offset of a record that differs, as clients see it. There may be others.
    pub offset: Option<i64>,
    /// The same in words. It never has the content of a record.
    pub reason: String,
}

/// What is wrong with a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum FindingKind {
    /// The standby lacks a record.
    Missing,
    /// Only the standby has a record.
    Extra,
    /// A record has another key, value, headers or timestamp there.
    Changed,
    /// The partition could not be compared.
    NotCompared,
}

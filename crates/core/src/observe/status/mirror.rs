//! The status of a chain with `replication: mirrormaker2`.

pub use crate::log::mirror::ResumedAt;
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// MirrorMaker's checkpoints on one cluster.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(rename = "Checkpoints")]
pub struct CheckpointsStatus {
    /// The cluster.
    pub cluster: Arc<str>,
    /// The (group, partition) pairs that have one.
    pub positions: usize,
    /// Why some or all of them cannot be used.
    pub error: Option<String>,
}

/// What the last switch has cost.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(extend("type" = ["object", "null"]))]
pub struct AfterSwitch {
    /// The former cluster.
    pub from: Arc<str>,
    /// The new one.
    pub to: Arc<str>,
    /// Records that were not copied when `from` failed, estimated. 0 if it was up; `None`: not known.
    pub lost: Option<u64>,
    /// The sum of `at_least` over all groups.
    pub read_again_at_least: u64,
    /// The sum of `at_most`.
    pub read_again_at_most: u64,
    /// The number of groups that have continued.
    pub groups_total: usize,
    /// Those that read most again.
    pub groups: Vec<ReadAgain>,
}

/// The records that a group reads again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct ReadAgain {
    /// The group.
    pub group: Arc<str>,
    /// The worst of its partitions.
    pub resumed_at: ResumedAt,
    /// Copies of records that it had committed.
    pub at_least: u64,
    /// All copies from its new position on.
    pub at_most: u64,
}

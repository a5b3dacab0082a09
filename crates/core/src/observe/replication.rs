//! How far the copies of `replication: asynchronous` are.

mod protection;
mod standby;
mod verification;

pub use protection::{NOT_COVERED, Protection, SyncStandby};
pub use standby::{StandbyCopy, Standbys};
pub use verification::{Finding, FindingKind, Verdict, Verification};

use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// The copy on one standby, as measured in the last second.
#[derive(Debug, Clone, Default)]
pub struct CopyProgress {
    /// Whether it has caught up, so that an automatic failback may go there.
    pub is_ready: bool,
    /// The age of its committed offsets; `None`: they were not copied yet.
    pub commits_age_seconds: Option<u64>,
    /// Ordered by name.
    pub topics: Arc<[TopicCopy]>,
}

/// The copy of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct TopicCopy {
    /// The topic.
    pub topic: Arc<str>,
    /// The worst state of its partitions.
    pub state: CopyState,
    /// The number of its partitions.
    pub partitions: u32,
    /// How many of them have stopped.
    pub stopped_partitions: u32,
    /// Its offsets on the active cluster. Transaction markers and compacted records count too.
    pub records: u64,
    /// How many of them the standby lacks.
    pub lag_records: u64,
    /// For how long the oldest of those has been known.
    pub lag_seconds: u64,
    /// Why a partition does not get further.
    pub reason: Option<String>,
}

/// The state of a copy, from the best to the worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum CopyState {
    /// It has the history, and gets new records.
    #[default]
    Following,
    /// After a switch: records that only this standby has are delivered before the copy goes on.
    Rejoining,
    /// Its history is being copied. A failover would leave the records on their cluster.
    FirstCopy,
    /// It needs an operator.
    Stopped,
}

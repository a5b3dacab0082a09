//! How far the copies of `replication: asynchronous` are.

mod protection;
mod standby;
mod verification;

pub use protection::{NOT_COVERED, Protection, SyncStandby, not_covered};
pub use standby::{Discarded, StandbyCopy, Standbys};
pub use verification::{Finding, FindingKind, Verdict, Verification};

use super::readiness;
use crate::log::standby::Flaw;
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
    /// The size of the batches in its journal of transactions.
    pub journal_bytes: u64,
    /// Why it has no such journal. In a fleet only the leader knows that.
    pub journal_error: Option<String>,
    /// Ordered by name.
    pub topics: Arc<[TopicCopy]>,
}

/// The copy of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct TopicCopy {
    /// The topic.
    pub topic: Arc<str>,
    /// Whether a loss of the active cluster now would keep the guarantees of the mode for this topic.
    pub verdict: readiness::Verdict,
    /// The worst reason why it is not `ready`.
    pub flaw: Option<Flaw>,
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

impl TopicCopy {
    /// Takes the flaw of a further partition.
    pub fn judge(&mut self, flaw: Option<Flaw>) {
        use readiness::Verdict::{NotReady, Ready, Unknown};
        self.flaw = self.flaw.max(flaw);
        (self.verdict, self.state) = match self.flaw {
            None => (Ready, CopyState::Following),
            Some(Flaw::Unchecked) => (Unknown, CopyState::Following),
            Some(Flaw::Commits | Flaw::Lag | Flaw::Settings) => (NotReady, CopyState::Following),
            Some(Flaw::Rejoining) => (NotReady, CopyState::Rejoining),
            Some(Flaw::FirstCopy) => (NotReady, CopyState::FirstCopy),
            Some(Flaw::Stopped) => (NotReady, CopyState::Stopped),
        };
    }
}

/// The state of a copy, from the best to the worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum CopyState {
    /// It has the history, and gets new records.
    #[default]
    Following,
    /// Records that only this standby has are delivered before the copy goes on.
    Rejoining,
    /// Its history is being copied. A failover would leave the records on their cluster.
    FirstCopy,
    /// It needs an operator.
    Stopped,
}

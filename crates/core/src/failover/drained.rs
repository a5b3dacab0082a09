//! The outcome of a drain.

use std::{sync::Arc, time::Duration};

/// How a drain ended.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
    schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Ended {
    /// Everything was read and committed.
    Complete,
    /// By all groups that were there; others have not read everything.
    Absent,
    /// `consumer_drain` was over.
    Deadline,
    /// The cluster lost quorum, or is not in the chain any more.
    Lost,
    /// Produces had to move again.
    Interrupted,
}

impl Ended {
    /// Every end there is.
    pub const ALL: [Self; 5] = [Self::Complete, Self::Absent, Self::Deadline, Self::Lost, Self::Interrupted];

    /// As status and metrics name it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Complete => "complete",
            Self::Absent => "absent",
            Self::Deadline => "deadline",
            Self::Lost => "lost",
            Self::Interrupted => "interrupted",
        }
    }
}

/// A drain that is over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drained {
    /// Generation of the switch that it belongs to.
    pub switch: u64,
    /// The cluster that was drained.
    pub cluster: Arc<str>,
    /// From the switch to this decision.
    pub took: Duration,
    /// How it ended.
    pub ended: Ended,
}

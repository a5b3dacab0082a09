//! The record of a finished switch, and its reason.

use crate::Now;
use std::sync::Arc;

/// A finished change of the active cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Switch {
    /// Generation that made it.
    pub generation: u64,
    /// Cluster before.
    pub from: Option<Arc<str>>,
    /// Cluster after; `None`: no cluster of the chain has quorum.
    pub to: Option<Arc<str>>,
    /// Why.
    pub reason: Reason,
    /// The first sign of trouble, where there was one.
    pub trouble: Option<Now>,
}

/// Why the active cluster changed.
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
pub enum Reason {
    /// The first activation after a start without state.
    Start,
    /// The active cluster lost quorum, or partitions in use were unavailable for `failover.unavailable_after`.
    QuorumLost,
    /// No cluster was active, and one has quorum.
    QuorumBack,
    /// A preferred cluster had quorum for the hold time.
    Failback,
    /// An operator requested it.
    Command,
    /// The configuration took the active cluster out of the chain.
    Reconfigured,
    /// The cluster that was meant lacked records, or end offsets were missing: the one before goes on.
    Behind,
}

impl Reason {
    /// Every reason there is.
    pub const ALL: [Self; 7] = [
        Self::Start,
        Self::QuorumLost,
        Self::QuorumBack,
        Self::Failback,
        Self::Command,
        Self::Reconfigured,
        Self::Behind,
    ];

    /// As status and metrics name it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::QuorumLost => "quorum_lost",
            Self::QuorumBack => "quorum_back",
            Self::Failback => "failback",
            Self::Command => "command",
            Self::Reconfigured => "reconfigured",
            Self::Behind => "behind",
        }
    }
}

//! Whether a chain with `replication: synchronous` would lose anything with its active cluster.

use crate::fleet::ChainVerdict;
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// What synchronous replication does not cover, for the status and for `check --live`.
pub const NOT_COVERED: [&str; 2] = [
    "without a journal, a failover aborts open transactions, and a commit in flight can be partly visible",
    "an open transaction delays other writers of its partitions, and after copy.synchronous.timeout the standby leaves",
];

/// [`NOT_COVERED`], or what is left of it with a journal.
pub fn not_covered(has_journal: bool) -> &'static [&'static str] {
    const LEFT: &str = "a failover aborts an open transaction that bypasses Pointsman, has a topic that is not synchronous, or whose \
         transactional id Pointsman's user may not write on the standby";
    if has_journal { &[LEFT] } else { &NOT_COVERED }
}

/// A chain with `replication: synchronous`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct Protection {
    /// Whether a standby is in sync, and none of its synchronous topics needs an operator.
    pub protected: bool,
    /// Since when a standby is in sync, or none is, in milliseconds of Unix time. A time without protection begins anew at a restart.
    pub since_ms: u64,
    /// Whether `without_standby: refuse` refuses writes now.
    pub refusing: bool,
    /// Whether no standby may take over without `force`.
    pub failover_blocked: bool,
    /// The topics for which the standbys in sync are not.
    pub unprotected_topics: Vec<Arc<str>>,
    /// Those that were so at a failover. They are not served until their cluster is back, or a forced switch to the active one gives that up.
    pub waiting_topics: Vec<Arc<str>>,
    /// Its standbys.
    pub standbys: Vec<SyncStandby>,
    /// How long the last acknowledgements on this instance have waited for standbys, on average.
    pub wait_ms: Option<f64>,
    /// Acknowledgements that have waited on this instance.
    pub waits_total: u64,
    /// The sum of their waits.
    pub wait_seconds_total: f64,
    /// What is not protected even with a standby in sync.
    pub not_covered: Vec<&'static str>,
}

/// A standby of such a chain.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct SyncStandby {
    /// The standby.
    pub cluster: Arc<str>,
    /// Whether it has all that was acknowledged or read.
    pub in_sync: bool,
    /// Why it has not.
    pub reason: Option<String>,
}

impl Protection {
    /// On a follower: takes in what only the leader knows. That may be seconds old, so it never adds protection.
    pub fn adopt(&mut self, verdict: &ChainVerdict) {
        self.protected &= !verdict.doubts_protection;
        for standby in self.standbys.iter_mut().filter(|standby| !standby.in_sync) {
            if let Some(reason) = verdict.reasons.get(&standby.cluster) {
                standby.reason = Some(reason.clone());
            }
        }
    }
}

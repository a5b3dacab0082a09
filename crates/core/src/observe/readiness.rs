//! What would happen if the active cluster died now, as `GET /v1/readiness` shows it.

use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// Whether a failover would work.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct Readiness {
    /// The worst verdict of all chains.
    pub verdict: Verdict,
    /// Every chain of every virtual cluster; none if the checks are off.
    pub chains: Vec<ChainReadiness>,
}

/// Whether a failover of one chain would work.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct ChainReadiness {
    /// Its virtual cluster.
    pub virtual_cluster: Arc<str>,
    /// Its name; `None`: the home chain.
    pub chain: Option<Arc<str>>,
    /// The cluster that serves.
    pub active: Option<Arc<str>>,
    /// The first other cluster with quorum, or else the first other one; `None`: there is no other.
    pub standby: Option<Arc<str>>,
    /// It follows from the worst finding.
    pub verdict: Verdict,
    /// What happens if the active cluster dies now, in words.
    pub outcome: String,
    /// Milliseconds since the last complete round of checks began; `None`: there is none yet.
    pub age_ms: Option<u64>,
    /// At most 50, the worst first.
    pub findings: Vec<Finding>,
    /// The number of further findings.
    pub omitted: usize,
    /// The last rehearsal on the active cluster and the standby, with the chain's kind of replication; `None`: none is known.
    pub rehearsal: Option<LastRehearsal>,
}

/// The stored result of `pointsman rehearse`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct LastRehearsal {
    /// Its start, in milliseconds of Unix time.
    pub at_ms: u64,
    /// Whether it has passed. Otherwise a finding has the cause.
    pub passed: bool,
    /// Whether the brokers of both clusters still offer the same versions.
    pub same_versions: bool,
    /// The parts that it has left out.
    pub skipped: Vec<String>,
}

/// From the best to the worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Verdict {
    /// A failover would keep the guarantees of the mode. There may be warnings.
    Ready,
    /// The configuration turns the checks off.
    #[default]
    Off,
    /// A check is pending, stale or has failed.
    Unknown,
    /// There is a blocker.
    NotReady,
}

/// Something that matters at a failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ReadinessFinding")]
pub struct Finding {
    /// The subject, as a stable word such as `topics` or `rights`. Later releases can add words.
    pub check: &'static str,
    /// How it counts.
    pub severity: Severity,
    /// The cluster that it concerns, if there is one.
    pub cluster: Option<Arc<str>>,
    /// What was found.
    pub problem: String,
    /// What follows from it.
    pub consequence: &'static str,
    /// What to do.
    pub remedy: &'static str,
}

/// From the worst to the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Severity {
    /// The chain is not ready.
    Blocker,
    /// Something could not be checked, so the chain does not count as ready.
    Unknown,
    /// The chain can still be ready.
    Warning,
}

impl Severity {
    /// The word in JSON and in metrics.
    pub fn word(self) -> &'static str {
        match self {
            Self::Blocker => "blocker",
            Self::Unknown => "unknown",
            Self::Warning => "warning",
        }
    }

    /// The verdict of a chain whose worst finding has this severity.
    pub fn verdict(self) -> Verdict {
        match self {
            Self::Blocker => Verdict::NotReady,
            Self::Unknown => Verdict::Unknown,
            Self::Warning => Verdict::Ready,
        }
    }
}

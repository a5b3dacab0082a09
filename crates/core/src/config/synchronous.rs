//! `copy.synchronous`: what `replication: synchronous` protects, and what happens without a standby.

use super::{Replication, read::duration_text};
use crate::{limits::SYNC_TIMEOUT, routes::TopicPattern};
use std::{fmt, sync::Arc, time::Duration};

/// Which copies answers wait for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SynchronousConfig {
    /// Whether the virtual cluster has `replication: synchronous`.
    pub is_default: bool,
    /// The clusters of the chains whose routes say the opposite.
    pub exceptions: Vec<Vec<Arc<str>>>,
    /// Empty: all copied topics.
    pub topics: Vec<TopicPattern>,
    /// A standby that keeps an answer waiting for so long is no longer in sync.
    pub timeout: Duration,
    /// `without_standby: refuse`.
    pub refuses: bool,
    /// Whether a standby that is not in sync may take over without `--force`.
    pub unclean_failover: bool,
}

impl Default for SynchronousConfig {
    fn default() -> Self {
        Self {
            is_default: false,
            exceptions: Vec::new(),
            topics: Vec::new(),
            timeout: SYNC_TIMEOUT,
            refuses: false,
            unclean_failover: false,
        }
    }
}

impl SynchronousConfig {
    /// Whether the virtual cluster or a route has `replication: synchronous`.
    pub fn is_used(&self) -> bool {
        self.is_default || !self.exceptions.is_empty()
    }

    /// Whether the chain of these clusters has it.
    pub fn applies_to(&self, clusters: &[Arc<str>]) -> bool {
        self.is_default != self.exceptions.iter().any(|chain| chain == clusters)
    }

    pub(super) fn word(&self, of: Replication, clusters: &[Arc<str>]) -> &'static str {
        if of == Replication::Asynchronous && self.applies_to(clusters) { "synchronous" } else { of.word() }
    }
}

/// `topics [*], timeout 5s, without_standby continue, unclean_failover false`.
impl fmt::Display for SynchronousConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for clusters in &self.exceptions {
            write!(f, "{}on [{}], ", if self.is_default { "not " } else { "" }, clusters.join(", "))?;
        }
        let topics = Vec::from_iter(self.topics.iter().map(ToString::to_string)).join(", ");
        write!(
            f,
            "topics [{}], timeout {}, without_standby {}, unclean_failover {}",
            if topics.is_empty() { "*" } else { &topics },
            duration_text(self.timeout),
            if self.refuses { "refuse" } else { "continue" },
            self.unclean_failover
        )
    }
}

/// The values of `replication`, and whether answers wait. A route can have the first three.
pub(super) const WORDS: [(&str, (Replication, bool)); 5] = [
    ("none", (Replication::None, false)),
    ("asynchronous", (Replication::Asynchronous, false)),
    ("synchronous", (Replication::Asynchronous, true)),
    ("identical_offsets", (Replication::IdenticalOffsets, false)),
    ("mirrormaker2", (Replication::MirrorMaker2, false)),
];

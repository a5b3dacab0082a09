//! Renumbered copies, which stored states of formats 3 to 6 can have: see `docs/decisions/0029-copied-topics.md`. Nothing makes new ones.
//!
//! The copy lies before the open span, in no span. When it begins to *serve*, the open span grows back over it and replaces all others.

use super::Placements;
use crate::log::Log;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The present cluster of a topic has all its records. The topic has one former cluster, which is not retired.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Copied {
    /// The Unix time from which on the copy has to serve. Later one cluster may drop a tombstone whose value the other one still has.
    pub until_ms: u64,
    /// Whether readers get the copy instead of the spans on the former cluster.
    pub serves: bool,
    /// By partition: the end of the former cluster when the topic left it.
    pub ends: Vec<i64>,
}

impl Copied {
    /// The end of a partition on the former cluster; 0 for one that was added later.
    pub fn end(&self, partition: i32) -> i64 {
        usize::try_from(partition).ok().and_then(|index| self.ends.get(index)).copied().unwrap_or(0)
    }
}

impl Placements {
    /// `None`: the topic has no renumbered copy, or it is retired.
    pub fn copied(&self, topic: &str) -> Option<&Copied> {
        self.topics.get(topic)?.copied.as_ref()
    }

    /// Whether a topic has a copy that does not serve yet.
    pub fn has_hidden_copy(&self, topic: &str) -> bool {
        self.copied(topic).is_some_and(|copied| !copied.serves)
    }

    /// Gives readers the copy of a topic, if it has one.
    pub(super) fn serve_copy(&mut self, topic: &Arc<str>) {
        let Some(copied) = self.topics.get_mut(topic).and_then(|of| of.copied.as_mut()) else { return };
        copied.serves = true;
        let logs: Arc<[Log]> =
            (0..).map_while(|index| self.logs.get(topic, index)).map(Log::on_copy).collect();
        self.logs.set(topic.clone(), logs);
    }

    /// The placements in which all copies serve whose time has come. `None`: nothing changes.
    pub fn with_due_copies(&self, unix_ms: u64) -> Option<Self> {
        let mut next: Option<Self> = None;
        for (topic, placement) in &self.topics {
            if placement.copied.as_ref().is_some_and(|copied| !copied.serves && copied.until_ms <= unix_ms) {
                next.get_or_insert_with(|| self.clone()).serve_copy(topic);
            }
        }
        next
    }
}

//! Compacted topics, whose records are copied to the cluster that they move to: the rules of `docs/decisions/0029-copied-topics.md`.
//!
//! The copy lies before the open span, in no span. When it begins to *serve*, the open span grows back over it and replaces all others.

use super::{Extent, Placements};
use crate::log::Log;
use serde::{Deserialize, Serialize};
use std::{ops::Range, sync::Arc};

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

/// Where the copy of a partition begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CopyStart {
    /// The first offset of the source that the target lacks.
    pub source: i64,
    /// The end of the target before the copy.
    pub target: i64,
}

impl Copied {
    /// The end of a partition on the former cluster; 0 for one that was added later.
    pub fn end(&self, partition: i32) -> i64 {
        usize::try_from(partition).ok().and_then(|index| self.ends.get(index)).copied().unwrap_or(0)
    }
}

impl Placements {
    /// `None`: the topic was not copied, or it is retired.
    pub fn copied(&self, topic: &str) -> Option<&Copied> {
        self.topics.get(topic)?.copied.as_ref()
    }

    /// Whether a topic has a copy that does not serve yet.
    pub fn has_hidden_copy(&self, topic: &str) -> bool {
        self.copied(topic).is_some_and(|copied| !copied.serves)
    }

    /// Where a copy to the cluster `target` begins in each partition. A topic that returns needs only what was written since it left.
    ///
    /// # Errors
    /// The topic has to be retired first. The text says so.
    pub fn copy_starts(&self, topic: &str, from: &Extent, target: &str) -> Result<Vec<CopyStart>, String> {
        let Some(placement) = self.topics.get(topic).filter(|of| of.former().next().is_some()) else {
            let start = |offsets: &Range<i64>| CopyStart { source: offsets.start, target: 0 };
            return Ok(from.partitions.iter().map(start).collect());
        };
        let former = self.name(placement.before);
        let Some(copied) = placement.copied.as_ref().filter(|copied| !copied.serves && *former == *target)
        else {
            return Err(format!(
                "it cannot be copied before {former} is retired: run `pointsman migrate retire`, and delete the topic there"
            ));
        };
        let start = |index: i32| CopyStart {
            source: self.logs.get(topic, index).map_or(0, |log| log.open().real),
            target: copied.end(index),
        };
        Ok((0..).take(from.partitions.len()).map(start).collect())
    }

    /// Continues a topic on another cluster, behind a copy that reaches to the end of `from` and ends with `to`. `repeated`: by partition,
    /// how many records the copy may have twice.
    ///
    /// # Errors
    /// As [`Placements::copy_starts`] and [`Placements::migrate`]. The topic is unchanged.
    pub fn migrate_copied(
        &mut self,
        topic: &Arc<str>,
        from: &Extent,
        to: &Extent,
        repeated: &[i64],
        until_ms: u64,
    ) -> Result<(), String> {
        self.copy_starts(topic, from, &to.cluster)?;
        let behind = to.partitions.iter().map(|offsets| offsets.end..offsets.end).collect();
        let mut next = self.clone();
        next.migrate(topic, from, &Extent { partitions: behind, ..to.clone() })?;
        let log = |(index, (offsets, repeated)): (i32, (&Range<i64>, &i64))| {
            let log = next.logs.get(topic, index).and_then(|log| log.behind_copy(offsets.end, *repeated));
            log.ok_or_else(|| format!("partition {index} has invalid offsets on {}", to.cluster))
        };
        let each = to.partitions.iter().zip(repeated.iter().chain(std::iter::repeat(&0)));
        let logs: Result<Arc<[Log]>, String> = (0..).zip(each).map(log).collect();
        next.logs.set(topic.clone(), logs?);
        if let Some(placement) = next.topics.get_mut(topic) {
            let ends = from.partitions.iter().map(|offsets| offsets.end).collect();
            placement.copied = Some(Copied { until_ms, serves: false, ends });
        }
        *self = next;
        Ok(())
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

#[cfg(test)]
mod tests;

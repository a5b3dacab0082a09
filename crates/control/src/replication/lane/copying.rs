//! A partition in a lane: how far its copy is, and what the survey has checked for it.

use super::roster::Kind;
use crate::replication::link::{Link, View};
use pointsman_core::{
    Now, TopicPartition,
    cluster::LogOffsets,
    log::{
        self, ClusterId, OPEN, Span,
        copy::{Cursor, Fetched, Packing},
        standby::Policy,
    },
};
use pointsman_wire::BatchHeader;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use uuid::Uuid;

/// A partition in a lane.
pub(in crate::replication) struct Copying {
    /// What is left of the span that is being copied.
    pub(in crate::replication) rest: Span,
    pub(in crate::replication) cursor: Cursor,
    pub(in crate::replication) packing: Packing,
    /// Of its topic on both clusters. Requests name it by name.
    pub(in crate::replication) ids: [Uuid; 2],
    pub(in crate::replication) checked: Checked,
    /// The source offset at which its first copy may have ended, or an audit is due.
    pub(in crate::replication) history_end: i64,
    /// The lag at which its copy has to begin anew.
    pub(in crate::replication) longest_lag: Option<Duration>,
    /// The records before this offset may be so old that compaction has removed tombstones among them.
    pub(in crate::replication) old_end: i64,
    pub(in crate::replication) active_at: Now,
    /// From then on it may leave the busy Fetch.
    pub(in crate::replication) idle_at: Now,
    /// While it is idle in a synchronous lane: it would pass its last check again, given the same [`Polled`] offsets and
    /// [grounds](crate::replication::grounds::Grounds), and if its topic is wanted.
    pub(in crate::replication) is_checked: bool,
    /// Answers may wait for it.
    pub(in crate::replication) is_synchronous: bool,
}

/// What the survey has relied on. When one of these changes, it checks the copy again.
pub(in crate::replication) struct Checked {
    /// The leader epoch on the active cluster. In a later one it may have other records at copied offsets.
    pub(in crate::replication) epoch: i32,
    /// The standby's first offset.
    pub(in crate::replication) start: i64,
    pub(in crate::replication) policy: Policy,
    pub(in crate::replication) at: Now,
}

/// The polled offsets that the check of a partition reads.
#[derive(Default)]
pub(super) struct Polled {
    starts: BTreeMap<ClusterId, LogOffsets>,
    /// On the standby.
    ends: LogOffsets,
}

impl Checked {
    pub(super) fn holds(&self, link: &Link, key @ (topic, _): &TopicPartition, log: &log::Log) -> bool {
        link.source.leader_epoch(key) <= self.epoch
            && link.policies().get(topic).is_none_or(|policy| *policy == self.policy)
            && !link.has_lost_start(key, log, self.start)
    }
}

impl Copying {
    /// The leader epoch of a fetch, if the copy was not checked in it.
    pub(super) fn unchecked_epoch(&self, fetched: &Fetched) -> Option<i32> {
        // Batches of a checked epoch lie before anything that an election has replaced.
        Some(BatchHeader::parse(&fetched.records)?.partition_leader_epoch)
            .filter(|epoch| self.rest.end == OPEN && *epoch > self.checked.epoch)
    }

    /// Releases the answers that wait for what is copied.
    pub(super) fn mark(&self, link: &Link, log: &TopicPartition) {
        if let Some((_, marks)) = link.synchronous.as_ref().filter(|_| self.is_synchronous) {
            marks.set(&(log.clone(), self.ids[0]), self.rest.first, true);
        }
    }

    /// Whether answers may wait for its mark, which was forgotten.
    pub(super) fn lacks_mark(&self, link: &Link, log: &TopicPartition) -> bool {
        let marks = link.synchronous.as_ref().filter(|_| self.is_synchronous);
        marks.is_some_and(|(_, marks)| marks.relied_on(&(log.clone(), self.ids[0])) < 0)
    }

    /// Call it before a check of an idle partition.
    pub(super) fn note_check(&mut self, link: &Link, log @ (topic, index): &TopicPartition) {
        // An alarm and a lag can end its stay as time passes.
        let is_timeless = link
            .partitions()
            .get(log)
            .is_some_and(|known| known.alarm.is_none() && known.memory.lag.is_zero());
        // An end from before the last write begins to count when a poll confirms it.
        let has_end = link.target.cluster.ends.end_since(topic, *index, self.active_at).is_some();
        self.is_checked = is_timeless && has_end;
    }

    pub(super) fn kind(&self, link: &Link, topic: &str) -> Kind {
        Kind { is_synchronous: self.is_synchronous, is_transactional: link.is_transactional(topic) }
    }

    pub(super) fn has_suspect_hole(&self, fetched: &Fetched) -> bool {
        self.rest.real < self.old_end && fetched.has_hole(&(self.rest.real..self.old_end))
    }
}

impl Polled {
    /// Those of the topics of these sorted partitions. It has to be taken before the checks that it stands for.
    pub(super) fn of<'a>(link: &Link, view: &View, logs: impl Iterator<Item = &'a TopicPartition>) -> Self {
        let mut topics = Vec::from_iter(logs.map(|(topic, _)| topic));
        topics.dedup();
        let topics = || topics.iter().copied();
        let others = view.sides.iter().filter(|side| side.id != link.source.id && side.id != link.target.id);
        let sides = [&link.source, &link.target].into_iter().chain(others);
        let starts = sides.map(|side| (side.id, side.cluster.ends.starts_of(topics())));
        Self { starts: starts.collect(), ends: link.target.cluster.ends.ends_after(topics(), 0) }
    }

    pub(super) fn changes(&self, before: &Self) -> BTreeSet<TopicPartition> {
        let unknown = LogOffsets::default();
        let starts =
            self.starts.iter().map(|(id, starts)| (starts, before.starts.get(id).unwrap_or(&unknown)));
        let changes =
            starts.chain([(&self.ends, &before.ends)]).flat_map(|(now, before)| now.changes(before));
        changes.map(|(topic, index)| (topic.clone(), index)).collect()
    }
}

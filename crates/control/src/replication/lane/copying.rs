//! A partition in a lane: how far its copy is, and what the survey has checked for it.

use super::roster::Kind;
use crate::replication::link::{Link, Side, View};
use pointsman_core::{
    Now, TopicPartition,
    log::{
        self, OPEN, Span,
        copy::{Cursor, Fetched, Packing},
        standby::Policy,
    },
};
use pointsman_wire::BatchHeader;
use std::time::Duration;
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
    /// The source's end when it joined the lane. The records before that do not show that it has traffic.
    pub(in crate::replication) joined_end: i64,
    /// While it is idle: its first offsets on all clusters before its last check. `None`: a check is due.
    pub(in crate::replication) checked_starts: Option<Vec<Option<i64>>>,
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

    /// Whether answers may wait for its mark, which was forgotten. Those of an excepted topic are forgotten again and again.
    pub(super) fn lacks_mark(&self, link: &Link, log: &TopicPartition) -> bool {
        let marks = link.synchronous.as_ref().filter(|_| self.is_synchronous);
        marks.is_some_and(|(_, marks)| marks.relied_on(&(log.clone(), self.ids[0])) < 0)
            && !link.is_excepted(&log.0)
    }

    /// Call it before a check of an idle partition.
    pub(super) fn note_check(&mut self, link: &Link, view: &View, log: &TopicPartition) {
        // An alarm and a lag can end its stay as time passes.
        let is_timeless = link
            .partitions()
            .get(log)
            .is_some_and(|known| known.alarm.is_none() && known.memory.lag.is_zero());
        self.checked_starts = is_timeless.then(|| starts(link, view, log).collect());
    }

    /// Whether it would pass that check again, given the same [grounds](crate::replication::grounds::Grounds).
    pub(super) fn is_as_checked(
        &self,
        link: &Link,
        view: &View,
        log @ (topic, index): &TopicPartition,
        has_same_starts: bool,
    ) -> bool {
        self.checked_starts
            .as_ref()
            .is_some_and(|checked| has_same_starts || starts(link, view, log).eq(checked.iter().copied()))
            && link
                .target
                .cluster
                .ends
                .end_since(topic, *index, self.active_at)
                .is_none_or(|end| end == self.cursor.offset)
            && (view.wants)(topic)
    }

    pub(super) fn kind(&self, link: &Link, topic: &str) -> Kind {
        Kind { is_synchronous: self.is_synchronous, is_transactional: link.is_transactional(topic) }
    }

    pub(super) fn has_suspect_hole(&self, fetched: &Fetched) -> bool {
        self.rest.real < self.old_end && fetched.has_hole(&(self.rest.real..self.old_end))
    }
}

/// The polled first offsets of a partition on all clusters of the chain.
fn starts<'a>(
    link: &'a Link,
    view: &'a View,
    (topic, index): &'a TopicPartition,
) -> impl Iterator<Item = Option<i64>> + 'a {
    sides(link, view).map(move |side| side.cluster.ends.start(topic, *index))
}

/// Grows each time that any of those changes.
pub(super) fn start_changes(link: &Link, view: &View) -> u64 {
    sides(link, view).map(|side| side.cluster.ends.start_changes()).sum()
}

fn sides<'a>(link: &'a Link, view: &'a View) -> impl Iterator<Item = &'a Side> {
    let others = view.sides.iter().filter(move |side| side.id != link.source.id && side.id != link.target.id);
    [&link.source, &link.target].into_iter().chain(others)
}

//! The steps for the commits of one group, by the rules of [`CommitCopy`](pointsman_core::log::CommitCopy).

use crate::{
    kafka::admin::groups::{Commit, Commits},
    replication::link::Link,
};
use pointsman_core::{
    TopicPartition,
    access::reserved::COPY_GROUP,
    log::{ClusterId, CommitStep, Corrections, Entry, Stamp},
    snapshot::OneLog,
};
use std::sync::Arc;

/// A group, and what the state says of it.
pub(in crate::replication) struct Plan<'a> {
    pub(super) link: &'a Link,
    pub(super) group: &'a str,
    pub(super) published: Arc<OneLog>,
    pub(super) corrections: Corrections,
}

impl<'a> Plan<'a> {
    pub(in crate::replication) fn new(link: &'a Link, group: &'a str) -> Self {
        let published = link.view().published.clone();
        Self { link, group, corrections: published.topics.corrections(group), published }
    }

    /// What the standby needs for a commit on the active cluster; `None`: what was `found` there has to stay.
    pub(in crate::replication) fn copy(
        &self,
        log: &TopicPartition,
        present: &Commit,
        found: Option<&Commit>,
    ) -> Option<Commit> {
        match self.step(log, [Some(present), found], false) {
            CommitStep::Copy(entry) => Some(stamped(entry, Some(present))),
            _ => None,
        }
    }

    /// Whether the standby has a commit of a consumer that reads it directly.
    pub(in crate::replication) fn has_direct_reader(&self, found: &Commits) -> bool {
        found.iter().any(|((topic, index), commit)| {
            read(commit).is_some_and(|entry| {
                self.published.is_foreign_entry((topic, *index), self.link.target.id, &entry)
            })
        })
    }

    /// Whether these writes would change no position on the standby, but only offsets that Pointsman does not read.
    pub(in crate::replication) fn has_positions(&self, writes: &Commits, found: &Commits) -> bool {
        let position = |log, commit| self.position(log, self.link.target.id, commit);
        writes.iter().all(|(log, commit)| position(log, found.get(log)) == position(log, Some(commit)))
    }

    /// The number that a commit of a replicated log stands for.
    pub(super) fn position(
        &self,
        (topic, index): &TopicPartition,
        on: ClusterId,
        commit: Option<&Commit>,
    ) -> Option<i64> {
        let log = self.published.logs.get(topic, *index).filter(|log| log.is_replicated())?;
        log.last_commit(&[(on, read(commit?).filter(|entry| self.published.owns_entry(topic, entry))?)])
    }

    pub(super) fn corrected(
        &self,
        (topic, index): &TopicPartition,
        on: ClusterId,
        entry: Entry,
    ) -> Option<Entry> {
        self.published.corrected(&self.corrections, (topic, *index), on, entry)
    }

    /// Whether the active cluster has the partition that its log refers to.
    pub(super) fn has_partition(&self, (topic, index): &TopicPartition) -> bool {
        let (active, topology) = (self.link.source.id, self.link.source.cluster.topology.load());
        let partitions = topology.topics.get(topic).map_or(0, |topic| topic.partitions.len());
        usize::try_from(*index).is_ok_and(|index| index < partitions)
            && !self.published.topics.is_replaced(active, topic, &topology)
    }

    pub(super) fn is_overruled(&self, log: &TopicPartition, found: Option<Entry>) -> bool {
        found.is_some_and(|entry| self.corrected(log, self.link.target.id, entry).is_none())
    }

    /// `commits`: those of the active cluster and of the standby. `is_outdated`: the first is known to be newer.
    pub(super) fn step(
        &self,
        key: &TopicPartition,
        commits: [Option<&Commit>; 2],
        is_outdated: bool,
    ) -> CommitStep {
        let (link, standby, (topic, index)) = (self.link, self.link.target.id, key);
        let [present, found] = commits.map(|commit| read(commit?));
        let is_own =
            |entry: Option<Entry>| entry.is_none_or(|entry| self.published.owns_entry(topic, &entry));
        let log = self.published.logs.get(topic, *index).filter(|log| log.places(standby).is_some());
        let Some(log) = log.filter(|_| is_own(present)) else { return CommitStep::Keep };
        let present = present.and_then(|entry| self.corrected(key, link.source.id, entry));
        if let Some(direct) = present.filter(|entry| entry.stamp.is_none()) {
            // Its group may come to Pointsman after a failover.
            link.source.cluster.ends.note_commit(topic, *index, direct.offset);
        }
        let end = link.end_of_copy(key, link.partitions().get(key)).unwrap_or(0);
        // Migrations write their checkpoints directly on any cluster.
        let is_ruled = is_own(found) && self.group != COPY_GROUP;
        let is_overruled = is_ruled && (is_outdated || self.is_overruled(key, found));
        match (self.published.commit_copy((topic, *index), standby).filter(|_| is_ruled), present) {
            (Some(copy), _) => copy.step(present, found, is_overruled, end),
            (None, Some(present)) => {
                log.copied_entry(present, (standby, found), end).map_or(CommitStep::Keep, CommitStep::Copy)
            }
            (None, None) if is_overruled && found.is_some_and(|entry| entry.stamp.is_some()) => {
                CommitStep::Delete
            }
            (None, None) => CommitStep::Keep,
        }
    }
}

/// An entry, and the metadata that its client wrote.
pub(in crate::replication) fn entry(Commit { offset, mut metadata }: Commit) -> Option<(Entry, String)> {
    let stamp = Stamp::take(&mut metadata);
    (offset >= 0).then_some((Entry { offset, stamp }, metadata))
}

pub(super) fn read(commit: &Commit) -> Option<Entry> {
    entry(commit.clone()).map(|(entry, _)| entry)
}

/// An entry with the client's metadata of another commit.
pub(super) fn stamped(Entry { offset, stamp }: Entry, like: Option<&Commit>) -> Commit {
    let mut metadata = like.cloned().and_then(entry).map(|(_, metadata)| metadata).unwrap_or_default();
    stamp.inspect(|stamp| stamp.write(&mut metadata));
    Commit { offset, metadata }
}

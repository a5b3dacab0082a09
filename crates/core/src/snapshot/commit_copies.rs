//! What the entries on the clusters of a replicated chain mean. Sessions and copiers both ask here.

use super::one_log::OneLog;
use crate::{
    TopicPartition,
    failover::SwitchPoint,
    fleet::facts::Correction,
    log::{ClusterId, CommitCopy, Corrections, Entry, Fate, Generation, Position, Stamp},
};

impl OneLog {
    /// The generation in which the active cluster took over from another one; `None`: it has not served yet.
    pub fn taken_over(&self) -> Option<Generation> {
        self.switch_point().map(|point| point.generation)
    }

    fn switch_point(&self) -> Option<&SwitchPoint> {
        Some(&*self.term(self.clusters.home)?.switch_point).filter(|point| point.generation > 0)
    }

    /// See [`CommitCopy::is_settled`]. Before the first switch all standbys are.
    pub fn is_settled(&self, topic: &str, standby: ClusterId) -> bool {
        self.switch_point().is_some_and(|point| {
            point.epoch_base == 0 || self.topics.is_settled(topic, standby, point.generation)
        })
    }

    /// `None`: this chain does not copy the partition to that cluster.
    pub fn commit_copy(&self, (topic, index): (&str, i32), standby: ClusterId) -> Option<CommitCopy<'_>> {
        let log = self.logs.get(topic, index)?;
        log.places(standby).filter(|_| log.open().cluster == self.clusters.home)?;
        Some(CommitCopy {
            log,
            standby,
            term: self.taken_over()?,
            is_settled: self.is_settled(topic, standby),
        })
    }

    /// Whether an entry belongs to this chain. A shared cluster also has those of a migrated topic's other chains.
    pub fn owns_entry(&self, topic: &str, entry: &Entry) -> bool {
        self.migrated.get(topic).is_none_or(|placement| placement.was_on(self.migrated.id, entry.moves()))
    }

    /// See [`CommitCopy::is_foreign`].
    pub fn is_foreign_entry(&self, partition: (&str, i32), standby: ClusterId, entry: &Entry) -> bool {
        self.owns_entry(partition.0, entry)
            && self.commit_copy(partition, standby).is_some_and(|copy| copy.is_foreign(entry))
    }

    /// An entry after the corrections of its group; `None`: it does not count.
    pub fn corrected(
        &self,
        corrections: &Corrections,
        (topic, index): (&str, i32),
        cluster: ClusterId,
        entry: Entry,
    ) -> Option<Entry> {
        let log =
            self.logs.get(topic, index).filter(|log| log.is_replicated() && self.owns_entry(topic, &entry));
        let Some((missed, log)) = corrections.get(&cluster).zip(log) else { return Some(entry) };
        match (missed.fate(topic, index, &entry), entry.stamp) {
            (Fate::Valid, _) => Some(entry),
            _ if cluster != self.clusters.home => None,
            (Fate::Deleted, Some(_)) => None,
            (Fate::Reset(number), Some(stamp)) if number < stamp.at.number => {
                let stamp = Stamp { at: Position::main(number), began: stamp.began.min(number), ..stamp };
                Some(Entry { offset: log.unread_on(cluster, number).unwrap_or(0), stamp: Some(stamp) })
            }
            // A direct commit on the active cluster may be newer than the correction.
            (Fate::Deleted | Fate::Reset(_), _) => Some(entry),
        }
    }

    /// All standbys, live or not.
    pub fn standbys(&self) -> impl Iterator<Item = ClusterId> {
        self.terms.iter().map(|(id, _)| *id).filter(|id| *id != self.clusters.home)
    }

    /// Notes a [`Correction`].
    pub fn note_missed(
        &self,
        standby: ClusterId,
        group: &str,
        partition: Option<TopicPartition>,
        number: Option<i64>,
    ) {
        let Some(generation) = self.taken_over() else { return };
        self.missed.note(Correction {
            standby: standby.0,
            group: group.into(),
            generation,
            partition,
            number,
        });
    }
}

//! What readers have left behind on clusters that could not be read.

use super::{ClusterId, Reading};
use crate::{
    cluster::LogOffsets,
    fleet::facts::{Fact, Journal},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// For each cluster and partition the first offset that a reader has left behind. Most Fetch requests find nothing to add.
#[derive(Debug, Default)]
pub struct Passed(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    offsets: BTreeMap<ClusterId, LogOffsets>,
    changes: u64,
    /// The partitions whose offset the stored state lacks; `None`: nothing is stored.
    unstored: Option<BTreeSet<(ClusterId, Arc<str>, i32)>>,
    /// Only in a fleet.
    journal: Option<Arc<Journal>>,
}

impl Known {
    /// Returns whether the offset is lower than the known one.
    fn lower(&mut self, topic: &Arc<str>, partition: i32, cluster: ClusterId, offset: i64) -> bool {
        let offsets = self.offsets.entry(cluster).or_default();
        let is_lower = offsets.get(topic, partition).is_none_or(|known| offset < known);
        if is_lower {
            offsets.set(topic, partition, offset);
            self.changes += 1;
            if let Some(unstored) = &mut self.unstored {
                unstored.insert((cluster, topic.clone(), partition));
            }
        }
        is_lower
    }

    fn confirm(&mut self, stored: &BTreeMap<ClusterId, LogOffsets>) {
        let Self { offsets, unstored: Some(unstored), .. } = self else { return };
        unstored.retain(|(cluster, topic, partition)| {
            let [known, stored] = [&*offsets, stored].map(|of| of.get(cluster)?.get(topic, *partition));
            known.is_some() && known != stored
        });
    }

    fn note(&self, topic: &Arc<str>, partition: i32, cluster: ClusterId, offset: i64) {
        if let Some(journal) = &self.journal {
            journal.note(Fact::Passed((cluster.0, topic.clone(), partition), offset));
        }
    }
}

impl Passed {
    /// What a former process knew.
    pub fn restore(offsets: BTreeMap<ClusterId, LogOffsets>) -> Self {
        Self(Mutex::new(Known { offsets, changes: 0, unstored: Some(BTreeSet::new()), journal: None }))
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// All offsets, for the state store.
    pub fn all(&self) -> BTreeMap<ClusterId, LogOffsets> {
        self.known().offsets.clone()
    }

    /// Grows with each change.
    pub fn changes(&self) -> u64 {
        self.known().changes
    }

    /// Adds what a Fetch left behind.
    pub fn add(&self, topic: &Arc<str>, partition: i32, reading: &Reading) {
        for (cluster, offset) in &reading.passed {
            self.lower(topic, partition, *cluster, *offset);
        }
    }

    /// Adds one offset, for example of a group whose commit on the cluster may have expired.
    pub fn lower(&self, topic: &Arc<str>, partition: i32, cluster: ClusterId, offset: i64) {
        let mut known = self.known();
        if known.lower(topic, partition, cluster, offset) {
            known.note(topic, partition, cluster, offset);
        }
    }

    /// Notes all further offsets in the journal of a fleet.
    pub fn share(&self, journal: Arc<Journal>) {
        self.known().journal = Some(journal);
    }

    /// Adds an offset of another instance. The caller vouches for the partition.
    pub fn learn(&self, topic: &Arc<str>, partition: i32, cluster: ClusterId, offset: i64) {
        self.known().lower(topic, partition, cluster, offset);
    }

    /// Merges with what a fleet has stored, and forgets the clusters that are live there. Offsets that the stored state lacks are noted
    /// again, because the leader may have missed them.
    pub fn merge(&self, stored: &BTreeMap<ClusterId, LogOffsets>, is_live: impl Fn(ClusterId) -> bool) {
        let mut known = self.known();
        for (cluster, offsets) in stored {
            for (topic, partition, offset) in offsets.known() {
                known.lower(topic, partition, *cluster, offset);
            }
        }
        known.offsets.retain(|cluster, _| !is_live(*cluster));
        known.confirm(stored);
        for (cluster, offsets) in &known.offsets {
            for (topic, partition, offset) in offsets.known() {
                if stored.get(cluster).and_then(|stored| stored.get(topic, partition)) != Some(offset) {
                    known.note(topic, partition, *cluster, offset);
                }
            }
        }
    }

    /// A state with these offsets has been stored.
    pub fn confirm(&self, stored: &BTreeMap<ClusterId, LogOffsets>) {
        self.known().confirm(stored);
    }

    /// Whether a crash would lose the offset of a partition.
    pub fn is_unstored(&self, topic: &Arc<str>, partition: i32, cluster: ClusterId) -> bool {
        self.known().unstored.as_ref().is_some_and(|all| all.contains(&(cluster, topic.clone(), partition)))
    }

    /// Whether a reader has left this record behind.
    pub fn has(&self, topic: &str, partition: i32, (cluster, offset): (ClusterId, i64)) -> bool {
        let first = self.known().offsets.get(&cluster).and_then(|offsets| offsets.get(topic, partition));
        first.is_some_and(|first| first <= offset)
    }

    /// The offsets of a cluster.
    pub fn of(&self, cluster: ClusterId) -> LogOffsets {
        self.known().offsets.get(&cluster).cloned().unwrap_or_default()
    }

    /// The offsets of a cluster that is taken in again. They are forgotten.
    pub fn take(&self, cluster: ClusterId) -> LogOffsets {
        let mut known = self.known();
        known.changes += 1;
        known.offsets.remove(&cluster).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_is_shared_until_it_is_stored_and_kept_until_its_cluster_is_live() {
        let (passed, journal) = (Passed::default(), Arc::<Journal>::default());
        let (topic, cluster) = (Arc::<str>::from("orders"), ClusterId(1));
        let sent = || journal.take(&mut 10_000);
        let fact = [Fact::Passed((1, topic.clone(), 0), 7)];
        passed.share(journal.clone());
        passed.learn(&topic, 0, cluster, 9);
        passed.lower(&topic, 0, cluster, 7);
        passed.lower(&topic, 0, cluster, 8);
        assert_eq!(sent(), fact);

        passed.merge(&BTreeMap::new(), |_| false);
        assert_eq!(sent(), fact);
        passed.merge(&passed.all(), |_| false);
        assert_eq!((sent().len(), passed.of(cluster).get(&topic, 0)), (0, Some(7)));
        passed.merge(&BTreeMap::new(), |_| true);
        assert_eq!((sent().len(), passed.all().len()), (0, 0));
    }
}

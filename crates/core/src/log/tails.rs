//! Ends of spans in which clients get no record: the end of a transaction, an aborted one, what compaction has left.

use super::ClusterId;
use crate::{
    cluster::LogOffsets,
    fleet::facts::{Fact, Journal},
};
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// For each cluster and partition the last such end that an answer to a Fetch has shown.
///
/// Clients commit the offset after the last record. So a member would wait at the end of its siding for ever, with nothing left to commit. Aborted
/// records count as none for everybody. All this holds until the logs change: a switch makes a new table.
#[derive(Debug, Default)]
pub struct Tails {
    known: Mutex<BTreeMap<ClusterId, Known>>,
    /// Only in a fleet: its journal, and the version of the logs.
    shared: Option<(Arc<Journal>, u64)>,
}

#[derive(Debug, Default)]
struct Known {
    from: LogOffsets,
    end: LogOffsets,
}

impl Tails {
    /// The table of an instance in a fleet, for the logs of this version.
    pub fn shared(journal: Arc<Journal>, version: u64) -> Self {
        Self { known: Mutex::default(), shared: Some((journal, version)) }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<ClusterId, Known>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Clients get no record with one of these offsets.
    pub fn add(&self, topic: &Arc<str>, partition: i32, cluster: ClusterId, tail: Range<i64>) {
        if self.learn(topic, partition, cluster, &tail) {
            self.note(topic, partition, cluster, tail);
        }
    }

    /// Adds a tail without sharing it. Returns whether it is new. The caller vouches for the partition.
    pub fn learn(&self, topic: &Arc<str>, partition: i32, cluster: ClusterId, tail: &Range<i64>) -> bool {
        let mut known = self.known();
        let Known { from, end } = known.entry(cluster).or_default();
        let before = from.get(topic, partition).zip(end.get(topic, partition));
        from.set(topic, partition, tail.start);
        end.set(topic, partition, tail.end);
        before != Some((tail.start, tail.end))
    }

    /// Notes all tails for an instance that is new.
    pub fn share_all(&self) {
        let known = self.known();
        for (cluster, Known { from, end }) in &*known {
            for (topic, partition, start) in from.known() {
                self.note(topic, partition, *cluster, start..end.get(topic, partition).unwrap_or(start));
            }
        }
    }

    fn note(&self, topic: &Arc<str>, partition: i32, cluster: ClusterId, tail: Range<i64>) {
        if let Some((journal, version)) = &self.shared {
            journal.note(Fact::Tail((cluster.0, topic.clone(), partition), tail, *version));
        }
    }

    /// The end of the tail that an offset lies in, or the offset itself.
    pub fn skip(&self, topic: &str, partition: i32, cluster: ClusterId, offset: i64) -> i64 {
        let known = self.known();
        let tail = known
            .get(&cluster)
            .and_then(|Known { from, end }| Some(from.get(topic, partition)?..end.get(topic, partition)?));
        tail.filter(|tail| tail.contains(&offset)).map_or(offset, |tail| tail.end)
    }
}

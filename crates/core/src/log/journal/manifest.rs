//! What belongs to one transaction (`docs/decisions/0054-manifests.md`).
//!
//! No log says that, and an asynchronous chain does not wait for notes. So instances collect it in memory, and tell their peers.

use super::{GroupOffsets, Journal, Producer, Tail, transaction::add_offsets};
use crate::{TopicPartition, limits::MANIFEST_BYTES};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What an entry for a partition takes beside its names.
const ENTRY_BYTES: usize = 80;

/// The numbers at which the first and the last acknowledged batch begin.
pub type Batches = (i64, i64);

/// What has succeeded in a transaction. Two are merged with the same result in any order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Manifest {
    /// Whether it lists everything.
    pub coverage: Coverage,
    /// From its commit on: the producer id on the cluster that gets it.
    pub committer: Option<i64>,
    /// `None`: it was added, and has no batch yet.
    #[serde(with = "super::pairs")]
    pub partitions: BTreeMap<TopicPartition, Option<Batches>>,
    /// All that it will commit.
    pub offsets: GroupOffsets,
    /// How often these have changed.
    pub revision: u64,
}

/// Of two the later one counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Coverage {
    /// Nobody has seen it begin.
    #[default]
    Unknown,
    /// It lists all that its client has been told.
    Whole,
    /// Something is left out.
    Broken,
}

/// A commit of which the journal lacks a marker. Until it has all, neither the copy nor a failover shows any of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Withheld {
    /// In Unix time.
    pub(super) since_ms: i64,
    /// Its parts.
    pub manifest: Manifest,
}

impl Manifest {
    /// An empty one.
    pub fn of(coverage: Coverage) -> Self {
        Self { coverage, ..Self::default() }
    }

    /// The change that adds these offsets.
    #[must_use]
    pub fn with_offsets(&self, more: GroupOffsets) -> Self {
        let mut offsets = self.offsets.clone();
        add_offsets(&mut offsets, more);
        Self { offsets, revision: self.revision.saturating_add(1), ..Self::default() }
    }

    /// Adds what another one says.
    pub fn merge(&mut self, other: Self) {
        (self.coverage, self.committer) =
            (self.coverage.max(other.coverage), self.committer.max(other.committer));
        for (partition, more) in other.partitions {
            let known = self.partitions.entry(partition).or_default();
            *known = known.iter().copied().chain(more).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        }
        if (other.revision, &other.offsets) > (self.revision, &self.offsets) {
            (self.revision, self.offsets) = (other.revision, other.offsets);
        }
        if self.bytes() > MANIFEST_BYTES {
            *self = Self::of(Coverage::Broken);
        }
    }

    /// The memory of its entries. Names of topics are mostly shared.
    pub fn bytes(&self) -> usize {
        let groups = self.offsets.iter().map(|(group, offsets)| {
            group.len() + offsets.iter().map(|(.., metadata)| ENTRY_BYTES + metadata.len()).sum::<usize>()
        });
        ENTRY_BYTES * (self.partitions.len() + self.offsets.len()) + groups.sum::<usize>()
    }

    /// The groups and partitions of its offsets.
    pub fn inputs(&self) -> impl Iterator<Item = (&str, &TopicPartition)> {
        self.offsets
            .iter()
            .flat_map(|(group, offsets)| offsets.iter().map(move |(partition, ..)| (&**group, partition)))
    }

    /// The partitions with batches.
    pub fn parts(&self) -> impl Iterator<Item = (&TopicPartition, Batches)> {
        self.partitions.iter().filter_map(|(partition, batches)| Some((partition, (*batches)?)))
    }

    /// The partitions whose marker these tails lack, each with the number of its last batch.
    pub(super) fn unmarked<'a>(
        &'a self,
        tails: &'a BTreeMap<TopicPartition, Tail>,
    ) -> impl Iterator<Item = (&'a TopicPartition, i64)> {
        let lacks = |tail: &Tail, last| {
            last >= self.committer.and_then(|id| tail.beginning(id)).unwrap_or(tail.numbers().end)
        };
        let lasts = self.parts().map(|(partition, (_, last))| (partition, last));
        lasts.filter(move |(partition, last)| tails.get(*partition).is_none_or(|tail| lacks(tail, *last)))
    }

    /// Whether one of these tails has a marker of it, and that is a commit's.
    pub(super) fn is_committed(&self, tails: &BTreeMap<TopicPartition, Tail>) -> bool {
        self.parts().any(|(partition, (_, last))| {
            tails.get(partition).zip(self.committer).is_some_and(|(tail, id)| {
                tail.numbers().contains(&last)
                    && tail.unstable.is_committed(id, last.saturating_sub(tail.shift()))
            })
        })
    }
}

impl Journal {
    /// The number before which each transaction of a partition is whole here. The copy may go so far.
    pub fn decided(&self, partition: &TopicPartition) -> Option<i64> {
        let firsts = self
            .withheld
            .iter()
            .filter_map(|commit| Some(commit.manifest.partitions.get(partition)?.as_ref()?.0));
        Some(firsts.fold(self.tails.get(partition)?.stable(), i64::min))
    }

    /// Whether a failover would show this commit.
    pub fn has_commit(&self, manifest: &Manifest) -> bool {
        manifest.unmarked(&self.tails).next().is_none()
            && self.withheld.iter().all(|commit| commit.manifest != *manifest)
    }

    /// Whether what a producer has open here is this transaction, with all its acknowledged batches.
    pub fn has_all_of(&self, producer: Producer, manifest: &Manifest) -> bool {
        let is_there = |(partition, (first, last)): (&TopicPartition, Batches)| {
            self.tails
                .get(partition)
                .is_some_and(|tail| tail.beginning(producer.0) == Some(first) && last < tail.numbers().end)
        };
        manifest.coverage == Coverage::Whole
            && manifest.parts().all(is_there)
            && manifest.parts().count() == self.beginnings().filter(|(own, ..)| own.0 == producer.0).count()
    }

    /// For a failover: takes the withheld commits for aborted.
    pub fn abort_withheld(&mut self) {
        for Withheld { manifest, .. } in &self.withheld {
            for (partition, (first, last)) in manifest.parts() {
                if let Some((tail, id)) = self.tails.get_mut(partition).zip(manifest.committer) {
                    let shift = tail.shift();
                    tail.unstable
                        .undo(id, first.saturating_sub(shift)..last.saturating_sub(shift).saturating_add(1));
                }
            }
        }
    }
}

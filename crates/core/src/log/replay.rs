//! What is stored of a replay, which takes open transactions to another cluster (`docs/decisions/0052-replay.md`).

use super::{ClusterId, Log, Places};
use crate::{TopicPartition, cluster::Landmark};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range, sync::Arc};

/// By topic and partition: the numbers from the last stable offset to the end of the log.
pub type ReplayedTails = BTreeMap<Arc<str>, BTreeMap<i32, Range<i64>>>;

/// The replay of one switch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replay {
    /// The term that the switch ends.
    pub term: u32,
    /// The cluster of that term.
    pub from: ClusterId,
    /// The target of the switch.
    pub to: ClusterId,
    /// Of that target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub landmark: Option<Landmark>,
    /// What the target gets behind its copy.
    pub tails: ReplayedTails,
    /// After an asynchronous failover: the ends of those tails, from the first transaction on that the source may have committed alone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub undecided: ReplayedTails,
    /// The transactions that are open on both.
    pub transactions: Vec<ReplayedTransaction>,
}

/// A chain stores one replay of each stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplayStage {
    /// The target may have any part of it, and the source's transactions count.
    Begun,
    /// The target has all of it, and has become active.
    Accepted,
}

/// A transaction of a [`Replay`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayedTransaction {
    /// Its `transactional.id`.
    pub name: Arc<str>,
    /// The producer id and epoch that its client has.
    pub client: (i64, i16),
    /// Its `transaction.timeout.ms`.
    pub timeout_ms: i32,
    /// When it times out on the target, in Unix time.
    pub until_ms: u64,
    /// On the source.
    pub source: Alias,
    /// On the target.
    pub target: Alias,
}

/// A client's producer as one cluster knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alias {
    /// Its id and epoch there.
    pub producer: (i64, i16),
    /// The client's sequence number that is 0 there, ordered by partition.
    pub begun: Vec<(TopicPartition, i32)>,
}

impl Alias {
    /// In [`Self::begun`]: the next batch decides. A process that has missed that uses this base, which is so far off that a broker refuses
    /// a resent batch and does not take it for the next one.
    pub const UNDECIDED: i32 = -(1 << 30);

    /// The entry of [`Self::begun`] for a partition.
    pub fn begun_in(&self, partition: &TopicPartition) -> Option<i32> {
        self.begun.binary_search_by(|(known, _)| known.cmp(partition)).ok().map(|at| self.begun[at].1)
    }
}

impl Places {
    /// The places of a source, on which the replayed numbers end at this offset. Markers and direct writes follow there as a foreign tail,
    /// whose tag names the last number.
    pub(super) fn hiding_replayed(&self, numbers: &Range<i64>, offset: i64) -> Self {
        self.with_foreign_tail(numbers.start, offset, numbers.end)
    }
}

impl Log {
    /// The number of an offset that the source of a replay has hidden, or of the next one. Commits without a stamp name such offsets.
    pub(super) fn replayed_number(&self, source: ClusterId, offset: i64) -> Option<i64> {
        let places = self.places(source)?;
        let (tail, _) = places.foreign_tail()?;
        let rest = self.rest_from(tail.first, |_| 0);
        let numbers = tail.first..rest.number(rest.end);
        let is_replayed = places.hiding_replayed(&numbers, tail.real).open() == Some(tail);
        let number = numbers.end.saturating_sub(tail.real.saturating_sub(offset).max(0));
        (is_replayed && number >= numbers.start).then_some(number)
    }

    /// The first offset of the active cluster that has a number, from this one on. A replayed transaction can begin at a hidden offset.
    pub fn shown_from(&self, offset: i64) -> i64 {
        let active = self.open().cluster;
        let later = self.spans().iter().rev().take_while(|span| span.cluster == active && span.end > offset);
        later.last().map_or(offset, |span| span.real.max(offset))
    }

    /// Whether the offsets of the active cluster have adjacent numbers from this last stable offset on.
    pub fn is_unbroken_from(&self, stable: i64) -> bool {
        let open = self.open();
        stable >= open.real || self.replayed_stable(stable) == Some(open.first - (open.real - stable))
    }

    /// The number of a last stable offset before the open span, where a replayed transaction begins.
    pub(crate) fn replayed_stable(&self, offset: i64) -> Option<i64> {
        let [.., last, open] = self.spans() else { return None };
        let offset = self.shown_from(offset);
        ((last.cluster, last.end) == (open.cluster, open.real) && (last.real..last.end).contains(&offset))
            .then(|| last.number(offset))
    }
}

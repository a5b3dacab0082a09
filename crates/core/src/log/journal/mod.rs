//! The journal of a standby: what it needs to continue open transactions (`docs/decisions/0053-journal.md`).
//!
//! Its *data* are batches that the copy cannot take yet. Its *index* is a list of [`Entry`], which every instance folds into a [`Journal`].

mod draft;
mod manifest;
mod parts;
mod transaction;

pub use draft::{Draft, Trim};
pub use manifest::{Batches, Coverage, Manifest, Withheld};
pub use parts::Parts;
pub use transaction::{Event, GroupOffsets, Note, Phase, Producer, Transaction};

use super::{ClusterId, Span, copy::Unstable};
use crate::{TopicPartition, limits::JOURNAL_STEP_MS};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range, sync::Arc};
use uuid::Uuid;

/// A record of the index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entry {
    /// From any instance.
    Notes(Vec<Note>),
    /// From the instance that writes the data.
    Seal(Seal),
    /// From here on all instances write notes, and earlier ones are void. It counts if [`Journal::joins`] has this value.
    Join(u64),
    /// Where a reader can begin.
    Checkpoint(Box<Journal>),
}

/// Makes data count.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    /// It is void unless it follows the seal with this offset, so two writers do no harm.
    after: Option<i64>,
    is_whole: bool,
    /// Those that have changed.
    tails: Vec<(TopicPartition, Option<Tail>)>,
    outcomes: Vec<(Producer, Phase)>,
    data: Vec<Range<i64>>,
    bytes: u64,
    /// The standby has the offsets that were owed before this entry.
    settled: i64,
    /// See [`Draft::enclose`]. In Base64.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    enclosed: String,
    /// What `settled` says, for single groups.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    paid: BTreeMap<Arc<str>, i64>,
    /// The offsets of the manifests that it makes whole.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    committed: GroupOffsets,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    withheld: Vec<Withheld>,
}

/// What the index says up to an offset.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journal {
    /// That offset.
    pub next: i64,
    /// The offset of the last seal that counts.
    pub sealed: Option<i64>,
    /// Whether each transaction has all its markers, or none.
    pub is_whole: bool,
    /// Whether nothing was left out since the last [`Entry::Join`]. Only then may the standby be in sync.
    pub is_complete: bool,
    /// The number of those entries.
    pub joins: u64,
    /// For the partitions of all topics with transactions.
    #[serde(with = "pairs")]
    pub tails: BTreeMap<TopicPartition, Tail>,
    /// The offsets of the data that count. The last range may be empty.
    pub data: Vec<Range<i64>>,
    /// Their size.
    pub bytes: u64,
    /// A further record that the last seal has, in Base64.
    #[serde(default)]
    pub enclosed: String,
    /// The last one of each producer id on the active cluster.
    pub transactions: BTreeMap<i64, Transaction>,
    /// Oldest first.
    pub owed: Vec<Owed>,
    /// Only on an asynchronous chain, in the order of their commits.
    #[serde(default)]
    pub withheld: Vec<Withheld>,
    /// The timestamp of the last seal or checkpoint. Notes take it too, because the clocks of instances differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_ms: Option<i64>,
}

/// The offsets of a committed transaction, until the standby has them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owed {
    /// The offset of the seal with its markers.
    pub since: i64,
    producer: i64,
    /// By group.
    pub offsets: GroupOffsets,
}

/// What the data have of one log. Its offsets are those of the active cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tail {
    ids: [(u64, u64); 2],
    /// The cluster, first number and first offset of the open span.
    span: (ClusterId, i64, i64),
    /// Data before this offset belong to a former tail.
    pub born: i64,
    /// It is of use once the copy has reached the first of them.
    pub offsets: Range<i64>,
    /// The last leader epoch in which the active cluster is known to have had them.
    pub epoch: i32,
    /// That of its last batch.
    pub last_epoch: Option<i32>,
    /// Its transactions.
    pub unstable: Unstable,
}

impl Tail {
    /// One without records, at a number of the log with this open span.
    pub fn empty(ids: [Uuid; 2], open: &Span, number: i64) -> Self {
        let offset = number - (open.first - open.real);
        Self {
            ids: ids.map(|id| id.as_u64_pair()),
            span: (open.cluster, open.first, open.real),
            born: 0,
            offsets: offset..offset,
            epoch: -1,
            last_epoch: None,
            unstable: Unstable::default(),
        }
    }

    /// The identities of its topic on the active cluster and on the standby.
    pub fn ids(&self) -> [Uuid; 2] {
        self.ids.map(|(high, low)| Uuid::from_u64_pair(high, low))
    }

    /// Whether it was begun for this open span.
    pub fn is_of(&self, open: &Span) -> bool {
        self.span == (open.cluster, open.first, open.real)
    }

    /// The number of a record minus its offset.
    pub fn shift(&self) -> i64 {
        self.span.1.saturating_sub(self.span.2)
    }

    /// The log from its first offset on.
    pub fn span(&self) -> Span {
        Span::open(self.numbers().start, self.span.0, self.offsets.start)
    }

    /// The numbers of [`Self::offsets`].
    pub fn numbers(&self) -> Range<i64> {
        self.offsets.start.saturating_add(self.shift())..self.offsets.end.saturating_add(self.shift())
    }

    /// The number at which the open transaction of a producer id begins.
    fn beginning(&self, id: i64) -> Option<i64> {
        self.unstable.beginning(id).map(|offset| offset.saturating_add(self.shift()))
    }

    /// The number before which all transactions have their markers here.
    pub fn stable(&self) -> i64 {
        let first = self.unstable.beginnings().map(|(_, offset)| offset).min();
        first.unwrap_or(self.offsets.end).saturating_add(self.shift())
    }
}

impl Journal {
    /// Takes the next record of the index, and its timestamp. `None`: it cannot be read.
    pub fn apply(&mut self, offset: i64, at_ms: i64, entry: Option<Entry>) {
        self.next = offset.saturating_add(1);
        match entry {
            Some(Entry::Notes(notes)) => {
                notes.into_iter().for_each(|note| self.note(note, self.clock_ms.unwrap_or(at_ms)));
            }
            Some(Entry::Seal(seal)) if seal.after == self.sealed => self.seal(offset, at_ms, seal),
            Some(Entry::Join(joins)) if joins == self.joins => {
                (self.transactions, self.owed) = Default::default();
                (self.joins, self.is_complete) = (joins.wrapping_add(1), self.is_whole);
            }
            Some(Entry::Checkpoint(_)) => {
                self.set_clock(at_ms);
                self.expire(at_ms);
            }
            Some(Entry::Seal(_) | Entry::Join(_)) => {}
            None => self.is_complete = false,
        }
    }

    /// The record of the data that follows [`Self::data`].
    pub fn last_record(&self) -> Option<Vec<u8>> {
        STANDARD.decode(&self.enclosed).ok().filter(|value| !value.is_empty())
    }

    /// Where each open transaction begins in each partition.
    pub fn beginnings(&self) -> impl Iterator<Item = (Producer, &TopicPartition, i64)> {
        beginnings(&self.tails)
    }

    /// Whether a producer has records without a marker.
    pub fn has_open(&self, producer: Producer) -> bool {
        self.beginnings().any(|(own, ..)| own == producer)
    }

    fn seal(&mut self, offset: i64, at_ms: i64, seal: Seal) {
        self.set_clock(at_ms);
        (self.sealed, self.is_whole, self.data, self.bytes) =
            (Some(offset), seal.is_whole, seal.data, seal.bytes);
        self.is_complete &= seal.is_whole;
        for (partition, tail) in seal.tails {
            self.tails.remove(&partition);
            self.tails.extend(tail.map(|tail| (partition, tail)));
        }
        let is_paid = |owed: &Owed| owed.offsets.keys().all(|group| seal.paid.get(group) > Some(&owed.since));
        self.owed.retain(|owed| owed.since >= seal.settled && !is_paid(owed));
        (self.withheld, self.enclosed) = (seal.withheld, seal.enclosed);
        for (group, more) in seal.committed {
            // One entry for each group, however long the standby refuses it.
            let known = self.owed.extract_if(.., |owed| owed.offsets.contains_key(&group)).last();
            let mut offsets = known.map(|owed| owed.offsets).unwrap_or_default();
            transaction::add_offsets(&mut offsets, [(group, more)].into());
            self.owed.push(Owed { since: offset, producer: -1, offsets });
        }
        for (producer, phase) in seal.outcomes {
            let known = self.transactions.get_mut(&producer.0).filter(|known| known.producer == producer);
            let offsets = known.map(|known| known.end(phase, at_ms)).unwrap_or_default();
            if matches!(phase, Phase::Committed { .. }) && !offsets.is_empty() {
                self.owed.push(Owed { since: offset, producer: producer.0, offsets });
            }
        }
        self.expire(at_ms);
    }

    /// Transactions age by at most [`JOURNAL_STEP_MS`]. A longer step may come from the clock of another leader.
    fn set_clock(&mut self, at_ms: i64) {
        let step = at_ms.saturating_sub(self.clock_ms.replace(at_ms).unwrap_or(at_ms));
        let uncounted = step - step.clamp(0, JOURNAL_STEP_MS);
        for known in self.transactions.values_mut() {
            known.since_ms = known.since_ms.saturating_add(uncounted);
        }
    }

    fn expire(&mut self, now_ms: i64) {
        self.transactions.retain(|_, known| {
            now_ms < known.kept_until() || beginnings(&self.tails).any(|(own, ..)| own == known.producer)
        });
    }
}

fn beginnings(
    tails: &BTreeMap<TopicPartition, Tail>,
) -> impl Iterator<Item = (Producer, &TopicPartition, i64)> {
    tails.iter().flat_map(|(partition, tail)| {
        tail.unstable.beginnings().map(move |(producer, offset)| (producer, partition, offset))
    })
}

/// JSON has no maps with partitions as keys.
mod pairs {
    use super::{BTreeMap, Deserialize, Serialize, TopicPartition};
    use serde::{Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer, T: Serialize>(
        map: &BTreeMap<TopicPartition, T>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_seq(map)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
        from: D,
    ) -> Result<BTreeMap<TopicPartition, T>, D::Error> {
        Vec::<(TopicPartition, T)>::deserialize(from).map(BTreeMap::from_iter)
    }
}

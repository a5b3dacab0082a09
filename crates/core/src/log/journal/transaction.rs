//! What no log says of a transaction. Sessions see it, and hold their answers until the journal has it.

use super::Journal;
use crate::{
    TopicPartition,
    limits::{JOURNAL_ENDED_MS, JOURNAL_OVERDUE_MS},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    sync::Arc,
};

/// A producer id and epoch.
pub type Producer = (i64, i16);
/// By group: the position and the metadata that a client has sent for each partition.
pub type GroupOffsets = BTreeMap<Arc<str>, Vec<(TopicPartition, i64, String)>>;

/// A request that has succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// Its `transactional.id`, if the instance knows that.
    pub name: Option<Arc<str>>,
    /// On the active cluster.
    pub producer: Producer,
    /// As the client knows it.
    pub client: Producer,
    /// Its `transaction.timeout.ms`.
    pub timeout_ms: i32,
    /// What it has done.
    pub event: Event,
}

/// See [`Note`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// It has added partitions.
    Added(Vec<TopicPartition>),
    /// It has written to these. Each has the client's sequence number that is 0 on the active cluster.
    Wrote(Vec<(TopicPartition, i32)>),
    /// The same for all that it did before the standby joined. Other notes are newer.
    Adopted(Vec<(TopicPartition, i32)>),
    /// It has added a group, or offsets of it.
    Offsets(GroupOffsets),
    /// It has ended the transaction with this [`Transaction::began`]. So a late repetition does not end the next one.
    Ended(Phase, Option<i64>),
    /// The transactional id has a new producer, which has fenced the one with this [`Transaction::began`].
    Replaced(Option<i64>),
    /// Pointsman has answered an abort that the coordinator does not know of.
    Abandoned,
    /// The standby has the offsets that it was owed before this entry.
    Paid(i64),
}

/// How far a transaction has got.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// It can go on.
    #[default]
    Open,
    /// Its producer may repeat the commit, or begin the next one.
    Committed {
        /// Version 2 of the transaction protocol.
        raises_epoch: bool,
    },
    /// Its producer has aborted it, and may begin the next one.
    Aborted,
    /// It is aborted, and its producer may not know that.
    Fenced,
}

/// The sum of the notes about a transaction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// See [`Note::name`].
    pub name: Option<Arc<str>>,
    /// See [`Note::producer`].
    pub producer: Producer,
    /// See [`Note::client`].
    pub client: Producer,
    /// See [`Note::timeout_ms`].
    pub timeout_ms: i32,
    /// [`Journal::next`] after its first note.
    pub began: i64,
    /// How far it has got.
    pub phase: Phase,
    /// When it has entered that phase, by [`Journal::clock_ms`].
    pub since_ms: i64,
    /// While it is open.
    pub partitions: BTreeSet<TopicPartition>,
    /// While it is open.
    pub offsets: GroupOffsets,
    /// The partitions of earlier transactions of this epoch, where sequence numbers do not begin at 0.
    pub earlier: BTreeSet<TopicPartition>,
    /// See [`Event::Wrote`]. They hold for the whole epoch.
    #[serde(with = "super::pairs")]
    pub bases: BTreeMap<TopicPartition, i32>,
}

impl Transaction {
    /// Returns its offsets.
    pub(super) fn end(&mut self, phase: Phase, at_ms: i64) -> GroupOffsets {
        (self.phase, self.since_ms, self.partitions) = (phase, at_ms, BTreeSet::new());
        if phase != (Phase::Committed { raises_epoch: true }) {
            self.earlier.extend(self.bases.keys().cloned());
        }
        take(&mut self.offsets)
    }

    pub(super) fn kept_until(&self) -> i64 {
        self.since_ms.saturating_add(match self.phase {
            Phase::Committed { .. } | Phase::Aborted => JOURNAL_ENDED_MS,
            Phase::Open | Phase::Fenced => i64::from(self.timeout_ms) + JOURNAL_OVERDUE_MS,
        })
    }

    fn add(&mut self, event: Event) {
        match event {
            Event::Added(partitions) => self.partitions.extend(partitions),
            Event::Wrote(bases) => {
                self.partitions.extend(bases.iter().map(|(partition, _)| partition.clone()));
                self.bases.extend(bases);
            }
            Event::Adopted(bases) => {
                let newer = take(&mut self.bases);
                self.add(Event::Wrote(bases));
                self.bases.extend(newer);
            }
            Event::Offsets(groups) => add_offsets(&mut self.offsets, groups),
            Event::Ended(..) | Event::Replaced(_) | Event::Abandoned | Event::Paid(_) => {}
        }
    }
}

impl Journal {
    /// The transaction that a note is about.
    pub fn subject(&self, note: &Note) -> Option<&Transaction> {
        let named = self.transactions.values().filter(|known| known.name == note.name);
        match note.event {
            Event::Replaced(_) => named.max_by_key(|known| known.began),
            Event::Abandoned => {
                named.filter(|known| known.client == note.client).max_by_key(|known| known.began)
            }
            _ => self.transactions.get(&note.producer.0).filter(|known| known.producer == note.producer),
        }
    }

    /// Whether a Produce says nothing new.
    pub fn knows(&self, note: &Note) -> bool {
        let (Event::Wrote(bases), Some(known)) = (&note.event, self.subject(note)) else { return false };
        bases.iter().all(|(partition, base)| {
            known.partitions.contains(partition) && known.bases.get(partition) == Some(base)
        })
    }

    /// The offsets that the standby needs before a commit of this producer id is answered.
    pub fn due_offsets(&self, producer: i64) -> impl Iterator<Item = &GroupOffsets> {
        let owed = self.owed.iter().filter(move |owed| owed.producer == producer).map(|owed| &owed.offsets);
        owed.chain(self.transactions.get(&producer).map(|known| &known.offsets))
    }

    pub(super) fn note(&mut self, note: Note, at_ms: i64) {
        let subject = self.subject(&note).map(|known| known.producer.0);
        match (&note.event, subject.and_then(|id| self.transactions.get_mut(&id))) {
            (Event::Ended(phase, began), Some(known)) if *began == Some(known.began) => {
                known.end(*phase, at_ms);
            }
            (Event::Paid(before), _) => {
                self.owed.retain(|owed| owed.producer != note.producer.0 || owed.since >= *before);
            }
            (Event::Replaced(began), Some(known)) if *began == Some(known.began) => {
                drop(known.end(Phase::Fenced, at_ms));
            }
            (Event::Abandoned, Some(known)) => drop(known.end(Phase::Fenced, at_ms)),
            (Event::Adopted(_), Some(known)) if known.phase != Phase::Open => {}
            (Event::Ended(..) | Event::Replaced(_) | Event::Abandoned, _) => {}
            _ => self.extend(note, at_ms),
        }
    }

    fn extend(&mut self, Note { name, producer, client, timeout_ms, event }: Note, at_ms: i64) {
        let new =
            Transaction { producer, client, began: self.next, since_ms: at_ms, ..Transaction::default() };
        let known = self.transactions.entry(producer.0).or_insert_with(|| new.clone());
        if producer < known.producer {
            return;
        } else if producer > known.producer {
            *known = Transaction { name: known.name.take(), timeout_ms: known.timeout_ms, ..new };
        } else if matches!(known.phase, Phase::Committed { .. } | Phase::Aborted) {
            (known.phase, known.began, known.since_ms) = (Phase::Open, new.began, at_ms);
        }
        // After a restart an instance knows only the default time-out.
        (known.name, known.timeout_ms) = (name.or(known.name.take()), timeout_ms.max(known.timeout_ms));
        known.add(event);
    }
}

pub(super) fn add_offsets(all: &mut GroupOffsets, newer: GroupOffsets) {
    for (group, mut offsets) in newer {
        let known = all.entry(group).or_default();
        // The sort is stable, so the newer one stays.
        offsets.append(known);
        offsets.sort_by(|a, b| a.0.cmp(&b.0));
        offsets.dedup_by(|a, b| a.0 == b.0);
        *known = offsets;
    }
}

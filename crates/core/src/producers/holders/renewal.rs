//! Renewed producers: the id, epoch and sequence numbers under which a cluster knows a producer of another term.

use super::{Holders, Identity, PARTITION, Renewal, Table};
use crate::{TopicPartition, log::Alias, support::sequence::precedes};
use std::sync::Arc;

/// A producer of another term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Renewed {
    /// The epoch that its client knows.
    pub epoch: i16,
    /// What the active cluster gave for it.
    pub here: Identity,
}

/// The client's sequence number that is 0 in a partition.
#[derive(Debug, Clone, Copy)]
pub(super) enum Base {
    Known(i32),
    /// The next batch decides.
    Undecided,
    /// A former process, or a peer, may have chosen another one. A broker refuses a number that is too high, but may drop one that is too low.
    Guessed(i32),
}

impl Holders {
    /// Records the id that the cluster of this term assigned to a producer. With `None` the next request retries the renewal.
    pub fn renewed(&self, producer: Identity, term: i64, here: Option<Identity>) {
        let mut table = self.table();
        table.renewals += 1;
        let number = table.renewals;
        let asked = table.producers.get_mut(&producer.id).filter(|h| h.epoch == producer.epoch);
        if let Some(holder) = asked {
            let freed = holder.set_renewal(here.map_or(Renewal::None, |here| Renewal::Done(term, here)));
            holder.renewed_as = number;
            table.bytes -= freed;
        }
        here.inspect(|_| self.note_renewal(&table, term));
        table.announce(producer.id);
    }

    /// The renewal for this producer has failed permanently.
    pub fn forget(&self, producer: i64) {
        self.table().remove(producer);
    }

    /// How the cluster of this term knows a producer of another one, if it was given an id there.
    pub fn here(&self, producer: i64, term: i64) -> Option<Renewed> {
        self.table().here(producer, term)
    }

    /// The identity and sequence number that a batch of another term's producer has on this term's cluster.
    /// `begins`: its request may be the first one of its transaction.
    pub fn batch(
        &self,
        producer: Identity,
        sequence: i32,
        begins: bool,
        (topic, partition): (&Arc<str>, i32),
        term: i64,
    ) -> Option<(Identity, i32)> {
        let mut table = self.table();
        let partition = (topic.clone(), partition);
        let (here, base) = table.sequence_base(producer, &partition, term)?;
        if let Base::Known(base) | Base::Guessed(base) = base {
            return Some((here, sequence.wrapping_sub(base) & i32::MAX));
        }
        let holder = table.holder(producer)?;
        // With KIP-890 each transaction begins at 0. Its first batch is refused for the renewal, so the second one may come here first.
        let base = if begins && holder.ended_in.is_none() { 0 } else { sequence };
        holder.begun.insert(partition.clone(), base);
        table.bytes += PARTITION;
        if base != 0 || table.replayed_base(producer, term, &partition).is_some() {
            self.note_renewal(&table, term);
        }
        table.announce_with(producer.id, &[(partition, base)], &[]);
        Some((here, sequence.wrapping_sub(base) & i32::MAX))
    }

    /// As [`Self::batch`], but a batch that would decide the base of its partition gets no sequence number.
    pub(crate) fn decided_batch(
        &self,
        producer: Identity,
        sequence: i32,
        (topic, partition): (&Arc<str>, i32),
        term: i64,
    ) -> Option<(Identity, Option<i32>)> {
        Some(match self.table().sequence_base(producer, &(topic.clone(), partition), term)? {
            (here, Base::Known(base) | Base::Guessed(base)) => {
                (here, Some(sequence.wrapping_sub(base) & i32::MAX))
            }
            (here, Base::Undecided) => (here, None),
        })
    }

    /// The number of its producer's renewal, unless the sequence number of a batch shows that it belongs to this term.
    pub(crate) fn may_predate(
        &self,
        producer: Identity,
        sequence: i32,
        partition: &TopicPartition,
        term: i64,
    ) -> Option<u64> {
        let mut table = self.table();
        match table.sequence_base(producer, partition, term)?.1 {
            Base::Known(base) if !precedes(sequence, base) => None,
            _ => Some(table.renewal_number(producer)),
        }
    }

    /// The number of the newest renewal that this instance knows. They count from 1.
    pub(crate) fn renewals(&self) -> u64 {
        self.table().renewals
    }

    /// That of a producer's renewal or alias, or a later one.
    pub(crate) fn renewal_number(&self, producer: Identity) -> u64 {
        self.table().renewal_number(producer)
    }

    /// Corrects the time-out that was assumed for a producer, its open transaction and its renewal.
    pub fn set_timeout(&self, name: &str, timeout: std::time::Duration) {
        let mut table = self.table();
        let Some(id) = table.names.get(name).copied() else { return };
        let Some(holder) = table.producers.get_mut(&id).filter(|holder| holder.timeout != timeout) else {
            return;
        };
        let assumed = std::mem::replace(&mut holder.timeout, timeout);
        holder.open.iter_mut().for_each(|open| open.until = (open.until + timeout).saturating_sub(assumed));
        table.announce_with(id, &[], &[]);
    }
}

impl Table {
    fn renewal_number(&mut self, producer: Identity) -> u64 {
        self.holder(producer).map_or(0, |holder| holder.renewed_as).max(self.resumed_as)
    }

    /// How the cluster of a term knows a producer, and where its sequence numbers begin in a partition.
    pub(super) fn sequence_base(
        &mut self,
        producer: Identity,
        partition: &TopicPartition,
        term: i64,
    ) -> Option<(Identity, Base)> {
        let here = self.here(producer.id, term).filter(|renewed| renewed.epoch == producer.epoch)?.here;
        let replayed = self.replayed_base(producer, term, partition);
        let holder = self.holder(producer).filter(|holder| holder.renewal == Renewal::Done(term, here));
        let base = match (replayed, holder) {
            (Some(base), _) if base != Alias::UNDECIDED => Base::Known(base),
            (_, Some(holder)) => {
                holder.begun.get(partition).map_or(Base::Undecided, |base| Base::Known(*base))
            }
            (_, None) => Base::Guessed(replayed.unwrap_or(0)),
        };
        Some((here, base))
    }

    pub(super) fn here(&self, producer: i64, term: i64) -> Option<Renewed> {
        match self.producers.get(&producer).map(|holder| (holder.epoch, holder.renewal)) {
            Some((epoch, Renewal::Done(known, here))) if known == term => Some(Renewed { epoch, here }),
            _ => self
                .alias(producer, term)
                .map(|(epoch, alias)| Renewed { epoch: *epoch, here: alias.producer.into() }),
        }
    }
}

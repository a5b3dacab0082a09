//! Renewed producers: the id, epoch and sequence numbers under which a cluster knows a producer of another term.

use super::{Holders, Identity, PARTITION, Renewal, Table};
use std::sync::Arc;

/// A producer of another term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Renewed {
    /// The epoch that its client knows.
    pub epoch: i16,
    /// What the active cluster gave for it.
    pub here: Identity,
}

impl Holders {
    /// Records the id that the cluster of this term assigned to a producer. With `None` the next request retries the renewal.
    pub fn renewed(&self, producer: Identity, term: i64, here: Option<Identity>) {
        let mut table = self.table();
        let asked = table.producers.get_mut(&producer.id).filter(|h| h.epoch == producer.epoch);
        if let Some(holder) = asked {
            let freed = holder.set_renewal(here.map_or(Renewal::None, |here| Renewal::Done(term, here)));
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
        let here = table.here(producer.id, term).filter(|renewed| renewed.epoch == producer.epoch)?.here;
        let replayed = table.replayed_base(producer, term, &(topic.clone(), partition));
        let holder = table.holder(producer).filter(|holder| holder.renewal == Renewal::Done(term, here));
        let Some(holder) =
            holder.filter(|_| replayed.is_none_or(|base| base == crate::log::Alias::UNDECIDED))
        else {
            // A former process may have chosen a base. A broker refuses a number that is too high, but may drop one that is too low.
            return Some((here, sequence.wrapping_sub(replayed.unwrap_or(0)) & i32::MAX));
        };
        // With KIP-890 each transaction begins at 0. Its first batch is refused for the renewal, so the second one may come here first.
        let first = if begins && holder.ended_in.is_none() { 0 } else { sequence };
        let before = holder.begun.len();
        let begun = *holder.begun.entry((topic.clone(), partition)).or_insert(first);
        let more = holder.begun.len() - before;
        table.bytes += PARTITION * more;
        if more > 0 {
            if begun != 0 || replayed.is_some() {
                self.note_renewal(&table, term);
            }
            table.announce_with(producer.id, &[((topic.clone(), partition), begun)], &[]);
        }
        Some((here, sequence.wrapping_sub(begun) & i32::MAX))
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
    pub(super) fn here(&self, producer: i64, term: i64) -> Option<Renewed> {
        match self.producers.get(&producer).map(|holder| (holder.epoch, holder.renewal)) {
            Some((epoch, Renewal::Done(known, here))) if known == term => Some(Renewed { epoch, here }),
            _ => self
                .alias(producer, term)
                .map(|(epoch, alias)| Renewed { epoch: *epoch, here: alias.producer.into() }),
        }
    }
}

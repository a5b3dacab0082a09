//! The renewals of producers that the table no longer has: the fleet has forgotten them, or the answer to a commit has given them another id
//! (KIP-890). A client resends that commit under its former id if the answer is lost.
//!
//! They serve only commits. Another instance may lack one, and answer an abort by itself. A coordinator fences an outdated one.

use super::{Holder, Holders, Identity, Renewal, Renewed, Table};
use crate::limits::FORMER_RENEWALS;
use std::collections::{BTreeMap, HashMap};

/// Beyond [`FORMER_RENEWALS`] the oldest are dropped.
#[derive(Debug, Default)]
pub(super) struct FormerRenewals {
    /// By the producer id that the client has.
    all: HashMap<i64, Former>,
    /// The keys of `all` by their [`Former::number`].
    order: BTreeMap<u64, i64>,
}

#[derive(Debug, Clone, Copy)]
struct Former {
    number: u64,
    term: i64,
    renewed: Renewed,
    /// The next holder of its transactional id.
    successor: Option<i64>,
}

impl Holders {
    /// As [`Self::here`], or else a former renewal.
    pub(crate) fn here_for_commit(&self, producer: i64, term: i64) -> Option<Renewed> {
        let table = self.table();
        let former = table.former.all.get(&producer).filter(|former| former.term == term);
        // An alias outlasts its transaction, so it can be of an earlier epoch.
        let all = former.map(|former| former.renewed).into_iter().chain(table.here(producer, term));
        all.max_by_key(|renewed| renewed.epoch)
    }

    /// The term of a producer's former renewal.
    pub(crate) fn formerly_renewed_in(&self, producer: Identity) -> Option<i64> {
        self.table().former.of(producer).map(|former| former.term)
    }
}

impl Table {
    /// Before all producers are forgotten. The fleet needs the renewals of all, however many they are.
    pub(super) fn keep_renewals(&mut self) {
        self.former.drop_oldest(FORMER_RENEWALS);
        let mut all = Vec::from_iter(&self.producers);
        all.sort_by_key(|(id, holder)| (holder.seen, **id));
        all.into_iter().for_each(|(id, holder)| self.former.insert(*id, holder, None));
    }

    /// Before a producer's transactional id goes to this successor.
    pub(super) fn keep_renewal(&mut self, producer: i64, successor: i64) {
        let Some(holder) = self.producers.get(&producer) else { return };
        let before = self.former.all.len();
        self.former.insert(producer, holder, Some(successor));
        self.former.drop_oldest(FORMER_RENEWALS.max(before));
    }

    /// The identity that the client would have had for the transaction that has ended its renewal.
    pub(super) fn succeeding(&self, producer: Identity) -> Option<Identity> {
        let former = self.former.of(producer)?;
        let id = former.successor.filter(|id| *id != producer.id)?;
        // On another cluster a new producer can have had the same epoch.
        self.producers.get(&id)?.committed.filter(|(term, _)| *term == former.term)?;
        Some(Identity { id, epoch: former.renewed.here.epoch })
    }
}

impl FormerRenewals {
    fn of(&self, producer: Identity) -> Option<&Former> {
        self.all.get(&producer.id).filter(|former| former.renewed.epoch == producer.epoch)
    }

    fn insert(&mut self, id: i64, holder: &Holder, successor: Option<i64>) {
        let Renewal::Done(term, here) = holder.renewal else { return };
        let number = self.order.last_key_value().map_or(0, |(last, _)| last + 1);
        let former = Former { number, term, renewed: Renewed { epoch: holder.epoch, here }, successor };
        self.order.insert(number, id);
        if let Some(replaced) = self.all.insert(id, former) {
            self.order.remove(&replaced.number);
        }
    }

    fn drop_oldest(&mut self, kept: usize) {
        while self.all.len() > kept
            && let Some((_, id)) = self.order.pop_first()
        {
            self.all.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Now;

    #[test]
    fn only_the_oldest_renewal_makes_room() {
        let (holders, now) = (Holders::default(), Now::ZERO);
        let most = i64::try_from(FORMER_RENEWALS).expect("small");

        for id in 0..=most {
            let (client, here) = (Identity { id, epoch: 0 }, Identity { id: -id - 1, epoch: 0 });
            holders.holds(&id.to_string(), client, Now::from_secs(60), now);
            holders.renewed(client, 1, Some(here));
            holders.holds(&id.to_string(), Identity { epoch: 1, ..here }, Now::from_secs(60), now);
        }

        assert_eq!([0, 1, most].map(|id| holders.here_for_commit(id, 1).is_some()), [false, true, true]);
    }
}

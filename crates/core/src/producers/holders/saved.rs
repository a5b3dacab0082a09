//! The renewals that a single instance stores, so that their transactions outlast its restart. In a fleet the peers have them.
//!
//! No request waits for that. An outdated one does no harm: it counts only in its term, and the coordinator fences its epoch.

use super::{Holders, Renewal, Table};
use crate::{failover::SavedRenewal, limits::SAVED_RENEWALS, producers::producer_ids::ProducerIds};
use std::{cmp::Reverse, collections::BTreeMap, sync::atomic::Ordering::Relaxed};

impl Holders {
    /// Whether the stored state lacks one.
    pub fn has_unsaved_renewals(&self) -> bool {
        self.has_news.load(Relaxed)
    }

    /// Those of the present terms, the most recently used first.
    pub fn saved_renewals(&self) -> Vec<SavedRenewal> {
        let table = self.table();
        self.has_news.store(false, Relaxed);
        let mut own = Vec::from_iter(table.producers.iter().filter_map(|(id, holder)| {
            let Renewal::Done(term, here) = holder.renewal else { return None };
            table.saves(term).then(|| {
                let begun = Vec::from_iter(BTreeMap::from_iter(holder.begun.clone()));
                (
                    holder.seen,
                    SavedRenewal {
                        term,
                        client: (*id, holder.epoch),
                        producer: (here.id, here.epoch),
                        begun,
                    },
                )
            })
        }));
        own.sort_by_key(|(seen, renewal)| (Reverse(*seen), renewal.client));
        let inherited = table.restored.iter().filter(|former| {
            let holder = table.producers.get(&former.client.0);
            holder.is_none_or(|holder| {
                holder.moved_to.is_none() && !matches!(holder.renewal, Renewal::Done(..))
            })
        });
        let mut size = 0;
        let fits = |renewal: &SavedRenewal| {
            size += 1 + renewal.begun.len();
            size <= SAVED_RENEWALS
        };
        own.into_iter().map(|(_, renewal)| renewal).chain(inherited.cloned()).take_while(fits).collect()
    }

    /// Takes those of a former process, before the first snapshot.
    pub fn restore_renewals(&self, saved: &[SavedRenewal]) {
        self.table().restored = saved.to_vec();
    }

    pub(super) fn note_renewal(&self, table: &Table, term: i64) {
        self.has_news.fetch_or(table.saves(term), Relaxed);
    }
}

impl Table {
    fn saves(&self, term: i64) -> bool {
        !self.is_shared
            && self.aliases.contains_key(&term)
            && self.journaled.contains_key(&ProducerIds::chain_of(term))
    }
}

//! The [manifests](Manifest) of open transactions, and of the last commits.
//!
//! An answer leaves only when all peers have its entry. So the leader has the whole manifest before a coordinator gets the commit.

use super::{Holder, Holders, Identity, Table};
use crate::{
    Now,
    limits::{MANIFESTS_BYTES, MANIFESTS_KEPT},
    log::journal::{Coverage, Manifest},
    producers::producer_ids::ProducerIds,
};
use std::{collections::VecDeque, sync::Arc};

/// Those of the commits that have gone to coordinators, in that order.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// With their chain and their time.
    entries: VecDeque<(usize, Now, Arc<Manifest>)>,
    /// How many there have been.
    count: usize,
    bytes: usize,
}

impl Holders {
    /// Says whether a chain has manifests; `None`: not all instances have `copy.journal` on it. A change leaves gaps in the open ones.
    /// Returns whether it is one.
    pub fn set_journaled(&self, chain: usize, has_manifests: Option<bool>) -> bool {
        let mut table = self.table();
        let before = table.journaled.remove(&chain);
        table.journaled.extend(has_manifests.map(|has_manifests| (chain, has_manifests)));
        if before != has_manifests {
            let own = table.producers.values_mut().filter(|holder| holder.chain() == Some(chain));
            own.for_each(|holder| holder.manifest.coverage = Coverage::Broken);
        }
        before != has_manifests
    }

    /// Whether all have it on the chain of a term.
    pub(crate) fn is_journaled(&self, term: i64) -> bool {
        self.table().journaled.contains_key(&ProducerIds::chain_of(term))
    }

    /// Adds what a request from this time has done. Returns the update that its answer waits for.
    pub(crate) fn extend_manifest(
        &self,
        producer: Identity,
        asked: Now,
        change: impl FnOnce(&Manifest) -> Manifest,
    ) -> Option<u64> {
        let mut table = self.table();
        let holder =
            table.holder(producer).filter(|holder| holder.open.is_some() && !holder.is_committing)?;
        // Its client may have resent it long ago, and ended that transaction.
        let change =
            if asked < holder.ended_at { Manifest::of(Coverage::Broken) } else { change(&holder.manifest) };
        table.merge_manifest(producer.id, change.clone());
        table.announce_manifest(producer.id, change)
    }

    /// The commits of a chain after the first `known` ones of all chains, and the number to go on with.
    pub fn commits_after(&self, ids: ProducerIds, known: usize) -> (Vec<Arc<Manifest>>, usize) {
        let Ledger { entries, count, .. } = &self.table().ledger;
        let new = entries.range(entries.len().saturating_sub(count.saturating_sub(known))..);
        let own = new.filter(|(chain, ..)| *chain == ProducerIds::chain_of(ids.term()));
        (own.map(|(.., manifest)| manifest.clone()).collect(), *count)
    }
}

impl Holder {
    fn chain(&self) -> Option<usize> {
        self.open.map(|open| ProducerIds::chain_of(open.term))
    }
}

impl Table {
    pub(super) fn merge_manifest(&mut self, id: i64, change: Manifest) {
        let Some(holder) = self.producers.get_mut(&id) else { return };
        let (Some(chain), was_committed) = (holder.chain(), holder.manifest.committer.is_some()) else {
            return;
        };
        self.bytes -= holder.manifest.bytes();
        holder.manifest.merge(change);
        self.bytes += holder.manifest.bytes();
        if !self.journaled.contains_key(&chain) {
            holder.manifest.coverage = Coverage::Broken;
        } else if !was_committed && holder.manifest.committer.is_some() && holder.manifest.bytes() > 0 {
            self.ledger.add(chain, holder.seen, holder.manifest.clone());
        }
    }

    pub(super) fn end_manifest(&mut self, producer: Identity) {
        let Some(holder) = self.holder(producer) else { return };
        holder.ended_at = holder.seen;
        self.bytes -= std::mem::take(&mut holder.manifest).bytes();
    }
}

impl Ledger {
    fn add(&mut self, chain: usize, now: Now, manifest: Manifest) {
        (self.count, self.bytes) = (self.count + 1, self.bytes + manifest.bytes());
        self.entries.push_back((chain, now, manifest.into()));
        while let Some((.., oldest)) =
            self.entries.pop_front_if(|(_, at, _)| self.bytes > MANIFESTS_BYTES || *at + MANIFESTS_KEPT < now)
        {
            self.bytes -= oldest.bytes();
        }
    }
}

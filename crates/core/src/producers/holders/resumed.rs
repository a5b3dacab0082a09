//! Producers whose open transaction goes on in another term, after a [replay](crate::log::Replay).
//!
//! Their aliases come from the stored state, so they hold on every instance and over a restart. The coordinator fences zombies.

use super::{Holder, Holders, Identity, LOST, Open, Renewal, Table, renewal::Base};
use crate::{
    Now, TopicPartition,
    log::{Alias, ReplayStage, ReplayedTransaction},
    producers::producer_ids::ProducerIds,
};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// By the producer id that the client has: its epoch, and its alias in one term.
pub(super) type Aliases = HashMap<i64, (i16, Alias)>;

/// A transaction that a replay could take along.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenTransaction {
    /// Its `transactional.id`.
    pub name: Arc<str>,
    /// Its producer, as the client knows it.
    pub client: Identity,
    /// The same on its cluster.
    pub alias: Alias,
    /// Only on an asynchronous chain.
    pub manifest: crate::log::journal::Manifest,
}

impl Holders {
    /// The open transactions of a term, without those whose commit may have reached the coordinator.
    pub fn resumable(&self, ids: ProducerIds, now: Now) -> Vec<OpenTransaction> {
        self.open_transactions(ids, false, now)
    }

    /// The others: no instance has seen the answer to their commit.
    pub fn in_doubt(&self, ids: ProducerIds, now: Now) -> Vec<OpenTransaction> {
        self.open_transactions(ids, true, now)
    }

    fn open_transactions(&self, ids: ProducerIds, is_committing: bool, now: Now) -> Vec<OpenTransaction> {
        let (table, term) = (self.table(), ids.term());
        let open = table.producers.iter().filter(|(_, holder)| {
            holder.open.is_some_and(|open| open.term == term && now < open.until)
                && holder.is_committing == is_committing
        });
        let mut all = Vec::from_iter(open.filter(|_| !table.is_partial()).map(|(id, holder)| {
            let client = Identity { id: *id, epoch: holder.epoch };
            let mut begun =
                BTreeMap::from_iter(table.alias(*id, term).iter().flat_map(|(_, alias)| alias.begun.clone()));
            if matches!(holder.renewal, Renewal::Done(known, _) if known == term) {
                begun.extend(holder.begun.clone());
            }
            let there = table.upstream(client, ids);
            let alias = Alias { producer: (there.id, there.epoch), begun: Vec::from_iter(begun) };
            OpenTransaction { name: holder.name.clone(), client, alias, manifest: holder.manifest.clone() }
        }));
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    /// The transactional id of a known producer.
    pub(crate) fn name(&self, client: Identity) -> Option<Arc<str>> {
        self.table().producers.get(&client.id).map(|holder| holder.name.clone())
    }

    /// The client's sequence number that is 0 in a partition on the cluster of a term.
    pub(crate) fn base(&self, client: Identity, term: i64, partition: &TopicPartition) -> i32 {
        let mut table = self.table();
        let replayed = table.replayed_base(client, term, partition);
        let holder = table
            .holder(client)
            .filter(|holder| matches!(holder.renewal, Renewal::Done(known, _) if known == term));
        holder.and_then(|holder| holder.begun.get(partition).copied()).or(replayed).unwrap_or(0)
    }

    /// A term in which a producer has an alias.
    pub(crate) fn replayed_in(&self, client: Identity) -> Option<i64> {
        let has =
            |aliases: &Aliases| aliases.get(&client.id).is_some_and(|(epoch, _)| *epoch == client.epoch);
        self.table().aliases.iter().find(|(_, aliases)| has(aliases)).map(|(term, _)| *term)
    }

    /// Whether [`Self::resume`] was called for this term.
    pub(crate) fn has_resumed(&self, term: i64) -> bool {
        self.table().aliases.contains_key(&term)
    }

    /// A term begins, in which the transactions of a replay of this stage go on.
    pub fn resume(&self, term: i64, (stage, all): (ReplayStage, Vec<ReplayedTransaction>), now: Now) {
        let (mut table, mut aliases) = (self.table(), Aliases::new());
        for ReplayedTransaction { client, source, target, .. } in all {
            // A renewal counts from 0 in each further partition. The source would take that for a resent batch.
            let (renewal, alias) = match stage {
                ReplayStage::Accepted => (Renewal::Done(term, target.producer.into()), target),
                ReplayStage::Begun => (Renewal::None, source),
            };
            aliases.insert(client.0, (client.1, alias));
            table.move_open(client.into(), (term, renewal), now);
        }
        table.restored.retain(|saved| {
            saved.term == term || ProducerIds::chain_of(saved.term) != ProducerIds::chain_of(term)
        });
        for saved in table.restored.iter().filter(|saved| saved.term == term) {
            let replayed =
                aliases.remove(&saved.client.0).filter(|(_, alias)| alias.producer == saved.producer);
            let mut begun = BTreeMap::from_iter(replayed.into_iter().flat_map(|(_, alias)| alias.begun));
            begun.extend(saved.begun.clone());
            aliases.insert(
                saved.client.0,
                (saved.client.1, Alias { producer: saved.producer, begun: Vec::from_iter(begun) }),
            );
        }
        table.aliases.retain(|known, _| ProducerIds::chain_of(*known) != ProducerIds::chain_of(term));
        table.aliases.insert(term, aliases);
        table.renewals += 1;
        table.resumed_as = table.renewals;
    }

    /// A broker has found a gap before a batch. If its base was only guessed, the transaction has to abort, and the next one gets a renewal.
    /// Returns whether that is so, also for the batches that were in flight behind it.
    pub(crate) fn give_up_guess(&self, client: Identity, partition: &TopicPartition, term: i64) -> bool {
        let mut table = self.table();
        let Some((_, base)) = table.sequence_base(client, partition, term) else { return true };
        if !matches!(base, Base::Guessed(_)) {
            return false;
        }
        table
            .holder(client)
            .and_then(|holder| holder.open.as_mut())
            .into_iter()
            .for_each(|open| open.term = LOST);
        table.announce(client.id);
        table.announce_unaliased(client.id, term);
        true
    }
}

impl Table {
    /// A producer whose topics have migrated needs a renewal.
    pub(super) fn alias(&self, producer: i64, term: i64) -> Option<&(i16, Alias)> {
        let found = self.aliases.get(&term)?.get(&producer)?;
        self.producers.get(&producer).is_none_or(|holder| holder.moved_to.is_none()).then_some(found)
    }

    pub(super) fn remove_alias(&mut self, producer: i64, term: i64) {
        self.aliases.entry(term).and_modify(|aliases| _ = aliases.remove(&producer));
        self.restored.retain(|saved| (saved.client.0, saved.term) != (producer, term));
    }

    pub(super) fn replayed_base(
        &self,
        client: Identity,
        term: i64,
        partition: &TopicPartition,
    ) -> Option<i32> {
        let (epoch, alias) = self.alias(client.id, term)?;
        // An instance can have missed the end of the alias, and know the renewal that has followed it.
        let is_current = *epoch == client.epoch && self.here(client.id, term)?.here == alias.producer.into();
        alias.begun_in(partition).filter(|_| is_current)
    }

    /// Before producers are forgotten: an alias outlasts that, so it takes the sequence numbers that were chosen under it since the replay.
    /// All peers have had each of them before its first batch went on.
    pub(super) fn keep_bases(&mut self) {
        for (id, holder) in &self.producers {
            let Renewal::Done(term, here) = holder.renewal else { continue };
            let Some((epoch, alias)) = self.aliases.get_mut(&term).and_then(|aliases| aliases.get_mut(id))
            else {
                continue;
            };
            if (*epoch, alias.producer) == (holder.epoch, (here.id, here.epoch)) {
                let mut begun = BTreeMap::from_iter(std::mem::take(&mut alias.begun));
                begun.extend(holder.begun.clone());
                alias.begun = Vec::from_iter(begun);
            }
        }
    }

    /// How the cluster of a term knows a producer.
    pub(super) fn upstream(&self, client: Identity, ids: ProducerIds) -> Identity {
        let own = Identity { id: ids.upstream(client.id), ..client };
        self.here(client.id, ids.term()).map_or(own, |renewed| renewed.here)
    }

    fn move_open(&mut self, client: Identity, (term, renewal): (i64, Renewal), now: Now) {
        let is_behind =
            |open: Open| open.term != term && ProducerIds::chain_of(open.term) == ProducerIds::chain_of(term);
        // The end of its transaction may be known here, and not to its client.
        let is_idle = |holder: &Holder| {
            renewal != Renewal::None
                && holder.moved_to.is_none()
                && !matches!(holder.renewal, Renewal::Done(known, _) if known == term)
        };
        let Some(holder) =
            self.holder(client).filter(|holder| holder.open.map_or(is_idle(holder), is_behind))
        else {
            return;
        };
        holder.open = holder.open.map(|_| Open { term, until: now + holder.timeout });
        let had_moved = holder.moved_to.take().is_some();
        let freed = holder.set_renewal(renewal);
        holder.count_resumption();
        self.bytes -= freed;
        self.moved -= usize::from(had_moved);
        self.announce_with(client.id, &[], &[]);
    }
}

impl From<(i64, i16)> for Identity {
    fn from((id, epoch): (i64, i16)) -> Self {
        Self { id, epoch }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_numbers_begin_anew_on_the_target_and_go_on_on_the_source() {
        for (stage, expected) in
            [(ReplayStage::Accepted, [(70, 2), (70, 0)]), (ReplayStage::Begun, [(7, 9), (7, 9)])]
        {
            let (holders, client, topic) = (Holders::default(), (7, 0), Arc::<str>::from("a"));
            holders.holds("sink", client.into(), Now::from_secs(60), Now::ZERO);
            holders.opened(client.into(), 0, Now::ZERO);
            let source = Alias { producer: client, begun: Vec::new() };
            let target = Alias { producer: (70, 0), begun: vec![((topic.clone(), 0), 7)] };
            let open = ReplayedTransaction {
                name: "sink".into(),
                client,
                timeout_ms: 0,
                until_ms: 0,
                source,
                target,
            };

            holders.resume(2, (stage, vec![open]), Now::ZERO);

            let sent =
                [0, 1].map(|index| holders.batch(client.into(), 9, false, (&topic, index), 2).unwrap());
            assert_eq!(sent.map(|(there, sequence)| (there.id, sequence)), expected);
            assert_eq!(holders.open_in(7), Some(2));
        }
    }

    #[test]
    fn sequence_numbers_that_began_after_a_replay_go_on_when_the_fleet_forgets_its_producers() {
        let (holders, client, topic) = (Holders::default(), (7, 0), Arc::<str>::from("a"));
        holders.holds("sink", client.into(), Now::from_secs(60), Now::ZERO);
        holders.opened(client.into(), 0, Now::ZERO);
        let [source, target] = [client, (70, 0)].map(|producer| Alias { producer, begun: Vec::new() });
        let open =
            ReplayedTransaction { name: "sink".into(), client, timeout_ms: 0, until_ms: 0, source, target };
        holders.resume(2, (ReplayStage::Accepted, vec![open]), Now::ZERO);
        let send =
            |sequence| holders.batch(client.into(), sequence, false, (&topic, 0), 2).map(|sent| sent.1);
        assert_eq!(send(9), Some(0));

        holders.forget_all(crate::fleet::lockstep::Scope::Fleet);

        assert_eq!(send(10), Some(1));
    }

    #[test]
    fn a_producer_whose_base_was_guessed_wrongly_aborts_once_and_is_renewed() {
        let (holders, client, now) = (Holders::default(), Identity { id: 7, epoch: 0 }, Now::ZERO);
        let [stored, unstored] = [0, 1].map(|index| (Arc::<str>::from("a"), index));
        let begun = vec![(stored.clone(), 3)];
        holders.restore_renewals(&[crate::failover::SavedRenewal {
            term: 2,
            client: (7, 0),
            producer: (70, 0),
            begun,
        }]);
        holders.resume(2, (ReplayStage::Accepted, Vec::new()), now);
        holders.holds("sink", client, Now::from_secs(60), now);
        holders.opened(client, 2, now);

        let is_lost =
            [&stored, &unstored, &stored].map(|partition| holders.give_up_guess(client, partition, 2));

        assert_eq!((is_lost, holders.here(7, 2)), ([false, true, true], None));
        assert_eq!(holders.next(client, 2, true, false, now), super::super::Next::Lost);
        holders.ended(client);
        assert_eq!(holders.next(client, 2, true, true, now), super::super::Next::Renew("sink".into()));
    }
}

//! Who holds each transactional id, whether its transaction is open, and under which id the active cluster knows its producer.
//!
//! A transactional producer keeps its id from one transaction to the next, but no other cluster knows that id. Before its first transaction
//! after a switch, Pointsman gets an id from the active cluster (a *renewal*) and substitutes it from then on. The client notices nothing.
//! Only the last holder of a transactional id gets a renewal; earlier holders are zombies. A producer whose transaction was open at the
//! switch must abort first, unless that was replayed (`resumed.rs`).
//!
//! Before a planned switch transactions are *held*: those that are open may end, and no other begins. Both are decided under one lock, so
//! from then on the number of open ones only falls. A migration does the same for the producers of its topics (`topic_usage.rs`).

mod chain_choice;
mod former;
mod interrupted;
mod manifests;
mod renewal;
mod resumed;
mod saved;
mod sharing;
mod topic_usage;

pub use interrupted::{InterruptedRecords, InterruptedTransaction};
pub use renewal::Renewed;
pub use resumed::OpenTransaction;
pub use topic_usage::Companions;
pub(crate) use topic_usage::Wait;

use crate::{
    Now, TopicPartition,
    fleet::lockstep::Outlet,
    limits::TRANSACTIONAL_IDS,
    log::journal::{Coverage, Manifest},
    producers::producer_ids::ProducerIds,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicBool},
    time::Duration,
};
use topic_usage::Usage;

/// Bytes of an entry without its transactional id, which is stored in two tables.
const ENTRY: usize = 200;
/// What an entry takes for each partition that it writes to under a renewed id.
const PARTITION: usize = 80;
/// A renewal is retried if it has no answer after this time.
const RENEWAL: Duration = Duration::from_secs(1);
/// The term of a transaction that can only abort, for example because two instances have begun it on different chains. No cluster has it.
const LOST: i64 = i64::MAX;

/// The transactional producers of one virtual cluster, as far as their requests went through here.
#[derive(Debug, Default)]
pub struct Holders {
    table: Mutex<Table>,
    /// False only while no topics are leaving and no producer has moved. It changes under the lock, and is read without it.
    is_migrating: AtomicBool,
    /// A renewal has changed since the state was stored.
    has_news: AtomicBool,
}

#[derive(Debug, Default)]
struct Table {
    /// By the producer id that the client knows.
    producers: HashMap<i64, Holder>,
    /// The producer that holds a transactional id.
    names: HashMap<Arc<str>, i64>,
    /// In a mesh: producers whose successors have other ids, oldest first. No coordinator would fence them.
    replaced: VecDeque<Identity>,
    bytes: usize,
    /// For the present term of each chain.
    aliases: BTreeMap<i64, resumed::Aliases>,
    former: former::FormerRenewals,
    /// How many renewals this instance has learnt of. The aliases of a term count as one.
    renewals: u64,
    /// That count when the newest aliases came.
    resumed_as: u64,
    /// Those of former processes, until their terms end.
    restored: Vec<crate::failover::SavedRenewal>,
    /// The chains on which all instances have `copy.journal`, and whether they have manifests.
    journaled: BTreeMap<usize, bool>,
    ledger: manifests::Ledger,
    notes: interrupted::Notes,
    /// The chains on which no transaction may begin.
    held: BTreeSet<usize>,
    /// Topics that are being migrated. Their producers may begin no transaction.
    leaving: BTreeSet<Arc<str>>,
    leaving_since: Now,
    /// The number of producers with [`Holder::moved_to`].
    moved: usize,
    /// Requests of the same producers pass other instances too.
    is_shared: bool,
    /// Those instances are peers, and have the same table.
    outlet: Option<Outlet>,
    /// How often the fleet has forgotten all producers.
    era: u64,
    /// The peer that migrates the topics; `None`: this instance does.
    leaving_by: Option<u64>,
}

/// A producer id and epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identity {
    /// Producer id.
    pub id: i64,
    /// Producer epoch.
    pub epoch: i16,
}

#[derive(Debug, Default)]
struct Holder {
    name: Arc<str>,
    epoch: i16,
    /// How long a transaction may take.
    timeout: Duration,
    seen: Now,
    open: Option<Open>,
    /// Only on an asynchronous chain.
    manifest: Manifest,
    /// Requests from before this time belong to an earlier transaction.
    ended_at: Now,
    /// The term in which the last transaction of this epoch has ended.
    ended_in: Option<i64>,
    /// The term and the epoch of its last transaction, if a coordinator has confirmed its commit.
    committed: Option<(i64, i16)>,
    /// In a mesh: a topic of the open transaction, for the log.
    topic: Option<Arc<str>>,
    /// In a mesh: the client has begun a transaction without naming a topic, and no coordinator has confirmed it yet.
    deferred: bool,
    renewal: Renewal,
    /// [`Table::renewals`] when it was done.
    renewed_as: u64,
    /// By partition, the sequence number at which the client was when its id was renewed. A cluster takes a new epoch from 0 only.
    begun: HashMap<TopicPartition, i32>,
    /// In a mesh: the topics of its transactions, and of its predecessors'.
    usage: Option<Box<Usage>>,
    /// The term to which one of these topics has migrated. No cluster takes this epoch without a renewal then, not even the one that gave it.
    moved_to: Option<i64>,
    /// When a batch was last refused because its transaction could not begin yet.
    refused_at: Option<Now>,
    /// Requests for its renewal since that migration, and the earliest time of the next one.
    attempts: (u32, Now),
    /// A commit of the open transaction may have reached its coordinator.
    is_committing: bool,
    /// How many producers and epochs have held the transactional id before.
    succession: u64,
    /// With peers: what they know.
    shared: Option<Box<sharing::Shared>>,
}

/// A transaction that its producer has not ended.
#[derive(Debug, Clone, Copy)]
struct Open {
    /// Term of the cluster that has it.
    term: i64,
    /// That cluster has aborted it by then.
    until: Now,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Renewal {
    #[default]
    None,
    /// This instance asks once its peers know that. Two renewals would fence each other.
    Claimed(Now),
    Asked(Now),
    /// The producer's identity on the cluster of this term.
    Done(i64, Identity),
}

/// Whether a request of a transaction is forwarded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Forward it.
    Pass,
    /// Not yet: the client gets a retriable error.
    Later,
    /// Not yet, and the caller gets an id of the active cluster for this transactional id.
    Renew(Arc<str>),
    /// Never: its transaction is another cluster's, or nothing is known of it.
    Lost,
}

impl Holders {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The active cluster confirmed that this producer, as the client knows it, holds the transactional id. It aborts transactions that
    /// take longer than `timeout`.
    pub fn holds(&self, name: &str, producer: Identity, timeout: Duration, now: Now) {
        let mut table = self.table();
        table.make_room(name, now);
        table.admit(name, producer, timeout, now);
        table.announce(producer.id);
    }

    /// A request of a transaction wants to go to the cluster of this term. `foreign`: that cluster does not know its producer;
    /// `begins`: the request may be the first one of its transaction.
    pub fn next(&self, producer: Identity, term: i64, foreign: bool, begins: bool, now: Now) -> Next {
        let mut table = self.table();
        let next = table.next(producer, term, foreign, begins, now);
        if begins && next == Next::Pass {
            // The peer that has begun the transaction may not have told all yet.
            table.vouch_for(producer.id);
        }
        table.announce(producer.id);
        if matches!(next, Next::Renew(_)) && !table.take_claim(producer, now) { Next::Later } else { next }
    }

    /// The cluster of this term has confirmed that a transaction of this producer is open.
    pub fn opened(&self, producer: Identity, term: i64, now: Now) {
        self.edit(producer, |holder| {
            holder.open.get_or_insert(Open { term, until: now + holder.timeout });
            holder.deferred = false;
        });
    }

    /// The transaction of this producer has ended.
    pub fn ended(&self, producer: Identity) {
        self.table().end_manifest(producer);
        self.edit(producer, |holder| {
            holder.ended_in = holder.open.map(|open| open.term).or(holder.ended_in);
            holder.committed = None;
            (holder.open, holder.topic, holder.deferred, holder.is_committing) = (None, None, false, false);
        });
    }

    /// The cluster of this term has committed a transaction of that epoch. `producer` is what the client goes on with.
    pub(crate) fn note_commit(&self, producer: Identity, term: i64, epoch: i16) {
        self.edit(producer, |holder| holder.committed = Some((term, epoch)));
    }

    /// If a commit repeats one that has succeeded: its term, and what the client goes on with.
    pub(crate) fn repeated_commit(&self, producer: Identity) -> Option<(i64, Identity)> {
        let table = self.table();
        let producer = table.succeeding(producer).unwrap_or(producer);
        let holder =
            table.producers.get(&producer.id).filter(|holder| holder.open.is_none() && !holder.deferred)?;
        let (term, epoch) = holder.committed.filter(|_| !table.is_partial())?;
        (epoch == producer.epoch).then_some((term, Identity { epoch: holder.epoch, ..producer }))
    }

    /// Changes a known producer, and tells the peers.
    fn edit<T>(&self, producer: Identity, change: impl FnOnce(&mut Holder) -> T) -> Option<T> {
        let mut table = self.table();
        let result = table.holder(producer).map(change);
        table.announce(producer.id);
        result
    }

    /// The term of the cluster that has the open transaction of a producer.
    pub fn open_in(&self, producer: i64) -> Option<i64> {
        self.table().producers.get(&producer)?.open.map(|open| open.term)
    }

    /// The term of the cluster that had the last transaction of a producer.
    pub(crate) fn ended_in(&self, producer: i64) -> Option<i64> {
        self.table().producers.get(&producer)?.ended_in
    }

    /// Other instances serve the same producers.
    pub fn share(&self) {
        self.table().is_shared = true;
    }

    /// Whether requests may pass other instances unseen. No id is renewed then, and an unknown producer is not held: its transaction may be open.
    pub fn is_partial(&self) -> bool {
        self.table().is_partial()
    }

    /// Whether this is a fleet without peers, which has never renewed an id.
    pub(crate) fn never_renews(&self) -> bool {
        let table = self.table();
        table.is_shared && table.outlet.is_none()
    }

    /// Whether transactions may begin on a chain.
    pub fn hold(&self, chain: usize, is_held: bool) {
        let held = &mut self.table().held;
        if is_held {
            held.insert(chain);
        } else {
            held.remove(&chain);
        }
    }

    /// Transactions that are open on a chain now.
    pub fn open(&self, chain: usize, now: Now) -> usize {
        let is_open = |h: &&Holder| {
            h.open.is_some_and(|open| now < open.until && ProducerIds::chain_of(open.term) == chain)
        };
        self.table().producers.values().filter(is_open).count()
    }

    /// Whether the same producer id is known with a later epoch.
    pub(super) fn has_later_epoch(&self, producer: Identity) -> bool {
        self.table().producers.get(&producer.id).is_some_and(|holder| holder.epoch > producer.epoch)
    }
}

impl Holder {
    fn bytes(&self) -> usize {
        ENTRY
            + self.manifest.bytes()
            + self.name.len()
            + PARTITION * self.begun.len()
            + self.usage.as_deref().map_or(0, Usage::bytes)
    }

    /// Returns the bytes that the sequence numbers of the former renewal took.
    fn set_renewal(&mut self, renewal: Renewal) -> usize {
        self.renewal = renewal;
        PARTITION * std::mem::take(&mut self.begun).len()
    }
}

impl Table {
    /// A zombie has the id of its successor, so the epoch counts.
    fn holder(&mut self, producer: Identity) -> Option<&mut Holder> {
        self.producers.get_mut(&producer.id).filter(|holder| holder.epoch == producer.epoch)
    }

    fn is_partial(&self) -> bool {
        self.outlet.as_ref().map_or(self.is_shared, Outlet::is_out_of_step)
    }

    /// Makes a producer the holder of a transactional id. A new epoch has no transaction yet, and its sequence numbers begin at 0.
    fn admit(&mut self, name: &str, producer: Identity, timeout: Duration, now: Now) {
        if let Some(holder) = self.holder(producer).filter(|holder| *holder.name == *name) {
            (holder.timeout, holder.seen) = (timeout, now);
            return;
        }
        let former = self.names.get(name).copied();
        former.inspect(|former| self.keep_renewal(*former, producer.id));
        let former = former.and_then(|former| self.forget(former));
        self.forget(producer.id);
        let (name, usage, succession) = former.map_or_else(
            || (name.into(), None, 0),
            |of| (of.name, of.usage, of.succession.saturating_add(1)),
        );
        self.names.insert(Arc::clone(&name), producer.id);
        let holder = Holder {
            name,
            epoch: producer.epoch,
            timeout,
            seen: now,
            usage,
            succession,
            ..Holder::default()
        };
        self.bytes += holder.bytes();
        self.producers.insert(producer.id, holder);
    }

    /// As [`Holders::next`], but a renewal is only claimed.
    fn next(&mut self, producer: Identity, term: i64, foreign: bool, begins: bool, now: Now) -> Next {
        let is_partial = self.is_partial();
        if is_partial && foreign {
            // Other instances would not know a renewed id, and may have seen a transaction begin.
            return Next::Lost;
        }
        let held = self.held.contains(&ProducerIds::chain_of(term)) || self.is_leaving(producer.id);
        let Some(holder) = self.holder(producer) else {
            return match (foreign, held && begins && !is_partial) {
                (true, _) => Next::Lost,
                (false, true) => Next::Later,
                (false, false) => Next::Pass,
            };
        };
        holder.seen = now;
        match (holder.open, holder.renewal) {
            (Some(open), _) if open.term != term => Next::Lost,
            // It was answered since the request was translated.
            (_, Renewal::Done(known, _)) if foreign && known == term => Next::Later,
            (Some(_), _) => Next::Pass,
            _ if held && begins => Next::Later,
            _ if !foreign => {
                holder.open = begins.then_some(Open { term, until: now + holder.timeout });
                self.merge_manifest(producer.id, Manifest::of(Coverage::Whole));
                Next::Pass
            }
            (_, Renewal::Asked(at)) if now < at + RENEWAL => Next::Later,
            _ if !begins => Next::Lost,
            (_, Renewal::Claimed(at)) if now < at + RENEWAL => Next::Renew(holder.name.clone()),
            _ => {
                holder.renewal = Renewal::Claimed(now);
                Next::Renew(holder.name.clone())
            }
        }
    }

    fn forget(&mut self, producer: i64) -> Option<Holder> {
        let holder = self.producers.remove(&producer)?;
        self.names.remove(&holder.name);
        self.bytes -= holder.bytes();
        self.moved -= usize::from(holder.moved_to.is_some());
        Some(holder)
    }

    /// Beyond the limit the least recently seen half of the producers is forgotten. They abort once after a switch.
    fn make_room(&mut self, name: &str, now: Now) {
        while self.bytes + ENTRY + name.len() > TRANSACTIONAL_IDS
            && !self.names.contains_key(name)
            && !self.producers.is_empty()
        {
            let oldest = self.producers.values().map(|h| h.seen).min().unwrap_or(now);
            let middle = oldest + now.saturating_sub(oldest) / 2;
            let old: Vec<i64> =
                self.producers.iter().filter(|(_, h)| h.seen <= middle).map(|(id, _)| *id).collect();
            old.into_iter().for_each(|id| self.remove(id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);
    const P: Identity = Identity { id: 5, epoch: 3 };

    fn held() -> Holders {
        let holders = Holders::default();
        holders.holds("tx", P, 60 * S, S);
        holders
    }

    #[test]
    fn a_producer_of_another_term_is_renewed_once_and_only_between_transactions() {
        let holders = held();
        assert_eq!(holders.next(P, 1, true, true, S), Next::Renew("tx".into()));
        assert_eq!(holders.next(P, 1, true, true, S), Next::Later, "it is asked for");
        assert_eq!(holders.next(P, 1, true, true, S + RENEWAL), Next::Renew("tx".into()), "no answer came");
        let here = Identity { id: 70, epoch: 0 };
        holders.renewed(P, 1, Some(here));
        assert_eq!(holders.next(P, 1, true, true, S), Next::Later, "translated before the answer");
        assert_eq!(holders.next(P, 1, false, true, S), Next::Pass);
        assert_eq!(holders.here(5, 1), Some(Renewed { epoch: 3, here }));
        assert_eq!(holders.here(5, 2), None, "another term");

        assert_eq!(
            holders.next(P, 2, true, true, 100 * S),
            Next::Lost,
            "its transaction was open at the switch"
        );
        holders.ended(P);
        assert_eq!(holders.next(P, 2, true, true, 100 * S), Next::Renew("tx".into()));
    }

    #[test]
    fn who_lost_a_transactional_id_is_not_renewed() {
        let holders = held();
        holders.holds("tx", Identity { epoch: 4, ..P }, 60 * S, S);
        assert_eq!(holders.next(P, 1, true, true, S), Next::Lost);
        holders.holds("tx", Identity { id: 6, epoch: 0 }, 60 * S, S);
        assert_eq!(holders.next(Identity { epoch: 4, ..P }, 1, true, true, S), Next::Lost);
        assert_eq!(holders.next(Identity { id: 6, epoch: 0 }, 1, true, true, S), Next::Renew("tx".into()));
    }

    #[test]
    fn while_transactions_are_held_open_ones_go_on_and_none_begins() {
        let holders = held();
        let other = Identity { id: 6, epoch: 0 };
        holders.holds("other", other, 60 * S, S);
        assert_eq!(holders.next(P, 0, false, true, S), Next::Pass);
        holders.hold(0, true);
        assert_eq!(holders.next(P, 0, false, true, S), Next::Pass);
        assert_eq!(holders.next(other, 0, false, true, S), Next::Later);
        assert_eq!(
            (holders.open(0, S), holders.open(0, 61 * S)),
            (1, 0),
            "the cluster aborts it after its time-out"
        );
        holders.ended(P);
        assert_eq!((holders.open(0, S), holders.next(P, 0, false, true, S)), (0, Next::Later));
        holders.hold(0, false);
        assert_eq!(holders.next(other, 0, false, true, S), Next::Pass);
    }

    #[test]
    fn each_chain_holds_and_counts_its_own_transactions() {
        let (holders, further) = (held(), ProducerIds::default().on_chain(1).term());
        holders.hold(1, true);
        assert_eq!(holders.next(P, further, false, true, S), Next::Later);
        holders.hold(1, false);
        holders.hold(0, true);
        assert_eq!(holders.next(P, further, false, true, S), Next::Pass);
        assert_eq!([0, 1].map(|chain| holders.open(chain, S)), [0, 1]);
    }

    #[test]
    fn transactional_ids_are_bounded_by_their_bytes_and_the_newest_are_kept() {
        let holders = Holders::default();
        let count = 2 * TRANSACTIONAL_IDS / (32 << 10);
        for number in 0..count {
            let id = i64::try_from(number).expect("small");
            let at = S * u32::try_from(number).expect("small");
            holders.holds(
                &format!("{number:0width$}", width = 32 << 10),
                Identity { id, epoch: 0 },
                60 * S,
                at,
            );
        }
        let table = holders.table();
        assert!(table.bytes <= TRANSACTIONAL_IDS && table.producers.len() == table.names.len());
        assert!(table.producers.contains_key(&i64::try_from(count - 1).expect("small")));
        assert!(table.producers.len() > count / 5, "{} are left", table.producers.len());
    }
}

//! Keeps the order of an idempotent producer's batches when some of them were failed here.
//!
//! A log with records but without state for a producer accepts any first sequence. Suppose a switch fails batches n and n+1 while n+2 is in flight. If
//! n+2 reached the new cluster first, that cluster would refuse n forever. So the guard records, by producer and partition, each batch that
//! Pointsman or a broker failed with a retriable error. Later batches wait until it is resent, and may then follow it on the same
//! connection. On another connection they could overtake it, so there they wait until a broker has accepted it. A higher epoch passes and
//! ends the lower ones. A batch that is never resent expires.
//!
//! The guard also tracks every batch for a while after a switch. Leaders may be moving then, and a batch for the new leader could overtake
//! an earlier one that the former leader refuses.

mod inquiries;
mod kept_slots;

pub(crate) use kept_slots::MigratedSlots;

use crate::{
    Now,
    cluster::Peer,
    limits,
    support::{
        broken::Mechanism,
        error,
        sequence::precedes,
        table::{self, Kind, Usage},
    },
};
use pointsman_wire::batch::BatchHeader;
use std::{
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

/// Batches of one entry. Producers have at most five in flight to a partition.
const BATCHES: usize = 16;
/// A producer that has not come back by then has given the batch up (`delivery.timeout.ms` is two minutes by default).
const DEADLINE: Duration = limits::ORDER_GUARD.unused;
/// Every batch is tracked for this long after a switch. By then active producers have state on the new cluster, which enforces their order
/// itself.
pub(crate) const WATCH: Duration = Duration::from_secs(30);
/// A batch that was not seen for so long, while a later one is retried, has gone another way. Clients wait at most 1 s between
/// two attempts by default (`retry.backoff.max.ms`).
const ELSEWHERE: Duration = Duration::from_secs(2);
/// Bytes of the batches of an entry: producers have at most five in flight.
const BATCH_BYTES: usize = 8 * size_of::<Pending>();

/// Who made a batch, with the id that the client knows, and its place among that producer's batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Producer {
    /// Producer id.
    pub id: i64,
    /// Producer epoch.
    pub epoch: i16,
    /// Sequence number of the first record.
    pub sequence: i32,
    /// Whether the batch belongs to a transaction.
    pub is_transactional: bool,
}

impl Producer {
    /// The idempotent producer of a batch.
    pub(crate) fn of(batch: &BatchHeader) -> Option<Self> {
        let (id, epoch, sequence) = (batch.producer_id, batch.producer_epoch, batch.base_sequence);
        let is_transactional = batch.is_transactional();
        (id >= 0 && sequence >= 0).then_some(Self { id, epoch, sequence, is_transactional })
    }
}

/// The order guard of a chain.
#[derive(Debug, Default)]
pub struct OrderGuard {
    /// The number of entries and inquiries, plus one while every batch is tracked.
    closed: AtomicUsize,
    /// Generation of the switch that made the newest cluster active; 0 before the first.
    term: AtomicU64,
    sessions: AtomicU64,
    table: Mutex<Table>,
    /// Only in a fleet.
    fleet: OnceLock<Mutex<kept_slots::KeptSlots>>,
}

#[derive(Debug)]
struct Table {
    /// An entry is used whenever a batch is noted, so those of producers that gave up expire.
    entries: table::Table<Key, Entry>,
    /// Every batch is tracked until then.
    watch: Option<Now>,
    /// Until then a client may resend a batch that a leader has written without enough replicas.
    unreplicated: Now,
    inquiries: inquiries::Inquiries,
}

impl Default for Table {
    fn default() -> Self {
        Self::new(Usage::of(Kind::OrderGuard))
    }
}

impl Table {
    fn new(usage: Arc<Usage>) -> Self {
        Self {
            entries: table::Table::new(usage),
            watch: None,
            unreplicated: Now::ZERO,
            inquiries: inquiries::Inquiries::default(),
        }
    }

    /// The entry of a key; a new one if there is none.
    fn entry(&mut self, key: &Key, producer: Producer) -> Option<&mut Entry> {
        if self.entries.get(key).is_none() {
            let bytes = key.1.len() + BATCH_BYTES;
            self.entries.insert(key.clone(), Entry::new(producer), bytes);
        }
        self.entries.get(key)
    }

    /// How much there is to look at.
    fn len(&self) -> usize {
        self.entries.len() + self.inquiries.len() + usize::from(self.watch.is_some())
    }

    fn purge(&mut self, now: Now) {
        self.watch = self.watch.filter(|until| now < *until);
        self.inquiries.purge(now);
        self.entries.at(now);
    }
}

/// Producer id, topic, partition.
type Key = (i64, Arc<str>, i32);

#[derive(Debug, Clone)]
struct Entry {
    epoch: i16,
    is_transactional: bool,
    /// Batches that were failed, or that passed after one that was, until a broker has answered: by their first sequence, in order.
    batches: Vec<Pending>,
}

#[derive(Debug, Clone, Copy)]
struct Pending {
    sequence: i32,
    /// The connection on which it was resent.
    way: Option<Way>,
    /// The producer has given it up by then.
    until: Now,
}

impl Entry {
    fn new(producer: Producer) -> Self {
        Self { epoch: producer.epoch, is_transactional: producer.is_transactional, batches: Vec::new() }
    }

    /// Forgets batches that were given up. Returns whether others are left.
    fn is_waited_for(&mut self, now: Now) -> bool {
        self.batches.retain(|b| b.until > now);
        !self.batches.is_empty()
    }

    /// Producers retry in order. If a refused batch is retried and an earlier one has not come in between, that one went another way:
    /// through another instance, or on a new connection while a dead one still held it.
    fn forget_passed_elsewhere(&mut self, sequence: i32, way: Way, now: Now) {
        let refused = self.batches.iter().find(|b| b.sequence == sequence && b.way.is_none());
        let Some(refused) = refused.map(|batch| batch.until) else { return };
        let old = refused.min(now + DEADLINE - ELSEWHERE);
        self.batches.retain(|b| !precedes(b.sequence, sequence) || b.way == Some(way) || b.until > old);
    }

    /// Notes where a batch is; beyond [`BATCHES`] the latest are forgotten, which are those that nothing waits for.
    fn note(&mut self, sequence: i32, way: Option<Way>, now: Now) {
        let batch = Pending { sequence, way, until: now + DEADLINE };
        match self.batches.iter_mut().find(|b| b.sequence == sequence) {
            Some(known) => *known = batch,
            None => {
                let at = self.batches.partition_point(|b| precedes(b.sequence, sequence));
                self.batches.insert(at, batch);
                self.batches.truncate(BATCHES);
            }
        }
    }
}

/// A connection to a broker. Batches on the same connection arrive in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Way {
    /// The client connection that it belongs to; see [`OrderGuard::enter`].
    pub session: u64,
    /// The broker.
    pub peer: Peer,
}

/// The broker has the batch: without error, already, or not yet on enough replicas.
const WRITTEN: [i16; 3] = [0, error::DUPLICATE_SEQUENCE_NUMBER, error::NOT_ENOUGH_REPLICAS_AFTER_APPEND];
/// The batch is not taken now, and clients send its records again under the same first sequence. After MESSAGE_TOO_LARGE Java clients
/// send them in smaller batches.
pub(crate) const SENT_AGAIN: [i16; 12] = [
    error::CORRUPT_MESSAGE,
    error::UNKNOWN_TOPIC_OR_PARTITION,
    error::LEADER_NOT_AVAILABLE,
    error::NOT_LEADER_OR_FOLLOWER,
    error::REQUEST_TIMED_OUT,
    error::MESSAGE_TOO_LARGE,
    error::NOT_ENOUGH_REPLICAS,
    error::CONCURRENT_TRANSACTIONS,
    error::KAFKA_STORAGE_ERROR,
    error::FENCED_LEADER_EPOCH,
    error::UNKNOWN_LEADER_EPOCH,
    error::UNKNOWN_TOPIC_ID,
];

/// What happens to a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pass {
    /// It goes on to its broker.
    Admitted,
    /// It waits for an earlier one: the client gets an error and resends it.
    Early,
    /// Its producer has a higher epoch by now: whoever sent this one is a zombie.
    Fenced,
}

impl Pass {
    /// What the client is answered for a batch that goes to no broker.
    pub fn refusal(self) -> Option<i16> {
        match self {
            Self::Admitted => None,
            Self::Early => Some(error::NOT_LEADER_OR_FOLLOWER),
            Self::Fenced => Some(error::INVALID_PRODUCER_EPOCH),
        }
    }
}

impl OrderGuard {
    /// How full its table is.
    pub fn usage(&self) -> Arc<Usage> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner).entries.usage().clone()
    }

    /// A number for a client connection.
    pub fn enter(&self) -> u64 {
        self.sessions.fetch_add(1, Ordering::Relaxed)
    }

    /// Records that a cluster serves producers since this generation. Only a cluster that replaces another lacks their state.
    pub fn serves(&self, term: u64, now: Now) {
        let known = self.term.load(Ordering::Relaxed) >= term;
        if known && self.is_open() {
            return;
        }
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        if known {
            // Producers without idempotence ask for nothing else here, and the end of the watch is theirs too.
            table.purge(now);
            self.closed.store(table.len(), Ordering::Release);
            return;
        }
        let before = self.term.fetch_max(term, Ordering::Relaxed);
        if before != 0 && before < term {
            table.watch = Some(now + WATCH);
            self.closed.store(table.len(), Ordering::Release);
        }
    }

    /// Follows every batch for a while, because a topic arrives whose producers the cluster does not know.
    pub fn watch(&self, now: Now) {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        table.watch = Some(now + WATCH);
        self.closed.store(table.len(), Ordering::Release);
    }

    /// Whether a batch of a topic has failed and will be resent. Only this chain would recognise it as a duplicate, and keep its order.
    /// Batches of transactions do not count: none is resent after its transaction has ended, and those that were held are on no cluster.
    pub fn awaits(&self, topic: &str, now: Now) -> bool {
        let table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        now < table.unreplicated
            || table.entries.iter().any(|(key, entry)| {
                *key.1 == *topic && !entry.is_transactional && entry.batches.iter().any(|b| b.until > now)
            })
    }

    /// Whether an earlier batch of the same producer and partition is in flight or will be resent.
    pub(crate) fn has_earlier(&self, batch: Producer, topic: &Arc<str>, partition: i32, now: Now) -> bool {
        let table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        let is_earlier = |b: &Pending| b.until > now && precedes(b.sequence, batch.sequence);
        let entry = table.entries.peek(&(batch.id, topic.clone(), partition));
        entry.is_some_and(|entry| entry.epoch == batch.epoch && entry.batches.iter().any(is_earlier))
    }

    /// Whether the guard waits for no batch. Callers need not report answers then.
    pub fn is_open(&self) -> bool {
        self.closed.load(Ordering::Acquire) == 0
    }

    /// A batch was failed: later ones of the same producer and partition must not overtake it.
    fn close(&self, producer: Producer, topic: &Arc<str>, partition: i32, now: Now) {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        table.purge(now);
        if let Some(entry) = table.entry(&(producer.id, topic.clone(), partition), producer) {
            if producer.epoch > entry.epoch {
                *entry = Entry::new(producer);
            }
            if producer.epoch == entry.epoch {
                entry.note(producer.sequence, None, now);
            }
        }
        self.closed.store(table.len(), Ordering::Release);
    }

    /// Whether a batch may pass on this connection. It may if all earlier failed batches were resent on the same one. Otherwise it is
    /// recorded as failed too.
    pub fn admit(&self, producer: Producer, topic: &Arc<str>, partition: i32, way: Way, now: Now) -> Pass {
        if self.is_open() || Mechanism::OrderGuard.is_off() {
            return Pass::Admitted;
        }
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        table.purge(now);
        let key = (producer.id, topic.clone(), partition);
        if table.entries.peek_mut(&key).is_some_and(|entry| !entry.is_waited_for(now)) {
            table.entries.remove(&key);
        }
        self.closed.store(table.len(), Ordering::Release);
        let followed =
            if table.watch.is_some() { table.entry(&key, producer) } else { table.entries.get(&key) };
        let Some(entry) = followed else { return Pass::Admitted };
        if producer.epoch < entry.epoch {
            return Pass::Fenced;
        }
        if producer.epoch > entry.epoch {
            *entry = Entry::new(producer);
        }
        entry.forget_passed_elsewhere(producer.sequence, way, now);
        let before = |b: &&Pending| precedes(b.sequence, producer.sequence);
        let passes = entry.batches.iter().filter(before).all(|earlier| earlier.way == Some(way));
        entry.note(producer.sequence, passes.then_some(way), now);
        if passes { Pass::Admitted } else { Pass::Early }
    }

    /// Records the error code (0 for none) that a client gets for a batch, from a broker or from Pointsman. Every answer must be reported.
    /// It releases later batches unless the client will resend this one: after a switch no broker has the state to enforce the order.
    pub fn answered(&self, producer: Producer, topic: &Arc<str>, partition: i32, error: i16, now: Now) {
        if SENT_AGAIN.contains(&error) {
            return self.close(producer, topic, partition, now);
        }
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (producer.id, topic.clone(), partition);
        if error == error::NOT_ENOUGH_REPLICAS_AFTER_APPEND {
            table.unreplicated = now + DEADLINE;
        } else if error == 0 {
            table.answer_inquiry(&key, producer);
        }
        let Some(entry) = table.entries.peek_mut(&key).filter(|e| e.epoch == producer.epoch) else { return };
        // After a permanent error the client chooses its next sequence.
        let settled =
            |b: &Pending| b.sequence == producer.sequence && (WRITTEN.contains(&error) || b.way.is_some());
        entry.batches.retain(|b| !settled(b));
        if entry.batches.is_empty() {
            table.entries.remove(&key);
        }
        self.closed.store(table.len(), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAY: Way = way(1, 5);
    const OTHERS: [Way; 2] = [way(2, 5), way(1, 6)];

    const fn way(session: u64, node: i32) -> Way {
        Way { session, peer: Peer { since: 1, node, chain: 0 } }
    }

    fn batch(epoch: i16, sequence: i32) -> Producer {
        Producer { id: 7, epoch, sequence, is_transactional: false }
    }

    fn closed_at(sequence: i32) -> (OrderGuard, Arc<str>) {
        let (guard, topic) = (OrderGuard::default(), Arc::from("t"));
        guard.close(batch(0, sequence), &topic, 0, Now::ZERO);
        (guard, topic)
    }

    #[test]
    fn a_migration_awaits_failed_batches_unless_they_belong_to_a_transaction() {
        let (guard, other) = (closed_at(0).0, Arc::from("u"));
        guard.close(Producer { is_transactional: true, ..batch(0, 0) }, &other, 0, Now::ZERO);
        assert_eq!(["t", "u"].map(|topic| guard.awaits(topic, Now::ZERO)), [true, false]);
    }

    fn admits(
        guard: &OrderGuard,
        producer: Producer,
        topic: &Arc<str>,
        partition: i32,
        way: Way,
        now: Now,
    ) -> bool {
        guard.admit(producer, topic, partition, way, now) == Pass::Admitted
    }

    #[test]
    fn a_later_batch_waits_until_the_failed_one_has_come_again() {
        let (guard, topic) = closed_at(10);
        assert!(!admits(&guard, batch(0, 12), &topic, 0, WAY, Now::ZERO));
        assert!(admits(&guard, batch(0, 12), &topic, 1, WAY, Now::ZERO), "another partition");
        assert!(admits(&guard, batch(0, 10), &topic, 0, WAY, Now::ZERO));
        assert!(admits(&guard, batch(0, 12), &topic, 0, WAY, Now::ZERO));
    }

    #[test]
    fn what_takes_another_way_waits_until_the_failed_one_is_written() {
        let (guard, topic) = closed_at(10);
        assert!(admits(&guard, batch(0, 10), &topic, 0, WAY, Now::ZERO));
        for way in OTHERS {
            assert!(!admits(&guard, batch(0, 12), &topic, 0, way, Now::ZERO));
        }
        guard.answered(batch(0, 12), &topic, 0, 0, Now::ZERO);
        assert!(!guard.is_open(), "another batch's answer");
        guard.answered(batch(0, 10), &topic, 0, 0, Now::ZERO);
        assert!(guard.is_open());
    }

    #[test]
    fn a_broker_that_does_not_take_it_closes_the_order_guard_again() {
        let (guard, topic) = closed_at(10);
        assert!(admits(&guard, batch(0, 10), &topic, 0, WAY, Now::ZERO));
        guard.answered(batch(0, 10), &topic, 0, 6, Now::ZERO);
        assert!(!admits(&guard, batch(0, 12), &topic, 0, WAY, Now::ZERO));
        assert!(admits(&guard, batch(0, 10), &topic, 0, OTHERS[0], Now::ZERO), "it goes another way now");
        guard.close(batch(0, 10), &topic, 0, Now::ZERO);
        assert!(!admits(&guard, batch(0, 12), &topic, 0, OTHERS[0], Now::ZERO), "lost on its way");
        assert!(admits(&guard, batch(0, 10), &topic, 0, WAY, Now::ZERO));
        guard.answered(batch(0, 10), &topic, 0, 87, Now::ZERO);
        assert!(admits(&guard, batch(0, 12), &topic, 0, OTHERS[0], Now::ZERO), "10 was refused for good");
        guard.answered(batch(0, 12), &topic, 0, 0, Now::ZERO);
        assert!(guard.is_open());
    }

    #[test]
    fn every_failed_batch_is_waited_for() {
        let (guard, topic) = closed_at(10);
        guard.close(batch(0, 8), &topic, 0, Now::ZERO);
        guard.close(batch(0, 12), &topic, 0, Now::ZERO);
        let passes = |sequence| admits(&guard, batch(0, sequence), &topic, 0, WAY, Now::ZERO);
        assert!(!passes(10));
        assert!(passes(8));
        assert!(!passes(12), "10 has not come again");
        assert!(passes(10) && passes(12) && passes(14));
        for sequence in [8, 10, 12] {
            guard.answered(batch(0, sequence), &topic, 0, 0, Now::ZERO);
            assert!(!guard.is_open(), "14 is under way, and could be overtaken");
        }
        guard.answered(batch(0, 14), &topic, 0, 0, Now::ZERO);
        assert!(guard.is_open());
    }

    #[test]
    fn a_new_epoch_and_the_deadline_open_it() {
        let (guard, topic) = closed_at(10);
        assert!(admits(&guard, batch(1, 0), &topic, 0, WAY, Now::ZERO));
        let (guard, topic) = closed_at(10);
        assert!(admits(&guard, batch(0, 12), &topic, 0, WAY, DEADLINE));
        assert_eq!(guard.closed.load(Ordering::Acquire), 0, "nothing is looked up any more");
    }

    #[test]
    fn a_batch_that_does_not_come_between_two_attempts_of_a_later_one_is_forgotten() {
        let (guard, topic) = closed_at(10);
        let comes = |after| admits(&guard, batch(0, 11), &topic, 0, WAY, Now::ZERO + after);
        assert_eq!([Duration::ZERO, ELSEWHERE / 2, ELSEWHERE].map(comes), [false, false, true]);
    }

    #[test]
    fn after_a_switch_every_batch_is_followed_for_a_while() {
        let (guard, topic) = (OrderGuard::default(), Arc::from("t"));
        guard.serves(3, Now::ZERO);
        assert!(guard.is_open(), "no cluster gave way to the first one");
        guard.serves(5, Now::ZERO);
        guard.serves(3, Now::ZERO + WATCH / 2);
        assert!(admits(&guard, batch(0, 10), &topic, 0, WAY, Now::ZERO));
        assert!(admits(&guard, batch(0, 11), &topic, 0, WAY, Now::ZERO));
        for way in OTHERS {
            assert!(!admits(&guard, batch(0, 12), &topic, 0, way, Now::ZERO), "it could be faster");
        }
        guard.answered(batch(0, 10), &topic, 0, 6, Now::ZERO);
        guard.answered(batch(0, 11), &topic, 0, 6, Now::ZERO);
        assert!(!admits(&guard, batch(0, 11), &topic, 0, OTHERS[1], Now::ZERO));
        for sequence in [10, 11] {
            assert!(admits(&guard, batch(0, sequence), &topic, 0, OTHERS[1], Now::ZERO));
            guard.answered(batch(0, sequence), &topic, 0, 0, Now::ZERO);
        }
        assert!(admits(&guard, batch(0, 12), &topic, 0, WAY, Now::ZERO + WATCH));
        guard.answered(batch(0, 12), &topic, 0, 0, Now::ZERO + WATCH);
        assert!(guard.is_open(), "its time is over, and nothing is waited for");
    }

    #[test]
    fn the_watch_ends_for_producers_without_idempotence_too() {
        let guard = OrderGuard::default();
        guard.serves(3, Now::ZERO);
        guard.serves(5, Now::ZERO);
        guard.serves(5, Now::ZERO + WATCH / 2);
        assert!(!guard.is_open());
        guard.serves(5, Now::ZERO + WATCH);
        assert!(guard.is_open());
    }

    #[test]
    fn sequences_wrap() {
        assert!(precedes(i32::MAX, 0) && precedes(1, 2) && !precedes(0, i32::MAX) && !precedes(3, 3));
    }
}

//! The state of transactional producers that outlives a connection: unanswered commits, time-outs, and the [holder](crate::producers::holders)
//! of each transactional id.
//!
//! A commit that a switch interrupts is *in doubt*: the old cluster may have applied it. Its producer retries on any connection. An error
//! that asks for an abort would wrongly promise that nothing was committed. So Pointsman answers that the producer is fenced, which
//! applications treat as an unknown outcome. Commits in doubt are stored at each switch, so they survive a restart.
//!
//! A producer that aborts a transaction of another cluster gets an id from the active cluster. That request needs the producer's time-out,
//! which usually arrived on another connection.

use crate::{
    Now,
    fleet::lockstep::{Outlet, Replica, Scope},
    producers::{
        holders::{Holders, Identity, OpenTransaction},
        pending::PendingOffsets,
        producer_ids::ProducerIds,
    },
};
use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// Most commits in doubt; beyond that the oldest is forgotten. Each takes 8 bytes, and a producer has one at a time.
const CAPACITY: usize = 10_000;
/// Bytes for time-outs other than the default; beyond that another producer falls back to the default. The limit is in bytes because
/// clients choose ids of up to 32 KiB, which are stored before a broker accepts them.
const TIMEOUTS: usize = 8 << 20;
/// Most ids whose time-outs wait to be looked up. So they take no more than [`TIMEOUTS`].
const UNKNOWN_TIMEOUTS: usize = 256;
/// What an entry takes beside its id.
const TIMEOUT_ENTRY: usize = 60;
/// `transaction.timeout.ms` of a producer whose own is not known: the default of all clients.
pub const DEFAULT_TIMEOUT_MS: i32 = 60_000;

/// What is remembered of the transactional producers of one virtual cluster.
#[derive(Debug, Default)]
pub struct Commits {
    /// Producer ids, as clients know them, whose commit is in doubt. Oldest first.
    in_doubt: Mutex<VecDeque<i64>>,
    timeouts: Mutex<Timeouts>,
    /// Who holds which transactional id.
    pub holders: Holders,
    /// What open transactions will commit for groups.
    pub offsets: Arc<PendingOffsets>,
    /// The members that commit such offsets.
    pub committers: Arc<super::committers::Committers>,
}

#[derive(Debug, Default)]
struct Timeouts {
    /// `transaction.timeout.ms` by transactional id.
    by_id: HashMap<Box<str>, i32>,
    /// The transactional ids whose producers began before this process, each with its term.
    unknown: VecDeque<(i64, Box<str>)>,
    bytes: usize,
}

impl Commits {
    fn table(&self) -> MutexGuard<'_, VecDeque<i64>> {
        self.in_doubt.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn timeouts(&self) -> MutexGuard<'_, Timeouts> {
        self.timeouts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a producer's `transaction.timeout.ms`.
    pub fn set_timeout(&self, transactional_id: &str, ms: i32) {
        let mut timeouts = self.timeouts();
        let needed = transactional_id.len() + TIMEOUT_ENTRY;
        if ms == DEFAULT_TIMEOUT_MS {
            let known = timeouts.by_id.remove(transactional_id);
            timeouts.bytes -= known.map_or(0, |_| needed);
        } else if let Some(known) = timeouts.by_id.get_mut(transactional_id) {
            *known = ms;
        } else if timeouts.bytes + needed <= TIMEOUTS {
            timeouts.by_id.insert(transactional_id.into(), ms);
            timeouts.bytes += needed;
        }
    }

    /// A producer's `transaction.timeout.ms`, as far as it is known.
    pub fn timeout(&self, transactional_id: &str) -> i32 {
        self.timeouts().by_id.get(transactional_id).copied().unwrap_or(DEFAULT_TIMEOUT_MS)
    }

    /// No instance has seen the InitProducerId of a producer, so only the coordinator of this term knows its time-out.
    pub fn miss_timeout(&self, transactional_id: &str, term: i64) {
        let unknown = &mut self.timeouts().unknown;
        unknown.truncate(UNKNOWN_TIMEOUTS - 1);
        unknown.push_front((term, transactional_id.into()));
    }

    /// Takes the oldest of those ids.
    pub fn take_missed_timeout(&self, term: i64) -> Option<Box<str>> {
        let unknown = &mut self.timeouts().unknown;
        unknown.remove(unknown.iter().rposition(|(own, _)| *own == term)?).map(|(_, name)| name)
    }

    /// Restores the commits that were in doubt before a restart.
    pub fn restore(producers: &[i64]) -> Self {
        let newest = producers.len().saturating_sub(CAPACITY);
        let in_doubt = Mutex::new(producers[newest..].iter().copied().collect());
        Self { in_doubt, ..Self::default() }
    }

    /// The producers whose commits are in doubt, oldest first.
    pub fn all(&self) -> Vec<i64> {
        self.table().iter().copied().collect()
    }

    /// A commit goes to a broker.
    pub fn asked(&self, producer: i64) {
        let mut table = self.table();
        table.retain(|id| *id != producer);
        if table.len() >= CAPACITY {
            table.pop_front();
        }
        table.push_back(producer);
    }

    /// Ends the doubt: the commit was answered, or its producer aborts.
    pub fn settled(&self, producer: i64) {
        self.table().retain(|id| *id != producer);
    }

    /// The transaction of a producer has ended. That of a zombie says nothing of its successor's.
    pub(crate) fn ended(&self, producer: Identity) {
        if !self.holders.has_later_epoch(producer) {
            self.settled(producer.id);
        }
        self.holders.ended(producer);
    }

    /// The coordinator of a term shows a transaction [in doubt](Holders::in_doubt) as committed, and its producer with this epoch.
    /// So another cluster can answer the resent commit.
    pub fn confirm(&self, open: &OpenTransaction, ids: ProducerIds, epoch: i16, now: Now) {
        let (real, former_epoch) = open.alias.producer;
        let mut next = open.client;
        if epoch != former_epoch {
            // Version 2 gives a renewed producer another id, which its resent commit does not name.
            if ids.given(real) != Some(next.id) {
                return;
            }
            next.epoch = epoch;
        }
        self.ended(open.client);
        let timeout = Duration::from_millis(self.timeout(&open.name).unsigned_abs().into());
        self.holders.holds(&open.name, next, timeout, now);
        self.holders.note_commit(next, ids.term(), open.client.epoch);
    }

    /// Whether a commit that the active cluster cannot take may be the retry of one that a former cluster has carried out.
    pub(crate) fn may_have_committed(&self, producer: Identity) -> bool {
        self.holders.may_have_committed(producer).unwrap_or_else(|| {
            self.in_doubt(producer.id)
                || self.holders.has_moved(producer.id)
                || self.holders.formerly_renewed_in(producer).is_some()
        })
    }

    /// Whether the outcome of a producer's commit is unknown.
    pub fn in_doubt(&self, producer: i64) -> bool {
        self.table().contains(&producer)
    }
}

impl Replica for Commits {
    fn connect(&self, outlet: Outlet) {
        self.holders.connect(outlet);
    }

    fn merge(&self, change: &str, from: u64, now: Now) {
        if let Some((name, timeout)) = self.holders.merge(change, from, now) {
            self.set_timeout(&name, timeout.as_millis().try_into().unwrap_or(i32::MAX));
        }
    }

    fn announce_all(&self, now: Now) {
        self.holders.announce_all(now);
    }

    fn forget(&self, scope: Scope) {
        self.holders.forget_all(scope);
    }

    fn release(&self, process: u64) {
        self.holders.release(process);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_is_in_doubt_until_it_is_answered_and_only_so_many_are_remembered() {
        let commits = Commits::default();
        for producer in 0..10 {
            commits.asked(producer);
        }
        commits.settled(3);
        assert!(commits.in_doubt(2) && !commits.in_doubt(3) && !commits.in_doubt(99));
        for producer in 100..100 + i64::try_from(CAPACITY).expect("small") - 1 {
            commits.asked(producer);
        }
        assert!(!commits.in_doubt(8) && commits.in_doubt(9) && commits.in_doubt(100));
        assert_eq!(Commits::restore(&commits.all()).all(), commits.all());
        let more: Vec<i64> = [8].into_iter().chain(commits.all()).collect();
        assert_eq!(Commits::restore(&more).all(), commits.all(), "the newest are kept");
    }

    #[test]
    fn a_timeout_is_remembered_unless_it_is_the_default() {
        let commits = Commits::default();
        commits.set_timeout("a", 10_000);
        assert_eq!((commits.timeout("a"), commits.timeout("b")), (10_000, DEFAULT_TIMEOUT_MS));
        commits.set_timeout("a", DEFAULT_TIMEOUT_MS);
        assert!(commits.timeouts().by_id.is_empty());
        assert_eq!(commits.timeouts().bytes, 0, "all room is given back");
    }

    #[test]
    fn timeouts_are_bounded_by_the_bytes_of_their_ids() {
        let commits = Commits::default();
        let id = |number: usize| format!("{number:0width$}", width = 32 << 10);
        for number in 0..=TIMEOUTS / (32 << 10) {
            commits.set_timeout(&id(number), 1);
        }
        commits.set_timeout(&id(0), 2);
        let last = commits.timeout(&id(TIMEOUTS / (32 << 10)));
        assert_eq!((commits.timeout(&id(0)), last), (2, DEFAULT_TIMEOUT_MS));
        let held: usize = commits.timeouts().by_id.keys().map(|id| id.len()).sum();
        assert!(held <= TIMEOUTS, "{held} bytes");
    }
}

//! What the tasks of one copier know of its journal.

use pointsman_core::{TopicPartition, log::journal::Journal};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
};
use tokio::sync::{Notify, watch};

#[derive(Default)]
pub(in crate::replication) struct Shared {
    /// As far as this instance has read it.
    pub(super) known: watch::Sender<Journal>,
    /// Why it cannot be written.
    pub(in crate::replication) fault: watch::Sender<Option<String>>,
    pub(super) is_possible: watch::Sender<Option<bool>>,
    /// The writer of this copier has found a synchronous journal whole.
    pub(super) is_checked: AtomicBool,
    pub(super) round: watch::Sender<Round>,
    /// The groups whose offsets were copied since the last seal, each with [`Journal::next`] before that.
    pub(super) paid: watch::Sender<BTreeMap<Arc<str>, i64>>,
    /// The topics in which this copier has seen a transaction. Others may only have the hash of one.
    pub(super) topics: watch::Sender<BTreeSet<Arc<str>>>,
    /// Wakes the writer.
    pub(in crate::replication) due: Notify,
    /// How often a lane has taken a partition that had no tail.
    pub(super) resumed: AtomicU64,
    /// Wakes the reader of the index.
    pub(super) created: Notify,
    /// How often the writer was asked for a whole seal, and the last such request that it has served.
    pub(in crate::replication) asked: AtomicU64,
    pub(in crate::replication) served: watch::Sender<u64>,
}

/// What the writer of an asynchronous journal has found in its last round.
#[derive(Default)]
pub(super) struct Round {
    /// The number of the commits that it has sealed or withheld.
    pub(super) commits: usize,
    /// The partitions with transactions that cannot have a tail now.
    pub(super) exempt: BTreeSet<TopicPartition>,
    /// Those that the other tails wait for.
    pub(super) rejoining: BTreeSet<TopicPartition>,
    /// The copy goes on without the journal.
    pub(super) has_failed: bool,
}

impl Shared {
    /// Whether the standby can have one; `None`: this instance has not found out.
    pub(in crate::replication) fn is_possible(&self) -> Option<bool> {
        *self.is_possible.borrow()
    }

    /// Why the copy goes on without one.
    pub(in crate::replication) fn error(&self) -> Option<String> {
        self.fault
            .borrow()
            .clone()
            .filter(|_| self.is_possible() == Some(false) || self.round.borrow().has_failed)
    }

    pub(in crate::replication) async fn until(&self, is_met: impl FnMut(&Journal) -> bool) {
        let mut known = self.known.subscribe();
        drop(known.wait_for(is_met).await);
    }

    pub(in crate::replication) fn read<T>(&self, read: impl FnOnce(&Journal) -> T) -> T {
        read(&self.known.borrow())
    }

    /// A lane takes a partition. One that has rejoined needs its tail at once, because its commits wait for that.
    pub(in crate::replication) fn note_copy(&self, log: &TopicPartition) {
        let round = self.round.borrow();
        if round.exempt.contains(log) || round.rejoining.contains(log) {
            self.resumed.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            self.due.notify_one();
        }
    }

    /// Wakes those who wait.
    pub(super) fn end_round(&self, round: Round) {
        self.round.send_replace(round);
        self.known.send_modify(|_| {});
    }

    /// The groups whose offsets a failover would write, and the entry up to which a copy from now on pays them.
    pub(in crate::replication) fn owed_groups(&self) -> (BTreeSet<Arc<str>>, i64) {
        self.read(|journal| {
            (journal.owed.iter().flat_map(|owed| owed.offsets.keys().cloned()).collect(), journal.next)
        })
    }

    pub(in crate::replication) fn note_paid(&self, group: Arc<str>, before: i64) {
        self.paid.send_modify(|paid| _ = paid.insert(group, before));
    }
}

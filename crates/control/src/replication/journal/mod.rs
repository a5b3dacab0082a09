//! The tasks that keep a standby's journal (`docs/decisions/0053-journal.md` and `0054-manifests.md`).
//!
//! | file | runs on | task |
//! | --- | --- | --- |
//! | `keeper.rs` | each instance | starts the others, and finds out whether the standby can have a journal |
//! | `index.rs` | each instance | follows the index, which raises the marks, and appends notes |
//! | `writer.rs` | the leader | writes and seals what `source.rs` reads |
//! | `gate.rs` | the leader | holds the copy of records and offsets back |
//! | `recovery.rs` | the leader | replays the journal at a failover |

pub(super) mod gate;
pub(super) mod index;
mod keeper;
pub(super) mod pending;
mod recovery;
pub(super) mod shared;
mod source;
pub(super) mod topic;
mod writer;

pub(crate) use recovery::{Recovered, Recovery};

use super::link::Link;
use pointsman_core::{TopicPartition, log::journal::Manifest};
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

/// The longest wait of a Fetch, and of a task without work.
pub(super) const IDLE: Duration = Duration::from_millis(250);

/// After faults for so long, the standby has to do without a journal.
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) fn start(link: &Arc<Link>) {
    if link.has_manifests || link.synchronous.is_some() {
        link.around.tasks.spawn(keeper::run(link.clone()));
    }
}

/// What the journal has of a log.
pub(super) struct Kept {
    pub(super) numbers: Range<i64>,
    /// The first of them in an open transaction.
    pub(super) stable: i64,
}

impl Kept {
    /// Whether a copy that ends at this number lacks only what it cannot take yet. A transaction may hold it back at a hidden offset,
    /// before its first record.
    pub(super) fn follows(&self, partition: &super::partition::Partition, copied: i64) -> bool {
        self.stable <= copied || (partition.is_held && self.numbers.contains(&copied))
    }
}

impl Link {
    pub(super) fn has_journal(&self) -> bool {
        self.has_manifests || self.synchronous.as_ref().is_some_and(|(first, _)| first.has_journal())
    }

    /// Whether this copier is to write a synchronous journal, and has not found it whole yet.
    pub(super) fn has_unchecked_journal(&self) -> bool {
        let is_writer = !self.has_manifests && self.has_journal() && self.view().share.leads;
        is_writer && !self.journal.is_checked.load(Ordering::Relaxed)
    }

    /// Whether the leader copies a topic once it has had a transaction, and a journal takes it in.
    pub(super) fn watches(&self, topic: &str) -> bool {
        self.has_manifests || self.covers(topic)
    }

    /// Whether such a topic has had one.
    pub(super) fn is_transactional(&self, topic: &str) -> bool {
        self.watches(topic) && self.around.transactional.has(topic)
    }

    pub(super) fn note_transactional(&self, topic: &Arc<str>) {
        if self.journal.topics.send_if_modified(|topics| topics.insert(topic.clone())) {
            self.around.transactional.add(topic);
            self.journal.due.notify_one();
            self.due.notify_one();
        }
    }

    /// Whether the chain may have had any. A former process may have left a journal.
    pub(super) fn has_transactions(&self) -> bool {
        let [source, target] = [&self.source, &self.target].map(|side| side.cluster.topology.load());
        let is_written = match self.journal.read(|journal| journal.next) {
            0 => !self.has_manifests || target.topics.contains_key(&self.around.journal_topic),
            _ => self.journal.read(|journal| !journal.tails.is_empty() || !journal.transactions.is_empty()),
        };
        is_written
            || (self.around.transactional.revision() > 0
                && source.topics.keys().any(|topic| self.is_transactional(topic)))
            || !self.commits_after(0).0.is_empty()
    }

    /// What it has of each log.
    pub(super) fn unstable_in_journal(&self) -> BTreeMap<TopicPartition, Kept> {
        self.journal.read(|journal| {
            let current = journal.tails.iter().filter(|(log, tail)| tail.is_of(self.log(log).open()));
            current
                .map(|(log, tail)| (log.clone(), Kept { numbers: tail.numbers(), stable: tail.stable() }))
                .collect()
        })
    }

    /// The partitions of the watched topics on the active cluster, in order.
    pub(super) fn watched_partitions(&self) -> Vec<TopicPartition> {
        let (view, topology) = (self.view(), self.source.cluster.topology.load());
        let topics = topology.topics.values().filter(|topic| {
            self.watches(&topic.name)
                && !self.is_excepted(&topic.name)
                && view.has_settings_copied(&topic.name)
        });
        let mut topics = Vec::from_iter(topics);
        topics.sort_by_key(|topic| &topic.name);
        let all = topics.into_iter();
        all.flat_map(|topic| (0..).take(topic.partitions.len()).map(|index| (topic.name.clone(), index)))
            .collect()
    }

    /// See [`Holders::commits_after`](pointsman_core::producers::holders::Holders::commits_after).
    fn commits_after(&self, known: usize) -> (Vec<Arc<Manifest>>, usize) {
        let producers = self.around.producers.as_ref();
        producers
            .map(|producers| producers.commits.holders.commits_after(producers.ids, known))
            .unwrap_or_default()
    }
}

//! `replication: synchronous`: answers wait for the copier (`docs/decisions/0043-synchronous-replication.md`).
//!
//! This is what sessions and copiers share. Nothing here copies a record.

mod clients;
mod delegation;
mod marks;
mod membership;
mod recent;
#[cfg(test)]
mod tests;
mod transactional;

pub use clients::KnownClients;
pub use delegation::{Delegation, Helper, Letter};
pub use marks::{Errand, Job, Journaled, Marks, Need, Obstacle, PartitionId, Wanted};
pub use membership::{Input, Membership, TopicInput, Transition};
pub use recent::RecentBatches;
pub use transactional::TransactionalTopics;

use super::ClusterId;
use crate::{cluster::topology::is_cluster_local, config::CopyConfig, support::counter::Counter};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// The stored decision: the standbys that answers wait for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InSync {
    /// The [scope](CopyConfig::synchronous_scope) for which that holds. With a journal all its bits are inverted.
    pub scope: u32,
    /// Since when each is in sync, in milliseconds of Unix time. `None`: it is joining, and may lack what was answered before.
    pub standbys: BTreeMap<ClusterId, Option<u64>>,
    /// The topics for which they are not in sync, and whether answers about each wait again already.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub except: BTreeMap<Arc<str>, bool>,
}

/// What answers wait for, at one moment.
#[derive(Debug, Clone, Default)]
pub struct Synchronous {
    /// The chain's term. In another one the same number can stand for another record.
    pub term: u32,
    /// The configuration of this instance.
    pub copy: Arc<CopyConfig>,
    /// Its scope. `None`: the stored decision was made for another one, so all topics wait until that is revoked.
    pub scope: Option<u32>,
    /// Whether that is the scope with a journal.
    pub is_journaled: bool,
    /// The marks of every standby.
    pub marks: BTreeMap<ClusterId, Arc<Marks>>,
    /// The standbys that answers wait for.
    pub awaited: Vec<ClusterId>,
    /// Those of them that have everything.
    pub in_sync: Vec<ClusterId>,
    /// The topics of which those may lack something, and whether answers about each wait.
    pub unprotected: BTreeMap<Arc<str>, bool>,
    /// Shared between snapshots.
    pub waits: Arc<Waits>,
    /// Shared between snapshots.
    pub clients: Arc<KnownClients>,
}

/// The time that acknowledgements have waited for standbys.
#[derive(Debug, Default)]
pub struct Waits {
    /// Their number.
    pub count: Counter,
    /// The sum in microseconds.
    pub sum_us: Counter,
    recent_us: AtomicU64,
}

impl InSync {
    /// Whether answers wait for no standby.
    pub fn is_empty(&self) -> bool {
        self.standbys.is_empty()
    }
}

impl Synchronous {
    /// Whether answers about a topic wait.
    pub fn covers(&self, topic: &str) -> bool {
        self.has_in_scope(topic) && !self.is_excepted(topic)
    }

    /// Whether its records are acknowledged and read without a standby.
    pub fn is_excepted(&self, topic: &str) -> bool {
        self.unprotected.get(topic) == Some(&false)
    }

    /// Whether answers about it wait while its copy is well.
    pub fn has_in_scope(&self, topic: &str) -> bool {
        !is_cluster_local(topic) && (self.scope.is_none() || self.copy.is_synchronous(topic))
    }

    /// Whether standbys have a [journal](super::journal).
    pub fn has_journal(&self) -> bool {
        self.is_journaled
    }

    /// Whether writes are refused now.
    pub fn refuses(&self) -> bool {
        self.copy.synchronous.refuses && self.in_sync.is_empty()
    }

    /// The same for one topic.
    pub fn refuses_topic(&self, topic: &str) -> bool {
        self.copy.synchronous.refuses && (self.in_sync.is_empty() || self.unprotected.contains_key(topic))
    }

    /// The unprotected topics, if that makes it refuse their writes.
    pub fn refused_topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.unprotected.keys().filter(|_| self.copy.synchronous.refuses)
    }

    /// Whether open transactions may go on although writes are refused. A standby that joins waits for the end of some of them, and
    /// without a journal so does a topic. Their commits are still not acknowledged.
    pub fn lets_transactions_end(&self) -> bool {
        (self.in_sync.is_empty() && !self.awaited.is_empty())
            || (!self.has_journal() && self.unprotected.values().any(|is_awaited| *is_awaited))
    }

    /// Whether a batch of a transaction passes although its topic [is refused](Self::refuses_topic). With a journal a commit waits only
    /// for its own note, so it could not wait for an unprotected topic.
    pub fn spares_transactions_in(&self, topic: &str) -> bool {
        self.lets_transactions_end() && !(self.has_journal() && self.unprotected.contains_key(topic))
    }

    /// Whether a standby may begin to join without the records that open transactions hold back. Those transactions go on only once it joins.
    pub fn trial_skips_transactions(&self) -> bool {
        self.refuses() && !self.has_journal()
    }

    /// The same for a topic.
    pub fn topic_trial_skips_transactions(&self) -> bool {
        self.copy.synchronous.refuses && !self.has_journal()
    }

    /// The marks of the standbys that answers wait for.
    pub fn awaited_marks(&self) -> impl Iterator<Item = &Arc<Marks>> {
        self.awaited.iter().filter_map(|standby| self.marks.get(standby))
    }
}

impl Waits {
    pub(crate) fn add(&self, wait: Duration) {
        let us = u64::from(u32::try_from(wait.as_micros()).unwrap_or(u32::MAX));
        self.count.add(1);
        self.sum_us.add(us);
        // A race only loses a sample.
        let weight = self.count.value().clamp(1, 16);
        self.recent_us.store((self.recent_us.load(Relaxed) * (weight - 1) + us) / weight, Relaxed);
    }

    /// The moving average of about the last 16.
    pub fn recent(&self) -> Option<Duration> {
        (self.count.value() > 0).then(|| Duration::from_micros(self.recent_us.load(Relaxed)))
    }
}

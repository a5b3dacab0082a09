//! What the other chains do with a cluster that this one has too.
//!
//! A migrated topic has one log on that cluster. After a replacement it gets the records of the former chain first, and then those of the present one.

use pointsman_core::{
    TopicPartition,
    log::{ClusterId, Log},
    snapshot::OneLog,
};
use std::sync::Arc;
use uuid::Uuid;

/// Another chain with a cluster of this one.
#[derive(Clone)]
pub(crate) struct Sharer {
    /// This chain's number for the cluster.
    pub(crate) cluster: ClusterId,
    /// The other chain's name for it.
    pub(crate) name: Arc<str>,
    /// What its sessions see; `None`: it is of another virtual cluster, whose topics are unrelated.
    pub(crate) logs: Option<Arc<OneLog>>,
    /// One for each of its copiers.
    pub(crate) refills: Vec<Refills>,
}

/// Whether a copier is about to give a cluster the records that a partition has left on its chain.
pub(crate) type Refills = Arc<dyn Fn(&str, &TopicPartition) -> bool + Send + Sync>;

impl Sharer {
    pub(super) fn log(&self, (topic, index): &TopicPartition) -> Option<&Log> {
        self.logs.as_ref()?.logs.get(topic, *index)
    }

    /// Whether the topic has left that chain.
    pub(super) fn was_home(&self, key: &TopicPartition) -> bool {
        self.log(key).is_some_and(|log| log.open().cluster.is_foreign())
    }

    /// Whether that chain may write to a partition on the cluster.
    pub(super) fn may_write(&self, key: &TopicPartition) -> bool {
        let Some(there) = self.logs.as_ref().and_then(|logs| logs.named(&self.name)) else { return true };
        self.log(key).filter(|_| !self.was_home(key)).is_some_and(|log| {
            log.end_on(there).is_some() || log.places(there).is_some_and(|places| !places.spans().is_empty())
        })
    }

    /// Whether its places still refer to a topic that the cluster has lost.
    pub(super) fn is_outdated(&self, topic: &str, present: Option<Uuid>) -> bool {
        let known = self.logs.as_ref().and_then(|logs| Some(logs.topics.id(logs.named(&self.name)?, topic)));
        known.is_some_and(|known| !known.is_nil() && Some(known) != present)
    }

    /// Whether that chain has yet to copy its records there, and can.
    pub(super) fn is_refilling(&self, key: &TopicPartition) -> bool {
        self.refills.iter().any(|is_due| is_due(&self.name, key))
    }
}

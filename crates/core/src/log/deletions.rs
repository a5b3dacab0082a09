//! What clients have deleted through Pointsman. Only that follows to the standbys, so a cluster that has lost its data empties no copy.

use super::{ClusterId, Generation, Logs};
use crate::{
    fleet::facts::{DeletedTopic, Deletion},
    limits::COPY_DELETIONS,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

/// The deletions that sessions have seen, until the control plane takes them.
#[derive(Debug, Default)]
pub struct SeenDeletions(Mutex<BTreeMap<Arc<str>, SeenDeletion>>);

/// What clients have deleted of one topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeenDeletion {
    /// How much.
    pub deletion: Deletion,
    /// Only for a whole topic. Instances of older releases do not report it.
    pub origin: Option<DeletedTopic>,
}

/// For each standby and topic, the deletion that has yet to follow, and when it was decided.
pub type DueDeletions = BTreeMap<ClusterId, BTreeMap<Arc<str>, (Deletion, Generation)>>;

impl SeenDeletions {
    /// Notes one that the active cluster has accepted.
    pub fn note(&self, topic: &str, deletion: Deletion, origin: Option<DeletedTopic>) {
        let deletion = SeenDeletion { deletion, origin };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() < COPY_DELETIONS {
            let known = all.remove(topic);
            all.insert(topic.into(), known.into_iter().fold(deletion, Ord::max));
        }
    }

    /// Takes all out.
    pub fn take(&self) -> BTreeMap<Arc<str>, SeenDeletion> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Logs {
    /// The standbys that a deletion of a topic follows to. What any other has of that name may be the last copy of a former topic.
    pub fn copies(&self, topic: &str) -> BTreeSet<ClusterId> {
        let all = self.of(topic).unwrap_or_default().iter().flat_map(|log| {
            log.all_places()
                .iter()
                .filter(|places| !places.spans().is_empty() || log.end_on(places.cluster).is_some())
        });
        all.map(|places| places.cluster).collect()
    }
}

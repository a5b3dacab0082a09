//! What clients have deleted through Pointsman. Only that follows to the standbys, so a cluster that has lost its data empties no copy.

use super::{ClusterId, Generation};
use crate::{fleet::facts::Deletion, limits::COPY_DELETIONS};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

/// The deletions that sessions have seen, until the control plane takes them.
#[derive(Debug, Default)]
pub struct SeenDeletions(Mutex<BTreeMap<Arc<str>, SeenDeletion>>);

/// What clients have deleted of one topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeenDeletion {
    /// How much.
    pub deletion: Deletion,
    /// For a whole topic: its [incarnation](super::Topics::incarnation) and its cluster. Instances of older releases do not report them.
    pub origin: Option<(Generation, ClusterId)>,
}

/// For each standby and topic, the deletion that has yet to follow, and when it was decided.
pub type DueDeletions = BTreeMap<ClusterId, BTreeMap<Arc<str>, (Deletion, Generation)>>;

impl SeenDeletions {
    /// Notes one that the active cluster has accepted.
    pub fn note(&self, topic: &str, deletion: Deletion, origin: Option<(Generation, ClusterId)>) {
        let deletion = SeenDeletion { deletion, origin };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() < COPY_DELETIONS {
            all.entry(topic.into()).and_modify(|known| *known = deletion.max(*known)).or_insert(deletion);
        }
    }

    /// Takes all out.
    pub fn take(&self) -> BTreeMap<Arc<str>, SeenDeletion> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

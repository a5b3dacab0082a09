//! What clients have deleted through Pointsman. Only that follows to the standbys, so a cluster that has lost its data empties no copy.

use super::{ClusterId, Generation};
use crate::{fleet::facts::Deletion, limits::COPY_DELETIONS};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

/// The deletions that sessions have seen, until the control plane takes them.
#[derive(Debug, Default)]
pub struct SeenDeletions(Mutex<BTreeMap<Arc<str>, Deletion>>);

/// For each standby and topic, the deletion that has yet to follow, and when it was decided.
pub type DueDeletions = BTreeMap<ClusterId, BTreeMap<Arc<str>, (Deletion, Generation)>>;

impl SeenDeletions {
    /// Notes one that the active cluster has accepted.
    pub fn note(&self, topic: &str, deletion: Deletion) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() < COPY_DELETIONS {
            all.entry(topic.into()).and_modify(|known| *known = deletion.max(*known)).or_insert(deletion);
        }
    }

    /// Takes all out.
    pub fn take(&self) -> BTreeMap<Arc<str>, Deletion> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

//! Topics whose readers cannot follow a migration, because their state is bound to one cluster.

use crate::{Now, limits};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

/// When offsets of each existing topic were last committed in a transaction. No cluster can be asked for that.
#[derive(Debug, Default)]
pub struct BoundReaders(Mutex<HashMap<Arc<str>, Now>>);

impl BoundReaders {
    pub(crate) fn note(&self, topic: Arc<str>, now: Now) {
        let mut topics = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if topics.insert(topic, now).is_none() {
            topics.retain(|_, seen| now < *seen + limits::BOUND_READERS);
        }
    }

    /// Whether a topic had such a reader lately.
    pub fn has(&self, topic: &str, now: Now) -> bool {
        let topics = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        topics.get(topic).is_some_and(|seen| now < *seen + limits::BOUND_READERS)
    }
}

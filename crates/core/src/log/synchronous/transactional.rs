//! The topics in which a copier has seen a transaction. In a fleet one instance copies all of them.

use super::marks::lock;
use crate::limits::SYNC_TOPIC_HASHES;
use pointsman_wire::crc::crc32c;
use std::{collections::BTreeSet, sync::Mutex};

/// Their hashes, so that a report stays small. It only grows. Another topic with the same hash is copied in the same way.
#[derive(Debug, Default)]
pub struct TransactionalTopics(Mutex<BTreeSet<u32>>);

impl TransactionalTopics {
    /// Adds a topic.
    pub fn add(&self, topic: &str) {
        lock(&self.0).insert(hash(topic));
    }

    /// Whether a topic may have had a transaction.
    pub fn has(&self, topic: &str) -> bool {
        lock(&self.0).contains(&hash(topic))
    }

    /// Grows with each change.
    pub fn revision(&self) -> u64 {
        lock(&self.0).len() as u64
    }

    /// For the report of this instance.
    pub fn hashes(&self) -> BTreeSet<u32> {
        lock(&self.0).clone()
    }

    /// Takes those of another instance.
    pub fn learn(&self, hashes: &BTreeSet<u32>) {
        lock(&self.0).extend(hashes.range(..SYNC_TOPIC_HASHES));
    }
}

/// All releases must compute the same.
fn hash(topic: &str) -> u32 {
    crc32c(topic.as_bytes()) % SYNC_TOPIC_HASHES
}

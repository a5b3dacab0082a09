//! Where members continued after one switch. Only the first position of a group in a partition counts: later ones follow from it.

use crate::{
    TopicPartition,
    limits::{MIRROR_BYTES, MIRROR_ENTRY},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Where a group continues in a copy, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum ResumedAt {
    /// At its commit on the new cluster.
    Synced,
    /// At MirrorMaker's checkpoint.
    Checkpoint,
    /// At the first record.
    Start,
}

impl ResumedAt {
    /// As in the status.
    pub fn word(self) -> &'static str {
        match self {
            Self::Synced => "synced",
            Self::Checkpoint => "checkpoint",
            Self::Start => "start",
        }
    }
}

/// The position that a group received in one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resumption {
    /// The group.
    pub group: Arc<str>,
    /// The topic and the partition.
    pub log: TopicPartition,
    /// Its last commit on the former cluster.
    pub committed: i64,
    /// The offset at which it continues on the new one.
    pub offset: i64,
    /// Where that offset comes from.
    pub at: ResumedAt,
}

/// Bounded by [`MIRROR_BYTES`]. Further pairs are not counted.
#[derive(Debug)]
pub struct Resumptions {
    /// The former cluster.
    pub from: Arc<str>,
    /// The new one.
    pub to: Arc<str>,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    pairs: BTreeSet<Pair>,
    bytes: usize,
    /// Those that were not taken yet.
    new: Vec<Resumption>,
}

type Pair = (Arc<str>, TopicPartition);

impl Resumptions {
    /// Of a switch between these clusters.
    pub fn new(from: Arc<str>, to: Arc<str>) -> Self {
        Self { from, to, known: Mutex::default() }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps it, unless its group has already received a position in this partition.
    pub fn add(&self, resumption: Resumption) {
        let mut known = self.known();
        let bytes = known.bytes + MIRROR_ENTRY + resumption.group.len() + resumption.log.0.len();
        if bytes <= MIRROR_BYTES && known.pairs.insert((resumption.group.clone(), resumption.log.clone())) {
            known.bytes = bytes;
            known.new.push(resumption);
        }
    }

    /// Those that were added since the last call.
    pub fn take(&self) -> Vec<Resumption> {
        std::mem::take(&mut self.known().new)
    }
}

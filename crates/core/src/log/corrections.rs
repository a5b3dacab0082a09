//! Deletions and resets of committed offsets that a cluster has missed (`docs/decisions/0049-commits.md`).
//!
//! They are stored until a copier has repeated them there. Meanwhile they overrule that cluster's entries, also after a failover to it.

use super::{ClusterId, Entry, Generation};
use crate::{fleet::facts::Correction, limits::COPY_CORRECTION_BYTES};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

/// What each cluster has missed of one group.
pub type Corrections = BTreeMap<ClusterId, Missed>;

/// What one cluster has missed of one group, with the generation of each change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missed {
    /// The deletion of the whole group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    group: Option<Generation>,
    /// Later changes, by topic and partition.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    partitions: BTreeMap<Arc<str>, BTreeMap<i32, Change>>,
}

/// A generation, and [`Correction::number`].
type Change = (Generation, Option<i64>);

/// What has become of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// No correction concerns it.
    Valid,
    /// Its group has gone back to this number.
    Reset(i64),
    /// It is deleted.
    Deleted,
}

/// The corrections that the control plane has not taken yet, and their bytes.
#[derive(Debug, Default)]
pub struct SeenCorrections(Mutex<(Vec<Correction>, usize)>);

impl Missed {
    /// Adds a newer correction.
    pub fn add(&mut self, Correction { generation, partition, number, .. }: Correction) {
        match partition {
            Some((topic, index)) => {
                self.partitions.entry(topic).or_default().insert(index, (generation, number));
            }
            None => *self = Self { group: Some(generation), partitions: BTreeMap::new() },
        }
    }

    /// The fate of the cluster's entry. What the group has committed there after a later switch is valid.
    pub fn fate(&self, topic: &str, index: i32, entry: &Entry) -> Fate {
        let own = self.partitions.get(topic).and_then(|partitions| partitions.get(&index)).copied();
        let Some((generation, number)) = own.or(self.group.map(|generation| (generation, None))) else {
            return Fate::Valid;
        };
        // The highest generation marks a position that comes from a former chain.
        let is_later = entry.stamp.is_some_and(|stamp| {
            stamp.home && stamp.generation > generation && stamp.generation < Generation::MAX
        });
        if is_later { Fate::Valid } else { number.map_or(Fate::Deleted, Fate::Reset) }
    }
}

impl SeenCorrections {
    /// Notes one, unless far more are waiting than the state takes.
    pub fn note(&self, correction: Correction) {
        let (all, bytes) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if *bytes < 16 * COPY_CORRECTION_BYTES {
            *bytes += correction.bytes();
            all.push(correction);
        }
    }

    /// Takes all out, oldest first.
    pub fn take(&self) -> Vec<Correction> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)).0
    }
}

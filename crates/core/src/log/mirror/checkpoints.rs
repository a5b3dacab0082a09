//! The newest checkpoint of each group and partition on one cluster.

use super::checkpoint::{Checkpoint, Offsets};
use crate::limits::{MIRROR_BYTES, MIRROR_ENTRY};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};
use uuid::Uuid;

/// Bounded by [`MIRROR_BYTES`]. Beyond it, known pairs are updated and new ones are left out.
#[derive(Debug, Default)]
pub struct Checkpoints(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// By group, topic and partition, with the id that the topic had when the checkpoint was read.
    pairs: BTreeMap<Key, (Offsets, Option<Uuid>)>,
    bytes: usize,
}

type Key = (Box<str>, Box<str>, i32);

impl Checkpoints {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns false if there is no room for it. `topic_id`: of its topic on this cluster, if that is known.
    pub fn insert(&self, checkpoint: &Checkpoint<'_>, topic_id: Option<Uuid>) -> bool {
        let Checkpoint { group, topic, partition, offsets } = *checkpoint;
        let key: Key = (group.into(), topic.into(), partition);
        let bytes = MIRROR_ENTRY + group.len() + topic.len();
        let mut known = self.known();
        if known.pairs.remove(&key).is_some() {
            known.bytes -= bytes;
        }
        let Some(offsets) = offsets else { return true };
        let has_room = known.bytes + bytes <= MIRROR_BYTES;
        if has_room {
            known.bytes += bytes;
            known.pairs.insert(key, (offsets, topic_id));
        }
        has_room
    }

    /// `None`: there is none, or it is of a former topic of this name.
    pub fn get(&self, group: &str, topic: &str, partition: i32, topic_id: Uuid) -> Option<Offsets> {
        let key: Key = (group.into(), topic.into(), partition);
        let (offsets, id) = self.known().pairs.get(&key).copied()?;
        id.is_none_or(|id| id == topic_id).then_some(offsets)
    }

    /// The number of (group, partition) pairs.
    pub fn count(&self) -> usize {
        self.known().pairs.len()
    }

    /// Forgets all of them.
    pub fn clear(&self) {
        *self.known() = Known::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(group: &str, partition: i32, downstream: Option<i64>) -> Checkpoint<'_> {
        let offsets = downstream.map(|downstream| Offsets { upstream: 0, downstream });
        Checkpoint { group, topic: "orders", partition, offsets }
    }

    #[test]
    fn a_full_table_updates_its_pairs_and_a_deletion_makes_room() {
        let (all, group) = (Checkpoints::default(), "g".repeat(30_000));
        let insert = |partition, downstream| all.insert(&at(&group, partition, downstream), None);
        let refused = (0..1_000).find(|partition| !insert(*partition, Some(9))).unwrap();
        assert!(insert(0, Some(4)) && insert(1, None) && insert(refused, Some(7)));
        let get = |partition| all.get(&group, "orders", partition, Uuid::nil()).map(|at| at.downstream);
        assert_eq!([0, 1, refused].map(get), [Some(4), None, Some(7)]);
    }

    #[test]
    fn a_checkpoint_does_not_outlive_its_topic() {
        let (all, ids) = (Checkpoints::default(), [1, 2].map(Uuid::from_u128));
        all.insert(&at("g", 0, Some(9)), Some(ids[0]));
        assert_eq!(ids.map(|id| all.get("g", "orders", 0, id).is_some()), [true, false]);
    }
}

//! Leaders in a Metadata response while partitions keep their slots after a switch or a migration in a fleet. The order guard says why they do.

use super::Context;
use crate::{
    cluster::topology::{Topic, Topology},
    producers::order_guard::MigratedSlots,
};
use pointsman_wire::{
    cursor::{Event, Kind},
    tables::metadata_response as ids,
};
use std::sync::Arc;

/// The place of a walk through a Metadata response.
pub(super) struct KeptLeaders {
    topology: Option<Arc<Topology>>,
    migrated: Option<Arc<MigratedSlots>>,
    topic: Option<Arc<Topic>>,
    /// Those of the topic, if it has migrated.
    slots: Option<Arc<[Option<i32>]>>,
    partition: i32,
}

impl KeptLeaders {
    /// `None`: no slots are kept.
    pub(super) fn of(cx: &Context<'_>) -> Option<Self> {
        let (topology, migrated) = (cx.chain.order_guard.kept_slots(), cx.chain.order_guard.migrated_slots());
        if topology.is_none() && migrated.is_none() {
            return None;
        }
        Some(Self { topology, migrated, topic: None, slots: None, partition: -1 })
    }

    /// Returns the slot to show, if this is the leader of a partition that keeps one.
    pub(super) fn slot(&mut self, event: &Event, bytes: &[u8], cx: &Context<'_>) -> Option<i32> {
        let number = || bytes.try_into().map_or(-1, i32::from_be_bytes);
        match (event.field.id, event.kind) {
            (ids::TOPICS_NAME, Kind::Text { prefix, .. }) => {
                let name = bytes.get(usize::from(prefix)..).and_then(|name| std::str::from_utf8(name).ok());
                self.topic = name.and_then(|name| self.topology.as_ref()?.topics.get(name).cloned());
                self.slots = name.and_then(|name| Some(self.migrated.as_ref()?.get(name)?.0.clone()));
            }
            (ids::TOPICS_PARTITIONS_PARTITION_INDEX, Kind::Scalar) => self.partition = number(),
            (ids::TOPICS_PARTITIONS_LEADER_ID, Kind::Scalar) if number() >= 0 => {
                if let Some(slots) = &self.slots {
                    return slot_at(slots, self.partition);
                }
                let former = self.topic.as_ref()?.leader(self.partition)?;
                return Some(cx.in_term(cx.active, self.topology.as_ref()?).slot(former));
            }
            _ => {}
        }
        None
    }
}

impl Context<'_> {
    /// The slot that clients see as the leader of a partition, whose real leader is `node`.
    pub fn leader_slot(&self, topic: &str, partition: i32, node: i32) -> i32 {
        let former =
            |kept: Arc<Topology>| Some(self.in_term(self.active, &kept).slot(kept.leader(topic, partition)?));
        let guard = &self.chain.order_guard;
        let migrated = guard.migrated_slots().and_then(|all| slot_at(&all.get(topic)?.0, partition));
        migrated.or_else(|| guard.kept_slots().and_then(former)).unwrap_or_else(|| self.slot(node))
    }
}

fn slot_at(slots: &[Option<i32>], partition: i32) -> Option<i32> {
    *slots.get(usize::try_from(partition).ok()?)?
}

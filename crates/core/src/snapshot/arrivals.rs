//! The order of batches over a migration in a fleet.
//!
//! Instances release held produces one after the other. A producer that was sent to another slot could pass its own held batch through another
//! instance, and the new cluster takes any sequence number first. So a topic keeps its slots, as after a switch.

use super::{ChainIndex, VirtualCluster};
use crate::Now;
use std::sync::Arc;

impl VirtualCluster {
    /// Prepares the order guards for the topics that have migrated since `before`. No session may have seen this snapshot yet.
    pub fn prepare_arrivals(&self, before: &Self, now: Now) {
        let Some(migrated) = self.migrated().filter(|_| !self.has_placements_of(before)) else { return };
        for (topic, placement) in &migrated.placements.topics {
            let known = before.migrated().and_then(|all| all.get(topic));
            if known.is_some_and(|known| known.moves == placement.moves) {
                continue;
            }
            let Some((from, to)) = before.chain_of(topic).zip(self.chain_of(topic)) else { continue };
            let guard = &self.chain(to).order_guard;
            guard.watch(now);
            if let Some(slots) = before.shown_slots(from, topic) {
                guard.keep_migrated_slots(topic.clone(), slots, now);
            }
        }
    }

    /// The slot that clients see as the leader of each partition.
    fn shown_slots(&self, index: ChainIndex, topic: &str) -> Option<Arc<[Option<i32>]>> {
        let chain = self.chain(index);
        if let Some(kept) = chain.order_guard.migrated_slots().and_then(|all| all.get(topic).cloned()) {
            return Some(kept.0);
        }
        let present = || chain.last.as_ref().map(|term| term.cluster.topology.load());
        let topology = chain.order_guard.kept_slots().or_else(present)?;
        let slots = self.branch(index).slots_of_chain();
        let leaders = topology.topics.get(topic)?.partitions.iter().map(|partition| partition.leader);
        let slot = |node: i32| i32::try_from(topology.slot_of(node, slots)).ok().filter(|_| node >= 0);
        Some(leaders.map(slot).collect())
    }
}

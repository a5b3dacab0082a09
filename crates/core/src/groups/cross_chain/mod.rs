//! What a mesh remembers over all client connections. `rules/mesh/` has the requests that use it.

pub(crate) mod idle_offsets;
pub(crate) mod member;
pub(crate) mod members;
pub(crate) mod subscription;

use crate::{
    Now, fleet::lockstep::Lockstep, limits, log::migration::Placements, routes::ChainIndex,
    support::table::Usage,
};
use idle_offsets::IdleOffsets;
use members::Members;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

/// The state of one virtual cluster with routes. Shared between snapshots.
#[derive(Debug, Default)]
pub struct MeshState {
    pub(crate) members: Arc<Members>,
    pub(crate) idle_offsets: IdleOffsets,
    /// What a reset has to wait for.
    pub unfenced: Arc<super::reset::UnfencedCommits>,
    /// When clients last created, deleted or extended a topic of each chain.
    topic_changes: Mutex<BTreeMap<ChainIndex, Now>>,
    migrations: Mutex<Migrations>,
    is_shared: AtomicBool,
}

/// When topics migrated.
#[derive(Debug, Default)]
struct Migrations {
    /// The placements that were noted last.
    noted: Arc<Placements>,
    /// By topic: the number of its migrations, and when that number was first seen.
    topics: BTreeMap<Arc<str>, (u32, Now)>,
}

impl MeshState {
    /// Shares its tables with the peers, unless it does already. `name`: that of its virtual cluster.
    pub fn share(&self, name: &str, lockstep: &mut Lockstep) {
        if !self.is_shared.swap(true, Ordering::Relaxed) {
            lockstep.add(&format!("mesh members {name}"), &(self.members.clone() as _));
            lockstep.add(&format!("mesh commits {name}"), &(self.unfenced.clone() as _));
        }
    }

    /// How full its tables are.
    pub fn usages(&self) -> [Arc<Usage>; 2] {
        [self.members.usage(), self.idle_offsets.usage()]
    }

    /// Notes which topics have migrated. A start counts for all of them, because it may follow a crash during a migration.
    pub fn note_placements(&self, placements: &Arc<Placements>, now: Now) {
        let mut migrations = self.migrations.lock().unwrap_or_else(PoisonError::into_inner);
        if Arc::ptr_eq(&migrations.noted, placements) {
            return;
        }
        migrations.noted = placements.clone();
        // These may be the placements of a connection that has not adopted a topic's first migration yet.
        migrations.topics.retain(|topic, (moves, at)| {
            let is_listed = placements.topics.contains_key(topic);
            *moves = if is_listed { *moves } else { 0 };
            is_listed || now <= *at + limits::ARRIVAL
        });
        for (topic, placement) in &placements.topics {
            if migrations.topics.get(topic).is_none_or(|(moves, _)| *moves != placement.moves) {
                migrations.topics.insert(topic.clone(), (placement.moves, now));
            }
        }
    }

    /// Whether members may still be getting a topic's partitions again after its migration.
    pub(crate) fn has_just_migrated(&self, topic: &str, now: Now) -> bool {
        self.migrated_at(topic).is_some_and(|at| now <= at + limits::ARRIVAL)
    }

    /// When the last migration of a topic was noted.
    pub(crate) fn migrated_at(&self, topic: &str) -> Option<Now> {
        let migrations = self.migrations.lock().unwrap_or_else(PoisonError::into_inner);
        migrations.topics.get(topic).map(|(_, at)| *at)
    }

    pub(crate) fn note_topic_change(&self, chain: ChainIndex, now: Now) {
        self.topic_changes.lock().unwrap_or_else(PoisonError::into_inner).insert(chain, now);
    }

    /// The topology of a chain has the topics that a broker has just listed. Brokers have had time to learn of older changes.
    pub(crate) fn confirm_topics(&self, chain: ChainIndex, now: Now) {
        let grace = limits::MESH_TOPIC_CHANGE.saturating_sub(limits::ALL_TOPICS_INTERVAL);
        self.topic_changes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|of, at| *of != chain || now < *at + grace);
    }

    /// Whether the polled topology of a chain may lack such a change.
    pub(crate) fn has_topic_change(&self, chain: ChainIndex, now: Now) -> bool {
        let changes = self.topic_changes.lock().unwrap_or_else(PoisonError::into_inner);
        changes.get(&chain).is_some_and(|at| now < *at + limits::MESH_TOPIC_CHANGE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_placements_do_not_make_a_migration_forgotten() {
        let placement = r#"{"on":1,"before":0,"origin":0,"moves":1,"epoch_shift":0,"holders":{}}"#;
        let topics = [("orders".into(), serde_json::from_str(placement).expect("a placement"))].into();
        let state = MeshState::default();
        state.note_placements(&Arc::new(Placements { topics, ..Placements::default() }), Now::ZERO);

        state.note_placements(&Arc::default(), Now::ZERO);
        assert!(state.has_just_migrated("orders", Now::ZERO));

        state.note_placements(&Arc::default(), Now::ZERO + limits::ARRIVAL * 2);
        assert_eq!(state.migrated_at("orders"), None);
    }
}

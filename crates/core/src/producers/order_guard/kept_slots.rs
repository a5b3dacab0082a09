//! The order guard in a fleet, where it sees only the batches of its own instance.
//!
//! A producer has one connection for each slot, and each may lead to another instance. So after a switch every partition keeps the slot that
//! it had before, for as long as batches are followed: failed batches are retried on the connection on which they failed.
//!
//! A leader election within a cluster still moves a partition, and the retry may pass another instance. This guard must then not wait for it.

use super::{OrderGuard, WATCH};
use crate::{Now, cluster::topology::Topology, fleet::facts::Journal};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// By topic that has migrated to the chain: the slot of each partition, if it had one, and until when it stays.
pub(crate) type MigratedSlots = BTreeMap<Arc<str>, (Arc<[Option<i32>]>, Now)>;

#[derive(Debug, Default)]
pub(super) struct KeptSlots {
    /// The topology whose leaders determine the slots of partitions, and until when.
    switched: Option<(Arc<Topology>, Now)>,
    migrated: Arc<MigratedSlots>,
}

impl OrderGuard {
    /// Other instances serve the same producers.
    pub fn share(&self, journal: Arc<Journal>) {
        self.table.lock().unwrap_or_else(PoisonError::into_inner).inquiries.journal = Some(journal);
        self.fleet.get_or_init(Mutex::default);
    }

    /// Whether other instances serve the same producers.
    pub fn is_shared(&self) -> bool {
        self.fleet.get().is_some()
    }

    fn kept(&self) -> Option<MutexGuard<'_, KeptSlots>> {
        self.fleet.get().map(|kept| kept.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Producers leave the cluster with this topology. Slots that are still kept from an earlier switch or a migration stay.
    pub fn keep_slots(&self, left: Arc<Topology>, now: Now) {
        if let Some(mut kept) = self.kept() {
            kept.switched.get_or_insert((left, now)).1 = now + WATCH;
            Arc::make_mut(&mut kept.migrated).values_mut().for_each(|(_, until)| *until = now + WATCH);
        }
    }

    /// Gives partitions the slots of their real leaders, if it is time for that.
    pub fn release_slots(&self, now: Now) {
        if let Some(mut kept) = self.kept() {
            kept.switched.take_if(|(_, until)| *until <= now);
            if kept.migrated.values().any(|(_, until)| *until <= now) {
                Arc::make_mut(&mut kept.migrated).retain(|_, (_, until)| now < *until);
            }
        }
    }

    /// The topology whose leaders determine the slots of partitions; `None`: that of the active cluster.
    pub fn kept_slots(&self) -> Option<Arc<Topology>> {
        self.kept()?.switched.as_ref().map(|(topology, _)| topology.clone())
    }

    /// A topic arrives whose partitions had these slots.
    pub(crate) fn keep_migrated_slots(&self, topic: Arc<str>, slots: Arc<[Option<i32>]>, now: Now) {
        if let Some(mut kept) = self.kept() {
            Arc::make_mut(&mut kept.migrated).insert(topic, (slots, now + WATCH));
        }
    }

    /// `None`: no migrated topic keeps its slots.
    pub(crate) fn migrated_slots(&self) -> Option<Arc<MigratedSlots>> {
        Some(self.kept()?.migrated.clone()).filter(|all| !all.is_empty())
    }
}

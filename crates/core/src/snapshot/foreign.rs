//! What a chain needs of the migrated topics among its logs: their placements, and the clusters of other chains that have spans of them.

use super::Term;
use crate::{
    cluster::Cluster,
    log::{
        ClusterId,
        migration::{Offsets, Placement, Placements},
    },
};
use std::sync::Arc;
use uuid::Uuid;

/// The part of a chain in the migrations of its virtual cluster.
#[derive(Debug, Default)]
pub struct Holder {
    pub(super) placements: Arc<Placements>,
    /// The cluster that stands for the chain in the placements.
    pub id: ClusterId,
    /// How the chain's clusters relate.
    pub offsets: Offsets,
    /// The clusters of the other chains.
    pub foreign: Vec<Foreign>,
}

/// A cluster that a chain reads, although it belongs to another one.
#[derive(Debug, Clone)]
pub struct Foreign {
    /// Its [foreign](ClusterId::foreign) number.
    pub id: ClusterId,
    /// It serves no produces. With identical offsets it is on the active cluster of its chain.
    pub term: Term,
    /// Whether its own chain sends readers there.
    pub is_reachable: bool,
    /// How the clusters of its own chain relate.
    pub offsets: Offsets,
}

impl Holder {
    /// Whether the chain keeps its records of a topic on a shared cluster apart from those of the present chain.
    pub fn has_alias(&self, topic: &str, cluster: &str) -> bool {
        self.placements.alias(topic, self.id, cluster).is_some()
    }

    /// The placement of a topic that is on the chain, or has left it and is not retired.
    pub fn get(&self, topic: &str) -> Option<&Placement> {
        self.placements.topics.get(topic).filter(|placement| placement.holders.contains_key(&self.id))
    }

    /// Whether the chains have one log.
    pub fn has_one_log(&self) -> bool {
        self.placements.has_one_log
    }

    /// Whether a topic has left the chain with a copy, so that nobody reads its records here.
    pub fn has_original(&self, topic: &str) -> bool {
        self.get(topic).is_some_and(|of| of.on != self.id) && self.placements.originals.of(topic).is_some()
    }

    /// Whether the chain has handed a shared cluster over to another chain of a topic.
    pub fn has_handed_over(&self, topic: &str, cluster: &str) -> bool {
        self.placements.alias(topic, self.id, cluster).is_some()
    }

    /// The topics that [`Holder::get`] knows.
    pub fn topics(&self) -> impl Iterator<Item = (&Arc<str>, &Placement)> {
        self.placements.topics_of(self.id)
    }

    /// Whether one of the chain's clusters has another topic of this name than the placement refers to. That has the id on the active one, or
    /// just after a switch on the one before.
    pub fn is_replaced(&self, topic: &str, on: &Cluster) -> bool {
        let placement = self.get(topic).filter(|of| self.placements.id_read_on(of, self.id) == on.name);
        placement.is_some_and(|of| {
            on.topology.load().topics.get(topic).is_some_and(|found| of.is_replaced(self.id, found.id))
        })
    }

    /// A cluster of another chain.
    pub fn foreign(&self, cluster: ClusterId) -> Option<&Foreign> {
        self.foreign.iter().find(|of| of.id == cluster)
    }

    /// Whether other clusters may have records of this one's spans that it lacks itself.
    pub fn has_replicas(&self, cluster: ClusterId) -> bool {
        self.foreign(cluster).map_or(self.offsets, |of| of.offsets) == Offsets::Identical
    }
}

impl Term {
    /// The term in which other chains read a cluster. It is above every generation, and the same in all snapshots, so connections outlast them.
    /// Each alias has its own, because answers are matched with spans by their term.
    pub(super) fn foreign(cluster: &Arc<Cluster>, id: ClusterId) -> Self {
        let (hash, _) = Uuid::new_v5(&Uuid::NAMESPACE_OID, cluster.name.as_bytes()).as_u64_pair();
        Self { cluster: cluster.clone(), since: 1 << 63 | (hash >> 2 ^ u64::from(id.0)), ..Self::default() }
    }
}

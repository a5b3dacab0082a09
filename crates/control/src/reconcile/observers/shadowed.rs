//! Topics that exist on the clusters of two chains of a mesh. The route decides which one clients see, and the status names the other.

use super::super::{reconciler::Reconciler, virtual_cluster::VirtualCluster};
use pointsman_core::{
    cluster::topology::Topology,
    log::migration::Placements,
    observe::status::{ShadowedTopic, ShadowedTopics},
    routes::Routes,
};
use std::sync::Arc;

/// Number of topics that the status names.
const NAMED: usize = 100;

/// What the comparison needs. It runs outside of the reconcile loop.
pub(super) struct Shadows {
    routes: Arc<Routes>,
    placements: Arc<Placements>,
    /// By chain.
    chains: Vec<Option<Served>>,
}

struct Served {
    /// The cluster that is active or was last, and its topics.
    cluster: Arc<str>,
    topology: Arc<Topology>,
    /// All clusters of the chain.
    chain: Vec<Arc<str>>,
}

impl Shadows {
    pub(super) fn of(of: &VirtualCluster, reconciler: &Reconciler) -> Option<Self> {
        let chains = reconciler.chains.iter().filter(|chain| chain.is_of(&of.config.name)).map(|chain| {
            let name = chain.machine.last().filter(|name| chain.clusters.contains(name))?;
            let topology =
                reconciler.clusters.iter().find(|c| c.config.name == *name)?.shared.topology.load();
            Some(Served { cluster: name.clone(), topology, chain: chain.clusters.clone() })
        });
        Some(Self { routes: of.routes.clone()?, placements: of.placements.clone(), chains: chains.collect() })
    }

    pub(super) fn find(self) -> ShadowedTopics {
        let mut topics = Vec::new();
        for Served { cluster, topology, .. } in self.chains.iter().flatten() {
            for topic in topology
                .topics
                .keys()
                .filter(|topic| !topic.starts_with("__") && !self.placements.holds(topic, cluster))
            {
                let routed = self.routes.chain_of(topic).and_then(|chain| self.chains.get(chain.0)?.as_ref());
                // A standby of the topic's own chain is meant to have it.
                let routed =
                    routed.filter(|to| !to.chain.contains(cluster) && to.topology.topics.contains_key(topic));
                topics.extend(routed.map(|to| ShadowedTopic {
                    topic: topic.clone(),
                    cluster: cluster.clone(),
                    served_by: to.cluster.clone(),
                }));
            }
        }
        topics.sort();
        topics.dedup();
        let total = topics.len();
        topics.truncate(NAMED);
        ShadowedTopics { total, topics }
    }
}

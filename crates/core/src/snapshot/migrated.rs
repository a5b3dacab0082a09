//! What sessions need of the migrated topics of a mesh.

use super::{Chain, ChainIndex, OneLog, Term};
use crate::{
    migration::{Placement, Placements},
    one_log::{ClusterId, Clusters},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The migrated topics at one moment, and the migration in progress.
#[derive(Debug)]
pub struct Migrated {
    /// Where they are. Shared between snapshots until it changes.
    pub placements: Arc<Placements>,
    /// What a migration waits for.
    pub barrier: Option<Barrier>,
    /// Their logs.
    pub one_log: Arc<OneLog>,
    /// A chain that has only these logs, for the translations of `rules::numbers`.
    pub(crate) chain: Chain,
    chains: BTreeMap<ClusterId, ChainIndex>,
}

/// Requests that a connection has to complete before it passes the fence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Barrier {
    /// Fetches to this chain from before the last migration. If a topic returns there, they would take new records for those of its old span.
    Fetches(ChainIndex),
    /// Produces in flight. Further ones for these topics, which leave this chain, are held.
    Produces(ChainIndex, Arc<BTreeSet<Arc<str>>>),
}

impl Migrated {
    /// `None`: sessions have nothing to do.
    pub fn new(placements: &Arc<Placements>, barrier: Option<Barrier>, of: &[Chain]) -> Option<Arc<Self>> {
        if placements.is_empty() && barrier.is_none() {
            return None;
        }
        let (mut chains, mut terms) = (BTreeMap::new(), Vec::new());
        for (id, name) in &placements.clusters {
            if let Some(at) =
                of.iter().position(|chain| matches!(&chain.clusters[..], [only] if only.name == *name))
            {
                chains.insert(*id, ChainIndex(at));
                terms.push((
                    *id,
                    Term { cluster: of[at].clusters[0].clone(), since: id.0.into(), ..Term::default() },
                ));
            }
        }
        // All count as live: readers wait for a cluster that is down, and pass over nothing.
        let all = placements.clusters.keys().copied().chain([ClusterId::RETIRED]);
        let clusters = Clusters::new(ClusterId::RETIRED, all);
        let one_log =
            Arc::new(OneLog { clusters, logs: placements.logs.clone(), terms, ..OneLog::default() });
        let chain = Chain { one_log: Some(one_log.clone()), ..Chain::default() };
        Some(Arc::new(Self { placements: placements.clone(), barrier, one_log, chain, chains }))
    }

    /// Where a topic is, if it was migrated.
    pub fn get(&self, topic: &str) -> Option<&Placement> {
        self.placements.topics.get(topic)
    }

    /// The logs, with the present cluster of a migrated topic as their home.
    pub fn logs_of(&self, topic: &str) -> Option<OneLog> {
        let mut logs = OneLog::clone(&self.one_log);
        logs.clusters.home = self.get(topic)?.on;
        Some(logs)
    }

    /// The chain that consists of a cluster.
    pub fn chain_of(&self, cluster: ClusterId) -> Option<ChainIndex> {
        self.chains.get(&cluster).copied()
    }

    pub(crate) fn cluster_of(&self, chain: ChainIndex) -> Option<ClusterId> {
        self.chains.iter().find(|(_, of)| **of == chain).map(|(cluster, _)| *cluster)
    }

    /// Whether produces for a topic wait.
    pub(crate) fn holds(&self, topic: &str) -> bool {
        matches!(&self.barrier, Some(Barrier::Produces(_, topics)) if topics.contains(topic))
    }

    /// Whether a cluster has the topic that its spans refer to; `None`: it is not known to have any of this name.
    pub(crate) fn is_intact(&self, topic: &str, cluster: ClusterId) -> Option<bool> {
        let id = self.one_log.term(cluster)?.cluster.topology.load().topics.get(topic)?.id;
        Some(!self.get(topic)?.is_replaced(cluster, id))
    }
}

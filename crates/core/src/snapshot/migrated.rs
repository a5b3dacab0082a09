//! What sessions need of the migrated topics of a mesh.

use super::{Chain, ChainIndex, OneLog, Term};
use crate::{
    cluster::Cluster,
    log::{
        ClusterId, Clusters, Log, Logs, Span,
        migration::{Committed, Placement, Placements, chain_named},
    },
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
    /// Their logs, as readers see them: dropped spans are on no cluster.
    pub one_log: Arc<OneLog>,
    /// A chain that has only these logs, for the translations of `rules::numbers`.
    pub(crate) chain: Chain,
    chains: BTreeMap<ClusterId, ChainIndex>,
    /// For chains with a standby that has identical offsets, the clusters that a request can reach: the active one, or any during a switch.
    reachable: BTreeMap<ClusterId, Vec<Arc<Cluster>>>,
}

/// Requests that a connection has to complete before it passes the fence.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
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
        let mut chains: BTreeMap<ClusterId, ChainIndex> = BTreeMap::new();
        let (mut terms, mut reachable, mut inner) = (Vec::new(), BTreeMap::new(), Vec::new());
        // Holders come first: a retired cluster may have become the standby of one.
        for id in placements.holders().into_iter().chain(placements.clusters.keys().copied()) {
            let found = Self::chain_named(&placements.name(id), of);
            let Some(at) = found.filter(|at| chains.values().all(|taken| taken != at)) else { continue };
            let Chain { active, last, clusters, one_log, .. } = &of[at.0];
            let cluster = active.as_ref().or(last.as_ref()).map_or(&clusters[0], |term| &term.cluster);
            chains.insert(id, at);
            terms.push((id, Term { cluster: cluster.clone(), since: id.0.into(), ..Term::default() }));
            if let Some(one_log) = one_log {
                inner.push((id, one_log.clone()));
            } else if clusters.len() > 1 {
                reachable.insert(id, if active.is_some() { vec![cluster.clone()] } else { clusters.clone() });
            }
        }
        // All count as live: readers wait for a cluster that is down, and pass over nothing.
        let all = placements.clusters.keys().copied().chain([ClusterId::RETIRED]);
        let clusters = Clusters::new(ClusterId::RETIRED, all);
        let one_log = Arc::new(OneLog {
            clusters,
            logs: placements.readable_logs(),
            terms,
            inner,
            ..OneLog::default()
        });
        let chain = Chain { one_log: Some(one_log.clone()), ..Chain::default() };
        Some(Arc::new(Self { placements: placements.clone(), barrier, one_log, chain, chains, reachable }))
    }

    /// The chain that a cluster stands for in placements.
    pub fn chain_named(name: &str, of: &[Chain]) -> Option<ChainIndex> {
        let names = |chain: &Chain| chain.clusters.iter().map(|cluster| cluster.name.clone()).collect();
        let chains: Vec<Vec<Arc<str>>> = of.iter().map(names).collect();
        let keeps_positions = of.iter().all(|chain| chain.replication.keeps_offsets())
            || of.iter().any(|chain| chain.one_log.is_some());
        chain_named(name, &chains, keeps_positions).map(ChainIndex)
    }

    /// Where a topic is, if it was migrated.
    pub fn get(&self, topic: &str) -> Option<&Placement> {
        self.placements.topics.get(topic)
    }

    /// The logs of a migrated topic in the offsets of clusters, with the one that gets its records as their home.
    pub fn logs_of(&self, topic: &str) -> Option<OneLog> {
        let (on, outer) = (self.get(topic)?.on, &*self.one_log);
        let mut terms = outer.terms.clone();
        let mut live: Vec<ClusterId> = outer.clusters.live().collect();
        // The clusters of all chains get numbers above those of the chains.
        let mut ids: BTreeMap<(ClusterId, ClusterId), ClusterId> = BTreeMap::new();
        let first = self.placements.clusters.keys().last().map_or(0, |id| id.0 + 1);
        for (chain, inner) in outer.inner.iter().filter(|(chain, _)| self.logs_on(*chain, topic).is_some()) {
            terms.retain(|(id, _)| id != chain);
            for (cluster, term) in &inner.terms {
                let id = ClusterId(first.checked_add(u16::try_from(ids.len()).ok()?)?);
                ids.insert((*chain, *cluster), id);
                terms.push((id, term.clone()));
                live.extend(inner.clusters.is_live(*cluster).then_some(id));
            }
        }
        let id = |chain, cluster| ids.get(&(chain, cluster)).copied().unwrap_or(ClusterId::RETIRED);
        let flattened = |partition: i32| {
            let added = || outer.inner_log(on, topic, partition).map(|_| Log::new(on));
            outer.logs.get(topic, partition).cloned().or_else(added)?.flattened(|chain| {
                let inner = self.logs_on(chain, topic)?;
                let log = inner.logs.get(topic, partition).cloned();
                let log = log.unwrap_or_else(|| Log::new(inner.clusters.home));
                Some(
                    log.spans()
                        .iter()
                        .map(|span| Span { cluster: id(chain, span.cluster), ..*span })
                        .collect(),
                )
            })
        };
        let mut logs = Logs::default();
        logs.set(topic.into(), (0..).map_while(flattened).collect());
        let home = self.logs_on(on, topic).map_or(on, |inner| id(on, inner.clusters.home));
        Some(OneLog { clusters: Clusters::new(home, live), logs, terms, ..OneLog::default() })
    }

    /// The logs of the chain that a cluster stands for, if a topic has some there.
    pub fn logs_on(&self, cluster: ClusterId, topic: &str) -> Option<&OneLog> {
        self.one_log.inner_log(cluster, topic, 0).map(|(inner, _)| inner)
    }

    /// The meaning of what a chain answers to OffsetFetch. `None`: nothing, or a commit that did not pass Pointsman.
    pub fn committed<'a>(
        &self,
        (topic, partition): (&str, i32),
        cluster: ClusterId,
        offset: i64,
        metadata: &'a str,
    ) -> Option<Committed<'a>> {
        if self.logs_on(cluster, topic).is_some() {
            let start = self.one_log.start(cluster, topic, partition);
            self.placements.committed_on_log((topic, partition), cluster, (offset, start), metadata)
        } else if self.has_standby(cluster) {
            self.placements.committed_after_switch((topic, partition), cluster, offset, metadata)
        } else {
            self.get(topic)?.committed(cluster, offset, metadata)
        }
    }

    /// The chain that a cluster stands for.
    pub fn chain_of(&self, cluster: ClusterId) -> Option<ChainIndex> {
        self.chains.get(&cluster).copied()
    }

    /// The cluster that stands for a chain.
    pub fn cluster_of(&self, chain: ChainIndex) -> Option<ClusterId> {
        self.chains.iter().find(|(_, of)| **of == chain).map(|(cluster, _)| *cluster)
    }

    /// Whether the chain that a cluster stands for has a standby with identical offsets.
    pub fn has_standby(&self, cluster: ClusterId) -> bool {
        self.reachable.contains_key(&cluster)
    }

    /// Whether the chain that a cluster stands for may have records that its active cluster lacks.
    pub(crate) fn has_other_clusters(&self, cluster: ClusterId) -> bool {
        let mut inner = self.one_log.inner.iter();
        self.has_standby(cluster) || inner.any(|(id, inner)| *id == cluster && !inner.logs.is_empty())
    }

    /// Whether a standby has taken over that ends before the open span of a partition. A new record would get the offset of an old one.
    pub(crate) fn is_behind(&self, topic: &str, partition: i32) -> bool {
        let Some(open) = self.placements.logs.get(topic, partition).map(Log::open) else { return false };
        let mut clusters = self.reachable.get(&open.cluster).into_iter().flatten();
        open.real > 0 && clusters.any(|cluster| cluster.ends.end(topic, partition).unwrap_or(0) < open.real)
    }

    /// Whether produces for a topic wait.
    pub(crate) fn holds(&self, topic: &str) -> bool {
        matches!(&self.barrier, Some(Barrier::Produces(_, topics)) if topics.contains(topic))
    }

    /// Whether a cluster has the topic that its spans refer to; `None`: it is not known to have any of this name.
    pub(crate) fn is_intact(&self, topic: &str, cluster: ClusterId) -> Option<bool> {
        if let Some(inner) = self.logs_on(cluster, topic).filter(|inner| inner.is_sealed(topic)) {
            let mut clusters = inner.terms.iter().map(|(id, _)| *id);
            return Some(!clusters.any(|id| inner.is_replaced(id, topic) && inner.holds(id, topic)));
        }
        let (placement, active) = (self.get(topic)?, &self.one_log.term(cluster)?.cluster);
        let id = active.topology.load().topics.get(topic)?.id;
        // Just after a switch the id is still that on the cluster before.
        Some(
            !placement.is_replaced(cluster, id)
                || self.placements.id_read_on(placement, cluster) != active.name,
        )
    }
}

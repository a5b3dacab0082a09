//! What sessions need of the migrated topics of a mesh.

use super::{
    Chain, ChainIndex, OneLog, Term,
    foreign::{Foreign, Holder},
};
use crate::{
    cluster::Cluster,
    config::{ChainConfig, Replication},
    log::{
        ClusterId, Clusters,
        migration::{Offsets, Placement, Placements, chain_named, is_of_chain},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The migrated topics at one moment, and the migration in progress.
#[derive(Debug, Clone)]
pub struct Migrated {
    /// Where they are. Shared between snapshots until it changes.
    pub placements: Arc<Placements>,
    /// What a migration waits for.
    pub barrier: Option<Barrier>,
    /// A list of a group's commits also needs the standbys that have only copies. One that was active may have a newer commit.
    pub awaits_copies: bool,
    chains: BTreeMap<ClusterId, ChainIndex>,
    /// The chains of the holders, each with its logs.
    holders: BTreeMap<ClusterId, Chain>,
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
    /// Gives the chains `of` a snapshot what they need to read the logs of these topics. `None`: sessions have nothing to do.
    pub fn new(
        placements: &Arc<Placements>,
        barrier: Option<Barrier>,
        of: &mut [Chain],
    ) -> Option<Arc<Self>> {
        if placements.is_empty() && barrier.is_none() {
            return None;
        }
        let (mut chains, ids) = (BTreeMap::new(), placements.holders());
        // Holders come first: a retired cluster may have become the standby of one.
        for id in ids.iter().chain(placements.clusters.keys()) {
            let found = Self::chain_named(&placements.name(*id), of);
            chains.extend(found.filter(|at| chains.values().all(|taken| taken != at)).map(|at| (*id, at)));
        }
        let held: Vec<(ClusterId, ChainIndex)> =
            ids.iter().filter_map(|id| Some((*id, *chains.get(id)?))).collect();
        let shared: Vec<_> =
            held.iter().map(|(id, at)| (*id, of[at.0].as_foreign(placements, *id))).collect();
        let mut holders = BTreeMap::new();
        for (id, at) in held {
            let chain = &mut of[at.0];
            // With MirrorMaker a chain reaches its own standbys only in this way.
            let others =
                shared.iter().filter(|(holder, _)| *holder != id || chain.offsets() == Offsets::Mirrored);
            let mut foreign: Vec<Foreign> = others.flat_map(|(_, all)| all.clone()).collect();
            foreign.sort_by_key(|of| (of.id, !of.is_reachable));
            foreign.dedup_by_key(|of| of.id);
            chain.hold(Holder { placements: placements.clone(), id, offsets: chain.offsets(), foreign });
            holders.insert(id, chain.clone());
        }
        Some(Arc::new(Self {
            placements: placements.clone(),
            barrier,
            awaits_copies: false,
            chains,
            holders,
        }))
    }

    /// The chain of a holder, and its logs.
    pub fn holder(&self, holder: ClusterId) -> Option<(&Chain, &OneLog)> {
        let chain = self.holders.get(&holder)?;
        Some((chain, chain.logs()?))
    }

    /// Where the spans of a topic that name this cluster of the placements are read: the logs of its chain, its number there, and the cluster.
    pub fn place(&self, topic: &str, cluster: ClusterId) -> Option<(&OneLog, ClusterId, &Arc<Cluster>)> {
        let (chain, logs) = self.holder(self.get(topic)?.holder_of(cluster))?;
        let own = if chain.one_log.is_some() { logs.named(&self.placements.name(cluster))? } else { ACTIVE };
        Some((logs, own, &logs.term(own)?.cluster))
    }

    /// The chain that a cluster stands for in placements.
    pub fn chain_named(name: &str, of: &[Chain]) -> Option<ChainIndex> {
        let names = |chain: &Chain| chain.clusters.iter().map(|cluster| cluster.name.clone()).collect();
        let chains: Vec<_> =
            of.iter().map(|chain| ChainConfig { name: chain.name.clone(), clusters: names(chain) }).collect();
        let keeps_positions = of.iter().all(|chain| chain.replication.keeps_offsets())
            || of.iter().any(|chain| chain.one_log.is_some());
        chain_named(name, &chains, keeps_positions).map(ChainIndex)
    }

    /// Where a topic is, if it was migrated.
    pub fn get(&self, topic: &str) -> Option<&Placement> {
        self.placements.topics.get(topic)
    }

    /// The chain that a cluster stands for.
    pub fn chain_of(&self, cluster: ClusterId) -> Option<ChainIndex> {
        self.chains.get(&cluster).copied()
    }

    /// The cluster that stands for a chain.
    pub fn cluster_of(&self, chain: ChainIndex) -> Option<ClusterId> {
        self.chains.iter().find(|(_, of)| **of == chain).map(|(cluster, _)| *cluster)
    }

    /// Whether produces for a topic wait.
    pub(crate) fn holds(&self, topic: &str) -> bool {
        matches!(&self.barrier, Some(Barrier::Produces(_, topics)) if topics.contains(topic))
    }

    /// Whether a cluster of the placements has another topic of this name than its spans refer to.
    pub fn is_replaced(&self, topic: &str, cluster: ClusterId) -> bool {
        self.place(topic, cluster).is_some_and(|(logs, own, on)| {
            logs.is_replaced(own, topic) || logs.migrated.is_replaced(topic, on)
        })
    }
}

/// The number that a chain without one log has for its active cluster, whichever that is.
const ACTIVE: ClusterId = ClusterId(0);

impl Chain {
    /// Whether a holder names it, or one of its clusters.
    pub fn has(&self, holder: &str) -> bool {
        is_of_chain(holder, &self.name, self.clusters.iter().map(|cluster| &cluster.name))
    }

    /// Whether Pointsman copies a topic to its standbys.
    pub fn copies(&self, topic: &str) -> bool {
        self.replication == Replication::Asynchronous && !self.copy.excludes(topic)
    }

    fn offsets(&self) -> Offsets {
        match (self.clusters.len(), &self.one_log) {
            _ if self.replication == Replication::MirrorMaker2 => Offsets::Mirrored,
            (..=1, _) => Offsets::Single,
            (_, Some(_)) => Offsets::Independent,
            (_, None) => Offsets::Identical,
        }
    }

    /// The term that serves, or did last.
    fn newest_term(&self) -> Term {
        let first = || Term { cluster: self.clusters[0].clone(), ..Term::default() };
        self.active.as_ref().or(self.last.as_ref()).cloned().unwrap_or_else(first)
    }

    /// Its clusters as the other chains read them.
    fn as_foreign(&self, placements: &Placements, holder: ClusterId) -> Vec<Foreign> {
        let foreign = |id: ClusterId, cluster, is_live: bool| Foreign {
            id: id.foreign(),
            term: Term::foreign(cluster, id),
            is_reachable: is_live && self.is_live(),
            offsets: self.offsets(),
        };
        let newest = self.newest_term();
        let Some(logs) = &self.one_log else { return vec![foreign(holder, &newest.cluster, true)] };
        let own = placements.clusters.iter().filter_map(|(id, name)| Some((*id, logs.named(name)?)));
        let is_read = |own| logs.clusters.is_live(own) || logs.readable.contains(&own);
        own.filter_map(|(id, own)| Some(foreign(id, &logs.term(own)?.cluster, is_read(own)))).collect()
    }

    /// A chain with one log has borrowed the logs already, because its switches change them.
    fn hold(&mut self, holder: Holder) {
        if let Some(logs) = &mut self.one_log {
            Arc::make_mut(logs).migrated = Arc::new(holder);
            return;
        }
        self.migrated_logs = Some(Arc::new(OneLog {
            clusters: Clusters::new(ACTIVE, [ACTIVE]),
            logs: holder.placements.lend(holder.id, |_| ACTIVE),
            terms: vec![(ACTIVE, self.newest_term())],
            migrated: Arc::new(holder),
            ..OneLog::default()
        }));
    }
}

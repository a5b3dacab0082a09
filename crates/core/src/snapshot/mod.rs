//! The immutable view of everything that decides, shared by all parts of the process.
//!
//! The control plane publishes a new [`Snapshot`] for each change; the data plane reads the newest one and never
//! changes it. What grows by observation alone (leaders, coordinators, topic ids) sits in cells that snapshots share.

mod arrivals;
mod commit_copies;
mod copied_ids;
mod foreign;
mod migrated;
mod one_log;
pub mod passthrough;
mod resumed;
mod side;
pub mod topic_ids;
pub(crate) mod topic_lists;
mod zones;

pub use crate::routes::ChainIndex;
pub use foreign::{Foreign, Holder};
pub use migrated::{Barrier, Migrated};
pub use one_log::OneLog;
pub use side::Side;

use crate::{
    access::{acl::AclsCell, auth::login::RealmCell},
    cluster::{
        Cluster,
        api_versions::ApiVersions,
        topology::{Slots, Topology},
    },
    config::{Address, CopyConfig, Positions, ProduceConfig, Replication},
    failover::{Readers, SwitchPoint},
    groups::{Groups, cross_chain::MeshState, members::Members},
    producers::{commits::Commits, openings::Openings, order_guard::OrderGuard, producer_ids::ProducerIds},
    routes::Routes,
    snapshot::{passthrough::View, topic_ids::TopicIds, topic_lists::TopicLists},
};
use std::sync::{Arc, OnceLock};

/// Everything that decides, at one moment.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// Number of this snapshot; it only grows, over restarts too. A decision of an older generation is void.
    pub generation: u64,
    /// All clusters of the configuration.
    pub clusters: Vec<Arc<Cluster>>,
    /// All virtual clusters of the configuration.
    pub virtual_clusters: Vec<Arc<VirtualCluster>>,
}

impl Snapshot {
    /// The virtual cluster of that name.
    pub fn virtual_cluster(&self, name: &str) -> Option<&Arc<VirtualCluster>> {
        self.virtual_clusters.iter().find(|v| &*v.name == name)
    }
}

/// What clients see.
#[derive(Debug)]
pub struct VirtualCluster {
    /// Name in the configuration.
    pub name: Arc<str>,
    /// The cluster id that clients see: stable, derived from the name.
    pub cluster_id: Arc<str>,
    /// Advertised address of each slot; the index is the node id that clients see.
    pub slots: Arc<[Address]>,
    /// Whether all slots share one port: the slot a client means is then unknown.
    pub shared_port: bool,
    /// The chains that serve it, the [home chain](Self::home) first.
    pub chains: Vec<Chain>,
    /// Which chain has a topic; `None`: there is one chain, and it has all topics.
    pub routes: Option<Arc<Routes>>,
    /// What ApiVersions offers.
    pub api_versions: Arc<ApiVersions>,
    /// Virtual topic ids. Shared between snapshots.
    pub topic_ids: Arc<TopicIds>,
    /// In passthrough mode: where each slot leads.
    pub passthrough: Option<View>,
    /// Whom it lets in; `None`: everybody. Shared between snapshots.
    pub realm: Option<Arc<RealmCell>>,
    /// What clients may do; `None`: everything. Shared between snapshots.
    pub acls: Option<Arc<AclsCell>>,
    /// What a session with one of the chains sees, where there are routes.
    pub branches: Branches,
}

impl VirtualCluster {
    /// A chain.
    pub fn chain(&self, index: ChainIndex) -> &Chain {
        &self.chains[index.0]
    }

    /// The chain of everything that belongs to no topic: groups, transactions, metadata, administration.
    pub fn home(&self) -> &Chain {
        self.chain(ChainIndex::HOME)
    }

    /// The chain that has a topic; `None`: no route names it, so it does not exist for clients.
    pub fn chain_of(&self, topic: &str) -> Option<ChainIndex> {
        self.routes.as_ref().map_or(Some(ChainIndex::HOME), |routes| routes.chain_of(topic))
    }

    /// A number that stays the same while the offsets that consumers see of a topic keep their meaning. `None`: no cluster serves them.
    pub fn offset_space(&self, topic: &str) -> Option<u64> {
        let chain = self.chain(self.chain_of(topic)?);
        if chain.one_log.is_some() || chain.replication.keeps_offsets() {
            return Some(u64::MAX);
        }
        chain.serving(Side::Consume).map(|term| term.since)
    }

    /// Its migrated topics, if it has any or a migration is in progress.
    pub fn migrated(&self) -> Option<&Arc<Migrated>> {
        self.branches.migrated.as_ref()
    }

    /// Whether no topic was migrated between two snapshots.
    pub fn has_placements_of(&self, other: &Self) -> bool {
        let [own, other] =
            [self, other].map(|of| of.migrated().map(|all| &all.placements).filter(|all| !all.is_empty()));
        own.map(Arc::as_ptr) == other.map(Arc::as_ptr)
    }

    /// A leader epoch of a topic's chain, as clients see it.
    pub(crate) fn shifted_epoch(&self, topic: &str, epoch: i32) -> i32 {
        let placement = self.migrated().and_then(|all| all.get(topic)).filter(|_| epoch >= 0);
        placement.map_or(epoch, |placement| epoch.saturating_add(placement.epoch_shift))
    }

    /// A copy that needs no login and restricts nothing, for requests of Pointsman itself.
    #[must_use]
    pub fn unrestricted(&self) -> Self {
        Self {
            name: self.name.clone(),
            cluster_id: self.cluster_id.clone(),
            slots: self.slots.clone(),
            shared_port: self.shared_port,
            chains: self.chains.clone(),
            routes: self.routes.clone(),
            api_versions: self.api_versions.clone(),
            topic_ids: self.topic_ids.clone(),
            passthrough: None,
            realm: None,
            acls: None,
            branches: Branches::new(self.branches.state.clone())
                .with_migrated(self.branches.migrated.clone()),
        }
    }

    /// Whether a topic is known on the cluster that its route leads to.
    pub(crate) fn has_topic(&self, topic: &str) -> bool {
        let term = self.chain_of(topic).and_then(|chain| self.chain(chain).last.as_ref());
        term.is_some_and(|term| term.cluster.topology.load().topics.contains_key(topic))
    }

    /// The cluster that serves another chain, or did last. Only a [branch](Self::branch) knows it.
    pub(crate) fn cluster_of_other(&self, chain: usize) -> Option<&Arc<Cluster>> {
        self.branches.clusters.get(chain).filter(|_| chain != self.branches.chain)?.as_ref()
    }

    /// A chain for a request that any can serve: the preferred one, unless only others have a cluster.
    pub(crate) fn live_or_other(&self, preferred: ChainIndex) -> ChainIndex {
        let mut chains = std::iter::once(preferred).chain((0..self.chains.len()).map(ChainIndex));
        chains.find(|chain| self.chain(*chain).is_live()).unwrap_or(preferred)
    }

    /// The slots, as they are dealt to the brokers of the home chain.
    pub fn slots_of_chain(&self) -> Slots {
        let (chain, chains) = (self.branches.chain, self.chains.len().max(self.branches.chains));
        Slots { count: self.slots.len(), chain, chains }
    }

    /// The slots and the topology of every chain, as a [branch](Self::branch) sees them.
    pub fn topologies(&self) -> Vec<(Slots, Arc<Topology>)> {
        let clusters = self.branches.clusters.iter().enumerate();
        let known = |(chain, cluster): (usize, &Option<Arc<Cluster>>)| {
            let slots = Slots { count: self.slots.len(), chain, chains: self.branches.chains };
            Some((slots, cluster.as_ref()?.topology.load()))
        };
        clusters.filter_map(known).collect()
    }

    /// The generation of the last switch that took the consumers of another chain to a cluster with other offsets; 0: none did. `group`: only
    /// chains whose topics it reads count. Only a [branch](Self::branch) knows of others.
    pub(crate) fn moved_elsewhere(&self, group: Option<&str>) -> u64 {
        let reads = |chain: &&Elsewhere| group.is_none_or(|group| chain.groups.knows(group));
        let others = self.branches.elsewhere.iter().filter(|chain| !chain.keeps_positions).filter(reads);
        others.map(|chain| chain.members.last_switch()).max().unwrap_or(0)
    }

    /// Whether a group has members on another chain. Only a [branch](Self::branch) knows of others.
    pub(crate) fn runs_elsewhere(&self, group: &str) -> bool {
        self.branches.elsewhere.iter().any(|chain| chain.members.is_running(group))
    }

    /// Whether members may still be rejoining after a switch of another chain. Only a [branch](Self::branch) knows of others.
    pub(crate) fn has_switched_elsewhere(&self) -> bool {
        let mut others = self.branches.elsewhere.iter();
        others.any(|chain| chain.members.has_just_switched() || chain.groups.has_new_generation())
    }

    /// A copy of this virtual cluster with only one of its chains, which is its home chain. It has no routes, and lets everybody in.
    pub fn branch(&self, chain: ChainIndex) -> &Arc<Self> {
        let branches = self.branches.each.get_or_init(|| {
            let cluster =
                |chain: &Chain| Some(chain.active.as_ref().or(chain.last.as_ref())?.cluster.clone());
            let clusters: Arc<[_]> = self.chains.iter().map(cluster).collect();
            let branch = |(number, chain): (usize, &Chain)| {
                let others = self.chains.iter().enumerate().filter(|(other, _)| *other != number);
                let branches = Branches {
                    chain: number,
                    chains: self.chains.len(),
                    clusters: clusters.clone(),
                    elsewhere: others.map(|(_, other)| other.seen_from_home()).collect(),
                    state: self.branches.state.clone(),
                    migrated: self.branches.migrated.clone(),
                    ..Branches::default()
                };
                let chain = chain.in_mesh(number, self.home());
                Arc::new(Self {
                    name: self.name.clone(),
                    cluster_id: self.cluster_id.clone(),
                    slots: self.slots.clone(),
                    shared_port: self.shared_port,
                    chains: vec![chain],
                    routes: None,
                    api_versions: self.api_versions.clone(),
                    topic_ids: self.topic_ids.clone(),
                    passthrough: None,
                    realm: None,
                    acls: self.acls.clone(),
                    branches,
                })
            };
            self.chains.iter().enumerate().map(branch).collect()
        });
        &branches[chain.0]
    }
}

/// The chains of a virtual cluster, each as a virtual cluster of its own. Made when the first client needs them.
#[derive(Debug, Default)]
pub struct Branches {
    /// The index of a branch's chain, and the number of chains.
    chain: usize,
    chains: usize,
    /// By chain, the cluster that serves or has served last.
    clusters: Arc<[Option<Arc<Cluster>>]>,
    /// The other chains.
    elsewhere: Vec<Elsewhere>,
    each: OnceLock<Vec<Arc<VirtualCluster>>>,
    migrated: Option<Arc<Migrated>>,
    /// `None`: clients of all zones see the same.
    zones: Option<Box<zones::ZoneViews>>,
    pub(crate) topic_lists: TopicLists,
    /// What the mesh remembers. Shared between snapshots.
    pub state: Arc<MeshState>,
}

impl Branches {
    /// The branches of a new snapshot.
    pub fn new(state: Arc<MeshState>) -> Self {
        Self { state, ..Self::default() }
    }

    /// Adds the migrated topics.
    #[must_use]
    pub fn with_migrated(self, migrated: Option<Arc<Migrated>>) -> Self {
        Self { migrated, ..self }
    }
}

/// What members of groups have to know of a chain that they have not joined, but read.
#[derive(Debug)]
struct Elsewhere {
    /// Whether the offsets that consumers hold stay valid at its switches.
    keeps_positions: bool,
    members: Arc<Members>,
    groups: Arc<Groups>,
}

/// Clusters in order of preference. One of them is active.
#[derive(Debug, Clone, Default)]
pub struct Chain {
    /// What the configuration calls it.
    pub name: Arc<str>,
    /// In order of preference.
    pub clusters: Vec<Arc<Cluster>>,
    /// The term on the cluster that serves, or none: fenced during a switch, or no cluster has quorum.
    pub active: Option<Term>,
    /// The newest term, also when it is over. While no cluster serves, Metadata is answered from what is known of this one.
    pub last: Option<Term>,
    /// Without an active cluster: a switch is in progress and another one follows within a moment, so requests wait for it.
    /// Otherwise no cluster is available, and requests are refused at once.
    pub switching: bool,
    /// The active cluster still answers the produces that are in flight, and no other request begins. A planned switch follows.
    pub settling: bool,
    /// What the active cluster demands of Produce requests, if anything.
    pub produce: Option<ProduceConfig>,
    /// Which cluster serves consumers.
    pub consumers: Consumers,
    /// Whether the clusters of the chain hold the same logs.
    pub replication: Replication,
    /// What [`Replication::Asynchronous`] copies.
    pub copy: Arc<CopyConfig>,
    /// Where a group begins on a cluster on which it has committed nothing.
    pub positions: Positions,
    /// With [`Positions::OneLog`]: one log per partition, whichever clusters hold it.
    pub one_log: Option<Arc<OneLog>>,
    /// Otherwise: the logs of its migrated topics. No switch changes them.
    pub migrated_logs: Option<Arc<OneLog>>,
    /// Which groups were seen where. Shared between snapshots.
    pub groups: Arc<Groups>,
    /// Commits of transactions whose outcome may come to be unknown. Shared between snapshots.
    pub commits: Arc<Commits>,
    /// Keeps batches in order over a switch. Shared between snapshots.
    pub order_guard: Arc<OrderGuard>,
    /// The batches that opened empty logs. Shared between snapshots. `None`: the active cluster has no DescribeProducers. Then it
    /// is older than the rule for empty logs, and batches are sent without a look at their log.
    pub openings: Option<Arc<Openings>>,
    /// Who joined which group where. Shared between snapshots.
    pub members: Arc<Members>,
}

/// Which cluster serves fetches and groups.
#[derive(Debug, Clone, Default)]
pub enum Consumers {
    /// The active one.
    #[default]
    Together,
    /// The one that produces have left at a planned move, until its logs are read.
    Stay(Box<Draining>),
    /// None for a moment: they follow when nobody uses the old one any more.
    Wait,
}

/// A cluster that is drained.
#[derive(Debug, Clone)]
pub struct Draining {
    /// The cluster, as it was when it was active.
    pub on: Term,
    /// Whether groups are asked to commit and to join again.
    pub leaving: bool,
    /// How far connections have read. Shared between snapshots.
    pub readers: Arc<Readers>,
}

impl Chain {
    /// The logs that offsets are translated by.
    #[inline]
    pub fn logs(&self) -> Option<&Arc<OneLog>> {
        self.one_log.as_ref().or(self.migrated_logs.as_ref())
    }

    /// Between clusters that hold the same logs: the commit that was seen on another one and has not been copied to that of `term` yet. A log that
    /// was not copied as far ends before it, and what is written there since was not read.
    pub(crate) fn uncopied_commit(
        &self,
        term: &Term,
        (group, topic, partition): (&str, &str, i32),
        copied: i64,
    ) -> Option<i64> {
        let last = self.groups.committed_lately(group, topic, partition, &term.cluster.name, term.since)?;
        let end = term.switch_point.ends.get(topic, partition)?;
        Some(last.min(end)).filter(|offset| *offset > copied)
    }

    /// The term that serves this side.
    pub fn serving(&self, side: Side) -> Option<&Term> {
        match (&self.consumers, side) {
            (Consumers::Stay(draining), Side::Consume) => Some(&draining.on),
            (Consumers::Wait, Side::Consume) => None,
            _ => self.active.as_ref(),
        }
    }

    /// Whether no cluster serves this side, but one will within a moment.
    pub fn waits(&self, side: Side) -> bool {
        match (&self.consumers, side) {
            (Consumers::Wait, Side::Consume) => true,
            _ => self.switching && self.serving(side).is_none(),
        }
    }

    /// Whether a cluster is active, or will be within a moment.
    pub(crate) fn is_live(&self) -> bool {
        self.active.is_some() || self.switching
    }

    /// Whether the offsets that consumers hold stay valid at its switches.
    pub(crate) fn keeps_positions(&self) -> bool {
        self.replication.keeps_offsets() || self.one_log.is_some()
    }

    fn seen_from_home(&self) -> Elsewhere {
        let keeps_positions = self.keeps_positions();
        Elsewhere { keeps_positions, members: self.members.clone(), groups: self.groups.clone() }
    }

    /// This chain as a branch of a mesh sees it. A producer has one state there, whichever chains it writes to.
    fn in_mesh(&self, number: usize, home: &Self) -> Self {
        let marked = |term: &Term| Term { producer_ids: term.producer_ids.on_chain(number), ..term.clone() };
        let consumers = match &self.consumers {
            Consumers::Stay(draining) => {
                Consumers::Stay(Box::new(Draining { on: marked(&draining.on), ..Draining::clone(draining) }))
            }
            other => other.clone(),
        };
        Self {
            active: self.active.as_ref().map(marked),
            last: self.last.as_ref().map(marked),
            consumers,
            commits: home.commits.clone(),
            ..self.clone()
        }
    }

    /// What consumers stay on, while they are not where produces are.
    pub fn draining(&self) -> Option<&Draining> {
        if let Consumers::Stay(draining) = &self.consumers { Some(draining) } else { None }
    }
}

/// One stay of a chain on one cluster.
#[derive(Debug, Clone, Default)]
pub struct Term {
    /// The cluster.
    pub cluster: Arc<Cluster>,
    /// Generation of the switch that made it active.
    pub since: u64,
    /// Added to real leader epochs; above every virtual epoch that clients were shown before this switch.
    pub epoch_base: i32,
    /// What producer ids are on this cluster, in this term of the chain.
    pub producer_ids: ProducerIds,
    /// Where its logs ended when it took over from another cluster.
    pub switch_point: Arc<SwitchPoint>,
}

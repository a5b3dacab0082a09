//! What translations look at: a virtual cluster, and for each of its chains the term that serves, with what is known of its cluster.

use super::{
    Side,
    recent_topics::{RecentTopics, Tables},
};
use crate::{
    access::reserved,
    cluster::{
        NodeId, Peer,
        topology::{CoordinatorKind, Topic, Topology, TopologyCell},
    },
    log::ClusterId,
    producers::holders::Renewed,
    snapshot::{Chain, ChainIndex, Consumers, Term, VirtualCluster},
};
use smallvec::SmallVec;
use std::{
    sync::{
        Arc, LazyLock,
        atomic::{AtomicU64, Ordering},
    },
    task::Waker,
};
use uuid::Uuid;

/// What a translation looks at for one chain.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    /// The virtual cluster of the client.
    pub virtual_cluster: &'a VirtualCluster,
    /// The chain.
    pub chain: &'a Chain,
    /// Its term that serves the request.
    pub active: &'a Term,
    /// What is known of the cluster of that term.
    pub topology: &'a Topology,
    /// The side of the request.
    pub side: Side,
    views: &'a Views,
}

impl<'a> Context<'a> {
    /// A topic as the cluster has it, as far as it is known.
    pub fn topic(&self, name: &str) -> Option<&'a Topic> {
        self.topology.topics.get(name).map(|topic| &**topic)
    }

    /// Like [`topic`](Self::topic), for a name that the client will probably use again.
    #[inline]
    pub(crate) fn named_topic(&self, name: &str) -> Option<&'a Topic> {
        self.recent().map_or_else(|| self.topic(name), |recent| recent.named(name, self.topology))
    }

    /// The name that a virtual id in a request stands for, and the topic as the cluster has it.
    #[inline]
    pub(crate) fn identified_topic(&self, virtual_id: Uuid) -> (Option<Arc<str>>, Option<&'a Topic>) {
        let recent = self.recent();
        if let Some(topic) = recent.and_then(|recent| recent.topic(virtual_id, self.tables())) {
            return (Some(topic.name.clone()), Some(topic));
        }
        let name = self.virtual_cluster.topic_ids.name(virtual_id);
        // An id may become known after its request was authorized.
        let usable = name.as_ref().filter(|name| !reserved::is_topic(&***name));
        let topic = usable.and_then(|name| self.topology.topics.get(name));
        // A topic that was created again gets its new id here. Java never completes a batch whose response has another id than its request.
        let Tables { ids, cluster, .. } = self.tables();
        if topic.is_some_and(|topic| ids.to_virtual(cluster, &topic.name, topic.id) != virtual_id) {
            return (None, None);
        }
        if let Some((recent, topic)) = recent.zip(topic) {
            recent.keep(virtual_id, topic, self.tables());
        }
        (name, topic.map(|topic| &**topic))
    }

    /// The virtual id for a real one, if the topology has the topic.
    #[inline]
    pub(crate) fn virtual_topic_id(&self, real: Uuid) -> Option<Uuid> {
        self.recent().and_then(|recent| recent.virtual_id(real, self.tables())).or_else(|| {
            let name = self.topology.topic_names.get(&real)?;
            Some(self.virtual_cluster.topic_ids.to_virtual(&self.active.cluster.name, name, real))
        })
    }

    /// Topics are kept for one topology only, and so for one cluster.
    fn recent(&self) -> Option<&'a RecentTopics> {
        let kept: &Topology = &self.views.known.first()?.produce;
        std::ptr::eq(self.topology, kept).then_some(&self.views.recent)
    }

    fn tables(&self) -> Tables<'a> {
        let (ids, cluster) = (&self.virtual_cluster.topic_ids, &self.active.cluster.name);
        Tables { ids, cluster, topology: self.topology }
    }

    /// The context for a cluster that holds a part of the chain's logs; `None`: readers are not sent there.
    pub fn on_cluster(&self, cluster: ClusterId) -> Option<Context<'a>> {
        if self.chain.logs()?.clusters.home == cluster {
            return Some(*self);
        }
        self.views.known[ChainIndex::HOME.0].holder(cluster)?;
        Some(self.views.context(ChainIndex::HOME, Role::Holds(cluster)))
    }

    /// The context for another term of the chain, with the topology of its cluster.
    #[must_use]
    pub fn in_term(self, active: &'a Term, topology: &'a Topology) -> Self {
        Self { active, topology, ..self }
    }
}

impl Context<'_> {
    /// A broker of the cluster that serves.
    pub fn peer(&self, node: NodeId) -> Peer {
        Peer { since: self.active.since, node, chain: 0 }
    }

    /// The leader of a partition, as far as it is known.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<Peer> {
        self.topology.leader(topic, partition).map(|node| self.peer(node))
    }

    /// The coordinator of a group, as far as it is known.
    pub fn coordinator_of(&self, group: &str) -> Option<Peer> {
        let known = self.active.cluster.topology.coordinator(CoordinatorKind::Group, group);
        known.filter(|node| self.topology.brokers.contains_key(node)).map(|node| self.peer(node))
    }

    /// The slot that stands for a real node; −1 and below stay as they are.
    pub fn slot(&self, node: i32) -> i32 {
        if node < 0 {
            return node;
        }
        let slot = self.topology.slot_of(node, self.virtual_cluster.slots_of_chain());
        i32::try_from(slot).unwrap_or(i32::MAX)
    }

    /// The real node that a slot stands for; −1, which is nobody, for what is no slot: it could be the id of a real broker.
    /// −1 and below stay as they are.
    pub fn node(&self, slot: i32) -> i32 {
        let slots = self.virtual_cluster.slots.len();
        let Ok(index) = usize::try_from(slot) else { return slot };
        if index >= slots {
            return -1;
        }
        self.topology.brokers_of(index, self.virtual_cluster.slots_of_chain()).first().copied().unwrap_or(-1)
    }

    /// Whether a transactional producer needs another identity on the active cluster: its id is of another term, or its topics have migrated.
    pub(crate) fn is_foreign(&self, producer: i64) -> bool {
        self.active.producer_ids.is_of_another_term(producer)
            || (self.virtual_cluster.migrated().is_some() && self.chain.commits.holders.has_moved(producer))
    }

    /// What the active cluster has given for a transactional producer of another term.
    pub fn renewed(&self, producer: i64) -> Option<Renewed> {
        self.chain.commits.holders.here(producer, self.renewing_term(producer)?)
    }

    /// The same for a commit, which can also use a renewal that the fleet has forgotten.
    pub(crate) fn renewed_for_commit(&self, producer: i64) -> Option<Renewed> {
        self.chain.commits.holders.here_for_commit(producer, self.renewing_term(producer)?)
    }

    fn renewing_term(&self, producer: i64) -> Option<i64> {
        let ids = &self.active.producer_ids;
        (!ids.pass() && self.is_foreign(producer)).then(|| ids.term())
    }

    /// Whether a client's leader epoch is of a generation after this cluster's.
    pub fn is_newer(&self, epoch: i32) -> bool {
        let active = self.chain.active.as_ref();
        active.is_some_and(|a| a.since > self.active.since && epoch >= a.epoch_base)
    }

    /// A real leader epoch as clients see it; −1 stays.
    pub fn virtual_epoch(&self, epoch: i32) -> i32 {
        if epoch < 0 { epoch } else { self.active.epoch_base.saturating_add(epoch) }
    }

    /// The same for an answer from the topology. Between two terms the base is that of the next one, whose cluster may have lower
    /// epochs. Clients ignore metadata with an older epoch, so they get the highest that lies before that term.
    pub(crate) fn listed_epoch(&self, epoch: i32) -> i32 {
        match self.chain.active {
            Some(_) => self.virtual_epoch(epoch),
            // A fleet that loses etcd amid a switch goes back to the former term.
            None if self.chain.switching => -1,
            None => self.active.epoch_base - 1,
        }
    }

    /// A client's leader epoch as the cluster knows it, or `None` when it is of an older generation. One of a newer generation
    /// is −1: the client has seen metadata of the cluster that it has not followed to yet.
    pub fn real_epoch(&self, epoch: i32) -> Option<i32> {
        if epoch < 0 || self.is_newer(epoch) {
            return Some(epoch.min(-1));
        }
        (epoch >= self.active.epoch_base).then(|| epoch - self.active.epoch_base)
    }
}

/// What a cluster is to a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// It serves this side.
    Serves(Side),
    /// It serves nothing, but holds a part of the logs that readers have not finished.
    Holds(ClusterId),
}

/// A virtual cluster with what is known of the clusters that serve it at one moment. With one chain it is one piece of memory, because
/// each connection has its own.
#[derive(Debug)]
pub struct Views {
    virtual_cluster: Arc<VirtualCluster>,
    /// By chain.
    known: SmallVec<[Known; 1]>,
    /// One for each term that serves or holds records. Every answer is looked up here.
    places: SmallVec<[Place; 2]>,
    /// Where newer topologies appear.
    sources: SmallVec<[Source; 1]>,
    /// The [changes](TopologyCell::changes) at which no source had a newer one. Every wake-up of a connection compares this.
    checked: AtomicU64,
    /// Whether the consumers of a chain are drained.
    is_draining: bool,
    /// Of the cluster that serves produces in the first chain.
    recent: RecentTopics,
}

/// The chain of a term, and the role of its cluster.
#[derive(Debug)]
struct Place {
    /// See [`Term::since`].
    since: u64,
    chain: ChainIndex,
    role: Role,
}

/// Where the topology of a cluster is published, and the revision of the one in [`Views`].
#[derive(Debug)]
struct Source {
    cell: Arc<TopologyCell>,
    revision: u64,
}

/// What is known of the clusters that serve a chain. They are two while consumers are drained.
#[derive(Debug)]
struct Known {
    produce: Arc<Topology>,
    consume: Arc<Topology>,
    /// Those that only hold a part of the logs.
    holders: Vec<(ClusterId, Arc<Topology>)>,
}

/// Stands in where no cluster serves: nothing is known of it.
static NO_TERM: LazyLock<Term> = LazyLock::new(Term::default);

impl Views {
    /// With the newest topologies.
    pub fn new(virtual_cluster: Arc<VirtualCluster>) -> Arc<Self> {
        // Read first, so that a change after the topologies are loaded is noticed.
        let checked = AtomicU64::new(TopologyCell::changes());
        let known: SmallVec<[Known; 1]> = virtual_cluster.chains.iter().map(Known::new).collect();
        let chains = || virtual_cluster.chains.iter().zip(&known);
        let sources = chains().flat_map(|(chain, known)| known.sources(chain)).collect();
        let places = chains().enumerate().flat_map(|(n, (chain, known))| known.places(ChainIndex(n), chain));
        let places = places.collect();
        let is_draining = virtual_cluster.chains.iter().any(|chain| chain.draining().is_some());
        let recent = RecentTopics::default();
        Arc::new(Self { virtual_cluster, known, places, sources, checked, is_draining, recent })
    }

    /// Whether the consumers of a chain are drained.
    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining
    }

    /// What is known of the cluster that serves a side of a chain.
    pub fn topology(&self, chain: ChainIndex, side: Side) -> &Arc<Topology> {
        self.known[chain.0].of(Role::Serves(side))
    }

    fn context(&self, id: ChainIndex, role: Role) -> Context<'_> {
        let chain = self.virtual_cluster.chain(id);
        let (side, active) = match role {
            Role::Serves(side) => (side, chain.serving(side)),
            Role::Holds(cluster) => (Side::Consume, chain.logs().and_then(|log| log.term(cluster))),
        };
        Context {
            virtual_cluster: &self.virtual_cluster,
            chain,
            active: active.unwrap_or_else(|| &NO_TERM),
            topology: self.known[id.0].of(role),
            side,
            views: self,
        }
    }

    /// The chain of a broker, and the role of its cluster.
    fn place_of(&self, peer: Peer) -> Option<(ChainIndex, Role)> {
        self.places.iter().find(|place| place.since == peer.since).map(|place| (place.chain, place.role))
    }

    /// What the answers of a broker are translated with; `None`: its cluster serves no more.
    pub fn of(&self, peer: Peer) -> Option<Context<'_>> {
        self.place_of(peer).map(|(chain, role)| self.context(chain, role))
    }

    /// Whether more is known of a cluster by now.
    pub fn are_old(&self) -> bool {
        let changes = TopologyCell::changes();
        if self.checked.load(Ordering::Relaxed) == changes {
            return false;
        }
        let are_old = self.sources.iter().any(|source| source.cell.revision() != source.revision);
        if !are_old {
            self.checked.store(changes, Ordering::Relaxed);
        }
        are_old
    }

    /// Wakes the task when more is known.
    pub fn wake_on_change(&self, waker: &Waker) {
        self.sources.iter().for_each(|source| source.cell.wake_on_change(waker));
    }
}

impl Known {
    fn new(chain: &Chain) -> Self {
        let newest = |side| chain.serving(side).map(|term| term.cluster.topology.load()).unwrap_or_default();
        let produce = newest(Side::Produce);
        let consume = if matches!(chain.consumers, Consumers::Together) {
            produce.clone()
        } else {
            newest(Side::Consume)
        };
        Self { produce, consume, holders: holders(chain) }
    }

    /// One for each cluster that serves the chain or holds a part of its logs.
    fn sources(&self, chain: &Chain) -> impl Iterator<Item = Source> {
        let together = matches!(chain.consumers, Consumers::Together);
        let sides = if together { &[Side::Produce][..] } else { &[Side::Produce, Side::Consume] };
        let serving = sides.iter().map(|side| (Role::Serves(*side), chain.serving(*side)));
        let holders = self.holders.iter().map(|(cluster, _)| {
            (Role::Holds(*cluster), chain.logs().and_then(|one_log| one_log.term(*cluster)))
        });
        serving.chain(holders).filter_map(|(role, term)| {
            Some(Source { cell: term?.cluster.topology.clone(), revision: self.of(role).revision })
        })
    }

    /// A term that serves both sides is named for produces first.
    fn places(&self, id: ChainIndex, chain: &Chain) -> impl Iterator<Item = Place> {
        let serves = |side| Some((Role::Serves(side), chain.serving(side)?));
        let holds =
            |(cluster, _): &(ClusterId, _)| Some((Role::Holds(*cluster), chain.logs()?.term(*cluster)?));
        let serving = [Side::Produce, Side::Consume].into_iter().filter_map(serves);
        let terms = serving.chain(self.holders.iter().filter_map(holds));
        terms.map(move |(role, term)| Place { since: term.since, chain: id, role })
    }

    fn of(&self, role: Role) -> &Arc<Topology> {
        match role {
            Role::Serves(Side::Produce) => &self.produce,
            Role::Serves(Side::Consume) => &self.consume,
            Role::Holds(cluster) => self.holder(cluster).unwrap_or(&self.consume),
        }
    }

    fn holder(&self, cluster: ClusterId) -> Option<&Arc<Topology>> {
        self.holders.iter().find(|(id, _)| *id == cluster).map(|(_, topology)| topology)
    }
}

/// The clusters that readers are sent to, besides the active one.
fn holders(chain: &Chain) -> Vec<(ClusterId, Arc<Topology>)> {
    let Some(one_log) = chain.logs().filter(|one_log| !one_log.logs.is_empty()) else {
        return Vec::new();
    };
    one_log.others().map(|(id, term)| (id, term.cluster.topology.load())).collect()
}

/// One cluster of a chain in [`Views`], to be kept.
#[derive(Debug, Clone)]
pub struct View {
    views: Arc<Views>,
    chain: ChainIndex,
    role: Role,
}

impl View {
    /// Also where no cluster serves.
    pub fn new(views: &Arc<Views>, chain: ChainIndex, side: Side) -> Self {
        Self { views: views.clone(), chain, role: Role::Serves(side) }
    }

    /// That of the cluster that serves; `None`: none does.
    pub fn serving(views: &Arc<Views>, chain: ChainIndex, side: Side) -> Option<Self> {
        views.virtual_cluster.chain(chain).serving(side)?;
        Some(Self::new(views, chain, side))
    }

    /// That of a broker; `None`: its cluster serves no more.
    pub fn of(views: &Arc<Views>, peer: Peer) -> Option<Self> {
        views.place_of(peer).map(|(chain, role)| Self { views: views.clone(), chain, role })
    }

    /// What a translation looks at.
    pub fn context(&self) -> Context<'_> {
        self.views.context(self.chain, self.role)
    }
}

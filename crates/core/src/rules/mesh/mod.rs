//! Requests that concern several chains of a mesh, other than those that go by partition: what each chain is asked, and the one answer.
//!
//! Everything is in virtual identifiers here: chains are asked as a client would ask them. The calls are made in
//! [rounds](super::round). How each API is served is in [`table`].

mod acls;
mod coordinators;
mod former_chains;
mod former_settings;
mod groups;
mod lists;
mod members;
mod metadata;
mod offsets;
mod parts;
mod recovery;
mod renewal;
mod repeated;
mod share;
mod table;
mod transactions;
mod uncommitted;

pub(crate) use recovery::serve;
pub(crate) use share::ShareCell;
pub(crate) use table::{Way, way};

use crate::{
    Now,
    access::acl::{Operation, Resource, Rights},
    cluster::topology::{Slots, Topology},
    groups::cross_chain::{
        MeshState,
        member::{Member, Partitions},
    },
    limits::MESH_CALL,
    rules::{
        Side,
        round::{Answers, Call, Hints, Next, Target, Then},
    },
    snapshot::{ChainIndex, Migrated, VirtualCluster},
    support::error,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{collections::BTreeMap, sync::Arc};
use uuid::Uuid;

/// Who asks, and what.
#[derive(Debug, Clone)]
pub(crate) struct Asked {
    pub(crate) key: ApiKey,
    pub(crate) version: i16,
    pub(crate) virtual_cluster: Arc<VirtualCluster>,
    /// The slot that the client is connected to; none where all slots share a port.
    pub(crate) slot: Option<usize>,
    /// The number of its connection.
    pub(crate) connection: u64,
    /// What it may do; `None`: everything.
    pub(crate) rights: Option<Arc<Rights>>,
    /// The error after which its library sends a heartbeat with all fields.
    pub(crate) full_heartbeat_error: i16,
    /// The request's member as its coordinators have described it, if this process did not know it.
    pub(crate) recovered: Option<Arc<Member>>,
    /// When the request came.
    pub(crate) now: Now,
}

/// The error message for a topic that has no route.
const NO_ROUTE: &str = "no route leads this topic to a cluster";
/// The error message when no cluster of a chain can be reached.
const NO_CLUSTER: &str = "no cluster that has it is available";

impl Asked {
    /// This request for one chain, with another body.
    fn call(&self, chain: ChainIndex, body: Struct) -> Call {
        self.call_api(chain, self.key, self.version, body)
    }

    /// A request of any API, in the newest version that is offered up to `version`.
    fn call_api(&self, chain: ChainIndex, key: ApiKey, version: i16, body: Struct) -> Call {
        let offsets_since = (key == ApiKey::OFFSET_COMMIT).then(|| self.consumers_since(chain));
        let wait = table::has_deadline(self.key.0).then_some(MESH_CALL);
        Call {
            to: Target::Branch(chain, Hints { offsets_since, ..Hints::default() }),
            key,
            version,
            body,
            wait,
        }
    }

    /// The generation in which consumers of a chain came to the cluster that serves them; 0: none does.
    fn consumers_since(&self, chain: ChainIndex) -> u64 {
        self.virtual_cluster.chain(chain).serving(Side::Consume).map_or(0, |term| term.since)
    }

    /// All chains, without those that a reload has removed.
    fn chains(&self) -> impl Iterator<Item = ChainIndex> {
        let all = (0..self.virtual_cluster.chains.len()).map(ChainIndex);
        all.filter(|chain| !self.virtual_cluster.chain(*chain).clusters.is_empty())
    }

    fn live_chains(&self) -> impl Iterator<Item = ChainIndex> {
        self.chains().filter(|chain| self.virtual_cluster.chain(*chain).is_live())
    }

    /// The chain that has the members of a classic group or Streams group.
    fn home_of(&self, group: &str) -> ChainIndex {
        self.virtual_cluster.routes.as_ref().map_or(ChainIndex::HOME, |routes| routes.groups.chain_of(group))
    }

    /// Somebody who is no member changes a group's offsets. Its home chain has the members, and may not see that change.
    fn note_outside_change(&self, group: &str) {
        self.virtual_cluster.chain(self.home_of(group)).members.note_outside_change(group);
    }

    fn may(&self, operation: Operation, topic: &str) -> bool {
        self.rights.as_ref().is_none_or(|rights| rights.allows(operation, Resource::Topic, topic))
    }

    fn state(&self) -> &MeshState {
        &self.virtual_cluster.branches.state
    }

    /// The member of a KIP-848 group or share group that a request is from.
    fn member(&self, request: &Struct) -> Option<Arc<Member>> {
        self.recovered
            .clone()
            .or_else(|| self.state().members.get(request.str("GroupId"), request.str("MemberId")))
    }

    fn chain_of_id(&self, topic: [u8; 16]) -> Option<ChainIndex> {
        self.virtual_cluster.chain_of(&self.virtual_cluster.topic_ids.name(Uuid::from_bytes(topic))?)
    }

    /// The chain of a topic that is named by a field, or else by its id.
    fn chain_of(&self, topic: &Struct, name: &str) -> Option<ChainIndex> {
        self.virtual_cluster.chain_of(&self.name_of(topic, name)?)
    }

    fn name_of(&self, topic: &Struct, name: &str) -> Option<Arc<str>> {
        match topic.opt_str(name).filter(|name| !name.is_empty()) {
            Some(name) => Some(name.into()),
            None => self.virtual_cluster.topic_ids.name(Uuid::from_bytes(topic.uuid("TopicId"))),
        }
    }

    /// Whether clients may see a topic of a cluster in this chain.
    fn shows(&self, chain: ChainIndex, topic: &str) -> bool {
        !crate::access::reserved::is_topic(topic) && self.virtual_cluster.chain_of(topic) == Some(chain)
    }

    /// Whether the offsets that groups have on a chain count for a topic: it is there, or was migrated from there.
    fn keeps_offsets(&self, chain: ChainIndex, topic: &str) -> bool {
        let is_former = |all: &Arc<Migrated>| {
            all.get(topic).is_some_and(|of| of.former().any(|id| all.chain_of(id) == Some(chain)))
        };
        self.shows(chain, topic) || self.virtual_cluster.migrated().is_some_and(is_former)
    }

    /// The former chain of a migrated topic on which the KIP-848 member of an OffsetCommit still owns it. It may be no member elsewhere.
    fn releases_on(&self, commit: &Struct, topic: &Struct) -> Option<ChainIndex> {
        let all = self.virtual_cluster.migrated().filter(|_| self.key == ApiKey::OFFSET_COMMIT)?;
        let name = self.name_of(topic, "Name")?;
        let placement = all.get(&name)?;
        let member = self.member(commit)?;
        let id =
            self.virtual_cluster.topic_ids.to_virtual(&all.placements.name(placement.on), &name, Uuid::nil());
        let mut former = placement.former().filter_map(|cluster| all.chain_of(cluster));
        former.find(|chain| member.chains.get(chain).is_some_and(|on| on.holds(id.into_bytes())))
    }

    fn names_migrated(&self, request: &Struct) -> bool {
        let mut names = request.structs("Topics").filter_map(|topic| self.name_of(topic, "Name"));
        self.virtual_cluster.migrated().is_some_and(|all| names.any(|name| all.get(&name).is_some()))
    }

    /// A description of topics with the leader epochs that clients see of migrated ones.
    fn with_shifted_epochs(&self, mut answer: Struct) -> Struct {
        for topic in answer.structs_mut("Topics") {
            let name = topic.str("Name").to_owned();
            for partition in topic.structs_mut("Partitions").filter(|partition| partition.has("LeaderEpoch"))
            {
                partition.set(
                    "LeaderEpoch",
                    self.virtual_cluster.shifted_epoch(&name, partition.i32("LeaderEpoch")),
                );
            }
        }
        answer
    }

    /// The chain that has a broker behind a slot, by the broker that comes first; the home chain if none has.
    fn chain_of_slot(&self, slot: usize) -> ChainIndex {
        let topologies = self.virtual_cluster.branch(ChainIndex::HOME).topologies();
        let place = |(slots, topology): &(Slots, Arc<Topology>)| {
            let node = *topology.own_brokers_of(slot, *slots).first()?;
            Some((topology.ordinals.of(node)?, slots.chain))
        };
        topologies.iter().filter_map(place).min().map_or(ChainIndex::HOME, |(_, chain)| ChainIndex(chain))
    }
}

/// Without the elements of an array that do not fit.
fn keep(answer: &mut Struct, array: &str, fits: impl Fn(&Struct) -> bool) {
    if let Some(elements) = answer.array_mut(array) {
        elements.retain(|element| element.as_struct().is_none_or(&fits));
    }
}

/// Whether an error says that the coordinator cannot be used at the moment.
fn is_retriable(code: i16) -> bool {
    matches!(
        code,
        error::REQUEST_TIMED_OUT
            | error::COORDINATOR_LOAD_IN_PROGRESS
            | error::COORDINATOR_NOT_AVAILABLE
            | error::NOT_COORDINATOR
    )
}

/// The partitions in an array of topic ids with indexes.
fn partitions_by_id(of: &Struct, array: &str) -> Partitions {
    let mut partitions = Partitions::new();
    for topic in of.structs(array) {
        let indexes =
            topic.array("Partitions").iter().filter_map(|index| i32::try_from(index.as_int()?).ok());
        partitions.extend(indexes.map(|index| (topic.uuid("TopicId"), index)));
    }
    partitions
}

/// Makes an array of topics from partitions with their topic ids.
fn by_topic_id(partitions: Vec<([u8; 16], Value)>) -> Vec<Struct> {
    let mut topics: BTreeMap<[u8; 16], Vec<Value>> = BTreeMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic).or_default().push(partition);
    }
    topics
        .into_iter()
        .map(|(id, partitions)| Struct::new().with("TopicId", id).with("Partitions", partitions))
        .collect()
}

/// One answer of several, which differ in an array: the longest throttle, the first error if all of them are errors.
fn join(answers: impl IntoIterator<Item = Struct>, array: &'static str) -> Struct {
    let mut joined: Option<Struct> = None;
    let mut elements: Vec<Value> = Vec::new();
    for mut answer in answers {
        if let Some(Value::Array(more)) = answer.remove(array) {
            elements.extend(more);
        }
        let so_far = joined.get_or_insert_with(|| answer.clone());
        let throttle = so_far.int("ThrottleTimeMs").max(answer.int("ThrottleTimeMs"));
        if so_far.has("ThrottleTimeMs") {
            so_far.set("ThrottleTimeMs", throttle);
        }
        if so_far.int("ErrorCode") != 0 && answer.int("ErrorCode") == 0 {
            so_far.set("ErrorCode", 0);
            so_far.remove("ErrorMessage");
        }
    }
    joined.unwrap_or_default().with(array, elements)
}

//! Requests that concern several chains of a mesh, other than those that go by partition: what each chain is asked, and the one answer.
//!
//! Everything is in virtual identifiers here: chains are asked as a client would ask them. Nothing here sends a request; see
//! `session/mesh/calls.rs`. How each API is served is in [`table`].

mod lists;
mod members;
mod metadata;
mod offsets;
mod parts;
mod table;
mod transactions;

pub(crate) use table::{Way, way};

use crate::{
    cluster::topology::{Slots, Topology},
    signal::Signal,
    snapshot::{ChainIndex, VirtualCluster},
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{fmt, sync::Arc};
use uuid::Uuid;

/// Who asks, and what.
#[derive(Debug, Clone)]
pub(crate) struct Asked {
    pub(crate) key: ApiKey,
    pub(crate) version: i16,
    pub(crate) virtual_cluster: Arc<VirtualCluster>,
    /// The slot that the client is connected to; none where all slots share a port.
    pub(crate) slot: Option<usize>,
}

/// A request to a chain. Fields that its version does not have are left out.
#[derive(Debug, Clone)]
pub(crate) struct Call {
    pub(crate) chain: ChainIndex,
    pub(crate) key: ApiKey,
    /// `None`: the newest one that is offered.
    pub(crate) version: Option<i16>,
    pub(crate) body: Struct,
}

/// By call; `None`: no cluster of its chain could answer.
pub(crate) type Answers = Vec<Option<Struct>>;

/// What follows.
#[derive(Debug)]
pub(crate) enum Next {
    /// The request is one chain's as it is.
    Pass(ChainIndex),
    /// These are asked, and their answers lead on.
    Ask(Vec<Call>, Then),
    /// For the client. Fields that its version does not have are left out.
    Answer(Struct),
    /// An encoded answer for the client.
    Encoded(Vec<u8>),
    /// An answer that refuses the request, with the reason for the log.
    Refuse(Struct, Box<Signal>),
}

/// What becomes of the answers.
pub(crate) struct Then(Box<dyn FnOnce(Answers) -> Next + Send>);

impl Then {
    pub(crate) fn new(then: impl FnOnce(Answers) -> Next + Send + 'static) -> Self {
        Self(Box::new(then))
    }

    pub(crate) fn run(self, answers: Answers) -> Next {
        (self.0)(answers)
    }
}

impl fmt::Debug for Then {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Then")
    }
}

/// What a client is told of a topic that has no route.
const NO_ROUTE: &str = "no route leads this topic to a cluster";
/// What it is told where no cluster of a chain can be reached.
const NO_CLUSTER: &str = "no cluster that has it is available";

impl Asked {
    /// This request for one chain, with another body.
    fn call(&self, chain: ChainIndex, body: Struct) -> Call {
        Call { chain, key: self.key, version: Some(self.version), body }
    }

    fn chains(&self) -> impl Iterator<Item = ChainIndex> + use<> {
        (0..self.virtual_cluster.chains.len()).map(ChainIndex)
    }

    /// The chain of a topic that is named by a field, or else by its id.
    fn chain_of(&self, topic: &Struct, name: &str) -> Option<ChainIndex> {
        self.virtual_cluster.chain_of(&self.name_of(topic, name)?)
    }

    fn name_of(&self, topic: &Struct, name: &str) -> Option<Arc<str>> {
        match topic.opt_str(name) {
            Some(name) => Some(name.into()),
            None => self.virtual_cluster.topic_ids.name(Uuid::from_bytes(topic.uuid("TopicId"))),
        }
    }

    /// Whether clients may see a topic of a cluster in this chain.
    fn shows(&self, chain: ChainIndex, topic: &str) -> bool {
        self.virtual_cluster.chain_of(topic) == Some(chain)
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

/// The request without the names of an array that do not fit.
fn keep_names(mut request: Struct, array: &str, fits: impl Fn(&str) -> bool) -> Struct {
    if let Some(names) = request.array_mut(array) {
        names.retain(|name| name.as_str().is_none_or(&fits));
    }
    request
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
        }
    }
    joined.unwrap_or_default().with(array, elements)
}

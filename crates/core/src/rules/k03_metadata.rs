//! Metadata: any broker knows. Clients see every slot as a live broker; what the answer says of leaders is remembered.

use super::{Context, Fail, Route, Rule};
use crate::{
    cluster::topology::{NodeId, Observation, Partition, Slots, Topic, Topology},
    config::Address,
    support::error,
};
use pointsman_wire::{
    cursor::{Event, Kind},
    edit::walk,
    error::{DecodeError, EncodeError},
    schema::Field,
    tables::{self, metadata_request, metadata_response as ids},
    value::{Pieces, Struct, Value},
};
use std::{collections::BTreeSet, sync::Arc};
use uuid::Uuid;

pub(super) const RULE: Rule = Rule { brokers: Some("NodeId"), ..Rule::new(3, Route::Any, Fail::Replay) };

/// The virtual brokers, with their id in `id`: all slots, always, also those whose broker is dead, and those that share one.
pub(super) fn slots(cx: &Context<'_>, id: &'static str) -> impl ExactSizeIterator<Item = Struct> {
    let slots = &cx.virtual_cluster.slots;
    let topologies = cx.virtual_cluster.topologies();
    slots.iter().enumerate().map(move |(slot, address)| {
        let rack = rack(cx, slot, &topologies);
        Struct::new()
            .with(id, i32::try_from(slot).unwrap_or(i32::MAX))
            .with("Host", &*address.host)
            .with("Port", i32::from(address.port))
            .with("Rack", rack)
    })
}

/// The rack of the first broker behind a slot. `topologies`: those of all chains of a mesh.
pub(crate) fn rack<'a>(
    cx: &Context<'a>,
    slot: usize,
    topologies: &'a [(Slots, Arc<Topology>)],
) -> Option<&'a str> {
    let (topology, node) = match behind(slot, topologies) {
        Some(found) => found,
        None => (cx.topology, *cx.topology.brokers_of(slot, cx.virtual_cluster.slots.len()).first()?),
    };
    topology.brokers.get(&node)?.rack.as_deref()
}

/// The first broker behind a slot that several chains share. It is the same whichever chain is asked.
pub(super) fn behind(slot: usize, topologies: &[(Slots, Arc<Topology>)]) -> Option<(&Topology, NodeId)> {
    let first = |(slots, topology): &'_ (Slots, Arc<Topology>)| {
        let node = *topology.own_brokers_of(slot, *slots).first()?;
        Some((topology.ordinals.of(node)?, slots.chain))
    };
    let (_, chain) = topologies.iter().filter_map(first).min()?;
    let (slots, topology) = topologies.iter().find(|(slots, _)| slots.chain == chain)?;
    Some((topology, *topology.own_brokers_of(slot, *slots).first()?))
}

/// The answer to a Metadata request while no cluster serves: what is known of the topics, and partitions without leaders, as brokers
/// describe them during an election. `None`: the request cannot be read, or its answer not be written.
pub(crate) fn without_leaders(version: i16, request: &[u8], cx: &Context<'_>) -> Option<Vec<u8>> {
    let wanted = wanted(version, request, cx)?;
    let root = Struct::new()
        .with("Brokers", slots(cx, "NodeId").map(Value::from).collect::<Vec<_>>())
        .with("ClusterId", &*cx.virtual_cluster.cluster_id)
        .with("ControllerId", -1);
    let pieces = Pieces::new(tables::response(3, version)?, version);
    let body = pieces.root(&root, ("Topics", wanted.len()), &mut |fields, out| {
        wanted.iter().try_for_each(|topic| topic.write(&pieces, fields, cx, out))
    });
    body.ok()
}

/// A topic that a client asks for.
enum Wanted<'a> {
    Known(&'a Topic),
    /// It may exist all the same.
    Named(&'a str),
    /// An unknown topic, by the id that the client has for it.
    Identified(Uuid),
}

/// What a Metadata request asks for, each topic once: the answer would otherwise have no bound.
fn wanted<'a>(version: i16, request: &'a [u8], cx: &Context<'a>) -> Option<Vec<Wanted<'a>>> {
    let (mut all, mut names, mut ids) = (false, BTreeSet::new(), BTreeSet::new());
    walk(tables::request(3, version)?, version, request, |event, bytes| match (event.field.id, event.kind) {
        (metadata_request::TOPICS, Kind::ArrayStart { count }) => {
            all = count.is_none() || (version == 0 && count == Some(0));
        }
        (metadata_request::TOPICS_NAME, Kind::Text { prefix, null: false }) => {
            let text = request.get(event.at + usize::from(prefix)..event.at + event.len);
            names.extend(text.and_then(|text| std::str::from_utf8(text).ok()));
        }
        (metadata_request::TOPICS_TOPIC_ID, Kind::Scalar) => {
            ids.extend(Uuid::from_slice(bytes).ok().filter(|id| !id.is_nil()));
        }
        _ => {}
    })
    .ok()?;
    let topics = &cx.topology.topics;
    if all {
        return Some(topics.values().map(|topic| Wanted::Known(topic)).collect());
    }
    let named = |name: &'a str| topics.get(name).map_or(Wanted::Named(name), |topic| Wanted::Known(topic));
    let identified = |id| {
        let name = cx.virtual_cluster.topic_ids.name(id);
        let known = name.and_then(|name| topics.get(&name));
        known.map_or(Wanted::Identified(id), |topic| Wanted::Known(topic))
    };
    Some(names.into_iter().map(named).chain(ids.into_iter().map(identified)).collect())
}

/// Topics that Kafka keeps for itself.
const INTERNAL: [&str; 3] = ["__consumer_offsets", "__share_group_state", "__transaction_state"];

/// What an answer says of a topic besides its partitions.
pub(super) fn head(topic: &Topic, cx: &Context<'_>) -> Struct {
    let id = cx.virtual_cluster.topic_ids.to_virtual(&cx.active.cluster.name, &topic.name, topic.id);
    Struct::new()
        .with("Name", &*topic.name)
        .with("TopicId", id.into_bytes())
        .with("IsInternal", INTERNAL.contains(&&*topic.name))
}

impl Wanted<'_> {
    fn write(
        &self,
        pieces: &Pieces,
        fields: &'static [Field],
        cx: &Context<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), EncodeError> {
        let unknown = || Struct::new().with("ErrorCode", error::LEADER_NOT_AVAILABLE);
        let topic = match self {
            Self::Known(topic) => topic,
            Self::Named(name) => return pieces.element(fields, &unknown().with("Name", *name), out),
            Self::Identified(id) => {
                let topic = unknown().with("Name", Value::Null).with("TopicId", id.into_bytes());
                return pieces.element(fields, &topic, out);
            }
        };
        let head = head(topic, cx);
        let partitions = ("Partitions", topic.partitions.len());
        pieces.structure(fields, &head, partitions, out, &mut |fields, out| {
            (0..).zip(&topic.partitions).try_for_each(|(index, partition)| {
                let leaderless = Struct::new()
                    .with("ErrorCode", error::LEADER_NOT_AVAILABLE)
                    .with("PartitionIndex", index)
                    .with("LeaderId", -1)
                    .with("LeaderEpoch", cx.listed_epoch(partition.epoch));
                pieces.element(fields, &leaderless, out)
            })
        })
    }
}

/// What the body of a Metadata response, still with real ids, says of the cluster. Topics with an error are left out.
pub fn observe(version: i16, body: &[u8], all_topics: bool) -> Result<Observation, DecodeError> {
    let message = tables::response(3, version).ok_or(DecodeError::UnsupportedVersion { key: 3, version })?;
    let mut seen = Observer::default();
    walk(message, version, body, |event, bytes| seen.note(event, bytes))?;
    let Observer { cluster_id, controller, brokers, topics, .. } = seen;
    Ok(Observation { cluster_id, controller, brokers, topics, all_topics })
}

/// What has been read so far.
#[derive(Default)]
struct Observer {
    cluster_id: Option<Arc<str>>,
    controller: Option<NodeId>,
    brokers: Vec<(NodeId, Address, Option<Arc<str>>)>,
    topics: Vec<Topic>,
    /// The error code of the current topic.
    error: i16,
    name: Option<Arc<str>>,
    id: Uuid,
    listed: Vec<(i32, Partition)>,
}

impl Observer {
    fn note(&mut self, event: &Event, bytes: &[u8]) {
        match event.kind {
            Kind::Scalar => self.scalar(event.field.id, bytes),
            Kind::Text { prefix, null } => {
                let text = bytes.get(usize::from(prefix)..).and_then(|text| std::str::from_utf8(text).ok());
                self.text(event.field.id, text.filter(|_| !null));
            }
            Kind::ElementStart { .. } => self.begin(event.field.id),
            Kind::ElementEnd if event.field.id == ids::TOPICS => self.topic(),
            _ => {}
        }
    }

    fn begin(&mut self, field: u16) {
        match field {
            ids::BROKERS => {
                self.brokers.push((-1, Address { host: "".into(), port: 0 }, None));
            }
            ids::TOPICS => {
                (self.error, self.name, self.id) = (0, None, Uuid::nil());
                self.listed.clear();
            }
            ids::TOPICS_PARTITIONS => self.listed.push((-1, Partition::UNKNOWN)),
            _ => {}
        }
    }

    fn scalar(&mut self, field: u16, bytes: &[u8]) {
        let number = || bytes.try_into().map_or(-1, i32::from_be_bytes);
        let (broker, partition) = (self.brokers.last_mut(), self.listed.last_mut());
        match (field, broker, partition) {
            (ids::CONTROLLER_ID, ..) => self.controller = Some(number()).filter(|id| *id >= 0),
            (ids::BROKERS_NODE_ID, Some(broker), _) => broker.0 = number(),
            (ids::BROKERS_PORT, Some(broker), _) => broker.1.port = u16::try_from(number()).unwrap_or(0),
            (ids::TOPICS_ERROR_CODE, ..) => self.error = bytes.try_into().map_or(-1, i16::from_be_bytes),
            (ids::TOPICS_TOPIC_ID, ..) => self.id = Uuid::from_slice(bytes).unwrap_or_default(),
            (ids::TOPICS_PARTITIONS_PARTITION_INDEX, _, Some(partition)) => partition.0 = number(),
            (ids::TOPICS_PARTITIONS_LEADER_ID, _, Some(partition)) => partition.1.leader = number(),
            (ids::TOPICS_PARTITIONS_LEADER_EPOCH, _, Some(partition)) => partition.1.epoch = number(),
            _ => {}
        }
    }

    fn text(&mut self, field: u16, text: Option<&str>) {
        match (field, self.brokers.last_mut()) {
            (ids::CLUSTER_ID, _) => self.cluster_id = text.map(Into::into),
            (ids::BROKERS_HOST, Some(broker)) => broker.1.host = text.unwrap_or_default().into(),
            (ids::BROKERS_RACK, Some(broker)) => broker.2 = text.map(Into::into),
            (ids::TOPICS_NAME, _) => self.name = text.map(Into::into),
            _ => {}
        }
    }

    /// All of a topic has been read. An index that the answer does not justify is refused rather than allocated for.
    fn topic(&mut self) {
        let Some(name) = self.name.take().filter(|_| self.error == 0) else { return };
        let indices = self.listed.iter().filter_map(|(index, _)| usize::try_from(*index).ok());
        let count = indices.max().map_or(0, |index| index + 1);
        if count > self.listed.len() {
            return;
        }
        let mut partitions = vec![Partition::UNKNOWN; count];
        for (index, partition) in &self.listed {
            if let Some(place) = usize::try_from(*index).ok().and_then(|index| partitions.get_mut(index)) {
                *place = *partition;
            }
        }
        self.topics.push(Topic { name, id: self.id, partitions });
    }
}

//! Administration of topics and other resources: each part of a request goes to its chain, and what fails there fails alone.

use super::{Answers, Asked, NO_CLUSTER, NO_ROUTE, Next, Then, is_retriable, join, keep, lists};
use crate::{cluster::topology::Topic, rules::Side, snapshot::ChainIndex, support::error};
use pointsman_wire::value::{Struct, Value};
use std::{collections::BTreeMap, sync::Arc};

/// Where the parts of a request stand, and their results.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    /// The array of the request. Its elements are structures, or names.
    parts: &'static str,
    /// In one of them: the name of the topic.
    name: &'static str,
    /// In one of them: its partitions, where each has a result of its own.
    partitions: &'static str,
    results: &'static str,
    /// In a result: the name.
    result_name: &'static str,
    /// In a result: the results of its partitions, and the number in each.
    result_partitions: [&'static str; 2],
    /// The error where no cluster of a chain is available.
    outage: i16,
    /// The chain of a part; `None`: it has none.
    chain: fn(&Asked, &Struct, &'static str) -> Option<ChainIndex>,
    /// Whether a part goes to all chains instead.
    everywhere: fn(&Struct) -> bool,
    /// Whether a group coordinator answers.
    to_coordinator: bool,
}

/// As most APIs have it.
pub(super) const TOPICS: Shape = Shape {
    parts: "Topics",
    name: "Name",
    partitions: "",
    results: "Topics",
    result_name: "Name",
    result_partitions: ["", ""],
    outage: error::BROKER_NOT_AVAILABLE,
    chain: Asked::chain_of,
    everywhere: |_| false,
    to_coordinator: false,
};
/// Metadata.
pub(super) const DESCRIBED: Shape = Shape { outage: error::LEADER_NOT_AVAILABLE, ..TOPICS };
const RESOURCES: Shape = Shape { parts: "Resources", results: "Results", chain: chain_of_resource, ..TOPICS };

pub(super) fn create_topics(asked: &Asked, request: Struct) -> Next {
    change_topics(TOPICS, asked, request)
}

pub(super) fn delete_topics(asked: &Asked, request: Struct) -> Next {
    let parts = if request.has("Topics") { "Topics" } else { "TopicNames" };
    change_topics(Shape { parts, results: "Responses", ..TOPICS }, asked, request)
}

pub(super) fn create_partitions(asked: &Asked, request: Struct) -> Next {
    change_topics(Shape { results: "Results", ..TOPICS }, asked, request)
}

fn change_topics(shape: Shape, asked: &Asked, request: Struct) -> Next {
    for chain in request.array(shape.parts).iter().filter_map(|part| chain_of(shape, asked, part)) {
        asked.state().note_topic_change(chain, asked.now);
    }
    split(shape, asked, request)
}

pub(super) fn describe_configs(asked: &Asked, request: Struct) -> Next {
    split(RESOURCES, asked, request)
}

pub(super) fn alter_configs(asked: &Asked, request: Struct) -> Next {
    let shape = Shape { results: "Responses", everywhere: is_group, ..RESOURCES };
    if request.structs("Resources").any(is_group) {
        divide(shape, asked, request)
    } else {
        split(shape, asked, request)
    }
}

/// A group may have a coordinator on every chain, and each needs its configuration.
fn is_group(resource: &Struct) -> bool {
    resource.int("ResourceType") == GROUP
}

/// AlterShareGroupOffsets and DeleteShareGroupOffsets.
pub(super) fn change_share_offsets(asked: &Asked, request: Struct) -> Next {
    let shape = Shape {
        name: "TopicName",
        partitions: "Partitions",
        results: "Responses",
        result_name: "TopicName",
        to_coordinator: true,
        result_partitions: ["Partitions", "PartitionIndex"],
        ..TOPICS
    };
    split(shape, asked, request)
}

pub(super) fn elect_leaders(asked: &Asked, request: Struct) -> Next {
    let shape = Shape {
        parts: "TopicPartitions",
        name: "Topic",
        partitions: "Partitions",
        results: "ReplicaElectionResults",
        result_name: "Topic",
        result_partitions: ["PartitionResult", "PartitionId"],
        ..TOPICS
    };
    split_all(shape, asked, request)
}

pub(super) fn alter_reassignments(asked: &Asked, request: Struct) -> Next {
    let shape = Shape {
        partitions: "Partitions",
        results: "Responses",
        result_partitions: ["Partitions", "PartitionIndex"],
        ..TOPICS
    };
    split(shape, asked, request)
}

pub(super) fn list_reassignments(asked: &Asked, request: Struct) -> Next {
    let shape = Shape { partitions: "PartitionIndexes", ..TOPICS };
    // A topic without a reassignment is left out of the answer, and so is one that does not exist.
    let mut request = with_all(shape, asked, request);
    keep(&mut request, "Topics", |topic| asked.chain_of(topic, "Name").is_some());
    divide(shape, asked, request)
}

const TOPIC: i64 = 2;
const GROUP: i64 = 32;
const BROKERS: [i64; 2] = [4, 8];

fn chain_of_resource(asked: &Asked, resource: &Struct, _: &'static str) -> Option<ChainIndex> {
    let name = resource.str("ResourceName");
    match resource.int("ResourceType") {
        TOPIC => asked.virtual_cluster.chain_of(name),
        kind if BROKERS.contains(&kind) => {
            Some(name.parse().map_or(ChainIndex::HOME, |slot| asked.chain_of_slot(slot)))
        }
        _ => Some(ChainIndex::HOME),
    }
}

/// A [`split`] for a request in which null means all topics.
fn split_all(shape: Shape, asked: &Asked, request: Struct) -> Next {
    match request.get(shape.parts) {
        Value::Null => divide(shape, asked, with_all(shape, asked, request)),
        _ => split(shape, asked, request),
    }
}

/// Names all topics that have a route where the request names none and means all: a cluster has others too.
pub(super) fn with_all(shape: Shape, asked: &Asked, mut request: Struct) -> Struct {
    if !matches!(request.get(shape.parts), Value::Null) {
        return request;
    }
    let mut all: Vec<Value> = Vec::new();
    for chain in asked.chains() {
        let branch = asked.virtual_cluster.chain(chain);
        let Some(term) = branch.serving(Side::Produce) else { continue };
        let topology = term.cluster.topology.load();
        let named = |topic: &&Arc<Topic>| asked.shows(chain, &topic.name);
        all.extend(topology.topics.values().filter(named).map(|topic| {
            let partitions: Vec<Value> =
                (0..).zip(&topic.partitions).map(|(index, _): (i32, _)| Value::from(index)).collect();
            Value::from(Struct::new().with(shape.name, &*topic.name).with(shape.partitions, partitions))
        }));
    }
    request.set(shape.parts, all);
    request
}

/// Sends each part to its chain. What is one chain's passes as it is.
pub(super) fn split(shape: Shape, asked: &Asked, request: Struct) -> Next {
    let mut chains = request.array(shape.parts).iter().map(|part| chain_of(shape, asked, part));
    let first = chains.next().unwrap_or(Some(asked.virtual_cluster.live_or_other(ChainIndex::HOME)));
    match first.filter(|first| chains.all(|chain| chain == Some(*first))) {
        Some(chain) => Next::Pass(chain),
        None => divide(shape, asked, request),
    }
}

fn chain_of(shape: Shape, asked: &Asked, part: &Value) -> Option<ChainIndex> {
    match part {
        Value::String(name) => asked.virtual_cluster.chain_of(name),
        part => part.as_struct().and_then(|part| (shape.chain)(asked, part, shape.name)),
    }
}

/// Sends each part to its chain. The request may differ from what the client sent.
pub(super) fn divide(shape: Shape, asked: &Asked, mut request: Struct) -> Next {
    let parts = match request.remove(shape.parts) {
        Some(Value::Array(parts)) => parts,
        _ => Vec::new(),
    };
    let mut by_chain: BTreeMap<usize, Vec<Value>> = BTreeMap::new();
    let mut refused = Vec::new();
    for part in parts {
        match chain_of(shape, asked, &part) {
            _ if part.as_struct().is_some_and(shape.everywhere) => {
                asked.chains().for_each(|chain| by_chain.entry(chain.0).or_default().push(part.clone()));
            }
            Some(chain) => by_chain.entry(chain.0).or_default().push(part),
            None => refused.push(result(shape, &part, None, NO_ROUTE)),
        }
    }
    let (mut calls, mut asked_for) = (Vec::new(), Vec::new());
    for (chain, parts) in by_chain {
        calls.push(asked.call(ChainIndex(chain), request.clone().with(shape.parts, parts.clone())));
        asked_for.push(parts);
    }
    if calls.is_empty() {
        return Next::Answer(Struct::new().with(shape.results, refused));
    }
    Next::Ask(calls, Then::new(move |answers| Next::Answer(joined(shape, answers, &asked_for, refused))))
}

/// What each chain has answered, with errors for the parts of those that have not.
fn joined(shape: Shape, answers: Answers, asked_for: &[Vec<Value>], refused: Vec<Value>) -> Struct {
    // Clients retry a coordinator's error only if it is that of the whole request.
    if let Some(retry) =
        answers.iter().flatten().find(|answer| shape.to_coordinator && is_retriable(answer.i16("ErrorCode")))
    {
        return retry.clone();
    }
    let answers = answers.into_iter().zip(asked_for).map(|(answer, parts)| {
        let failed = |code: i16, text: &str| -> Vec<Value> {
            parts.iter().map(|part| result(shape, part, Some(code), text)).collect()
        };
        match answer {
            None => Struct::new().with(shape.results, failed(shape.outage, NO_CLUSTER)),
            // It is about this chain only.
            Some(answer) if answer.int("ErrorCode") != 0 => {
                let results = failed(answer.i16("ErrorCode"), answer.str("ErrorMessage"));
                answer.with(shape.results, results).with("ErrorCode", 0).with("ErrorMessage", Value::Null)
            }
            Some(answer) => answer,
        }
    });
    let mut joined = join(answers, shape.results);
    if let Some(results) = joined.array_mut(shape.results) {
        results.extend(refused);
    }
    if asked_for.iter().flatten().filter_map(Value::as_struct).any(shape.everywhere) {
        lists::failures_first(&mut joined, shape.results);
        lists::unique(&mut joined, shape.results, lists::resource_key);
    }
    joined
}

/// The result of a part that no chain has answered for; `None`: as of a topic that does not exist.
fn result(shape: Shape, part: &Value, code: Option<i16>, text: &str) -> Value {
    let named = |name: &str| Struct::new().with(shape.result_name, name);
    let Some(part) = part.as_struct() else {
        let code = code.unwrap_or(error::UNKNOWN_TOPIC_OR_PARTITION);
        let name = part.as_str().unwrap_or_default();
        return named(name).with("ErrorCode", code).with("ErrorMessage", text).into();
    };
    let by_id = part.uuid("TopicId") != [0; 16];
    let unknown = if by_id { error::UNKNOWN_TOPIC_ID } else { error::UNKNOWN_TOPIC_OR_PARTITION };
    let code = code.unwrap_or(unknown);
    let [partitions, number] = shape.result_partitions;
    let index = |partition: &Value| match partition.as_struct() {
        Some(partition) => partition.i32("PartitionIndex"),
        None => partition.as_int().and_then(|index| i32::try_from(index).ok()).unwrap_or(-1),
    };
    let failed = |partition: &Value| {
        Struct::new().with(number, index(partition)).with("ErrorCode", code).with("ErrorMessage", text)
    };
    let result = Struct::new().with("ErrorCode", code).with("ErrorMessage", text);
    let result = result.with("TopicId", part.uuid("TopicId")).with("ResourceType", part.int("ResourceType"));
    let result = result.with("ResourceName", part.str("ResourceName"));
    let result = result.with("NumPartitions", -1).with("ReplicationFactor", -1);
    let result = match partitions {
        "" => result,
        partitions => {
            let each: Vec<Struct> = part.array(shape.partitions).iter().map(failed).collect();
            result.with(partitions, each)
        }
    };
    result.with(shape.result_name, part.get(shape.name).clone()).into()
}

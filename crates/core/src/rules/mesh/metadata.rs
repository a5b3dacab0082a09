//! Metadata and DescribeTopicPartitions: topics are described by their own clusters. A list of everything is made here, of what is known of all
//! clusters, so that it takes no request to any, and one that is down does not hold it up. Only a chain whose topics a client has just changed
//! is asked.

use super::{
    Answers, Asked, Call, Next, Then, keep,
    parts::{self, DESCRIBED},
};
use crate::{
    cluster::topology::{Topic, Topology},
    rules::{Context, Side, View, Views, k03_metadata},
    snapshot::{ChainIndex, topic_lists::TopicList},
    support::error,
};
use pointsman_wire::{
    error::EncodeError,
    schema::Field,
    tables,
    value::{Pieces, Struct, Value},
    write::Writer,
};
use std::{collections::BTreeMap, sync::Arc};

/// Bytes of the fields behind `Topics`, at most.
const BEHIND_TOPICS: usize = 8;

pub(super) fn begin(asked: &Asked, request: Struct) -> Next {
    let all = match request.get("Topics") {
        Value::Null => true,
        Value::Array(topics) => topics.is_empty() && asked.version == 0,
        _ => false,
    };
    if !all {
        let of = asked.clone();
        // The epochs of a migrated topic are edited, so its answer cannot pass as it is.
        let send = if asked.names_migrated(&request) { parts::divide } else { parts::split };
        return send(DESCRIBED, asked, request).map_answer(move |answer| with_brokers(&of, answer));
    }
    let changed: Vec<ChainIndex> =
        asked.live_chains().filter(|chain| asked.state().has_topic_change(*chain, asked.now)).collect();
    if changed.is_empty() {
        return everything(asked, &BTreeMap::new()).map_or(Next::Pass(ChainIndex::HOME), Next::Encoded);
    }
    let (calls, asked) =
        (changed.iter().map(|chain| asked.call(*chain, request.clone())).collect(), asked.clone());
    let then = move |answers: Answers| {
        let fresh = changed
            .into_iter()
            .zip(answers)
            .filter_map(|(chain, answer)| Some((chain, asked.with_shifted_epochs(answer?))))
            .collect();
        everything(&asked, &fresh).map_or_else(|| Next::Answer(Struct::new()), Next::Encoded)
    };
    Next::Ask(calls, Then::new(then))
}

/// Clients ignore metadata without brokers, and the first chain may have given none.
fn with_brokers(asked: &Asked, answer: Struct) -> Struct {
    let chain = asked.virtual_cluster.live_or_other(ChainIndex::HOME);
    let view =
        View::new(&Views::new(asked.virtual_cluster.branch(chain).clone()), ChainIndex::HOME, Side::Produce);
    let cx = view.context();
    answer
        .with("Brokers", k03_metadata::slots(&cx, "NodeId").collect::<Vec<_>>())
        .with("ClusterId", &*asked.virtual_cluster.cluster_id)
        .with("ControllerId", cx.topology.controller.map_or(-1, |node| cx.slot(node)))
}

/// What is known of a chain.
struct Known {
    chain: ChainIndex,
    topology: Arc<Topology>,
    /// Whether one of its clusters serves.
    is_served: bool,
}

/// `fresh`: responses of chains that were asked.
fn everything(asked: &Asked, fresh: &BTreeMap<ChainIndex, Struct>) -> Option<Vec<u8>> {
    let known = |chain: ChainIndex| {
        let branch = asked.virtual_cluster.branch(chain);
        let serving = branch.home().serving(Side::Produce);
        let topology = serving.or(branch.home().last.as_ref())?.cluster.topology.load();
        Some(Known { chain, topology, is_served: serving.is_some() })
    };
    let known: Vec<Known> = asked.chains().filter_map(known).collect();
    for Known { chain, topology, .. } in &known {
        // The response has added new topics to the topology. Deleted ones stay there until the next poll.
        if fresh.get(chain).is_some_and(|answer| answer.array("Topics").len() == topology.topics.size()) {
            asked.state().confirm_topics(*chain, asked.now);
        }
    }
    known.first()?;
    let pieces = Pieces::new(tables::response(3, asked.version)?, asked.version);
    let polled = known.iter().filter(|known| !fresh.contains_key(&known.chain));
    let lists = polled.map(|known| known.list(asked, &pieces)).collect::<Option<Vec<_>>>()?;
    let fresh = fresh.iter().flat_map(|(chain, answer)| {
        answer.structs("Topics").filter(|topic| asked.shows(*chain, topic.str("Name")))
    });
    let fresh: Vec<&Struct> = fresh.collect();
    let count = fresh.len() + lists.iter().map(|list| list.count).sum::<usize>();
    let body = pieces.root(&with_brokers(asked, Struct::new()), ("Topics", count), &mut |fields, out| {
        fresh.iter().try_for_each(|topic| pieces.element(fields, topic, out))?;
        out.reserve(lists.iter().map(|list| list.encoded.len()).sum::<usize>() + BEHIND_TOPICS);
        lists.iter().for_each(|list| out.extend_from_slice(&list.encoded));
        Ok(())
    });
    body.ok()
}

impl Known {
    /// The topics of the chain that clients may see.
    fn list(&self, asked: &Asked, pieces: &Pieces) -> Option<Arc<TopicList>> {
        let of = &asked.virtual_cluster;
        let source = (self.topology.revision, of.topic_ids.raised());
        of.branches
            .topic_lists
            .get_or_encode((self.chain, asked.version), source, || self.encode(asked, pieces))
    }

    fn encode(&self, asked: &Asked, pieces: &Pieces) -> Option<TopicList> {
        let view = View::new(
            &Views::new(asked.virtual_cluster.branch(self.chain).clone()),
            ChainIndex::HOME,
            Side::Produce,
        );
        let cx = view.context();
        let term = cx.chain.serving(Side::Produce).or(cx.chain.last.as_ref()).unwrap_or(cx.active);
        let cx = cx.in_term(term, &self.topology);
        let topics =
            tables::response(3, asked.version)?.fields.iter().find(|field| field.name == "Topics")?;
        let mut list = TopicList { count: 0, encoded: Vec::new() };
        for topic in self.topology.topics.values().filter(|topic| asked.shows(self.chain, &topic.name)) {
            write(topic, self.is_served, asked.version, pieces, topics.ty.fields(), &cx, &mut list.encoded)
                .ok()?;
            list.count += 1;
        }
        list.encoded.shrink_to_fit();
        Some(list)
    }
}

fn write(
    topic: &Topic,
    is_served: bool,
    version: i16,
    pieces: &Pieces,
    fields: &'static [Field],
    cx: &Context<'_>,
    out: &mut Vec<u8>,
) -> Result<(), EncodeError> {
    let head = k03_metadata::head(topic, cx);
    pieces.structure(fields, &head, ("Partitions", topic.partitions.len()), out, &mut |_, out| {
        for (index, partition) in (0..).zip(&topic.partitions) {
            let leader = if is_served { cx.slot(partition.leader).max(-1) } else { -1 };
            let epoch = cx.virtual_cluster.shifted_epoch(&topic.name, cx.listed_epoch(partition.epoch));
            write_partition(version, index, leader, epoch, &mut Writer::new(out));
        }
        Ok(())
    })
}

/// Without a value in between, because a mesh may have 100,000 partitions. Of the replicas only the leader is known.
fn write_partition(version: i16, index: i32, leader: i32, epoch: i32, out: &mut Writer<'_>) {
    const OFFLINE_SINCE: i16 = 5;
    const EPOCH_SINCE: i16 = 7;
    const FLEXIBLE_SINCE: i16 = 9;
    let flexible = version >= FLEXIBLE_SINCE;
    out.i16(if leader < 0 { error::LEADER_NOT_AVAILABLE } else { 0 });
    out.i32(index);
    out.i32(leader);
    if version >= EPOCH_SINCE {
        out.i32(epoch);
    }
    for _ in ["ReplicaNodes", "IsrNodes"] {
        out.array_len(Some(usize::from(leader >= 0)), flexible);
        if leader >= 0 {
            out.i32(leader);
        }
    }
    if version >= OFFLINE_SINCE {
        out.array_len(Some(0), flexible);
    }
    out.no_tags(flexible);
}

/// Each chain describes as much as it likes to at once. The answer ends where the first of them has stopped, and the client goes on there.
pub(super) fn describe_partitions(asked: &Asked, request: Struct) -> Next {
    let means_all = request.array("Topics").is_empty();
    let mut request = if means_all {
        parts::with_all(DESCRIBED, asked, request.with("Topics", Value::Null))
    } else {
        request
    };
    let from = request.nested("Cursor").map_or("", |cursor| cursor.str("TopicName")).to_owned();
    keep(&mut request, "Topics", |topic| topic.str("Name") >= &*from);
    // A broker refuses a cursor that is in none of the requested topics.
    let own_cursor = |mut call: Call| {
        if call.body.structs("Topics").all(|topic| topic.str("Name") != from) {
            call.body.set("Cursor", Value::Null);
        }
        call
    };
    match parts::divide(DESCRIBED, asked, request) {
        Next::Ask(calls, then) => Next::Ask(
            calls.into_iter().map(own_cursor).collect(),
            Then::new(|answers| {
                let place =
                    |cursor: &Struct| (cursor.str("TopicName").to_owned(), cursor.i32("PartitionIndex"));
                let stops =
                    answers.iter().flatten().filter_map(|answer| answer.nested("NextCursor").map(place));
                let stop = stops.min();
                then.run(answers).map_answer(|answer| until(stop, answer))
            }),
        ),
        other => other,
    }
}

fn until(stop: Option<(String, i32)>, mut answer: Struct) -> Struct {
    let Some(topics) = answer.array_mut("Topics") else { return answer };
    let name = |topic: &Value| topic.as_struct().map_or("", |topic| topic.str("Name")).to_owned();
    topics.sort_by_cached_key(name);
    let Some((topic, partition)) = stop else { return answer.with("NextCursor", Value::Null) };
    topics.retain(|described| name(described) <= topic);
    answer.with("NextCursor", Struct::new().with("TopicName", topic).with("PartitionIndex", partition))
}

//! Transactions: each is one chain's, whichever its first partition is on. A producer that has had its id from another chain gets one there
//! without noticing it, as after a switch (`producers/holders.rs`).
//!
//! AddOffsetsToTxn names no topic. If it begins a transaction, it is answered here, and sent when TxnOffsetCommit has named the chain.

mod cut;
mod unknown;

use super::{
    Answers, Asked, Next, Then,
    offsets::{Member, as_committer, has_moved, is_marked},
    renewal,
};
use crate::{
    observe::signal::Signal,
    producers::{holders::Identity, producer_ids::ProducerIds},
    rules::{
        commits::{failed, without_member},
        transactions,
    },
    snapshot::ChainIndex,
    support::error,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::collections::BTreeSet;

/// The last version of AddPartitionsToTxn that clients send, and of AddOffsetsToTxn before KIP-890.
const ADDED_BY_CLIENTS: i16 = 3;

pub(super) fn begin(asked: &Asked, request: Struct) -> Next {
    match unknown::replayed_on(asked, producer(&request)) {
        Some(chain) => unknown::if_open(asked, chain, request, route),
        None => route(asked, request),
    }
}

fn route(asked: &Asked, request: Struct) -> Next {
    let (producer, holders) = (producer(&request), &asked.virtual_cluster.home().commits.holders);
    // With any request that a coordinator accepts, such a producer would take the transactional id back.
    let is_replaced = producer.id >= 0 && holders.is_replaced(producer);
    if !is_replaced && let Some(next) = cut::begin(asked, &request) {
        return next;
    }
    if !is_replaced && let Some(next) = unknown::begin(asked, producer, &request) {
        return next;
    }
    match asked.key {
        ApiKey::INIT_PRODUCER_ID if is_replaced => fenced(asked.version >= 4),
        ApiKey::END_TXN | ApiKey::ADD_OFFSETS_TO_TXN if is_replaced => fenced(asked.version >= 2),
        ApiKey::TXN_OFFSET_COMMIT if is_replaced => refuse_offsets(error::INVALID_PRODUCER_EPOCH, &request),
        ApiKey::INIT_PRODUCER_ID => Next::Pass(of_producer(asked, request.opt_str("TransactionalId"))),
        ApiKey::ADD_PARTITIONS_TO_TXN if asked.version > ADDED_BY_CLIENTS => {
            Next::Answer(Struct::new().with("ErrorCode", error::CLUSTER_AUTHORIZATION_FAILED))
        }
        ApiKey::ADD_PARTITIONS_TO_TXN if is_replaced => {
            Next::Answer(partitions_answer(std::iter::repeat(fence_code(asked.version >= 2)), &request))
        }
        ApiKey::ADD_PARTITIONS_TO_TXN => add_partitions(asked, &request),
        ApiKey::WRITE_TXN_MARKERS => write_markers(asked, &request),
        ApiKey::ADD_OFFSETS_TO_TXN if holders.defer(producer) => Next::Answer(Struct::new()),
        ApiKey::TXN_OFFSET_COMMIT => commit_offsets(asked, request),
        _ => {
            // Only the coordinator that has ended a transaction can answer a retry.
            let ended = holders.ended_in(producer.id).filter(|_| asked.key == ApiKey::END_TXN);
            let known = open_on(asked, producer.id).or_else(|| existing(asked, ended?));
            let chain = known.unwrap_or_else(|| of_producer(asked, request.opt_str("TransactionalId")));
            let aborts = asked.key == ApiKey::END_TXN && !request.bool("Committed");
            if aborts && holders.is_deferred(producer) {
                abort_deferred(asked, chain, request)
            } else {
                Next::Pass(chain)
            }
        }
    }
}

fn producer(request: &Struct) -> Identity {
    let [id, epoch] = match request.has("V3AndBelowProducerId") {
        true => ["V3AndBelowProducerId", "V3AndBelowProducerEpoch"],
        false => ["ProducerId", "ProducerEpoch"],
    };
    Identity { id: request.get(id).as_int().unwrap_or(-1), epoch: request.i16(epoch) }
}

/// Aborts a transaction that its coordinator may never have seen. The client would take the error for that as fatal.
fn abort_deferred(asked: &Asked, chain: ChainIndex, request: Struct) -> Next {
    let then = |answers: Answers| {
        let unavailable = || Struct::new().with("ErrorCode", error::COORDINATOR_NOT_AVAILABLE);
        let answer = answers.into_iter().flatten().next().unwrap_or_else(unavailable);
        Next::Answer(if answer.i16("ErrorCode") == error::INVALID_TXN_STATE {
            answer.with("ErrorCode", 0)
        } else {
            answer
        })
    };
    Next::Ask(vec![asked.call(chain, request)], Then::new(then))
}

fn fence_code(knows_producer_fenced: bool) -> i16 {
    if knows_producer_fenced { error::PRODUCER_FENCED } else { error::INVALID_PRODUCER_EPOCH }
}

fn fenced(knows_producer_fenced: bool) -> Next {
    let code = fence_code(knows_producer_fenced);
    Next::Answer(Struct::new().with("ErrorCode", code).with("ProducerId", -1).with("ProducerEpoch", -1))
}

/// The chain that has the open transaction of a producer, as its client knows it.
fn open_on(asked: &Asked, producer: i64) -> Option<ChainIndex> {
    let term = asked.virtual_cluster.home().commits.holders.open_in(producer)?;
    existing(asked, term)
}

fn existing(asked: &Asked, term: i64) -> Option<ChainIndex> {
    let chain = ProducerIds::chain_of(term);
    (chain < asked.virtual_cluster.chains.len()).then_some(ChainIndex(chain))
}

/// The chain that gives a producer its id: where its transactions were last, so that one that is open there ends, or else by the rules.
/// Without transactions any chain can, first the home chain.
pub(super) fn of_producer(asked: &Asked, name: Option<&str>) -> ChainIndex {
    let virtual_cluster = &asked.virtual_cluster;
    match name {
        Some(name) => {
            let last = virtual_cluster.home().commits.holders.last_in(name);
            let by_rule = || Some(virtual_cluster.routes.as_ref()?.transactions.chain_of(name));
            last.and_then(|term| existing(asked, term)).or_else(by_rule).unwrap_or(ChainIndex::HOME)
        }
        None => virtual_cluster.live_or_other(ChainIndex::HOME),
    }
}

/// Why no chain can have a transaction.
struct Refusal {
    /// By topic.
    codes: Vec<i16>,
    /// For the log.
    over_chains: Option<Box<Signal>>,
}

impl Refusal {
    fn answer(self, answer: Struct) -> Next {
        match self.over_chains {
            Some(why) => Next::Refuse(answer, why),
            None => Next::Answer(answer),
        }
    }
}

/// The one chain that has all of these topics and the open transaction of a transactional id.
fn one_chain(
    asked: &Asked,
    id: &str,
    topics: &[Value],
    open: Option<ChainIndex>,
) -> Result<ChainIndex, Refusal> {
    let chain = |topic: &Value| topic.as_struct().and_then(|topic| asked.chain_of(topic, "Name"));
    let chains: Vec<Option<ChainIndex>> = topics.iter().map(chain).collect();
    let distinct: BTreeSet<usize> = chains.iter().flatten().chain(&open).map(|chain| chain.0).collect();
    let has_unknown = chains.contains(&None);
    let is_version_2 =
        asked.key == ApiKey::TXN_OFFSET_COMMIT && transactions::begins(asked.key, asked.version);
    match distinct.first() {
        Some(only) if distinct.len() == 1 && !has_unknown => Ok(ChainIndex(*only)),
        None if !has_unknown => Ok(ChainIndex::HOME),
        _ => {
            let code = |chain: &Option<ChainIndex>| match chain {
                None => error::UNKNOWN_TOPIC_OR_PARTITION,
                Some(_) if has_unknown => error::OPERATION_NOT_ATTEMPTED,
                Some(_) if is_version_2 => transactions::lost(asked.key, asked.version),
                Some(_) => error::INVALID_TXN_STATE,
            };
            let codes = chains.iter().map(code).collect();
            let over_chains = if has_unknown { None } else { over_chains(asked, id, topics, open) };
            Err(Refusal { codes, over_chains })
        }
    }
}

/// Names what is on two chains: two of the topics, or one and the open transaction.
fn over_chains(asked: &Asked, id: &str, topics: &[Value], open: Option<ChainIndex>) -> Option<Box<Signal>> {
    let topics = topics.iter().filter_map(Value::as_struct);
    let places = topics.filter_map(|topic| Some((topic.str("Name"), asked.chain_of(topic, "Name")?)));
    let places: Vec<(&str, ChainIndex)> = places.collect();
    let (with, has) = match open {
        Some(chain) => (asked.virtual_cluster.home().commits.holders.topic_of(id), chain),
        None => places.first().map(|(topic, chain)| (Some((*topic).into()), *chain))?,
    };
    let (topic, chain) = places.into_iter().find(|(_, chain)| *chain != has)?;
    let first = |chain| Some(asked.virtual_cluster.chain(chain).clusters.first()?.name.clone());
    Some(Box::new(Signal::TransactionOverChains {
        virtual_cluster: asked.virtual_cluster.name.clone(),
        id: id.into(),
        topic: (topic.into(), first(chain)?),
        with: (with, first(has)?),
    }))
}

fn add_partitions(asked: &Asked, request: &Struct) -> Next {
    let topics = request.array("V3AndBelowTopics");
    let open = open_on(asked, request.int("V3AndBelowProducerId"));
    let refusal = match one_chain(asked, request.str("V3AndBelowTransactionalId"), topics, open) {
        Ok(chain) => return Next::Pass(chain),
        Err(refusal) => refusal,
    };
    let answer = partitions_answer(refusal.codes.iter().copied(), request);
    refusal.answer(answer)
}

/// The answer to AddPartitionsToTxn with these errors, by topic.
fn partitions_answer(codes: impl IntoIterator<Item = i16>, request: &Struct) -> Struct {
    let topics = request.structs("V3AndBelowTopics").zip(codes).map(|(topic, code)| {
        let entry = |index: &Value| {
            Struct::new().with("PartitionIndex", index.clone()).with("PartitionErrorCode", code)
        };
        let partitions: Vec<Struct> = topic.array("Partitions").iter().map(entry).collect();
        Struct::new().with("Name", topic.str("Name")).with("ResultsByPartition", partitions)
    });
    Struct::new().with("ResultsByTopicV3AndBelow", topics.collect::<Vec<_>>())
}

/// An administrator aborts a hanging transaction. Its topics must be on one chain.
fn write_markers(asked: &Asked, request: &Struct) -> Next {
    let topics: Vec<Value> =
        request.structs("Markers").flat_map(|marker| marker.array("Topics")).cloned().collect();
    if let Ok(chain) = one_chain(asked, "", &topics, None) {
        return Next::Pass(chain);
    }
    let refused = |marker: &Struct| {
        marker.clone().with("Topics", failed(marker.array("Topics"), error::INVALID_REQUEST))
    };
    Next::Answer(Struct::new().with("Markers", request.structs("Markers").map(refused).collect::<Vec<_>>()))
}

/// The answer to TxnOffsetCommit with these errors, by topic.
fn offsets_answer(codes: impl IntoIterator<Item = i16>, request: &Struct) -> Struct {
    let topics = request.structs("Topics").zip(codes).map(|(topic, code)| {
        let entry = |partition: &Struct| {
            Struct::new().with("PartitionIndex", partition.i32("PartitionIndex")).with("ErrorCode", code)
        };
        let partitions: Vec<Struct> = topic.structs("Partitions").map(entry).collect();
        Struct::new().with("Name", topic.str("Name")).with("Partitions", partitions)
    });
    Struct::new().with("Topics", topics.collect::<Vec<_>>())
}

fn refuse_offsets(code: i16, request: &Struct) -> Next {
    Next::Answer(offsets_answer(std::iter::repeat(code), request))
}

/// Offsets in a transaction are written where it is.
fn commit_offsets(asked: &Asked, request: Struct) -> Next {
    let open = open_on(asked, request.int("ProducerId"));
    let chain = match one_chain(asked, request.str("TransactionalId"), request.array("Topics"), open) {
        Ok(chain) => chain,
        Err(refusal) => {
            let answer = offsets_answer(refusal.codes.iter().copied(), &request);
            return refusal.answer(answer);
        }
    };
    // A late request of a transaction that has ended must not open another one.
    let is_late = asked.virtual_cluster.home().commits.holders.is_idle(producer(&request));
    if is_late || transactions::begins(asked.key, asked.version) {
        return write_offsets(asked, chain, request);
    }
    // Also sent for an unknown producer, because a restart forgets what was deferred. A coordinator that has the group already writes nothing.
    let add = ["TransactionalId", "ProducerId", "ProducerEpoch", "GroupId"]
        .into_iter()
        .fold(Struct::new(), |add, field| add.with(field, request.get(field).clone()));
    let (add, asked) =
        (asked.call_api(chain, ApiKey::ADD_OFFSETS_TO_TXN, ADDED_BY_CLIENTS, add), asked.clone());
    let then = move |answers: Answers| {
        let answer = answers.into_iter().flatten().next();
        match answer.map_or(error::COORDINATOR_NOT_AVAILABLE, |answer| answer.i16("ErrorCode")) {
            0 => write_offsets(&asked, chain, request),
            code => refuse_offsets(as_error_of_offsets(code, asked.version), &request),
        }
    };
    Next::Ask(vec![add], Then::new(then))
}

/// An error of AddOffsetsToTxn as one that clients expect of TxnOffsetCommit.
fn as_error_of_offsets(code: i16, version: i16) -> i16 {
    match code {
        error::PRODUCER_FENCED => error::INVALID_PRODUCER_EPOCH,
        error::UNKNOWN_PRODUCER_ID => transactions::lost(ApiKey::TXN_OFFSET_COMMIT, version),
        _ if transactions::is_final(code) => code,
        // Every client of these versions retries this error, and kafkajs no other.
        _ if version < 2 => error::UNKNOWN_TOPIC_OR_PARTITION,
        _ => transactions::later(ApiKey::TXN_OFFSET_COMMIT),
    }
}

/// Writes the offsets of a transaction. The home chain of a classic group says whether the member may.
fn write_offsets(asked: &Asked, chain: ChainIndex, request: Struct) -> Next {
    let group = request.str("GroupId");
    if let Some(member) = asked.member(&request) {
        let committer = member.committer(chain, request.i32("GenerationIdOrMemberEpoch"));
        // Producers do not know the errors of KIP-848.
        return match as_committer(&request, committer) {
            Ok(body) => send_offsets(asked, chain, body),
            Err(_) => refuse_offsets(error::ILLEGAL_GENERATION, &request),
        };
    }
    if !renewal::admits(asked, &request) {
        return refuse_offsets(error::COORDINATOR_LOAD_IN_PROGRESS, &request);
    }
    let member = Member::of(asked, &request);
    let Some(member) = member.filter(|_| chain != asked.home_of(group)) else {
        return send_offsets(asked, chain, request);
    };
    if is_marked(request.i32("GenerationIdOrMemberEpoch")) {
        return refuse_offsets(error::ILLEGAL_GENERATION, &request);
    }
    if has_moved(asked, &request) {
        return refuse_offsets(error::UNKNOWN_MEMBER_ID, &request);
    }
    let (asked, after) = (asked.clone(), member.clone());
    member.check(move |refusal| match refusal {
        Some(code) => refuse_offsets(code, &request),
        None => send_offsets(&asked, chain, without_member(request.clone())).and_then(move |written| {
            // After a refusal its client aborts, and with that what was written.
            after.check(move |refusal| {
                refusal.map_or(Next::Answer(written), |code| refuse_offsets(code, &request))
            })
        }),
    })
}

fn send_offsets(asked: &Asked, chain: ChainIndex, request: Struct) -> Next {
    asked.call(chain, request.clone()).then(move |written| {
        written.map_or_else(|| refuse_offsets(error::COORDINATOR_LOAD_IN_PROGRESS, &request), Next::Answer)
    })
}

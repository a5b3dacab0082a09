//! Transactions: each is one chain's, whichever its first partition is on. A producer that has had its id from another chain gets one there
//! without noticing it, as after a switch (`chain/holders.rs`).

use super::{
    Asked, Next, Then,
    offsets::{Member, as_committer, failed, has_moved, without_member},
    renewal,
};
use crate::{
    chain::{holders::Identity, producer_ids::ProducerIds},
    rules::error,
    signal::Signal,
    snapshot::ChainIndex,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::collections::BTreeSet;

const INVALID_TXN_STATE: i16 = 48;
const ILLEGAL_GENERATION: i16 = 22;
const OPERATION_NOT_ATTEMPTED: i16 = 55;
/// Versions of AddPartitionsToTxn that clients send.
const ADDED_BY_CLIENTS: i16 = 3;

pub(super) fn begin(asked: &Asked, request: Struct) -> Next {
    let producer = Identity {
        id: request.get("ProducerId").as_int().unwrap_or(-1),
        epoch: request.i16("ProducerEpoch"),
    };
    let is_replaced =
        || producer.id >= 0 && asked.virtual_cluster.home().commits.holders.is_replaced(producer);
    match asked.key {
        // Whatever else it sends ends in one of these two, with which it would take the transactional id back.
        ApiKey::INIT_PRODUCER_ID if is_replaced() => fenced(asked.version >= 4),
        ApiKey::END_TXN if is_replaced() => fenced(asked.version >= 2),
        ApiKey::INIT_PRODUCER_ID => Next::Pass(of_producer(asked, request.opt_str("TransactionalId"))),
        ApiKey::ADD_PARTITIONS_TO_TXN if asked.version > ADDED_BY_CLIENTS => {
            Next::Answer(Struct::new().with("ErrorCode", error::CLUSTER_AUTHORIZATION_FAILED))
        }
        ApiKey::ADD_PARTITIONS_TO_TXN => add_partitions(asked, &request),
        ApiKey::WRITE_TXN_MARKERS => write_markers(asked, &request),
        ApiKey::TXN_OFFSET_COMMIT => commit_offsets(asked, request),
        _ => {
            let open = open_on(asked, request.int("ProducerId"));
            Next::Pass(open.unwrap_or_else(|| of_producer(asked, request.opt_str("TransactionalId"))))
        }
    }
}

fn fenced(knows_producer_fenced: bool) -> Next {
    const PRODUCER_FENCED: i16 = 90;
    let code = if knows_producer_fenced { PRODUCER_FENCED } else { error::INVALID_PRODUCER_EPOCH };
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
    match distinct.first() {
        Some(only) if distinct.len() == 1 && !has_unknown => Ok(ChainIndex(*only)),
        None if !has_unknown => Ok(ChainIndex::HOME),
        _ => {
            let code = |chain: &Option<ChainIndex>| match chain {
                None => error::UNKNOWN_TOPIC_OR_PARTITION,
                Some(_) if has_unknown => OPERATION_NOT_ATTEMPTED,
                Some(_) => INVALID_TXN_STATE,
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
    let refused = topics.iter().filter_map(Value::as_struct).zip(&refusal.codes).map(|(topic, code)| {
        let entry = |index: &Value| {
            Struct::new().with("PartitionIndex", index.clone()).with("PartitionErrorCode", *code)
        };
        let partitions: Vec<Struct> = topic.array("Partitions").iter().map(entry).collect();
        Struct::new().with("Name", topic.str("Name")).with("ResultsByPartition", partitions)
    });
    let answer = Struct::new().with("ResultsByTopicV3AndBelow", refused.collect::<Vec<_>>());
    refusal.answer(answer)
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

/// Offsets in a transaction are written where it is. The home chain of a classic group says whether the member may.
fn commit_offsets(asked: &Asked, request: Struct) -> Next {
    let answer = |codes: &[i16], request: &Struct| {
        let topics = request.structs("Topics").zip(codes).map(|(topic, code)| {
            let entry = |partition: &Struct| {
                Struct::new().with("PartitionIndex", partition.i32("PartitionIndex")).with("ErrorCode", *code)
            };
            let partitions: Vec<Struct> = topic.structs("Partitions").map(entry).collect();
            Struct::new().with("Name", topic.str("Name")).with("Partitions", partitions)
        });
        Struct::new().with("Topics", topics.collect::<Vec<_>>())
    };
    let open = open_on(asked, request.int("ProducerId"));
    let chain = match one_chain(asked, request.str("TransactionalId"), request.array("Topics"), open) {
        Ok(chain) => chain,
        Err(refusal) => {
            let answer = answer(&refusal.codes, &request);
            return refusal.answer(answer);
        }
    };
    let refused = move |code: i16, request: &Struct| {
        Next::Answer(answer(&vec![code; request.array("Topics").len()], request))
    };
    let group = request.str("GroupId");
    if let Some(member) = asked.state().members.get(group, request.str("MemberId")) {
        let committer = member.committer(chain, request.i32("GenerationId"));
        // Producers do not know the errors of KIP-848.
        let Ok(body) = as_committer(&request, committer) else {
            return refused(ILLEGAL_GENERATION, &request);
        };
        let then = move |answers: Vec<Option<Struct>>| {
            let written = answers.into_iter().flatten().next();
            written.map_or_else(|| refused(error::COORDINATOR_LOAD_IN_PROGRESS, &request), Next::Answer)
        };
        return Next::Ask(vec![asked.call(chain, body)], Then::new(then));
    }
    if !renewal::admits(asked, &request) {
        return refused(error::COORDINATOR_LOAD_IN_PROGRESS, &request);
    }
    let member = Member::of(asked, &request, "GenerationId");
    let Some(member) = member.filter(|_| chain != asked.home_of(group)) else { return Next::Pass(chain) };
    if has_moved(asked, &request) {
        return refused(error::UNKNOWN_MEMBER_ID, &request);
    }
    let asked = asked.clone();
    let first = member.call();
    Next::Ask(
        vec![first],
        Then::new(move |answers| {
            if let Some(code) = Member::refusal(answers.first().and_then(Option::as_ref)) {
                return refused(code, &request);
            }
            let call = asked.call(chain, without_member(&request));
            let then = move |answers: Vec<Option<Struct>>| {
                let Some(written) = answers.into_iter().next().flatten() else {
                    return refused(error::COORDINATOR_LOAD_IN_PROGRESS, &request);
                };
                let check = move |answers: Vec<Option<Struct>>| {
                    match Member::refusal(answers.first().and_then(Option::as_ref)) {
                        // Its client aborts, and with that what was written.
                        Some(code) => refused(code, &request),
                        None => Next::Answer(written),
                    }
                };
                Next::Ask(vec![member.call()], Then::new(check))
            };
            Next::Ask(vec![call], Then::new(then))
        }),
    )
}

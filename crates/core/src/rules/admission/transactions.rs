//! Transactions, and the producers that carry them out.

use super::{
    Guard, Ruling,
    echo::{Echo, NUMBERS, PLAIN, name},
    ruling::{append, retain},
};
use crate::{
    access::acl::{
        CLUSTER,
        Operation::{Alter, ClusterAction, Describe, IdempotentWrite, Read, TwoPhaseCommit, Write},
        Resource::{Cluster, Group, Topic, TransactionalId},
    },
    support::error,
};
use pointsman_wire::value::{Struct, Value};

/// From this version on only brokers add partitions.
const OF_BROKERS: i16 = 4;

const ADDED_PARTITIONS: Echo =
    Echo { answered: "ResultsByPartition", error: "PartitionErrorCode", ..NUMBERS };
const ADDED: Echo = Echo {
    asked: "V3AndBelowTopics",
    answered: "ResultsByTopicV3AndBelow",
    copied: &[("Name", "Name")],
    within: Some(&ADDED_PARTITIONS),
    ..PLAIN
};
const DESCRIBED: Echo = Echo {
    asked: "TransactionalIds",
    answered: "TransactionStates",
    copied: &[("", "TransactionalId")],
    ..PLAIN
};
const MARKED_PARTITIONS: Echo = Echo { asked: "PartitionIndexes", ..NUMBERS };
const MARKED_TOPICS: Echo = Echo {
    asked: "Topics",
    answered: "Topics",
    copied: &[("Name", "Name")],
    within: Some(&MARKED_PARTITIONS),
    ..PLAIN
};
const MARKERS: Echo = Echo {
    asked: "Markers",
    answered: "Markers",
    copied: &[("ProducerId", "ProducerId")],
    within: Some(&MARKED_TOPICS),
    ..PLAIN
};

/// InitProducerId: for who may use the transactional id, or else may write anywhere. Transactions that another coordinator than Kafka's
/// commits (KIP-939) never time out, and need a right of their own.
pub(super) fn init_producer(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if let Some(id) = request.opt_str("TransactionalId") {
        let allowed = guard.may(Write, TransactionalId, id)
            && (!request.bool("Enable2Pc") || guard.may(TwoPhaseCommit, TransactionalId, id));
        return if allowed {
            Ruling::Pass
        } else {
            Ruling::refused(error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        };
    }
    let allowed = guard.has_some(Write, Topic) || guard.may_with_cluster(IdempotentWrite);
    if allowed { Ruling::Pass } else { Ruling::refused(error::CLUSTER_AUTHORIZATION_FAILED) }
}

/// AddPartitionsToTxn: all partitions or none.
pub(super) fn add_partitions(request: &mut Struct, version: i16, guard: &mut Guard) -> Ruling {
    if version >= OF_BROKERS {
        let allowed =
            guard.may_with_cluster(ClusterAction) && !names_reserved(request, "Transactions", guard);
        return if allowed { Ruling::Pass } else { Ruling::refused(error::CLUSTER_AUTHORIZATION_FAILED) };
    }
    if !guard.may(Write, TransactionalId, request.str("V3AndBelowTransactionalId")) {
        return ADDED.refuse_all(request, error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    }
    let mut allowed = true;
    let answered = |topic: &Value| {
        let name = name(topic, "Name");
        let code = match guard.may(Write, Topic, name) {
            false => error::TOPIC_AUTHORIZATION_FAILED,
            true if guard.exists(name) => error::OPERATION_NOT_ATTEMPTED,
            true => error::UNKNOWN_TOPIC_OR_PARTITION,
        };
        allowed &= code != error::TOPIC_AUTHORIZATION_FAILED;
        ADDED.refuse(topic, code)
    };
    let answered: Vec<Struct> = request.array(ADDED.asked).iter().map(answered).collect();
    if allowed { Ruling::Pass } else { Ruling::Answer(Struct::new().with(ADDED.answered, answered)) }
}

/// AddOffsetsToTxn.
pub(super) fn add_offsets(request: &mut Struct, version: i16, guard: &mut Guard) -> Ruling {
    match end(request, version, guard) {
        Ruling::Pass if !guard.may(Read, Group, request.str("GroupId")) => {
            Ruling::refused(error::GROUP_AUTHORIZATION_FAILED)
        }
        ruling => ruling,
    }
}

/// EndTxn.
pub(super) fn end(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    let allowed = guard.may(Write, TransactionalId, request.str("TransactionalId"));
    if allowed { Ruling::Pass } else { Ruling::refused(error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED) }
}

/// WriteTxnMarkers: for brokers, and for who may change the cluster.
pub(super) fn write_markers(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    let allowed = guard.has(Alter, Cluster, CLUSTER) || guard.may_with_cluster(ClusterAction);
    let allowed = allowed && !names_reserved(request, "Markers", guard);
    if allowed { Ruling::Pass } else { MARKERS.refuse_all(request, error::CLUSTER_AUTHORIZATION_FAILED) }
}

fn names_reserved(request: &Struct, array: &str, guard: &mut Guard) -> bool {
    let mut topics = request.structs(array).flat_map(|element| element.structs("Topics"));
    topics.any(|topic| guard.refuses_reserved(Write, topic.str("Name")))
}

/// DescribeTransactions: with the topics that the client may see.
pub(super) fn describe(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    let (refused, left) = DESCRIBED.take(request, |id| {
        (!guard.may(Describe, TransactionalId, name(id, "")))
            .then_some(error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    });
    if !left {
        return Ruling::parts(DESCRIBED.answered, refused, left);
    }
    let (edited, guard) = (!refused.is_empty(), guard.clone());
    let change = move |answer: &mut Struct| {
        for state in answer.structs_mut("TransactionStates") {
            retain(state, "Topics", |topic| guard.has(Describe, Topic, topic.str("Topic")));
        }
        append(answer, "TransactionStates", refused);
    };
    Ruling::Change { edited, amendment: super::Amendment::new(change) }
}

/// ListTransactions: those that the client may see.
pub(super) fn list(_: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    let guard = guard.clone();
    Ruling::amend(move |answer| {
        let visible = |state: &Struct| guard.has(Describe, TransactionalId, state.str("TransactionalId"));
        retain(answer, "TransactionStates", visible);
    })
}

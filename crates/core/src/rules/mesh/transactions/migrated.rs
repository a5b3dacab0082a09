//! Transactions in a mesh with migrated topics: none touches a topic during its cut, and none is reported with a wrong outcome after a restart.
//!
//! A restart forgets on which chain a transaction is open. Only the chain that gave a producer its id can judge that id then.

use super::{abort_deferred, as_error_of_offsets, existing, fenced, partitions_answer, refuse_offsets};
use crate::{
    chain::{holders::Identity, producer_ids::ProducerIds},
    rules::{
        error,
        mesh::{Answers, Asked, Call, Next, Then},
        transactions::{self, END_GIVES_ID},
    },
    snapshot::ChainIndex,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};

/// `None`: the request is served as in any mesh.
pub(super) fn begin(asked: &Asked, producer: Identity, request: &Struct) -> Option<Next> {
    let of = &asked.virtual_cluster;
    let migrated = of.migrated()?;
    let is_held = |topics: &str| request.structs(topics).any(|topic| migrated.holds(topic.str("Name")));
    let is_unknown = || {
        producer.id >= 0
            && request.opt_str("TransactionalId").is_some()
            && !of.home().commits.holders.knows(producer)
    };
    let later = transactions::later(ApiKey::ADD_PARTITIONS_TO_TXN);
    let origin = ProducerIds::term_of(producer.id).and_then(|term| existing(asked, term));
    let live = origin.filter(|chain| of.chain(*chain).is_live());
    match asked.key {
        ApiKey::ADD_PARTITIONS_TO_TXN if is_held("V3AndBelowTopics") => {
            Some(Next::Answer(partitions_answer(std::iter::repeat(later), request)))
        }
        ApiKey::TXN_OFFSET_COMMIT if is_held("Topics") => {
            Some(refuse_offsets(as_error_of_offsets(later, asked.version), request))
        }
        ApiKey::INIT_PRODUCER_ID if is_unknown() => live.map(Next::Pass),
        ApiKey::END_TXN if is_unknown() => match request.bool("Committed") {
            true => Some(commit(asked, origin, request)),
            false => live.map(|chain| abort_deferred(asked, chain, request.clone())),
        },
        _ => None,
    }
}

/// The commit of an unknown producer, whose transaction may be on another chain than its `origin`. Before transaction version 2 the coordinator
/// would take it for a retry of the last commit that it has seen, and confirm it. So it must have an open transaction.
fn commit(asked: &Asked, origin: Option<ChainIndex>, request: &Struct) -> Next {
    let knows_fenced = asked.version >= 2;
    let Some(chain) = origin.filter(|chain| !asked.virtual_cluster.chain(*chain).clusters.is_empty()) else {
        return fenced(knows_fenced);
    };
    let ids = vec![Value::from(request.str("TransactionalId"))];
    let describe =
        asked.call_api(chain, ApiKey::DESCRIBE_TRANSACTIONS, 0, Struct::new().with("TransactionalIds", ids));
    // Without that API no topic with transactions is migrated.
    if asked.version >= END_GIVES_ID || describe.version < 0 {
        return Next::Pass(chain);
    }
    let end = asked.call(chain, request.clone());
    let then = move |answers: Answers| match answers
        .iter()
        .flatten()
        .flat_map(|answer| answer.structs("TransactionStates"))
        .next()
    {
        Some(found) if found.str("TransactionState") == "Ongoing" => forward(end),
        Some(found) if transactions::settles(found.i16("ErrorCode")) => fenced(knows_fenced),
        _ => Next::Answer(unavailable()),
    };
    Next::Ask(vec![describe], Then::new(then))
}

fn forward(call: Call) -> Next {
    let then =
        |answers: Answers| Next::Answer(answers.into_iter().flatten().next().unwrap_or_else(unavailable));
    Next::Ask(vec![call], Then::new(then))
}

fn unavailable() -> Struct {
    Struct::new().with("ErrorCode", error::COORDINATOR_NOT_AVAILABLE)
}

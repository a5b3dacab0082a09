//! Transactional producers that Pointsman does not know, as after a restart. None may get the outcome of another transaction.
//!
//! A restart forgets on which chain a transaction is open. Only the *origin*, the chain that gave a producer its id, can judge that id then,
//! and a chain that has replayed its transaction.

use super::{abort_deferred, existing, fenced};
use crate::{
    producers::{holders::Identity, producer_ids::ProducerIds},
    rules::{
        mesh::{Answers, Asked, Call, Next, Then},
        transactions::{self, END_GIVES_ID},
    },
    snapshot::ChainIndex,
    support::error,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};

/// `None`: the request is served like that of a known producer.
pub(super) fn begin(asked: &Asked, producer: Identity, request: &Struct) -> Option<Next> {
    let of = &asked.virtual_cluster;
    let holders = &of.home().commits.holders;
    let is_concerned =
        asked.key == ApiKey::END_TXN || (asked.key == ApiKey::INIT_PRODUCER_ID && of.migrated().is_some());
    let has_id = is_concerned && producer.id >= 0 && request.opt_str("TransactionalId").is_some();
    // Without renewals a producer has all its transactions on one chain.
    if !has_id || holders.knows(producer) || holders.never_renews() {
        return None;
    }
    let origin = ProducerIds::term_of(producer.id).and_then(|term| existing(asked, term));
    let origin = origin.filter(|chain| !of.chain(*chain).clusters.is_empty());
    if asked.key == ApiKey::INIT_PRODUCER_ID {
        origin.filter(|chain| of.chain(*chain).is_live()).map(Next::Pass)
    } else if request.bool("Committed") {
        let renewed_on = holders.formerly_renewed_in(producer).and_then(|term| existing(asked, term));
        if let Some(chain) = renewed_on.filter(|_| asked.version >= END_GIVES_ID) {
            return Some(Next::Pass(chain));
        }
        Some(origin.map_or_else(|| in_doubt(asked), |chain| commit(asked, chain, request)))
    } else {
        // Even if the origin is down: a transaction that stayed open there would become a part of the next one.
        origin.map(|chain| abort_deferred(asked, chain, request.clone()))
    }
}

/// For a request without a topic: the chain whose stored replay has this producer.
pub(super) fn replayed_on(asked: &Asked, producer: Identity) -> Option<ChainIndex> {
    let holders = &asked.virtual_cluster.home().commits.holders;
    let is_concerned =
        matches!(asked.key, ApiKey::END_TXN | ApiKey::ADD_OFFSETS_TO_TXN) && !holders.knows(producer);
    existing(asked, holders.replayed_in(producer).filter(|_| is_concerned)?)
}

/// Gives it to that chain if a transaction is open there, which would otherwise become a part of the next one.
pub(super) fn if_open(
    asked: &Asked,
    chain: ChainIndex,
    request: Struct,
    otherwise: fn(&Asked, Struct) -> Next,
) -> Next {
    let describe = describe(asked, chain, &request);
    // With version 2 an epoch has only one transaction.
    if describe.version < 0 || (asked.key == ApiKey::END_TXN && asked.version >= END_GIVES_ID) {
        return Next::Pass(chain);
    }
    let asked = asked.clone();
    let then = move |answers: Answers| match answers.iter().flatten().find_map(state) {
        Some(found) if found.str("TransactionState") == "Ongoing" => forward(asked.call(chain, request)),
        Some(found) if transactions::settles(found.i16("ErrorCode")) => {
            match otherwise(&asked, request.clone()) {
                Next::Pass(other) => forward(asked.call(other, request)),
                next => next,
            }
        }
        _ => Next::Answer(unavailable()),
    };
    Next::Ask(vec![describe], Then::new(then))
}

/// The transaction may be on another chain. Before transaction version 2 the origin would take its commit for a retry of the last one that it
/// has seen, and confirm it. So the origin must have an open transaction, or be the only chain that has had any.
fn commit(asked: &Asked, origin: ChainIndex, request: &Struct) -> Next {
    if asked.version >= END_GIVES_ID {
        return Next::Pass(origin);
    }
    let describe = describe(asked, origin, request);
    if describe.version < 0 {
        return in_doubt(asked);
    }
    let (asked, end) = (asked.clone(), asked.call(origin, request.clone()));
    let then = move |answers: Answers| match answers.iter().flatten().find_map(state) {
        Some(found) if found.str("TransactionState") == "Ongoing" => forward(end),
        Some(found) if transactions::settles(found.i16("ErrorCode")) => forward_if_only_chain(&asked, end),
        _ => Next::Answer(unavailable()),
    };
    Next::Ask(vec![describe], Then::new(then))
}

/// Forwards a commit if every other chain says that it does not know the transactional id.
fn forward_if_only_chain(asked: &Asked, end: Call) -> Next {
    let of = &asked.virtual_cluster;
    let others: Vec<ChainIndex> = asked.chains().filter(|chain| *chain != end.chain()).collect();
    // After a switch the cluster that knew it is not asked.
    let can_tell = |chain: &ChainIndex| {
        of.chain(*chain).active.as_ref().is_some_and(|term| term.producer_ids.is_first_term())
    };
    if !others.iter().all(can_tell) {
        return in_doubt(asked);
    }
    let calls = others.into_iter().map(|chain| describe(asked, chain, &end.body)).collect();
    let refusal = in_doubt(asked);
    let then = move |answers: Answers| {
        // The right to write with an id includes the right to describe it.
        let is_unused = |found: &Struct| {
            matches!(
                found.i16("ErrorCode"),
                error::TRANSACTIONAL_ID_NOT_FOUND | error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
            )
        };
        let is_only = answers.iter().all(|answer| answer.as_ref().and_then(state).is_some_and(is_unused));
        if is_only { forward(end) } else { refusal }
    };
    Next::Ask(calls, Then::new(then))
}

fn describe(asked: &Asked, chain: ChainIndex, request: &Struct) -> Call {
    let ids = vec![Value::from(request.str("TransactionalId"))];
    asked.call_api(chain, ApiKey::DESCRIBE_TRANSACTIONS, 0, Struct::new().with("TransactionalIds", ids))
}

fn state(described: &Struct) -> Option<&Struct> {
    described.structs("TransactionStates").next()
}

/// A fatal error. After an abortable one the application would repeat a transaction that may be committed.
fn in_doubt(asked: &Asked) -> Next {
    fenced(asked.version >= 2)
}

fn forward(call: Call) -> Next {
    call.then(|answer| Next::Answer(answer.unwrap_or_else(unavailable)))
}

fn unavailable() -> Struct {
    Struct::new().with("ErrorCode", error::COORDINATOR_NOT_AVAILABLE)
}

//! Lists that all chains contribute to. A chain without a cluster is left out: what is known is answered.

use super::{Answers, Asked, Next, Then, join, keep};
use crate::{
    rules::{Route, rule},
    snapshot::ChainIndex,
    support::error,
};
use pointsman_wire::value::Struct;
use std::{cmp::Reverse, collections::HashSet};

/// Asks all chains the same.
pub(super) fn every(
    asked: &Asked,
    request: Struct,
    then: impl FnOnce(Answers) -> Struct + Send + 'static,
) -> Next {
    let requests = std::iter::repeat_n(request, asked.virtual_cluster.chains.len());
    let calls = asked.chains().zip(requests).map(|(chain, request)| asked.call(chain, request)).collect();
    Next::Ask(calls, Then::new(move |answers| Next::Answer(then(answers))))
}

/// An error if no chain has answered, or if one refuses. A cluster without an authorizer has no ACLs.
pub(super) fn listed(answers: Answers, array: &'static str) -> Struct {
    if let Some(refusal) = answers
        .iter()
        .flatten()
        .find(|answer| !matches!(answer.i16("ErrorCode"), 0 | error::SECURITY_DISABLED))
    {
        return refusal.clone();
    }
    if answers.iter().all(Option::is_none) {
        return Struct::new().with("ErrorCode", error::COORDINATOR_NOT_AVAILABLE);
    }
    join(answers.into_iter().flatten(), array)
}

/// Only the first element with a key stays.
pub(super) fn unique(answer: &mut Struct, array: &str, key: impl Fn(&Struct) -> String) {
    let mut seen = HashSet::new();
    if let Some(elements) = answer.array_mut(array) {
        elements.retain(|element| element.as_struct().is_none_or(|element| seen.insert(key(element))));
    }
}

/// Sorts results so that [`unique`] keeps an error.
pub(super) fn failures_first(answer: &mut Struct, array: &str) {
    if let Some(results) = answer.array_mut(array) {
        results.sort_by_key(|result| result.as_struct().is_some_and(|result| result.int("ErrorCode") == 0));
    }
}

/// A list for which clients ask every broker. The first slot has all of it, because an entry may be on brokers behind several slots.
pub(super) fn of_all_brokers(
    asked: &Asked,
    request: Struct,
    array: &'static str,
    then: impl FnOnce(Struct) -> Struct + Send + 'static,
) -> Next {
    match asked.slot {
        Some(1..) => Next::Answer(Struct::new()),
        _ => every(asked, request, move |answers| then(listed(answers, array))),
    }
}

pub(super) fn transactions(asked: &Asked, request: Struct) -> Next {
    of_all_brokers(asked, request, "TransactionStates", latest_transactions)
}

pub(super) fn describe_transactions(asked: &Asked, request: Struct) -> Next {
    every(asked, request, |answers| latest_transactions(listed(answers, "TransactionStates")))
}

/// A transactional id is known to each chain on which it has had a producer. An open transaction counts, or else the latest one.
fn latest_transactions(mut answer: Struct) -> Struct {
    let rank = |state: &Struct| {
        let rank = match (state.i16("ErrorCode"), state.str("TransactionState")) {
            (0, "Ongoing" | "PrepareCommit" | "PrepareAbort") => 0,
            (0, "Empty") => 2,
            (0, _) => 1,
            (error::TRANSACTIONAL_ID_NOT_FOUND, _) => 4,
            _ => 3,
        };
        (rank, Reverse(state.int("TransactionStartTimeMs")))
    };
    if let Some(states) = answer.array_mut("TransactionStates") {
        states.sort_by_key(|state| state.as_struct().map(rank));
    }
    unique(&mut answer, "TransactionStates", |state| state.str("TransactionalId").to_owned());
    answer
}

pub(super) fn config_resources(asked: &Asked, request: Struct) -> Next {
    const TOPIC: i64 = 2;
    let of = asked.clone();
    every(asked, request, move |mut answers| {
        for (chain, answer) in of.chains().zip(&mut answers) {
            let shown = |resource: &Struct| {
                resource.int("ResourceType") != TOPIC || of.shows(chain, resource.str("ResourceName"))
            };
            answer.iter_mut().for_each(|answer| keep(answer, "ConfigResources", shown));
        }
        let mut answer = listed(answers, "ConfigResources");
        unique(&mut answer, "ConfigResources", resource_key);
        answer
    })
}

pub(super) fn resource_key(resource: &Struct) -> String {
    format!("{} {}", resource.int("ResourceType"), resource.str("ResourceName"))
}

/// The directories of the broker behind the client's slot, with topics that clients may see.
pub(super) fn log_dirs(asked: &Asked, request: Struct) -> Next {
    let Some(slot) = slot(asked) else { return without_slot(asked, &request) };
    let chain = asked.chain_of_slot(slot);
    let (calls, of) = (vec![asked.call(chain, request)], asked.clone());
    let then = move |answers: Answers| {
        let answer = answers.into_iter().flatten().next();
        let mut answer =
            answer.unwrap_or_else(|| Struct::new().with("ErrorCode", error::BROKER_NOT_AVAILABLE));
        for directory in answer.structs_mut("Results") {
            keep(directory, "Topics", |topic| of.shows(chain, topic.str("Name")));
        }
        Next::Answer(answer)
    };
    Next::Ask(calls, Then::new(then))
}

/// Moves replicas of the broker behind the client's slot.
#[expect(clippy::needless_pass_by_value, reason = "the table has one type of functions")]
pub(super) fn alter_log_dirs(asked: &Asked, request: Struct) -> Next {
    slot(asked).map_or_else(|| without_slot(asked, &request), |slot| Next::Pass(asked.chain_of_slot(slot)))
}

fn slot(asked: &Asked) -> Option<usize> {
    asked.slot.or((asked.virtual_cluster.slots.len() == 1).then_some(0))
}

/// Refuses a request about "this broker" on a port that all slots share. A chain with one broker would take it for its own.
fn without_slot(asked: &Asked, request: &Struct) -> Next {
    match rule(asked.key.0).map(|rule| rule.route) {
        Some(Route::Slot(refusal)) => Next::Answer(refusal(request, error::INVALID_REQUEST)),
        _ => Next::Pass(ChainIndex::HOME),
    }
}

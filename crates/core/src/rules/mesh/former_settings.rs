//! Changes of the settings of migrated topics. They reach the former clusters too, whose records would otherwise keep the old retention.
//!
//! A former cluster gets only what the present one has accepted. If it fails, the client gets the error and can repeat the change.

use super::{
    Answers, Asked, NO_CLUSTER, Next, Then, keep,
    table::{Begin, answered},
};
use crate::{
    log::{ClusterId, migration::Placement},
    snapshot::Migrated,
    support::error,
};
use pointsman_wire::{ApiKey, value::Struct};
use std::sync::Arc;

pub(super) const ALTER_CONFIGS: ApiKey = ApiKey(33);
pub(super) const INCREMENTAL_ALTER_CONFIGS: ApiKey = ApiKey(44);
const TOPIC: i64 = 2;
/// The operations of IncrementalAlterConfigs that add a value. AlterConfigs has only the first.
const SET_OR_APPEND: [i64; 2] = [0, 2];
const NOT_RETIRED: &str = "a topic of this request cannot be compacted while it is on a former cluster too: run `pointsman migrate retire` first";

/// Whether a request changes a topic that has a former cluster.
pub(super) fn reaches_former(migrated: &Migrated, request: &Struct) -> bool {
    request.structs("Resources").any(|resource| unretired(migrated, resource).is_some())
}

pub(super) fn alter(begin: Begin, asked: Asked, migrated: Arc<Migrated>, request: Struct) -> Next {
    if request.structs("Resources").any(|resource| begins_compaction(&migrated, resource)) {
        return Next::Answer(failed(&request, error::POLICY_VIOLATION, NOT_RETIRED));
    }
    let fallback = failed(&request, error::BROKER_NOT_AVAILABLE, NO_CLUSTER);
    let first = answered(begin, &asked, request.clone(), fallback);
    first.and_then(move |answer| alter_former(&asked, &migrated, &request, answer))
}

/// The placement of a resource or its result, if that is a topic with a former cluster.
fn unretired<'a>(migrated: &'a Migrated, resource: &Struct) -> Option<&'a Placement> {
    let placement = migrated.get(resource.str("ResourceName"))?;
    (resource.int("ResourceType") == TOPIC && placement.former().next().is_some()).then_some(placement)
}

/// Each cluster compacts alone, so a tombstone on the present one would not remove a value on a former one.
fn begins_compaction(migrated: &Migrated, resource: &Struct) -> bool {
    unretired(migrated, resource).is_some()
        && !migrated.placements.has_copy(resource.str("ResourceName"))
        && resource.structs("Configs").any(|setting| {
            setting.str("Name") == "cleanup.policy"
                && setting.str("Value").contains("compact")
                && SET_OR_APPEND.contains(&setting.int("ConfigOperation"))
        })
}

fn failed(request: &Struct, code: i16, text: &str) -> Struct {
    let result = |resource: &Struct| {
        Struct::new()
            .with("ResourceType", resource.int("ResourceType"))
            .with("ResourceName", resource.str("ResourceName"))
            .with("ErrorCode", code)
            .with("ErrorMessage", text)
    };
    Struct::new().with("Responses", request.structs("Resources").map(result).collect::<Vec<_>>())
}

fn is_success(result: &Struct, topic: &str) -> bool {
    result.int("ResourceType") == TOPIC && result.str("ResourceName") == topic && result.int("ErrorCode") == 0
}

fn alter_former(asked: &Asked, migrated: &Migrated, request: &Struct, mut answer: Struct) -> Next {
    let (mut calls, mut called) = (Vec::new(), Vec::new());
    for resource in request.structs("Resources") {
        let Some(placement) = unretired(migrated, resource) else { continue };
        let (topic, mut change) = (resource.str("ResourceName"), resource.clone());
        // Throttles name brokers of the present cluster.
        keep(&mut change, "Configs", |setting| !setting.str("Name").ends_with("throttled.replicas"));
        let is_empty = asked.key == INCREMENTAL_ALTER_CONFIGS && change.array("Configs").is_empty();
        if is_empty || !answer.structs("Responses").any(|result| is_success(result, topic)) {
            continue;
        }
        // A topic that was created again there is somebody else's. A chain with one log knows that of each cluster itself.
        let is_ours =
            |holder: &ClusterId| migrated.placements.has_one_log || !migrated.is_replaced(topic, *holder);
        for chain in placement.former().filter(is_ours).filter_map(|cluster| migrated.chain_of(cluster)) {
            let body = Struct::new().with("ValidateOnly", request.bool("ValidateOnly"));
            calls.push(asked.call(chain, body.with("Resources", vec![change.clone()])));
            called.push(topic.to_owned());
        }
    }
    if calls.is_empty() {
        return Next::Answer(answer);
    }
    let then = move |answers: Answers| {
        for (topic, former) in called.iter().zip(&answers) {
            let Some((code, why)) = failure(former.as_ref()) else { continue };
            for result in answer.structs_mut("Responses").filter(|result| is_success(result, topic)) {
                result.set("ErrorCode", code);
                result.set(
                    "ErrorMessage",
                    format!("the topic's current cluster has accepted the change, but a former one has not ({why}): repeat it"),
                );
            }
        }
        Next::Answer(answer)
    };
    Next::Ask(calls, Then::new(then))
}

/// The error of a former cluster. It is none that the topic was deleted there.
fn failure(answer: Option<&Struct>) -> Option<(i16, &str)> {
    let Some(result) = answer.and_then(|answer| answer.structs("Responses").next()) else {
        return Some((error::BROKER_NOT_AVAILABLE, NO_CLUSTER));
    };
    match result.i16("ErrorCode") {
        0 | error::UNKNOWN_TOPIC_OR_PARTITION => None,
        code => Some((code, result.str("ErrorMessage"))),
    }
}

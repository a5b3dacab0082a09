//! Requests whose partitions go to their leaders: refused ones are answered here, the others are sent.

use super::{
    Guard, error,
    table::{Check, check},
};
use crate::{
    acl::{
        CLUSTER,
        Operation::{self, ClusterAction, Write},
        Resource::{Cluster, Topic, TransactionalId},
    },
    rules::request::{Scan, TopicRef},
};
use pointsman_wire::{
    ApiKey,
    cursor::{Cursor, Kind},
    tables::{self, produce_request},
};
use std::num::NonZero;

/// Marks the partitions of a request that the client has no right to. `body`: the request's. Returns whether there are any.
pub fn judge_partitions(key: ApiKey, version: i16, body: &[u8], scan: &mut Scan, guard: &mut Guard) -> bool {
    let Some(Check::Topics(operation)) = check(key.0) else { return false };
    // Replicas ask it too.
    let is_reserved = |topic: &TopicRef| topic.name.as_ref().is_some_and(|name| Topic.is_reserved(name));
    if key == ApiKey::OFFSET_FOR_LEADER_EPOCH
        && guard.has(ClusterAction, Cluster, CLUSTER)
        && !scan.topics.iter().any(is_reserved)
    {
        return false;
    }
    if key == ApiKey::PRODUCE && scan.partitions.iter().any(|partition| partition.transactional) {
        let id = transactional_id(version, body);
        if !id.is_some_and(|id| guard.may(Write, TransactionalId, id)) {
            let code = NonZero::new(error::TRANSACTIONAL_ID);
            scan.partitions.iter_mut().for_each(|partition| partition.refused = code);
            return true;
        }
    }
    // The usual case takes no memory.
    let allowed = |topic: &TopicRef| topic.name.as_ref().is_some_and(|n| guard.has(operation, Topic, n));
    if scan.topics.iter().all(allowed) {
        return false;
    }
    let codes: Vec<_> = scan.topics.iter().map(|topic| refusal(topic, operation, guard)).collect();
    let mut refused = false;
    for partition in &mut scan.partitions {
        if let Some(code) = codes[partition.topic] {
            partition.refused = Some(code);
            refused = true;
        }
    }
    refused
}

/// The error of a batch that the client may not produce to this topic.
pub fn may_produce(
    topic: &TopicRef,
    transaction: Option<Option<&str>>,
    guard: &mut Guard,
) -> Option<NonZero<i16>> {
    if let Some(id) = transaction
        && !id.is_some_and(|id| guard.may(Write, TransactionalId, id))
    {
        return NonZero::new(error::TRANSACTIONAL_ID);
    }
    refusal(topic, Write, guard)
}

fn refusal(topic: &TopicRef, operation: Operation, guard: &mut Guard) -> Option<NonZero<i16>> {
    let code = match &topic.name {
        Some(name) if guard.may(operation, Topic, name) => return None,
        Some(_) => error::TOPIC,
        // No client received this id, so it may be one of the cluster's own.
        None => error::UNKNOWN_TOPIC_ID,
    };
    NonZero::new(code)
}

/// The transactional id that a Produce request begins with. `body`: its beginning, at least up to the topics.
pub fn transactional_id(version: i16, body: &[u8]) -> Option<&str> {
    let event =
        Cursor::new(tables::request(ApiKey::PRODUCE.0, version)?, version, body.len()).next(body).ok()??;
    match event.kind {
        Kind::Text { prefix, null: false } if event.field.id == produce_request::TRANSACTIONAL_ID => {
            std::str::from_utf8(&body[event.at + usize::from(prefix)..event.at + event.len]).ok()
        }
        _ => None,
    }
}

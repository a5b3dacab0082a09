//! Requests whose partitions go to their leaders: refused ones are answered here, the others are sent.

use super::{
    Guard,
    table::{Check, check},
};
use crate::{
    access::acl::{
        CLUSTER,
        Operation::{self, ClusterAction, Write},
        Resource::{Cluster, Topic, TransactionalId},
    },
    rules::request::{Scan, TopicRef},
    support::error,
};
use pointsman_wire::{
    ApiKey,
    cursor::{Cursor, Kind},
    tables::{self, produce_request},
};
use std::num::NonZero;

impl Scan {
    /// The topics from that of partition number `first` on. From 0 on they include those without partitions.
    #[inline]
    pub(crate) fn topics_from(&self, first: usize) -> &[TopicRef] {
        let partition = self.partitions.get(first).filter(|_| first > 0);
        &self.topics[partition.map_or(0, |partition| partition.topic)..]
    }

    /// The right on all its topics with which [`judge_partitions`] refuses nothing; `None`: it needs others too.
    pub(crate) fn sufficient_right(&self, key: ApiKey) -> Option<Operation> {
        let Some(Check::Topics(operation)) = check(key.0) else { return None };
        self.partitions.iter().all(|partition| partition.transactional.is_none()).then_some(operation)
    }
}

/// Marks the partitions from number `first` on that the client has no right to. Returns whether there are any. `body`: the request's; that of a
/// Produce may end before its topics.
pub fn judge_partitions(
    (key, version): (ApiKey, i16),
    body: &[u8],
    scan: &mut Scan,
    first: usize,
    guard: &mut Guard,
) -> bool {
    let Some(Check::Topics(operation)) = check(key.0) else { return false };
    // Replicas ask it too.
    let is_reserved = |topic: &TopicRef| topic.name.as_ref().is_some_and(|name| Topic.is_reserved(name));
    if key == ApiKey::OFFSET_FOR_LEADER_EPOCH
        && guard.has(ClusterAction, Cluster, CLUSTER)
        && !scan.topics.iter().any(is_reserved)
    {
        return false;
    }
    if key == ApiKey::PRODUCE {
        // As in Kafka, one transactional batch without the right refuses the others too.
        let ((earlier, partitions), code) =
            (scan.partitions.split_at_mut(first), NonZero::new(error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED));
        let mut may_write =
            || transactional_id(version, body).is_some_and(|id| guard.may(Write, TransactionalId, id));
        if earlier.last().is_some_and(|earlier| earlier.refused == code)
            || (partitions.iter().any(|partition| partition.transactional.is_some()) && !may_write())
        {
            partitions.iter_mut().for_each(|partition| partition.refused = code);
            return true;
        }
    }
    let topics = scan.topics_from(first);
    let from = scan.topics.len() - topics.len();
    // The usual case takes no memory.
    let allowed = |topic: &TopicRef| topic.name.as_ref().is_some_and(|n| guard.has(operation, Topic, n));
    if topics.iter().all(allowed) {
        return false;
    }
    let codes: Vec<_> = topics.iter().map(|topic| refusal(topic, operation, guard)).collect();
    let mut refused = false;
    for partition in &mut scan.partitions[first..] {
        if let Some(code) = codes[partition.topic - from] {
            partition.refused = Some(code);
            refused = true;
        }
    }
    refused
}

fn refusal(topic: &TopicRef, operation: Operation, guard: &mut Guard) -> Option<NonZero<i16>> {
    let code = match &topic.name {
        Some(name) if guard.may(operation, Topic, name) => return None,
        Some(_) => error::TOPIC_AUTHORIZATION_FAILED,
        // No client received this id, so it may be one of the cluster's own.
        None => error::UNKNOWN_TOPIC_ID,
    };
    NonZero::new(code)
}

/// The transactional id that a Produce request begins with. `body`: its beginning, at least up to the topics.
fn transactional_id(version: i16, body: &[u8]) -> Option<&str> {
    let event =
        Cursor::new(tables::request(ApiKey::PRODUCE.0, version)?, version, body.len()).next(body).ok()??;
    match event.kind {
        Kind::Text { prefix, null: false } if event.field.id == produce_request::TRANSACTIONAL_ID => {
            std::str::from_utf8(&body[event.at + usize::from(prefix)..event.at + event.len]).ok()
        }
        _ => None,
    }
}

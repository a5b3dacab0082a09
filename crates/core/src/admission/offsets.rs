//! Positions of groups: committed, fetched and deleted.

use super::{
    Amendment, Guard, Ruling,
    echo::{Echo, NUMBERS, PARTITIONS, PLAIN, TOPICS, name},
    error,
    ruling::{append, retain},
};
use crate::acl::{
    Operation::{Delete, Describe, Read, Write},
    Resource::{Group, Topic, TransactionalId},
};
use pointsman_wire::value::{Struct, Value};
use std::collections::BTreeMap;

/// From this version on one request asks for several groups.
const MANY_GROUPS: i16 = 8;
/// From this version on an answer has an error of its own.
const OWN_ERROR: i16 = 2;

const INDEXES: Echo =
    Echo { asked: "PartitionIndexes", unknown: &["CommittedOffset", "CommittedLeaderEpoch"], ..NUMBERS };
const FETCHED: Echo = Echo { within: Some(&INDEXES), ..TOPICS };
pub(super) const GROUPS: Echo =
    Echo { asked: "Groups", answered: "Groups", copied: &[("GroupId", "GroupId")], ..PLAIN };
const DELETED: Echo = Echo { within: Some(&PARTITIONS), ..TOPICS };

/// The error of a topic with which the client lacks a right.
fn refusal(topic: &Value, operation: crate::acl::Operation, guard: &mut Guard) -> Option<i16> {
    let Some(name) = guard.topic_of(topic.as_struct()?, "Name") else { return Some(error::UNKNOWN_TOPIC_ID) };
    (!guard.may(operation, Topic, &name)).then_some(error::TOPIC)
}

/// OffsetCommit.
pub(super) fn commit(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Read, Group, request.str("GroupId")) {
        return TOPICS.refuse_all(request, error::GROUP);
    }
    TOPICS.sift(request, |topic| refusal(topic, Read, guard))
}

/// TxnOffsetCommit.
pub(super) fn commit_transaction(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Write, TransactionalId, request.str("TransactionalId")) {
        return TOPICS.refuse_all(request, error::TRANSACTIONAL_ID);
    }
    commit(request, 0, guard)
}

/// OffsetDelete.
pub(super) fn delete(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Delete, Group, request.str("GroupId")) {
        return Ruling::refused(error::GROUP);
    }
    DELETED.sift(request, |topic| refusal(topic, Read, guard))
}

/// OffsetFetch.
pub(super) fn fetch(request: &mut Struct, version: i16, guard: &mut Guard) -> Ruling {
    if version >= MANY_GROUPS {
        return fetch_groups(request, guard);
    }
    if !guard.may(Describe, Group, request.str("GroupId")) {
        return refuse_fetch(request, version);
    }
    let all = request.get("Topics").is_null();
    if !all {
        return FETCHED.sift(request, |topic| refusal(topic, Describe, guard));
    }
    let guard = guard.clone();
    Ruling::amend(move |answer| show(answer, &guard))
}

/// Refuses the group of an OffsetFetch that has only one.
pub(super) fn refuse_fetch(request: &Struct, version: i16) -> Ruling {
    let each = if version < OWN_ERROR { FETCHED.refuse_each(request, error::GROUP) } else { Vec::new() };
    Ruling::Answer(Struct::new().with("ErrorCode", error::GROUP).with("Topics", each))
}

fn fetch_groups(request: &mut Struct, guard: &mut Guard) -> Ruling {
    let (refused, left) = GROUPS.take(request, |group| {
        let group = group.as_struct()?.str("GroupId");
        (!guard.may(Describe, Group, group)).then_some(error::GROUP)
    });
    if !left {
        return Ruling::parts("Groups", refused, left);
    }
    let mut edited = !refused.is_empty();
    // By group: the topics that were taken out of the request, or none where the client asked for all.
    let mut topics: BTreeMap<String, Option<Vec<Struct>>> = BTreeMap::new();
    for group in request.structs_mut("Groups") {
        let id = group.str("GroupId").to_owned();
        let named = !group.get("Topics").is_null();
        let secret = named.then(|| FETCHED.take(group, |topic| refusal(topic, Describe, guard)).0);
        edited |= secret.as_ref().is_some_and(|secret| !secret.is_empty());
        topics.insert(id, secret);
    }
    let guard = guard.clone();
    let change = move |answer: &mut Struct| {
        for group in answer.structs_mut("Groups").filter(|group| group.int("ErrorCode") == 0) {
            match topics.remove(group.str("GroupId")) {
                Some(Some(secret)) => append(group, "Topics", secret),
                _ => show(group, &guard),
            }
        }
        append(answer, "Groups", refused);
    };
    Ruling::Change { edited, amendment: Amendment::new(change) }
}

/// Takes out the topics that the client may not see.
fn show(answer: &mut Struct, guard: &Guard) {
    retain(answer, "Topics", |topic| {
        guard.topic_of(topic, "Name").is_some_and(|name| guard.has(Describe, Topic, &name))
    });
}

const SHARED: Echo = Echo { copied: &[("TopicName", "TopicName")], within: Some(&NUMBERS), ..TOPICS };

/// DescribeShareGroupOffsets.
pub(super) fn describe_share(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    let (refused, left) = GROUPS.take(request, |group| {
        let group = group.as_struct()?.str("GroupId");
        (!guard.may(Describe, Group, group)).then_some(error::GROUP)
    });
    if !left {
        return Ruling::parts("Groups", refused, left);
    }
    let mut edited = !refused.is_empty();
    let mut secret: BTreeMap<String, Vec<Struct>> = BTreeMap::new();
    for group in request.structs_mut("Groups") {
        let id = group.str("GroupId").to_owned();
        let (topics, _) = SHARED.take(group, |topic| {
            (!guard.may(Describe, Topic, name(topic, "TopicName"))).then_some(error::TOPIC)
        });
        edited |= !topics.is_empty();
        secret.insert(id, topics);
    }
    let guard = guard.clone();
    let change = move |answer: &mut Struct| {
        for group in answer.structs_mut("Groups").filter(|group| group.int("ErrorCode") == 0) {
            retain(group, "Topics", |topic| guard.has(Describe, Topic, topic.str("TopicName")));
            let topics = secret.remove(group.str("GroupId")).unwrap_or_default();
            append(group, "Topics", topics);
        }
        append(answer, "Groups", refused);
    };
    Ruling::Change { edited, amendment: Amendment::new(change) }
}

const SHARED_CHANGED: Echo = Echo { answered: "Responses", within: Some(&PARTITIONS), ..SHARED };

/// AlterShareGroupOffsets.
pub(super) fn alter_share(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Read, Group, request.str("GroupId")) {
        return Ruling::refused(error::GROUP);
    }
    share_topics(request, guard)
}

/// DeleteShareGroupOffsets.
pub(super) fn delete_share(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Delete, Group, request.str("GroupId")) {
        return Ruling::refused(error::GROUP);
    }
    share_topics(request, guard)
}

fn share_topics(request: &mut Struct, guard: &mut Guard) -> Ruling {
    SHARED_CHANGED
        .sift(request, |topic| (!guard.may(Read, Topic, name(topic, "TopicName"))).then_some(error::TOPIC))
}

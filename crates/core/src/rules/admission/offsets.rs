//! Positions of groups: committed, fetched and deleted.

use super::{
    Amendment, Guard, Ruling,
    echo::{Echo, NUMBERS, PARTITIONS, PLAIN, TOPICS, name},
    ruling::{append, retain},
};
use crate::{
    access::acl::{
        Operation::{Delete, Describe, Read, Write},
        Resource::{Group, Topic, TransactionalId},
    },
    support::error,
};
use pointsman_wire::value::{Struct, Value};
use std::collections::{BTreeMap, VecDeque};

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
fn refusal(topic: &Value, operation: crate::access::acl::Operation, guard: &mut Guard) -> Option<i16> {
    let Some(name) = guard.topic_of(topic.as_struct()?, "Name") else { return Some(error::UNKNOWN_TOPIC_ID) };
    (!guard.may(operation, Topic, &name)).then_some(error::TOPIC_AUTHORIZATION_FAILED)
}

/// OffsetCommit.
pub(super) fn commit(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Read, Group, request.str("GroupId")) {
        return TOPICS.refuse_all(request, error::GROUP_AUTHORIZATION_FAILED);
    }
    TOPICS.sift(request, |topic| refusal(topic, Read, guard))
}

/// TxnOffsetCommit.
pub(super) fn commit_transaction(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Write, TransactionalId, request.str("TransactionalId")) {
        return TOPICS.refuse_all(request, error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    }
    commit(request, 0, guard)
}

/// OffsetDelete.
pub(super) fn delete(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Delete, Group, request.str("GroupId")) {
        return Ruling::refused(error::GROUP_AUTHORIZATION_FAILED);
    }
    DELETED.sift(request, |topic| refusal(topic, Read, guard))
}

/// OffsetFetch.
pub(super) fn fetch(request: &mut Struct, version: i16, guard: &mut Guard) -> Ruling {
    if version >= MANY_GROUPS {
        return sift_groups(&FETCHED, "Name", request, guard);
    }
    if !guard.may(Describe, Group, request.str("GroupId")) {
        return refuse_fetch(request, version);
    }
    let all = request.get("Topics").is_null();
    if !all {
        return FETCHED.sift(request, |topic| refusal(topic, Describe, guard));
    }
    let guard = guard.clone();
    Ruling::amend(move |answer| show(answer, "Name", &guard))
}

/// Refuses the group of an OffsetFetch that has only one.
pub(super) fn refuse_fetch(request: &Struct, version: i16) -> Ruling {
    let each = if version < OWN_ERROR {
        FETCHED.refuse_each(request, error::GROUP_AUTHORIZATION_FAILED)
    } else {
        Vec::new()
    };
    Ruling::Answer(Struct::new().with("ErrorCode", error::GROUP_AUTHORIZATION_FAILED).with("Topics", each))
}

/// Judges a request for the offsets of several groups. `field`: the name of a topic in it.
fn sift_groups(topics: &Echo, field: &'static str, request: &mut Struct, guard: &mut Guard) -> Ruling {
    let (refused, left) = GROUPS.take(request, |group| {
        let group = group.as_struct()?.str("GroupId");
        (!guard.may(Describe, Group, group)).then_some(error::GROUP_AUTHORIZATION_FAILED)
    });
    if !left {
        return Ruling::parts("Groups", refused, left);
    }
    let mut edited = !refused.is_empty();
    // For each entry of a group: the topics that were taken out. Brokers answer these entries in order.
    let mut taken: BTreeMap<String, VecDeque<Vec<Struct>>> = BTreeMap::new();
    for group in request.structs_mut("Groups") {
        let (secret, _) = topics.take(group, |topic| match field {
            "Name" => refusal(topic, Describe, guard),
            _ => {
                (!guard.may(Describe, Topic, name(topic, field))).then_some(error::TOPIC_AUTHORIZATION_FAILED)
            }
        });
        edited |= !secret.is_empty();
        taken.entry(group.str("GroupId").to_owned()).or_default().push_back(secret);
    }
    let guard = guard.clone();
    let change = move |answer: &mut Struct| {
        for group in answer.structs_mut("Groups") {
            // Always, so that no order of the entries shows a hidden topic.
            show(group, field, &guard);
            let secret = taken.get_mut(group.str("GroupId")).and_then(VecDeque::pop_front);
            if group.int("ErrorCode") == 0 {
                append(group, "Topics", secret.unwrap_or_default());
            }
        }
        append(answer, "Groups", refused);
    };
    Ruling::Change { edited, amendment: Amendment::new(change) }
}

/// Takes out the topics that the client may not see.
fn show(answer: &mut Struct, field: &str, guard: &Guard) {
    retain(answer, "Topics", |topic| {
        guard.topic_of(topic, field).is_some_and(|name| guard.has(Describe, Topic, &name))
    });
}

const SHARED: Echo = Echo { copied: &[("TopicName", "TopicName")], within: Some(&NUMBERS), ..TOPICS };

/// DescribeShareGroupOffsets.
pub(super) fn describe_share(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    sift_groups(&SHARED, "TopicName", request, guard)
}

const SHARED_CHANGED: Echo = Echo { answered: "Responses", within: Some(&PARTITIONS), ..SHARED };

/// AlterShareGroupOffsets.
pub(super) fn alter_share(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Read, Group, request.str("GroupId")) {
        return Ruling::refused(error::GROUP_AUTHORIZATION_FAILED);
    }
    share_topics(request, guard)
}

/// DeleteShareGroupOffsets.
pub(super) fn delete_share(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Delete, Group, request.str("GroupId")) {
        return Ruling::refused(error::GROUP_AUTHORIZATION_FAILED);
    }
    share_topics(request, guard)
}

fn share_topics(request: &mut Struct, guard: &mut Guard) -> Ruling {
    SHARED_CHANGED.sift(request, |topic| {
        (!guard.may(Read, Topic, name(topic, "TopicName"))).then_some(error::TOPIC_AUTHORIZATION_FAILED)
    })
}

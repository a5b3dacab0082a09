//! Renewal of the offsets that a classic group has on other chains than its own, before Kafka deletes them.
//!
//! It follows an accepted heartbeat. So it covers topics that the client may read, and it ends when the group has no members, which is when the
//! retention of Kafka begins.

use super::{Answers, Asked, Next, Then};
use crate::{
    acl::Operation,
    mesh::idle_offsets::{Offsets, Partition},
    snapshot::ChainIndex,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};

/// The last version of OffsetFetch for one group. OffsetCommit has names of topics in it too.
const VERSION: i16 = 7;

/// Renews the offsets of a group if that is due, and then gives the response to the accepted heartbeat.
pub(super) fn before(heartbeat: Struct, asked: Asked, group: String) -> Next {
    let is_due = asked.state().idle_offsets.begin_check(&group, asked.now);
    if is_due { check(asked, group, heartbeat) } else { Next::Answer(heartbeat) }
}

fn check(asked: Asked, group: String, heartbeat: Struct) -> Next {
    let chains: Vec<ChainIndex> = asked
        .chains()
        .filter(|chain| asked.consumers_since(*chain) > 0 && *chain != asked.home_of(&group))
        .collect();
    // A partition in an open transaction is answered with an error, and so is not renewed.
    let fetch =
        Struct::new().with("GroupId", &*group).with("Topics", Value::Null).with("RequireStable", true);
    let calls =
        chains.iter().map(|chain| asked.call_api(*chain, ApiKey::OFFSET_FETCH, VERSION, fetch.clone()));
    let calls = calls.collect();
    let then = move |answers: Answers| {
        let fetched = chains.into_iter().zip(answers).filter_map(|(chain, answer)| Some((chain, answer?)));
        renew(asked, group, &fetched.collect::<Vec<_>>(), heartbeat)
    };
    Next::Ask(calls, Then::new(then))
}

fn renew(asked: Asked, group: String, fetched: &[(ChainIndex, Struct)], heartbeat: Struct) -> Next {
    let mut found = Offsets::new();
    for (chain, answer) in fetched {
        for topic in answer.structs("Topics").filter(|topic| {
            asked.keeps_offsets(*chain, topic.str("Name")) && asked.may(Operation::Read, topic.str("Name"))
        }) {
            let valid = topic
                .structs("Partitions")
                .filter(|p| p.int("ErrorCode") == 0 && p.int("CommittedOffset") >= 0);
            found.extend(valid.map(|partition| (key(topic, partition), partition.int("CommittedOffset"))));
        }
    }
    let idle = asked.state().idle_offsets.begin_renewal(&group, found, asked.now);
    let call = |(chain, answer): &(ChainIndex, Struct)| {
        let topics = answer.structs("Topics").filter(|topic| asked.keeps_offsets(*chain, topic.str("Name")));
        let topics: Vec<Struct> = topics.filter_map(|topic| idle_part(topic, &idle)).collect();
        let commit = Struct::new().with("GroupId", &*group).with("GenerationIdOrMemberEpoch", -1);
        (!topics.is_empty())
            .then(|| asked.call_api(*chain, ApiKey::OFFSET_COMMIT, VERSION, commit.with("Topics", topics)))
    };
    let calls = fetched.iter().filter_map(call).collect();
    // What fails is still idle at the next check.
    let then = move |answers: Answers| {
        if answers.iter().all(Option::is_some) {
            asked.state().idle_offsets.end_renewal(&group);
        }
        Next::Answer(heartbeat)
    };
    Next::Ask(calls, Then::new(then))
}

fn key(topic: &Struct, partition: &Struct) -> Partition {
    (topic.str("Name").into(), partition.i32("PartitionIndex"))
}

/// The idle partitions of a fetched topic, as a topic of a commit.
fn idle_part(topic: &Struct, idle: &Offsets) -> Option<Struct> {
    let partitions =
        topic.structs("Partitions").filter(|partition| idle.contains_key(&key(topic, partition)));
    let partitions: Vec<Struct> =
        partitions.map(|p| p.clone().with("CommittedMetadata", p.get("Metadata").clone())).collect();
    (!partitions.is_empty())
        .then(|| Struct::new().with("Name", topic.str("Name")).with("Partitions", partitions))
}

/// Notes an OffsetCommit or TxnOffsetCommit. Returns false if the client has to retry it.
pub(super) fn admits(asked: &Asked, commit: &Struct) -> bool {
    let mut partitions: Vec<Partition> = Vec::new();
    for topic in commit.structs("Topics") {
        let Some(name) = asked.name_of(topic, "Name") else { continue };
        partitions.extend(topic.structs("Partitions").map(|p| (name.clone(), p.i32("PartitionIndex"))));
    }
    asked.state().idle_offsets.admit_commit(commit.str("GroupId"), &partitions, asked.now)
}

//! Renewal of the offsets that a classic group has on other chains than its own, before Kafka deletes them.
//!
//! It follows an accepted heartbeat. So it covers topics that the client may read, and it ends when the group has no members, which is when the
//! retention of Kafka begins.

use super::{Answers, Asked, Next, Then};
use crate::{
    TopicPartition,
    access::acl::Operation,
    groups::cross_chain::idle_offsets::Offsets,
    rules::commits::{self, ONE_GROUP},
    snapshot::ChainIndex,
};
use pointsman_wire::{ApiKey, value::Struct};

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
    let fetch = commits::fetch_all(&group, true);
    let calls =
        chains.iter().map(|chain| asked.call_api(*chain, ApiKey::OFFSET_FETCH, ONE_GROUP, fetch.clone()));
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
        let is_read = |topic: &str| asked.keeps_offsets(*chain, topic) && asked.may(Operation::Read, topic);
        let valid = commits::partitions(answer)
            .filter(|(topic, p)| p.int("ErrorCode") == 0 && p.int("CommittedOffset") >= 0 && is_read(topic));
        found.extend(
            valid.map(|(topic, partition)| (key(topic, partition), partition.int("CommittedOffset"))),
        );
    }
    let idle = asked.state().idle_offsets.begin_renewal(&group, found, asked.now);
    let call = |(chain, answer): &(ChainIndex, Struct)| {
        let idle = commits::partitions(answer)
            .filter(|(topic, p)| idle.contains_key(&key(topic, p)) && asked.keeps_offsets(*chain, topic))
            .map(|(topic, p)| (topic, p.clone().with("CommittedMetadata", p.get("Metadata").clone())));
        let commit = commits::without_member(commits::by_topic(idle)?).with("GroupId", &*group);
        // This version names topics too.
        Some(asked.call_api(*chain, ApiKey::OFFSET_COMMIT, ONE_GROUP, commit))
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

fn key(topic: &str, partition: &Struct) -> TopicPartition {
    (topic.into(), partition.i32("PartitionIndex"))
}

/// Notes an OffsetCommit or TxnOffsetCommit. Returns false if the client has to retry it.
pub(super) fn admits(asked: &Asked, commit: &Struct) -> bool {
    let mut partitions: Vec<TopicPartition> = Vec::new();
    for topic in commit.structs("Topics") {
        let Some(name) = asked.name_of(topic, "Name") else { continue };
        partitions.extend(commits::indexes(topic).map(|index| (name.clone(), index)));
    }
    asked.state().idle_offsets.admit_commit(commit.str("GroupId"), &partitions, asked.now)
}

//! Partitions of a migrated topic of which a running group has no commit.
//!
//! A switch makes groups rejoin, and a migration makes KIP-848 members release the topic and get it again. They continue where they began,
//! because by their own policy they could skip records. At any other time they get no offset, as from Kafka.

use super::{
    Asked, Next,
    table::{Begin, answered},
};
use crate::{
    rules::commits,
    snapshot::{Chain, Migrated},
    support::error,
};
use pointsman_wire::value::Struct;
use std::sync::Arc;

/// Serves an OffsetFetch that names a migrated topic.
pub(super) fn fetch(begin: Begin, asked: Asked, migrated: Arc<Migrated>, request: Struct) -> Next {
    let code = error::COORDINATOR_LOAD_IN_PROGRESS;
    let failed =
        |of: &Struct| commits::failed_group(of.str("GroupId"), of.array("Topics"), code, asked.version);
    let unavailable = commits::of_groups(commits::groups(&request).map(failed).collect());
    answered(begin, &asked, request.clone(), unavailable).map_answer(move |mut answer| {
        let reported: Vec<&mut Struct> =
            if answer.has("Groups") { answer.structs_mut("Groups").collect() } else { vec![&mut answer] };
        // Both have their groups in the same order.
        for (group, reported) in commits::groups(&request).zip(reported) {
            reported.structs_mut("Topics").for_each(|topic| supply(&asked, &migrated, group, topic));
        }
        answer
    })
}

fn supply(asked: &Asked, migrated: &Migrated, group: &Struct, topic: &mut Struct) {
    let Some(name) = asked.name_of(topic, "Name").filter(|name| migrated.get(name).is_some()) else { return };
    for partition in
        topic.structs_mut("Partitions").filter(|of| of.int("ErrorCode") == 0 && of.int("CommittedOffset") < 0)
    {
        let began = beginning(asked, migrated, group, (&name, partition.i32("PartitionIndex")));
        partition.set("CommittedOffset", began.unwrap_or(-1));
    }
}

/// The number at which the group of an OffsetFetch continues; `None`: it follows its own policy.
fn beginning(asked: &Asked, migrated: &Migrated, group: &Struct, (topic, index): (&str, i32)) -> Option<i64> {
    let (id, chains) = (group.str("GroupId"), &asked.virtual_cluster.chains);
    let runs = !group.str("MemberId").is_empty() || chains.iter().any(|chain| chain.members.is_running(id));
    let has_switched = |chain: &Chain| chain.members.has_just_switched() || chain.groups.has_new_generation();
    let rejoins = asked.state().has_just_migrated(topic, asked.now) || chains.iter().any(has_switched);
    if !runs || !rejoins {
        return None;
    }
    // The chain that had the topic then has the beginning. Its cluster's offsets were the client's numbers, unless a switch has left it since.
    let counts = |cluster: &str| migrated.placements.clusters.values().any(|name| **name == *cluster);
    let incarnation = asked.virtual_cluster.topic_ids.incarnation(topic);
    let on = |chain: &Chain| chain.groups.beginning_on((id, topic, index), incarnation, counts);
    let began = chains.iter().filter_map(on).min()?;
    // Below the start of the log the client would follow its policy.
    let (_, logs) = migrated.holder(migrated.get(topic)?.on)?;
    let start = |cluster| logs.start(cluster, topic, index);
    let first = logs
        .logs
        .get(topic, index)
        .map_or_else(|| start(logs.clusters.home), |log| logs.earliest(log, topic, index));
    Some(began.max(first))
}

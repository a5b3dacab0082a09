//! Partitions of a migrated topic of which a running group has no commit.
//!
//! A switch makes groups rejoin, and a migration makes KIP-848 members release the topic and get it again. They continue where they began,
//! because by their own policy they could skip records. At any other time they get no offset, as from Kafka.

use super::Asked;
use crate::snapshot::{Chain, Migrated};
use pointsman_wire::value::Struct;

/// The number at which the group of an OffsetFetch continues; `None`: it follows its own policy.
pub(super) fn beginning(
    asked: &Asked,
    migrated: &Migrated,
    group: &Struct,
    (topic, index): (&str, i32),
) -> Option<i64> {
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
    let start = |cluster| migrated.one_log.start(cluster, topic, index);
    let first = match migrated.one_log.logs.get(topic, index) {
        Some(log) => log.earliest(start),
        None => start(migrated.get(topic)?.on),
    };
    Some(began.max(first))
}

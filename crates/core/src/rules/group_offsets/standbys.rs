//! The entries on the standbys of a replicated chain: which of them count, and which belong to consumers that read there directly.

use super::{Call, call, entries};
use crate::{
    limits::STANDBY_WAIT,
    log::ClusterId,
    rules::{Context, commits},
    snapshot::OneLog,
    support::error,
};
use pointsman_wire::{ApiKey, value::Struct};
use std::{borrow::Cow, collections::BTreeSet};

/// Asks a standby for a group's entries before they are changed.
pub(super) fn inspect(standby: ClusterId, group: &str) -> Call {
    let body = commits::of_groups(vec![commits::fetch_all(group, false)]);
    call(standby, group, ApiKey::OFFSET_FETCH, body, STANDBY_WAIT)
}

/// The partitions in its answer that a direct consumer has committed; `None`: the standby has not said it.
pub(super) fn foreign<'a>(
    one_log: &OneLog,
    standby: ClusterId,
    answer: Option<&'a Struct>,
) -> Option<BTreeSet<(&'a str, i32)>> {
    let group = commits::groups(answer?)
        .find(|group| matches!(group.i16("ErrorCode"), 0 | error::GROUP_ID_NOT_FOUND))?;
    let foreign = commits::partitions(group).filter_map(|(topic, stored)| {
        let (partition, (entry, _)) = ((topic, stored.i32("PartitionIndex")), entries::read(stored)?);
        one_log.is_foreign_entry(partition, standby, &entry).then_some(partition)
    });
    Some(foreign.collect())
}

/// The answers of these clusters to OffsetFetch, as if none had missed a deletion or a reset.
pub(super) fn corrected<'a>(
    one_log: &OneLog,
    group: &str,
    clusters: &[ClusterId],
    answers: &'a [Option<Struct>],
) -> Cow<'a, [Option<Struct>]> {
    let corrections = one_log.topics.corrections(group);
    if corrections.is_empty() {
        return Cow::Borrowed(answers);
    }
    let correct = |(cluster, answer): (&ClusterId, &Option<Struct>)| {
        let mut answer = commits::groups(answer.as_ref()?).next()?.clone();
        for topic in answer.structs_mut("Topics") {
            let name = topic.str("Name").to_owned();
            for stored in topic.structs_mut("Partitions") {
                let Some((entry, mut metadata)) = entries::read(stored) else { continue };
                let index = stored.i32("PartitionIndex");
                match one_log.corrected(&corrections, (&name, index), *cluster, entry) {
                    Some(same) if same == entry => {}
                    Some(lower) => {
                        lower.stamp.inspect(|stamp| stamp.write(&mut metadata));
                        *stored = commits::fetched(index, lower.offset, &metadata);
                    }
                    None => *stored = commits::fetched(index, -1, ""),
                }
            }
        }
        Some(answer)
    };
    Cow::Owned(clusters.iter().zip(answers).map(correct).collect())
}

/// Drops the [void](crate::log::CommitCopy::is_void) entries of a partition.
pub(super) fn drop_void(
    one_log: &OneLog,
    pair @ (group, topic, index): (&str, &str, i32),
    found: &mut Vec<(ClusterId, &Struct)>,
    cx: &Context<'_>,
) {
    let is_copied = one_log.logs.get(topic, index).is_some_and(crate::log::Log::is_replicated);
    if !is_copied || found.iter().any(|(_, stored)| stored.i16("ErrorCode") != 0) {
        return;
    }
    let read = |stored: &Struct| entries::read(stored).map(|(entry, _)| entry);
    let active = found.iter().find(|(cluster, _)| *cluster == one_log.clusters.home);
    let (active, before) = (active.and_then(|(_, stored)| read(stored)), found.len());
    found.retain(|(cluster, stored)| {
        let copy = one_log.commit_copy((topic, index), *cluster).zip(read(stored));
        !copy.is_some_and(|(copy, entry)| copy.is_void(active.as_ref(), &entry))
    });
    let is_deleted = found.len() < before && found.iter().all(|(_, stored)| read(stored).is_none());
    if is_deleted && cx.chain.groups.has_committed(pair) {
        cx.chain.groups.forget_partition(group, topic, index);
    }
}

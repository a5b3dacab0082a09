//! Positions of groups, learned from traffic: commits and fetched offsets are noted, and a group that was on another cluster receives
//! its start position on this one.

use crate::{
    groups::{self, Presence, Stay},
    observe::signal::Moved,
    rules::{Context, Partitions, group_offsets::uncommitted, k23_offset_for_leader_epoch, request::Scan},
    session::{pipeline::exchange::Exchange, refuse, split::merge::Answer},
    snapshot::Chain,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{collections::HashMap, sync::Arc};
use uuid::Uuid;

/// Notes what an answer (already in virtual identifiers) says of groups, and fills in the positions that the cluster does not have.
/// Returns those.
pub(crate) fn look(exchange: &Exchange, body: &mut Struct, cx: &Context<'_>) -> Option<Moved> {
    let group = exchange.scan.keys.first().unwrap_or_default();
    match exchange.rule.key {
        ApiKey::OFFSET_COMMIT => note_commits(&exchange.scan, body, cx, |topic, index, offset| {
            if exchange.scan.member.as_deref().is_none_or(str::is_empty) {
                cx.chain.groups.share_reset(
                    (group, topic, index),
                    &cx.active.cluster.name,
                    cx.active.since,
                    offset,
                );
            }
            saw(group, topic, index, offset, cx);
        }),
        ApiKey::TXN_OFFSET_COMMIT => note_commits(&exchange.scan, body, cx, |topic, index, offset| {
            let (cluster, since) = (&cx.active.cluster.name, cx.active.since);
            cx.chain.groups.saw_pending(group, topic, index, cluster, since, offset);
        }),
        ApiKey::OFFSET_FETCH if body.has("Groups") => {
            let mut given = None;
            for answer in body.structs_mut("Groups").filter(|g| g.i16("ErrorCode") == 0) {
                let group = answer.str("GroupId").to_owned();
                fetched(&group, answer, cx, &mut given);
            }
            return given;
        }
        ApiKey::OFFSET_FETCH if body.i16("ErrorCode") == 0 => {
            let mut given = None;
            fetched(group, body, cx, &mut given);
            return given;
        }
        ApiKey::DELETE_GROUPS => {
            let deleted = body.structs("Results").filter(|r| r.i16("ErrorCode") == 0);
            for group in deleted.map(|r| r.str("GroupId")) {
                cx.chain.groups.forget(group);
                cx.chain.members.note_outside_change(group);
            }
        }
        ApiKey::OFFSET_DELETE => {
            for topic in body.structs("Topics") {
                for partition in topic.structs("Partitions").filter(|p| p.i16("ErrorCode") == 0) {
                    let index = partition.i32("PartitionIndex");
                    cx.chain.groups.forget_partition(group, topic.str("Name"), index);
                    cx.chain.members.note_outside_change(group);
                }
            }
        }
        _ => {}
    }
    None
}

fn note_commits(scan: &Scan, body: &Struct, cx: &Context<'_>, mut note: impl FnMut(&str, i32, i64)) {
    let mut offsets: HashMap<(&str, i32), i64> = HashMap::new();
    for (partition, offset) in scan.partitions.iter().zip(&scan.commits) {
        if let Some(topic) = scan.topics.get(partition.topic).and_then(|t| t.name.as_deref()) {
            offsets.insert((topic, partition.index), *offset);
        }
    }
    for topic in body.structs("Topics") {
        let Some(name) = name(topic, cx) else { continue };
        for partition in topic.structs("Partitions").filter(|p| p.i16("ErrorCode") == 0) {
            let index = partition.i32("PartitionIndex");
            if let Some(offset) = offsets.get(&(&*name, index)).filter(|o| **o >= 0) {
                note(&name, index, *offset);
            }
        }
    }
}

fn saw(group: &str, topic: &str, partition: i32, offset: i64, cx: &Context<'_>) {
    let (cluster, since) = (&cx.active.cluster.name, cx.active.since);
    cx.chain.groups.saw(group, topic, partition, cluster, since, offset);
}

/// The topics of one group in an answer to OffsetFetch.
fn fetched(group: &str, answer: &mut Struct, cx: &Context<'_>, given: &mut Option<Moved>) {
    let keeps_offsets = cx.chain.replication.keeps_offsets();
    for topic in answer.structs_mut("Topics") {
        let Some(name) = name(topic, cx) else { continue };
        for partition in topic.structs_mut("Partitions").filter(|p| p.i16("ErrorCode") == 0) {
            let (index, offset) = (partition.i32("PartitionIndex"), partition.int("CommittedOffset"));
            let better = match offset {
                _ if keeps_offsets => cx.chain.uncopied_commit(cx.active, (group, &name, index), offset),
                ..0 => beginning(group, &name, index, cx),
                0.. => None,
            };
            if offset >= 0 && keeps_offsets {
                // It may have come with the copy, and be another cluster's: a client would wait for such an epoch for ever.
                partition.set("CommittedLeaderEpoch", -1);
            }
            if let Some(begin) = better {
                partition.set("CommittedOffset", begin);
                partition.set("CommittedLeaderEpoch", -1);
                if offset < 0 {
                    partition.set("Metadata", "");
                }
                let (group, topic) = (Some(group.into()), name.clone());
                Moved::add(given, Moved { group, topic, partition: index, offset: begin, partitions: 1 });
            } else if offset >= 0 {
                saw(group, &name, index, offset, cx);
            }
        }
    }
}

/// Where a group without a committed offset begins, unless that is its own affair.
fn beginning(group: &str, topic: &str, partition: i32, cx: &Context<'_>) -> Option<i64> {
    let active = cx.active;
    let (cluster, since) = (&active.cluster.name, active.since);
    let Chain { groups, positions, members, .. } = cx.chain;
    let is_recent = members.has_just_switched();
    let stay = Stay { cluster, since, is_recent, point: &active.switch_point, ends: &active.cluster.ends };
    let presence = if members.is_arriving(cluster, group) {
        Presence::Arriving
    } else if members.has_some(cluster, group) || cx.virtual_cluster.runs_elsewhere(group) {
        Presence::Running
    } else {
        Presence::Absent
    };
    groups::beginning(groups, *positions, &stay, (group, presence), topic, partition)
        .or_else(|| uncommitted::of_running(group, (topic, partition), cx))
}

/// The name of a topic in an answer that has its name or its virtual id.
fn name(topic: &Struct, cx: &Context<'_>) -> Option<Arc<str>> {
    match (topic.opt_str("Name").filter(|n| !n.is_empty()), topic.get("TopicId")) {
        (Some(name), _) => Some(name.into()),
        (None, Value::Uuid(id)) => cx.virtual_cluster.topic_ids.name(Uuid::from_bytes(*id)),
        _ => None,
    }
}

/// The answer for the partitions of OffsetForLeaderEpoch whose epoch is of an older generation, and which of them have an end.
pub(crate) fn ends_of_older(
    api: (ApiKey, i16),
    shape: &Partitions,
    scan: &Scan,
    chosen: &[usize],
    cx: &Context<'_>,
) -> (Option<Answer>, Option<Moved>) {
    let mut moved = None;
    let answer = refuse::by_partition(api, shape, scan, Some(chosen), &Struct::new(), |topic, number| {
        let partition = scan.partitions[number];
        let Some((name, epoch)) = topic.name.as_ref().zip(partition.older) else { return Struct::new() };
        let answer = k23_offset_for_leader_epoch::end_of_older(name, partition.index, epoch, cx);
        let (topic, partition, offset) = (name.clone(), partition.index, answer.int("EndOffset"));
        if offset < i64::MAX {
            Moved::add(&mut moved, Moved { group: None, topic, partition, offset, partitions: 1 });
        }
        answer
    });
    (answer, moved)
}

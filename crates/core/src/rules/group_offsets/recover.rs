//! The first commit of a member that got its position from a former process.
//!
//! Its stamp must still say where the group began. Otherwise a cluster that does not know the group would later offer it older records. The
//! group's entry on the coordinator has that number, so it is read first.

use super::{Call, changed, entries, generation, name_of};
use crate::{
    Now,
    groups::reported::Reported,
    limits::STANDBY_WAIT,
    log::Member,
    rules::{Context, commits},
    snapshot::OneLog,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};

/// The request for the entries; `None`: the commit needs none.
pub(super) fn call(commit: &Struct, one_log: &OneLog, cx: &Context<'_>) -> Option<Call> {
    let (members, active) = (&cx.chain.members, &cx.active.cluster.name);
    let (group, member) = (commit.str("GroupId"), commit.str("MemberId"));
    if member.is_empty()
        || one_log.is_whole()
        || members.joined_on(active, group, member).is_some_and(|(on, _)| on != *active)
    {
        return None;
    }
    let topics = commit.structs("Topics").filter_map(|topic| {
        let name = name_of(topic, cx)?;
        let is_unknown = |index: &i32| {
            changed(one_log, &name, *index).is_some()
                && members.reported(active, group, &name, *index).is_none()
        };
        let indexes: Vec<Value> = commits::indexes(topic).filter(is_unknown).map(Value::from).collect();
        (!indexes.is_empty()).then(|| Struct::new().with("Name", &*name).with("PartitionIndexes", indexes))
    });
    let topics = Some(topics.collect::<Vec<_>>()).filter(|topics| !topics.is_empty())?;
    let body = commits::of_groups(vec![Struct::new().with("GroupId", group).with("Topics", topics)]);
    Some(super::call(one_log.clusters.home, group, ApiKey::OFFSET_FETCH, body, STANDBY_WAIT))
}

/// Remembers what the entries say.
pub(super) fn remember(
    group: &str,
    answers: &[Option<Struct>],
    one_log: &OneLog,
    cx: &Context<'_>,
    now: Now,
) {
    for (topic, partition) in answers.iter().flatten().flat_map(commits::groups).flat_map(commits::partitions)
    {
        if let Some(reported) = reported(topic, partition, one_log, now) {
            let index = partition.i32("PartitionIndex");
            cx.chain.members.set_reported(&cx.active.cluster.name, group, &topic.into(), index, reported);
        }
    }
}

fn reported(topic: &str, partition: &Struct, one_log: &OneLog, now: Now) -> Option<Reported> {
    let log = changed(one_log, topic, partition.i32("PartitionIndex"))?;
    let ((entry, _), generation) = (entries::read(partition)?, generation(one_log, log));
    let moves = one_log.commits(topic, partition.i32("PartitionIndex")).map(|commits| commits.moves());
    let stamp =
        entry.stamp.filter(|stamp| stamp.home && stamp.generation == generation && stamp.moves == moves)?;
    let home = one_log.clusters.home;
    let member = Member { generation, home, read_at_home: entry.offset, began: stamp.began, entered: None };
    Some(Reported { member, is_new: false, written: now, at: Some(stamp.at) })
}

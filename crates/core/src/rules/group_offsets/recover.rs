//! The first commit of a member that got its position from a former process.
//!
//! Its stamp must still say where the group began. Otherwise a cluster that does not know the group would later offer it older records. The
//! group's entry on the coordinator has that number, so it is read first.

use super::{Call, Next, changed, commit::Commit, entries, generation, name_of};
use crate::{
    Now,
    chain::{holders::Identity, reported::Reported},
    one_log::Member,
    rules::Context,
    snapshot::OneLog,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{mem::take, sync::Arc};

/// A commit that waits for the entries of its group.
#[derive(Debug)]
pub(crate) struct Recover {
    pub(super) request: Struct,
    pub(super) version: i16,
    pub(super) producer: Option<Identity>,
    pub(super) one_log: Arc<OneLog>,
}

impl Recover {
    /// The request for the entries; `None`: the commit needs none.
    pub(super) fn call(&self, cx: &Context<'_>) -> Option<Call> {
        let (clusters, members, active) =
            (&self.one_log.clusters, &cx.chain.members, &cx.active.cluster.name);
        let (group, member) = (self.request.str("GroupId"), self.request.str("MemberId"));
        if member.is_empty()
            || self.one_log.is_whole()
            || members.joined_on(active, group, member).is_some_and(|(on, _)| on != *active)
        {
            return None;
        }
        let topics = self.request.structs("Topics").filter_map(|topic| {
            let name = name_of(topic, cx)?;
            let is_unknown = |index: &i32| {
                changed(&self.one_log, &name, *index).is_some()
                    && members.reported(active, group, &name, *index).is_none()
            };
            let indexes = topic.structs("Partitions").map(|partition| partition.i32("PartitionIndex"));
            let indexes: Vec<Value> = indexes.filter(is_unknown).map(Value::from).collect();
            (!indexes.is_empty())
                .then(|| Struct::new().with("Name", &*name).with("PartitionIndexes", indexes))
        });
        let topics = Some(topics.collect::<Vec<_>>()).filter(|topics| !topics.is_empty())?;
        let asked = Struct::new().with("GroupId", group).with("Topics", topics);
        let body = asked.clone().with("Groups", vec![asked]);
        Some(Call { cluster: clusters.home, group: group.into(), key: ApiKey::OFFSET_FETCH, body })
    }

    /// Remembers what the entries say, and begins the commit.
    pub(super) fn commit(&mut self, answer: Option<&Struct>, cx: &Context<'_>, now: Now) -> (Commit, Next) {
        let group = answer.map(|answer| answer.structs("Groups").next().unwrap_or(answer));
        for topic in group.into_iter().flat_map(|group| group.structs("Topics")) {
            let name = topic.str("Name").into();
            for partition in topic.structs("Partitions") {
                if let Some(reported) = self.reported(topic.str("Name"), partition, now) {
                    let (group, index) = (self.request.str("GroupId"), partition.i32("PartitionIndex"));
                    cx.chain.members.set_reported(&cx.active.cluster.name, group, &name, index, reported);
                }
            }
        }
        Commit::begin((take(&mut self.request), self.version), self.producer, &self.one_log, cx, now)
    }

    fn reported(&self, topic: &str, partition: &Struct, now: Now) -> Option<Reported> {
        let log = changed(&self.one_log, topic, partition.i32("PartitionIndex"))?;
        let ((entry, _), generation) = (entries::read(partition)?, generation(&self.one_log, log));
        let stamp = entry.stamp.filter(|stamp| stamp.home && stamp.generation == generation)?;
        let home = self.one_log.clusters.home;
        let member =
            Member { generation, home, read_at_home: entry.offset, began: stamp.began, entered: None };
        Some(Reported { member, is_new: false, written: now, at: Some(stamp.at) })
    }
}

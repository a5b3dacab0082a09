//! The report on groups for operators: what each has not read, and which have not come back after a switch.

use super::{CHUNK, Group, Groups, OnCluster, Table};
use crate::{Now, cluster::LogOffsets};
use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

/// A group that has shown no sign of life for so long before a switch is not expected after it: members send a heartbeat every 3 to 5 s
/// by default, and a failover may take some seconds to be decided.
pub(super) const EXPECTED: Duration = Duration::from_secs(20);

/// What a group has not read on a cluster.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
pub struct Unread {
    /// The group.
    pub group: Box<str>,
    /// Records over all topics, by its commits: an estimate.
    pub records: u64,
}

/// With one log: for a topic, a partition and a number, the first offset of a cluster that a reader there has not read.
pub type FirstUnread<'a> = &'a dyn Fn(&str, i32, i64) -> i64;

impl Table {
    /// What a group has not read of a topic before `ends`; `None`: it is not known to read the topic on this cluster.
    ///
    /// A partition without a commit counts from where the group began. Without any commit in the topic, a group counts only with one log,
    /// and only while it may be running: it would not continue there later.
    pub(super) fn unread(
        &self,
        (group, topic): (&Group, &str),
        cluster: &str,
        ends: &LogOffsets,
        log: Option<FirstUnread<'_>>,
    ) -> Option<u64> {
        let clusters = group.topics.get(topic)?;
        let may_run = group.ran.is_some_and(|ran| ran + EXPECTED >= self.now);
        let spots = || clusters.iter().flat_map(|on| &on.spots);
        let has_begun = log.is_some() && may_run && spots().any(|spot| spot.offset >= 0);
        if !has_begun && !spots().any(|spot| spot.is_commit()) {
            return None;
        }
        let here = clusters.iter().find(|on| *on.cluster == *cluster);
        let left = |(partition, end): (i32, i64)| {
            let index = usize::try_from(partition).ok()?;
            let offset = |on: &OnCluster| on.spots.get(index).map(|spot| spot.offset).filter(|at| *at >= 0);
            let began = || clusters.iter().filter(|on| !on.is_cluster()).filter_map(offset).min();
            let next = match (here.and_then(offset), log) {
                (known, None) => known?,
                (Some(known), Some(first)) => known.max(first(topic, partition, 0)),
                (None, Some(first)) => first(topic, partition, began().unwrap_or(0)),
            };
            Some(u64::try_from(end - next).unwrap_or(0))
        };
        ends.of(topic).filter_map(left).reduce(u64::saturating_add)
    }
}

impl Groups {
    /// What each group has not read before `ends`, most first; groups that have read everything are not there.
    pub fn unread(&self, cluster: &str, ends: &LogOffsets, log: Option<FirstUnread<'_>>) -> Vec<Unread> {
        let mut unread = Vec::new();
        for chunk in self.names().chunks(CHUNK) {
            let table = self.table();
            for name in chunk {
                let Some(group) = table.groups.peek(name) else { continue };
                let here = |topic: &Arc<str>| table.unread((group, topic), cluster, ends, log);
                let records = group.topics.keys().filter_map(here).sum();
                if records > 0 {
                    unread.push(Unread { group: name.clone(), records });
                }
            }
        }
        unread.sort_by(|a, b| b.records.cmp(&a.records).then_with(|| a.group.cmp(&b.group)));
        unread
    }

    /// Topics in which a group has a position, on any cluster.
    pub fn topics(&self) -> HashSet<Arc<str>> {
        let table = self.table();
        let topics = table.groups.iter().flat_map(|(_, group)| &group.topics);
        let read =
            topics.filter(|(_, clusters)| clusters.iter().flat_map(|c| &c.spots).any(|s| s.is_commit()));
        read.map(|(topic, _)| topic.clone()).collect()
    }

    /// Groups that have lately shown signs of life.
    pub fn alive(&self) -> Vec<Box<str>> {
        let table = self.table();
        // Those from before a restart were not seen yet.
        let alive = table.groups.iter().filter(|(_, g)| g.seen > Now::ZERO && g.seen + EXPECTED >= table.now);
        alive.map(|(name, _)| name.clone()).collect()
    }

    /// Whether a group has lately sent a heartbeat or changed a position.
    pub fn is_running(&self, group: &str) -> bool {
        let table = self.table();
        table.groups.peek(group).and_then(|group| group.ran).is_some_and(|ran| ran + EXPECTED >= table.now)
    }

    /// Groups that were consuming at this time, or have been since.
    pub fn running_at(&self, time: Now) -> BTreeSet<Box<str>> {
        let table = self.table();
        let running = table.groups.iter().filter(|(_, g)| g.ran.is_some_and(|ran| ran + EXPECTED >= time));
        running.map(|(name, _)| name.clone()).collect()
    }

    /// Those of these groups that are known and have shown no sign of life since.
    pub fn silent_since(&self, groups: &[Box<str>], since: Now) -> Vec<Box<str>> {
        let table = self.table();
        let silent = |name: &str| table.groups.peek(name).is_some_and(|group| group.seen <= since);
        groups.iter().filter(|name| silent(name)).cloned().collect()
    }

    pub(super) fn names(&self) -> Vec<Box<str>> {
        self.table().groups.iter().map(|(name, _)| name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_each_group_has_not_read_is_told_most_first() {
        let (groups, a) = (Groups::default(), Arc::<str>::from("a"));
        let mut ends = LogOffsets::default();
        (0..2).for_each(|partition| ends.set(&"t".into(), partition, 100));
        groups.saw("slow", "t", 0, &a, 1, 10);
        groups.saw("slow", "t", 1, &a, 1, 95);
        groups.saw("done", "t", 0, &a, 1, 100);
        groups.saw("quick", "t", 0, &a, 1, 99);
        let reported: Vec<_> =
            groups.unread("a", &ends, None).into_iter().map(|u| (u.group, u.records)).collect();
        assert_eq!(reported, [("slow".into(), 95), ("quick".into(), 1)]);
        assert_eq!(groups.unread("b", &ends, None), []);
        assert_eq!(groups.topics(), ["t".into()].into());
    }

    #[test]
    fn with_one_log_a_group_without_a_commit_counts_from_its_beginning_while_it_runs() {
        let (groups, mut ends) = (Groups::default(), LogOffsets::default());
        ends.set(&"t".into(), 0, 190);
        groups.found_no_commit("app", ("g", "t", 0));
        groups.listed("app", ("t", 0), (0, None), 40);
        let unread = || groups.unread("a", &ends, Some(&|_, _, number| number)).pop().map(|of| of.records);
        assert_eq!(unread(), Some(150));
        groups.set_time(2 * EXPECTED);
        assert_eq!(unread(), None);
    }

    #[test]
    fn a_group_that_a_tool_asks_for_is_not_running() {
        let groups = Groups::default();
        for (time, offset) in [(Now::ZERO, 7), (2 * EXPECTED, 9)] {
            groups.set_time(time);
            groups.saw("idle", "t", 0, &"a".into(), 1, 7);
            groups.saw("busy", "t", 0, &"a".into(), 1, offset);
        }
        assert_eq!(groups.running_at(2 * EXPECTED), ["busy".into()].into());
    }

    #[test]
    fn a_group_that_was_there_is_missed_until_it_is_heard_of_again() {
        let (groups, a, second) = (Groups::default(), Arc::<str>::from("a"), Duration::from_secs(1));
        groups.set_time(second);
        groups.saw("long gone", "t", 0, &a, 1, 0);
        groups.set_time(30 * second);
        ["back", "missing", "deleted"].iter().for_each(|group| groups.saw(group, "t", 0, &a, 1, 0));
        let mut alive = groups.alive();
        alive.sort();
        assert_eq!(alive, ["back".into(), "deleted".into(), "missing".into()]);
        groups.set_time(31 * second);
        groups.mark_seen("back", None);
        groups.forget("deleted");
        assert_eq!(groups.silent_since(&alive, 30 * second), ["missing".into()]);
        groups.mark_seen("missing", None);
        assert_eq!(groups.silent_since(&alive, 30 * second), Vec::<Box<str>>::new());
    }
}

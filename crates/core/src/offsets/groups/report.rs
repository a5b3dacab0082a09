//! The report on groups for operators: what each has not read, and which have not come back after a switch.

use super::{CHUNK, Groups, OnCluster};
use crate::{Now, offsets::LogOffsets};
use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

/// A group that has shown no sign of life for so long before a switch is not expected after it: members send a heartbeat every 3 to 5 s
/// by default, and a failover may take some seconds to be decided.
const EXPECTED: Duration = Duration::from_secs(20);

/// What a group has not read on a cluster.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Unread {
    /// The group.
    pub group: Box<str>,
    /// Records over all topics, by its commits: an estimate.
    pub records: u64,
}

impl Groups {
    /// What each group has not read before `ends`, most first; groups that have read everything are not there.
    pub fn unread(&self, cluster: &str, ends: &LogOffsets) -> Vec<Unread> {
        let mut unread = Vec::new();
        for chunk in self.names().chunks(CHUNK) {
            let table = self.table();
            for name in chunk {
                let Some(group) = table.groups.peek(name) else { continue };
                let here = |(topic, clusters): (&Arc<str>, &Vec<OnCluster>)| {
                    clusters.iter().find(|c| *c.cluster == *cluster)?.left(clusters, topic, ends)
                };
                let records = group.topics.iter().filter_map(here).sum();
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
        let reported: Vec<_> = groups.unread("a", &ends).into_iter().map(|u| (u.group, u.records)).collect();
        assert_eq!(reported, [("slow".into(), 95), ("quick".into(), 1)]);
        assert_eq!(groups.unread("b", &ends), []);
        assert_eq!(groups.topics(), ["t".into()].into());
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

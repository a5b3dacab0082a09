//! Partitions that a group reads before its first commit.
//!
//! Such a pair has only switch points. They decide where it begins after a switch. They do not say how far it has read, so drains
//! ignore the pair.

use super::{Groups, NOWHERE, OnCluster, Spot, Table, is_log};
use crate::fleet::facts::Fact;
use std::sync::Arc;

/// Group, topic and partition.
pub(super) type Pair<'a> = (&'a str, &'a str, i32);

impl Groups {
    /// Keeps a switch point for a group that begins to read on a cluster, unless an earlier one or a commit is known there.
    pub(crate) fn began(&self, pair: Pair<'_>, cluster: &str, offset: i64) {
        self.table().begin(pair, cluster, offset);
    }

    /// Whether a commit of a pair was seen on any cluster.
    pub(crate) fn has_committed(&self, pair: Pair<'_>) -> bool {
        self.has_spot(pair, |_, spot| spot.is_commit())
    }

    /// The last commit of a pair that was seen on a cluster, and the generation in which that cluster had last become active.
    pub(crate) fn committed_on(
        &self,
        (group, topic, partition): Pair<'_>,
        cluster: &str,
    ) -> Option<(i64, u64)> {
        let spot = self.table().spot(group, topic, partition, cluster);
        spot.is_commit().then_some((spot.offset, spot.since))
    }

    /// Whether a pair has a commit or a switch point on another cluster.
    pub(crate) fn is_known_elsewhere(&self, pair: Pair<'_>, cluster: &str) -> bool {
        self.has_spot(pair, |on, spot| on != cluster && spot.offset >= 0)
    }

    fn has_spot(&self, (group, topic, partition): Pair<'_>, wanted: impl Fn(&str, Spot) -> bool) -> bool {
        let Ok(index) = usize::try_from(partition) else { return false };
        let table = self.table();
        let Some(clusters) = table.groups.peek(group).and_then(|g| g.topics.get(topic)) else { return false };
        clusters
            .iter()
            .filter(|c| c.is_cluster())
            .any(|c| c.spots.get(index).is_some_and(|spot| wanted(&c.cluster, *spot)))
    }
}

impl Table {
    /// See [`Groups::began`].
    pub(super) fn begin(&mut self, pair: Pair<'_>, cluster: &str, offset: i64) {
        if self.keep_earliest(pair, cluster, offset)
            && let Some(journal) = &self.journal
        {
            let (group, topic, partition) = pair;
            journal.note(Fact::Began((group.into(), topic.into(), partition), cluster.into(), offset));
        }
    }

    /// Keeps a switch point, unless an earlier one or a commit is known. Returns whether it is news.
    pub(super) fn keep_earliest(&mut self, pair: Pair<'_>, cluster: &str, offset: i64) -> bool {
        let (group, topic, partition) = pair;
        let known = self.spot(group, topic, partition, cluster);
        let is_news = known.offset < 0 || (!known.is_commit() && offset < known.offset);
        if is_news {
            // A lower one has to be stored too.
            self.sightings += u64::from(known.offset >= 0);
            self.beginnings += u64::from(is_log(cluster) && self.journal.is_none());
            self.put(group, topic, partition, &Arc::from(cluster), Spot { offset, ..NOWHERE });
        }
        is_news
    }
}

impl Spot {
    /// Whether it is a commit, and no switch point.
    pub(super) fn is_commit(self) -> bool {
        self.since > 0 || self.noted > 0
    }
}

impl OnCluster {
    /// Its offsets by partition, without partitions that have a commit on none of the topic's `clusters`.
    pub(super) fn positions(&self, clusters: &[Self]) -> impl Iterator<Item = (i32, i64)> {
        let is_committed = move |index: usize| {
            clusters.iter().any(|c| c.spots.get(index).is_some_and(|spot| spot.is_commit()))
        };
        let spots = self.spots.iter().enumerate();
        let known = spots.filter(move |(index, spot)| spot.offset >= 0 && is_committed(*index));
        known.filter_map(|(index, spot)| Some((i32::try_from(index).ok()?, spot.offset)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{LogOffsets, Place};
    use super::*;
    use crate::fleet::facts::Journal;

    const PAIR: Pair<'static> = ("g", "t", 0);

    #[test]
    fn other_instances_and_the_stored_state_have_the_earliest_switch_point() {
        let (here, journal) = (Groups::default(), Arc::<Journal>::default());
        here.share(journal.clone());
        here.began(PAIR, "a", 40);
        here.began(PAIR, "a", 90);
        let (told, merged, mut room) = (Groups::default(), Groups::default(), usize::MAX);
        told.began(PAIR, "a", 90);
        let facts = journal.take(&mut room);
        assert_eq!((facts.len(), here.sightings()), (1, 1));
        told.learn(&facts[0]);
        merged.merge(&here.saved());
        for groups in [told, merged, Groups::restore(&here.saved())] {
            assert_eq!(groups.place("g", "t", 0, "a", 5), Place::Here(40));
            assert!(!groups.has_committed(PAIR));
        }
    }

    #[test]
    fn a_partition_without_a_commit_holds_no_drain_and_is_unread_for_a_group_that_commits() {
        let (groups, mut ends) = (Groups::default(), LogOffsets::default());
        (0..2).for_each(|partition| ends.set(&"t".into(), partition, 100));
        groups.began(PAIR, "a", 0);
        assert!(groups.backlog("a", &ends, None).is_empty() && groups.topics().is_empty());
        groups.saw("g", "t", 1, &"a".into(), 1, 97);
        groups.began(("g", "t", 1), "a", 0);
        assert_eq!(groups.uncommitted("a", 1, &ends), 3);
        assert_eq!(groups.unread("a", &ends, None)[0].records, 103);
    }

    #[test]
    fn the_offset_of_a_transaction_counts_as_a_commit_after_a_group_began() {
        let groups = Groups::default();
        groups.began(PAIR, "a", 40);
        groups.saw_pending("g", "t", 0, &"a".into(), 1, 100);
        assert!(groups.has_committed(PAIR));
        assert_eq!(groups.place("g", "t", 0, "a", 5), Place::Here(0), "it may be aborted");
    }
}

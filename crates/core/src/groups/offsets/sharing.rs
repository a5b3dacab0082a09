//! Positions of groups in a fleet: what this instance reports to the others, and what it learns from them.

use super::{Groups, NOWHERE, OnCluster, Spot, Table, report::EXPECTED};
use crate::fleet::facts::{Fact, Journal};
use std::sync::Arc;

impl Groups {
    /// Notes all further changes in a journal.
    pub fn share(&self, journal: Arc<Journal>) {
        self.table().journal = Some(journal);
    }

    /// Takes a commit without a member id, before [`saw`](Self::saw) does. It may be an operator's, and lower than one that only another
    /// instance knows. Consumers that commit like this all the time have a deferred commit, and stay deferred.
    pub(crate) fn share_reset(
        &self,
        (group, topic, partition): (&str, &str, i32),
        cluster: &Arc<str>,
        since: u64,
        offset: i64,
    ) {
        let Some(journal) = self.table().journal.clone() else { return };
        let key = (group.into(), topic.into(), partition);
        if !journal.defers(&key) {
            journal.note(Fact::Rewound(key, (cluster.clone(), since, offset)));
        }
    }

    /// Applies a fact of another instance.
    pub fn learn(&self, fact: &Fact) {
        let mut table = self.table();
        table.sightings += u64::from(matches!(fact, Fact::OffsetDeleted(_) | Fact::GroupDeleted(_)));
        match fact {
            Fact::Committed(key, commit) | Fact::Rewound(key, commit) => {
                let ((group, topic, partition), (cluster, since, offset)) = (key, commit);
                let known = table.spot(group, topic, *partition, cluster);
                let rewinds = matches!(fact, Fact::Rewound(..)) && *since == known.since;
                if rewinds || (*since, *offset) >= (known.since, known.offset) {
                    table.set(group, topic, *partition, cluster, *since, *offset);
                }
            }
            Fact::Began((group, topic, partition), cluster, offset) => {
                table.keep_earliest((&**group, &**topic, *partition), cluster, *offset);
            }
            Fact::NoCommit((group, topic, partition), client) => {
                table.learn_no_commit(client, (&**group, &**topic, *partition));
            }
            Fact::Running(group) => {
                let now = table.now;
                if let Some(known) = table.groups.get(&**group) {
                    known.ran = Some(now);
                }
            }
            Fact::OffsetDeleted((group, topic, partition)) => {
                table.forget_partition(group, topic, *partition);
            }
            Fact::GroupDeleted(group) => drop(table.groups.remove(&**group)),
            _ => {}
        }
    }
}

impl Table {
    pub(super) fn spot(&self, group: &str, topic: &str, partition: i32, cluster: &str) -> Spot {
        let clusters = self.groups.peek(group).and_then(|group| group.topics.get(topic));
        let here = clusters.and_then(|clusters| clusters.iter().find(|c| *c.cluster == *cluster));
        here.and_then(|here| here.spots.get(usize::try_from(partition).ok()?)).copied().unwrap_or(NOWHERE)
    }

    /// Notes a commit for the others, before the table has it. That a group is new somewhere decides where it begins after a switch, so
    /// that is urgent.
    pub(super) fn share_commit(&self, key: (&str, &str, i32), cluster: &Arc<str>, since: u64, offset: i64) {
        let Some(journal) = &self.journal else { return };
        let (group, topic, partition) = key;
        let before = self.spot(group, topic, partition, cluster);
        let (key, commit) = ((group.into(), topic.into(), partition), (cluster.clone(), since, offset));
        if before.since != since {
            journal.note(Fact::Committed(key, commit));
        } else if offset < before.offset {
            journal.note(Fact::Rewound(key, commit));
        } else {
            journal.defer(key, commit);
        }
    }

    /// Notes a heartbeat now and then, if the group's unread records count only while it runs.
    pub(super) fn share_running(&mut self, name: &str) {
        let (Some(journal), now) = (&self.journal, self.now) else { return };
        let Some(group) = self.groups.peek_mut(name).filter(|group| now >= group.share_at) else { return };
        group.share_at = now + EXPECTED / 2;
        let has_only_begun = |clusters: &Vec<OnCluster>| {
            !clusters.iter().all(OnCluster::is_cluster)
                && !clusters.iter().flat_map(|on| &on.spots).any(|spot| spot.is_commit())
        };
        if group.topics.values().any(has_only_begun) {
            journal.note(Fact::Running(name.into()));
        }
    }

    /// Notes a deletion. It counts as a sighting, so that the groups are stored again.
    pub(super) fn share(&mut self, fact: impl FnOnce() -> Fact) {
        if let Some(journal) = &self.journal {
            journal.note(fact());
        }
        self.sightings += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reset_is_stored_for_new_instances_but_a_further_commit_is_not() {
        let groups = Groups::default();
        groups.share(Arc::default());
        let (key, commit) = (|| ("g".into(), "orders".into(), 0), |offset| ("a".into(), 1, offset));
        let facts = [
            Fact::Committed(key(), commit(5)),
            Fact::Committed(key(), commit(9)),
            Fact::Rewound(key(), commit(2)),
        ];

        let sightings = facts.map(|fact| {
            let before = groups.sightings();
            groups.learn(&fact);
            groups.sightings() > before
        });

        assert_eq!(sightings, [true, false, true]);
    }
}

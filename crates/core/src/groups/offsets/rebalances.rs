//! Groups that are about to fetch: they rebalance, reconnect or look for their offsets. A drain would take them for finished.

use super::{CHUNK, Groups, LIVES};
use crate::{Now, cluster::LogOffsets, limits::REBALANCING_GROUPS};
use std::time::Duration;

/// The time from an assignment to the first Fetch.
const FIRST_FETCH: Duration = Duration::from_millis(500);

impl Groups {
    /// A member is joining its group, or (`is_over`) has just got its partitions or left.
    pub(crate) fn note_rebalance(&self, group: &str, is_over: bool, now: Now) {
        let all = &mut self.table().rebalances;
        if all.len() < REBALANCING_GROUPS || all.contains_key(group) {
            all.insert(group.into(), now + if is_over { FIRST_FETCH } else { LIVES });
        }
    }

    /// Whether some group may be about to fetch.
    pub fn is_rebalancing(&self) -> bool {
        !self.table().rebalances.is_empty()
    }

    /// Whether a member reads topics that a restart has forgotten.
    fn has_unknown_reader(&self) -> bool {
        let table = self.table();
        table.journal.is_none()
            && table.now <= LIVES
            && table.members.iter().any(|((group, _), ())| table.groups.peek(group).is_none())
    }

    /// Whether a running group has uncommitted records in a partition that nobody has `fetched`. After a start any group may be running.
    /// In a fleet this is unknown, unless the partitions of all other instances are included (`has_peers`).
    pub fn has_unfetched(
        &self,
        cluster: &str,
        ends: &LogOffsets,
        fetched: &LogOffsets,
        has_peers: bool,
    ) -> bool {
        (fetched.is_empty() && self.has_unknown_reader())
            || self.names().chunks(CHUNK).any(|chunk| {
                let table = self.table();
                let is_unfetched = |group: &str, topic: &str| {
                    ends.of(topic).any(|(index, end)| {
                        fetched.get(topic, index).is_none()
                            && table.spot(group, topic, index, cluster).offset.max(0) < end
                    })
                };
                (table.journal.is_none() || has_peers)
                    && chunk.iter().any(|name| {
                        let running = table.groups.peek(name).filter(|group| group.seen + LIVES >= table.now);
                        running
                            .is_some_and(|group| group.topics.keys().any(|topic| is_unfetched(name, topic)))
                    })
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_running_group_is_awaited_in_each_partition_with_records() {
        let (groups, topic) = (Groups::default(), "orders".into());
        let (mut ends, mut fetched) = (LogOffsets::default(), LogOffsets::default());
        groups.saw("g", "orders", 0, &"primary".into(), 1, 5);
        ends.set(&topic, 0, 5);
        assert!(!groups.has_unfetched("primary", &ends, &fetched, false));
        ends.set(&topic, 1, 1);
        assert!(groups.has_unfetched("primary", &ends, &fetched, false));
        fetched.set(&topic, 1, 0);
        assert!(!groups.has_unfetched("primary", &ends, &fetched, false));
        groups.set_time(LIVES * 2);
        assert!(!groups.has_unfetched("primary", &ends, &LogOffsets::default(), false));
    }

    #[test]
    fn a_group_is_awaited_until_it_can_have_fetched_or_is_silent() {
        for (is_over, wait) in [(false, LIVES), (true, FIRST_FETCH)] {
            let groups = Groups::default();
            groups.note_rebalance("g", false, Now::ZERO);
            groups.note_rebalance("g", is_over, Now::ZERO);
            groups.set_time(wait / 2);
            assert!(groups.is_rebalancing());
            groups.set_time(wait);
            assert!(!groups.is_rebalancing());
        }
    }
}

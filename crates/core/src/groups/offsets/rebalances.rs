//! Classic groups between two assignments. They fetch nothing, so a drain would take them for finished.

use super::{Groups, LIVES};
use crate::{Now, limits::REBALANCING_GROUPS};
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
}

#[cfg(test)]
mod tests {
    use super::*;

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

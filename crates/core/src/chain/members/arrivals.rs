//! Groups that were running on another cluster at the last switch.

use super::Members;
use std::{sync::Arc, time::Duration};

/// Time for members to rejoin after a switch: Kafka's default `max.poll.interval.ms`. A group that never commits would otherwise read again
/// from the switch at each later rebalance.
const ARRIVAL: Duration = Duration::from_secs(300);

impl Members {
    /// Whether a switch has just taken members of this group from another cluster than `serving`.
    pub(crate) fn is_arriving(&self, serving: &Arc<str>, group: &str) -> bool {
        let table = self.table();
        let has_members = |cluster: &Arc<str>| {
            table.groups.peek(&(cluster.clone(), group.into())).is_some_and(|group| !group.members.is_empty())
        };
        table.switched.is_none_or(|switched| table.now <= switched + ARRIVAL)
            && table.left.keys().filter(|cluster| *cluster != serving).any(has_members)
    }
}

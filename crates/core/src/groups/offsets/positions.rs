//! The positions of all groups, for the admin API.

use super::Groups;
use std::{sync::Arc, time::Duration};

/// Where a group is in one partition of one cluster.
#[derive(Debug, Clone)]
pub struct GroupPosition {
    /// The topic.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The cluster.
    pub cluster: Arc<str>,
    /// The committed offset on that cluster, or the switch point if the group has not been there yet.
    pub offset: i64,
}

impl Groups {
    /// Visits each `wanted` group with the time since it was last seen (`None`: before a restart) and its positions. No lock is held during a
    /// visit.
    pub fn visit(
        &self,
        wanted: impl Fn(&str) -> bool,
        mut visit: impl FnMut(&str, Option<Duration>, Vec<GroupPosition>),
    ) {
        for name in self.names().iter().filter(|name| wanted(name)) {
            let table = self.table();
            let Some(group) = table.groups.peek(name) else { continue };
            let idle = (!group.seen.is_zero()).then(|| table.now.saturating_sub(group.seen));
            let mut positions = Vec::new();
            for (topic, clusters) in &group.topics {
                for on in clusters.iter().filter(|on| on.is_cluster()) {
                    for (partition, offset) in on.positions(clusters) {
                        let (topic, cluster) = (topic.clone(), on.cluster.clone());
                        positions.push(GroupPosition { topic, partition, cluster, offset });
                    }
                }
            }
            drop(table);
            visit(name, idle, positions);
        }
    }
}

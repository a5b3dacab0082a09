//! What a group committed last before the active cluster took over.

use super::Groups;
use std::sync::Arc;

/// A commit on a cluster that is not active.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormerCommit {
    /// The cluster.
    pub cluster: Arc<str>,
    /// The offset there. After a restart it is the stored one, so later commits may be missing.
    pub offset: i64,
}

impl Groups {
    /// The last commit of a group on another cluster than `active`.
    pub fn former_commit(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
        active: &str,
    ) -> Option<FormerCommit> {
        let index = usize::try_from(partition).ok()?;
        let table = self.table();
        let others = table.groups.peek(group)?.topics.get(topic)?.iter().filter(|on| *on.cluster != *active);
        let spots = others.filter_map(|on| Some((&on.cluster, *on.spots.get(index)?)));
        let commits = spots.filter(|(_, spot)| spot.offset >= 0 && spot.is_commit());
        let (cluster, spot) = commits.max_by_key(|(_, spot)| spot.since)?;
        Some(FormerCommit { cluster: cluster.clone(), offset: spot.offset })
    }
}

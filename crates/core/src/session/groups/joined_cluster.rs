//! Group members where logs lie on several clusters: where they have joined, and when they may stay there.

use crate::{rules::Side, session::Session};
use std::sync::Arc;

impl Session {
    /// Whether logs go on over a switch, so that members need not lose what they have read.
    pub(crate) fn has_one_log(&self) -> bool {
        self.virtual_cluster.home().one_log.as_ref().is_some_and(|one_log| !one_log.logs.is_empty())
    }

    /// Whether a member that has to join again can still commit, on the cluster that it comes from or on the copy of that.
    pub(crate) fn may_commit(&self, group: &str, member: &str) -> bool {
        self.joined_on_live(group, member) == Some(true)
    }

    /// Whether the cluster that a member joined on is live or has a copy, and its group was not reset since.
    /// `None`: the member is unknown, or no log has spans.
    pub(super) fn joined_on_live(&self, group: &str, member: &str) -> Option<bool> {
        let home = self.virtual_cluster.home();
        let one_log = home.one_log.as_ref().filter(|_| self.has_one_log())?;
        let serving = self.serving(Side::Consume)?;
        let (cluster, _) = home.members.joined_on(&serving.cluster.name, group, member)?;
        Some(
            !home.members.is_reset(&cluster, group, member)
                && one_log.named(&cluster).is_some_and(|id| {
                    one_log.clusters.is_live(id)
                        || (self.outlives_coordinator(group)
                            && home.members.still_owns(&cluster, group, member))
                }),
        )
    }

    /// A coordinator has accepted the heartbeat of a classic member. `joined`: the generation of those that join now.
    pub(crate) fn note_alive(&self, cluster: &Arc<str>, group: &str, member: &str, joined: u64) {
        let home = self.virtual_cluster.home();
        if let Some(one_log) = &home.one_log {
            // A member of a former process may not have joined again since a cluster was taken in.
            let joined = if one_log.clusters.joining.is_some() { 0 } else { joined };
            home.members.mark_seen(cluster, group, member, joined);
            home.members.confirm_owner(cluster, group, member);
        }
    }

    /// Members that wait on a siding with nothing left to commit join again.
    pub(crate) fn end_sidings(&self, cluster: &Arc<str>, group: &str) {
        let is_shared = self.members().is_shared();
        let home = self.virtual_cluster.home();
        if let Some(one_log) = home.one_log.as_ref().filter(|_| self.has_one_log()) {
            let reads = |topic: &str, partition| home.groups.has_committed((group, topic, partition));
            home.members.recall_from_former_sidings(cluster, group, reads);
            home.members.recall_from_sidings(cluster, group, |topic, partition, at| {
                // The commit of the end recalls its member only on the instance that it passes.
                let is_end = || one_log.logs.get(topic, partition).is_some_and(|log| log.ends_siding(at));
                one_log.is_finished(topic, partition, at) || (is_shared && is_end())
            });
        }
    }
}

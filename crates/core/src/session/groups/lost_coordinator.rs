//! With replication, members keep their positions although the cluster with their coordinator is lost.
//!
//! They go through the rebalance of a planned switch. But their last commits are written on the active cluster, without a member, and that
//! works only while the group is empty there. So nobody joins before all have committed, for a limited time.

use crate::{
    config::Replication,
    limits::{LOOKUP_WAIT, REBALANCE_WAIT},
    session::{
        Session,
        pipeline::exchange::Asked,
        stages::{Hold, Request, Whole},
    },
};
use std::time::Duration;

/// Time between two looks of a JoinGroup that waits.
const PAUSE: Duration = Duration::from_millis(50);

impl Session {
    /// A group that commits in transactions has to go on where its output does.
    pub(super) fn outlives_coordinator(&self, group: &str) -> bool {
        let chain = self.virtual_cluster.home();
        chain.replication == Replication::Asynchronous
            && !chain.commits.holders.is_partial()
            && !chain.commits.committers.watches(group)
    }

    /// Holds a JoinGroup while other members may still commit.
    pub(crate) fn await_last_commits(&self, request: &mut Request<'_, Whole>) -> Result<(), Hold> {
        let (now, members) = (request.now, self.members());
        let group = self.exchange_of(request.id).and_then(|exchange| exchange.scan.keys.first());
        let waits = group.zip(self.virtual_cluster.home().one_log.as_ref()).is_some_and(|(group, logs)| {
            let is_lost = |cluster: &str| logs.named(cluster).is_some_and(|id| !logs.clusters.is_live(id));
            !logs.is_whole()
                && self.outlives_coordinator(group)
                && now < members.switched_at(now) + REBALANCE_WAIT
                && members.awaits_owner(group, is_lost)
        });
        if waits {
            return Err(Hold { asked: Asked::LastCommits, until: now + PAUSE });
        } else if request.hold.asked == Asked::LastCommits {
            request.hold = Hold { asked: Asked::Nothing, until: now + LOOKUP_WAIT };
        }
        Ok(())
    }
}

//! With replication, members keep their positions although the cluster with their coordinator is lost.
//!
//! They go through the rebalance of a planned switch. But their last commits are written on the active cluster, without a member, and that
//! works only while the group is empty there. So nobody joins before all have committed, for a limited time.
//!
//! After a planned switch only a new member waits. The empty group would give it the partitions that the others still read.

use crate::{
    Now,
    config::Replication,
    limits::{LOOKUP_WAIT, REBALANCE_WAIT, REVOCATION_WAIT},
    rules::{Side, request::Scan},
    session::{
        Session,
        pipeline::exchange::Asked,
        stages::{Hold, Request, Whole},
    },
};
use std::time::Duration;

/// Time between two looks of a join that waits.
const PAUSE: Duration = Duration::from_millis(50);

impl Session {
    /// A group that commits in transactions has to go on where its output does.
    pub(super) fn outlives_coordinator(&self, group: &str) -> bool {
        let chain = self.virtual_cluster.home();
        chain.replication == Replication::Asynchronous
            && !chain.commits.holders.is_partial()
            && !chain.commits.committers.watches(group)
    }

    /// Holds a join while other members may still commit.
    pub(crate) fn await_last_commits(&self, request: &mut Request<'_, Whole>) -> Result<(), Hold> {
        let now = request.now;
        let waits = self.exchange_of(request.id).and_then(|join| self.precedes_commits(&join.scan, now));
        let waits = waits == Some(true);
        if waits {
            return Err(Hold { asked: Asked::LastCommits, until: now + PAUSE });
        } else if request.hold.asked == Asked::LastCommits {
            request.hold = Hold { asked: Asked::Nothing, until: now + LOOKUP_WAIT };
        }
        Ok(())
    }

    fn precedes_commits(&self, scan: &Scan, now: Now) -> Option<bool> {
        let logs = self
            .virtual_cluster
            .home()
            .one_log
            .as_ref()
            .filter(|_| scan.member_epoch.is_none_or(|epoch| epoch == 0))?;
        let (members, serving) = (self.members(), &self.serving(Side::Consume)?.cluster.name);
        let (group, member) = (scan.keys.first()?, scan.member.as_deref().unwrap_or_default());
        let since_switch = now.saturating_sub(members.switched_at(now));
        if scan.member_epoch.is_some() {
            let readers = (since_switch < REVOCATION_WAIT)
                .then(|| members.readers_elsewhere(serving, group, member, now))?;
            return Some(readers.iter().any(|reader| self.may_commit(group, reader)));
        }
        let is_lost = |cluster: &str| logs.named(cluster).is_some_and(|id| !logs.clusters.is_live(id));
        Some(
            since_switch < REBALANCE_WAIT
                && match logs.is_whole() {
                    true => members.is_left_behind(serving, group, member),
                    false => self.outlives_coordinator(group) && members.awaits_owner(group, is_lost),
                },
        )
    }
}

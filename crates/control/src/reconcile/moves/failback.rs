//! The checks before an automatic failback. Its fence holds all clients until both clusters have answered, and is cancelled if one does not.
//!
//! The copier says whether the copy has caught up. That is worth only as much as the end offsets that it has measured against.

use super::super::{chain::Chain, cluster::ClusterMonitor, context::Context, effects::Effects};
use pointsman_core::{Now, failover::Input, limits::OFFSETS_INTERVAL};
use std::time::Duration;

/// The greatest age of end offsets. A round and the poll of policies can each take an interval, and the next round a third.
const FRESH: Duration = OFFSETS_INTERVAL.saturating_mul(4);

impl Chain {
    /// In each round: defers a failback that would be cancelled, and withdraws one that has begun.
    pub(super) fn check_failback(&mut self, cx: &Context<'_>) -> Effects {
        let is_possible = self.wants_copies() && !cx.follows() && self.machine.may_fail_back();
        let members =
            cx.clusters.iter().filter(|cluster| is_possible && self.clusters.contains(&cluster.config.name));
        let unsteady = members.filter(|cluster| !is_steady(cx, cluster));
        let unsteady = Vec::from_iter(unsteady.map(|cluster| cluster.config.name.clone()));
        self.machine.set_unsteady(unsteady);
        if cx.follows() || !self.machine.is_failback_futile() {
            return Effects::NONE;
        }
        tracing::info!(
            virtual_cluster = self.id.name(),
            "the failback is deferred, because one of its clusters does not answer reliably"
        );
        self.step(cx, Input::Timer)
    }
}

/// Whether this instance reaches a cluster, knows where its logs end, and has no open question about who else does.
fn is_steady(cx: &Context<'_>, cluster: &ClusterMonitor) -> bool {
    let name = &cluster.config.name;
    let is_missed = cluster.health.is_reached_since(Now::ZERO) == Some(false);
    let is_checked =
        cx.reach().is_some_and(|reach| cx.others().any(|(instance, _)| reach.is_in_doubt(instance, name)));
    !is_missed && !is_checked && has_fresh_ends(cluster, cx.now())
}

/// A cluster without a log that has a leader is not polled.
fn has_fresh_ends(cluster: &ClusterMonitor, now: Now) -> bool {
    let ends = &cluster.shared.ends;
    if ends.polled().is_some_and(|polled| now <= polled + FRESH) {
        return true;
    }
    let topology = cluster.shared.topology.load();
    let mut polled = topology.topics.values().filter(|topic| ends.tracks(&topic.name));
    !polled.any(|topic| topic.partitions.iter().any(|partition| partition.leader >= 0))
}

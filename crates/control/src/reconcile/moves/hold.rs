//! The hold of a move: each instance waits until its connections have no produce in flight, for a chain or for the topics of a barrier.

use super::super::{
    chain::Chain,
    chain_logs::ChainLogs,
    context::{Context, Local},
    events::Event,
    membership::{Fleet, others},
    migration_progress::Progress,
};
use crate::jobs::migration::objection;
use pointsman_core::snapshot::{Barrier, VirtualCluster};
use std::sync::Arc;

impl Chain {
    /// Begins to wait for the produces of a chain, once its hold is published.
    pub(super) fn await_answers(&mut self, cx: &Context<'_>) {
        let published = cx.decisions.snapshots.borrow().generation;
        let held = self.machine.settling().or(self.one_log.as_ref().and_then(ChainLogs::settling));
        let Some(generation) = held.filter(|generation| *generation <= published) else { return };
        if std::mem::replace(&mut self.settling, generation) != generation {
            let (fence, events, id) = (cx.around.fence.clone(), cx.events.clone(), self.id.clone());
            // The snapshot that follows the hold ends this wait at the latest.
            cx.around.tasks.spawn(async move {
                fence.passed(id.virtual_cluster(), generation).await;
                events.send(Event::Answered(id, generation));
            });
        }
    }

    /// This instance has no produce in flight from before the hold of this generation.
    pub(in super::super) fn on_answered(&mut self, generation: u64) {
        self.settled = generation.max(self.settled);
    }

    /// Whether no instance has a produce in flight on a chain that has been held since this generation.
    pub(in super::super) fn has_settled(&self, cx: &Context<'_>, generation: u64) -> bool {
        self.settled >= generation && self.reports_on(cx).all(|report| report.settled >= generation)
    }
}

impl Progress {
    /// A job looks only at the clients of its own instance. So a follower does not report a barrier while its clients forbid the cut, and the
    /// job gives up its attempt.
    pub(in super::super) fn on_passed_barrier(
        &mut self,
        local: &Local<'_>,
        fleet: Option<&Fleet>,
        generation: u64,
    ) {
        let (snapshot, now) = (local.decisions.snapshots.borrow().clone(), local.now());
        self.passed = self.passed.max(generation);
        let found = snapshot.virtual_clusters.iter().find_map(|of| {
            let Some(Barrier::Produces(from, topics)) = barrier(of) else { return None };
            let source = of.chains.get(from.0);
            source.map_or(Some("this instance lacks the chain".into()), |of| objection(of, topics, now))
        });
        match found {
            None => self.agreed = self.agreed.max(generation),
            Some(why) if fleet.is_some_and(Fleet::follows) => {
                tracing::info!("this instance delays a migration: {why}");
            }
            Some(_) => {}
        }
    }

    /// Whether all instances have passed the barrier of a generation. This one has read the others together with that generation, or later.
    pub(super) fn has_passed_barrier(&self, fleet: Option<&Fleet>, generation: u64) -> bool {
        self.passed >= generation && before_barrier(fleet, generation).next().is_none()
    }
}

/// Begins to wait for the barriers of the snapshot that was just published.
pub(in super::super) fn await_barriers(local: &Local<'_>, fleet: Option<&Fleet>) {
    let snapshot = local.decisions.snapshots.borrow().clone();
    let waiting = snapshot.virtual_clusters.iter().filter(|of| barrier(of).is_some());
    let names: Vec<Arc<str>> = waiting.map(|of| of.name.clone()).collect();
    let is_supported = |name: &Arc<str>| {
        let mut all = local.config.virtual_clusters.iter();
        all.any(|of| of.name == *name && local.config.migration_refusal(of).is_none())
    };
    // An instance that lacks the virtual cluster confirms at once.
    let mut stored = fleet.iter().flat_map(|fleet| fleet.state.virtual_clusters.values());
    let has_barrier = !names.is_empty() || stored.any(|of| of.barrier.is_some());
    if !has_barrier || !names.iter().all(is_supported) {
        return;
    }
    let (fence, events, generation) = (local.around.fence.clone(), local.events.clone(), snapshot.generation);
    local.around.tasks.spawn(async move {
        for name in &names {
            fence.passed(name, generation).await;
        }
        events.send(Event::PassedBarrier(generation));
    });
}

/// The other instances that have not reported the barrier of this generation.
pub(super) fn before_barrier(fleet: Option<&Fleet>, generation: u64) -> impl Iterator<Item = &Arc<str>> {
    others(fleet).filter(move |(_, report)| report.passed_barrier < generation).map(|(name, _)| name)
}

fn barrier(of: &VirtualCluster) -> Option<&Barrier> {
    of.migrated()?.barrier.as_ref()
}

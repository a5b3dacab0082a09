//! The hold of a move: each instance waits until its connections have no produce in flight, for a chain or for the topics of a barrier.

use super::super::{chain_logs::ChainLogs, events::Event, reconciler::Reconciler};
use crate::jobs::migration::objection;
use pointsman_core::snapshot::{Barrier, VirtualCluster};
use std::sync::Arc;

impl Reconciler {
    /// Begins to wait for the produces of a chain, once its hold is published.
    pub(super) fn await_answers(&mut self, at: usize) {
        let (chain, published) = (&mut self.chains[at], self.snapshots.borrow().generation);
        let held = chain.machine.settling().or(chain.one_log.as_ref().and_then(ChainLogs::settling));
        let Some(generation) = held.filter(|generation| *generation <= published) else { return };
        if std::mem::replace(&mut chain.settling, generation) != generation {
            let (fence, events, id) = (self.around.fence.clone(), self.events.clone(), chain.id.clone());
            // The snapshot that follows the hold ends this wait at the latest.
            self.around.tasks.spawn(async move {
                fence.passed(id.virtual_cluster(), generation).await;
                events.send(Event::Answered(id, generation));
            });
        }
    }

    /// Whether no instance has a produce in flight on a chain that has been held since this generation.
    pub(in super::super) fn has_settled(&self, at: usize, generation: u64) -> bool {
        self.chains[at].settled >= generation
            && self.reports_on(at).all(|report| report.settled >= generation)
    }

    /// Begins to wait for the barriers of the snapshot that was just published.
    pub(in super::super) fn await_barriers(&self) {
        let snapshot = self.snapshots.borrow().clone();
        let waiting = snapshot.virtual_clusters.iter().filter(|of| barrier(of).is_some());
        let names: Vec<Arc<str>> = waiting.map(|of| of.name.clone()).collect();
        let is_supported = |name: &Arc<str>| {
            let mut all = self.config.virtual_clusters.iter();
            all.any(|of| of.name == *name && self.config.migration_refusal(of).is_none())
        };
        // An instance that lacks the virtual cluster confirms at once.
        let mut stored = self.fleet.iter().flat_map(|fleet| fleet.state.virtual_clusters.values());
        let has_barrier = !names.is_empty() || stored.any(|of| of.barrier.is_some());
        if !has_barrier || !names.iter().all(is_supported) {
            return;
        }
        let (fence, events, generation) =
            (self.around.fence.clone(), self.events.clone(), snapshot.generation);
        self.around.tasks.spawn(async move {
            for name in &names {
                fence.passed(name, generation).await;
            }
            events.send(Event::PassedBarrier(generation));
        });
    }

    /// A job looks only at the clients of its own instance. So a follower does not report a barrier while its clients forbid the cut, and the
    /// job gives up its attempt.
    pub(in super::super) fn on_passed_barrier(&mut self, generation: u64) {
        let (snapshot, now) = (self.snapshots.borrow().clone(), self.around.clock.now());
        self.migration.passed = self.migration.passed.max(generation);
        let found = snapshot.virtual_clusters.iter().find_map(|of| {
            let Some(Barrier::Produces(from, topics)) = barrier(of) else { return None };
            let source = of.chains.get(from.0);
            source.map_or(Some("this instance lacks the chain".into()), |of| objection(of, topics, now))
        });
        match found {
            None => self.migration.agreed = self.migration.agreed.max(generation),
            Some(why) if self.follows() => tracing::info!("this instance delays a migration: {why}"),
            Some(_) => {}
        }
    }

    /// Whether all instances have passed the barrier of a generation. This one has read the others together with that generation, or later.
    pub(super) fn has_passed_barrier(&self, generation: u64) -> bool {
        self.migration.passed >= generation && self.before_barrier(generation).next().is_none()
    }

    /// The other instances that have not reported the barrier of this generation.
    pub(super) fn before_barrier(&self, generation: u64) -> impl Iterator<Item = &Arc<str>> {
        self.others().filter(move |(_, report)| report.passed_barrier < generation).map(|(name, _)| name)
    }
}

fn barrier(of: &VirtualCluster) -> Option<&Barrier> {
    of.migrated()?.barrier.as_ref()
}

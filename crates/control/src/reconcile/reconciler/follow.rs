//! The order in which all parts of an instance adopt the stored state of its fleet.

use super::{
    super::{events::Event, fleet::follow::prepare_snapshot, one_log::copiers::end_fenced_copies},
    Reconciler,
};
use crate::state::State;
use pointsman_core::{
    limits::{FENCE_WAIT, SETTLE_WAIT},
    snapshot::Snapshot,
};
use std::sync::Arc;
use tokio::time::timeout;

impl Reconciler {
    /// etcd has a newer state: this instance's proposal, or one to adopt.
    pub(super) fn on_stored(&mut self, state: Arc<State>) {
        let Some(fleet) = &mut self.fleet else { return };
        if let Some(snapshot) = fleet.take_proposal(&state, &self.chains) {
            self.install(snapshot);
            self.copy_state(&State { hints: self.decisions.amending.hints.clone(), ..State::clone(&state) });
            if self.adopt_routing() | self.start_unrouted() {
                self.publish_next();
            }
            return;
        }
        self.stop_leading();
        if let Some(fleet) = &mut self.fleet {
            fleet.replace_state(state, &mut self.clusters, &self.virtual_clusters, &self.chains);
        }
        self.adopt_decisions();
    }

    /// Sets all machines to the stored state, and publishes that.
    pub(super) fn adopt_decisions(&mut self) {
        self.virtual_clusters.iter_mut().for_each(|of| of.proposed_chain = None);
        self.adopt_routing();
        self.start_unrouted();
        let Some(fleet) = &mut self.fleet else { return };
        fleet.adopt_chains(&mut self.chains, &self.clusters, &self.around);
        self.decisions.generation = fleet.state.generation;
        fleet.check_placements(&self.config);
        fleet.adopt_placements(
            &mut self.virtual_clusters,
            &self.chains,
            &self.clusters,
            self.around.clock.now(),
        );
        let snapshot = self.snapshot();
        self.install(snapshot);
    }

    /// Publishes the snapshot of a stored state, and confirms it when all connections have left older ones.
    fn install(&mut self, snapshot: Snapshot) {
        let (before, now) = (self.decisions.snapshots.borrow().clone(), self.around.clock.now());
        prepare_snapshot(&before, &snapshot, now);
        let names: Vec<_> = snapshot.virtual_clusters.iter().map(|v| v.name.clone()).collect();
        let (fence, events, generation) =
            (self.around.fence.clone(), self.events.clone(), snapshot.generation);
        self.send_snapshot(snapshot);
        let awaits_routing = self.virtual_clusters.iter().any(|of| of.awaits_routing);
        let wait = if awaits_routing { SETTLE_WAIT } else { FENCE_WAIT };
        let follows = self.follows();
        let copies = end_fenced_copies(&mut self.chains, follows, self.around.clock.now());
        self.around.tasks.spawn(async move {
            let all = async {
                for name in &names {
                    fence.passed(name, generation).await;
                }
            };
            // A connection that takes longer adopts the snapshot before it moves another byte.
            drop(timeout(wait, all).await);
            copies.await;
            events.send(Event::Passed(generation));
        });
    }

    /// Applies the stored routing if it is new. Returns whether it has changed the configuration.
    fn adopt_routing(&mut self) -> bool {
        let Some(fleet) = self.fleet.as_deref_mut() else { return false };
        let is_new = fleet.has_new_routing(&self.chains);
        if is_new {
            self.apply_routing();
        }
        if let Some(fleet) = &self.fleet {
            fleet.update_holds(&mut self.virtual_clusters, &self.chains);
        }
        is_new
    }

    /// Makes the configuration in force of the file and the stored routing.
    pub(super) fn apply_routing(&mut self) {
        let Some(fleet) = self.fleet.as_deref_mut() else { return };
        self.config = fleet.put_in_force(
            &self.config,
            &mut self.virtual_clusters,
            &mut self.chains,
            self.around.clock.now(),
        );

        self.apply_config();
    }

    /// Begins a round: whether this instance refuses or holds its clients depends on the reports of the others too.
    pub(super) fn check_routing(&mut self) {
        if self.fleet.as_ref().is_some_and(|fleet| fleet.routing_conflict() != fleet.routing.conflict) {
            self.step_down();
        }
        let Some(fleet) = self.fleet.as_deref_mut().filter(|fleet| fleet.routing.conflict.is_none()) else {
            return;
        };
        fleet.check_starting(self.around.clock.now());
        if fleet.update_holds(&mut self.virtual_clusters, &self.chains) {
            self.publish_next();
        }
    }
}

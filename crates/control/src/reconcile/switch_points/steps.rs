//! What the reconcile loop does for switch points and drains.

use super::super::{chain::Chain, events::Event, reconciler::Reconciler};
use pointsman_core::{
    Now,
    failover::{Consumers, Input},
    fleet::Progress,
};

impl Reconciler {
    /// Freezes the end offsets of the cluster that becomes active, before any session can use it.
    pub(in super::super) fn set_switch_point(
        &mut self,
        at: usize,
        cluster: &str,
        generation: u64,
        epoch_base: i32,
    ) {
        let Some(shared) = self.cluster(cluster).map(|c| c.shared.clone()) else { return };
        let Chain { handover, replication, .. } = &mut self.chains[at];
        if replication.keeps_offsets() {
            return handover.replicated(&shared, generation);
        }
        if let Some(point) = handover.activated(&shared, generation, epoch_base) {
            let groups = handover.groups.clone();
            self.around.tasks.tracker.spawn_blocking(move || groups.keep(&point));
        }
    }

    /// Keeps what a drain needs of the cluster that producers are about to leave, if consumers stay there.
    pub(in super::super) fn prepare_drain(&mut self, at: usize) {
        let chain = &mut self.chains[at];
        let Consumers::Stay { on, .. } = chain.machine.consumers() else { return };
        if let Some(cluster) = self.clusters.iter().find(|c| c.config.name == on.cluster) {
            chain.handover.stay(cluster.shared.clone());
        }
    }

    /// Polls the end offsets of the cluster that consumers stay on once more: producers have left it, so its logs have ended.
    pub(in super::super) fn begin_drain(&mut self, at: usize) {
        let chain = &mut self.chains[at];
        let Consumers::Stay { on, .. } = chain.machine.consumers() else { return };
        chain.handover.begin_drain(self.around.clock.now());
        if let Some(cluster) = self.clusters.iter().find(|c| c.config.name == on.cluster) {
            drop(cluster.poller.asker().poll());
        }
    }

    /// Checks how far consumers have read during a drain. There may be many groups, so a task of its own does it.
    pub(in super::super) fn check_drain(&mut self, at: usize, now: Now) {
        let Chain { machine, handover, id, .. } = &mut self.chains[at];
        let (Consumers::Stay { on, leaving }, Some(_)) = (machine.consumers(), machine.active()) else {
            return;
        };
        let Some(check) = handover.check(on.since, leaving, now) else { return };
        let (events, id, switch) = (self.events.clone(), id.clone(), machine.since());
        let check = move || events.send(Event::DrainChecked(id, switch, check()));
        self.around.tasks.tracker.spawn_blocking(check);
    }

    pub(in super::super) fn on_drain_checked(&mut self, at: usize, switch: u64, progress: Progress) {
        self.chains[at].handover.checked(self.around.clock.now());
        match &mut self.fleet {
            Some(fleet) => fleet.chains[at].drain = Some((switch, progress)),
            None => self.step_drain(at, switch, progress),
        }
    }

    pub(in super::super) fn step_drain(&mut self, at: usize, switch: u64, progress: Progress) {
        match progress {
            Progress::Behind => {}
            Progress::Read => self.step(at, Input::Read { switch }),
            Progress::Committed => self.step(at, Input::Committed { switch }),
        }
    }
}

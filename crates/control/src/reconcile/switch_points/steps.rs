//! What the reconcile loop does for switch points and drains.

use super::super::{chain::Chain, context::Context, effects::Effects, events::Event};
use pointsman_core::{
    Now,
    failover::{Consumers, Input},
    fleet::Progress,
};

impl Chain {
    /// Freezes the end offsets of the cluster that becomes active, before any session can use it.
    pub(in super::super) fn set_switch_point(
        &mut self,
        cx: &Context<'_>,
        cluster: &str,
        generation: u64,
        epoch_base: i32,
    ) {
        let Some(shared) = cx.monitor(cluster).map(|c| c.shared.clone()) else { return };
        let Self { handover, replication, .. } = self;
        if replication.keeps_offsets() {
            return handover.replicated(&shared, generation);
        }
        if let Some(point) = handover.activated(&shared, generation, epoch_base) {
            let groups = handover.groups.clone();
            cx.around.tasks.spawn_blocking(move || groups.keep(&point));
        }
    }

    /// Keeps what a drain needs of the cluster that producers are about to leave, if consumers stay there.
    pub(in super::super) fn prepare_drain(&mut self, cx: &Context<'_>) {
        let Consumers::Stay { on, .. } = self.machine.consumers() else { return };
        if let Some(cluster) = cx.clusters.iter().find(|c| c.config.name == on.cluster) {
            self.handover.stay(cluster.shared.clone());
        }
    }

    /// Polls the end offsets of the cluster that consumers stay on once more: producers have left it, so its logs have ended.
    pub(in super::super) fn begin_drain(&mut self, cx: &Context<'_>) {
        let Consumers::Stay { on, .. } = self.machine.consumers() else { return };
        self.handover.begin_drain(cx.now());
        if let Some(cluster) = cx.clusters.iter().find(|c| c.config.name == on.cluster) {
            drop(cluster.poller.asker().poll());
        }
    }

    /// Checks how far consumers have read during a drain. There may be many groups, so a task of its own does it.
    pub(in super::super) fn check_drain(&mut self, cx: &Context<'_>, now: Now) {
        let Self { machine, handover, id, .. } = self;
        let (Consumers::Stay { on, leaving }, Some(_)) = (machine.consumers(), machine.active()) else {
            return;
        };
        let Some(check) = handover.check(on.since, leaving, now) else { return };
        let (events, id, switch) = (cx.events.clone(), id.clone(), machine.since());
        let check = move || events.send(Event::DrainChecked(id, switch, check()));
        cx.around.tasks.spawn_blocking(check);
    }

    pub(in super::super) fn step_drain(
        &mut self,
        cx: &Context<'_>,
        switch: u64,
        progress: Progress,
    ) -> Effects {
        match progress {
            Progress::Behind => Effects::NONE,
            Progress::Read => self.step(cx, Input::Read { switch }),
            Progress::Committed => self.step(cx, Input::Committed { switch }),
        }
    }
}

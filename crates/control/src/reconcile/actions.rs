//! Steps of a chain's failover machine, and the actions that they return.

use super::{cluster::ClusterMonitor, reconciler::Reconciler};
use pointsman_core::{
    cluster::health::Standing,
    failover::{
        Action, Input, Machine, Moment,
        moves::{Kind, Step},
    },
    limits::MANY_PARTITIONS,
};

impl Reconciler {
    /// Steps the machine of a chain for each cluster whose standing has changed.
    pub(super) fn step_standings(&mut self, at: usize) {
        if self.fleet.is_some() {
            // The votes of all instances count.
            return;
        }
        if self.slot_machines(at) > 0 {
            return self.step_slot_standings(at);
        }
        for name in self.chains[at].clusters.clone() {
            let Some(cluster) = self.clusters.iter().find(|c| c.config.name == name) else { continue };
            if let Some(verdict) = self.chains[at].new_standing(cluster) {
                let (standing, trouble) = (verdict.standing, verdict.trouble);
                self.step(at, Input::Standing { cluster: name, standing, trouble });
            }
        }
    }

    pub(super) fn step(&mut self, at: usize, input: Input) {
        if let Input::Standing { cluster, standing: Standing::Lost, .. } = &input
            && self.chains[at].awaited_source() == Some(cluster)
        {
            tracing::warn!(
                virtual_cluster = self.chains[at].id.name(),
                "the first start waits until {cluster} has quorum, because no standby has a copy yet; to begin on another cluster, \
                 put that first in `chain`"
            );
        }
        self.step_with(at, |machine, moment| machine.step(input, moment));
    }

    /// Steps the machine of a chain and carries out its actions.
    pub(super) fn step_with(
        &mut self,
        at: usize,
        step: impl FnOnce(&mut Machine, &mut Moment<'_>) -> Vec<Action>,
    ) {
        if self.follows() {
            return;
        }
        let was_unsettled =
            self.chains[at].machine.settling().is_some_and(|since| !self.has_settled(at, since));
        let forms = !self.groups_to_form(at, 1).is_empty() || self.awaits_rebalance(at);
        let can_store = self.store_fault(&self.chains[at]).is_none();
        let chain = &mut self.chains[at];
        chain.machine.set_forms(forms);
        // Passthrough sees no requests.
        chain.machine.set_settles(chain.passthrough.is_none());
        chain.note_unready(&self.clusters, can_store, self.around.clock.now());
        let rescue = self.rescue(at);
        let chain = &mut self.chains[at];
        chain.machine.set_rescue(rescue);
        let before = (chain.machine.is_forming(), chain.machine.holds_transactions());
        let members = self.clusters.iter().filter(|c| chain.clusters.contains(&c.config.name));
        let max_epoch = members.map(ClusterMonitor::max_epoch).max().unwrap_or(-1);
        let now = self.around.clock.now();
        let mut moment = Moment { now, generation: &mut self.generation, max_epoch };
        for action in step(&mut chain.machine, &mut moment) {
            self.carry_out(at, action);
        }
        let chain = &self.chains[at];
        if chain.machine.settling().is_some() {
            self.stop_waiting(at, now);
        } else if was_unsettled {
            tracing::warn!(
                virtual_cluster = chain.id.name(),
                "produces are still in flight, and the switch goes on; clients will retry them"
            );
        }
        if self.fleet.is_some() {
            let machine = &mut self.chains[at].machine;
            machine.hold_fence();
            if (machine.is_forming(), machine.holds_transactions()) != before {
                // The others have to hold transactions back too.
                self.save();
            }
        }
    }

    /// Lists the topics of a cluster that has become active. A long list would delay its logs, so it follows them.
    pub(super) fn list_topics(&mut self, at: usize) {
        let chain = &mut self.chains[at];
        let active = self.clusters.iter().find(|c| Some(&c.config.name) == chain.machine.active());
        let Some(active) = active else { return };
        match chain.one_log.as_mut().filter(|logs| logs.measuring().is_some() && self.fleet.is_none()) {
            Some(logs) if active.partitions() > MANY_PARTITIONS => logs.awaits_topics = true,
            _ => chain.list_topics(active),
        }
    }

    /// Stores the state, unless the many logs of a failover are about to be stored with it. Clients wait for that write, which would queue up.
    fn save_step(&mut self, at: usize) {
        let moving =
            self.chains[at].one_log.as_ref().filter(|logs| logs.awaits_topics).and_then(|logs| logs.moving);
        let is_due = moving.is_some_and(|of| (of.kind(), of.step()) == (Kind::Failover, Step::Measure));
        // A crash must not forget an operator's order.
        if !is_due || self.chains[at].machine.pinned() {
            self.save();
        }
    }

    fn carry_out(&mut self, at: usize, action: Action) {
        let now = self.around.clock.now();
        match action {
            Action::Fence { generation } => {
                self.stop_waiting(at, now);
                let chain = &mut self.chains[at];
                if let Some(passthrough) = &mut chain.passthrough {
                    passthrough.planned = chain.machine.planned().is_some();
                }
                self.begin_fence(at, now);
                self.prepare_drain(at);
                self.publish(generation);
                let ticket = self.save();
                self.chains[at].fence_ticket = Some(ticket.clone());
                self.await_fence(at, generation, ticket);
            }
            Action::Activate { generation, cluster, epoch_base } => {
                self.chains[at].accept_replay(&cluster);
                self.set_switch_point(at, &cluster, generation, epoch_base);
                self.switch_logs(at);
                self.publish(generation);
                self.refresh_state(at, now);
                self.list_topics(at);
                self.save_step(at);
                self.begin_drain(at);
                let chain = &mut self.chains[at];
                if !chain.machine.trailing() {
                    chain.handover.expect_groups(now);
                }
            }
            Action::Close { generation } | Action::Announce { generation } => self.publish(generation),
            Action::FenceConsumers { generation } => {
                self.publish(generation);
                let ticket = self.save();
                self.await_fence(at, generation, ticket);
            }
            Action::MoveConsumers { generation, epoch_base } => {
                self.chains[at].handover.consumers_moved(epoch_base);
                self.publish(generation);
                self.chains[at].handover.expect_groups(now);
                self.refresh_state(at, now);
                self.save();
            }
            Action::Drained(drained) => {
                self.chains[at].record_drain(&drained);
                self.save();
            }
            Action::Report(switch) => {
                let interrupted = self.chains[at].interrupted(&self.chains, now);
                self.chains[at].record_switch(&switch, interrupted, &self.clusters, now);
                self.save_step(at);
            }
        }
    }
}

//! Steps of a chain's failover machine, and the actions that they return.

use super::{
    catch_up::CatchUp, cluster::ClusterMonitor, events::Event, one_log::copies_caught_up,
    reconciler::Reconciler,
};
use crate::state::Ticket;
use pointsman_core::{
    failover::{Action, Input, Machine, Moment},
    limits::FENCE_WAIT,
};
use std::pin::Pin;
use tokio::time::timeout;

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
        let chain = &mut self.chains[at];
        chain.machine.set_settles(chain.settles(self.fleet.is_some()));
        chain.note_unready(&self.clusters);
        let was_parting = chain.machine.parting().is_some();
        let members = self.clusters.iter().filter(|c| chain.clusters.contains(&c.config.name));
        let max_epoch = members.map(ClusterMonitor::max_epoch).max().unwrap_or(-1);
        let now = self.around.clock.now();
        let mut moment = Moment { now, generation: &mut self.generation, max_epoch };
        for action in step(&mut chain.machine, &mut moment) {
            self.carry_out(at, action);
        }
        let chain = &mut self.chains[at];
        if chain.machine.settling().is_some() {
            chain.stop_waiting(now);
        } else if was_unsettled {
            tracing::warn!(
                virtual_cluster = chain.id.name(),
                "the switch goes on although produces may be in flight; clients will retry them"
            );
        }
        if self.fleet.is_some() {
            let machine = &mut self.chains[at].machine;
            machine.hold_fence();
            if machine.parting().is_some() != was_parting {
                // The others have to hold transactions back too.
                self.save();
            }
        }
    }

    fn carry_out(&mut self, at: usize, action: Action) {
        let now = self.around.clock.now();
        match action {
            Action::Fence { generation } => {
                let chain = &mut self.chains[at];
                chain.stop_waiting(now);
                if let Some(passthrough) = &mut chain.passthrough {
                    passthrough.planned = chain.machine.planned().is_some();
                }
                if self.settle(at, generation) {
                    return;
                }
                self.prepare_drain(at);
                self.publish(generation);
                let ticket = self.save();
                self.await_fence(at, generation, ticket);
            }
            Action::Activate { generation, cluster, epoch_base } => {
                self.set_switch_point(at, &cluster, generation, epoch_base);
                self.switch_logs(at);
                self.publish(generation);
                self.refresh_state(at, now);
                self.save();
                if let Some(cluster) = self.cluster(&cluster) {
                    cluster.refresher.refresh();
                }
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
                self.chains[at].record_switch(&switch, &self.clusters, now);
                self.save();
            }
        }
    }

    /// Starts the second phase of a switch when no connection uses an older snapshot and the state is stored. A planned switch also waits for
    /// new end offsets, or until the target has all records. The wait is bounded. `generation`: that of the switch.
    pub(super) fn await_fence(&self, at: usize, generation: u64, ticket: Ticket) {
        self.poll_planned(at);
        // A fleet first waits for all its instances.
        if self.fleet.is_none() {
            self.await_local_fence(at, generation, ticket);
        }
    }

    /// The two clusters of a planned switch during its fence.
    fn planned(&self, at: usize) -> Vec<&ClusterMonitor> {
        let names = self.chains[at].machine.planned().into_iter().flatten();
        names.filter_map(|name| self.clusters.iter().find(|c| c.config.name == *name)).collect()
    }

    /// Requests their end offsets, which arrive while the fence passes. [`CatchUp`] polls by itself.
    pub(super) fn poll_planned(&self, at: usize) {
        if self.chains[at].rules.catch_up.is_zero() {
            for cluster in self.planned(at) {
                drop(cluster.poller.asker().poll());
            }
        }
    }

    pub(super) fn await_local_fence(&self, at: usize, generation: u64, ticket: Ticket) {
        let (fence, events, published) =
            (self.around.fence.clone(), self.events.clone(), self.snapshots.borrow().generation);
        let chain = &self.chains[at];
        let id = chain.id.clone();
        let planned = self.planned(at);
        let patience = chain.rules.catch_up;
        if let [from, to] = planned[..]
            && !patience.is_zero()
        {
            let caught_up: Pin<Box<dyn Future<Output = bool> + Send>> = if chain.is_replicated() {
                Box::pin(copies_caught_up([from, to], patience, &self.around.dialer, id.clone()))
            } else {
                let (catch_up, id) = (CatchUp::new([from, to], patience), id.clone());
                Box::pin(async move { catch_up.reached(&id).await })
            };
            self.around.tasks.spawn(async move {
                let all = async { tokio::join!(fence.passed(id.virtual_cluster(), published), ticket.stored()) };
                if timeout(FENCE_WAIT, all).await.is_err() {
                    tracing::warn!(
                        virtual_cluster = id.name(),
                        generation,
                        "connections or the state store did not follow within {FENCE_WAIT:?}; the switch goes on"
                    );
                }
                let event = if caught_up.await { Event::Fenced } else { Event::Behind };
                events.send(event(id, generation));
            });
            return;
        }
        let polls: Vec<_> = planned.into_iter().map(|c| c.poller.asker().polled()).collect();
        let polls = async move {
            for poll in polls {
                poll.await;
            }
        };
        self.around.tasks.spawn(async move {
            let passed = fence.passed(id.virtual_cluster(), published);
            let all = async { tokio::join!(passed, ticket.stored(), polls) };
            if timeout(FENCE_WAIT, all).await.is_err() {
                tracing::warn!(
                    virtual_cluster = id.name(),
                    generation,
                    "connections, the state store or brokers did not follow within {FENCE_WAIT:?}; the switch goes on"
                );
            }
            events.send(Event::Fenced(id, generation));
        });
    }
}

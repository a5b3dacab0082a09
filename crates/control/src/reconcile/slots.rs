//! `scope: broker`: steps of the slots' failover machines, and the actions that they return.

use super::{
    cluster::ClusterMonitor,
    passthrough::{broker_of, standing_of},
    reconciler::Reconciler,
};
use crate::clock::Clock;
use pointsman_core::{
    Now,
    cluster::health::Standing,
    failover::{Action, Input, Machine, Moment, Reason, Switch},
    observe::status::SwitchStatus,
};
use std::{collections::BTreeMap, sync::Arc};

impl Reconciler {
    /// Steps the machine of each slot for each cluster whose standing has changed for it. In a fleet the votes of all instances count.
    pub(super) fn step_slot_standings(&mut self, at: usize) {
        for cluster in self.chains[at].clusters.clone() {
            (0..self.slot_machines(at)).for_each(|slot| self.step_slot_standing(at, slot, &cluster));
        }
    }

    fn step_slot_standing(&mut self, at: usize, slot: usize, name: &Arc<str>) {
        let Some(cluster) = self.clusters.iter().find(|c| c.config.name == *name) else { return };
        let Some(passthrough) = &mut self.chains[at].passthrough else { return };
        let machine = &mut passthrough.slots[slot].machine;
        let (own, before) = (standing_of(slot, cluster), machine.standing(name));
        let standing =
            self.fleet.as_ref().map_or(own, |fleet| fleet.member.slot_standing(name, slot, own, before));
        if standing != before {
            // A follower takes no step, but may lead later.
            machine.observe(name.clone(), standing, self.around.clock.now());
            let input = Input::Standing { cluster: name.clone(), standing, trouble: None };
            self.step_slot(at, slot, |machine, moment| machine.step(input, moment));
        }
    }

    /// What this instance reports to its fleet of the brokers of slots.
    pub(super) fn slot_votes(&self) -> BTreeMap<Arc<str>, Vec<Standing>> {
        let votes = |cluster: &ClusterMonitor| {
            let chains = self.chains.iter().filter(|chain| chain.clusters.contains(&cluster.config.name));
            let slots = chains.map(|chain| chain.slot_machines().count()).max().filter(|slots| *slots > 0)?;
            Some((cluster.config.name.clone(), (0..slots).map(|slot| standing_of(slot, cluster)).collect()))
        };
        self.clusters.iter().filter_map(votes).collect()
    }

    /// Goes on with the switches of slots whose fence the whole fleet has passed.
    pub(super) fn pass_slot_fences(&mut self, at: usize) {
        let Some(fleet) = &self.fleet else { return };
        let fences = self.chains[at].slot_machines().filter_map(Machine::fence);
        for generation in fences.filter(|fence| fleet.member.has_passed(*fence)).collect::<Vec<_>>() {
            self.step_slots(at, &Input::Fenced { generation });
        }
    }

    pub(super) fn step_slots(&mut self, at: usize, input: &Input) {
        for slot in 0..self.slot_machines(at) {
            self.step_slot(at, slot, |machine, moment| machine.step(input.clone(), moment));
        }
    }

    pub(super) fn step_slot_timers(&mut self, at: usize, now: Now) {
        for slot in 0..self.slot_machines(at) {
            let passthrough = self.chains[at].passthrough.as_ref();
            let deadline = passthrough.and_then(|p| p.slots[slot].machine.deadline());
            if deadline.is_some_and(|due| due <= now) {
                self.step_slot(at, slot, |machine, moment| machine.step(Input::Timer, moment));
            }
        }
    }

    /// Gives the slots the new configuration of their chain.
    pub(super) fn configure_slots(&mut self, at: usize) {
        let chain = &self.chains[at];
        let (clusters, rules) = (chain.clusters.clone(), chain.rules.clone());
        // A follower of a fleet takes no steps.
        for slot in self.chains[at].passthrough.iter_mut().flat_map(|passthrough| &mut passthrough.slots) {
            slot.machine.set_rules(clusters.clone(), rules.clone());
        }
        for slot in 0..self.slot_machines(at) {
            let (clusters, rules) = (clusters.clone(), rules.clone());
            self.step_slot(at, slot, |machine, moment| machine.configure(clusters, rules, moment));
        }
    }

    /// Number of slots that have a machine of their own.
    pub(super) fn slot_machines(&self, at: usize) -> usize {
        self.chains[at].passthrough.as_ref().map_or(0, |p| p.slots.len())
    }

    fn step_slot(
        &mut self,
        at: usize,
        slot: usize,
        step: impl FnOnce(&mut Machine, &mut Moment<'_>) -> Vec<Action>,
    ) {
        if self.follows() {
            return;
        }
        let now = self.around.clock.now();
        let Some(passthrough) = &mut self.chains[at].passthrough else { return };
        let mut moment = Moment { now, generation: &mut self.generation, max_epoch: -1 };
        let machine = &mut passthrough.slots[slot].machine;
        let actions = step(machine, &mut moment);
        if self.fleet.is_some() {
            machine.hold_fence();
        }
        for action in actions {
            self.carry_out_slot(at, slot, action);
        }
    }

    fn carry_out_slot(&mut self, at: usize, slot: usize, action: Action) {
        match action {
            Action::Fence { generation } => {
                if let Some(passthrough) = &mut self.chains[at].passthrough {
                    passthrough.slots[slot].fenced();
                }
                self.publish(generation);
                let ticket = self.save();
                self.await_fence(at, generation, ticket);
            }
            Action::Activate { generation, .. } | Action::Close { generation } => self.publish(generation),
            Action::Report(switch) => self.record_slot_switch(at, slot, &switch),
            // These belong to consumer drains, which passthrough mode does not have: it cannot tell consumers from producers.
            Action::Announce { generation }
            | Action::FenceConsumers { generation }
            | Action::MoveConsumers { generation, .. } => self.publish(generation),
            Action::Drained(_) => {}
        }
    }

    fn record_slot_switch(&mut self, at: usize, slot: usize, switch: &Switch) {
        let entry = SwitchStatus {
            generation: switch.generation,
            at_ms: Clock::unix_ms(),
            from: switch.from.as_deref().map(Into::into),
            to: switch.to.as_deref().map(Into::into),
            cause: Some(switch.reason),
            reason: self.explain_slot_switch(slot, switch),
            caller: None,
            decided_in_ms: None,
            stranded: None,
            drain: None,
            transactions: None,
            interrupted: None,
        };
        self.chains[at].record(entry, switch.reason);
        self.save();
    }

    fn explain_slot_switch(&self, slot: usize, switch: &Switch) -> String {
        let broker = |name: Option<&str>| {
            let cluster = self.clusters.iter().find(|c| Some(&*c.config.name) == name);
            let broker = cluster.and_then(|c| broker_of(slot, &c.shared));
            broker.map_or("no broker".into(), |b| format!("{b} of {}", name.unwrap_or_default()))
        };
        let (from, to) = (broker(switch.from.as_deref()), broker(switch.to.as_deref()));
        let why = match switch.reason {
            Reason::QuorumLost => format!("{from} is unhealthy"),
            Reason::Start => format!("start: {to} is the first that is healthy"),
            Reason::QuorumBack | Reason::Failback => format!("{to} is healthy again"),
            Reason::Command | Reason::Reconfigured | Reason::Behind => {
                format!("the chain no longer has {from}")
            }
        };
        format!("slot {slot}: {why}")
    }
}

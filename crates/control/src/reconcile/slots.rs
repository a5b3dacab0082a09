//! `scope: broker`: steps of the slots' failover machines, and the actions that they return.

use super::{
    calls::{MoveCall, SlotCall},
    chain::Chain,
    cluster::ClusterMonitor,
    context::{Context, Local},
    effects::{Effect, Effects},
    passthrough::{broker_of, standing_of},
};
use crate::clock::Clock;
use pointsman_core::{
    Now,
    cluster::health::Standing,
    failover::{Action, Input, Machine, Moment, Reason, Switch},
    observe::status::SwitchStatus,
};
use std::{collections::BTreeMap, sync::Arc};

impl SlotCall {
    pub(super) fn run(self, chain: &mut Chain, cx: &Context<'_>) -> Effects {
        match self {
            Self::StepStanding { slot, cluster } => chain.step_slot_standing(cx, slot, &cluster),
            Self::AllFenced(generation) => chain.for_each_slot(|slot| Self::Fenced { slot, generation }),
            Self::Fenced { slot, generation } => chain
                .step_slot(cx, slot, |machine, moment| machine.step(Input::Fenced { generation }, moment)),
            Self::StepTimers(now) => chain.for_each_slot(|slot| Self::StepTimer { slot, now }),
            Self::StepTimer { slot, now } => chain.step_slot_timer(cx, slot, now),
            Self::ConfigureAll => chain.configure_slots(),
            Self::Configure(slot) => chain.configure_slot(cx, slot),
            Self::CarryOut { slot, action } => chain.carry_out_slot(cx, slot, action),
        }
    }
}

impl Chain {
    /// Steps the machine of each slot for each cluster whose standing has changed for it. In a fleet the votes of all instances count.
    pub(super) fn step_slot_standings(&self) -> Effects {
        let slots = self.slot_count();
        let all = self.clusters.iter().flat_map(|name| (0..slots).map(move |slot| (slot, name.clone())));
        Effects::NONE.then_each(all.map(|(slot, cluster)| SlotCall::StepStanding { slot, cluster }))
    }

    fn step_slot_standing(&mut self, cx: &Context<'_>, slot: usize, name: &Arc<str>) -> Effects {
        let Some(cluster) = cx.clusters.iter().find(|c| c.config.name == *name) else { return Effects::NONE };
        let Some(passthrough) = &mut self.passthrough else { return Effects::NONE };
        let machine = &mut passthrough.slots[slot].machine;
        let (own, before) = (standing_of(slot, cluster), machine.standing(name));
        let standing = cx.fleet.map_or(own, |fleet| fleet.member.slot_standing(name, slot, own, before));
        if standing != before {
            // A follower takes no step, but may lead later.
            machine.observe(name.clone(), standing, cx.now());
            let input = Input::Standing { cluster: name.clone(), standing, trouble: None };
            return self.step_slot(cx, slot, |machine, moment| machine.step(input, moment));
        }
        Effects::NONE
    }

    /// Goes on with the switches of slots whose fence the whole fleet has passed.
    pub(super) fn pass_slot_fences(&self, cx: &Context<'_>) -> Effects {
        let Some(fleet) = cx.fleet else { return Effects::NONE };
        let fences = self.slot_machines().filter_map(Machine::fence);
        let passed = fences.filter(|fence| fleet.member.has_passed(*fence));
        Effects::NONE.then_each(passed.map(SlotCall::AllFenced))
    }

    fn for_each_slot(&self, call: impl Fn(usize) -> SlotCall) -> Effects {
        Effects::NONE.then_each((0..self.slot_count()).map(call))
    }

    fn step_slot_timer(&mut self, cx: &Context<'_>, slot: usize, now: Now) -> Effects {
        match self.passthrough.as_ref().and_then(|p| p.slots[slot].machine.deadline()) {
            Some(due) if due <= now => {
                self.step_slot(cx, slot, |machine, moment| machine.step(Input::Timer, moment))
            }
            _ => Effects::NONE,
        }
    }

    /// Gives the slots the new configuration of their chain.
    fn configure_slots(&mut self) -> Effects {
        let (clusters, rules) = (self.clusters.clone(), self.rules.clone());
        // A follower of a fleet takes no steps.
        for slot in self.passthrough.iter_mut().flat_map(|passthrough| &mut passthrough.slots) {
            slot.machine.set_rules(clusters.clone(), rules.clone());
        }
        self.for_each_slot(SlotCall::Configure)
    }

    fn configure_slot(&mut self, cx: &Context<'_>, slot: usize) -> Effects {
        let (clusters, rules) = (self.clusters.clone(), self.rules.clone());
        self.step_slot(cx, slot, |machine, moment| machine.configure(clusters, rules, moment))
    }

    /// Number of slots that have a machine of their own.
    pub(super) fn slot_count(&self) -> usize {
        self.passthrough.as_ref().map_or(0, |p| p.slots.len())
    }

    fn step_slot(
        &mut self,
        cx: &Context<'_>,
        slot: usize,
        step: impl FnOnce(&mut Machine, &mut Moment<'_>) -> Vec<Action>,
    ) -> Effects {
        if cx.follows() {
            return Effects::NONE;
        }
        let now = cx.now();
        let Some(passthrough) = &mut self.passthrough else { return Effects::NONE };
        let mut generation = cx.decisions.generation;
        let mut moment = Moment { now, generation: &mut generation, max_epoch: -1 };
        let machine = &mut passthrough.slots[slot].machine;
        let actions = step(machine, &mut moment);
        if cx.fleet.is_some() {
            machine.hold_fence();
        }
        Effects::of([Effect::Count(generation)])
            .then_each(actions.into_iter().map(|action| SlotCall::CarryOut { slot, action }))
    }

    fn carry_out_slot(&mut self, cx: &Context<'_>, slot: usize, action: Action) -> Effects {
        match action {
            Action::Fence { generation } => {
                if let Some(passthrough) = &mut self.passthrough {
                    passthrough.slots[slot].fenced();
                }
                Effects::of([Effect::Publish(generation), Effect::Save])
                    .then(MoveCall::AwaitFence(generation))
            }
            Action::Activate { generation, .. } | Action::Close { generation } => {
                Effects::of([Effect::Publish(generation)])
            }
            Action::Report(switch) => self.record_slot_switch(cx, slot, &switch),
            // These belong to consumer drains, which passthrough mode does not have: it cannot tell consumers from producers.
            Action::Announce { generation }
            | Action::FenceConsumers { generation }
            | Action::MoveConsumers { generation, .. } => Effects::of([Effect::Publish(generation)]),
            Action::Drained(_) => Effects::NONE,
        }
    }

    fn record_slot_switch(&mut self, cx: &Context<'_>, slot: usize, switch: &Switch) -> Effects {
        let entry = SwitchStatus {
            generation: switch.generation,
            at_ms: Clock::unix_ms(),
            from: switch.from.as_deref().map(Into::into),
            to: switch.to.as_deref().map(Into::into),
            cause: Some(switch.reason),
            reason: explain_slot_switch(cx.clusters, slot, switch),
            caller: None,
            decided_in_ms: None,
            stranded: None,
            drain: None,
            transactions: None,
            interrupted: None,
        };
        self.record(entry, switch.reason);
        Effects::of([Effect::Save])
    }
}

/// What this instance reports to its fleet of the brokers of slots.
pub(super) fn slot_votes(local: &Local<'_>) -> BTreeMap<Arc<str>, Vec<Standing>> {
    let votes = |cluster: &ClusterMonitor| {
        let chains = local.chains.iter().filter(|chain| chain.clusters.contains(&cluster.config.name));
        let slots = chains.map(|chain| chain.slot_machines().count()).max().filter(|slots| *slots > 0)?;
        Some((cluster.config.name.clone(), (0..slots).map(|slot| standing_of(slot, cluster)).collect()))
    };
    local.clusters.iter().filter_map(votes).collect()
}

fn explain_slot_switch(clusters: &[ClusterMonitor], slot: usize, switch: &Switch) -> String {
    let broker = |name: Option<&str>| {
        let cluster = clusters.iter().find(|c| Some(&*c.config.name) == name);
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

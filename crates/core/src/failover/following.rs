//! The failover machine in a fleet. Only the leader steps it. The others copy its phase from the stored state, so each of them can go on
//! where the leader ended, also in the middle of a switch.

use super::{ConsumerPhase, Consumers, Machine, Phase, Phases, Saved};
use crate::{Now, cluster::health::Standing, config::FailoverConfig};
use std::sync::Arc;

impl Saved {
    /// Adds the machines of slots to what the leader stores of their chain.
    #[must_use]
    pub fn with_slots<'a>(mut self, slots: impl Iterator<Item = &'a Machine>) -> Self {
        if let Some(phases) = &mut self.phases {
            phases.slots = slots.map(Machine::saved_for_fleet).collect();
        }
        self
    }

    /// What is stored of a slot. One that has had no machine yet is where its chain is. No command could remove a pin from it.
    #[must_use]
    pub fn of_slot(&self, slot: usize) -> Self {
        let own = self.phases.as_ref().and_then(|phases| phases.slots.get(slot)).cloned();
        own.unwrap_or_else(|| Self { active: self.active.clone(), since: self.since, ..Self::default() })
    }

    /// What peers serve with while a planned switch waits for transactions and etcd is lost; `None`: it is not in that step. Later steps
    /// cannot be suspended, because a leader relies on their confirmations.
    pub fn without_parting(&self) -> Option<Self> {
        let phases = self.phases.as_deref().filter(|of| of.parting.is_some() && of.settling.is_none())?;
        Some(Self {
            phases: Some(Box::new(Phases { parting: None, forming: false, ..phases.clone() })),
            ..self.clone()
        })
    }

    /// What an instance serves with while it cannot reach etcd. A switch whose activation it has not read is suspended: the term before
    /// the fence goes on, as on instances that have not read the fence. A drain ends as at a restart.
    #[must_use]
    pub fn without_etcd(&self) -> Self {
        let pending = self.phases.as_ref().and_then(|phases| phases.pending.as_ref());
        match pending.and_then(|left| left.from.clone().zip(left.resumable)) {
            Some((from, (since, epoch_base))) => {
                Self { active: Some(from), since, epoch_base, phases: None, ..self.clone() }
            }
            None if self.active.is_some() => Self { phases: None, ..self.clone() },
            None => self.clone(),
        }
    }
}

impl Machine {
    /// What the leader of a fleet stores.
    pub fn saved_for_fleet(&self) -> Saved {
        let pending = match &self.phase {
            Phase::Closing(left, _) | Phase::Closed(Some(left)) => Some(left.clone()),
            Phase::Serving(_) | Phase::Closed(None) => None,
        };
        let drain = match self.consumers() {
            Consumers::Stay { on, leaving } if self.trailing() => Some((on.clone(), leaving)),
            _ => None,
        };
        let parting = self.parting.as_ref().map(|parting| (parting.to.clone(), parting.reason));
        let (last, epoch_base, fence) = (self.last.clone(), self.epoch_base, self.fence());
        let phases = Phases {
            last,
            epoch_base,
            parting,
            forming: self.is_forming(),
            settling: self.settling(),
            pending,
            fence,
            drain,
            slots: Vec::new(),
        };
        Saved { phases: Some(Box::new(phases)), ..self.saved() }
    }

    /// Copies what the leader has stored. The standings of clusters stay. Waits for transactions and consumers begin anew if
    /// anything has changed.
    pub fn adopt(&mut self, saved: &Saved, now: Now) {
        if self.saved_for_fleet() == *saved {
            return;
        }
        let activated = if saved.since == self.since { self.activated } else { now };
        let restored = Self::restore(saved, self.chain.clone(), self.rules.clone(), activated);
        let (seen, full_topic) = (std::mem::take(&mut self.seen), self.full_topic.take());
        self.remember_pin();
        let former_pins = std::mem::take(&mut self.former_pins);
        *self = Self { seen, full_topic, former_pins, settles: self.settles, ..restored };
        self.forced &= saved.active.as_ref().is_none_or(|active| self.standing(active) != Standing::Quorum);
        let Some(phases) = saved.phases.clone() else { return };
        let Phases { last, epoch_base, parting, forming, settling, pending, fence, drain, .. } = *phases;
        (self.last, self.term, self.epoch_base) = (last, saved.term, epoch_base);
        self.parting = parting.map(|parting| self.new_parting(parting, forming, settling, now));
        match (pending, fence, drain) {
            (Some(left), Some(_), _) => self.phase = Phase::Closing(left, Now::MAX),
            (Some(left), None, _) => self.phase = Phase::Closed(Some(left)),
            (None, Some(generation), _) => {
                let (deadline, epoch_base) = (Now::MAX, saved.epoch_base);
                self.consumer_phase = ConsumerPhase::Moving { generation, deadline, epoch_base };
            }
            (None, None, Some((on, leaving))) => {
                self.begin_drain(on, saved.epoch_base, now);
                if let ConsumerPhase::Draining(drain) = &mut self.consumer_phase {
                    drain.leaving = leaving;
                }
            }
            (None, None, None) => {}
        }
    }

    /// Notes the standing of a cluster, and decides nothing.
    pub fn observe(&mut self, cluster: Arc<str>, standing: Standing, now: Now) {
        self.note(cluster, standing, now);
    }

    /// Takes a changed configuration in, and decides nothing.
    pub fn set_rules(&mut self, chain: Vec<Arc<str>>, rules: FailoverConfig) {
        self.seen.retain(|name, _| chain.contains(name));
        (self.chain, self.rules) = (chain, rules);
    }

    /// The generation of the fence that the machine waits for.
    pub fn fence(&self) -> Option<u64> {
        match (&self.phase, &self.consumer_phase) {
            (Phase::Closing(..), _) => Some(self.since),
            (_, ConsumerPhase::Moving { generation, .. }) => Some(*generation),
            _ => None,
        }
    }

    /// Takes the deadline off that fence: in a fleet only confirmations and leases end it.
    pub fn hold_fence(&mut self) {
        self.extend_fence(Now::MAX);
        if let ConsumerPhase::Moving { deadline, .. } = &mut self.consumer_phase {
            *deadline = Now::MAX;
        }
    }
}

//! The leader of a fleet: it proposes what its machines decide, and notifies them when all instances have
//! followed.

use super::super::{
    chain::Chain,
    context::Local,
    membership::{Fleet, FleetEffect, Leading},
};
use crate::{
    clock::Clock,
    state::{Proposal, State},
};
use pointsman_core::{Now, failover::Refusal, fleet::Progress, snapshot::Snapshot};
use std::{sync::Arc, time::Duration};

/// How long a proposal may take until it is read back.
const PROPOSAL_WAIT: Duration = Duration::from_secs(30);
/// Pause after a failed write.
const RETRY: Duration = Duration::from_secs(1);

impl Fleet {
    pub(in super::super) fn begin_leading(&mut self, election: u64) {
        self.leading = Some(Leading { election, has_changes: true, proposal: None, deadline: Duration::MAX });
        self.chains.iter_mut().for_each(|notes| notes.passed = 0);
    }

    /// Commands whose decision is not stored count as unanswered.
    pub(in super::super) fn end_leading(&mut self) {
        self.leading = None;
        let unstored = self.commands.answers.values_mut().filter(|(at, _)| *at > self.state.generation);
        unstored.for_each(|answer| *answer = (0, Err(Refusal::NoAnswer)));
    }

    /// The lowest generation that a proposal can have; `None`: nothing has changed, or one is in flight.
    pub(in super::super) fn next_proposal(&self) -> Option<u64> {
        let is_due =
            self.leading.as_ref().is_some_and(|leading| leading.has_changes && leading.proposal.is_none());
        is_due.then(|| self.state.generation.max(self.proposed) + 1)
    }

    /// Adds what only a fleet stores to a state, and proposes it. The snapshot waits until that is stored.
    pub(in super::super) fn send_proposal(
        &mut self,
        local: &Local<'_>,
        snapshot: Snapshot,
        mut state: State,
    ) {
        let before = self.state.clone();
        for chain in local.chains {
            let saved = chain.machine.saved_for_fleet().with_slots(chain.slot_machines());
            state.chains.entry(chain.id.clone()).and_modify(|c| c.failover = saved);
        }
        for of in local.virtual_clusters {
            state
                .virtual_clusters
                .entry(of.config.name.clone())
                .and_modify(|v| v.barrier = of.barrier.clone());
        }
        self.add_routing(local, &mut state);
        // Virtual clusters that only other instances have keep their decisions.
        for (id, chain) in &before.chains {
            let is_served = self.member.others().any(|report| report.chains.contains_key(id.name()));
            if is_served && !state.chains.contains_key(id) {
                state.chains.insert(id.clone(), chain.clone());
                let of = before.virtual_clusters.get_key_value(id.virtual_cluster());
                state.virtual_clusters.extend(of.map(|(name, of)| (name.clone(), of.clone())));
            }
        }
        let Some(leading) = &mut self.leading else { return };
        (leading.has_changes, leading.proposal, self.proposed) =
            (false, Some(snapshot), local.decisions.generation);
        leading.deadline = local.now() + PROPOSAL_WAIT;
        let is_guarded = !self.member.failsafe.roster().is_empty();
        self.link.propose(Proposal {
            state,
            after: self.revision.clone(),
            election: leading.election,
            is_guarded,
        });
    }

    /// Takes a stored state if it is the proposal in flight, and returns its snapshot.
    pub(in super::super) fn take_proposal(
        &mut self,
        state: &Arc<State>,
        chains: &[Chain],
    ) -> Option<Snapshot> {
        let election = self.member.view().leader.as_ref().map(|leader| leader.election);
        let leading = self.leading.as_mut().filter(|leading| Some(leading.election) == election);
        let snapshot = leading?.proposal.take_if(|own| own.generation == state.generation)?;
        for chain in chains {
            let stored = state.chains.get(&chain.id).and_then(|stored| stored.one_log.as_deref());
            if let (Some(logs), Some(stored)) = (&chain.one_log, stored) {
                logs.merge_passed(stored);
            }
        }
        self.state = state.clone();
        Some(snapshot)
    }

    #[must_use]
    pub(in super::super) fn on_not_stored(
        &mut self,
        local: &Local<'_>,
        generation: u64,
        why: &str,
    ) -> Option<FleetEffect> {
        self.figures.write_failures += 1;
        let proposal = self.leading.as_ref().and_then(|leading| leading.proposal.as_ref());
        if proposal.is_some_and(|proposal| proposal.generation == generation) {
            tracing::error!("the state cannot be stored: {why}. No switch is possible until it can");
            self.retry_at = local.now() + RETRY;
            return Some(FleetEffect::StepDown);
        }
        None
    }

    /// Goes on with the switch of a chain when the whole fleet is ready for its next step.
    #[must_use]
    pub(in super::super) fn check_chain(&mut self, local: &Local<'_>, at: usize) -> Option<FleetEffect> {
        self.leading.as_ref()?;
        let (chain, notes) = (&local.chains[at], &mut self.chains[at]);
        if let Some(fence) = chain.machine.fence().filter(|f| *f > notes.passed && self.member.has_passed(*f))
        {
            notes.passed = fence;
            for instance in self.member.behind(fence) {
                self.figures.waited_out += 1;
                tracing::warn!(
                    virtual_cluster = chain.id.name(),
                    generation = fence,
                    "instance {instance} did not confirm the fence; its permit has ended, and the switch goes on"
                );
            }
            return Some(FleetEffect::Fenced { at, generation: fence });
        }
        if chain.machine.trailing() {
            let (switch, own) = (chain.machine.since(), notes.drain);
            let progress = |drain: Option<(u64, Progress)>| drain.filter(|d| d.0 == switch).map(|d| d.1);
            let least =
                self.reports_on_chain(&chain.id).map(|report| report.drain).chain([own]).map(progress).min();
            return Some(FleetEffect::Drained {
                at,
                switch,
                progress: least.flatten().unwrap_or(Progress::Behind),
            });
        }
        None
    }

    /// The election under which this instance may decide now.
    pub(in super::super) fn election(&mut self, now: Now) -> Option<u64> {
        self.member.tick(Clock::boot_time());
        let leads = self.member.leads().filter(|_| now >= self.retry_at);
        let awaits_step = self.routing.awaits_step(self.state.generation, now);
        leads.filter(|_| self.routing.conflict.is_none() && !awaits_step)
    }

    /// Whether this instance has decided under another election than `leads`, or its proposal is overdue.
    pub(in super::super) fn must_step_down(&self, leads: Option<u64>, now: Now) -> bool {
        self.leading.as_ref().is_some_and(|leading| {
            Some(leading.election) != leads || (leading.proposal.is_some() && now >= leading.deadline)
        })
    }
}

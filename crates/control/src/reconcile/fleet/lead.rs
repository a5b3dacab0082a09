//! The leader of a fleet: it proposes what its machines decide, and notifies them when all instances have
//! followed.

use super::super::{membership::Leading, reconciler::Reconciler};
use crate::state::{Proposal, State};
use pointsman_core::{
    failover::Refusal,
    fleet::{ChainReport, Progress},
};
use std::{sync::Arc, time::Duration};

/// How long a proposal may take until it is read back.
const PROPOSAL_WAIT: Duration = Duration::from_secs(30);
/// Pause after a failed write.
const RETRY: Duration = Duration::from_secs(1);

impl Reconciler {
    pub(super) fn step_up(&mut self, election: u64) {
        let Some(fleet) = &mut self.fleet else { return };
        self.migration.lead(fleet.state.generation);
        fleet.leading =
            Some(Leading { election, has_changes: true, proposal: None, deadline: Duration::MAX });
        fleet.chains.iter_mut().for_each(|notes| notes.passed = 0);
        self.generation = self.generation.max(fleet.proposed);
        let now = self.around.clock.now();
        for at in 0..self.chains.len() {
            self.chains[at].one_log.iter_mut().for_each(|logs| logs.lead(now));
            self.chains[at].outage.is_rescue = false;
            if self.chains[at].machine.planned().is_some() || self.chains[at].machine.rescuing().is_some() {
                self.begin_fence(at, now);
            }
            self.refresh_state(at, now);
            // A reload may have removed the active cluster while this instance followed.
            let (clusters, rules) = (self.chains[at].clusters.clone(), self.chains[at].rules.clone());
            self.step_with(at, |machine, moment| machine.configure(clusters, rules, moment));
            self.configure_slots(at);
            self.poll_planned(at);
        }
    }

    /// Drops every decision that is not known to be stored.
    pub(super) fn step_down(&mut self) {
        self.stop_leading();
        self.adopt_decisions();
    }

    fn stop_leading(&mut self) {
        if self.has_unstored_switch() {
            tracing::warn!(
                "this instance stops deciding in the middle of a switch; the state in etcd counts"
            );
        }
        self.stop_copying();
        self.migration.abandon();
        // Only the leader keeps this up to date.
        self.chains.iter_mut().for_each(|chain| chain.machine.set_unready(Vec::new()));
        let Some(fleet) = &mut self.fleet else { return };
        fleet.leading = None;
        let unstored = fleet.commands.answers.values_mut().filter(|(at, _)| *at > fleet.state.generation);
        unstored.for_each(|answer| *answer = (0, Err(Refusal::NoAnswer)));
    }

    /// Whether a machine is ahead of what clients are served with.
    pub(in super::super) fn has_unstored_switch(&self) -> bool {
        let stored = self.fleet.as_ref().map_or(u64::MAX, |fleet| fleet.state.generation);
        let mut machines = self.chains.iter().flat_map(|chain| chain.slot_machines().chain([&chain.machine]));
        machines.any(|machine| machine.since() > stored)
    }

    /// Proposes what has changed, unless a proposal is in flight.
    pub(in super::super) fn propose(&mut self) {
        let Some(fleet) = &self.fleet else { return };
        if !fleet.leading.as_ref().is_some_and(|leading| leading.has_changes && leading.proposal.is_none()) {
            return;
        }
        let before = fleet.state.clone();
        self.generation = self.generation.max(before.generation.max(fleet.proposed) + 1);
        let (snapshot, mut state) = (self.snapshot(), State { generation: self.generation, ..self.state() });
        for chain in &self.chains {
            let saved = chain.machine.saved_for_fleet().with_slots(chain.slot_machines());
            state.chains.entry(chain.id.clone()).and_modify(|c| c.failover = saved);
        }
        for of in &self.virtual_clusters {
            state
                .virtual_clusters
                .entry(of.config.name.clone())
                .and_modify(|v| v.barrier = of.barrier.clone());
        }
        self.add_routing(&mut state);
        let Some(fleet) = &mut self.fleet else { return };
        // Virtual clusters that only other instances have keep their decisions.
        for (id, chain) in &before.chains {
            let is_served = fleet.member.others().any(|report| report.chains.contains_key(id.name()));
            if is_served && !state.chains.contains_key(id) {
                state.chains.insert(id.clone(), chain.clone());
                let of = before.virtual_clusters.get_key_value(id.virtual_cluster());
                state.virtual_clusters.extend(of.map(|(name, of)| (name.clone(), of.clone())));
            }
        }
        let Some(leading) = &mut fleet.leading else { return };
        (leading.has_changes, leading.proposal, fleet.proposed) = (false, Some(snapshot), self.generation);
        leading.deadline = self.around.clock.now() + PROPOSAL_WAIT;
        let is_guarded = !fleet.member.failsafe.roster().is_empty();
        fleet.link.propose(Proposal {
            state,
            after: fleet.revision.clone(),
            election: leading.election,
            is_guarded,
        });
    }

    /// etcd has a newer state: this instance's proposal, or one to adopt.
    pub(super) fn on_stored(&mut self, state: Arc<State>) {
        let Some(fleet) = &mut self.fleet else { return };
        let election = fleet.member.view().leader.as_ref().map(|leader| leader.election);
        let leading = fleet.leading.as_mut().filter(|leading| Some(leading.election) == election);
        let own =
            leading.and_then(|leading| leading.proposal.take_if(|own| own.generation == state.generation));
        if let Some(snapshot) = own {
            for chain in &self.chains {
                let stored = state.chains.get(&chain.id).and_then(|stored| stored.one_log.as_deref());
                if let (Some(logs), Some(stored)) = (&chain.one_log, stored) {
                    logs.merge_passed(stored);
                }
            }
            fleet.state = state.clone();
            self.install(snapshot);
            self.copy_state(&State { hints: self.amending.hints.clone(), ..State::clone(&state) });
            if self.adopt_routing() | self.start_unrouted() {
                self.publish_next();
            }
            return;
        }
        self.stop_leading();
        self.adopt(state);
    }

    pub(super) fn on_not_stored(&mut self, generation: u64, why: &str) {
        let Some(fleet) = &mut self.fleet else { return };
        fleet.figures.write_failures += 1;
        let proposal = fleet.leading.as_ref().and_then(|leading| leading.proposal.as_ref());
        if proposal.is_some_and(|proposal| proposal.generation == generation) {
            tracing::error!("the state cannot be stored: {why}. No switch is possible until it can");
            fleet.retry_at = self.around.clock.now() + RETRY;
            self.step_down();
        }
    }

    /// The reports of the other instances that have this chain.
    pub(in super::super) fn reports_on(&self, at: usize) -> impl Iterator<Item = &ChainReport> {
        let others = self.fleet.iter().flat_map(|fleet| fleet.member.others());
        others.filter_map(move |report| report.chains.get(self.chains[at].id.name()))
    }

    /// Goes on with the switch of a chain when the whole fleet is ready for its next step.
    pub(super) fn check_fleet(&mut self, at: usize) {
        self.pass_slot_fences(at);
        let Some(fleet) = self.fleet.as_mut().filter(|fleet| fleet.leading.is_some()) else { return };
        let (chain, notes) = (&self.chains[at], &mut fleet.chains[at]);
        if let Some(fence) =
            chain.machine.fence().filter(|f| *f > notes.passed && fleet.member.has_passed(*f))
        {
            notes.passed = fence;
            for instance in fleet.member.behind(fence) {
                fleet.figures.waited_out += 1;
                tracing::warn!(
                    virtual_cluster = chain.id.name(),
                    generation = fence,
                    "instance {instance} did not confirm the fence; its permit has ended, and the switch goes on"
                );
            }
            return self.await_local_fence(at, fence, self.writer.ticket());
        }
        if chain.machine.trailing() {
            let (switch, own) = (chain.machine.since(), notes.drain);
            let progress = |drain: Option<(u64, Progress)>| drain.filter(|d| d.0 == switch).map(|d| d.1);
            let least = self.reports_on(at).map(|report| report.drain).chain([own]).map(progress).min();
            self.step_drain(at, switch, least.flatten().unwrap_or(Progress::Behind));
        }
    }
}

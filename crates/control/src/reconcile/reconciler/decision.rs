//! The path of a decision that somebody waits for: propose, store, publish, confirm.
//!
//! A single instance is a fleet of one. Its store is a file, and it confirms a generation as soon as the file has it. Only the order differs: a
//! fleet publishes nothing before it is stored, whereas a single instance publishes at once, so that a slow disk delays no switch.

use super::{
    super::{
        amending, chain::Chain, cluster::ClusterMonitor, events::Event, marks, membership::others,
        migrated_logs, moves::hold::await_barriers, publish, virtual_cluster::VirtualCluster,
    },
    Reconciler,
};
use crate::state::{Hints, State, Ticket};
use pointsman_core::{Now, limits::MANY_PARTITIONS, snapshot::Snapshot};
use std::sync::Arc;

/// Generations that each write of the state reserves. The next write follows when half of them are used.
const RESERVE: u64 = 1_000;

impl Reconciler {
    /// Proposes what has changed, in a generation that no earlier proposal has. Returns that generation.
    pub(super) fn decide(&mut self) -> u64 {
        self.publish_next();
        let (ticket, generation) = (self.save(), self.decisions.generation);
        if self.fleet.is_none() {
            let events = self.events.clone();
            self.around.tasks.spawn(async move {
                ticket.stored().await;
                events.send(Event::Stored(generation));
            });
        }
        generation
    }

    /// Notes that the leader of a fleet has something to propose. Returns whether this is one.
    fn note_change(&mut self) -> bool {
        let Some(leading) = self.fleet.as_mut().and_then(|fleet| fleet.leading.as_mut()) else {
            return false;
        };
        leading.has_changes = true;
        true
    }

    pub(super) fn publish_next(&mut self) {
        // In a fleet only the leader counts generations.
        self.decisions.generation += u64::from(!self.follows());
        self.publish(self.decisions.generation);
    }

    pub(super) fn publish(&mut self, generation: u64) {
        debug_assert_eq!(
            generation, self.decisions.generation,
            "actions are carried out before the next step"
        );
        if self.note_change() {
            // A switch may need the logs before the next proposal is made.
            self.exchange_logs();
        } else {
            let snapshot = self.snapshot();
            self.send_snapshot(snapshot);
        }
    }

    /// Hands a snapshot to the data plane.
    pub(super) fn send_snapshot(&self, snapshot: Snapshot) {
        snapshot.note_copies();
        snapshot.resume_transactions(self.around.clock.now());
        marks::observe(&snapshot, &self.around.metrics, self.around.clock.now());
        self.decisions.snapshots.send_replace(Arc::new(snapshot));
        await_barriers(&self.local(), self.fleet.as_deref());
    }

    pub(super) fn exchange_logs(&mut self) {
        migrated_logs::exchange(&mut self.virtual_clusters, &mut self.chains, self.around.clock.now());
    }

    pub(super) fn snapshot(&mut self) -> Snapshot {
        self.exchange_logs();
        for chain in &mut self.chains {
            if let Some(logs) = &mut chain.one_log {
                logs.note_outages(&self.clusters, &chain.handover.groups, self.around.clock.now());
            }
        }
        let Self { decisions, clusters, virtual_clusters, chains, ours, .. } = self;
        publish::snapshot(decisions.generation, clusters, virtual_clusters, chains, ours)
    }

    pub(in super::super) fn save(&mut self) -> Ticket {
        if self.note_change() || self.follows() {
            return self.decisions.writer.ticket();
        }
        // A switch may be about to make groups rejoin, and a crash may follow any of its steps.
        let now = self.around.clock.now();
        for chain in self.chains.iter_mut().filter(|chain| chain.handover.has_new_beginnings()) {
            chain.refresh_state(now);
        }
        let state = self.state();
        self.copy_state(&state);
        let passed = self.chains.iter().filter_map(|chain| {
            let saved = &state.chains.get(&chain.id)?.one_log.as_ref()?.passed;
            Some((chain.one_log.as_ref().filter(|_| !saved.is_empty())?.passed.clone(), saved.clone()))
        });
        let (passed, ticket) = (passed.collect::<Vec<_>>(), self.decisions.writer.write(state));
        for (passed, saved) in passed {
            // Readers go on also if the store fails.
            let stored = tokio::time::timeout(
                pointsman_core::limits::LOGS_WAIT,
                self.decisions.writer.ticket().stored(),
            );
            self.around.tasks.spawn(async move {
                let _ = stored.await;
                passed.confirm(&saved);
            });
        }
        ticket
    }

    /// Copies a state to the clusters.
    pub(super) fn copy_state(&mut self, state: &State) {
        for of in self.virtual_clusters.iter_mut().filter(|of| of.next_placements.is_none()) {
            of.write_copies(state, &self.chains, &self.clusters, &self.around);
        }
        // A migration waits for the copies of its placements, also during a switch.
        let migrates = self.virtual_clusters.iter().any(|of| of.barrier.is_some());
        for at in 0..self.chains.len() {
            self.drive(at, |chain, cx| chain.write_copies(cx, state, migrates));
        }
    }

    /// The state to store now. It reserves generations.
    pub(in super::super) fn state(&mut self) -> State {
        self.decisions.reserved = self.decisions.generation + RESERVE;
        let hints = self.hints();
        let live = self.chains.iter().filter(|chain| !chain.clusters.is_empty());
        State {
            hints,
            generation: self.decisions.reserved,
            clusters: self.clusters.iter_mut().map(|c| (c.config.name.clone(), c.state())).collect(),
            chains: live.map(|chain| (chain.id.clone(), chain.state())).collect(),
            virtual_clusters: self
                .virtual_clusters
                .iter_mut()
                .map(|v| (v.config.name.clone(), v.state(&self.chains)))
                .collect(),
        }
    }

    fn hints(&mut self) -> Hints {
        let now = self.around.clock.now();
        self.note_waits(now);
        let logs = self.chains.iter().filter_map(|chain| Some((chain, chain.one_log.as_ref()?)));
        let is_large = |of: &ClusterMonitor| {
            logs.clone().any(|(chain, _)| chain.clusters.contains(&of.config.name))
                && of.partitions() > MANY_PARTITIONS
        };
        let may_amend = self.decisions.amending.may_amend(now) && self.clusters.iter().any(is_large);
        let expected =
            logs.filter_map(|(chain, logs)| Some((chain.id.clone(), logs.forecast.expected.clone()?)));
        self.decisions.amending.hints = Hints { may_amend, expected: expected.collect() };
        self.decisions.amending.hints.clone()
    }

    /// Notes who waits for the state, and who has to read it.
    fn note_waits(&mut self, now: Now) {
        if others(self.fleet.as_deref()).any(|(_, of)| !of.reads_amendments) {
            self.decisions.amending.forbid(now + amending::OLDER_RELEASE);
        }
        if self.chains.iter().any(Chain::holds_clients)
            || self.has_unstored_switch()
            || self.virtual_clusters.iter().any(|of| of.barrier.is_some())
        {
            self.decisions.amending.hurry(now);
        }
    }

    /// Stores the state with the newest topics and groups, because the process ends.
    pub(in super::super) fn save_all(&mut self) -> Ticket {
        let now = self.around.clock.now();
        self.virtual_clusters.iter_mut().for_each(|v| v.refresh_state(now));
        self.chains.iter_mut().for_each(|chain| chain.refresh_state(now));
        self.fleet.iter_mut().for_each(|fleet| fleet.prepare_leaving());
        self.decisions.amending.forbid(now + amending::ENDING);
        self.save()
    }

    /// Stores the state if it lacks something that a restart needs.
    pub(super) fn save_news(&mut self) {
        let now = self.around.clock.now();
        self.note_waits(now);
        if self.follows() {
            return;
        }
        let mut has_news = self.decisions.amending.is_whole_due(now);
        for virtual_cluster in self.virtual_clusters.iter_mut().filter(|v| v.has_news(now)) {
            virtual_cluster.refresh_state(now);
            has_news = true;
        }
        for chain in self.chains.iter_mut().filter(|chain| chain.has_news(now)) {
            chain.refresh_state(now);
            has_news = true;
        }
        let is_half_used = self.decisions.generation + RESERVE / 2 > self.decisions.reserved;
        let has_new_incarnation = self.virtual_clusters.iter().any(VirtualCluster::has_new_incarnation);
        let is_outdated = self.clusters.iter().any(ClusterMonitor::has_outdated_state);
        if has_news || is_half_used || has_new_incarnation || is_outdated {
            self.save();
        }
    }
}

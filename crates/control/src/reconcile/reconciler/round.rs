//! The order of a round, and which part gets each event and signal.

use super::{
    super::{
        calls::SlotCall, chain::Chain, cluster::ClusterMonitor, events::Event, fleet, moved_positions,
        switch_points::DRAIN_INTERVAL,
    },
    Reconciler,
};
use crate::watch::probe::Report;
use pointsman_core::{
    Now,
    cluster::health::{BrokerState, Outcome},
    config::refusals,
    failover::moves::Step,
    observe::signal::Signal,
};
use std::time::Duration;

/// Longest time between two rounds.
const IDLE: Duration = Duration::from_secs(1);

impl Reconciler {
    pub(in super::super) fn next_wake(&self) -> Now {
        let probes = self.clusters.iter().filter_map(|c| c.health.next_due());
        let machines =
            self.chains.iter().filter_map(|chain| chain.machine.deadline()).filter(|_| !self.follows());
        let slots = self
            .chains
            .iter()
            .filter_map(|chain| chain.passthrough.as_ref()?.deadline())
            .filter(|_| !self.follows());
        let moves = self.move_deadlines().filter(|_| !self.follows());
        let mut running = self.chains.iter().map(|chain| &chain.machine);
        let drains = running.any(|m| m.trailing() || m.parting().is_some());
        let idle = if self.fleet.is_some() { fleet::TICK } else { IDLE };
        let longest = if drains { DRAIN_INTERVAL } else { idle };
        probes
            .chain(machines)
            .chain(slots)
            .chain(moves)
            .min()
            .unwrap_or(Now::MAX)
            .min(self.around.clock.now() + longest)
    }

    /// When the moves that no failover machine times are overdue.
    fn move_deadlines(&self) -> impl Iterator<Item = Now> {
        let migration = self.migration.step.as_ref().map(|step| step.moving);
        self.chains.iter().filter_map(Chain::in_place).chain(migration).map(|of| of.deadline())
    }

    /// Starts due probes, and lets the fleet, each chain and the migration decide.
    pub(in super::super) fn begin_round(&mut self, now: Now) {
        for cluster in &mut self.clusters {
            cluster.shared.topology.set_time(now);
            cluster.start_probes(now);
            cluster.update_verdict();
        }
        for virtual_cluster in &self.virtual_clusters {
            let has = |c: &ClusterMonitor, name: &str| c.shared.topology.load().topics.contains_key(name);
            let exists = |name: &str| self.clusters.iter().any(|c| has(c, name));
            virtual_cluster.topic_ids.set_time(now, exists);
            virtual_cluster.mesh.note_placements(&virtual_cluster.placements, now);
            if let Some(steps) = self.fleet.as_ref().and_then(|fleet| fleet.steps.as_ref()) {
                virtual_cluster.mesh.share(&virtual_cluster.config.name, &mut steps.lock());
            }
        }
        self.span_limit.check_spans(&self.virtual_clusters, &mut self.chains, &self.clusters, now);
        self.begin_fleet_tick();
        for at in 0..self.chains.len() {
            self.drive(at, |chain, cx| chain.round(cx, now));
        }
        self.check_migrated_topics();
        self.end_inherited_barriers();
        let (local, fleet, migration) = self.parts();
        migration.advance_step(&local, fleet.as_deref());
    }

    /// Stores or proposes what is new.
    pub(in super::super) fn end_round(&mut self) {
        self.save_news();
        self.end_fleet_tick();
    }

    /// Stores the last state, and leaves the fleet.
    pub(in super::super) fn stop(&mut self) {
        self.save_all();
        self.propose();
        self.with_fleet(|fleet, local| fleet.say_goodbye(local));
    }

    pub(in super::super) fn on_event(&mut self, event: Event) {
        match event {
            Event::Bootstrap(name, servers) => {
                if self.cluster(&name).is_some_and(|c| c.set_bootstrap(servers)) {
                    self.publish_next();
                }
            }
            Event::Probed(name, report) => {
                self.readmit(&report);
                if self.cluster(&name).is_some_and(|c| c.on_report(report)) {
                    self.versions_changed();
                }
            }
            Event::Refreshed(name, refreshed) => {
                if self.cluster(&name).is_some_and(|c| c.on_metadata(*refreshed)) {
                    self.versions_changed();
                }
            }
            Event::Polled(name, led) => {
                if let Some(cluster) = self.cluster(&name) {
                    cluster.on_poll(led);
                }
            }
            Event::Fenced(id, generation) => self.with_chain(&id, |chain, cx| {
                chain.on_fenced(cx, generation).then(SlotCall::AllFenced(generation))
            }),
            Event::Answered(id, generation) => self.with_chain(&id, |chain, _| chain.on_answered(generation)),
            Event::Recovered(id, since, outcome) => {
                self.with_chain(&id, |chain, cx| chain.on_recovered(cx, since, *outcome));
            }
            Event::Replayed(id, generation, replayed) => {
                self.with_chain(&id, |chain, cx| chain.on_replayed(cx, generation, *replayed));
            }
            Event::Behind(id, generation, why) => {
                self.with_chain(&id, |chain, cx| chain.on_behind(cx, generation, why));
            }
            Event::Copier(id, request) => {
                self.with_chain(&id, |chain, cx| chain.on_copier_request(cx, request));
            }
            Event::Expected(id, expected) => {
                self.with_chain(&id, |chain, cx| chain.on_expected(cx, expected));
            }
            Event::LogsMade(id, made) => self.with_chain(&id, |chain, cx| chain.on_logs_made(cx, *made)),
            Event::LogsFailed(id, generation, why) => {
                self.with_chain(&id, |chain, cx| chain.on_logs_failed(cx, generation, why));
            }
            Event::LogsStored(id, generation) => {
                self.with_chain(&id, |chain, cx| chain.complete_step(cx, Step::Store, generation));
            }
            Event::DrainChecked(id, switch, progress) => {
                if let Some(at) = self.find(&id) {
                    self.on_drain_checked(at, switch, progress);
                }
            }
            Event::Witnessed(id, cluster, known, has_later) => {
                self.drive_fleet(|fleet, local| {
                    fleet.on_witnessed(local, local.find(&id)?, &cluster, known, has_later)
                });
            }
            Event::Woken => {}
            Event::Fleet(news) => self.on_news(*news),
            Event::Peer(from, news) => self.drive_fleet(|fleet, local| fleet.on_peer(local, from, news)),
            Event::Passed(generation) => {
                let now = self.around.clock.now();
                self.chains.iter_mut().for_each(|chain| chain.keep_growth(&self.clusters, now));
                self.with_fleet(|fleet, local| fleet.on_passed(local, generation));
            }
            Event::Stored(generation) => self.decisions.stored = self.decisions.stored.max(generation),
            Event::PassedBarrier(generation) => {
                let (local, fleet, migration) = self.parts();
                migration.on_passed_barrier(&local, fleet.as_deref(), generation);
            }
        }
    }

    /// Gives a broker its slots back when its probe succeeds again.
    fn readmit(&self, report: &Report) {
        let Report::Probed { probe, outcome: Outcome::Success { .. }, .. } = report else { return };
        let unhealthy = |c: &ClusterMonitor| c.health.state(&probe.broker) == Some(BrokerState::Unhealthy);
        if self.clusters.iter().any(unhealthy) {
            let passthrough = self.chains.iter().filter_map(|chain| chain.passthrough.as_ref());
            passthrough.for_each(|p| p.outliers.well(&probe.broker));
        }
    }

    /// The API versions of a cluster have changed: clients see them, and a restart needs them.
    fn versions_changed(&mut self) {
        self.publish_next();
        self.save();
    }

    pub(in super::super) fn on_signal(&mut self, signal: &Signal) {
        let now = self.around.clock.now();
        match signal {
            Signal::BrokerFailed { cluster, broker, failure } => {
                tracing::debug!(cluster = &**cluster, %broker, ?failure, "signal");
                self.with_fleet(|fleet, local| fleet.suspect(local, cluster));
                if let Some(cluster) = self.cluster(cluster) {
                    cluster.health.probe_one(broker, now);
                    cluster.health.probe_all();
                }
            }
            Signal::TopologyStale { cluster, topics } => {
                if let Some(cluster) = self.cluster(cluster) {
                    cluster.refresher.look_up(topics);
                }
            }
            // The round that follows stores it.
            Signal::Renewed => {}
            Signal::GroupBlocked { cluster } => {
                self.chains.iter_mut().for_each(|chain| chain.on_group_blocked(cluster, now));
            }
            Signal::ProducerIdTooLarge { cluster, id } => {
                tracing::error!(
                    cluster = &**cluster,
                    id,
                    "a broker assigned a producer id of 2^36 or more, which Pointsman cannot translate at a switch; \
                     the producer has to request another one. Is there another proxy that changes ids before the cluster?"
                );
            }
            Signal::PositionsMoved { virtual_cluster, cluster, moved } => {
                moved_positions::log(virtual_cluster, cluster, moved);
            }
            Signal::CommitDropped { virtual_cluster, group } => {
                let (virtual_cluster, group) = (&**virtual_cluster, &**group);
                tracing::warn!(virtual_cluster, group, "a commit of lost partitions was dropped");
            }
            Signal::TransactionOverChains { virtual_cluster, id, topic, with } => {
                let (topic, cluster) = topic;
                let (with, transaction_cluster) = with;
                tracing::warn!(
                    virtual_cluster = &**virtual_cluster,
                    transactional_id = &**id,
                    topic = &**topic,
                    cluster = &**cluster,
                    with_topic = with.as_deref(),
                    transaction_cluster = &**transaction_cluster,
                    "a transaction was refused: {}",
                    refusals::COORDINATOR_OVER_CHAINS
                );
            }
            Signal::ZoneRefused { virtual_cluster, client: (address, client_id), why } => {
                let (virtual_cluster, client_id) = (&**virtual_cluster, &**client_id);
                tracing::warn!(virtual_cluster, %address, client_id, "a request was refused: {why}");
            }
            Signal::TransactionsRefused { virtual_cluster } => tracing::error!(
                virtual_cluster = &**virtual_cluster,
                "a transactional producer was refused: {}",
                refusals::TRANSACTION_WITH_IDENTICAL_OFFSETS
            ),
        }
    }
}

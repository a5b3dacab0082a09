//! The reconcile loop: it takes in events, signals and requests, and steps the failover machines.

use super::{
    cluster::ClusterMonitor, events::Event, fleet, moved_positions, reconciler::Reconciler, status,
    switch_points::DRAIN_INTERVAL, tables,
};
use crate::{handle::Request, state::chain_id::ChainId, watch::probe::Report};
use pointsman_core::{
    Now,
    cluster::health::{BrokerState, Outcome},
    config::refusals,
    failover::{Input, moves::Step},
    observe::signal::Signal,
};
use std::time::Duration;
use tokio::{sync::mpsc, time::sleep_until};

/// Longest time between two rounds.
const IDLE: Duration = Duration::from_secs(1);

impl Reconciler {
    /// Runs until the control plane stops.
    pub(crate) async fn run(
        mut self,
        mut events: mpsc::UnboundedReceiver<Event>,
        mut signals: mpsc::Receiver<Signal>,
        mut requests: mpsc::Receiver<Request>,
    ) {
        let stop = self.around.tasks.stop.clone();
        self.tick();
        loop {
            let wake = self.around.clock.instant(self.next_wake());
            tokio::select! {
                           () = stop.cancelled() => {
                               self.save_all();
                               self.propose();
            return self.say_goodbye();
                           }
                           Some(event) = events.recv() => self.on_event(event),
                           Some(signal) = signals.recv() => self.on_signal(&signal),
                           Some(request) = requests.recv() => self.on_request(request),
                           () = sleep_until(wake) => {}
                       }
            // Events that came at the same time are all known before anything is decided.
            while let Ok(event) = events.try_recv() {
                self.on_event(event);
            }
            self.tick();
        }
    }

    fn next_wake(&self) -> Now {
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

    /// Starts due probes, steps the machines whose clusters or timers have changed, and stores what is new.
    fn tick(&mut self) {
        let now = self.around.clock.now();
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
        self.check_spans(now);
        self.begin_fleet_tick();
        for at in 0..self.chains.len() {
            self.chains[at].set_time(now);
            self.end_replication(at, now);
            self.step_standings(at);
            self.check_drain(at, now);
            if self.chains[at].machine.deadline().is_some_and(|due| due <= now) {
                self.step(at, Input::Timer);
            }
            self.advance_chain(at);
            self.check_logs(at, now);
            self.step_slot_timers(at, now);
        }
        self.check_migrated_topics();
        self.advance_migration();
        self.want_spares();
        self.check_readiness(now);
        self.evictions.update(now, tables::all(&self.clusters, &self.virtual_clusters, &self.chains));
        self.save_news();
        self.end_fleet_tick();
        let deferred = self.fleet.as_mut().map(|fleet| std::mem::take(&mut fleet.deferred));
        deferred.into_iter().flatten().for_each(|request| self.on_request(request));
    }

    fn on_event(&mut self, event: Event) {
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
            Event::Fenced(id, generation) => self.with_chain(&id, |this, at| {
                this.on_fenced(at, generation);
                this.step_slots(at, &Input::Fenced { generation });
            }),
            Event::Answered(id, generation) => self.with_chain(&id, |this, at| {
                this.chains[at].settled = generation.max(this.chains[at].settled);
            }),
            Event::Witnessed(id, cluster, known, has_later) => {
                self.with_chain(&id, |this, at| this.on_witnessed(at, &cluster, known, has_later));
            }
            Event::CaughtUp => {}
            Event::Fleet(news) => self.on_news(*news),
            Event::Peer(from, news) => self.on_peer(from, news),
            Event::Stored(generation) => self.stored = self.stored.max(generation),
            Event::Passed(generation) => self.on_passed(generation),
            Event::PassedBarrier(generation) => self.on_passed_barrier(generation),
            Event::Recovered(id, since, outcome) => {
                self.with_chain(&id, |this, at| this.on_recovered(at, since, *outcome));
            }
            Event::Replayed(id, generation, replayed) => {
                self.with_chain(&id, |this, at| this.on_replayed(at, generation, *replayed));
            }
            Event::Behind(id, generation, why) => self.with_chain(&id, |this, at| {
                if this.chains[at].machine.since() == generation {
                    this.chains[at].reverted_for = why;
                }
                this.step(at, Input::Behind { generation });
            }),
            Event::DrainChecked(id, switch, progress) => {
                self.with_chain(&id, |this, at| this.on_drain_checked(at, switch, progress));
            }
            Event::Copier(id, request) => {
                self.with_chain(&id, |this, at| this.on_copier_request(at, request));
            }
            Event::Expected(id, expected) => self.with_chain(&id, |this, at| this.on_expected(at, expected)),
            Event::LogsMade(id, made) => self.with_chain(&id, |this, at| this.on_logs_made(at, *made)),
            Event::LogsFailed(id, generation, why) => {
                self.with_chain(&id, |this, at| this.on_logs_failed(at, generation, why));
            }
            Event::LogsStored(id, generation) => {
                self.with_chain(&id, |this, at| this.complete_step(at, Step::Store, generation));
            }
        }
    }

    fn with_chain(&mut self, id: &ChainId, work: impl FnOnce(&mut Self, usize)) {
        if let Some(at) = self.find(id) {
            work(self, at);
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

    fn on_signal(&mut self, signal: &Signal) {
        let now = self.around.clock.now();
        match signal {
            Signal::BrokerFailed { cluster, broker, failure } => {
                tracing::debug!(cluster = &**cluster, %broker, ?failure, "signal");
                self.suspect(cluster);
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
            Signal::GroupBlocked { cluster } => self.on_group_blocked(cluster, now),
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

    fn on_request(&mut self, request: Request) {
        // A caller may have given up: its answer is then dropped.
        match request {
            Request::Alive(reply) => {
                let _ = reply.send(());
            }
            // The status must not show a switch that may yet be dropped.
            Request::Status(_) if self.has_unstored_switch() => {
                if let Some(fleet) = &mut self.fleet {
                    fleet.deferred.push(request);
                }
            }
            Request::Status(reply) => {
                let draft = status::Draft::new(self);
                self.around.tasks.tracker.spawn_blocking(move || drop(reply.send(draft.finish())));
            }
            Request::Logs(chain, reply) => {
                let _ = reply.send(self.logs(&chain));
            }
            Request::Copies(name, reply) => drop(reply.send(self.copied_standbys(&name))),
            Request::Served(reply) => drop(reply.send(self.served_chains())),
            Request::PollTopics(cluster, reply) => {
                let Some(poll) = self.cluster(&cluster).map(|of| of.refresher.poll()) else { return };
                self.around.tasks.spawn(async move {
                    poll.await;
                    let _ = reply.send(());
                });
            }
            Request::Apply(config, reply) => {
                let _ = reply.send(self.configure(&config));
            }
            Request::Survey(chain, command, reply) => {
                let _ = reply.send(self.survey(&chain, &command));
            }
            Request::Command(chain, order, reply) if self.fleet.is_some() => {
                self.forward(&chain, order, reply);
            }
            Request::Command(chain, order, reply) => {
                let _ = reply.send(self.command(&chain, order));
            }
            Request::ForgetMembers(reply) => drop(reply.send(self.forget_members())),
            Request::RollCall(reply) => self.begin_roll_call(reply),
            Request::Snapshot(reply) => drop(reply.send(self.snapshots.borrow().clone())),
            Request::Migrate(name, step, reply) => self.on_migration_step(name, step, reply),
            Request::PreviewChain(name, cluster, reply) => {
                drop(reply.send(self.preview_chain(&name, &cluster)));
            }
            Request::AddChain(name, cluster, reply) => drop(reply.send(self.propose_chain(&name, cluster))),
            Request::Usage(parameters, now_ms, reply) => self.ask_usage(parameters, now_ms, reply),
            Request::Save(reply) => {
                let _ = reply.send(self.save_all());
            }
        }
    }
}

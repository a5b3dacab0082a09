//! The reconcile loop of an instance in a fleet.
//!
//! The leader steps the failover machines as a single instance does, but proposes each snapshot together with its state, and publishes
//! it only when etcd has that (`lead`). The others copy the stored state into their machines (`follow`). All of them probe, report, and pass
//! commands to the leader (`commands`).

mod commands;
mod failsafe;
mod follow;
mod lead;
mod lockstep;
mod peers;
mod placements;
mod rerouting;
mod routing;
mod usage;
mod witness;

pub(super) use placements::check_conversion;

use super::{
    chain::Chain,
    chain_logs::ChainLogs,
    cluster::ClusterMonitor,
    events::Event,
    membership::{Commands, Figures, Fleet, MigrationNotes, TrafficNotes},
    peering::Peering,
    reconciler::Reconciler,
    relay::Relay,
    routing_notes::RoutingNotes,
};
use crate::{
    clock::Clock,
    peers::{Messenger, Steps},
    state::{Batch, Joined, Journals, News, Reading},
};
use pointsman_core::{
    Now,
    config::{FleetConfig, OnStateLoss, name_of_slot},
    failover::Input,
    fleet::{ChainReport, Digests, Lease, Member, Permit, Report, Vote, facts::Fact},
};
use std::{sync::Arc, time::Duration};

/// Longest time between two rounds of the loop: urgent facts wait so long.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// Time between two reports of connections and deferred commits.
const REFRESH: Duration = Duration::from_secs(5);
/// Deferred commits of a chain that are sent at that time: some 40 KB, so 30 MB of etcd's history in an hour.
const REFRESHED_COMMITS: usize = 500;

impl Reconciler {
    /// Makes this a member of the fleet, before any client is served. Returns the permit for the data plane.
    pub(super) fn join(
        &mut self,
        config: FleetConfig,
        joined: Joined,
        migrations: MigrationNotes,
    ) -> Arc<Permit> {
        let peers = joined.peers.clone();
        let member =
            Member::new(joined.name().clone(), config.decide, config.on_state_loss, Clock::boot_time())
                .with_peer(peers.as_ref().map(|peers| peers.own().clone()));
        let events = self.events.clone();
        let report = Arc::new(move |news| events.send(Event::Fleet(Box::new(news))));
        let (link, first) = joined.start(&self.around.tasks, report);
        let steps = peers.clone().map(|peers| {
            let events = self.events.clone();
            Steps::start(
                peers,
                self.around.clock,
                &self.around.tasks,
                Box::new(move || events.send(Event::CaughtUp)),
            )
        });
        let peering = peers.map(|peers| {
            let events = self.events.clone();
            let deliver = Arc::new(move |from, news| events.send(Event::Peer(from, news)));
            Peering::new(Messenger::start(peers, &self.around.tasks, deliver), link.batches.clone())
        });
        let permit = Arc::<Permit>::default();
        if let Some(steps) = &steps {
            permit.updates.get_or_init(|| steps.lock().updates().clone());
        }
        let fleet = self.fleet.insert(Box::new(Fleet {
            config,
            digests: Digests::of(&self.config),
            routing: RoutingNotes::new(&self.config, self.around.clock.now()),
            member,
            link,
            peering,
            steps,
            permit: permit.clone(),
            journals: Journals::new(),
            state: first.stored.state.clone(),
            revision: String::new(),
            confirmed: 0,
            held_at: Now::ZERO,
            is_suspended: false,
            is_leaving: false,
            leading: None,
            proposed: 0,
            retry_at: Now::ZERO,
            wake_at: Now::ZERO,
            chains: Vec::new(),
            relay: Relay::default(),
            commands: Commands::default(),
            traffic: TrafficNotes::default(),
            migrations,
            deferred: Vec::new(),
            figures: Figures::default(),
        }));
        self.chains.iter_mut().for_each(|chain| fleet.add_chain(chain, self.around.clock.now()));
        self.start_beacons();
        self.adopt_decisions();
        self.on_reading(first);
        permit
    }

    pub(super) fn on_news(&mut self, news: News) {
        let Some(fleet) = &mut self.fleet else { return };
        match news {
            News::Read(reading) => self.on_reading(reading),
            News::Failed(begun, why) => {
                fleet.member.on_failure(begun, Clock::boot_time());
                fleet.figures.problem = Some(why);
            }
            News::Contested => fleet.member.on_contested(),
            News::NotStored(generation, why) => self.on_not_stored(generation, &why),
        }
    }

    /// Applies facts to the tables that a new state builds on. Returns those that this instance has not had before.
    fn learn_of_groups(&mut self, batches: Vec<Batch>) -> Vec<(Arc<str>, Fact)> {
        let Some(fleet) = &mut self.fleet else { return Vec::new() };
        let now = self.around.clock.now();
        let facts = fleet.new_facts(batches, now);
        for (name, fact) in &facts {
            fleet.journals.get(name).into_iter().for_each(|journal| journal.supersede(fact));
            let chains = self.chains.iter().filter(|chain| *chain.id.name() == **name);
            chains.for_each(|chain| chain.handover.learn(fact, now));
        }
        facts
    }

    fn on_reading(&mut self, Reading { view, renewed, revision, stored, facts, has_newcomer }: Reading) {
        let (facts, now) = (self.learn_of_groups(facts), self.around.clock.now());
        let Some(fleet) = &mut self.fleet else { return };
        fleet.member.tick(Clock::boot_time());
        let is_fresh = fleet.member.lease().is_current();
        if has_newcomer {
            fleet.traffic.has_newcomer = true;
            self.chains.iter().for_each(|chain| chain.handover.members.share_all());
            self.chains.iter().filter_map(|chain| chain.one_log.as_ref()).for_each(ChainLogs::share_tails);
        }
        for cluster in &mut self.clusters {
            let votes =
                view.instances.values().filter_map(|report| report.clusters.get(&cluster.config.name));
            cluster.raise_epoch(votes.map(|vote| vote.max_epoch).max().unwrap_or(-1));
        }
        if let Some(leader) = view.leader.as_ref().filter(|_| view.leader != fleet.member.view().leader) {
            tracing::info!(instances = view.instances.len(), "{} leads the fleet", leader.instance);
        }
        let is_switching =
            |chain: &Chain| chain.machine.parting().is_some() || chain.machine.fence().is_some();
        fleet.log_peers(&view, self.chains.iter().any(is_switching));
        fleet.relay.note_view(fleet.member.view(), &view, now);
        fleet.announce(&view, revision);
        fleet.routing.note_view(fleet.member.view(), &view, now);
        let was_empty = fleet.member.failsafe.roster().is_empty();
        fleet.member.on_view(view, renewed, Clock::boot_time());
        if let Some(leading) = &mut fleet.leading {
            // The format of the state depends on it.
            leading.has_changes |= fleet.member.failsafe.roster().is_empty() != was_empty;
        }
        fleet.update_peers();
        fleet.figures.problem = None;
        let is_replaced = std::mem::replace(&mut fleet.revision, stored.revision) != fleet.revision;
        if stored.state.generation > fleet.state.generation {
            self.on_stored(stored.state);
        } else if is_replaced && stored.state.generation < fleet.state.generation {
            tracing::warn!(
                "the state in etcd went back from generation {} to {}; the fleet keeps its decisions and stores them again",
                fleet.state.generation,
                stored.state.generation
            );
            self.step_down();
        }
        self.learn_of_logs(facts, is_fresh);
    }

    /// Applies facts to the logs and to traffic governance, after the state that they refer to.
    fn learn_of_logs(&mut self, facts: Vec<(Arc<str>, Fact)>, is_fresh: bool) {
        let now = self.around.clock.now();
        for (name, fact) in facts {
            let chains = self.chains.iter_mut().filter(|chain| *chain.id.name() == *name);
            chains.filter_map(|chain| chain.one_log.as_mut()).for_each(|logs| logs.learn(&fact, now));
            if let Fact::TopicReplaced(cluster, topic) = &fact
                && let Some(cluster) = self.cluster(cluster)
            {
                cluster.refresher.look_up(std::slice::from_ref(topic));
            }
            self.on_traffic_fact(&name, fact, is_fresh);
        }
    }

    /// No connection uses a generation before this one any more. At a fence the others get what these connections have left behind.
    pub(super) fn on_passed(&mut self, generation: u64) {
        let Some(fleet) = &mut self.fleet else { return };
        let before = fleet.confirmed;
        fleet.confirmed = before.max(generation);
        for (chain, notes) in self.chains.iter().zip(&mut fleet.chains) {
            // An instance that was waited out reads the activation without the fence.
            let is_new_term =
                std::mem::replace(&mut notes.handed_over, chain.machine.since()) != notes.handed_over;
            let has_missed_fence = is_new_term && generation > before + 1;
            if chain.machine.fence().is_none() && !has_missed_fence {
                continue;
            }
            let Some(journal) = fleet.journals.get(chain.id.name()) else { continue };
            // The home chain has the transactions of all chains.
            let home = self.chains.iter().find(|home| home.id.name() == chain.id.virtual_cluster());
            if let Some((home, journal)) = home.zip(fleet.journals.get(chain.id.virtual_cluster()))
                && (chain.machine.active().is_none() || has_missed_fence)
            {
                home.handover.commits.all().into_iter().for_each(|id| journal.note(Fact::InDoubt(id)));
            }
            journal.release(usize::MAX);
        }
    }

    /// Begins a round of the loop: the role, the permit, and what the probes of all instances say.
    pub(super) fn begin_fleet_tick(&mut self) {
        self.check_routing();
        let Some(fleet) = &mut self.fleet else { return };
        fleet.member.tick(Clock::boot_time());
        let leads = fleet.member.leads().filter(|_| self.around.clock.now() >= fleet.retry_at);
        let awaits_step = fleet.routing.awaits_step(fleet.state.generation, self.around.clock.now());
        let leads = leads.filter(|_| fleet.routing.conflict.is_none() && !awaits_step);
        if fleet.leading.as_ref().is_some_and(|leading| {
            Some(leading.election) != leads
                || (leading.proposal.is_some() && self.around.clock.now() >= leading.deadline)
        }) {
            self.step_down();
        }
        self.contact_peers();
        self.update_beacons(false);
        self.update_lease();
        self.suspend_switches();
        self.end_drains();
        (0..self.chains.len()).for_each(|at| self.count_votes(at));
        if let Some(election) = leads.filter(|_| self.follows()) {
            self.step_up(election);
        }
        self.deal_slots();
        self.carry_out_commands();
    }

    /// Ends it: what was decided is proposed, and the report is written.
    pub(super) fn end_fleet_tick(&mut self) {
        if self.fleet.is_none() {
            return;
        }
        (0..self.chains.len()).for_each(|at| self.check_fleet(at));
        self.exchange_jobs();
        if !self.awaits_logs() {
            self.advance_routing();
            self.propose();
        }
        (0..self.chains.len()).for_each(|at| self.update_witnesses(at));
        self.advance_relay();
        self.learn_topics();
        self.exchange_traffic();
        self.release_facts();
        self.report();
    }

    fn update_lease(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        let lease = fleet.member.lease();
        if lease == Lease::Held {
            fleet.held_at = self.around.clock.now();
        }
        let has_conflict = fleet.migrations.conflict.is_some();
        let is_behind = !fleet.keep_step(self.around.clock.now());
        let until = if is_behind || has_conflict { Now::ZERO } else { fleet.member.serves_until() };
        if fleet.permit.set(until, has_conflict || lease == Lease::Fenced, Clock::boot_time) {
            self.snapshots.send_modify(|_| {});
        }
        let Some(before) = fleet.figures.lease.replace(lease).filter(|before| *before != lease) else {
            return;
        };
        let why = fleet.problem().unwrap_or_else(|| "etcd has not answered in time".into());
        match lease {
            Lease::Held if has_conflict => {}
            Lease::Held => tracing::info!("this instance has a lease, and serves clients"),
            Lease::Expired => tracing::warn!("the lease has ended: {why}. Clients wait"),
            Lease::ServingWithout => tracing::error!("{why}. Traffic continues, but no switch is possible"),
            Lease::Failsafe => tracing::warn!(
                "{why}. Traffic continues while all instances answer, but failover is suspended"
            ),
            Lease::Fenced => tracing::error!("{why}. Clients are refused until etcd answers"),
        }
        if lease == Lease::ServingWithout || before == Lease::ServingWithout {
            self.adopt_decisions();
        }
    }

    /// Gives the machine of a chain the standings that the fleet agrees on.
    fn count_votes(&mut self, at: usize) {
        if self.slot_machines(at) > 0 {
            return self.step_slot_standings(at);
        }
        for name in self.chains[at].clusters.clone() {
            let cluster = self.clusters.iter().find(|c| c.config.name == name);
            let (Some(fleet), Some(cluster)) = (&self.fleet, cluster) else { continue };
            let (own, before) = (cluster.health.verdict(), self.chains[at].machine.standing(&name));
            let standing = fleet.member.standing(&name, own.standing, before);
            if self.follows() {
                self.chains[at].machine.observe(name, standing, self.around.clock.now());
            } else if standing != before {
                let trouble = own.trouble.filter(|_| own.standing == standing);
                self.step(at, Input::Standing { cluster: name, standing, trouble });
            }
        }
    }

    /// Deals the slots anew when an instance has come or gone.
    fn deal_slots(&mut self) {
        let Some(fleet) = self.fleet.as_ref().filter(|fleet| fleet.config.advertise.is_some()) else {
            return;
        };
        let mut has_changed = false;
        for of in &mut self.virtual_clusters {
            let serving =
                fleet.member.view().instances.values().filter(|r| r.chains.contains_key(&of.config.name));
            let hosts = serving
                .filter_map(|report| report.slot_hosts.as_ref().or(report.advertise.as_ref()).cloned())
                .collect();
            has_changed |= std::mem::replace(&mut of.hosts, hosts) != of.hosts;
        }
        if has_changed {
            self.publish_next();
        }
    }

    /// Passes deferred commits on: all of them while a drain waits for commits, otherwise some from time to time.
    fn release_facts(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        let now = self.around.clock.now();
        let is_time = now >= fleet.figures.refresh_at;
        if is_time {
            fleet.figures.refresh_at = now + REFRESH;
            fleet.figures.connections = self.around.metrics.iter().map(|(_, m)| m.connections.value()).sum();
        }
        for chain in &self.chains {
            chain.handover.order_guard.release_slots(now);
            let journal = fleet.journals.get(chain.id.name()).filter(|_| fleet.member.lease().is_current());
            let Some(journal) = journal else { continue };
            if chain.machine.trailing() {
                journal.release(usize::MAX);
            } else if is_time {
                journal.release(REFRESHED_COMMITS);
            }
            // Not after each reading: that would start the next round at once.
            if now >= fleet.wake_at && journal.has_due() {
                fleet.wake_at = now + TICK / 4;
                fleet.link.wake();
            }
        }
    }

    fn report(&self) {
        let Some(fleet) = &self.fleet else { return };
        let now = self.around.clock.now();
        let vote =
            |c: &ClusterMonitor| Vote { standing: c.health.verdict().standing, max_epoch: c.max_epoch() };
        // As the leader, an instance without the active cluster would move everybody. One that refuses clients must get no slots.
        let has_cluster = |chain: &Chain| {
            let active = fleet.state.chains.get(&chain.id).and_then(|stored| stored.failover.active.as_ref());
            fleet.migrations.conflict.is_none()
                && active.into_iter().chain(chain.machine.heading()).all(|name| chain.clusters.contains(name))
        };
        let chains = self.chains.iter().zip(&fleet.chains).filter(|(chain, _)| has_cluster(chain)).map(
            |(chain, notes)| {
                let transactions_ended =
                    chain.machine.holds_transactions() && chain.open_transactions(&self.chains, now) == 0;
                let rejoined = chain.one_log.as_ref().map(ChainLogs::rejoined);
                (
                    chain.id.name().into(),
                    ChainReport {
                        transactions_ended,
                        settled: chain.settled,
                        drain: notes.drain,
                        rejoined,
                        is_replicated: chain.is_replicated(),
                    },
                )
            },
        );
        let stored = fleet
            .commands
            .answers
            .iter()
            .filter(|(_, (generation, _))| *generation <= fleet.state.generation);
        let slot_hosts = fleet.config.advertise.clone().filter(|_| !fleet.is_leaving);
        let report = Report {
            version: env!("CARGO_PKG_VERSION").into(),
            peer: fleet.peers().map(|peers| peers.own().clone()),
            digests: fleet.digests.clone(),
            routing: Some(fleet.routing.reports()),
            confirmed: fleet.confirmed,
            advertise: slot_hosts.as_ref().map(|pattern| name_of_slot(pattern, 0).into()),
            slot_hosts,
            connections: fleet.figures.connections,
            clusters: self.clusters.iter().map(|c| (c.config.name.clone(), vote(c))).collect(),
            brokers: self.slot_votes(),
            chains: chains.collect(),
            commands: fleet.relay.commands().collect(),
            answers: stored.map(|(id, (_, answer))| (id.clone(), answer.clone())).collect(),
            serves_without_etcd: fleet.config.on_state_loss == OnStateLoss::Serve,
            passed_barrier: self.migration.agreed(),
            serves_all_migrations: true,
            reads_amendments: true,
            resumes_transactions: true,
            knows_partial_outages: true,
            availability: self
                .chains
                .iter()
                .filter_map(|chain| chain.outage.vote.clone().map(|vote| (chain.id.name().into(), vote)))
                .collect(),
            journals: self
                .chains
                .iter()
                .filter(|chain| chain.wants_journal())
                .map(|chain| chain.id.name().into())
                .collect(),
            copies: Some(
                self.chains
                    .iter()
                    .filter(|chain| chain.wants_copies())
                    .map(|chain| chain.id.name().into())
                    .collect(),
            ),
            synchronous: Some(
                self.chains
                    .iter()
                    .filter_map(|of| of.configured_scope().map(|scope| (of.id.name().into(), scope)))
                    .collect(),
            ),
            transactional: self.transactional_topics(),
            in_use: self.topics_in_use(),
            roll_call: Some(fleet.relay.roll_call()),
            migrations: fleet.migrations.notice.clone(),
        };
        fleet.link.report(report, fleet.member.is_eligible(), fleet.member.failsafe.change().cloned());
    }
}

//! One cluster: its health, its probers, its metadata and its bootstrap servers.

use super::{
    Surroundings,
    events::{Event, Events},
};
use crate::watch::availability::Inspector;
use crate::{
    clock::Clock,
    state::ClusterState,
    tasks::Tasks,
    watch::{
        discovery,
        metadata::{Refreshed, Refresher},
        offsets::{LeaderCheck, Poller},
        probe::{BrokerInfo, Prober, Report},
        spares::Keeper,
    },
};
use pointsman_core::{
    Now,
    cluster::{
        Cluster, LogEndOffsets,
        api_versions::ApiVersions,
        broker_ordinals::BrokerOrdinals,
        health::{BrokerState, BrokerView, ClusterHealth, Identity, Outcome, Probe, Standing, Verdict},
        topology::{Observation, TopologyCell},
    },
    config::{Address, ClusterConfig},
    limits::{EPOCH_MARGIN, SOURCE_WAIT},
};
use pointsman_socket::Dialer;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::{sync::watch, time::timeout};

/// The state is stored again when leader epochs have grown by this much. So clients have seen epochs that are at most this much higher than
/// the stored one.
const EPOCH_STEP: i32 = EPOCH_MARGIN / 2;
/// Polls of offsets in a row, a second apart, in which most partitions are refused. The first one causes a refresh of the metadata.
const REFUSALS: u32 = 3;

pub(crate) struct ClusterMonitor {
    pub(crate) config: ClusterConfig,
    pub(crate) health: ClusterHealth,
    /// The part that snapshots share.
    pub(crate) shared: Arc<Cluster>,
    pub(crate) refresher: Refresher,
    pub(crate) poller: Poller,
    pub(crate) inspector: Inspector,
    pub(super) spares: Keeper,
    probers: BTreeMap<Address, Prober>,
    /// API versions that each broker reported last, by `host:port`. Restored after a restart.
    api_versions: BTreeMap<String, ApiVersions>,
    /// Notes for operators, by broker.
    notes: BTreeMap<Address, &'static str>,
    /// Partitions without a leader, and all partitions.
    leaderless: (usize, usize),
    /// The last poll of offsets, and the number of polls in a row in which most partitions were refused.
    polled: (LeaderCheck, u32),
    pub(super) identity: Identity,
    /// Whether its topics are known.
    pub(super) has_topics: bool,
    /// When the last poll of all its topics began.
    pub(super) listed_at: Now,
    /// Whether only virtual clusters in passthrough mode use it. Then only its probes may speak Kafka with it.
    pub(super) is_forwarded_only: bool,
    /// Highest leader epoch in the stored state.
    stored_epoch: i32,
    /// Broker ordinals in the stored state.
    stored_ordinals: BrokerOrdinals,
    /// Highest leader epoch that clients may have seen before a restart.
    epoch_floor: i32,
    known: Verdict,
    clock: Clock,
    events: Events,
    dialer: Dialer,
    /// The task that watches the bootstrap servers. It is replaced alone when their source changes.
    source: Tasks,
    tasks: Tasks,
}

impl Drop for ClusterMonitor {
    fn drop(&mut self) {
        self.tasks.stop.cancel();
    }
}

impl ClusterMonitor {
    pub(crate) fn new(
        config: ClusterConfig,
        state: Option<&ClusterState>,
        Surroundings { clock, dialer, tasks, .. }: &Surroundings,
        events: Events,
    ) -> Self {
        let (clock, tasks) = (*clock, tasks.child());
        let dialer = &dialer.of(&config.name);
        dialer.set_access(config.name.clone(), &config.access);
        let stored_ordinals = state.map(|s| s.ordinals.clone()).unwrap_or_default();
        let topology = Arc::new(TopologyCell::new(stored_ordinals.clone()));
        let health = ClusterHealth::new(config.health.clone(), clock.now());
        let refresher = {
            let (events, name) = (events.clone(), config.name.clone());
            let report = move |r| events.send(Event::Refreshed(name.clone(), Box::new(r)));
            Refresher::start(topology.clone(), clock, dialer.clone(), &tasks, report)
        };
        let ends = Arc::<LogEndOffsets>::default();
        let poller = {
            let (events, name) = (events.clone(), config.name.clone());
            let report = move |led| events.send(Event::Polled(name.clone(), led));
            Poller::start(topology.clone(), ends.clone(), clock, dialer.clone(), &tasks, report)
        };
        let stored_epoch = state.map_or(-1, |s| s.max_epoch);
        let source = tasks.child();
        let mut monitor = Self {
            shared: Arc::new(Cluster { name: config.name.clone(), bootstrap: Vec::new(), topology, ends }),
            known: health.verdict(),
            health,
            refresher,
            poller,
            inspector: Inspector::new(clock),
            spares: Keeper::start(config.name.clone(), dialer.clone(), &tasks),
            probers: BTreeMap::new(),
            api_versions: state.map(|s| s.api_versions.clone()).unwrap_or_default(),
            notes: BTreeMap::new(),
            leaderless: (0, 0),
            polled: (LeaderCheck::default(), 0),
            identity: Identity::default(),
            has_topics: false,
            listed_at: Now::ZERO,
            is_forwarded_only: false,
            stored_epoch,
            stored_ordinals,
            epoch_floor: if stored_epoch < 0 { -1 } else { stored_epoch.saturating_add(EPOCH_STEP) },
            clock,
            events,
            dialer: dialer.clone(),
            source,
            tasks,
            config,
        };
        monitor.watch_bootstrap();
        monitor
    }

    pub(crate) fn configure(&mut self, config: &ClusterConfig) {
        let before = std::mem::replace(&mut self.config, config.clone());
        if before.bootstrap != config.bootstrap {
            self.source.stop.cancel();
            self.source = self.tasks.child();
            self.watch_bootstrap();
        }
        if before.access != config.access {
            self.dialer.set_access(config.name.clone(), &config.access);
        }
        if before.health != config.health {
            // Probers have a copy of the rules. The next probes start new ones.
            self.probers.clear();
            self.health.set_rules(config.health.clone(), self.clock.now());
        }
    }

    pub(super) fn spare_connections(&self) -> usize {
        self.dialer.access().map_or(0, |access| access.spares.total())
    }

    fn watch_bootstrap(&mut self) {
        let servers = discovery::watch(&self.config, &self.source.tracker, &self.source.stop);
        let known = servers.borrow().clone();
        if !known.is_empty() {
            self.set_bootstrap(known);
        }
        self.source.spawn(report_bootstrap(servers, self.config.name.clone(), self.events.clone()));
    }

    /// Sets the bootstrap servers. Returns whether they have changed.
    pub(crate) fn set_bootstrap(&mut self, servers: Vec<Address>) -> bool {
        self.health.set_bootstrap(&servers, self.clock.now());
        if self.shared.bootstrap == servers {
            return false;
        }
        let (topology, ends) = (self.shared.topology.clone(), self.shared.ends.clone());
        self.shared =
            Arc::new(Cluster { name: self.config.name.clone(), bootstrap: servers, topology, ends });
        true
    }

    /// Starts the probes that are due.
    pub(crate) fn start_probes(&mut self, now: Now) {
        for probe in self.health.due(now) {
            let (rules, dialer, tasks) = (&self.config.health, &self.dialer, &self.tasks);
            let prober = self.probers.entry(probe.broker.clone()).or_insert_with(|| {
                let (events, name) = (self.events.clone(), self.config.name.clone());
                let report = move |r| events.send(Event::Probed(name.clone(), r));
                Prober::start(probe.broker.clone(), rules, dialer, tasks, report)
            });
            prober.probe(probe);
        }
        if let Some(after) = self.config.health.forget_after {
            self.shared.topology.forget_brokers(now.saturating_sub(after));
        }
    }

    /// Handles the report of a prober. Returns whether the API versions of the cluster have changed.
    pub(crate) fn on_report(&mut self, report: Report) -> bool {
        let now = self.clock.now();
        match report {
            Report::ConnectionEnded(broker) => {
                self.health.probe_one(&broker, now);
                false
            }
            Report::Probed { probe, outcome, info } => {
                let changed = info.is_some_and(|info| self.on_answer(&probe.broker, *info, now));
                self.on_outcome(&probe, outcome, now);
                changed
            }
        }
    }

    fn on_outcome(&mut self, probe: &Probe, outcome: Outcome, now: Now) {
        let outcome = self.check_outcome(&probe.broker, outcome);
        let state = |health: &ClusterHealth| health.state(&probe.broker);
        let before = state(&self.health);
        self.health.result(probe, outcome, now);
        let after = state(&self.health);
        if before != after
            && let Some(view) = self.health.brokers().find(|b| b.address == probe.broker)
        {
            log_broker(&self.config.name, &view);
        }
        let health = &self.health;
        self.probers.retain(|address, _| health.state(address).is_some());
        self.identity.retain(|address| health.state(address).is_some());
    }

    /// Turns a success into a failure if the broker belongs to another cluster, or if the cluster seems to have no controller. The latter
    /// matters where the metadata quorum cannot be queried: then partitions without a leader are the only sign.
    fn check_outcome(&self, broker: &Address, outcome: Outcome) -> Outcome {
        let Outcome::Success { .. } = outcome else { return outcome };
        let failure = |reason: String| Outcome::Failure { reason: reason.into(), refused: false };
        if let Some(reason) = self.identity.mismatch(broker) {
            return failure(reason);
        }
        if !self.has_no_controller() {
            return outcome;
        }
        self.refresher.refresh();
        let (LeaderCheck { asked, refused }, _) = self.polled;
        let (without, all) = if self.has_false_leaders() { (refused, asked) } else { self.leaderless };
        failure(format!("{without} of {all} partitions have no leader"))
    }

    fn has_no_controller(&self) -> bool {
        let mostly_leaderless = self.leaderless.0 * 2 > self.leaderless.1;
        !self.notes.is_empty() && (mostly_leaderless || self.has_false_leaders())
    }

    /// Whether most brokers refuse to lead the partitions that they lead according to the metadata. Redpanda names the former leader of a
    /// partition that has none.
    fn has_false_leaders(&self) -> bool {
        self.polled.1 >= REFUSALS
    }

    /// Handles the result of a poll of offsets.
    pub(crate) fn on_poll(&mut self, led: LeaderCheck) {
        if led.asked == 0 {
            return;
        }
        let most = led.refused * 2 > led.asked;
        self.polled = (led, if most { self.polled.1.saturating_add(1) } else { 0 });
        if most {
            self.refresher.refresh();
        }
    }

    fn on_answer(&mut self, broker: &Address, info: BrokerInfo, now: Now) -> bool {
        match info.note {
            Some(note) => drop(self.notes.insert(broker.clone(), note)),
            None => drop(self.notes.remove(broker)),
        }
        if !self.is_member(broker, info.observation.cluster_id.as_ref(), now) {
            return false;
        }
        let observation = self.with_stable_controller(info.observation);
        let listed: Vec<_> = observation.brokers.iter().map(|(node, a, _)| (*node, a.clone())).collect();
        self.shared.topology.merge(&observation, now);
        self.health.discovered(&listed, now);
        self.set_api_versions(broker, info.api_versions)
    }

    /// Whether a broker belongs to this cluster, by the cluster id that it reports. Old Kafka versions report none.
    fn is_member(&mut self, broker: &Address, id: Option<&Arc<str>>, now: Now) -> bool {
        let Some(id) = id else { return true };
        self.identity.observe(broker, id, now);
        // The data plane observes the topology too. So it may belong to another cluster although no broker reports a new id.
        let observed = self.shared.topology.load().cluster_id.clone();
        let other = |id: &&Arc<str>| observed.is_some_and(|observed| observed != **id);
        if let Some(id) = self.identity.id().filter(other).cloned() {
            tracing::warn!(cluster = &*self.config.name, id = &*id, "most brokers report a new cluster id");
            self.shared.topology.start_over(id);
            self.health.start_over(now);
            self.refresher.refresh();
        }
        self.identity.mismatch(broker).is_none()
    }

    /// Keeps the known controller as long as it is listed, because KRaft brokers name another one in each response.
    fn with_stable_controller(&self, mut observation: Observation) -> Observation {
        let known = self.shared.topology.load().controller;
        if known.is_some_and(|known| observation.brokers.iter().any(|(node, ..)| *node == known)) {
            observation.controller = None;
        }
        observation
    }

    /// Handles new metadata. Returns whether the API versions of the cluster have changed.
    pub(crate) fn on_metadata(&mut self, refreshed: Refreshed) -> bool {
        if !self.is_member(&refreshed.broker, refreshed.cluster_id.as_ref(), self.clock.now()) {
            return false;
        }
        (self.leaderless, self.listed_at) = (refreshed.leaderless, refreshed.begun);
        if !std::mem::replace(&mut self.has_topics, true) {
            // The first poll knew no partitions. After a crash during a switch, clients wait for the next one.
            drop(self.poller.asker().poll());
        }
        self.health.discovered(&refreshed.brokers, self.clock.now());
        self.set_api_versions(&refreshed.broker, refreshed.api_versions)
    }

    fn set_api_versions(&mut self, broker: &Address, versions: ApiVersions) -> bool {
        let before = self.api_versions();
        self.api_versions.insert(broker.to_string(), versions);
        self.forget_removed_brokers();
        self.api_versions() != before
    }

    /// The API versions of removed brokers must not restrict the cluster.
    fn forget_removed_brokers(&mut self) {
        let topology = self.shared.topology.load();
        let probed = self.health.brokers().map(|b| b.address.to_string());
        let seen = topology.brokers.values().map(|b| b.address.to_string());
        let known: BTreeSet<String> = probed.chain(seen).collect();
        self.api_versions.retain(|broker, _| known.contains(broker));
    }

    /// The API versions that all brokers support; `None`: no broker has ever answered.
    pub(crate) fn api_versions(&self) -> Option<ApiVersions> {
        self.api_versions.values().cloned().reduce(|a, b| a.intersect(&b))
    }

    /// Logs a change of the cluster's standing, and updates the order in which brokers are asked for metadata.
    pub(crate) fn update_verdict(&mut self) {
        self.refresher.set_brokers(self.by_health());
        let verdict = self.health.verdict();
        if verdict.standing != self.known.standing {
            log_verdict(&self.config.name, &verdict);
            self.refresher.refresh();
        }
        self.known = verdict;
        if self.has_topics && !self.is_forwarded_only {
            self.inspector.check(&self.shared, &self.health, (&self.dialer, &self.tasks));
        }
    }

    fn by_health(&self) -> Vec<Address> {
        if self.is_forwarded_only {
            return Vec::new();
        }
        let mut brokers: Vec<BrokerView> = self.health.brokers().collect();
        let rank = |b: &BrokerView| match b.state {
            BrokerState::Healthy => 0,
            BrokerState::Unknown => 1,
            BrokerState::Unhealthy => 2,
        };
        brokers.sort_by_key(rank);
        brokers.into_iter().map(|b| b.address).collect()
    }

    /// The number of its partitions.
    pub(super) fn partitions(&self) -> usize {
        self.shared.topology.load().topics.values().map(|of| of.partitions.len()).sum()
    }

    /// Highest leader epoch that clients may have seen.
    pub(crate) fn max_epoch(&self) -> i32 {
        self.shared.topology.load().max_epoch.max(self.epoch_floor)
    }

    /// Clients of another instance may have seen this leader epoch.
    pub(crate) fn raise_epoch(&mut self, epoch: i32) {
        self.epoch_floor = self.epoch_floor.max(epoch);
    }

    /// Takes what the leader of a fleet has stored, so that a broker has the same slot on every instance.
    pub(crate) fn adopt(&mut self, stored: &ClusterState) {
        self.stored_epoch = self.stored_epoch.max(stored.max_epoch);
        self.shared.topology.adopt_ordinals(&stored.ordinals);
    }

    /// Whether a restart needs newer epochs or broker ordinals than the stored ones.
    pub(crate) fn has_outdated_state(&self) -> bool {
        let topology = self.shared.topology.load();
        topology.max_epoch > self.stored_epoch.saturating_add(EPOCH_STEP)
            || topology.ordinals != self.stored_ordinals
    }

    pub(crate) fn state(&mut self) -> ClusterState {
        let topology = self.shared.topology.load();
        self.stored_epoch = self.stored_epoch.max(topology.max_epoch);
        self.stored_ordinals = topology.ordinals.clone();
        ClusterState {
            max_epoch: self.stored_epoch,
            api_versions: self.api_versions.clone(),
            ordinals: self.stored_ordinals.clone(),
        }
    }

    /// Notes for operators.
    pub(crate) fn notes(&self) -> Vec<String> {
        let distinct: BTreeSet<&str> = self.notes.values().copied().collect();
        let mut notes: Vec<String> = distinct.into_iter().map(Into::into).collect();
        if self.leaderless.0 > 0 && !self.known.quorum() {
            notes.push(format!("{} of {} partitions have no leader", self.leaderless.0, self.leaderless.1));
        }
        if self.shared.bootstrap.is_empty() {
            notes.push("no bootstrap servers yet: their source has named none".into());
        }
        notes
    }
}

/// Reports the bootstrap servers whenever they change. A source that does not answer in time is reported once, as an empty list.
async fn report_bootstrap(mut servers: watch::Receiver<Vec<Address>>, cluster: Arc<str>, events: Events) {
    if servers.borrow_and_update().is_empty() && timeout(SOURCE_WAIT, servers.changed()).await.is_err() {
        events.send(Event::Bootstrap(cluster.clone(), Vec::new()));
    }
    loop {
        let known = servers.borrow_and_update().clone();
        if !known.is_empty() {
            events.send(Event::Bootstrap(cluster.clone(), known));
        }
        if servers.changed().await.is_err() {
            return;
        }
    }
}

fn log_broker(cluster: &str, broker: &BrokerView) {
    let address = &broker.address;
    match broker.state {
        BrokerState::Healthy => tracing::info!(cluster, broker = %address, "broker healthy"),
        BrokerState::Unhealthy => {
            let reason = broker.reason.as_deref().unwrap_or("");
            let state = if broker.recovery { "in recovery mode" } else { "unhealthy" };
            tracing::warn!(cluster, broker = %address, reason, "broker {state}");
        }
        BrokerState::Unknown => {}
    }
}

fn log_verdict(cluster: &str, verdict: &Verdict) {
    let Verdict { standing, healthy, needed, total, .. } = verdict;
    match standing {
        Standing::Quorum => tracing::info!(cluster, healthy, needed, total, "quorum"),
        Standing::Lost => tracing::warn!(cluster, healthy, needed, total, "no quorum"),
        Standing::Unknown => {}
    }
}

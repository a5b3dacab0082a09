//! The owner of all decisions: what it knows, and how it publishes and stores it.

use super::{
    Surroundings,
    amending::{self, Amending},
    chain::Chain,
    cluster::ClusterMonitor,
    events::{Event, Events},
    membership::Fleet,
    migrated_logs,
    migration_progress::Progress,
    passthrough::is_forwarded_only,
    publish,
    span_limit::SpanLimit,
    tables,
    virtual_cluster::VirtualCluster,
};
use crate::{
    cluster_id::cluster_id,
    readiness::schedule::Checks,
    state::{Hints, State, StateStore, Ticket, Writer, chain_id::ChainId},
};
use pointsman_core::{
    Now,
    cluster::api_versions::ApiVersions,
    config::{ChainConfig, Config, VirtualClusterConfig},
    limits::MANY_PARTITIONS,
    snapshot::Snapshot,
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};

/// Generations that each write of the state reserves. The next write follows when half of them are used.
const RESERVE: u64 = 1_000;
/// How long a start and a stop wait for the state store.
pub(super) const STORE_WAIT: Duration = Duration::from_secs(2);

/// Methods take a chain by its index in `chains`, which only a new routing of a fleet changes. Events name it by its id.
pub(crate) struct Reconciler {
    pub(super) config: Config,
    /// The API versions that Pointsman supports.
    pub(super) ours: ApiVersions,
    pub(super) around: Surroundings,
    pub(super) clusters: Vec<ClusterMonitor>,
    pub(super) virtual_clusters: Vec<VirtualCluster>,
    /// Those of all virtual clusters. Of each virtual cluster the home chain comes first, and new ones are added at the end.
    pub(super) chains: Vec<Chain>,
    pub(super) generation: u64,
    pub(super) events: Events,
    reserved: u64,
    /// The last decision that the store of a single instance has confirmed.
    pub(super) stored: u64,
    pub(super) migration: Progress,
    pub(super) writer: Writer,
    pub(super) amending: Amending,
    pub(super) snapshots: watch::Sender<Arc<Snapshot>>,
    /// `None`: this is the only instance.
    pub(super) fleet: Option<Box<Fleet>>,
    pub(super) checks: Checks,
    /// Starts the search for direct clients.
    pub(super) search: Option<tokio::sync::oneshot::Sender<()>>,
    pub(super) evictions: tables::EvictionLog,
    pub(super) span_limit: SpanLimit,
}

impl Reconciler {
    pub(crate) fn new(
        config: Config,
        ours: ApiVersions,
        around: Surroundings,
        store: Arc<dyn StateStore>,
        state: Option<&State>,
    ) -> (Self, mpsc::UnboundedReceiver<Event>, watch::Receiver<Arc<Snapshot>>) {
        let (events, received) = Events::channel();
        let clusters: Vec<ClusterMonitor> = config
            .clusters
            .iter()
            .map(|c| {
                let state = state.and_then(|s| s.clusters.get(&c.name));
                ClusterMonitor::new(c.clone(), state, &around, events.clone())
            })
            .collect();
        let mut virtual_clusters: Vec<VirtualCluster> =
            config.virtual_clusters.iter().map(|v| VirtualCluster::new(v.clone(), state, &around)).collect();
        let now = around.clock.now();
        let mut chains: Vec<Chain> =
            config.virtual_clusters.iter().flat_map(|v| chains_of(v, state, now)).collect();
        migrated_logs::exchange(&mut virtual_clusters, &mut chains, now);
        virtual_clusters.iter_mut().for_each(|v| v.set_routes(&chains));
        virtual_clusters.iter().for_each(|v| v.watch_order(&chains, now));
        let generation = state.map_or(0, |s| s.generation) + 1;
        let first = publish::snapshot(generation, &clusters, &virtual_clusters, &chains, &ours);
        first.note_copies();
        super::marks::observe(&first, &around.metrics, now);
        first.resume_transactions(now);
        let (snapshots, receiver) = watch::channel(Arc::new(first));
        let writer = Writer::start(store, &around.tasks);
        let mut reconciler = Self {
            config,
            ours,
            around,
            clusters,
            virtual_clusters,
            chains,
            generation,
            events,
            reserved: 0,
            stored: 0,
            migration: Progress::default(),
            writer,
            amending: Amending::default(),
            snapshots,
            fleet: None,
            checks: Checks::default(),
            search: None,
            evictions: tables::EvictionLog::default(),
            span_limit: SpanLimit::default(),
        };
        reconciler.update_uses();
        (0..reconciler.chains.len()).for_each(|at| reconciler.note_term(at));
        (reconciler, received, receiver)
    }

    /// Stores a reservation of generations before the first of them is used.
    pub(crate) async fn reserve_generations(&mut self) {
        let ticket = self.save();
        if timeout(STORE_WAIT, ticket.stored()).await.is_err() {
            tracing::error!("the state could not be stored within {STORE_WAIT:?}; starting without");
        }
    }

    /// Updates each cluster with how the virtual clusters use it, and with Pointsman's own cluster ids.
    pub(super) fn update_uses(&mut self) {
        let names = self.config.virtual_clusters.iter().map(|v| v.name.clone());
        let ids: BTreeMap<_, _> = names.map(|name| (cluster_id(&name), name)).collect();
        for cluster in &mut self.clusters {
            cluster.identity.set_virtual(ids.clone());
            cluster.is_forwarded_only = is_forwarded_only(&self.config, &cluster.config.name);
        }
    }

    pub(super) fn cluster(&mut self, name: &str) -> Option<&mut ClusterMonitor> {
        self.clusters.iter_mut().find(|c| *c.config.name == *name)
    }

    /// The home chain of a virtual cluster.
    pub(super) fn home(&self, of: &VirtualCluster) -> Option<&Chain> {
        self.chains.iter().find(|chain| *chain.id.name() == *of.config.name)
    }

    /// The index of a chain.
    pub(super) fn find(&self, id: &ChainId) -> Option<usize> {
        self.chains.iter().position(|chain| chain.id == *id)
    }

    /// Whether another instance decides.
    pub(super) fn follows(&self) -> bool {
        self.fleet.as_ref().is_some_and(|fleet| fleet.leading.is_none())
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
        self.generation += u64::from(!self.follows());
        self.publish(self.generation);
    }

    pub(super) fn publish(&mut self, generation: u64) {
        debug_assert_eq!(generation, self.generation, "actions are carried out before the next step");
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
        super::marks::observe(&snapshot, &self.around.metrics, self.around.clock.now());
        self.snapshots.send_replace(Arc::new(snapshot));
        self.await_barriers();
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
        let Self { generation, clusters, virtual_clusters, chains, ours, .. } = self;
        publish::snapshot(*generation, clusters, virtual_clusters, chains, ours)
    }

    pub(super) fn save(&mut self) -> Ticket {
        if self.note_change() || self.follows() {
            return self.writer.ticket();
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
        let (passed, ticket) = (passed.collect::<Vec<_>>(), self.writer.write(state));
        for (passed, saved) in passed {
            // Readers go on also if the store fails.
            let stored =
                tokio::time::timeout(pointsman_core::limits::LOGS_WAIT, self.writer.ticket().stored());
            self.around.tasks.spawn(async move {
                let _ = stored.await;
                passed.confirm(&saved);
            });
        }
        ticket
    }

    /// The state to store now. It reserves generations.
    pub(super) fn state(&mut self) -> State {
        self.reserved = self.generation + RESERVE;
        let hints = self.hints();
        let live = self.chains.iter().filter(|chain| !chain.clusters.is_empty());
        State {
            hints,
            generation: self.reserved,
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
        let may_amend = self.amending.may_amend(now) && self.clusters.iter().any(is_large);
        let expected =
            logs.filter_map(|(chain, logs)| Some((chain.id.clone(), logs.forecast.expected.clone()?)));
        self.amending.hints = Hints { may_amend, expected: expected.collect() };
        self.amending.hints.clone()
    }

    /// Notes who waits for the state, and who has to read it.
    fn note_waits(&mut self, now: Now) {
        if self.others().any(|(_, of)| !of.reads_amendments) {
            self.amending.forbid(now + amending::OLDER_RELEASE);
        }
        if self.chains.iter().any(Chain::holds_clients)
            || self.has_unstored_switch()
            || self.virtual_clusters.iter().any(|of| of.barrier.is_some())
        {
            self.amending.hurry(now);
        }
    }

    /// Stores the state with the newest topics and groups, because the process ends.
    pub(super) fn save_all(&mut self) -> Ticket {
        let now = self.around.clock.now();
        self.virtual_clusters.iter_mut().for_each(|v| v.refresh_state(now));
        self.chains.iter_mut().for_each(|chain| chain.refresh_state(now));
        self.fleet.iter_mut().for_each(|fleet| fleet.prepare_leaving());
        self.amending.forbid(now + amending::ENDING);
        self.save()
    }

    /// Copies what a chain and its virtual cluster know for the state that is stored next.
    pub(super) fn refresh_state(&mut self, at: usize, now: Now) {
        let chain = &mut self.chains[at];
        chain.refresh_state(now);
        let of = self.virtual_clusters.iter_mut().find(|v| chain.is_of(&v.config.name));
        of.into_iter().for_each(|v| v.refresh_state(now));
    }

    /// Stores the state if it lacks something that a restart needs.
    pub(super) fn save_news(&mut self) {
        let now = self.around.clock.now();
        self.note_waits(now);
        if self.follows() {
            return;
        }
        let mut has_news = self.amending.is_whole_due(now);
        for virtual_cluster in self.virtual_clusters.iter_mut().filter(|v| v.has_news(now)) {
            virtual_cluster.refresh_state(now);
            has_news = true;
        }
        for chain in self.chains.iter_mut().filter(|chain| chain.has_news(now)) {
            chain.refresh_state(now);
            has_news = true;
        }
        let is_half_used = self.generation + RESERVE / 2 > self.reserved;
        let has_new_incarnation = self.virtual_clusters.iter().any(VirtualCluster::has_new_incarnation);
        let is_outdated = self.clusters.iter().any(ClusterMonitor::has_outdated_state);
        if has_news || is_half_used || has_new_incarnation || is_outdated {
            self.save();
        }
    }
}

/// The chains of a virtual cluster, as they were when the state was stored.
fn chains_of(config: &VirtualClusterConfig, state: Option<&State>, now: Now) -> Vec<Chain> {
    let chain = |(place, chain): (usize, ChainConfig)| {
        let id = match place {
            0 => ChainId::home(&config.name),
            _ => ChainId::further(&config.name, &chain.name),
        };
        let state = state.and_then(|state| state.chain(&id, &chain.name, &chain.clusters));
        Chain::new(config, chain.clusters, state, id, now)
    };
    config.chains().into_iter().enumerate().map(chain).collect()
}

//! What clients see of one virtual cluster: its identity, its topic ids, its logins and rights, and which chain has which topics.

use super::{Surroundings, chain::Chain, copies::Copies, migrated_chains};
use crate::{
    access::{acls, realm},
    clock::Clock,
    cluster_id::cluster_id,
    state::{State, VirtualClusterState},
};
use pointsman_core::{
    Now,
    access::{acl::AclsCell, auth::login::RealmCell},
    config::{Address, ChainConfig, Routing, VirtualClusterConfig},
    fleet::deal,
    groups::cross_chain::MeshState,
    log::migration::{Placements, is_of_chain},
    routes::{ChainIndex, Routes},
    snapshot::{
        Barrier,
        topic_ids::{SavedTopics, TopicIds},
    },
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// Least time between two writes of the state because of new topics. Each write stores the whole state.
const TOPICS_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct VirtualCluster {
    pub(crate) config: VirtualClusterConfig,
    pub(crate) cluster_id: Arc<str>,
    /// The hosts of the instances that its slots are dealt to; none: the configuration says where slots are.
    pub(crate) hosts: BTreeSet<Arc<str>>,
    pub(crate) topic_ids: Arc<TopicIds>,
    /// The topics in the state that is stored next.
    topics: StoredTopics,
    /// Users and keys, if clients log in.
    pub(crate) realm: Option<Arc<RealmCell>>,
    /// `None`: clients may do everything.
    pub(crate) acls: Option<Arc<AclsCell>>,
    /// `None`: the home chain has all topics.
    pub(crate) routes: Option<Arc<Routes>>,
    /// In a fleet: the generation in which new routes have last moved topics.
    pub(crate) topics_moved: u64,
    /// In a fleet: requests are held, because the routing is about to change.
    pub(crate) awaits_routing: bool,
    /// The routing that may have followed a fence during which etcd was lost.
    pub(crate) undecided: Option<Routing>,
    /// What that has in common with `routes`, if clients can be served with it.
    pub(crate) common_routes: Option<Arc<Routes>>,
    pub(crate) mesh: Arc<MeshState>,
    /// The cluster that a migration adds as a chain, until that is decided.
    pub(crate) proposed_chain: Option<Arc<str>>,
    /// Its migrated topics.
    pub(crate) placements: Arc<Placements>,
    /// Placements that a single instance is storing, and has not published yet.
    pub(crate) next_placements: Option<Arc<Placements>>,
    pub(crate) barrier: Option<Barrier>,
    /// Copies its state once it has migrated topics. With one log its chains do that.
    pub(crate) copies: Copies,
}

/// A copy of the topics for the state store.
struct StoredTopics {
    saved: SavedTopics,
    at: Now,
    /// The counters of [`TopicIds`] when the copy was made.
    raised: u64,
    learned: u64,
}

impl StoredTopics {
    fn of(ids: &TopicIds, at: Now) -> Self {
        // The counters first: what changes meanwhile is copied again.
        let (raised, learned) = (ids.raised(), ids.learned());
        Self { saved: ids.saved(), at, raised, learned }
    }
}

impl VirtualCluster {
    pub(crate) fn new(config: VirtualClusterConfig, state: Option<&State>, around: &Surroundings) -> Self {
        let Surroundings { clock, dialer, audit, changes, tasks, .. } = around;
        let (name, now) = (&config.name, clock.now());
        let stored = state.and_then(|s| s.virtual_clusters.get(name));
        let topic_ids = TopicIds::new(name, stored.map(|s| s.incarnations.clone()).unwrap_or_default());
        let topic_ids = Arc::new(match stored {
            Some(stored) => topic_ids.with_real(&stored.topic_ids),
            None => topic_ids,
        });
        let sasl = config.security.sasl.as_ref();
        let rules = config.security.authorization.rules();
        let placements = stored.map(|s| s.migrated.clone()).unwrap_or_default();
        Self {
            cluster_id: cluster_id(name),
            topics: StoredTopics::of(&topic_ids, now),
            topic_ids,
            hosts: BTreeSet::new(),
            realm: sasl.map(|sasl| {
                realm::watch(name.clone(), sasl.clone(), changes.as_ref(), audit, *clock, dialer, tasks)
            }),
            acls: rules.map(|rules| acls::watch(name.clone(), rules, changes.as_ref(), audit, *clock, tasks)),
            routes: None,
            topics_moved: 0,
            awaits_routing: false,
            undecided: None,
            common_routes: None,
            mesh: Arc::default(),
            proposed_chain: None,
            // Readers may have offsets of a copy that began to serve just before a crash.
            placements: placements.with_due_copies(Clock::unix_ms()).map_or(placements, Arc::new),
            next_placements: None,
            barrier: None,
            copies: Copies::default(),
            config,
        }
    }

    /// The advertised address of each slot.
    pub(crate) fn slots(&self) -> Arc<[Address]> {
        deal(&self.config.slot_addresses(), &self.hosts)
    }

    /// Finds the place of each chain that a route leads to. `chains`: those of all virtual clusters.
    pub(crate) fn set_routes(&mut self, chains: &[Chain]) {
        let own: Vec<_> = chains.iter().filter(|chain| chain.is_of(&self.config.name)).collect();
        let index = |chain: &ChainConfig| {
            let place = own.iter().position(|own| own.id.own_name() == Some(&*chain.name));
            // The home chain is known by its place.
            place.map_or(ChainIndex::HOME, ChainIndex)
        };
        let places = migrated_chains::places(&self.placements, &own);
        let complete = |mut routes: Routes| {
            for (topic, placement) in &self.placements.topics {
                if let Some(chain) = places.get(&placement.on) {
                    routes.pin(topic, ChainIndex(*chain));
                }
            }
            routes.moved = self.topics_moved;
            routes
        };
        // Only a mesh shifts the leader epochs of migrated topics, also if it has one chain left.
        let routes = match self.placements.is_empty() {
            true => self.config.topic_routes(index),
            false => Some(self.config.route_table(index)),
        };
        self.routes = routes.map(complete).map(Arc::new);
        self.common_routes = self.undecided.as_ref().and_then(|next| {
            let (next, present) = (next.applied_to(&self.config), self.config.chains());
            let next_index = |chain: &ChainConfig| {
                let is_kept = |of: &&ChainConfig| {
                    of.name == chain.name && of.clusters.iter().all(|name| chain.clusters.contains(name))
                };
                present.iter().find(is_kept).map_or(ChainIndex(usize::MAX), index)
            };
            let rival =
                (next_index(&next.home()) == ChainIndex::HOME).then(|| next.route_table(next_index))?;
            complete(self.config.route_table(index)).common_with(complete(rival)).map(Arc::new)
        });
    }

    /// Takes new placements. Where a copy begins to serve, the lag of groups no longer counts what the former cluster has.
    pub(crate) fn set_placements(&mut self, next: Arc<Placements>, chains: &[Chain], now: Now) {
        let before = std::mem::replace(&mut self.placements, next);
        self.set_routes(chains);
        self.watch_order(chains, now);
        for (topic, placement) in &before.topics {
            if !before.has_hidden_copy(topic) || self.placements.has_hidden_copy(topic) {
                continue;
            }
            let former = before.name(placement.before);
            let own = chains.iter().filter(|chain| chain.is_of(&self.config.name));
            for groups in own.filter(|chain| chain.clusters.contains(&former)).map(|of| &of.handover.groups) {
                groups.visit(
                    |_| true,
                    |group, _, positions| {
                        for at in positions.iter().filter(|at| at.topic == *topic) {
                            groups.forget_partition(group, topic, at.partition);
                        }
                    },
                );
            }
        }
    }

    /// Keeps batches in order on the chains of migrated topics, whose brokers may not know the producers yet.
    pub(crate) fn watch_order(&self, chains: &[Chain], now: Now) {
        let present: BTreeSet<_> =
            self.placements.topics.values().map(|of| self.placements.name(of.on)).collect();
        for chain in chains.iter().filter(|chain| chain.is_of(&self.config.name)) {
            if present.iter().any(|holder| is_of_chain(holder, &chain.name, &chain.clusters)) {
                chain.handover.order_guard.watch(now);
            }
        }
    }

    /// Copies the topics for the state that is stored next.
    pub(crate) fn refresh_state(&mut self, now: Now) {
        self.topics = StoredTopics::of(&self.topic_ids, now);
    }

    /// Whether there are topics that the stored state lacks, and it is time to store them.
    pub(crate) fn has_news(&self, now: Now) -> bool {
        now >= self.topics.at + TOPICS_INTERVAL && self.topic_ids.learned() != self.topics.learned
    }

    /// Whether a topic was created again since the state was stored. Without its incarnation a restart would bring its former id back.
    pub(crate) fn has_new_incarnation(&self) -> bool {
        self.topic_ids.raised() != self.topics.raised
    }

    pub(crate) fn state(&mut self, chains: &[Chain]) -> VirtualClusterState {
        if self.has_new_incarnation() {
            self.topics = StoredTopics::of(&self.topic_ids, self.topics.at);
        }
        let SavedTopics { incarnations, real } = self.topics.saved.clone();
        let is_mesh = self.config.chains().len() > 1;
        let home = is_mesh.then(|| self.config.home().name);
        let mut migrated = self.next_placements.as_ref().unwrap_or(&self.placements).clone();
        let own = chains.iter().filter(|chain| chain.is_of(&self.config.name));
        own.flat_map(|chain| &chain.one_log).for_each(|logs| logs.save_migrated(&mut migrated));
        let unrouted = self.config.unrouted.iter().chain(&self.proposed_chain).cloned().collect();
        VirtualClusterState {
            incarnations,
            topic_ids: real,
            home,
            unrouted,
            migrated,
            barrier: None,
            routing: None,
        }
    }
}

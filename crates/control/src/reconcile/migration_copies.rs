//! Copies of the state of virtual clusters that have migrated topics and no one log (docs/decisions/0019-copies-of-the-state.md).
//!
//! A copy never has placements that the store lacks. So a stored state that misses a migration of a copy is not the right one.
//! Generations do not tell, because every start raises them.

use super::{
    Surroundings,
    chain::Chain,
    cluster::ClusterMonitor,
    copies::{self, ReadError},
    migrated_chains::places,
    virtual_cluster::VirtualCluster,
};
use crate::{
    state::{State, chain_id::ChainId},
    tasks::Tasks,
};
use pointsman_core::{
    config::{ClusterConfig, Config, Positions, VirtualClusterConfig},
    limits::{COPY_CHECK_WAIT, COPY_START_WAIT, ETCD_LEASE},
    log::migration::{Placements, named_chain},
    snapshot::Snapshot,
};
use pointsman_socket::Dialer;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

/// Pause before a cluster is asked again.
const RETRY: Duration = Duration::from_millis(500);

/// A cluster that may have the copy of a virtual cluster, and what the process knows without it.
pub(super) struct Source {
    virtual_cluster: Arc<str>,
    cluster: ClusterConfig,
    /// All clusters of the virtual cluster.
    names: Vec<Arc<str>>,
    placements: Arc<Placements>,
}

impl VirtualCluster {
    /// Copies this virtual cluster's part of a state to the chains that have taken part in its migrations.
    pub(super) fn write_copies(
        &mut self,
        state: &State,
        chains: &[Chain],
        clusters: &[ClusterMonitor],
        around: &Surroundings,
    ) {
        let name = &self.config.name;
        let stored = state.virtual_clusters.get(name).filter(|_| self.config.positions != Positions::OneLog);
        let Some(stored) = stored.filter(|stored| !stored.migrated.is_unused()) else {
            self.copies = copies::Copies::default();
            return;
        };
        let own: Vec<_> = chains.iter().filter(|chain| chain.is_of(name)).collect();
        let places = places(&stored.migrated, &own);
        let all = clusters.iter().map(|cluster| &*cluster.shared);
        let involved =
            all.filter(|cluster| places.values().any(|at| own[*at].clusters.contains(&cluster.name)));
        let clusters: Vec<_> = involved.map(|cluster| (cluster, true)).collect();
        let around = (&around.dialer, &around.tasks);
        self.copies.write_part(part(state, &self.config), &topic(name), Some(guard), &clusters, around);
    }
}

/// Adds the virtual clusters that a state lacks from their copies. Returns the clusters that could not be asked.
///
/// # Errors
/// The state misses a migration, or the copy that it needs is unusable or of another installation.
pub(super) async fn restore(
    config: &Config,
    state: &mut Option<State>,
    dialer: &Dialer,
) -> Result<Vec<Source>, String> {
    let mut unchecked = Vec::new();
    'all: for of in copied(config) {
        let is_stored = state.as_ref().is_some_and(|state| state.virtual_clusters.contains_key(&of.name));
        let limit = if is_stored { COPY_CHECK_WAIT } else { COPY_START_WAIT };
        let (mut config, name) = (config.with_unrouted(state.iter().flat_map(State::unrouted)), &of.name);
        let (of, copies, unread) = loop {
            let Some(of) = copied(&config).find(|of| of.name == *name).cloned() else { continue 'all };
            let (copies, unread) = read_all(&config, &of, limit, dialer).await;
            // A cluster that a copy has added may have a newer one.
            let named = copies.iter().filter(|_| !is_stored).flat_map(|(_, copy)| copy.unrouted());
            let wider = config.with_unrouted(named);
            if wider == config {
                break (of, copies, unread);
            }
            config = wider;
        };
        let of = &of;
        let newest = copies.iter().max_by_key(|(_, copy)| copy.generation);
        if let Some((cluster, copy)) = newest.filter(|_| !is_stored) {
            Source::new(of, cluster.clone(), None).check_names(copy)?;
            tracing::warn!(
                virtual_cluster = &*of.name,
                "the stored state is missing: restored from {}",
                cluster.name
            );
            adopt(state.get_or_insert_default(), part(copy, of));
        }
        let source = |cluster| Source::new(of, cluster, state.as_ref());
        for (cluster, copy) in copies {
            source(cluster).check(&copy, None)?;
        }
        for (cluster, why) in unread {
            if let ReadError::Unusable(why) = &why {
                // It may be newer than the copy that was restored.
                Source::new(of, cluster, state.as_ref().filter(|_| is_stored)).do_without(why)?;
                continue;
            }
            if !is_stored {
                tracing::warn!(
                    virtual_cluster = &*of.name,
                    "there is no stored state, and {} cannot be asked for migrated topics yet: {why}",
                    cluster.name
                );
            }
            unchecked.push(source(cluster));
        }
    }
    Ok(unchecked)
}

/// All clusters that may have a copy which contradicts this state.
pub(super) fn sources(config: &Config, state: &State) -> Vec<Source> {
    let config = &config.with_unrouted(state.unrouted());
    let each = copied(config).flat_map(|of| clusters(config, of).map(move |cluster| (of, cluster)));
    each.map(|(of, cluster)| Source::new(of, cluster.clone(), Some(state))).collect()
}

/// Asks these clusters until they answer. The result gets the reason to stop if one has a migration that this process misses.
pub(super) fn check_later(
    unchecked: Vec<Source>,
    snapshots: &watch::Receiver<Arc<Snapshot>>,
    in_fleet: bool,
    (dialer, tasks): (&Dialer, &Tasks),
) -> watch::Receiver<Option<String>> {
    let (stop, reason) = watch::channel(None);
    for source in unchecked {
        let (stop, snapshots, dialer) = (stop.clone(), snapshots.clone(), dialer.clone());
        tasks.spawn(Box::pin(async move {
            let (name, topic) = (&source.virtual_cluster, topic(&source.virtual_cluster));
            let is_used =
                || snapshots.borrow().clusters.iter().any(|cluster| cluster.name == source.cluster.name);
            let check = |copy: &State| {
                let snapshot = snapshots.borrow().clone();
                let served =
                    snapshot.virtual_cluster(name).and_then(|of| of.migrated()).map(|all| &*all.placements);
                source.check(copy, served)
            };
            while is_used() {
                let verdict = match copies::read(&source.cluster, &topic, &dialer).await {
                    Ok(None) => Ok(()),
                    Ok(Some(copy)) => {
                        if in_fleet {
                            // The leader may have copied a migration that this instance has yet to read from etcd.
                            sleep(2 * ETCD_LEASE).await;
                        }
                        check(&copy)
                    }
                    Err(ReadError::Unusable(why)) => source.do_without(&why),
                    Err(ReadError::Silent(_)) => {
                        sleep(RETRY).await;
                        continue;
                    }
                };
                if let Err(why) = verdict {
                    stop.send_replace(Some(why));
                }
                return;
            }
        }));
    }
    reason
}

impl Source {
    fn new(of: &VirtualClusterConfig, cluster: ClusterConfig, state: Option<&State>) -> Self {
        let stored = state.and_then(|state| state.virtual_clusters.get(&of.name));
        Self {
            virtual_cluster: of.name.clone(),
            cluster,
            names: of.clusters(),
            placements: stored.map(|stored| stored.migrated.clone()).unwrap_or_default(),
        }
    }

    /// Fails if a copy has a migration that neither the state of the start nor the `served` placements have.
    fn check(&self, copy: &State, served: Option<&Placements>) -> Result<(), String> {
        let name = &self.virtual_cluster;
        let known: Vec<&Placements> = served.into_iter().chain([&*self.placements]).collect();
        let Some(missed) = missed_topic(copy, &known) else { return Ok(()) };
        if let Err(why) = self.check_names(copy) {
            tracing::warn!("{why}");
            return Ok(());
        }
        Err(format!(
            "virtual cluster {name}: the stored state misses a migration of topic {missed} that cluster {} knows, so clients would miss \
             records. Move the state away and start again, which restores it from the clusters. If that migration is of another \
             installation, rename this virtual cluster. If {missed} was deleted and retired, delete the topic {} on that cluster",
            self.cluster.name,
            topic(name)
        ))
    }

    /// Fails if a copy has another name for its cluster, or topics on clusters that the virtual cluster lacks.
    fn check_names(&self, copy: &State) -> Result<(), String> {
        let (name, cluster) = (&self.virtual_cluster, &self.cluster.name);
        let knows_holders = copy.virtual_clusters.get(name).is_some_and(|of| {
            let mut holders = of.migrated.topics.values().flat_map(|placement| placement.holders.keys());
            holders.all(|holder| {
                let name = of.migrated.name(*holder);
                self.names.contains(&name) || of.unrouted.contains(&name) || named_chain(&name).is_some()
            })
        });
        if knows_holders && copy.clusters.contains_key(cluster) {
            return Ok(());
        }
        Err(format!(
            "virtual cluster {name}: {} on cluster {cluster} has a state whose clusters have other names. If it is of another \
             installation, rename this virtual cluster. Otherwise configure the clusters as they were",
            topic(name)
        ))
    }

    /// Goes on without an unusable copy, unless the state has no migrations: it may have begun anew.
    fn do_without(&self, why: &str) -> Result<(), String> {
        let (name, cluster) = (&self.virtual_cluster, &self.cluster.name);
        if self.placements.is_unused() {
            return Err(format!(
                "virtual cluster {name}: cluster {cluster} may know migrated topics, but {why}. Restore the state, or run the version \
                 that wrote the copy. To do without this copy, delete that topic on {cluster}"
            ));
        }
        tracing::warn!(virtual_cluster = &**name, "the state cannot be compared with {cluster}: {why}");
        Ok(())
    }
}

/// A topic that has moved more often in a copy than in all `known` placements.
fn missed_topic(copy: &State, known: &[&Placements]) -> Option<Arc<str>> {
    let mut copied = copy.virtual_clusters.values().flat_map(|of| &of.migrated.topics);
    let missed = copied.find(|(topic, theirs)| {
        known.iter().filter_map(|of| of.topics.get(*topic)).all(|ours| ours.moves < theirs.moves)
    });
    missed.map(|(topic, _)| topic.clone())
}

/// Keeps a copy with a missed migration, because it may be the only evidence.
fn guard(copy: &State, own: &[&State]) -> Option<String> {
    let parts = own.iter().flat_map(|part| part.virtual_clusters.values());
    let known: Vec<&Placements> = parts.map(|of| &*of.migrated).collect();
    let missed = missed_topic(copy, &known)?;
    Some(format!(
        "its copy has an unknown migration of topic {missed}: if that is of another installation, rename this virtual cluster"
    ))
}

/// The copies on the clusters of a virtual cluster, and why others cannot be read.
async fn read_all(
    config: &Config,
    of: &VirtualClusterConfig,
    limit: Duration,
    dialer: &Dialer,
) -> (Vec<(ClusterConfig, State)>, Vec<(ClusterConfig, ReadError)>) {
    let mut reads = JoinSet::new();
    for cluster in clusters(config, of) {
        let (cluster, topic, dialer) = (cluster.clone(), topic(&of.name), dialer.of(&cluster.name));
        dialer.set_access(cluster.name.clone(), &cluster.access);
        reads.spawn(async move {
            let copy = timeout(limit, Box::pin(copies::read(&cluster, &topic, &dialer))).await;
            (cluster, copy.unwrap_or_else(|_| Err(ReadError::Silent(format!("no answer within {limit:?}")))))
        });
    }
    let (mut copies, mut unread) = (Vec::new(), Vec::new());
    for (cluster, copy) in reads.join_all().await {
        match copy {
            Ok(copy) => copies.extend(copy.map(|copy| (cluster, copy))),
            Err(why) => unread.push((cluster, why)),
        }
    }
    (copies, unread)
}

/// The virtual clusters that can have such copies.
pub(super) fn copied(config: &Config) -> impl Iterator<Item = &VirtualClusterConfig> {
    config.virtual_clusters.iter().filter(|of| of.positions != Positions::OneLog && config.may_migrate(of))
}

fn clusters<'a>(config: &'a Config, of: &VirtualClusterConfig) -> impl Iterator<Item = &'a ClusterConfig> {
    let names = of.clusters();
    config.clusters.iter().filter(move |cluster| names.contains(&cluster.name))
}

fn topic(virtual_cluster: &Arc<str>) -> Arc<str> {
    format!("{}-migrations", crate::state::copies::topic(&ChainId::home(virtual_cluster))).into()
}

/// What a state has of one virtual cluster, without a migration in progress.
fn part(state: &State, of: &VirtualClusterConfig) -> State {
    let (mut part, clusters) = (state.clone(), of.clusters());
    part.clusters.retain(|name, _| clusters.contains(name));
    part.chains.retain(|chain, _| *chain.virtual_cluster() == *of.name);
    part.virtual_clusters.retain(|name, _| *name == of.name);
    part.virtual_clusters.values_mut().for_each(|stored| stored.barrier = None);
    // Nobody waits for this copy.
    part.hints = Default::default();
    part.unbind_routing();
    part
}

fn adopt(state: &mut State, mut copy: State) {
    state.generation = state.generation.max(copy.generation);
    state.virtual_clusters.append(&mut copy.virtual_clusters);
    state.chains.append(&mut copy.chains);
    for (name, cluster) in copy.clusters {
        state.clusters.entry(name).or_insert(cluster);
    }
}

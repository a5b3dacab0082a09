//! Topics that a new configuration would give to another chain. Their records and offsets would stay behind, so a reload refuses that.
//! It also refuses to take the logs of their zone from clients.

use super::{context::Local, virtual_cluster::VirtualCluster};
use crate::state::chain_id::ChainId;
use pointsman_core::{
    config::{ChainConfig, Config, VirtualClusterConfig},
    routes::{ChainIndex, Routes},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Number of topics that a message names.
const NAMED: usize = 5;

/// Topics, by the chains from which and to which they would move.
type Moved = BTreeMap<(ChainId, ChainId), BTreeSet<Arc<str>>>;

/// A line for each pair of chains between which topics would move.
pub(super) fn reroutes(local: &Local<'_>, new: &Config) -> Vec<String> {
    let changed = local.virtual_clusters.iter().filter_map(|v| {
        let new = new.virtual_clusters.iter().find(|new| new.name == v.config.name)?;
        let differs = new.routes != v.config.routes || new.unrouted != v.config.unrouted;
        let topics = differs.then(|| reroutes_of(local, v, new));
        Some(topics.into_iter().flatten().chain(moved_clients(&v.config, new)))
    });
    changed.flatten().collect()
}

fn reroutes_of(local: &Local<'_>, old: &VirtualCluster, new: &VirtualClusterConfig) -> Vec<String> {
    let chains = new.chains();
    let routes = new.topic_routes(|of| place_of(&chains, of));
    let mut moved = Moved::new();
    find_moved(local, old, &chains, [old.routes.as_deref(), routes.as_ref()], &mut moved);
    for (zone, _) in old.config.routes.iter().chain(&new.routes).flat_map(|route| &route.zones) {
        let [before, after] =
            [old.routes.as_deref(), routes.as_ref()].map(|of| of.map(|of| of.in_zone(zone)));
        find_moved(local, old, &chains, [before.as_ref(), after.as_ref()], &mut moved);
    }
    moved.iter().map(|((from, to), topics)| words(from, to, topics)).collect()
}

/// Compares the old and the new routes of one zone. `chains`: those of the new configuration.
fn find_moved(
    local: &Local<'_>,
    old: &VirtualCluster,
    chains: &[ChainConfig],
    [before, after]: [Option<&Routes>; 2],
    moved: &mut Moved,
) {
    let name = &old.config.name;
    for (place, chain) in local.chains.iter().filter(|chain| chain.is_of(name)).enumerate() {
        let active = chain.machine.last();
        let cluster = local.clusters.iter().find(|c| Some(&c.config.name) == active);
        let Some(topology) = cluster.map(|c| c.shared.topology.load()) else { continue };
        for topic in topology.topics.keys().filter(|topic| !old.placements.topics.contains_key(*topic)) {
            if chain_of(before, topic) != Some(ChainIndex(place)) {
                continue;
            }
            // Topics that no route names any more are hidden, and lose nothing.
            let Some(ChainIndex(to)) = chain_of(after, topic) else { continue };
            let to = match to {
                0 => ChainId::home(name),
                _ => ChainId::further(name, &chains[to].name),
            };
            if to != chain.id {
                moved.entry((chain.id.clone(), to)).or_default().insert(topic.clone());
            }
        }
    }
}

fn moved_clients(old: &VirtualClusterConfig, new: &VirtualClusterConfig) -> Option<String> {
    let clients = old.moved_clients(new)?;
    Some(format!(
        "virtual cluster {}: zones: {clients} would lose the logs of their zone, and their offsets fit no other (stop their consumers \
         first): needs a restart",
        new.name
    ))
}

fn place_of(chains: &[ChainConfig], chain: &ChainConfig) -> ChainIndex {
    ChainIndex(chains.iter().position(|known| known.name == chain.name).unwrap_or_default())
}

fn chain_of(routes: Option<&Routes>, topic: &str) -> Option<ChainIndex> {
    routes.map_or(Some(ChainIndex::HOME), |routes| routes.chain_of(topic))
}

fn words(from: &ChainId, to: &ChainId, topics: &BTreeSet<Arc<str>>) -> String {
    let names: Vec<&str> = topics.iter().take(NAMED).map(|topic| &**topic).collect();
    let more = topics.len() - names.len();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!(
        "virtual cluster {}: routes: {}{more} would move from chain {from} to {to}, without records and offsets (add a route that keeps them \
         where they are): needs a restart",
        from.virtual_cluster(),
        names.join(", ")
    )
}

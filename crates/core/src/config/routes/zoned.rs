//! `chains` of a route: a chain for each zone.

use super::{ChainConfig, RouteConfig, read_chain, share_chain};
use crate::{
    config::{
        VirtualClusterConfig,
        error::{Problems, closest},
        read::{Field, Table, cut, words},
    },
    routes::{ChainIndex, Routes, TopicPattern, Zoned},
};
use std::sync::Arc;

const CHAINS: &str = "write chains: { eu: [eu-1, eu-2], us: [us-1] }";
/// Keys that need one chain, each with its remedy.
const OF_ONE_CHAIN: [(&str, &str); 4] = [
    ("chain", "remove it; a zone with the networks 0.0.0.0/0 and ::/0 has all other clients"),
    ("name", "remove it, or name the chain in an earlier route with `chain`"),
    ("groups", "write `groups` in the zone that these groups belong to"),
    ("transactions", "move it to a route with `chain`"),
];

impl RouteConfig {
    fn chain_in(&self, zone: &str) -> Option<&ChainConfig> {
        self.zones.iter().find(|(name, _)| **name == *zone).map(|(_, chain)| chain)
    }
}

impl VirtualClusterConfig {
    /// Whether some topics have a log in each zone.
    pub fn has_zone_chains(&self) -> bool {
        self.routes.iter().any(|route| !route.zones.is_empty())
    }

    /// By route, the chain that it has for a zone.
    fn chains_in(&self, zone: &str) -> Vec<Option<&ChainConfig>> {
        self.routes.iter().map(|route| route.chain_in(zone)).collect()
    }

    /// Adds the chains of zones, and the homes of their groups: the first chain of the zone, unless a route names the group.
    pub(super) fn add_zones(&self, routes: &mut Routes, index: &dyn Fn(&ChainConfig) -> ChainIndex) {
        if !self.has_zone_chains() {
            return;
        }
        let (zones, mut chains) = (self.traffic.zones.clone(), Vec::new());
        for zone in &zones.0 {
            let own: Vec<_> = self.chains_in(&zone.name).into_iter().map(|chain| chain.map(index)).collect();
            if let Some(home) = own.iter().find_map(|chain| *chain) {
                routes.groups.0.extend(zone.groups.iter().map(|pattern| (pattern.clone(), home)));
            }
            chains.push(own);
        }
        routes.zoned = Some(Arc::new(Zoned { zones, chains }));
    }

    /// The clients from which `new` takes the logs of their zone. Their consumers would keep their offsets, and use them in the logs that
    /// this reload or a later one gives them.
    pub fn moved_clients(&self, new: &Self) -> Option<String> {
        if !self.has_zone_chains() || !new.has_zone_chains() {
            return None;
        }
        if !self.client_id_rules().eq(new.client_id_rules()) {
            return Some("clients that the changed `client_ids` match".into());
        }
        let (before, after) = (&self.traffic.zones, &new.traffic.zones);
        before.networks().chain(after.networks()).find_map(|(_, network)| {
            let from = before.name(before.of_network(network)?);
            let to = after.of_network(network).map(|zone| after.name(zone));
            let stays = new.has_logs(from) && to.is_some_and(|to| new.chains_in(from) == new.chains_in(to));
            (self.has_logs(from) && !stays).then(|| format!("clients in {network}"))
        })
    }

    fn has_logs(&self, zone: &str) -> bool {
        self.routes.iter().any(|route| route.chain_in(zone).is_some())
    }

    fn client_id_rules(&self) -> impl Iterator<Item = (&TopicPattern, &Arc<str>)> {
        let zones = self.traffic.zones.0.iter();
        zones.flat_map(|zone| zone.client_ids.iter().map(move |pattern| (pattern, &zone.name)))
    }
}

/// The chains of a route with `chains`. `known` and `zones`: the names of clusters and zones. New chains are added to `chains`.
pub(super) fn read_zone_chains(
    route: &Table<'_>,
    rename: impl Fn(&[Arc<str>]) -> Vec<Arc<str>>,
    known: &[&str],
    zones: &[&str],
    chains: &mut Vec<ChainConfig>,
    problems: &mut Problems,
) -> Vec<(Arc<str>, ChainConfig)> {
    for (key, remedy) in OF_ONE_CHAIN {
        if let Some(field) = route.get(key) {
            problems.add(field.key, &field.path, format!("`{key}` cannot be combined with `chains`"), remedy);
        }
    }
    let table =
        route.get("chains").and_then(|field| field.mapping("a chain for each zone", CHAINS, problems));
    let Some(table) = table else { return Vec::new() };
    if table.entries().next().is_none() {
        problems.add(table.mark, &table.path, "expected a chain for each zone, found none", CHAINS);
    }
    let mut read: Vec<(Arc<str>, ChainConfig)> = Vec::new();
    for (zone, field) in table.entries() {
        check_name(zone, field, zones, problems);
        let clusters = rename(&read_chain(Some(field), known, problems));
        if !clusters.is_empty() {
            check_apart(&clusters, field, &read, problems);
            read.push((zone.into(), share_chain(clusters, None, field, chains, problems)));
        }
    }
    read
}

fn check_name(zone: &str, field: &Field<'_>, zones: &[&str], problems: &mut Problems) {
    if zones.contains(&zone) {
        return;
    }
    let remedy = match closest(zone, zones) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None if zones.is_empty() => "add it under `zones`".into(),
        None => format!("add it under `zones`, which has {}", words(zones)),
    };
    problems.add(field.key, &field.path, format!("unknown zone `{}`", cut(zone)), remedy);
}

/// A cluster has one log of a topic. As the standby of another zone it would give that zone's groups foreign records and offsets.
fn check_apart(
    clusters: &[Arc<str>],
    field: &Field<'_>,
    earlier: &[(Arc<str>, ChainConfig)],
    problems: &mut Problems,
) {
    for (zone, other) in earlier.iter().filter(|(_, other)| other.clusters != clusters) {
        if let Some(shared) = clusters.iter().find(|cluster| other.clusters.contains(cluster)) {
            let problem =
                format!("`{shared}` is also in the chain of zone `{zone}`, so a switch would mix their logs");
            let remedy = "give each zone clusters of its own, or both zones the same chain";
            return problems.add(field.node.mark, &field.path, problem, remedy);
        }
    }
}

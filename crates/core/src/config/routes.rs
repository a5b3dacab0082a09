//! `chain` and `routes` of a virtual cluster: which clusters serve which topics.

mod zoned;

use super::{
    Replication, VirtualClusterConfig,
    clusters::is_name,
    error::{Problems, closest},
    passthrough::Mode,
    read::{Field, Keys, Table, words},
    renaming::read_as,
    synchronous::{SynchronousConfig, WORDS},
};
use crate::{
    config::refusals,
    routes::{ChainIndex, IdRules, Routes, Target, TopicPattern},
};
use std::sync::Arc;

/// Topics of a virtual cluster, and the chain that has them.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct RouteConfig {
    /// Which topics; one or more patterns.
    pub topics: Vec<TopicPattern>,
    /// Groups whose home is this chain.
    pub groups: Vec<TopicPattern>,
    /// Transactional ids that begin on this chain.
    pub transactions: Vec<TopicPattern>,
    /// The chain; with `zones` that of the first zone.
    pub chain: ChainConfig,
    /// Names of zones, each with the chain that has its log of the topics. Empty: all clients use `chain`.
    pub zones: Vec<(Arc<str>, ChainConfig)>,
    /// What copies the records of its chains. `None`: another route to them says that, or the virtual cluster.
    pub replication: Option<Replication>,
}

/// Clusters in order of preference, and what the chain of them is called.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ChainConfig {
    /// Unique in the virtual cluster, as the clusters are. Default: the name of the first cluster.
    pub name: Arc<str>,
    /// Names of clusters; one or more, each at most once.
    pub clusters: Vec<Arc<str>>,
}

impl RouteConfig {
    /// Its one chain, or that of each zone with the zone's name.
    pub fn chains(&self) -> impl Iterator<Item = (Option<&Arc<str>>, &ChainConfig)> {
        let for_all = self.zones.is_empty().then_some((None, &self.chain));
        for_all.into_iter().chain(self.zones.iter().map(|(zone, chain)| (Some(zone), chain)))
    }

    /// What it leads to its chain: `topics a*, b*; groups billing-*`.
    pub fn patterns(&self) -> String {
        let kinds =
            [("topics", &self.topics), ("groups", &self.groups), ("transactions", &self.transactions)];
        let words = kinds.iter().filter(|(_, patterns)| !patterns.is_empty()).map(|(kind, patterns)| {
            format!("{kind} {}", patterns.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "))
        });
        words.collect::<Vec<_>>().join("; ")
    }
}

impl VirtualClusterConfig {
    /// Its chains, the home chain first.
    pub fn chains(&self) -> Vec<ChainConfig> {
        let mut chains = vec![self.home()];
        for chain in route_chains(&self.routes) {
            if chains.iter().all(|known| known.name != chain.name) {
                chains.push(chain.clone());
            }
        }
        let alone = |name: &Arc<str>| ChainConfig { name: name.clone(), clusters: vec![name.clone()] };
        chains.extend(self.unrouted.iter().map(alone));
        chains
    }

    /// The chain of everything that belongs to no topic.
    pub fn home(&self) -> ChainConfig {
        let named = route_chains(&self.routes).find(|chain| chain.clusters == self.chain);
        let unnamed = || ChainConfig { name: first(&self.chain), clusters: self.chain.clone() };
        named.cloned().unwrap_or_else(unnamed)
    }

    /// The clusters of all chains, each once.
    pub fn clusters(&self) -> Vec<Arc<str>> {
        let mut clusters = self.chain.clone();
        for cluster in self.members() {
            if !clusters.contains(cluster) {
                clusters.push(cluster.clone());
            }
        }
        clusters
    }

    /// Whether a cluster is in one of its chains.
    pub fn uses(&self, cluster: &str) -> bool {
        self.members().any(|name| **name == *cluster)
    }

    /// The clusters of all chains, perhaps several times.
    fn members(&self) -> impl Iterator<Item = &Arc<str>> {
        let routed = route_chains(&self.routes).flat_map(|chain| &chain.clusters);
        self.chain.iter().chain(routed).chain(&self.unrouted)
    }

    /// What finds the chain of a topic, by the index that each chain has; `None`: the home chain has all topics.
    pub fn topic_routes(&self, index: impl Fn(&ChainConfig) -> ChainIndex) -> Option<Routes> {
        (!self.routes.is_empty() || !self.unrouted.is_empty()).then(|| self.route_table(index))
    }

    /// Like [`Self::topic_routes`]. Without `routes` the table has one route, to the home chain.
    pub fn route_table(&self, index: impl Fn(&ChainConfig) -> ChainIndex) -> Routes {
        let rules = |patterns: fn(&RouteConfig) -> &[TopicPattern]| {
            let mut rules = Vec::new();
            for route in &self.routes {
                rules.extend(patterns(route).iter().map(|pattern| (pattern.clone(), index(&route.chain))));
            }
            rules
        };
        let rest = self.routes.is_empty().then(|| (TopicPattern::all(), Target::Chain(ChainIndex::HOME)));
        let mut topics = Vec::from_iter(rest);
        for (at, route) in self.routes.iter().enumerate() {
            let target =
                if route.zones.is_empty() { Target::Chain(index(&route.chain)) } else { Target::ByZone(at) };
            topics.extend(route.topics.iter().map(|pattern| (pattern.clone(), target)));
        }
        let mut routes = Routes::with_targets(topics);
        routes.groups = IdRules(rules(|route| &route.groups));
        routes.transactions = IdRules(rules(|route| &route.transactions));
        routes.chain_names = self.chains().into_iter().map(|chain| (index(&chain), chain.name)).collect();
        self.add_zones(&mut routes, &index);
        routes
    }
}

/// The chains of all routes and zones, perhaps several times.
pub(super) fn route_chains(routes: &[RouteConfig]) -> impl Iterator<Item = &ChainConfig> {
    routes.iter().flat_map(RouteConfig::chains).map(|(_, chain)| chain)
}

const ROUTE: Keys = Keys {
    known: &["topics", "chain", "chains", "name", "groups", "transactions", "as", "replication"],
    later: &[],
};
const CHAIN: &str = "write chain: [primary, secondary]";
const ROUTES: &str = "write routes: [{ topics: \"orders*\", chain: [primary, secondary] }, …]";
const TOPICS: &str =
    "write e.g. topics: orders, topics: \"orders*\" or topics: [\"orders*\", \"/bills-[0-9]+/\"]";

/// The clusters of the home chain, and the routes. A `chain` beside `routes` has all topics that no route names. `known` and `zones`:
/// the names of clusters and zones.
pub(super) fn read_chains(
    table: &Table<'_>,
    mode: &Mode,
    (replication, synchronous): (Replication, &mut SynchronousConfig),
    known: &[&str],
    zones: &[&str],
    problems: &mut Problems,
) -> (Vec<Arc<str>>, Vec<RouteConfig>) {
    let Some(field) = table.get("routes") else {
        return (read_chain(table.require("chain", CHAIN, problems), known, problems), Vec::new());
    };
    if mode.passthrough().is_some() {
        field.refuse(&refusals::PASSTHROUGH, problems);
    }
    let home = table.get("chain").map(|chain| read_chain(Some(chain), known, problems));
    let home = home.map(|clusters| ChainConfig { name: first(&clusters), clusters });
    let mut chains: Vec<ChainConfig> = home.iter().cloned().collect();
    let mut routes: Vec<RouteConfig> = Vec::new();
    for element in field.list("a list of routes", ROUTES, problems) {
        let Some(table) = element.table(&ROUTE, "a mapping with `topics` and `chain`", ROUTES, problems)
        else {
            continue;
        };
        let Some(mut route) = read_route(&table, known, zones, &mut chains, problems) else { continue };
        route.replication = table.get("replication").and_then(|field| {
            read_route_replication(field, &route, &routes, replication, synchronous, problems)
        });
        routes.push(route);
    }
    let rest = home.map(|chain| RouteConfig {
        topics: vec![TopicPattern::all()],
        groups: Vec::new(),
        transactions: Vec::new(),
        chain,
        zones: Vec::new(),
        replication: None,
    });
    routes.extend(rest);
    (chains.into_iter().next().map(|chain| chain.clusters).unwrap_or_default(), routes)
}

fn first(clusters: &[Arc<str>]) -> Arc<str> {
    clusters.first().cloned().unwrap_or_default()
}

/// A route. `chains`: those that are known; its own is added.
fn read_route(
    table: &Table<'_>,
    known: &[&str],
    zones: &[&str],
    chains: &mut Vec<ChainConfig>,
    problems: &mut Problems,
) -> Option<RouteConfig> {
    let topics = table.require("topics", TOPICS, problems).map(|field| read_topics(field, problems));
    let rename = read_as(table, topics.as_deref().unwrap_or_default(), problems);
    if table.get("chains").is_some() {
        let zones = zoned::read_zone_chains(table, rename, known, zones, chains, problems);
        let chain = zones.first()?.1.clone();
        return Some(RouteConfig {
            topics: topics?,
            groups: Vec::new(),
            transactions: Vec::new(),
            chain,
            zones,
            replication: None,
        });
    }
    let clusters = rename(&read_chain(table.require("chain", CHAIN, problems), known, problems));
    let name = table.get("name").and_then(|field| Some((field, read_name(field, problems)?)));
    let [groups, transactions] = ["groups", "transactions"].map(|key| read_ids(table, key, problems));
    if clusters.is_empty() {
        return None;
    }
    let chain = share_chain(clusters, name, table.get("chain")?, chains, problems);
    Some(RouteConfig { topics: topics?, groups, transactions, chain, zones: Vec::new(), replication: None })
}

/// The key of a route. `outer`: that of its virtual cluster.
fn read_route_replication(
    field: &Field<'_>,
    route: &RouteConfig,
    earlier: &[RouteConfig],
    outer: Replication,
    synchronous: &mut SynchronousConfig,
    problems: &mut Problems,
) -> Option<Replication> {
    let (own, waits) = field.choice(&WORDS[..3], problems)?;
    if outer.is_external() {
        let problem =
            format!("`replication: {}` of the virtual cluster applies to all its chains", outer.word());
        problems.add(field.key, &field.path, problem, "remove one of the two keys");
        return None;
    }
    for (_, chain) in route.chains() {
        let differs = waits != synchronous.applies_to(&chain.clusters);
        if let Some(other) =
            routed_replication(earlier, &chain.clusters).filter(|other| *other != own || differs)
        {
            let problem = format!(
                "an earlier route gives chain `{}` `replication: {}`",
                chain.name,
                synchronous.word(other, &chain.clusters)
            );
            let remedy = "remove it: routes to one chain share it; `copy.exclude` leaves out single topics";
            problems.add(field.node.mark, &field.path, problem, remedy);
        } else if differs {
            synchronous.exceptions.push(chain.clusters.clone());
        }
    }
    Some(own)
}

/// What these routes say about the chain of these clusters.
pub(super) fn routed_replication(routes: &[RouteConfig], clusters: &[Arc<str>]) -> Option<Replication> {
    let leads_there = |route: &&RouteConfig| route.chains().any(|(_, chain)| chain.clusters == clusters);
    routes.iter().filter(leads_there).find_map(|route| route.replication)
}

/// The known chain of these clusters, or a new one, which is added. `written`: where the clusters stand.
fn share_chain<'a>(
    clusters: Vec<Arc<str>>,
    name: Option<(&Field<'a>, Arc<str>)>,
    written: &Field<'a>,
    chains: &mut Vec<ChainConfig>,
    problems: &mut Problems,
) -> ChainConfig {
    match chains.iter().find(|chain| chain.clusters == clusters) {
        Some(same) => {
            if let Some((field, _)) = name.filter(|(_, name)| *name != same.name) {
                let problem =
                    format!("the chain [{}] is already called `{}`", clusters.join(", "), same.name);
                problems.add(
                    field.node.mark,
                    &field.path,
                    problem,
                    "remove `name`: routes to one chain share it",
                );
            }
            same.clone()
        }
        None => {
            let (field, name) = name.unzip();
            let chain = ChainConfig { name: name.unwrap_or_else(|| first(&clusters)), clusters };
            if let Some(other) = chains.iter().find(|other| other.name == chain.name) {
                let [one, two] = [other, &chain].map(|chain| chain.clusters.join(", "));
                let problem = format!("two chains are called `{}`: [{one}] and [{two}]", chain.name);
                let field = field.unwrap_or(written);
                problems.add(field.node.mark, &field.path, problem, "give this one another `name`");
            }
            chains.push(chain.clone());
            chain
        }
    }
}

fn read_name(field: &Field<'_>, problems: &mut Problems) -> Option<Arc<str>> {
    let (expected, remedy) = ("a name of letters, digits, `.`, `_` and `-`", "write e.g. name: orders");
    let name = field.text(expected, remedy, problems)?;
    if !is_name(name) {
        field.expected(expected, remedy, problems);
        return None;
    }
    Some(name.into())
}

fn read_topics(field: &Field<'_>, problems: &mut Problems) -> Vec<TopicPattern> {
    read_patterns(field, "a topic, a pattern, or a list of them", TOPICS, "names of topics", problems)
}

pub(super) fn read_ids(table: &Table<'_>, key: &str, problems: &mut Problems) -> Vec<TopicPattern> {
    let Some(field) = table.get(key) else { return Vec::new() };
    let remedy = format!("write e.g. {key}: \"billing-*\", or for other characters {key}: \"/billing:.*/\"");
    read_patterns(field, "an id, a pattern, or a list of them", &remedy, "patterns", problems)
}

/// A pattern, or a list of them. `what`: how a message calls them.
pub(super) fn read_patterns(
    field: &Field<'_>,
    expected: &str,
    remedy: &str,
    what: &str,
    problems: &mut Problems,
) -> Vec<TopicPattern> {
    let fields = if field.is_list() { field.list(expected, remedy, problems) } else { vec![field.clone()] };
    let mut read = |field: &Field<'_>| {
        let text = field.text(expected, remedy, problems)?;
        let pattern = TopicPattern::read(text, what);
        pattern.map_err(|problem| problems.add(field.node.mark, &field.path, problem, remedy)).ok()
    };
    fields.iter().filter_map(&mut read).collect()
}

fn read_chain(field: Option<&Field<'_>>, known: &[&str], problems: &mut Problems) -> Vec<Arc<str>> {
    let Some(field) = field else { return Vec::new() };
    let mut chain: Vec<Arc<str>> = Vec::new();
    for element in field.list("a list of clusters", CHAIN, problems) {
        let Some(name) = element.text("the name of a cluster", CHAIN, problems) else { continue };
        if chain.iter().any(|earlier| **earlier == *name) {
            let problem = format!("`{name}` is already in the chain");
            problems.add(element.node.mark, &element.path, problem, "name each cluster once");
        } else if known.contains(&name) {
            chain.push(name.into());
        } else {
            let remedy = match closest(name, known) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None if known.is_empty() => "add it under `clusters`".into(),
                None => format!("add it under `clusters`, which has {}", words(known)),
            };
            element.expected("the name of a cluster", remedy, problems);
        }
    }
    chain
}

//! Which chain of a virtual cluster has a topic.
//!
//! The session asks for each topic of each request, so the cost of an answer must not depend on the number of routes. The answer
//! is a pure function of the name, and of the zone that the routes are for.

mod common;
mod ordered;
mod pattern;
pub(crate) mod renaming;
mod zoned;
pub mod zones;

pub use pattern::TopicPattern;
pub use renaming::Renaming;
pub(crate) use zoned::Zoned;

use foldhash::fast::FixedState;
use ordered::Ordered;
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

/// A chain of a virtual cluster: its index in `VirtualCluster::chains`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct ChainIndex(pub usize);

impl ChainIndex {
    /// The chain of everything that belongs to no topic, and of topics internal to Kafka.
    pub const HOME: Self = Self(0);
}

/// The routes of a virtual cluster. The first pattern that matches a topic says its chain.
#[derive(Debug, Clone, Default)]
pub struct Routes {
    /// Topics with their name in full.
    names: Literals,
    /// Beginnings of names.
    prefixes: Literals,
    /// How long the prefixes are. All of one length are looked up at once.
    lengths: Vec<usize>,
    /// All other patterns. The routes of all zones share them, and their cache.
    others: Arc<Ordered<Route>>,
    /// Home chains of groups, in order.
    pub groups: IdRules,
    /// Chains on which transactional ids begin, in order.
    pub transactions: IdRules,
    /// The name of each chain, for metrics.
    pub chain_names: HashMap<ChainIndex, Arc<str>>,
    /// In a fleet: the generation in which new routes have last moved topics. Connections from before it end, because they may still use the
    /// former chains.
    pub moved: u64,
    /// `None`: no route has a chain for each zone.
    pub(crate) zoned: Option<Arc<Zoned>>,
    /// The zone that these routes are for; `None`: topics with a log in each zone have no chain.
    zone: Option<usize>,
    /// Routes that other instances may have by now. A topic that they lead elsewhere has no chain.
    rival: Option<Arc<Self>>,
}

/// Where a pattern leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Chain(ChainIndex),
    /// To the chain that the route with this index has for the zone.
    ByZone(usize),
}

/// Rules for ids of groups or transactions. They are few, and not looked at for records.
#[derive(Debug, Clone, Default)]
pub struct IdRules(pub Vec<(TopicPattern, ChainIndex)>);

impl IdRules {
    /// The chain of the first rule that matches, or else the home chain.
    pub fn chain_of(&self, id: &str) -> ChainIndex {
        self.0.iter().find(|(pattern, _)| pattern.matches(id)).map_or(ChainIndex::HOME, |(_, chain)| *chain)
    }
}

type Literals = HashMap<Box<str>, Route, FixedState>;

/// A pattern's place in the order, and where it leads. The smallest one wins.
type Route = (usize, Target);

impl Routes {
    /// Routes in the order in which they are tried.
    pub fn new(patterns: impl IntoIterator<Item = (TopicPattern, ChainIndex)>) -> Self {
        Self::with_targets(patterns.into_iter().map(|(pattern, chain)| (pattern, Target::Chain(chain))))
    }

    pub(crate) fn with_targets(patterns: impl IntoIterator<Item = (TopicPattern, Target)>) -> Self {
        let (mut routes, mut others) = (Self::default(), Vec::new());
        for (place, (pattern, target)) in patterns.into_iter().enumerate() {
            let route = (place + 1, target);
            if let Some(name) = pattern.exact() {
                routes.names.entry(name.into()).or_insert(route);
            } else if let Some(prefix) = pattern.prefix() {
                routes.prefixes.entry(prefix.into()).or_insert(route);
            } else {
                others.push((pattern, route));
            }
        }
        routes.others = Arc::new(Ordered::new(others));
        routes.lengths =
            routes.prefixes.keys().map(|p| p.len()).collect::<BTreeSet<_>>().into_iter().collect();
        routes
    }

    /// Gives a migrated topic to a chain, whatever the patterns say.
    pub fn pin(&mut self, topic: &str, chain: ChainIndex) {
        self.names.insert(topic.into(), (0, Target::Chain(chain)));
    }

    /// The chain that has a topic; `None`: no route names it, so clients must not see it. Topics internal to Kafka are those of the home
    /// chain, unless a pattern names them with their underscores.
    pub fn chain_of(&self, topic: &str) -> Option<ChainIndex> {
        let target = self.target_of(topic)?;
        match target {
            _ if self.rival.as_ref().is_some_and(|rival| self.disagrees(rival, topic, target)) => None,
            Target::Chain(chain) => Some(chain),
            // A later route must not stand in: it leads to another log.
            Target::ByZone(route) => self.zoned.as_ref()?.chains[self.zone?][route],
        }
    }

    fn target_of(&self, topic: &str) -> Option<Target> {
        let internal = pattern::is_internal(topic);
        let name = self.names.get(topic).copied();
        let beginnings = self.lengths.iter().filter_map(|&length| topic.get(..length));
        // Only a prefix that has the underscores itself is for internal topics.
        let beginnings = beginnings.filter(|prefix| !internal || pattern::is_internal(prefix));
        let prefixes = beginnings.filter_map(|prefix| self.prefixes.get(prefix)).copied();
        let first = self.others.first(topic, name.into_iter().chain(prefixes).min());
        first.map(|(_, target)| target).or(internal.then_some(Target::Chain(ChainIndex::HOME)))
    }
}

#[cfg(test)]
mod tests;

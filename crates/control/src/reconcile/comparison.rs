//! The topics in which standby clusters differ from the preferred one.
//!
//! A comparison reads every topic, and an open console asks for the status every few seconds. So the result is kept until a topology changes.

use pointsman_core::{
    cluster::topology::{TopicDifference, Topology, compare_topics},
    config::CopyConfig,
    log::migration::Placements,
    observe::{
        replication::{CopyState, TopicCopy},
        status::StandbyDifferences,
    },
    routes::Routes,
    snapshot::ChainIndex,
};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// Longest list of differences.
const LISTED: usize = 100;

/// The clusters of a chain, in order of preference.
pub(super) type Topologies = Vec<(Arc<str>, Arc<Topology>)>;

/// The topics that clients can use on a chain. Its clusters may differ in all others.
pub(super) enum Served {
    All,
    /// In a mesh. `replicas`: its clusters, if each of them serves the old records of a topic that has migrated away.
    Routed {
        routes: Arc<Routes>,
        index: ChainIndex,
        placements: Arc<Placements>,
        replicas: Vec<Arc<str>>,
    },
    /// With running copiers. `progress`: what each of them reports, ordered by topic.
    Copied {
        served: Box<Served>,
        copy: Arc<CopyConfig>,
        progress: Vec<Arc<[TopicCopy]>>,
    },
}

impl Served {
    pub(super) fn has(&self, topic: &str) -> bool {
        match self {
            Self::All => true,
            Self::Routed { routes, index, placements, replicas } => {
                routes.leads_to(topic, *index)
                    || replicas.iter().any(|cluster| placements.holds(topic, cluster))
            }
            Self::Copied { served, .. } => served.has(topic),
        }
    }

    /// Whether clients would meet this difference after a planned switch. A copier adds topics and partitions, unless it has stopped.
    pub(super) fn needs_operator(&self, difference: &TopicDifference) -> bool {
        let topic = difference.topic();
        let Self::Copied { copy, progress, .. } = self else { return self.has(topic) };
        let has_stopped = |all: &Arc<[TopicCopy]>| {
            all.binary_search_by(|of| of.topic.cmp(topic)).is_ok_and(|at| all[at].state == CopyState::Stopped)
        };
        let has_more =
            matches!(difference, TopicDifference::Partitions { expected, found, .. } if found > expected);
        self.has(topic) && (has_more || copy.excludes(topic) || progress.iter().any(has_stopped))
    }
}

/// The last comparison of a chain's clusters. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Differences(Arc<Mutex<Compared>>);

#[derive(Debug, Default)]
struct Compared {
    /// Weak, so that they keep their addresses but not their topics.
    topologies: Vec<Weak<Topology>>,
    found: Vec<StandbyDifferences>,
}

impl Differences {
    /// The differences of each standby. A cluster without known brokers has none.
    pub(super) fn of(&self, chain: &Topologies, served: &Served) -> Vec<StandbyDifferences> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let addresses = chain.iter().map(|(_, topology)| Arc::as_ptr(topology));
        if !last.topologies.iter().map(Weak::as_ptr).eq(addresses) {
            let topologies = chain.iter().map(|(_, topology)| Arc::downgrade(topology)).collect();
            *last = Compared { topologies, found: compare(chain) };
        }
        let listed = |all: &StandbyDifferences| {
            let topics = || all.topics.iter().filter(|difference| served.needs_operator(difference));
            let (topics, total) = (topics().take(LISTED).cloned().collect(), topics().count());
            StandbyDifferences { cluster: all.cluster.clone(), topics, total }
        };
        last.found.iter().map(listed).collect()
    }
}

fn compare(chain: &Topologies) -> Vec<StandbyDifferences> {
    let Some(((_, preferred), standbys)) = chain.split_first() else { return Vec::new() };
    let seen = |t: &Topology| !t.brokers.is_empty();
    let compare = |(cluster, standby): &(Arc<str>, Arc<Topology>)| {
        let both = seen(preferred) && seen(standby);
        let topics = if both { compare_topics(preferred, standby) } else { Vec::new() };
        let total = topics.len();
        StandbyDifferences { cluster: cluster.clone(), topics, total }
    };
    standbys.iter().map(compare).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::{
        Now,
        cluster::{
            Cluster,
            topology::{Observation, Partition, Topic},
        },
    };

    fn observe(cluster: &Cluster, topics: &[&str]) {
        let topic = |name: &&str| Topic {
            name: (*name).into(),
            id: uuid::Uuid::nil(),
            partitions: vec![Partition::UNKNOWN],
        };
        let seen = Observation {
            cluster_id: None,
            controller: None,
            brokers: vec![(1, "broker:9092".parse().unwrap(), None)],
            topics: topics.iter().map(topic).collect(),
            all_topics: true,
        };
        cluster.topology.merge(&seen, Now::ZERO);
    }

    #[test]
    fn what_a_copier_adds_is_no_difference() {
        let copy = CopyConfig { exclude: vec!["tmp".parse().unwrap()], ..CopyConfig::default() };
        let stopped = TopicCopy { topic: "denied".into(), state: CopyState::Stopped, ..TopicCopy::default() };
        let served = Served::Copied {
            served: Served::All.into(),
            copy: copy.into(),
            progress: vec![[stopped].into()],
        };

        let missing = ["new", "tmp", "denied"].map(|topic| TopicDifference::Missing { topic: topic.into() });
        let resized =
            [1, 3].map(|found| TopicDifference::Partitions { topic: "new".into(), expected: 2, found });

        assert_eq!(missing.map(|of| served.needs_operator(&of)), [false, true, true]);
        assert_eq!(resized.map(|of| served.needs_operator(&of)), [false, true]);
    }

    #[test]
    fn a_change_of_either_cluster_shows_at_once() {
        let (clusters, differences) = ([Cluster::default(), Cluster::default()], Differences::default());
        clusters.iter().for_each(|cluster| observe(cluster, &["a"]));

        let totals =
            [(0, &["a"][..]), (0, &["a", "b"]), (0, &["a", "b"]), (1, &["a", "b"])].map(|(at, topics)| {
                observe(&clusters[at], topics);
                let chain =
                    clusters.iter().map(|cluster| (cluster.name.clone(), cluster.topology.load())).collect();
                differences.of(&chain, &Served::All)[0].total
            });

        assert_eq!(totals, [0, 1, 1, 0]);
    }
}

//! The compacted topics of a chain, for the status.

use super::super::{chain::Chain, cluster::ClusterMonitor, publish, reconciler::Reconciler};
use crate::{clock::Clock, watch::replication::HEARTBEATS};
use pointsman_core::{
    cluster::Cluster,
    config::Replication,
    log::Log,
    observe::status::{CompactedTopics, TopicNames},
    routes::Routes,
    snapshot::OneLog,
};
use std::sync::Arc;

/// What the search needs. It runs outside of the reconcile loop.
pub(super) struct Compacted {
    clusters: Vec<Arc<Cluster>>,
    replication: Replication,
    /// In a mesh without zones: its routes, and the index of the chain.
    routes: Option<(Arc<Routes>, usize)>,
    one_log: Option<OneLog>,
}

impl Compacted {
    pub(super) fn of(chain: &Chain, reconciler: &Reconciler) -> Self {
        let members = reconciler.clusters.iter().filter(|c| chain.clusters.contains(&c.config.name));
        let routes =
            reconciler.virtual_clusters.iter().find(|of| chain.is_of(&of.config.name)).and_then(|of| {
                let has_zones =
                    of.config.routes.iter().any(|route| route.chains().any(|(zone, _)| zone.is_some()));
                let mut chains = reconciler.chains.iter().filter(|other| other.is_of(&of.config.name));
                of.routes.clone().filter(|_| !has_zones).zip(chains.position(|other| other.id == chain.id))
            });
        Self {
            clusters: members.map(|cluster| cluster.shared.clone()).collect(),
            replication: chain.replication,
            routes,
            one_log: publish::one_log(chain, &reconciler.clusters),
        }
    }

    pub(super) fn find(&self) -> CompactedTopics {
        let without_copy = self.without_copy();
        let Some(one_log) = &self.one_log else {
            return CompactedTopics { without_copy, ..CompactedTopics::default() };
        };
        let is_reordered = |topic: &&Arc<str>| {
            (0..).map_while(|partition| one_log.logs.get(topic, partition)).any(Log::is_reordered)
        };
        let passed = passed_over(one_log);
        CompactedTopics {
            without_copy,
            reordered: one_log.topics.tables().filter(is_reordered).cloned().collect(),
            passed_over_records: passed.iter().map(|(_, records)| records).sum(),
            passed_over: passed.into_iter().map(|(topic, _)| topic).collect(),
        }
    }

    fn without_copy(&self) -> TopicNames {
        let policies: Vec<_> = self.clusters.iter().map(|cluster| cluster.ends.policies()).collect();
        let is_routed = |topic: &&Arc<str>| {
            self.routes
                .as_ref()
                .is_none_or(|(routes, own)| routes.chain_of(topic).is_some_and(|to| to.0 == *own))
        };
        let tables = policies.iter().flat_map(|of| of.topics(Some(true)));
        tables
            .filter(is_routed)
            .filter(|topic| !self.replication.ignores(topic) && self.lacks_copy(topic))
            .cloned()
            .collect()
    }

    /// Whether the first copy of each partition has ended on every standby.
    fn is_copied(&self, topic: &str) -> bool {
        let standbys = self.clusters.len().saturating_sub(1);
        let is_whole = |log: &Log| log.all_places().iter().filter(|of| of.is_whole).count() >= standbys;
        let logs = self.one_log.as_ref().and_then(|one_log| one_log.logs.of(topic));
        logs.map_or(standbys == 0, |logs| logs.iter().all(is_whole))
    }

    /// With replication by another program, a topic has no copy if one cluster has records of it and another has none.
    fn lacks_copy(&self, topic: &str) -> bool {
        let has_records = |cluster: &Arc<Cluster>| {
            let partitions = cluster.topology.load().topics.get(topic)?.partitions.len();
            Some(cluster.ends.holds_records(topic, partitions))
        };
        let found = || self.clusters.iter().map(has_records);
        match self.replication {
            Replication::None => self.clusters.len() > 1 && found().any(|has| has.is_some()),
            Replication::Asynchronous => found().any(|has| has == Some(true)) && !self.is_copied(topic),
            Replication::IdenticalOffsets | Replication::MirrorMaker2 => {
                !topic.ends_with(HEARTBEATS)
                    && found().any(|has| has == Some(true))
                    && found().any(|has| has != Some(true))
            }
        }
    }
}

/// The records that readers have passed over: on clusters that are back, and on those that are still left out.
fn passed_over(one_log: &OneLog) -> Vec<(Arc<str>, u64)> {
    let (now, pending) = (Clock::unix_ms() / 1000, one_log.passed.all());
    let count = |topic: &Arc<str>| {
        let mut records = one_log.topics.passed_over(topic, now);
        for (cluster, passed) in pending.iter().filter(|(cluster, _)| !one_log.clusters.is_live(**cluster)) {
            let logs = (0..).map_while(|index| Some((index, one_log.logs.get(topic, index)?)));
            let each = logs.filter_map(|(index, log)| {
                u64::try_from(log.end_on(*cluster)? - passed.get(topic, index)?).ok()
            });
            records += each.sum::<u64>();
        }
        (records > 0).then(|| (topic.clone(), records))
    };
    one_log.topics.tables().filter_map(count).collect()
}

/// A note, if a cluster with one log does not say which topics are compacted.
pub(super) fn note(cluster: &ClusterMonitor, chains: &[Chain]) -> Option<String> {
    chains.iter().find(|chain| chain.one_log.is_some() && chain.clusters.contains(&cluster.config.name))?;
    let policies = cluster.shared.ends.policies();
    let (example, count) = (policies.topics(None).next()?, policies.topics(None).count());
    Some(format!(
        "cleanup.policy cannot be read for {count} of its topics, such as {example}: consumers can repeat their records after an outage. Give \
         Pointsman's user DescribeConfigs on all topics"
    ))
}

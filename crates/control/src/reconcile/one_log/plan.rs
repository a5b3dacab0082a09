//! What a switch of the logs needs to know of the clusters, apart from the final end offsets.

use super::super::{chain::Chain, cluster::ClusterMonitor};
use crate::{clock::Clock, reconcile::chain_logs::ChainLogs};
use pointsman_core::{
    cluster::health::Standing,
    failover::moves::Kind,
    log::{ChainSwitch, ClusterId, Clusters, Holding, Log, Topics},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The fixed day of [`ChainSwitch::seconds`]: 1 January 2020, in seconds of Unix time.
const FIXED_DAY: u64 = 1_577_836_800;

/// A switch as it is known before the final end offsets are.
pub(super) struct Plan {
    pub(super) switch: ChainSwitch,
    /// Which clusters are live afterwards.
    pub(super) clusters: Clusters,
    /// Those that it takes in.
    pub(super) returned: Vec<ClusterId>,
    /// Topics with a log that no cluster of the chain has any more.
    pub(super) gone: Vec<Arc<str>>,
    /// Which topics the spans refer to afterwards.
    pub(super) topics: Topics,
}

impl Plan {
    pub(super) fn new(
        logs: &ChainLogs,
        clusters: &[ClusterMonitor],
        chain: &Chain,
        to: &str,
        generation: u64,
    ) -> Option<Self> {
        let (before, to) = (logs.clusters()?, logs.id(to)?);
        let is_rescue = chain.outage.is_rescue;
        let (is_replicated, machine, chain) = (chain.is_replicated(), &chain.machine, &chain.clusters);

        let mut switch = ChainSwitch {
            generation,
            from: before.home,
            to,
            is_replicated,
            in_doubt: logs.in_doubt.clone(),
            seconds: seconds(),
            ..ChainSwitch::default()
        };
        let (mut after, mut returned) = (before.clone(), Vec::new());
        after.home = to;
        let mut known = Topics::clone(&logs.topics);
        // A cluster that was lost can have been replaced by an empty one. What it lacks then was not deleted.
        let is_planned = logs.moving.is_some_and(|moving| moving.kind() == Kind::Switch);
        for cluster in clusters {
            let Some(id) = logs.id(&cluster.config.name) else { continue };
            let (offsets, is_back) = (&cluster.shared.ends, is_replicated || !before.is_live(id));
            let ends = offsets.all();
            if id == before.home {
                switch.topics = cluster.has_topics.then(|| own(logs, logs.with_grown(id, topics(cluster))));
                switch.polled = ends.clone();
            }
            if id == before.home
                && id != to
                && is_planned
                && logs.copiers.views.is_some()
                && cluster.health.verdict().quorum()
            {
                // Afterwards nothing would tell them from copies that a standby has lost.
                for topic in logs.new_orphans(clusters, id, deleted(logs, id, cluster).iter()) {
                    known.set_orphan(&topic, Some(id));
                }
            }
            if id == to {
                switch.likely = own(logs, topics(cluster));
            }
            let serves = match cluster.health.verdict().standing {
                // Groups would wait for its coordinators.
                _ if is_rescue
                    && id == before.home
                    && cluster.inspector.found.lacks_coordinators(pointsman_core::Now::MAX) =>
                {
                    false
                }
                // The other instances of a fleet can find a loss before its leader does.
                Standing::Quorum => machine.standing(&cluster.config.name) != Standing::Lost,
                Standing::Unknown => !is_back && !logs.in_doubt.contains(&id),
                Standing::Lost => false,
            };
            if id != to && (is_replicated || !serves || !chain.contains(&cluster.config.name)) {
                after.leave_out(id);
                continue;
            }
            // In doubt, commits may have numbers of unknown spans. They must say nothing about other clusters than their own.
            if is_back || !logs.in_doubt.is_empty() {
                after.take_in(id, generation);
            }
            returned.extend(is_back.then_some(id));
            let deleted = if id == before.home { BTreeSet::new() } else { deleted(logs, id, cluster) };
            deleted.iter().for_each(|topic| known.forget_id(id, topic));
            let back = is_back.then(|| logs.back(id));
            switch.live.insert(id, Holding { starts: offsets.starts(), ends, deleted, returned: back });
        }
        let members: Vec<_> = clusters.iter().filter(|c| chain.contains(&c.config.name)).collect();
        let exists = exists(&members);
        if !is_replicated {
            add_tables(logs, clusters, &mut switch, &mut known);
        }
        // Only the cluster with its late records has such a topic.
        let is_late = |topic: &str| {
            let mut places = logs.logs().of(topic).unwrap_or_default().iter().flat_map(Log::all_places);
            places.any(|places| places.diverged().is_some() && !before.is_live(places.cluster))
        };
        let exists = |topic: &str| exists(topic) || logs.is_migrated(topic) || is_late(topic);
        // The empty name is the handover, which a recovery has noted before this plan.
        known.retain(|topic| topic.is_empty() || exists(topic));
        let gone =
            logs.logs().iter().map(|(topic, _)| topic).filter(|topic| !exists(topic)).cloned().collect();
        Some(Self { switch, clusters: after, returned, gone, topics: known })
    }
}

/// The present as [`ChainSwitch::seconds`].
fn seconds() -> u32 {
    u32::try_from((Clock::unix_ms() / 1000).saturating_sub(FIXED_DAY)).unwrap_or(u32::MAX)
}

/// Leaves out the topics of other chains. One with a log stays, because a switch takes a missing topic for an empty one.
fn own(logs: &ChainLogs, mut topics: BTreeMap<Arc<str>, usize>) -> BTreeMap<Arc<str>, usize> {
    topics.retain(|topic, _| !logs.is_of_neighbour(topic) || logs.logs().of(topic).is_some());
    topics
}

/// Tells a switch which topics are compacted.
fn add_tables(logs: &ChainLogs, clusters: &[ClusterMonitor], switch: &mut ChainSwitch, known: &mut Topics) {
    let all = logs.policies(clusters);
    for policies in &all {
        policies.topics(Some(true)).for_each(|topic| known.set_table(topic, true));
    }
    switch.tables = known.tables().cloned().collect();
    let refused = all.iter().flat_map(|policies| policies.topics(None));
    switch.maybe_tables = refused.filter(|topic| !known.is_table(topic)).cloned().collect();
}

/// Whether some cluster has a topic. Every topic counts as existing until all clusters have listed theirs.
pub(super) fn exists(members: &[&ClusterMonitor]) -> impl Fn(&str) -> bool + use<> {
    let is_known = members.iter().all(|cluster| cluster.has_topics);
    let known: Vec<_> = members.iter().map(|cluster| cluster.shared.topology.load()).collect();
    move |topic| !is_known || known.iter().any(|topology| topology.topics.contains_key(topic))
}

/// The topics that a cluster has deleted since its spans were written.
pub(super) fn deleted(logs: &ChainLogs, id: ClusterId, cluster: &ClusterMonitor) -> BTreeSet<Arc<str>> {
    if cluster.has_topics { logs.deleted(id, &cluster.shared.topology.load()) } else { BTreeSet::new() }
}

/// The topics of a cluster with their numbers of partitions, without Kafka's own.
pub(super) fn topics(cluster: &ClusterMonitor) -> BTreeMap<Arc<str>, usize> {
    let topology = cluster.shared.topology.load();
    let topics = topology.topics.values().filter(|topic| cluster.shared.ends.tracks(&topic.name));
    topics.map(|topic| (topic.name.clone(), topic.partitions.len())).collect()
}

//! What decides about the readers of a lost cluster: when it was lost, and which topics are compacted.

use super::ChainLogs;
use crate::reconcile::cluster::ClusterMonitor;
use pointsman_core::{
    Now,
    health::Standing,
    offsets::{CleanupPolicies, Groups},
    one_log::{ClusterId, Outage},
    status::TopicNames,
};
use std::sync::Arc;

impl ChainLogs {
    /// Gives each cluster that is left out an outage, and ends those of the others. It precedes each snapshot.
    pub(crate) fn note_outages(&mut self, clusters: &[ClusterMonitor], groups: &Groups, now: Now) {
        let outage = |(name, id): (&Arc<str>, ClusterId)| {
            let begun = || {
                let verdict = clusters.iter().find(|c| c.config.name == *name).map(|c| c.health.verdict());
                let lost = verdict.filter(|own| own.standing == Standing::Lost).map_or(now, |own| own.since);
                Arc::new(Outage::new(lost, now, groups.running_at(lost)))
            };
            (id, self.outages.get(&id).cloned().unwrap_or_else(begun))
        };
        self.outages = self.left_out().map(outage).collect();
    }

    pub(super) fn left_out(&self) -> impl Iterator<Item = (&Arc<str>, ClusterId)> {
        self.chain.iter().filter(|name| !self.is_live(name)).filter_map(|name| Some((name, self.id(name)?)))
    }

    /// The topics in which a reader has had to wait for a cluster that is still left out.
    pub(crate) fn awaited(&self) -> TopicNames {
        self.outages.values().flat_map(|outage| outage.awaited()).collect()
    }

    /// What the clusters of the chain say of their topics.
    pub(in super::super) fn policies(&self, clusters: &[ClusterMonitor]) -> Vec<Arc<CleanupPolicies>> {
        let members = clusters.iter().filter(|cluster| self.chain.contains(&cluster.config.name));
        members.map(|cluster| cluster.shared.ends.policies()).collect()
    }

    /// Notes which topics are compacted. Returns whether that has changed.
    pub(in super::super) fn compare_policies(&mut self, clusters: &[ClusterMonitor]) -> bool {
        let policies = self.policies(clusters);
        let revision = policies.iter().map(|of| of.revision).sum();
        if self.policies_compared.replace(revision) == Some(revision) {
            return false;
        }
        self.topics.learn_policies(&policies, &self.logs)
    }

    /// Notes the spans that a cluster has emptied, so that nobody waits for them after a restart. Returns whether that has changed.
    pub(in super::super) fn compare_starts(&mut self, cluster: &ClusterMonitor) -> bool {
        let id = self.id(&cluster.config.name);
        id.is_some_and(|id| self.topics.learn_starts(id, &cluster.shared.ends.starts(), &self.logs))
    }
}

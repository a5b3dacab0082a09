//! What decides about the readers of a lost cluster: when it was lost, and which topics are compacted.

use super::ChainLogs;
use crate::reconcile::cluster::ClusterMonitor;
use pointsman_core::{
    Now,
    cluster::{CleanupPolicies, health::Standing},
    failover::Unready,
    groups::Groups,
    log::{ClusterId, Outage},
    observe::status::TopicNames,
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

    /// What a cluster that was left out has not reported since its return.
    pub(in super::super) fn unready(&mut self, cluster: &ClusterMonitor) -> Option<Unready> {
        let (name, back) = (&cluster.config.name, cluster.health.verdict().since);
        let (id, is_live) = (self.id(name)?, self.is_live(name));
        let is_noted = is_live || self.kept.get(&id).is_some_and(|kept| kept.back == back);
        let reads = if is_noted { self.returned_at.get(&id).copied() } else { Some(i64::MAX) };
        if reads.is_some_and(|reads| self.lacks_table_end(id, cluster, reads)) {
            return Some(Unready::TableEnds);
        }
        self.returned_at.remove(&id);
        (!is_live && !self.knows_ends(name, back)).then_some(Unready::Ends)
    }

    /// Whether a compacted log has a span on a cluster, whose end was not read there after `reads`.
    fn lacks_table_end(&self, id: ClusterId, cluster: &ClusterMonitor, reads: i64) -> bool {
        let topology = cluster.shared.topology.load();
        self.topics.tables().any(|topic| {
            let listed = topology.topics.get(topic).map_or(0, |topic| topic.partitions.len());
            let logs = (0..).map_while(|partition| Some((partition, self.logs.get(topic, partition)?)));
            logs.take(if cluster.has_topics { listed } else { usize::MAX }).any(|(partition, log)| {
                log.end_on(id).is_some() && cluster.shared.ends.end_after(topic, partition, reads).is_none()
            })
        })
    }

    /// Takes in the records of lost clusters that only readers have seen. Returns whether there were any. `generation`: the next one.
    pub(in super::super) fn measure_spans(&mut self, generation: u64) -> bool {
        let mut changed = false;
        if self.measured.replace(self.passed.changes()) != Some(self.passed.changes()) {
            for cluster in self.outages.keys() {
                changed |= self.logs.measure(*cluster, &self.passed.of(*cluster));
            }
        }
        if changed {
            self.set_version(generation);
        }
        changed
    }

    /// Whether the active cluster has reported an end that a log awaits, since the last call.
    pub(in super::super) fn has_awaited_end(&mut self, active: &ClusterMonitor) -> bool {
        let (ends, reads) = (&active.shared.ends, active.shared.ends.reads());
        let Some(before) = self.awaited_at.filter(|before| *before != reads) else { return false };
        let present = self.logs.awaiting_ends().filter(|(topic, _)| !self.logs.has_left(topic));
        let awaited = present.flat_map(|(topic, logs)| {
            (0..).zip(logs.iter()).filter(|(_, log)| log.awaits_end()).map(move |(index, _)| (topic, index))
        });
        let found = awaited.map(|(topic, index)| ends.end_after(topic, index, before).is_some()).max();
        self.awaited_at = found.map(|_| reads);
        found == Some(true)
    }

    /// Notes the spans that a cluster has emptied, so that nobody waits for them after a restart. Returns whether that has changed.
    pub(in super::super) fn compare_starts(&mut self, cluster: &ClusterMonitor) -> bool {
        let id = self.id(&cluster.config.name);
        id.is_some_and(|id| self.topics.learn_starts(id, &cluster.shared.ends.starts(), &self.logs))
    }
}

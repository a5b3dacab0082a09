//! The fleet in the status.

use super::{ChainStatus, Status};
use crate::{
    cluster::health::Standing,
    config::{Decide, OnStateLoss},
    fleet::{ChainVerdict, DifferingPart, Lease, Reach, Report, lockstep::Pace},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc};

/// The fleet, as one instance has last read it from etcd.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct FleetStatus {
    /// The instance that answers.
    pub instance: Arc<str>,
    /// The instance that decides; `None`: there is none, or this instance has no lease.
    pub leader: Option<Arc<str>>,
    /// Whose probes count.
    pub decide: Decide,
    /// What this instance does without etcd.
    pub on_state_loss: OnStateLoss,
    /// The lease of this instance.
    pub lease: Lease,
    /// Serving without etcd; `None`: this instance has no `peer_listen`, and waits for nobody.
    pub failsafe: Option<FailsafeStatus>,
    /// Whether it knows the transactions of all instances; `None`: it has no `peer_listen`.
    pub lockstep: Option<Pace>,
    /// The generation of the state in etcd.
    pub generation: u64,
    /// Why the last attempt to use etcd failed, if it did. Otherwise why it refuses clients.
    pub problem: Option<String>,
    /// Why this instance refuses clients: it cannot serve the routing or the migrated topics, or it is cut off from a cluster.
    #[serde(skip)]
    pub conflict: Option<String>,
    /// How often this instance, as the leader, has waited for the lease of an instance that did not confirm a fence.
    pub waited_out_total: u64,
    /// Facts about groups that this instance could not pass on, because too many waited.
    pub facts_dropped_total: u64,
    /// The virtual clusters for which a file has other chains, routes or zones than those in force.
    pub routing: Vec<PendingRouting>,
    /// The instances with a lease.
    pub instances: Vec<InstanceStatus>,
}

/// The peers of an instance, and whether it would serve without etcd.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct FailsafeStatus {
    /// It would go on serving if etcd failed now.
    pub armed: bool,
    /// The instances that must all answer then. It is empty unless all have `peer_listen` and `on_state_loss: fence`.
    pub members: Vec<Arc<str>>,
    /// The peers to which it has no connection.
    pub unreachable: Vec<Arc<str>>,
    /// Former instances that may still serve without etcd. Nobody decides until they return, or the wait ends.
    pub awaited: Vec<Arc<str>>,
    /// The rest of that wait, or of `failsafe_timeout` while it serves without etcd.
    pub remaining_ms: Option<u64>,
    /// Connections to `peer_listen` that had no key of the fleet.
    pub refused_total: u64,
}

/// Chains, routes or zones that are in a file, but not in force.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct PendingRouting {
    /// The virtual cluster.
    pub virtual_cluster: Arc<str>,
    /// The instances that need another file or release.
    pub waits_for: Vec<Arc<str>>,
    /// What waits for whom, in words.
    pub message: String,
}

/// An instance of a fleet.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct InstanceStatus {
    /// Its name.
    pub name: Arc<str>,
    /// The version of its binary.
    pub version: String,
    /// Where the others reach it; `None`: it has no `peer_listen`.
    pub peer: Option<Arc<str>>,
    /// None of its connections uses an older generation.
    pub confirmed: u64,
    /// Whether etcd has a newer generation.
    pub behind: bool,
    /// The parts in which its configuration differs from the leader's.
    pub differs: Vec<DifferingPart>,
    /// The parts in which its file in force differs from the leader's, such as `readiness` or `clusters.primary`. Secrets, paths of files and
    /// the instance's own name and addresses are not compared. It is missing if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub file_differs: Vec<Arc<str>>,
    /// Its client connections, some seconds ago.
    pub connections: u64,
    /// The standing of each cluster by its probes: `quorum`, `lost` or `unknown`.
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub clusters: BTreeMap<Arc<str>, Standing>,
    /// With replication: the clusters that it misses while other instances reach them, as the leader has found. Those do its work.
    pub cut_off_from: Vec<Arc<str>>,
    /// Whether it reaches each cluster: `yes`, `no`, `unknown`, or `cut_off` once the leader has found that. All instances show the same.
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub reaches: BTreeMap<Arc<str>, Reaches>,
}

/// Whether an instance reaches a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Reaches {
    /// Its probes reach a quorum.
    Yes,
    /// They do not.
    No,
    /// They have said nothing yet.
    Unknown,
    /// The leader has found that it misses the cluster while others reach it.
    CutOff,
}

impl Reaches {
    /// The row of an instance in the table of who reaches what. A finding counts before a contact, and that before a vote.
    pub fn row(instance: &str, report: &Report, reach: Option<Reach<'_>>) -> BTreeMap<Arc<str>, Self> {
        let cell = |cluster: &str, standing: Standing| {
            let contact = report.contacts.as_ref().and_then(|contacts| contacts.get(cluster));
            match (contact.map(|contact| contact.reaches), standing) {
                _ if reach.is_some_and(|reach| reach.is_cut_off(instance, cluster)) => Self::CutOff,
                (Some(true), _) | (None, Standing::Quorum) => Self::Yes,
                (Some(false), _) | (None, Standing::Lost) => Self::No,
                (None, Standing::Unknown) => Self::Unknown,
            }
        };
        report.clusters.iter().map(|(name, vote)| (name.clone(), cell(name, vote.standing))).collect()
    }
}

impl FleetStatus {
    /// The instances that the leader has found cut off from a cluster.
    pub fn cut_off_from(&self, cluster: &Arc<str>) -> Vec<&Arc<str>> {
        let found = self.instances.iter().filter(|instance| instance.cut_off_from.contains(cluster));
        found.map(|instance| &instance.name).collect()
    }

    /// Whether the instance that answers is one of them, so that its own probes say nothing about that cluster.
    pub fn is_cut_off(&self, cluster: &Arc<str>) -> bool {
        self.cut_off_from(cluster).contains(&&self.instance)
    }
}

impl ChainStatus {
    /// On a follower: takes in what only the leader knows.
    pub fn adopt(&mut self, verdict: &ChainVerdict) {
        if verdict.defers_failback {
            self.failback = None;
        }
        let Some(logs) = &mut self.one_log else { return };
        logs.switch_fault.clone_from(&verdict.switch_fault);
        for standby in &mut logs.standbys {
            standby.journal_error = verdict.journal_errors.get(&standby.cluster).cloned();
        }
        if let Some(protection) = &mut logs.synchronous {
            protection.adopt(verdict);
        }
    }
}

impl Status {
    /// Why clients should use other instances of the fleet, if they should.
    pub fn unready_in_fleet(&self) -> Option<String> {
        let FleetStatus { instance, lease, problem, conflict, instances, .. } = self.fleet.as_ref()?;
        if let Some(why) = conflict {
            return Some(format!("instance {instance} refuses clients: {why}"));
        }
        if matches!(lease, Lease::Expired | Lease::Fenced) {
            let why = problem.as_deref().unwrap_or("etcd has not answered in time");
            return Some(format!("instance {instance} has no lease, and may be behind its fleet: {why}"));
        }
        let is_active = |name| self.virtual_clusters.iter().any(|v| v.active.as_ref() == Some(name));
        let others = || instances.iter().filter(|other| other.name != *instance);
        let is_reached = |name| others().any(|other| other.clusters.get(name) == Some(&Standing::Quorum));
        let missed = self.clusters.iter().find(|c| !c.quorum && is_active(&c.name) && is_reached(&c.name))?;
        Some(format!("instance {instance} does not reach a quorum of {}, but others do", missed.name))
    }
}

#[cfg(test)]
mod tests;

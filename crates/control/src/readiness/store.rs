//! Whether a failover could be decided and stored: etcd, and the instances of a fleet.

use super::kinds::{AWAITED, CUT_OFF, DIFFERING, FAILED, FOUND_CUT_OFF, NO_ETCD, WEAK_ETCD};
use crate::state::EtcdReport;
use pointsman_core::{
    cluster::health::Standing,
    config::EtcdConfig,
    fleet::Lease,
    limits::READINESS_CLUSTER,
    observe::{readiness::Finding, status::FleetStatus},
};
use std::sync::Arc;
use tokio::time::timeout;

/// One round for etcd.
pub(crate) async fn run(etcd: Box<EtcdConfig>) -> Vec<Finding> {
    let Ok(EtcdReport { usable, faults, .. }) =
        timeout(2 * READINESS_CLUSTER, Box::pin(EtcdReport::ask(&etcd))).await
    else {
        return vec![FAILED.found(None, "the endpoints of etcd do not answer in time")];
    };
    let what = format!("{usable} of {} endpoints of etcd are usable", etcd.endpoints.len());
    let kind = if usable == 0 { NO_ETCD } else { WEAK_ETCD };
    Vec::from_iter(kind.naming(None, &what, faults))
}

/// The instances that the leader has found cut off from a cluster.
pub(super) fn cut_off(fleet: &FleetStatus, cluster: &Arc<str>) -> Option<Finding> {
    let what = format!("instances are cut off from {cluster}, which others reach");
    FOUND_CUT_OFF.naming(cluster, &what, fleet.cut_off_from(cluster))
}

pub(super) fn of_fleet(fleet: &FleetStatus, standby: &Arc<str>) -> Vec<Finding> {
    let awaited = fleet.failsafe.iter().flat_map(|of| &of.awaited);
    if let Some(finding) = AWAITED.naming(None, "the fleet waits for former instances", awaited) {
        return vec![finding];
    }
    if fleet.lease != Lease::Held || fleet.leader.is_none() {
        let why = fleet.problem.as_deref().unwrap_or("etcd has not named one in time");
        return vec![NO_ETCD.found(None, &format!("instance {} knows no leader: {why}", fleet.instance))];
    }
    let others =
        fleet.instances.iter().filter(|of| of.name != fleet.instance && !of.cut_off_from.contains(standby));
    // A cluster that nobody reaches has a finding of its own.
    let is_reached = fleet.instances.iter().any(|of| of.clusters.get(standby) == Some(&Standing::Quorum));
    let cut_off = others.filter(|of| is_reached && of.clusters.get(standby) != Some(&Standing::Quorum));
    let differing = fleet.instances.iter().filter(|of| !of.differs.is_empty());
    let found = [
        CUT_OFF.naming(
            standby,
            &format!("other instances reach no quorum of {standby}"),
            cut_off.map(|of| &of.name),
        ),
        DIFFERING.naming(
            None,
            "instances have another configuration than the leader",
            differing.map(|of| &of.name),
        ),
    ];
    found.into_iter().flatten().collect()
}

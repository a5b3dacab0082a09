//! With `replication: mirrormaker2`: whether the standbys get copies that clients can use, and how far these are behind.

use pointsman_control::{
    live::{Report, replication_lag},
    watch::replication::renamed,
};
use pointsman_core::config::{Config, Replication, VirtualClusterConfig};
use std::sync::Arc;

/// Compares each standby with the first cluster of its chain. Returns false if the replication renames topics.
pub(super) async fn lines(
    config: &Config,
    v: &VirtualClusterConfig,
    reports: &[(Arc<str>, Report)],
    out: &mut String,
) -> bool {
    let known = |name: &Arc<str>| {
        let (cluster, (_, report)) =
            config.clusters.iter().zip(reports).find(|(cluster, _)| cluster.name == *name)?;
        Some((cluster, report.topology.as_ref()?))
    };
    let mut good = true;
    for chain in v.chains().iter().filter(|_| v.replication == Replication::MirrorMaker2) {
        let Some(source) = chain.clusters.first().and_then(known) else { continue };
        for target in chain.clusters[1..].iter().filter_map(known) {
            let (from, to) = (&source.0.name, &target.0.name);
            let line = if let Some((topic, copy)) = renamed(source.1, target.1) {
                good = false;
                format!(
                    "{to} has {topic} as {copy}, where clients do not look; set replication.policy.class to \
                     org.apache.kafka.connect.mirror.IdentityReplicationPolicy, and delete the renamed topics"
                )
            } else {
                match replication_lag([source, target]).await {
                    Ok(lag) => format!("{to} lacks about {} records of {from}", lag.records),
                    Err(why) => format!("the lag of {to} is unknown: {why}"),
                }
            };
            *out += &format!("  virtual cluster {}: {line}\n", v.name);
        }
    }
    good
}

//! What a migration checks if one of its chains has a standby. A standby has the offsets of the active cluster, but may lack its last records.

use super::job::{Stop, refuse};
use pointsman_core::{
    config::refusals::MIGRATION_WITH_OTHER_OFFSETS,
    log::{
        ClusterId,
        migration::{Extent, Placements, holder_name},
    },
    snapshot::{Chain, ChainIndex, Migrated, VirtualCluster},
};
use std::sync::Arc;

/// The holder of a chain: a cluster that no other chain has, or else its name.
pub(super) fn name_of(of: &VirtualCluster, index: ChainIndex) -> Result<Arc<str>, Stop> {
    let chain = of.chain(index);
    let known = of.migrated().and_then(|all| Some(all.placements.name(all.cluster_of(index)?)));
    let mut names = known
        .into_iter()
        .chain(chain.clusters.iter().map(|cluster| cluster.name.clone()))
        .chain([holder_name(&chain.name)]);
    match names.find(|name| Migrated::chain_named(name, &of.chains) == Some(index)) {
        Some(name) => Ok(name),
        None => refuse(MIGRATION_WITH_OTHER_OFFSETS.after(format_args!("{} has a standby", list(chain)))),
    }
}

/// Fails until the standbys of the target end where it does. After a failover new records would otherwise get offsets before their span.
pub(super) fn check_caught_up(target: &Chain, topic: &str, extent: &Extent) -> Result<(), Stop> {
    if target.one_log.is_some() {
        return Ok(());
    }
    let active = target.active.as_ref().map(|term| &term.cluster.name);
    for standby in target.clusters.iter().filter(|cluster| Some(&cluster.name) != active) {
        for (index, offsets) in (0..).zip(&extent.partitions) {
            let (found, expected) = (standby.ends.end(topic, index).unwrap_or(0), offsets.end);
            if found != expected {
                return Err(Stop::Failed(format!(
                    "partition {index} ends at {found} on the standby {}, expected {expected}: let the replication catch up",
                    standby.name
                )));
            }
        }
    }
    Ok(())
}

/// A warning for each standby of the target that could not take a topic over. For [`check_caught_up`] it looks like an empty one.
///
/// That is no reason to refuse: a replication may create the topic only with its first records.
pub(super) fn warnings(
    target: &Chain,
    topic: &str,
    partitions: usize,
    is_up: impl Fn(&str) -> bool,
) -> Vec<String> {
    let (active, mut found) = (target.active.as_ref().map(|term| &term.cluster.name), Vec::new());
    for standby in target.clusters.iter().filter(|cluster| Some(&cluster.name) != active) {
        let name = &*standby.name;
        if !is_up(name) {
            found.push(format!(
                "the standby {name} is down, so the topic has no failover to it: bring it back"
            ));
        } else if (0..).take(partitions).any(|index| standby.ends.end(topic, index).is_none()) {
            found.push(format!(
                "the standby {name} lacks the topic or partitions of it, so it has no failover there: create and replicate them"
            ));
        }
    }
    found
}

/// Fails if a chain has switched since an attempt began. Producers may have written to another cluster than the one whose ends were read.
pub(super) fn check_no_switch(before: &Chain, now: Option<&Chain>) -> Result<(), Stop> {
    let since = |chain: &Chain| chain.active.as_ref().map(|term| term.since);
    if before.clusters.len() == 1 && now.is_some_and(|now| now.clusters.len() == 1)
        || since(before) == now.and_then(since)
    {
        return Ok(());
    }
    Err(Stop::Failed(format!("the chain {} has switched meanwhile", list(before))))
}

/// Refuses a former cluster that looks empty because it has never got the records of its spans.
pub(super) fn check_complete(
    placements: &Placements,
    (topic, cluster): (&str, ClusterId),
    (active, extent): (&str, &Extent),
) -> Result<(), Stop> {
    let logs = (0..).map_while(|index| placements.logs.get(topic, index));
    for (index, log) in logs.enumerate() {
        let found = extent.partitions.get(index).map_or(0, |offsets| offsets.end);
        if let Some(expected) = log.end_on(cluster).filter(|expected| found < *expected) {
            return refuse(format!(
                "partition {index} ends at {found} on {active}, expected {expected}: switch to a cluster that has the rest, or give it up with --force"
            ));
        }
    }
    Ok(())
}

fn list(chain: &Chain) -> String {
    let names: Vec<&str> = chain.clusters.iter().map(|cluster| &*cluster.name).collect();
    format!("[{}]", names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::{cluster::Cluster, snapshot::Term};

    /// The first cluster is active since this generation.
    fn chain(names: &[&str], since: Option<u64>) -> Chain {
        let cluster = |name: &&str| Arc::new(Cluster { name: (*name).into(), ..Cluster::default() });
        let clusters: Vec<_> = names.iter().map(cluster).collect();
        let active = since.map(|since| Term { cluster: clusters[0].clone(), since, ..Term::default() });
        Chain { clusters, active, ..Chain::default() }
    }

    #[test]
    fn a_cut_is_not_stored_after_a_switch_or_during_one() {
        let before = chain(&["a", "b"], Some(3));
        let passes = |since| check_no_switch(&before, Some(&chain(&["a", "b"], since))).is_ok();
        assert_eq!([Some(3), Some(4), None].map(passes), [true, false, false]);
    }

    #[test]
    fn a_standby_that_is_down_or_lacks_partitions_is_named() {
        let (target, topic) = (chain(&["a", "b"], Some(1)), Arc::<str>::from("orders"));
        target.clusters[1].ends.take_ends(std::iter::once((&topic, 0, 0)));
        let text = |partitions: usize, is_up: bool| warnings(&target, &topic, partitions, |_| is_up).concat();
        assert_eq!(text(1, true), "");
        assert!(text(2, true).starts_with("the standby b lacks the topic"));
        assert!(text(1, false).starts_with("the standby b is down"));
    }

    #[test]
    fn a_topic_returns_only_when_the_standby_has_its_former_records() {
        let (target, topic) = (chain(&["a", "b"], Some(1)), Arc::<str>::from("orders"));
        let extent = Extent { partitions: std::iter::once(0..5).collect(), ..Extent::default() };
        let passes = |end: i64| {
            target.clusters[1].ends.take_ends(std::iter::once((&topic, 0, end)));
            check_caught_up(&target, &topic, &extent).is_ok()
        };
        assert_eq!([4, 5, 6].map(passes), [false, true, false]);
    }
}

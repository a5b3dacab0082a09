//! The chains that hold migrated topics: which configurations can serve them, and the ids that the topics have after a switch.

use super::{chain::Chain, cluster::ClusterMonitor};
use crate::state::chain_id::ChainId;
use pointsman_core::{
    config::{ChainConfig, Positions, VirtualClusterConfig, refusals},
    log::{
        ClusterId,
        migration::{Placements, chain_named},
    },
};
use std::{collections::BTreeMap, sync::Arc};

/// Why the chains of a virtual cluster cannot serve its migrated topics.
pub(super) fn conflict(of: &VirtualClusterConfig, placements: &Placements) -> Option<String> {
    let chains: Vec<_> = of.chains().into_iter().map(|chain| chain.clusters).collect();
    let keeps_positions = of.replication.keeps_offsets() || of.positions == Positions::OneLog;
    if let Some(topic) = placements.needs_one_log().filter(|_| of.positions != Positions::OneLog) {
        return Some(format!(
            "positions: the log of the migrated topic {topic} lies on several clusters of a chain: keep positions: one_log"
        ));
    }
    let mut holder_of: BTreeMap<&str, ClusterId> = BTreeMap::new();
    for (topic, placement) in &placements.topics {
        for holder in placement.holders.keys() {
            let name = placements.name(*holder);
            let Some(chain) = chain_named(&name, &chains, keeps_positions).map(|at| &chains[at]) else {
                let needed = match keeps_positions {
                    true => format!("exactly one chain with cluster {name}"),
                    false => format!(
                        "a chain that consists of cluster {name} alone, or `replication: identical_offsets`, or `positions: one_log`"
                    ),
                };
                return Some(format!(
                    "the migrated topic {topic} needs {needed}: keep that chain until the topic has left it and `pointsman migrate \
                     retire` has succeeded (with --force, if the topic is deleted)"
                ));
            };
            if chain.len() > 1 && placement.copied.is_some() {
                return Some(
                    refusals::RENUMBERED_COPY
                        .after(format_args!("the migrated topic {topic} on {name} was copied")),
                );
            }
            for cluster in chain {
                if let Some(other) = holder_of.insert(cluster, *holder).filter(|other| other != holder) {
                    let fact = format!(
                        "{name} and {} hold different records of migrated topics",
                        placements.name(other)
                    );
                    return Some(refusals::MIGRATION_WITH_SHARED_CLUSTER.after(fact));
                }
            }
        }
    }
    None
}

/// What a chain was before a start or a reload.
#[derive(Default)]
pub(super) struct Before {
    pub(super) active: Option<Arc<str>>,
    /// The clusters that its one log knows; none: that log has not begun.
    pub(super) in_log: Vec<Arc<str>>,
}

/// Why one log cannot begin on a chain with migrated topics. It takes the offsets of the active cluster for those of their spans.
pub(super) fn misplaced(
    of: &VirtualClusterConfig,
    placements: &Placements,
    before: impl Fn(&ChainId, &ChainConfig) -> Option<Before>,
) -> Option<String> {
    if of.positions != Positions::OneLog {
        return None;
    }
    for (place, chain) in of.chains().iter().enumerate().filter(|(_, chain)| chain.clusters.len() > 1) {
        let id = if place == 0 { ChainId::home(&of.name) } else { ChainId::further(&of.name, &chain.name) };
        let Before { active, in_log } = before(&id, chain).unwrap_or_default();
        for (topic, placement) in &placements.topics {
            for holder in placement.holders.keys() {
                let (name, needed) = (placements.name(*holder), placements.id_read_on(placement, *holder));
                let fits =
                    if in_log.is_empty() { active.as_ref() == Some(&needed) } else { in_log.contains(&name) };
                if chain.clusters.contains(&name) && !fits {
                    return Some(format!(
                        "virtual cluster {}: the migrated topic {topic} is on {needed}, and one log of chain {} would begin on another \
                         cluster: keep the name of its chain, and make {needed} active before you change the configuration",
                        of.name, chain.name
                    ));
                }
            }
        }
    }
    None
}

/// The index of the chain that each cluster of the placements stands for, among those of its virtual cluster.
pub(super) fn places(placements: &Placements, own: &[&Chain]) -> BTreeMap<ClusterId, usize> {
    let chains: Vec<_> = own.iter().map(|chain| chain.clusters.clone()).collect();
    let keeps_positions = own.iter().all(|chain| chain.replication.keeps_offsets())
        || own.iter().any(|chain| chain.one_log.is_some());
    let all = placements.clusters.iter();
    all.filter_map(|(id, name)| Some((*id, chain_named(name, &chains, keeps_positions)?))).collect()
}

/// Notes the ids of migrated topics on clusters that have become active. Returns whether there were any.
pub(super) fn follow_switches(
    name: &Arc<str>,
    placements: &mut Arc<Placements>,
    chains: &[Chain],
    clusters: &[ClusterMonitor],
) -> bool {
    if placements.is_empty() {
        return false;
    }
    let own: Vec<&Chain> = chains.iter().filter(|chain| chain.is_of(name)).collect();
    let before = Arc::clone(placements);
    for (holder, at) in places(&before, &own) {
        let Some(active) = own[at].machine.active() else { continue };
        let Some(cluster) = clusters.iter().find(|cluster| cluster.config.name == *active) else { continue };
        let topology = cluster.shared.topology.load();
        for (topic, placement) in &before.topics {
            if placement.holders.contains_key(&holder)
                && before.id_read_on(placement, holder) != *active
                && let Some(found) = topology.topics.get(topic)
                && let Some(id) = found.real_id()
            {
                Arc::make_mut(placements).read_id(topic, &before.name(holder), active, id);
            }
        }
    }
    !Arc::ptr_eq(&before, placements)
}

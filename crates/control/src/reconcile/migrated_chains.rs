//! The chains that hold migrated topics: which configurations can serve them, and the ids that the topics have after a switch.

use super::{chain::Chain, cluster::ClusterMonitor};
use crate::state::chain_id::ChainId;
use pointsman_core::{
    config::{ChainConfig, Positions, Replication, VirtualClusterConfig, refusals},
    log::{
        ClusterId, Log,
        migration::{Placements, chain_named, is_of_chain, named_chain},
    },
};
use std::{collections::BTreeMap, sync::Arc};

/// Why the chains of a virtual cluster cannot serve its migrated topics.
pub(super) fn conflict(of: &VirtualClusterConfig, placements: &Placements) -> Option<String> {
    let chains = of.chains();
    let keeps_positions = of.replication.keeps_offsets() || of.positions == Positions::OneLog;
    if let Some(topic) = placements.needs_one_log().filter(|_| of.positions != Positions::OneLog) {
        return Some(format!(
            "positions: the log of the migrated topic {topic} lies on several clusters of a chain: keep positions: one_log"
        ));
    }
    let mut holder_of: BTreeMap<&str, ClusterId> = BTreeMap::new();
    for (topic, placement) in &placements.topics {
        let mut held = Vec::new();
        for holder in placement.holders.keys() {
            let name = placements.name(*holder);
            let Some(chain) = chain_named(&name, &chains, keeps_positions).map(|at| &chains[at]) else {
                let needed = match keeps_positions {
                    true if named_chain(&name).is_some() => format!("the {name}"),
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
            if chain.clusters.len() > 1 && placement.copied.is_some() {
                return Some(
                    refusals::RENUMBERED_COPY
                        .after(format_args!("the migrated topic {topic} on {name} was copied")),
                );
            }
            if let Some(other) = holder_of.insert(&chain.name, *holder).filter(|other| other != holder) {
                let other = placements.name(other);
                return Some(format!(
                    "{name} and {other} hold different records of migrated topics: keep them in different chains until `pointsman migrate retire` has succeeded"
                ));
            }
            if of.replication == Replication::MirrorMaker2
                && placement.has_fillers
                && *holder == placement.on
                && chain.clusters.len() > 1
            {
                return Some(refusals::COPY_WITH_MIRRORMAKER.after(format_args!("topic {topic} was copied")));
            }
            held.push((*holder, chain));
        }
        if let Some(why) =
            badly_shared(of, (placements, topic), &held).or_else(|| unmirrored(of, placements, topic))
        {
            return Some(why);
        }
    }
    None
}

/// Why the chains that hold a topic cannot have a common cluster.
fn badly_shared(
    of: &VirtualClusterConfig,
    (placements, topic): (&Placements, &str),
    held: &[(ClusterId, &ChainConfig)],
) -> Option<String> {
    let on = placements.topics.get(topic)?.on;
    let pairs = held.iter().flat_map(|one| held.iter().map(move |other| (one, other)));
    pairs.filter(|(one, other)| one.0 != other.0).find_map(|((holder, chain), (_, other))| {
        let mut shared = chain.clusters.iter().filter(|cluster| other.clusters.contains(cluster));
        if of.replication.is_external() {
            let fact = format!("cluster {} is in two chains of the migrated topic {topic}", shared.next()?);
            return Some(refusals::MIGRATION_WITH_SHARED_CLUSTER.after(fact));
        }
        // Only a migration hands a cluster over, because it holds produces and reads the ends.
        let cluster = shared.find(|cluster| {
            *holder == on && placements.owner(topic, cluster).is_some_and(|owner| owner != on)
        })?;
        Some(format!(
            "cluster {cluster} serves a former chain of the migrated topic {topic}: \
             run `pointsman migrate retire` before you add it to chain {}",
            chain.name
        ))
    })
}

/// Why MirrorMaker cannot begin to replicate a migrated topic.
fn unmirrored(of: &VirtualClusterConfig, placements: &Placements, topic: &str) -> Option<String> {
    let placement = placements.topics.get(topic).filter(|_| of.replication == Replication::MirrorMaker2)?;
    let is_spread = |log: &Log| {
        let has_records =
            |id: &ClusterId| log.spans().iter().any(|span| span.cluster == *id && span.has_records());
        placement.holders.keys().any(|holder| placement.clusters_of(*holder).filter(has_records).count() > 1)
    };
    placements.logs.of(topic)?.iter().any(is_spread).then(|| {
        format!(
            "replication: the migrated topic {topic} lies on several clusters of a chain, \
             and with mirrormaker2 only one is read: keep replication: none"
        )
    })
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
                let fits = if in_log.is_empty() {
                    active.as_ref() == Some(&needed)
                } else {
                    is_of_chain(&name, &chain.name, &in_log)
                };
                if is_of_chain(&name, &chain.name, &chain.clusters) && !fits {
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
    let chains: Vec<_> = own
        .iter()
        .map(|chain| ChainConfig { name: chain.name.clone(), clusters: chain.clusters.clone() })
        .collect();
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

//! The logs of migrated topics between their placements and the chains with `positions: one_log`: see `docs/decisions/0032-one-flat-log.md`.

use super::{chain::Chain, migrated_chains::places, virtual_cluster::VirtualCluster};
use pointsman_core::{Now, log::migration::Placements, routes::ChainIndex};
use std::{collections::BTreeSet, sync::Arc};

/// Gives the placements what switches have made of their logs, and the chains what jobs have. It precedes each snapshot and each switch of logs.
pub(super) fn exchange(virtual_clusters: &mut [VirtualCluster], chains: &mut [Chain], now: Now) {
    for of in virtual_clusters {
        // No switch waits for the disk, and none may change the logs that a job has read. Produces stay held until the placements are stored.
        if let Some(next) =
            of.next_placements.take_if(|next| !are_steady(&of.config.name, [&of.placements, next], chains))
        {
            of.set_placements(next, chains, now);
        }
        let own: Vec<&Chain> = chains.iter().filter(|chain| chain.is_of(&of.config.name)).collect();
        let (mut places, holders) = (places(&of.placements, &own), of.placements.holders());
        places.retain(|id, _| holders.contains(id));
        let holder = |index: usize| places.iter().find(|(_, at)| **at == index).map(|(id, _)| *id);
        for placements in std::iter::once(&mut of.placements).chain(&mut of.next_placements) {
            set_mode(placements, &own);
            own.iter().flat_map(|chain| &chain.one_log).for_each(|logs| logs.give_back(placements));
            for (index, chain) in own.iter().enumerate() {
                let Some(logs) = &chain.one_log else { continue };
                match own.iter().any(|other| chain.shares_cluster(other)) {
                    true => logs.serve_own_former(placements, holder(index), chain.wants_copies()),
                    false => logs.serve_former(placements, chain.wants_copies()),
                }
            }
        }
        let sharing: Vec<Vec<ChainIndex>> = own.iter().map(|chain| neighbours(chain, &own)).collect();
        let members = chains.iter_mut().filter(|chain| chain.is_of(&of.config.name));
        for (index, (chain, others)) in members.zip(sharing).enumerate() {
            if let Some(logs) = &mut chain.one_log {
                logs.set_neighbours(of.routes.as_ref(), ChainIndex(index), others);
                logs.copiers.former.clear();
                logs.borrow(&of.placements, holder(index));
                logs.end_departed_copies();
            }
        }
    }
}

/// The chains of a virtual cluster that have a common cluster with one of them.
fn neighbours(chain: &Chain, own: &[&Chain]) -> Vec<ChainIndex> {
    (0..own.len()).filter(|at| chain.shares_cluster(own[*at])).map(ChainIndex).collect()
}

/// Follows `positions`, and converts the placements of an older state.
fn set_mode(placements: &mut Arc<Placements>, own: &[&Chain]) {
    let has_one_log = own.iter().any(|chain| !chain.clusters.is_empty() && chain.one_log.is_some());
    if placements.is_empty() || placements.has_one_log == has_one_log {
        return;
    }
    let (places, holders) = (places(placements, own), placements.holders());
    let logs = holders.iter().filter_map(|id| Some((*id, own[*places.get(id)?].one_log.as_ref()?.saved())));
    match has_one_log {
        true => Arc::make_mut(placements).flatten(&logs.collect()),
        false => Arc::make_mut(placements).leave_one_log(),
    }
}

/// Whether no chain is changing the logs that differ between two placements, and all clusters are live on those that topics leave or enter.
pub(super) fn are_steady(name: &str, [before, after]: [&Placements; 2], chains: &[Chain]) -> bool {
    let own: Vec<&Chain> = chains.iter().filter(|chain| chain.is_of(name)).collect();
    let (places, involved) = (places(after, &own), involved(name, [before, after], chains));
    let edited = after.topics.iter().filter(|(topic, _)| before.logs.of(topic) != after.logs.of(topic));
    let edited = edited.filter_map(|(_, placement)| Some(own[*places.get(&placement.on)?]));
    let is_steady = |chain: &Chain| {
        chain.one_log.as_ref().is_none_or(|logs| {
            chain.machine.active().is_some_and(|active| logs.is_on(active))
                && !logs.is_switching()
                && !logs.has_changed_migrated()
        })
    };
    let involved = || involved.iter().map(|at| &chains[*at]);
    edited.chain(involved()).all(is_steady)
        && involved().all(|chain| chain.one_log.iter().all(|logs| logs.allows_cut(chain.is_replicated())))
}

/// The chains with one log that topics leave or enter between two placements, by their index among all `chains`.
pub(super) fn involved(name: &str, [before, after]: [&Placements; 2], chains: &[Chain]) -> BTreeSet<usize> {
    let (indexes, own): (Vec<usize>, Vec<&Chain>) =
        chains.iter().enumerate().filter(|(_, chain)| chain.is_of(name)).unzip();
    let places = places(after, &own);
    let moved = after
        .topics
        .iter()
        .filter(|(topic, of)| before.topics.get(*topic).is_none_or(|old| old.moves != of.moves));
    let holders = moved.flat_map(|(_, of)| [of.before, of.on]);
    let found = holders.filter_map(|holder| places.get(&holder).map(|at| indexes[*at]));
    found.filter(|at| chains[*at].one_log.is_some()).collect()
}

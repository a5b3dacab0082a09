//! The logs that migrated topics have on chains with `positions: one_log`: see `docs/decisions/0032-migration-with-one-log.md`.

use super::{chain::Chain, migrated_chains::places, virtual_cluster::VirtualCluster};
use pointsman_core::log::migration::Placements;
use std::collections::BTreeSet;

/// Makes the logs of all chains fit the placements. While new ones are being stored, both count: a crash may leave either.
pub(super) fn prepare(virtual_clusters: &[VirtualCluster], chains: &mut [Chain]) {
    for of in virtual_clusters {
        let own: Vec<&Chain> = chains.iter().filter(|chain| chain.is_of(&of.config.name)).collect();
        if own.iter().all(|chain| chain.one_log.is_none()) {
            continue;
        }
        let mut holders = Vec::new();
        for placements in std::iter::once(&of.placements).chain(&of.next_placements) {
            holders.extend(places(placements, &own).into_iter().map(|(id, at)| (at, &**placements, id)));
        }
        for (index, chain) in chains.iter_mut().filter(|chain| chain.is_of(&of.config.name)).enumerate() {
            if let Some(logs) = &mut chain.one_log {
                let here = holders.iter().filter(|(at, ..)| *at == index);
                logs.prepare_migrated(here.map(|(_, placements, id)| (*placements, *id)));
            }
        }
    }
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

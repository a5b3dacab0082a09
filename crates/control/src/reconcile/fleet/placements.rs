//! The stored placements of migrated topics, as an instance of a fleet adopts them.

use super::super::{
    chain::Chain, cluster::ClusterMonitor, membership::Fleet, migrated_chains::places, migration::conflict,
    virtual_cluster::VirtualCluster,
};
use crate::{clock::Clock, state::State};
use pointsman_core::{
    Now,
    config::{Config, Positions},
    fleet::View,
    log::migration::Placements,
};
use std::collections::BTreeSet;

impl Fleet {
    /// Sets barriers and placements to the stored ones.
    pub(in super::super) fn adopt_placements(
        &self,
        virtual_clusters: &mut [VirtualCluster],
        chains: &[Chain],
        clusters: &[ClusterMonitor],
        now: Now,
    ) {
        for of in virtual_clusters {
            let stored = self.state.virtual_clusters.get(&of.config.name).cloned().unwrap_or_default();
            of.barrier = stored.barrier;
            // Sessions tell placements apart by their address.
            if stored.migrated != of.placements {
                let before = of.placements.clone();
                of.set_placements(stored.migrated, chains, now);
                refresh_chains(of, &before, chains, clusters);
            }
        }
    }

    /// Ends the permit if the configuration cannot serve the stored routing or placements. The leader cannot compare the digests of an instance that
    /// reloads, joins or has no lease while it stores them.
    pub(in super::super) fn check_placements(&mut self, config: &Config) {
        let mut stored = self.state.virtual_clusters.iter();
        self.routing.conflict = self.routing_conflict();
        let found = self
            .routing
            .conflict
            .clone()
            .or_else(|| stored.find_map(|(name, of)| conflict(config, name, &of.migrated)));
        if let Some(why) = found.as_ref().filter(|_| found != self.migrations.conflict) {
            tracing::error!("{why}. Clients are refused: give this instance the configuration of the leader");
            self.permit.set(Now::ZERO, true, Clock::boot_time);
        }
        self.migrations.conflict = found;
    }
}

/// Fails if this instance would store placements in format 6 while another one cannot read that. One log converts them without a job.
///
/// Agreement on `positions` is not enough: an instance that lacks the virtual cluster reads the whole state too.
pub(in super::super) fn check_conversion(config: &Config, state: &State, view: &View) -> Result<(), String> {
    let converted =
        config.virtual_clusters.iter().filter(|of| of.positions == Positions::OneLog).find(|of| {
            let stored = state.virtual_clusters.get(&of.name);
            stored.is_some_and(|stored| !stored.migrated.is_empty() && !stored.migrated.has_one_log)
        });
    // An instance without a version is starting, like this one.
    let older =
        view.instances.iter().find(|(_, report)| !report.version.is_empty() && !report.serves_all_migrations);
    let Some((of, (instance, _))) = converted.zip(older) else { return Ok(()) };
    Err(format!(
        "virtual cluster {}: instance {instance} cannot read a state with migrated topics and one log: upgrade all instances first",
        of.name
    ))
}

/// Asks all clusters of the chains that topics have left or entered: only the leader's job has seen their ids and offsets. Standbys count too,
/// because this instance may have to decide the next switch.
fn refresh_chains(of: &VirtualCluster, before: &Placements, chains: &[Chain], clusters: &[ClusterMonitor]) {
    let own: Vec<&Chain> = chains.iter().filter(|chain| chain.is_of(&of.config.name)).collect();
    let after = &of.placements;
    let has_moved = |topic: &str, moves| before.topics.get(topic).is_none_or(|old| old.moves != moves);
    for (holder, at) in places(after, &own) {
        let held = after.topics.iter().filter(|(_, placement)| placement.holders.contains_key(&holder));
        let moved: Vec<&str> =
            held.filter(|(topic, placement)| has_moved(topic, placement.moves)).map(|of| &**of.0).collect();
        if moved.is_empty() {
            continue;
        }
        // What this instance has seen on a chain that held no span may be a former topic of the same name.
        let new: BTreeSet<&str> =
            moved.into_iter().filter(|topic| !before.holds(topic, &after.name(holder))).collect();
        for cluster in clusters.iter().filter(|cluster| own[at].clusters.contains(&cluster.config.name)) {
            for topic in new.iter().filter(|topic| after.topics[**topic].on == holder) {
                of.topic_ids.forget_real(&cluster.config.name, topic);
            }
            cluster.shared.ends.retain(|topic| !new.contains(topic));
            cluster.refresher.refresh();
            drop(cluster.poller.asker().poll());
        }
    }
}

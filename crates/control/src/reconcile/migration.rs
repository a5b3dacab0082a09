//! Migrated topics in the reconcile loop: the configurations that can serve them, and their upkeep between jobs.

use super::{
    chain::Chain,
    chain_logs::ChainLogs,
    cluster::ClusterMonitor,
    context::Local,
    migrated_chains::{self, Before},
    virtual_cluster::VirtualCluster,
};
use crate::{
    clock::Clock,
    state::{State, chain_id::ChainId},
};
use pointsman_core::{
    Now,
    cluster::topology::Topic,
    config::{ChainConfig, Config, OnStateLoss, refusals},
    log::migration::Placements,
};
use std::sync::Arc;

impl VirtualCluster {
    /// Drops the spans of retired topics that were deleted and created again. Sessions refuse such a topic until then.
    ///
    /// Lets copies serve whose time has come. That need not be stored first, because a process that starts does the same.
    /// Returns whether the placements have changed.
    pub(super) fn check_placements(
        &mut self,
        chains: &[Chain],
        clusters: &[ClusterMonitor],
        now: Now,
    ) -> bool {
        let mut has_changed = false;
        let own = chains.iter().filter(|chain| chain.is_of(&self.config.name));
        if own.flat_map(|chain| &chain.one_log).any(ChainLogs::is_switching) {
            // The logs of that switch would replace what is changed here.
            return false;
        }
        if let Some(next) = self.placements.with_due_copies(Clock::unix_ms()) {
            tracing::info!(
                virtual_cluster = &*self.config.name,
                "readers of a migrated topic now get its copy"
            );
            self.set_placements(Arc::new(next), chains, now);
            has_changed = true;
        }
        has_changed |=
            migrated_chains::follow_switches(&self.config.name, &mut self.placements, chains, clusters);
        let before = self.placements.clone();
        for (topic, placement) in before.topics.iter().filter(|(_, placement)| placement.holders.len() == 1) {
            let name = before.id_read_on(placement, placement.on);
            let cluster = clusters.iter().find(|cluster| cluster.config.name == name);
            let id = cluster.and_then(|of| Topic::real_id(of.shared.topology.load().topics.get(topic)?));
            if let Some(id) = id.filter(|id| placement.is_replaced(placement.on, *id)) {
                Arc::make_mut(&mut self.placements).restart(topic, id);
                has_changed = true;
            }
        }
        has_changed
    }
}

/// A line for each virtual cluster whose migrated topics a new configuration could not serve.
pub(super) fn stranded_migrations(local: &Local<'_>, new: &Config) -> Vec<String> {
    let before = |id: &ChainId, _: &ChainConfig| {
        let chain = &local.chains[local.find(id)?];
        let has_log = chain.one_log.as_ref().is_some_and(|logs| logs.clusters().is_some());
        let in_log = if has_log { chain.clusters.clone() } else { Vec::new() };
        Some(Before { active: chain.machine.active().cloned(), in_log })
    };
    let all = local.virtual_clusters.iter();
    all.filter_map(|of| {
        let (name, placements) = (&of.config.name, of.next_placements.as_ref().unwrap_or(&of.placements));
        let config = new.virtual_clusters.iter().find(|v| v.name == *name)?;
        conflict(new, name, placements).or_else(|| migrated_chains::misplaced(config, placements, before))
    })
    .collect()
}

/// Fails if a configuration cannot serve the migrated topics of the stored state.
pub(super) fn check_start(config: &Config, state: Option<&State>) -> Result<(), String> {
    let config = &super::unrouted::completed(config, state);
    let mut stored = state.into_iter().flat_map(|state| &state.virtual_clusters);
    // The leader may have all confirmations already.
    if config.fleet().is_some_and(|fleet| fleet.on_state_loss == OnStateLoss::Serve)
        && stored.clone().any(|(_, of)| of.barrier.is_some())
    {
        return Err(refusals::SERVING_WITHOUT_STATE.after("the fleet is migrating topics"));
    }
    let before = |id: &ChainId, chain: &ChainConfig| {
        let saved = state?.chain(id, &chain.name, &chain.clusters)?;
        let begun = saved.one_log.iter().filter(|logs| logs.clusters.is_some());
        let in_log = begun.flat_map(|logs| logs.ids.keys().cloned()).collect();
        Some(Before { active: saved.failover.active.clone(), in_log })
    };
    let found = stored.find_map(|(name, of)| {
        let new = config.virtual_clusters.iter().find(|v| v.name == *name)?;
        conflict(config, name, &of.migrated).or_else(|| migrated_chains::misplaced(new, &of.migrated, before))
    });
    found.map_or(Ok(()), Err)
}

pub(super) fn conflict(config: &Config, name: &str, placements: &Placements) -> Option<String> {
    let of = config.virtual_clusters.iter().find(|v| *v.name == *name).filter(|_| !placements.is_empty())?;
    if let Some(refusal) = config.migration_refusal(of) {
        return Some(refusal.after(format_args!("virtual cluster {name} has migrated topics")));
    }
    let copied = placements.topics.keys().find(|topic| placements.copied(topic).is_some());
    if let Some(topic) = copied.filter(|_| config.fleet().is_some()) {
        return Some(
            refusals::RENUMBERED_COPY
                .after(format_args!("virtual cluster {name} has the copied topic {topic}")),
        );
    }
    migrated_chains::conflict(of, placements).map(|why| format!("virtual cluster {name}: {why}"))
}

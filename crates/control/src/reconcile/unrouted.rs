//! Chains without a route. A migration adds one for a target that is in no chain, and it then starts like one that a reload adds.
//!
//! Producer ids and barriers know a chain by its place. So a fleet adds chains only in the order of the stored state, also on its leader.

use super::{
    chain::Chain,
    context::Local,
    membership::{Fleet, others},
    publish,
};
use crate::state::{ChainState, State, chain_id::ChainId};
use pointsman_core::{
    cluster::{api_versions::ApiVersions, health::Standing},
    config::Config,
    failover::Saved,
    snapshot,
};
use std::sync::Arc;

/// A configuration with the chains that a state has added.
pub(super) fn completed(config: &Config, state: Option<&State>) -> Config {
    config.with_unrouted(state.into_iter().flat_map(State::unrouted))
}

/// `None`: the cluster is not up.
pub(super) fn with_further_chain(
    local: &Local<'_>,
    name: &str,
    cluster: &Arc<str>,
    ours: &ApiVersions,
) -> Option<Arc<snapshot::VirtualCluster>> {
    let of = local.virtual_clusters.iter().find(|of| *of.config.name == *name);
    let monitor = local.clusters.iter().find(|known| known.config.name == *cluster);
    let is_up = monitor.is_some_and(|known| known.health.verdict().standing == Standing::Quorum);
    let of = of.filter(|_| is_up)?;
    let failover = Saved { active: Some(cluster.clone()), since: 1, ..Saved::default() };
    let (state, now) = (ChainState { failover, ..ChainState::default() }, local.now());
    let added =
        Chain::new(&of.config, vec![cluster.clone()], Some(&state), ChainId::further(name, cluster), now);
    let chains: Vec<&Chain> = local.chains.iter().filter(|chain| chain.is_of(name)).chain([&added]).collect();
    Some(Arc::new(publish::virtual_cluster(local.decisions.generation, of, &chains, local.clusters, ours)))
}

/// Fails while an instance of the fleet could not read a state with such a chain.
pub(super) fn check_releases(fleet: Option<&Fleet>) -> Result<(), String> {
    others(fleet).find(|(_, report)| !report.serves_all_migrations).map_or(Ok(()), |(name, _)| {
        Err(format!("instance {name} needs a route to the target: upgrade it, or add a route"))
    })
}

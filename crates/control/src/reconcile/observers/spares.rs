//! How many spare connections each cluster needs: as many as clients would open if their chain switched to it.

use super::super::{chain::Chain, context::Local};
use crate::watch::spares::Wanted;
use pointsman_core::{cluster::health::BrokerState, limits::SPARE_CONNECTIONS};

pub(in super::super) fn want_spares(local: &Local<'_>) {
    for cluster in local.clusters {
        let (name, access) = (&cluster.config.name, &cluster.config.access);
        if access.tls.is_none() && access.sasl.is_none() {
            cluster.spares.want(Wanted::default());
            continue;
        }
        let is_standby = |chain: &&Chain| {
            chain.clusters.contains(name) && chain.machine.active().is_some_and(|active| active != name)
        };
        let clients = local.chains.iter().filter(is_standby).map(|chain| users_of_spares(local, chain)).sum();
        let healthy =
            cluster.health.brokers().filter(|b| b.node.is_some() && b.state == BrokerState::Healthy);
        let limit = access.spare_connections.unwrap_or(SPARE_CONNECTIONS) as usize;
        cluster.spares.want(Wanted::new(healthy.map(|broker| broker.address).collect(), clients, limit));
    }
}

/// The client connections for which Pointsman logs in to the clusters of a chain.
fn users_of_spares(local: &Local<'_>, chain: &Chain) -> usize {
    let Some(config) = local.config.virtual_clusters.iter().find(|v| chain.is_of(&v.name)) else {
        return 0;
    };
    if config.mode.passthrough().is_some() || config.security.sasl.as_ref().is_some_and(|sasl| sasl.forward) {
        return 0;
    }
    let metrics = local.around.metrics.iter().find(|(name, _)| *name == config.name);
    metrics.map_or(0, |(_, metrics)| usize::try_from(metrics.connections.value()).unwrap_or(0))
}

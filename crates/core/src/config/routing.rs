//! The routing of a virtual cluster: its chains, routes and zones, apart from the rest of its configuration.
//!
//! A fleet stores it, and each instance puts it in the place of what its own file says. It has no addresses, because those can differ by instance.

use super::{
    ClusterConfig, Config, Positions, Replication, RouteConfig, VirtualClusterConfig,
    renaming::{renamed, split_cluster_name},
};
use crate::routes::{TopicPattern, zones::Zone};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use uuid::Uuid;

/// `failover.catch_up` of a chain that is still copied, although the file has no replication any more.
const CATCH_UP: Duration = Duration::from_secs(5);

/// Which clusters serve which topics for which clients. Its JSON is stored data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routing {
    chain: Vec<Arc<str>>,
    routes: Vec<RouteConfig>,
    zones: Vec<ZoneRules>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ZoneRules {
    name: Arc<str>,
    networks: Vec<String>,
    groups: Vec<TopicPattern>,
    client_ids: Vec<TopicPattern>,
}

impl Routing {
    /// That of a virtual cluster, without the chains that migrations have added.
    pub fn of(config: &VirtualClusterConfig) -> Self {
        let zones = config.traffic.zones.0.iter().map(|zone| ZoneRules {
            name: zone.name.clone(),
            networks: zone.networks.iter().map(ToString::to_string).collect(),
            groups: zone.groups.clone(),
            client_ids: zone.client_ids.clone(),
        });
        Self { chain: config.chain.clone(), routes: config.routes.clone(), zones: zones.collect() }
    }

    /// A digest of all of it.
    pub fn digest(&self) -> Arc<str> {
        digest(&json!(self))
    }

    /// A digest of what chooses the chain of a request, and the names there. It leaves out the clusters of each chain, because switches choose those.
    pub fn shape(&self) -> Arc<str> {
        let renaming = |clusters: &[Arc<str>]| json!(clusters.first().map(|name| split_cluster_name(name).1));
        let routes = self.routes.iter().map(|route| {
            let chains = route.chains().map(|(zone, chain)| {
                json!([
                    zone,
                    (chain.clusters != self.chain).then_some(&chain.name),
                    renaming(&chain.clusters)
                ])
            });
            json!([route.topics, route.groups, route.transactions, chains.collect::<Value>()])
        });
        let zones = self.routes.iter().any(|route| !route.zones.is_empty()).then_some(&self.zones);
        digest(&json!([routes.collect::<Value>(), zones]))
    }

    /// A virtual cluster with this routing. Its zones keep their `advertise`.
    pub fn applied_to(&self, config: &VirtualClusterConfig) -> VirtualClusterConfig {
        let own = &config.traffic.zones;
        let zones = self.zones.iter().map(|zone| Zone {
            name: zone.name.clone(),
            networks: zone.networks.iter().filter_map(|network| network.parse().ok()).collect(),
            advertise: own.named(&zone.name).and_then(|at| own.0[at].advertise.clone()),
            groups: zone.groups.clone(),
            client_ids: zone.client_ids.clone(),
        });
        let mut new =
            VirtualClusterConfig { chain: self.chain.clone(), routes: self.routes.clone(), ..config.clone() };
        new.traffic.zones.0 = zones.collect();
        if new.has_copier() && !config.has_copier() {
            new.failover.catch_up = CATCH_UP;
        }
        new
    }

    fn chains_mut(&mut self) -> impl Iterator<Item = &mut Vec<Arc<str>>> {
        let routed = self
            .routes
            .iter_mut()
            .flat_map(|route| route.zones.iter_mut().map(|(_, chain)| chain).chain([&mut route.chain]));
        routed.map(|chain| &mut chain.clusters).chain([&mut self.chain])
    }
}

impl Config {
    /// Gives the virtual cluster with this index another routing. Clusters that the configuration lacks are taken from `spare`, or else left out
    /// of their chains. Returns those that are left out.
    ///
    /// # Errors
    /// What the routing needs of the configuration. Nothing has changed then.
    pub fn set_routing(
        &mut self,
        at: usize,
        routing: &Routing,
        spare: &[ClusterConfig],
    ) -> Result<Vec<Arc<str>>, String> {
        let own = &self.virtual_clusters[at];
        if own.mode.passthrough().is_some() && !routing.routes.is_empty() {
            return Err("`mode: kafka`".into());
        }
        let is_copied =
            routing.routes.iter().any(|route| route.replication.is_some_and(|of| of != Replication::None));
        if is_copied && (own.positions != Positions::OneLog || own.replication.is_external()) {
            return Err("`positions: one_log`, and no replication by another program".into());
        }
        let (mut added, mut missing) = (Vec::new(), Vec::new());
        for name in routing.applied_to(own).clusters() {
            let is_same = |of: &&ClusterConfig| split_cluster_name(&of.name).0 == split_cluster_name(&name).0;
            match self.clusters.iter().chain(spare).find(is_same) {
                _ if self.clusters.iter().any(|known| known.name == name) => {}
                Some(cluster) => added.push(renamed(cluster, &name)),
                None => missing.push(name),
            }
        }
        let mut usable = routing.clone();
        usable.chains_mut().for_each(|clusters| clusters.retain(|name| !missing.contains(name)));
        if usable.chains_mut().any(|clusters| clusters.is_empty()) || usable.shape() != routing.shape() {
            return Err(format!("the cluster {}", missing.join(" and ")));
        }
        self.virtual_clusters[at] = usable.applied_to(own);
        self.clusters.extend(added);
        Ok(missing)
    }
}

fn digest(value: &Value) -> Arc<str> {
    Uuid::new_v5(&Uuid::NAMESPACE_OID, value.to_string().as_bytes()).simple().to_string().into()
}

//! What a configuration means for migrations: which virtual clusters can migrate, and the chains that migrations add to them.

use super::{
    Config, FleetConfig, OnStateLoss, Positions, StateConfig, VirtualClusterConfig,
    renaming::{conflict, renamed, split_cluster_name},
};
use crate::config::refusals::{self, Refusal};
use std::{collections::BTreeSet, sync::Arc};

impl Config {
    /// `None`: this is a single instance.
    pub fn fleet(&self) -> Option<&FleetConfig> {
        let StateConfig::Etcd(etcd) = &self.state else { return None };
        etcd.fleet.as_ref()
    }

    /// Why a virtual cluster cannot have migrated topics.
    pub fn migration_refusal(&self, of: &VirtualClusterConfig) -> Option<&'static Refusal> {
        let fleet = self.fleet();
        let rows = [
            (of.mode.passthrough().is_some(), &refusals::PASSTHROUGH),
            (self.state == StateConfig::None, &refusals::SERVING_WITHOUT_STATE),
            (
                fleet.is_some_and(|of| of.on_state_loss == OnStateLoss::Serve),
                &refusals::SERVING_WITHOUT_STATE,
            ),
        ];
        rows.into_iter().find_map(|(applies, refusal)| applies.then_some(refusal))
    }

    /// Whether a virtual cluster is a mesh, or a migration could make it one.
    pub fn may_migrate(&self, of: &VirtualClusterConfig) -> bool {
        let keeps_positions = of.replication.keeps_offsets() || of.positions == Positions::OneLog;
        let has_target = self.clusters.iter().any(|cluster| !of.chain.contains(&cluster.name));
        // Brokers that judge logins serve a migration only if Pointsman has a user there.
        let lacks_login = of.security.sasl.as_ref().is_some_and(|sasl| sasl.forward)
            && self.clusters.iter().all(|cluster| !of.uses(&cluster.name) || cluster.access.sasl.is_none());
        self.migration_refusal(of).is_none()
            && !lacks_login
            && (!of.routes.is_empty() || has_target && (of.chain.len() == 1 || keeps_positions))
    }

    /// This configuration with the chains that migrations have added, each named by its virtual cluster and its cluster. Those are left out
    /// that it has already, or cannot have any more.
    #[must_use]
    pub fn with_unrouted<'a>(&self, chains: impl IntoIterator<Item = (&'a str, &'a Arc<str>)>) -> Self {
        let mut config = self.clone();
        chains.into_iter().for_each(|(name, cluster)| drop(config.add_unrouted(name, cluster)));
        config
    }

    /// Gives a virtual cluster a further chain of one cluster, which may be a renamed one.
    ///
    /// # Errors
    /// Why it cannot have that chain. Nothing has changed then.
    pub fn add_unrouted(&mut self, virtual_cluster: &str, name: &Arc<str>) -> Result<(), String> {
        let at = self.virtual_clusters.iter().position(|of| *of.name == *virtual_cluster);
        let at = at.ok_or_else(|| format!("there is no virtual cluster {virtual_cluster:?}"))?;
        if let Some(refusal) = self.migration_refusal(&self.virtual_clusters[at]) {
            return Err(refusal.to_string());
        }
        let (chains, original) = (self.virtual_clusters[at].chains(), split_cluster_name(name).0);
        if let Some(chain) = chains.iter().find(|chain| chain.name == *name || chain.clusters.contains(name))
        {
            return Err(format!("cluster {name} is in the chain {}: name that chain", chain.name));
        }
        let Some(cluster) = self.clusters.iter().find(|of| split_cluster_name(&of.name).0 == original) else {
            let clusters = self.clusters.iter().map(|of| split_cluster_name(&of.name).0);
            let known: BTreeSet<&str> = chains.iter().map(|chain| &*chain.name).chain(clusters).collect();
            return Err(format!(
                "there is no chain or cluster {original:?}: name one of {}",
                Vec::from_iter(known).join(", ")
            ));
        };
        for of in &self.virtual_clusters {
            let is_own = *of.name == *virtual_cluster;
            if let Some(why) = of.clusters().iter().find_map(|other| conflict(other, name, is_own)) {
                return Err(format!("{why}: name a chain, or another cluster"));
            }
        }
        if self.clusters.iter().all(|known| known.name != *name) {
            self.clusters.push(renamed(cluster, name));
        }
        self.virtual_clusters[at].unrouted.push(name.clone());
        Ok(())
    }

    /// The chains that migrations have added, as [`Self::with_unrouted`] takes them.
    pub fn unrouted(&self) -> impl Iterator<Item = (&str, &Arc<str>)> {
        self.virtual_clusters.iter().flat_map(|of| of.unrouted.iter().map(|cluster| (&*of.name, cluster)))
    }
}

//! A new configuration: applied as a whole, or refused with the changes that need a restart.

use super::{
    super::{
        chain::Chain,
        cluster::ClusterMonitor,
        command::stranded_clean_copies,
        migration::stranded_migrations,
        one_log::{dropped_logs, following::toggled_logs},
        replication::toggled_copiers,
        reroutes::reroutes,
        unrouted::{check_releases, with_further_chain},
    },
    Reconciler,
};
use crate::{handle::Applied, state::chain_id::ChainId};
use pointsman_core::{
    Now,
    config::{Config, VirtualClusterConfig, plan::plan},
    snapshot,
};
use std::{collections::BTreeMap, sync::Arc};

impl Reconciler {
    pub(in super::super) fn configure(&mut self, file: &Config) -> Applied {
        let unchecked = self.fleet.as_ref().map(|fleet| fleet.unchecked_part(&self.local(), file));
        let new = unchecked.as_ref().unwrap_or(file).with_unrouted(self.config.unrouted());
        let plan = plan(&self.config, &new);
        let mut refused = plan.refused();
        refused.extend(reroutes(&self.local(), &new));
        refused.extend(dropped_logs(&self.local(), &new));
        refused.extend(toggled_logs(&self.local(), self.fleet.as_deref(), &new));
        refused.extend(toggled_copiers(&self.local(), &new));
        refused.extend(stranded_migrations(&self.local(), &new));
        refused.extend(stranded_clean_copies(&self.local(), &new));
        if !refused.is_empty() {
            return Applied::Refused(refused);
        }
        let mut words = plan.words();
        if self.fleet.is_some() {
            words.extend(self.reload_in_fleet(file));
        } else if !plan.is_empty() {
            self.config = new;
            self.apply_config();
            self.publish_config();
        }
        for change in &words {
            tracing::info!("configuration: {change}");
        }
        Applied::Changed(words)
    }

    /// Applies a reloaded file except for its routing. Returns a line for each routing that waits, or no longer does.
    fn reload_in_fleet(&mut self, file: &Config) -> Vec<String> {
        let Some(fleet) = &mut self.fleet else { return Vec::new() };
        let waited = fleet.routing.of.iter().filter(|(_, of)| of.is_pending());
        let mut lines: BTreeMap<_, _> =
            waited.map(|(name, _)| (name.clone(), "the file has the routing in force".to_owned())).collect();
        let is_new = fleet.routing.file != *file;
        fleet.routing.set_file(file);
        if is_new {
            self.apply_routing();
            self.publish_config();
        }
        if let Some(fleet) = &self.fleet {
            let pending = fleet.routing.pending(&fleet.member, &fleet.digests);
            lines.extend(pending.into_iter().map(|of| (of.virtual_cluster, of.message)));
        }
        lines.iter().map(|(name, line)| format!("virtual cluster {name}: {line}")).collect()
    }

    fn publish_config(&mut self) {
        if self.follows() {
            // A chain may have got the active cluster only now.
            self.adopt_decisions();
        }
        self.publish_next();
        self.save();
    }

    /// Makes clusters and chains fit the configuration.
    pub(super) fn apply_config(&mut self) {
        crate::traffic::configure(&self.config, &self.around.metrics);
        self.update_clusters();
        self.update_uses();
        self.configurations += 1;
        self.update_virtual_clusters();
        self.drop_clusters();
        self.fleet.iter_mut().for_each(|fleet| fleet.note_reload(&self.config));
    }

    /// Starts new clusters and updates known ones. Removed clusters stay until no chain names them.
    fn update_clusters(&mut self) {
        for config in self.config.clusters.clone() {
            match self.clusters.iter_mut().find(|c| c.config.name == config.name) {
                Some(known) => known.configure(&config),
                None => {
                    self.clusters.push(ClusterMonitor::new(config, None, &self.around, self.events.clone()));
                }
            }
        }
    }

    fn update_virtual_clusters(&mut self) {
        let now = self.around.clock.now();
        for config in self.config.virtual_clusters.clone() {
            self.update_chains(&config, now);
            // A new virtual cluster needs a restart, so all of them are known.
            if let Some(known) = self.virtual_clusters.iter_mut().find(|v| v.config.name == config.name) {
                known.config = config;
                known.set_routes(&self.chains);
            }
        }
        let order = |name: &str| self.config.virtual_clusters.iter().position(|v| *v.name == *name);
        self.virtual_clusters.sort_by_key(|v| order(&v.config.name));
    }

    /// Starts new chains and updates known ones. A chain that no route leads to any more stays, without clusters, because requests in
    /// flight know chains by their place.
    fn update_chains(&mut self, config: &VirtualClusterConfig, now: Now) {
        let chains = config.chains();
        for chain in &chains[1..] {
            let id = ChainId::further(&config.name, &chain.name);
            if self.find(&id).is_none() {
                let stored = self.fleet.as_ref().and_then(|fleet| fleet.state.chains.get(&id));
                let mut chain = Chain::new(config, chain.clusters.clone(), stored, id, now);
                self.fleet.iter_mut().for_each(|fleet| fleet.add_chain(&mut chain, now));
                self.chains.push(chain);
            }
        }
        for at in 0..self.chains.len() {
            if self.chains[at].is_of(&config.name) {
                self.drive(at, |chain, cx| chain.on_config(cx, config, &chains, now));
            }
        }
    }

    fn drop_clusters(&mut self) {
        let order = |name: &str| self.config.clusters.iter().position(|c| *c.name == *name);
        self.clusters.retain(|c| order(&c.config.name).is_some());
        self.clusters.sort_by_key(|c| order(&c.config.name));
    }

    /// A virtual cluster as it would be with a further chain, which is its last one. Clients notice nothing. `None`: the cluster is not up.
    pub(in super::super) fn preview_chain(
        &mut self,
        name: &str,
        cluster: &Arc<str>,
    ) -> Result<Option<Arc<snapshot::VirtualCluster>>, String> {
        let mut config = self.config.clone();
        config.add_unrouted(name, cluster)?;
        check_releases(self.fleet.as_deref())?;
        if config.clusters != self.config.clusters {
            // Nothing has watched the cluster under this prefix.
            self.config.clusters = config.clusters;
            self.apply_config();
            self.publish_next();
        }
        Ok(with_further_chain(&self.local(), name, cluster, &self.ours))
    }

    /// Decides to add a chain. Later snapshots have it, unless this instance does not lead until it is stored.
    pub(in super::super) fn propose_chain(&mut self, name: &str, cluster: Arc<str>) -> Result<(), String> {
        self.config.clone().add_unrouted(name, &cluster)?;
        check_releases(self.fleet.as_deref())?;
        if self.follows() {
            return Ok(());
        }
        if let Some(of) = self.virtual_clusters.iter_mut().find(|of| *of.config.name == *name) {
            of.proposed_chain = Some(cluster);
        }
        self.start_unrouted();
        self.publish_next();
        self.save();
        Ok(())
    }

    /// Starts the chains that are decided: in a fleet the stored ones. Returns whether there were any.
    pub(super) fn start_unrouted(&mut self) -> bool {
        let proposed = self
            .virtual_clusters
            .iter()
            .filter_map(|of| Some((&*of.config.name, of.proposed_chain.as_ref()?)));
        let mut decided: Vec<_> = match &self.fleet {
            Some(fleet) => fleet.state.unrouted().collect(),
            None => proposed.collect(),
        };
        decided.retain(|chain| self.config.unrouted().all(|known| known != *chain));
        if decided.is_empty() {
            return false;
        }
        let config = self.config.with_unrouted(decided);
        if config == self.config {
            return false;
        }
        self.config = config;
        self.apply_config();
        for of in &mut self.virtual_clusters {
            of.proposed_chain.take_if(|cluster| of.config.uses(cluster));
        }
        true
    }
}

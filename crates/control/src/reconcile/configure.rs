//! A new configuration: applied as a whole, or refused with the changes that need a restart.

use super::{chain::Chain, cluster::ClusterMonitor, reconciler::Reconciler};
use crate::{handle::Applied, state::chain_id::ChainId};
use pointsman_core::{
    Now,
    config::{Config, VirtualClusterConfig, plan::plan},
};

impl Reconciler {
    pub(super) fn configure(&mut self, file: &Config) -> Applied {
        let new = self.unchecked_part(file).with_unrouted(self.config.unrouted());
        let plan = plan(&self.config, &new);
        let mut refused = plan.refused();
        refused.extend(self.reroutes(&new));
        refused.extend(self.dropped_logs(&new));
        refused.extend(self.toggled_logs(&new));
        refused.extend(self.toggled_copiers(&new));
        refused.extend(self.stranded_migrations(&new));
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

    pub(super) fn publish_config(&mut self) {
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
        self.checks = Default::default();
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
            if !self.chains[at].is_of(&config.name) {
                continue;
            }
            let clusters = match self.chains[at].id.own_name() {
                None => config.chain.clone(),
                Some(name) => {
                    let chain = chains.iter().find(|chain| *chain.name == *name);
                    chain.map(|chain| chain.clusters.clone()).unwrap_or_default()
                }
            };
            if self.chains[at].configure(config, clusters.clone(), now) {
                let rules = self.chains[at].rules.clone();
                // A follower of a fleet takes no steps.
                self.chains[at].machine.set_rules(clusters.clone(), rules.clone());
                self.step_with(at, |machine, moment| machine.configure(clusters, rules, moment));
                self.configure_slots(at);
                self.step_standings(at);
            }
            self.note_term(at);
        }
    }

    fn drop_clusters(&mut self) {
        let order = |name: &str| self.config.clusters.iter().position(|c| *c.name == *name);
        self.clusters.retain(|c| order(&c.config.name).is_some());
        self.clusters.sort_by_key(|c| order(&c.config.name));
    }
}

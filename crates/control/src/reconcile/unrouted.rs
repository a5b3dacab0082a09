//! Chains without a route. A migration adds one for a target that is in no chain, and it then starts like one that a reload adds.
//!
//! Producer ids and barriers know a chain by its place. So a fleet adds chains only in the order of the stored state, also on its leader.

use super::{chain::Chain, publish, reconciler::Reconciler};
use crate::state::{ChainState, State, chain_id::ChainId};
use pointsman_core::{cluster::health::Standing, config::Config, failover::Saved, snapshot};
use std::sync::Arc;

/// A configuration with the chains that a state has added.
pub(super) fn completed(config: &Config, state: Option<&State>) -> Config {
    config.with_unrouted(state.into_iter().flat_map(State::unrouted))
}

impl Reconciler {
    /// A virtual cluster as it would be with a further chain, which is its last one. Clients notice nothing. `None`: the cluster is not up.
    pub(super) fn preview_chain(
        &mut self,
        name: &str,
        cluster: &Arc<str>,
    ) -> Result<Option<Arc<snapshot::VirtualCluster>>, String> {
        let mut config = self.config.clone();
        config.add_unrouted(name, cluster)?;
        self.check_releases()?;
        if config.clusters != self.config.clusters {
            // Nothing has watched the cluster under this prefix.
            self.config.clusters = config.clusters;
            self.apply_config();
            self.publish_next();
        }
        let of = self.virtual_clusters.iter().find(|of| *of.config.name == *name);
        let monitor = self.clusters.iter().find(|known| known.config.name == *cluster);
        let is_up = monitor.is_some_and(|known| known.health.verdict().standing == Standing::Quorum);
        let Some(of) = of.filter(|_| is_up) else { return Ok(None) };
        let failover = Saved { active: Some(cluster.clone()), since: 1, ..Saved::default() };
        let (state, now) = (ChainState { failover, ..ChainState::default() }, self.around.clock.now());
        let added =
            Chain::new(&of.config, vec![cluster.clone()], Some(&state), ChainId::further(name, cluster), now);
        let chains: Vec<&Chain> =
            self.chains.iter().filter(|chain| chain.is_of(name)).chain([&added]).collect();
        Ok(Some(Arc::new(publish::virtual_cluster(self.generation, of, &chains, &self.clusters, &self.ours))))
    }

    /// Fails while an instance of the fleet could not read a state with such a chain.
    fn check_releases(&self) -> Result<(), String> {
        self.others().find(|(_, report)| !report.serves_all_migrations).map_or(Ok(()), |(name, _)| {
            Err(format!("instance {name} needs a route to the target: upgrade it, or add a route"))
        })
    }

    /// Decides to add a chain. Later snapshots have it, unless this instance does not lead until it is stored.
    pub(super) fn propose_chain(&mut self, name: &str, cluster: Arc<str>) -> Result<(), String> {
        self.config.clone().add_unrouted(name, &cluster)?;
        self.check_releases()?;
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

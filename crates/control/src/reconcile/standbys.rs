//! The copiers of chains, as operators see them.

use super::{chain::Chain, reconciler::Reconciler};
use crate::replication::standby::{Copies, Standby};
use pointsman_core::config::Replication;

impl Chain {
    /// Its standbys that have a copier.
    pub(super) fn copied_standbys(&self) -> Vec<Standby> {
        let copiers = self.one_log.iter().flat_map(|logs| &logs.copiers.running);
        copiers.map(|copier| copier.standby(self.id.own_name())).collect()
    }
}

impl Reconciler {
    /// `None`: there is no such virtual cluster.
    pub(super) fn copied_standbys(&self, name: &str) -> Option<Copies> {
        let name = &self.virtual_clusters.iter().find(|of| *of.config.name == *name)?.config.name;
        let chains =
            || self.chains.iter().filter(|of| of.is_of(name) && of.replication == Replication::Asynchronous);
        Some(Copies {
            standbys: chains().flat_map(Chain::copied_standbys).collect(),
            configured: chains().map(|chain| chain.clusters.len().saturating_sub(1)).sum(),
        })
    }
}

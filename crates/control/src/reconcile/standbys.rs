//! The copiers and the clusters of chains, as operators and their commands see them.

use super::{chain::Chain, reconciler::Reconciler};
use crate::handle::served::ServedChain;
use crate::replication::standby::{Copies, Standby};
use pointsman_core::config::Replication;
use pointsman_core::{Now, observe::direct::DirectClients};
use std::sync::Arc;

impl Chain {
    /// `None`: they are unknown.
    pub(super) fn direct_clients(&self, now: Now) -> Option<Arc<DirectClients>> {
        self.direct.get(self.machine.term(), now)
    }

    /// Its standbys that have a copier.
    pub(super) fn copied_standbys(&self) -> Vec<Standby> {
        let copiers = self.one_log.iter().flat_map(|logs| &logs.copiers.running);
        copiers.map(|copier| copier.standby(self.id.own_name())).collect()
    }
}

impl Reconciler {
    pub(super) fn served_chains(&self) -> Vec<ServedChain> {
        let served = |(at, chain): (usize, &Chain)| {
            let name = chain.machine.active()?;
            let (mut active, standbys): (Vec<_>, _) =
                self.sides(at).partition(|side| side.cluster.name == *name);
            let (active, served, replication) = (active.pop()?, self.served_by(chain), chain.replication);
            Some(ServedChain {
                id: chain.id.clone(),
                term: chain.machine.term(),
                logs: super::publish::one_log(chain, &self.clusters)
                    .filter(|logs| logs.clusters.home == active.id)?
                    .into(),
                groups: chain.handover.groups.clone(),
                serves: Box::new(move |topic| !replication.ignores(topic) && served.has(topic)),
                is_automatic: (chain.rules.automatic || chain.machine.may_fail_back())
                    && !standbys.is_empty(),
                direct: (chain.wants_copies() && self.config.readiness.enabled).then(|| chain.direct.clone()),
                active,
                standbys,
            })
        };
        self.chains.iter().enumerate().filter_map(served).collect()
    }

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

//! What a part can read of the others while it handles an event. The reconciler lends this for one call.

use super::{
    Surroundings,
    chain::Chain,
    cluster::ClusterMonitor,
    comparison::Served,
    decisions::Decisions,
    events::Events,
    membership::{Fleet, others},
    span_limit::SpanLimit,
    virtual_cluster::VirtualCluster,
};
use crate::state::chain_id::ChainId;
use pointsman_core::{
    Now,
    config::Config,
    fleet::{ChainReport, Reach, Report},
    log::migration::holder_name,
    snapshot::ChainIndex,
};
use std::sync::Arc;

/// What a chain can read.
pub(super) struct Context<'a> {
    pub(super) config: &'a Config,
    pub(super) around: &'a Surroundings,
    pub(super) events: &'a Events,
    pub(super) clusters: &'a [ClusterMonitor],
    pub(super) virtual_clusters: &'a [VirtualCluster],
    pub(super) decisions: &'a Decisions,
    /// The chains before this one, and those after it.
    pub(super) before: &'a [Chain],
    pub(super) after: &'a [Chain],
    /// `None`: this is the only instance.
    pub(super) fleet: Option<&'a Fleet>,
    pub(super) span_limit: &'a SpanLimit,
}

/// This instance, as the fleet, the migration and the checks of a reload can read it.
pub(super) struct Local<'a> {
    pub(super) config: &'a Config,
    pub(super) around: &'a Surroundings,
    pub(super) events: &'a Events,
    pub(super) clusters: &'a [ClusterMonitor],
    pub(super) virtual_clusters: &'a [VirtualCluster],
    pub(super) decisions: &'a Decisions,
    pub(super) chains: &'a [Chain],
}

impl Context<'_> {
    pub(super) fn now(&self) -> Now {
        self.around.clock.now()
    }

    /// All chains in their order. `own`: the one that this context was made for.
    pub(super) fn chains<'a>(&'a self, own: &'a Chain) -> impl Iterator<Item = &'a Chain> + Clone {
        self.before.iter().chain([own]).chain(self.after)
    }

    pub(super) fn monitor(&self, name: &str) -> Option<&ClusterMonitor> {
        self.clusters.iter().find(|cluster| *cluster.config.name == *name)
    }

    /// Whether another instance decides.
    pub(super) fn follows(&self) -> bool {
        self.fleet.is_some_and(Fleet::follows)
    }

    /// The other registered instances.
    pub(super) fn others(&self) -> impl Iterator<Item = (&Arc<str>, &Report)> {
        others(self.fleet)
    }

    /// Who reaches which cluster; `None`: this instance is alone, or another one runs a release without a decider.
    pub(super) fn reach(&self) -> Option<Reach<'_>> {
        self.fleet?.member.reach()
    }

    /// Whether this instance seems to miss a cluster that others reach, and the check of that has not ended.
    pub(super) fn may_be_cut_off(&self, cluster: &str) -> bool {
        self.fleet
            .zip(self.reach())
            .is_some_and(|(fleet, reach)| reach.is_in_doubt(fleet.member.name(), cluster))
    }

    pub(super) fn is_stored(&self, generation: u64) -> bool {
        self.fleet.map_or(self.decisions.stored, |fleet| fleet.state.generation) >= generation
    }

    /// See [`Decisions::is_confirmed`].
    pub(super) fn is_confirmed(&self, generation: u64) -> bool {
        self.decisions.is_confirmed(self.fleet, generation)
    }
}

impl Local<'_> {
    pub(super) fn now(&self) -> Now {
        self.around.clock.now()
    }

    /// The index of a chain.
    pub(super) fn find(&self, id: &ChainId) -> Option<usize> {
        self.chains.iter().position(|chain| chain.id == *id)
    }
}

impl Chain {
    /// The reports of the other instances that have this chain.
    pub(super) fn reports_on<'a>(&'a self, cx: &'a Context<'_>) -> impl Iterator<Item = &'a ChainReport> {
        cx.fleet.into_iter().flat_map(|fleet| fleet.reports_on_chain(&self.id))
    }

    /// The topics that clients can use on this chain.
    pub(super) fn served_by(&self, cx: &Context<'_>) -> Served {
        let routed = || {
            let of = cx.virtual_clusters.iter().find(|of| self.is_of(&of.config.name))?;
            let mut chains = cx.chains(self).filter(|other| other.is_of(&of.config.name));
            let index = ChainIndex(chains.position(|other| other.id == self.id)?);
            let holders = self.clusters.iter().cloned().chain([holder_name(&self.name)]);
            let replicas = holders.filter(|_| self.replication.keeps_offsets()).collect();
            Some(Served::Routed {
                routes: of.routes.clone()?,
                index,
                placements: of.placements.clone(),
                replicas,
            })
        };
        let served = routed().unwrap_or(Served::All);
        let copiers = self.one_log.iter().flat_map(|logs| &logs.copiers.running);
        let progress: Vec<_> = copiers.map(|copier| copier.progress().topics).collect();
        if progress.is_empty() {
            return served;
        }
        Served::Copied { served: served.into(), copy: self.copy.clone(), progress }
    }
}

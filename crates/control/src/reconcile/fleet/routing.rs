//! The stored routing on each instance of a fleet. It replaces the chains, routes and zones of the file, which are only a vote for the next one.
//!
//! An instance that cannot serve with it refuses clients. `rerouting.rs` has the leader's part.

use super::super::{
    chain::Chain, context::Local, membership::Fleet, routing_notes::Routed, virtual_cluster::VirtualCluster,
};
use crate::state::{ChainState, State, routing::Place};
use pointsman_core::{
    Now,
    config::{Config, Routing, VirtualClusterConfig},
    fleet::Report,
};
use std::{mem::take, sync::Arc};

/// The chains that a virtual cluster has to have, in their order. The flag says whether the present chain of that name goes on.
type Arrangement = Vec<(Place, bool)>;

impl Fleet {
    /// A reloaded file as it has to be checked: without a routing that was checked before, or that is in force.
    pub(in super::super) fn unchecked_part(&self, local: &Local<'_>, file: &Config) -> Config {
        let mut config = file.clone();
        for (at, new) in file.virtual_clusters.iter().enumerate() {
            let running = local.config.virtual_clusters.iter().find(|of| of.name == new.name);
            let Some((of, running)) = self.routing.of.get(&new.name).zip(running) else { continue };
            let wanted = Routing::of(new);
            if wanted == of.wanted || wanted.digest() == of.digest {
                drop(config.set_routing(at, &Routing::of(running), &local.config.clusters));
            }
        }
        config
    }

    /// Whether the stored routing has to be applied. One that this instance has started with counts as applied from now on.
    pub(in super::super) fn has_new_routing(&mut self, chains: &[Chain]) -> bool {
        let mut is_new = false;
        for (name, of) in &mut self.routing.of {
            let Some(stored) = self.state.routing(name) else { continue };
            match &of.applied {
                Some(known) => {
                    is_new |= known.routing != stored.routing
                        || known.places != stored.places
                        || known.since != stored.since;
                }
                None => {
                    let own = chains.iter().filter(|chain| chain.is_of(name)).map(|chain| chain.id.clone());
                    let is_own = stored.since == 0
                        && stored.routing.digest() == of.digest
                        && own.eq(stored.places.iter().map(|place| place.id(name)));
                    of.applied = is_own.then(|| stored.clone());
                    is_new |= !is_own;
                }
            }
        }
        is_new
    }

    /// Returns the configuration of the file with the stored routing, and arranges the chains for it.
    pub(in super::super) fn put_in_force(
        &mut self,
        before: &Config,
        virtual_clusters: &mut [VirtualCluster],
        chains: &mut Vec<Chain>,
        now: Now,
    ) -> Config {
        let (mut config, mut arrangements) = (self.routing.file.clone(), Vec::new());
        for at in 0..config.virtual_clusters.len() {
            let name = config.virtual_clusters[at].name.clone();
            let running = virtual_clusters.iter_mut().find(|of| of.config.name == name);
            let Some((of, running)) = self.routing.of.get_mut(&name).zip(running) else { continue };
            let stored = self.state.routing(&name);
            let routing = match stored {
                Some(stored) => stored.routing.clone(),
                // The leader is of an older release.
                None if of.report.is_starting || of.wanted.shape() == of.report.shape => of.wanted.clone(),
                None => Routing::of(&running.config),
            };
            let knows_chains =
                of.lacks.is_none() && (of.applied.is_some() || routing.shape() == of.report.shape);
            (of.missing, of.lacks) = match config.set_routing(at, &routing, &before.clusters) {
                Ok(missing) => (missing, None),
                Err(what) => (Vec::new(), Some(what)),
            };
            let places = stored
                .map(|stored| stored.places.clone())
                .or_else(|| (!knows_chains).then(|| vec![Place::default()]));
            if let Some(places) = places.filter(|_| of.lacks.is_none()) {
                let arranged =
                    places.iter().map(|place| (place.clone(), knows_chains && of.has_chain(place)));
                arrangements.push((at, arranged.collect::<Arrangement>()));
            }
            of.note_in_force(&name, &routing);
            if let Some(stored) = stored {
                (running.topics_moved, of.applied) = (stored.moved, Some(stored.clone()));
            }
        }
        let config = config.with_unrouted(self.state.unrouted());
        for (at, arrangement) in arrangements {
            self.arrange_chains(&config.virtual_clusters[at], arrangement, virtual_clusters, chains, now);
        }
        config
    }

    /// Puts the chains of a virtual cluster at their stored places. Those that do not go on are made anew from the state.
    fn arrange_chains(
        &mut self,
        config: &VirtualClusterConfig,
        arrangement: Arrangement,
        virtual_clusters: &mut [VirtualCluster],
        chains: &mut Vec<Chain>,
        now: Now,
    ) {
        let name = &config.name;
        let mut own = chains.iter().filter(|chain| chain.is_of(name));
        if arrangement
            .iter()
            .all(|(place, goes_on)| *goes_on && own.next().is_some_and(|chain| chain.id == place.id(name)))
        {
            return;
        }
        let all = take(chains).into_iter().zip(take(&mut self.chains));
        let (mut former, others): (Vec<_>, Vec<_>) = all.partition(|(chain, _)| chain.is_of(name));
        (*chains, self.chains) = others.into_iter().unzip();
        let (configured, has_new_home) =
            (config.chains(), arrangement.first().is_some_and(|(_, goes_on)| !goes_on));
        for (place, goes_on) in arrangement {
            let id = place.id(name);
            if let Some(at) = former.iter().position(|(chain, _)| goes_on && chain.id == id) {
                let (chain, notes) = former.swap_remove(at);
                chains.push(chain);
                self.chains.push(notes);
                continue;
            }
            let found =
                configured.iter().find(|chain| place.name.as_ref().is_none_or(|name| *name == chain.name));
            let clusters = found.map(|chain| chain.clusters.clone()).unwrap_or_default();
            let mut chain = Chain::new(config, clusters, self.state.chains.get(&id), id, now);
            self.add_chain(&mut chain, now);
            chains.push(chain);
        }
        for of in virtual_clusters.iter_mut().filter(|of| of.config.name == *name) {
            of.watch_order(chains, now);
            if has_new_home {
                of.mesh = Arc::default();
            }
        }
    }

    /// Ends the wait of a starting instance for the routing of its file, unless all others wait for that too.
    pub(in super::super) fn check_starting(&mut self, now: Now) {
        let is_overdue = now >= self.routing.start_until;
        for (name, of) in self.routing.of.iter_mut().filter(|(_, of)| of.report.is_starting) {
            // After a stop of all, nobody expects a single record by the former routing.
            let waits_too = |report: &Report| {
                report.version.is_empty()
                    || report
                        .routing_of(name)
                        .is_some_and(|other| other.is_starting && other.wanted == of.report.wanted)
            };
            of.report.is_starting = of.is_pending() && !is_overdue && self.member.others().all(waits_too);
        }
    }

    /// Returns whether a virtual cluster begins or ends to hold its requests, or some of its topics.
    pub(in super::super) fn update_holds(
        &self,
        virtual_clusters: &mut [VirtualCluster],
        chains: &[Chain],
    ) -> bool {
        let mut has_changed = false;
        for of in virtual_clusters {
            let fenced = self.state.routing(&of.config.name).filter(|stored| stored.fence.is_some());
            // Nobody can end the fence without etcd, but its end may be stored already.
            let undecided = fenced
                .and_then(|stored| stored.next.as_ref())
                .filter(|next| self.is_cut_off() || of.undecided.as_ref() == Some(*next));
            if undecided != of.undecided.as_ref() {
                (of.undecided, has_changed) = (undecided.cloned(), true);
                of.set_routes(chains);
                if of.common_routes.is_some() {
                    tracing::warn!(
                        virtual_cluster = &*of.config.name,
                        "etcd is lost during a change of routes: the topics that get another chain are hidden until it answers"
                    );
                }
            }
            let is_fenced = fenced.is_some() && of.common_routes.is_none();
            if is_fenced && !of.awaits_routing {
                tracing::info!(virtual_cluster = &*of.config.name, "requests wait for the new routing");
            }
            let is_starting = self
                .routing
                .of
                .get(&of.config.name)
                .is_some_and(|of| of.report.is_starting && of.is_pending());
            has_changed |=
                std::mem::replace(&mut of.awaits_routing, is_fenced || is_starting) != of.awaits_routing;
        }
        has_changed
    }

    /// Why this instance would route differently from its fleet.
    pub(in super::super) fn routing_conflict(&self) -> Option<String> {
        self.routing.of.iter().find_map(|(name, of)| {
            let used = of.missing.iter().find(|cluster| is_in_use(&self.state, name, cluster));
            if let Some(what) = of.lacks.clone().or_else(|| used.map(|cluster| format!("the cluster {cluster}"))) {
                return Some(format!("virtual cluster {name}: the routing of the fleet needs {what}"));
            }
            if !of.report.is_starting || self.state.routing(name).is_some() {
                return None;
            }
            let mut others = self.member.view().instances.iter().filter(|(instance, _)| *instance != self.member.name());
            let (instance, _) = others.find(|(_, report)| self.routes_unlike(name, of, report))?;
            Some(format!("virtual cluster {name}: instance {instance} has other routes or zones, and the leader has not stored them"))
        })
    }

    fn routes_unlike(&self, name: &str, own: &Routed, report: &Report) -> bool {
        if let Some(other) = report.routing_of(name) {
            return !other.is_starting && other.shape != own.report.shape;
        }
        let is_zoned =
            self.routing.file.virtual_clusters.iter().any(|of| *of.name == *name && of.has_zone_chains());
        let mut parts =
            self.digests.differences(&report.digests).into_iter().filter(|of| *of.virtual_cluster == *name);
        parts.any(|of| &*of.part == "routes" || is_zoned && &*of.part == "zones")
    }
}

impl Routed {
    fn has_chain(&self, place: &Place) -> bool {
        let known =
            self.applied.iter().flat_map(|applied| &applied.places).find(|known| known.name == place.name);
        known.map_or(0, |known| known.since) == place.since
    }

    fn note_in_force(&mut self, virtual_cluster: &str, routing: &Routing) {
        self.report.shape = routing.shape();
        if std::mem::replace(&mut self.digest, routing.digest()) == self.digest {
            return;
        }
        // A file from before this decision must not undo it.
        self.report.is_fresh &= self.applied.is_none();
        if self.is_pending() {
            tracing::warn!(
                virtual_cluster,
                "the fleet has other chains, routes or zones than the file; those of the fleet count"
            );
        } else {
            tracing::info!(virtual_cluster, "the chains, routes and zones of the file are in force");
        }
    }
}

/// Whether clients of a virtual cluster write to a cluster, or may read there.
fn is_in_use(state: &State, virtual_cluster: &str, cluster: &Arc<str>) -> bool {
    let is_live = |chain: &ChainState| {
        let logs = chain.one_log.as_ref()?;
        Some(logs.clusters.as_ref()?.is_live(*logs.ids.get(cluster)?))
    };
    let mut chains = state.chains.iter().filter(|(id, _)| id.virtual_cluster() == virtual_cluster);
    chains.any(|(_, chain)| {
        chain.failover.active.as_ref() == Some(cluster)
            || chain.failover.trailing
            || is_live(chain) == Some(true)
    })
}

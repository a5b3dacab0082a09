//! The stored routing on each instance of a fleet. It replaces the chains, routes and zones of the file, which are only a vote for the next one.
//!
//! An instance that cannot serve with it refuses clients. `rerouting.rs` has the leader's part.

use super::super::{chain::Chain, membership::Fleet, reconciler::Reconciler, routing_notes::Routed};
use crate::state::{ChainState, State, routing::Place};
use pointsman_core::{
    config::{Config, Routing, VirtualClusterConfig},
    fleet::Report,
};
use std::{collections::BTreeMap, mem::take, sync::Arc};

/// The chains that a virtual cluster has to have, in their order. The flag says whether the present chain of that name goes on.
type Arrangement = Vec<(Place, bool)>;

impl Reconciler {
    /// A reloaded file as it has to be checked: without a routing that was checked before, or that is in force.
    pub(in super::super) fn unchecked_part(&self, file: &Config) -> Config {
        let mut config = file.clone();
        for (at, new) in file.virtual_clusters.iter().enumerate() {
            let Some(fleet) = &self.fleet else { break };
            let running = self.config.virtual_clusters.iter().find(|of| of.name == new.name);
            let Some((of, running)) = fleet.routing.of.get(&new.name).zip(running) else { continue };
            let wanted = Routing::of(new);
            if wanted == of.wanted || wanted.digest() == of.digest {
                drop(config.set_routing(at, &Routing::of(running), &self.config.clusters));
            }
        }
        config
    }

    /// Applies a reloaded file except for its routing. Returns a line for each routing that waits, or no longer does.
    pub(in super::super) fn reload_in_fleet(&mut self, file: &Config) -> Vec<String> {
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

    /// Applies the stored routing if it is new. Returns whether it has changed the configuration.
    pub(super) fn adopt_routing(&mut self) -> bool {
        let Some(fleet) = self.fleet.as_deref_mut() else { return false };
        let mut is_new = false;
        for (name, of) in &mut fleet.routing.of {
            let Some(stored) = fleet.state.routing(name) else { continue };
            match &of.applied {
                Some(known) => {
                    is_new |= known.routing != stored.routing
                        || known.places != stored.places
                        || known.since != stored.since;
                }
                None => {
                    let own =
                        self.chains.iter().filter(|chain| chain.is_of(name)).map(|chain| chain.id.clone());
                    let is_own = stored.since == 0
                        && stored.routing.digest() == of.digest
                        && own.eq(stored.places.iter().map(|place| place.id(name)));
                    of.applied = is_own.then(|| stored.clone());
                    is_new |= !is_own;
                }
            }
        }
        if is_new {
            self.apply_routing();
        }
        self.update_holds();
        is_new
    }

    /// Makes the configuration in force of the file and the stored routing.
    fn apply_routing(&mut self) {
        let Some(fleet) = self.fleet.as_deref_mut() else { return };
        let (mut config, mut arrangements) = (fleet.routing.file.clone(), Vec::new());
        for at in 0..config.virtual_clusters.len() {
            let name = config.virtual_clusters[at].name.clone();
            let running = self.virtual_clusters.iter_mut().find(|of| of.config.name == name);
            let Some((of, running)) = fleet.routing.of.get_mut(&name).zip(running) else { continue };
            let stored = fleet.state.routing(&name);
            let routing = match stored {
                Some(stored) => stored.routing.clone(),
                // The leader is of an older release.
                None if of.report.is_starting || of.wanted.shape() == of.report.shape => of.wanted.clone(),
                None => Routing::of(&running.config),
            };
            let knows_chains =
                of.lacks.is_none() && (of.applied.is_some() || routing.shape() == of.report.shape);
            (of.missing, of.lacks) = match config.set_routing(at, &routing, &self.config.clusters) {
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
        self.config = config.with_unrouted(fleet.state.unrouted());
        for (at, arrangement) in arrangements {
            self.arrange_chains(&self.config.virtual_clusters[at].clone(), arrangement);
        }
        self.apply_config();
    }

    /// Puts the chains of a virtual cluster at their stored places. Those that do not go on are made anew from the state.
    fn arrange_chains(&mut self, config: &VirtualClusterConfig, arrangement: Arrangement) {
        let Some(fleet) = self.fleet.as_deref_mut() else { return };
        let (name, now) = (&config.name, self.around.clock.now());
        let mut own = self.chains.iter().filter(|chain| chain.is_of(name));
        if arrangement
            .iter()
            .all(|(place, goes_on)| *goes_on && own.next().is_some_and(|chain| chain.id == place.id(name)))
        {
            return;
        }
        let all = take(&mut self.chains).into_iter().zip(take(&mut fleet.chains));
        let (mut former, others): (Vec<_>, Vec<_>) = all.partition(|(chain, _)| chain.is_of(name));
        (self.chains, fleet.chains) = others.into_iter().unzip();
        let (configured, has_new_home) =
            (config.chains(), arrangement.first().is_some_and(|(_, goes_on)| !goes_on));
        for (place, goes_on) in arrangement {
            let id = place.id(name);
            if let Some(at) = former.iter().position(|(chain, _)| goes_on && chain.id == id) {
                let (chain, notes) = former.swap_remove(at);
                self.chains.push(chain);
                fleet.chains.push(notes);
                continue;
            }
            let found =
                configured.iter().find(|chain| place.name.as_ref().is_none_or(|name| *name == chain.name));
            let clusters = found.map(|chain| chain.clusters.clone()).unwrap_or_default();
            let mut chain = Chain::new(config, clusters, fleet.state.chains.get(&id), id, now);
            fleet.add_chain(&mut chain, now);
            self.chains.push(chain);
        }
        for of in self.virtual_clusters.iter_mut().filter(|of| of.config.name == *name) {
            of.watch_order(&self.chains, now);
            if has_new_home {
                of.mesh = Arc::default();
            }
        }
    }

    /// Begins a round: whether this instance refuses or holds its clients depends on the reports of the others too.
    pub(super) fn check_routing(&mut self) {
        if self.fleet.as_ref().is_some_and(|fleet| fleet.routing_conflict() != fleet.routing.conflict) {
            self.step_down();
        }
        let Some(fleet) = self.fleet.as_deref_mut().filter(|fleet| fleet.routing.conflict.is_none()) else {
            return;
        };
        let is_overdue = self.around.clock.now() >= fleet.routing.start_until;
        for (name, of) in fleet.routing.of.iter_mut().filter(|(_, of)| of.report.is_starting) {
            // After a stop of all, nobody expects a single record by the former routing.
            let waits_too = |report: &Report| {
                report.version.is_empty()
                    || report
                        .routing_of(name)
                        .is_some_and(|other| other.is_starting && other.wanted == of.report.wanted)
            };
            of.report.is_starting = of.is_pending() && !is_overdue && fleet.member.others().all(waits_too);
        }
        if self.update_holds() {
            self.publish_next();
        }
    }

    /// Returns whether a virtual cluster begins or ends to hold its requests, or some of its topics.
    fn update_holds(&mut self) -> bool {
        let (Some(fleet), mut has_changed) = (&self.fleet, false) else { return false };
        for of in &mut self.virtual_clusters {
            let fenced = fleet.state.routing(&of.config.name).filter(|stored| stored.fence.is_some());
            // Nobody can end the fence without etcd, but its end may be stored already.
            let undecided = fenced
                .and_then(|stored| stored.next.as_ref())
                .filter(|next| fleet.is_cut_off() || of.undecided.as_ref() == Some(*next));
            if undecided != of.undecided.as_ref() {
                (of.undecided, has_changed) = (undecided.cloned(), true);
                of.set_routes(&self.chains);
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
            let is_starting = fleet
                .routing
                .of
                .get(&of.config.name)
                .is_some_and(|of| of.report.is_starting && of.is_pending());
            has_changed |=
                std::mem::replace(&mut of.awaits_routing, is_fenced || is_starting) != of.awaits_routing;
        }
        has_changed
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

impl Fleet {
    /// Why this instance would route differently from its fleet.
    pub(super) fn routing_conflict(&self) -> Option<String> {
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

//! The stored routing of a virtual cluster in a fleet, and what a change of it makes of the state (docs/decisions/0039-stored-routing.md).

use super::{ChainState, State, chain_id::ChainId};
use pointsman_core::{
    config::{ChainConfig, Routing, VirtualClusterConfig, split_cluster_name},
    failover::Saved,
    limits::ROUTING_REMOVED,
    log::SavedLogs,
    observe::status::SwitchStatus,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The routing that all instances serve with, whatever their files say.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StoredRouting {
    pub(crate) routing: Routing,
    /// The generation in which its [shape](Routing::shape) has changed last; 0: never.
    pub(crate) since: u64,
    /// The last such change that may have given existing topics to another chain.
    #[serde(default)]
    pub(crate) moved: u64,
    /// By chain index. Producer ids contain that index, so a place is never given to another chain, except for that of the home chain.
    pub(crate) places: Vec<Place>,
    /// Requests are held since this generation, because the shape is about to change.
    pub(crate) fence: Option<u64>,
    /// The only routing that may follow this fence.
    pub(crate) next: Option<Routing>,
    /// A release that routes by its own file must not use this state.
    pub(crate) is_binding: bool,
    /// The chains that were removed last, oldest first.
    #[serde(default)]
    pub(crate) removed: Vec<RemovedChain>,
}

/// What a chain needs if its route comes back. Without it, it would begin on its first cluster, and without the records of the others.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct RemovedChain {
    name: Arc<str>,
    failover: Saved,
    switches: Vec<SwitchStatus>,
    one_log: Option<Arc<SavedLogs>>,
}

/// The place of a chain.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Place {
    /// `None`: the home chain. A removed chain has a name that no configuration can have.
    pub(crate) name: Option<Arc<str>>,
    /// The change of the routing that has made this chain. What an instance remembers of an earlier one does not apply to it.
    pub(crate) since: u64,
}

/// A change of the shape.
pub(crate) struct Rerouting<'a> {
    /// With the chains that migrations have added.
    pub(crate) new: &'a VirtualClusterConfig,
    /// New chains may get topics of the home chain. They continue its state if they have its active cluster, as at a restart of one instance.
    pub(crate) moves_topics: bool,
    /// No instance has served clients since its start.
    pub(crate) is_cold: bool,
}

impl Place {
    pub(crate) fn id(&self, virtual_cluster: &Arc<str>) -> ChainId {
        self.name
            .as_ref()
            .map_or_else(|| ChainId::home(virtual_cluster), |name| ChainId::further(virtual_cluster, name))
    }
}

impl StoredRouting {
    fn keep_removed(&mut self, name: &str, ChainState { failover, switches, one_log, .. }: ChainState) {
        self.removed.retain(|of| *of.name != *name);
        self.removed.push(RemovedChain { name: name.into(), failover, switches, one_log });
        self.removed.drain(..self.removed.len().saturating_sub(ROUTING_REMOVED));
    }

    fn take_removed(&mut self, chain: &ChainConfig) -> Option<ChainState> {
        let at = self.removed.iter().position(|of| of.name == chain.name)?;
        let RemovedChain { failover, switches, one_log, .. } = self.removed.remove(at);
        let fits = failover.active.as_ref().is_none_or(|active| chain.clusters.contains(active));
        fits.then(|| ChainState { failover, switches, one_log, ..ChainState::default() })
    }
}

impl State {
    pub(crate) fn routing(&self, virtual_cluster: &str) -> Option<&Arc<StoredRouting>> {
        self.virtual_clusters.get(virtual_cluster)?.routing.as_ref()
    }

    pub(crate) fn routing_mut(&mut self, virtual_cluster: &str) -> Option<&mut StoredRouting> {
        self.virtual_clusters.get_mut(virtual_cluster)?.routing.as_mut().map(Arc::make_mut)
    }

    /// For a copy on a cluster, which must not prevent a rollback.
    pub(crate) fn unbind_routing(&mut self) {
        for stored in self.virtual_clusters.values_mut().filter_map(|of| of.routing.as_mut()) {
            Arc::make_mut(stored).is_binding = false;
        }
    }

    /// Gives a virtual cluster another routing in this generation, and ends its fence.
    ///
    /// # Errors
    /// Why the stored logs do not allow it. Nothing has changed then.
    pub(crate) fn reroute(&mut self, change: &Rerouting<'_>) -> Result<(), String> {
        let (name, new, since) = (&change.new.name, change.new.chains(), self.generation);
        let Some(mut stored) = self.routing(name).map(|stored| StoredRouting::clone(stored)) else {
            return Ok(());
        };
        let home = stored.routing.applied_to(change.new).home().name;
        let (mut chains, mut continued) = (Vec::new(), Vec::new());
        for (at, chain) in new.iter().enumerate() {
            let place = Place { name: (at > 0).then(|| chain.name.clone()), since };
            let (id, source) = (place.id(name), self.predecessor(change, &home, &new, at));
            let former = source.as_ref().and_then(|id| self.chains.get(id)).cloned();
            let mut state = former.or(stored.take_removed(chain)).unwrap_or_default();
            let is_same = !leave_renamed(&mut state, chain)? && source.as_ref() == Some(&id);
            if let Some(before) = self.chains.get(&id).filter(|_| !is_same) {
                // Producers hold ids of this place, which its new cluster must not take for its own.
                state.failover.term = state.failover.term.max(before.failover.term).saturating_add(1);
            }
            match stored.places.iter_mut().find(|known| known.name == place.name) {
                Some(_) if is_same => {}
                Some(known) => *known = place,
                None => stored.places.push(place),
            }
            chains.push((id, state));
            continued.extend(source);
        }
        for (id, state) in &self.chains {
            if *id.virtual_cluster() == **name && !continued.contains(id) {
                stored.keep_removed(id.own_name().unwrap_or(&home), state.clone());
            }
        }
        for (at, place) in stored.places.iter_mut().enumerate() {
            if chains.iter().all(|(id, _)| *id != place.id(name)) {
                place.name = Some(format!("#{at}").into());
            }
        }
        let is_in_order =
            stored.places.iter().map(|place| place.id(name)).eq(chains.iter().map(|(id, _)| id.clone()));
        stored.is_binding |= !(change.is_cold && is_in_order);
        if change.moves_topics {
            stored.moved = since;
        }
        self.chains.retain(|id, _| *id.virtual_cluster() != **name);
        self.chains.extend(chains);
        let of = self.virtual_clusters.entry(name.clone()).or_default();
        of.home = (new.len() > 1).then(|| new[0].name.clone());
        of.unrouted.clone_from(&change.new.unrouted);
        of.routing = Some(Arc::new(StoredRouting {
            routing: Routing::of(change.new),
            since,
            fence: None,
            next: None,
            ..stored
        }));
        Ok(())
    }

    /// The stored chain that a new one continues. `home`: what the stored home chain is called.
    fn predecessor(
        &self,
        change: &Rerouting<'_>,
        home: &str,
        new: &[ChainConfig],
        at: usize,
    ) -> Option<ChainId> {
        let stored = || self.chains.iter().filter(|(id, _)| *id.virtual_cluster() == *change.new.name);
        let is_called = |id: &ChainId, chain: &ChainConfig| *id.own_name().unwrap_or(home) == *chain.name;
        let is_gone = |id: &ChainId| !new.iter().any(|chain| is_called(id, chain));
        let has_active =
            |of: &ChainState| of.failover.active.as_ref().is_some_and(|name| new[at].clusters.contains(name));
        let old_home = || stored().find(|(id, _)| id.own_name().is_none());
        let found = stored()
            .find(|(id, _)| is_called(id, &new[at]))
            .or_else(|| old_home().filter(|(id, of)| at == 0 && (is_gone(id) || has_active(of))))
            .or_else(|| stored().find(|(id, of)| id.own_name().is_some() && is_gone(id) && has_active(of)))
            .or_else(|| old_home().filter(|(_, of)| change.moves_topics && has_active(of)));
        found.map(|(id, _)| id.clone())
    }
}

/// Returns whether a chain has another `as` than its state, whose logs then end.
fn leave_renamed(state: &mut ChainState, chain: &ChainConfig) -> Result<bool, String> {
    let differs = |was: &&Arc<str>| {
        chain.clusters.iter().all(|now| split_cluster_name(now).1 != split_cluster_name(was).1)
    };
    let Some(was) = state.failover.active.as_ref().filter(differs) else { return Ok(false) };
    if state.one_log.take().is_some_and(|saved| !saved.logs.is_empty()) {
        return Err(format!("the logs of chain {} belong to {was}: keep its `as`", chain.name));
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{amendment::decode, text::encode};
    use pointsman_core::config::Config;
    use proptest::prelude::*;
    use std::path::Path;

    /// The first cluster is the home chain, and each other one has a route.
    fn config(clusters: &[&str]) -> VirtualClusterConfig {
        let routes: Vec<_> =
            clusters.iter().map(|name| format!("{{ topics: '{name}*', chain: [{name}] }}")).collect();
        let text = format!(
            "clusters: {{ a: {{ bootstrap_servers: [a:1] }}, b: {{ bootstrap_servers: [b:1] }}, state: {{ bootstrap_servers: [c:1] }} }}\n\
             virtual_clusters: {{ state: {{ listen: 127.0.0.1:9092, routes: [{}] }} }}",
            routes.join(", ")
        );
        Config::parse(&text, "pointsman.yaml", Path::new("")).unwrap().virtual_clusters.remove(0)
    }

    fn first_state() -> State {
        let (mut state, first) = (State::default(), config(&["a"]));
        let stored = StoredRouting {
            routing: Routing::of(&first),
            places: vec![Place::default()],
            ..StoredRouting::default()
        };
        state.chains.entry(ChainId::home(&first.name)).or_default().failover.active = Some("a".into());
        state.virtual_clusters.entry(first.name).or_default().routing = Some(stored.into());
        state
    }

    #[test]
    fn a_routing_that_never_changed_keeps_the_format_and_has_a_checksum() {
        let text = encode(&first_state(), usize::MAX).unwrap().0;

        assert!(text.starts_with("{\"format\":1,"), "{text}");
        assert_eq!(decode(text.as_bytes(), usize::MAX), Ok(first_state()));
        assert!(decode(text.replace("a*", "b*").as_bytes(), usize::MAX).is_err());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn a_place_in_one_term_never_gets_another_cluster(
            steps in prop::collection::vec(prop::sample::subsequence(vec!["a", "b", "state"], 1..=3).prop_shuffle(), 1..6),
        ) {
            let mut state = first_state();
            let mut owners = std::collections::BTreeMap::from([((0, 0), Arc::<str>::from("a"))]);
            for clusters in steps {
                let new = config(&clusters);
                state.generation += 1;
                state.reroute(&Rerouting { new: &new, moves_topics: false, is_cold: false }).unwrap();

                prop_assert_eq!((state.chains.len(), state.format()), (clusters.len(), 8));
                for (at, place) in state.routing("state").unwrap().places.clone().into_iter().enumerate() {
                    let Some(chain) = state.chains.get_mut(&place.id(&new.name)) else { continue };
                    let cluster = place.name.unwrap_or_else(|| clusters[0].into());
                    // As the failover machine does.
                    let before = chain.failover.active.replace(cluster.clone());
                    chain.failover.term += u32::from(before.is_some_and(|before| before != cluster));
                    prop_assert_eq!(&*owners.entry((at, chain.failover.term)).or_insert(cluster.clone()), &cluster);
                }
                prop_assert_eq!(&decode(encode(&state, usize::MAX).unwrap().0.as_bytes(), usize::MAX).unwrap(), &state);
            }
        }
    }
}

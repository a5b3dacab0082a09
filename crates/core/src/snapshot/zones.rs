//! A virtual cluster as the clients of one zone see it.
//!
//! A session takes such a copy in the place of the published one. So no rule knows of zones, and none can show another zone's addresses or logs.

use super::{Branches, VirtualCluster};
use crate::{
    config::{Address, SniNames, VirtualClusterConfig, name_of_slot},
    routes::{ChainIndex, zones::Zones},
};
use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
};

/// The copies of one snapshot. Each is made when the first client needs it.
#[derive(Debug)]
pub(super) struct ZoneViews {
    zones: Zones,
    /// By zone; `None`: those of the virtual cluster.
    slots: Vec<Option<Arc<[Address]>>>,
    has_chains: bool,
    made: Mutex<BTreeMap<Place, Arc<VirtualCluster>>>,
}

/// The zones whose addresses and whose logs a client gets.
type Place = (Option<usize>, Option<usize>);

impl Branches {
    /// Adds the zones of a configuration, if their clients see different things.
    #[must_use]
    pub fn with_zones(self, config: &VirtualClusterConfig) -> Self {
        let (slots, has_chains) = (config.zone_addresses(), config.has_zone_chains());
        let differ = has_chains || slots.iter().any(Option::is_some);
        let views =
            || ZoneViews { zones: config.traffic.zones.clone(), slots, has_chains, made: Mutex::default() };
        Self { zones: differ.then(views).map(Box::new), ..self }
    }
}

impl VirtualCluster {
    /// Whether clients see it differently, by their zone.
    pub(crate) fn has_zones(&self) -> bool {
        self.branches.zones.is_some()
    }

    /// The slot with this TLS server name. `Some(None)`: the name stands for all slots. `None`: it is unknown.
    ///
    /// It does not depend on the client's zone or on the present dealing of slots, because a client may have older metadata.
    pub fn slot_named(&self, names: &SniNames, name: &str) -> Option<Option<usize>> {
        let zones = self.branches.zones.iter().flat_map(|views| &views.zones.0);
        let further = zones.filter_map(|zone| zone.advertise.as_ref()).chain(&names.instance);
        [&names.bootstrap, &names.host].into_iter().chain(further).find_map(|pattern| {
            let slot =
                (0..self.slots.len()).find(|slot| name_of_slot(pattern, *slot).eq_ignore_ascii_case(name))?;
            Some((!pattern.eq_ignore_ascii_case(name)).then_some(slot))
        })
    }

    /// What a client sees. Its address chooses the slots. It also chooses the logs, unless a zone names the client id.
    pub(crate) fn for_client(self: &Arc<Self>, host: IpAddr, client_id: &str) -> Arc<Self> {
        let Some(views) = &self.branches.zones else { return self.clone() };
        let near = views.zones.of_address(host);
        let logs = views.zones.of_client_id(client_id).or(near).filter(|_| views.has_chains);
        let place = (near.filter(|zone| views.slots[*zone].is_some()), logs);
        if place == (None, None) {
            return self.clone();
        }
        let mut made = views.made.lock().unwrap_or_else(PoisonError::into_inner);
        made.entry(place).or_insert_with(|| Arc::new(self.seen_from(views, place))).clone()
    }

    /// A copy with the logs of a group's zone, for requests of Pointsman itself. It needs no login and restricts nothing.
    #[must_use]
    pub fn for_group(&self, group: &str) -> Self {
        let Some(views) = &self.branches.zones else { return self.unrestricted() };
        self.seen_from(views, (None, views.zones.of_group(group))).unrestricted()
    }

    /// The same for the zone that names a client id; `None`: none does.
    pub fn for_client_id(&self, client_id: &str) -> Option<Self> {
        let views = self.branches.zones.as_ref()?;
        Some(self.seen_from(views, (None, Some(views.zones.of_client_id(client_id)?))).unrestricted())
    }

    fn seen_from(&self, views: &ZoneViews, (near, logs): Place) -> Self {
        let mut copy = Self { realm: self.realm.clone(), acls: self.acls.clone(), ..self.unrestricted() };
        if let Some(slots) = near.and_then(|zone| views.slots[zone].clone()) {
            copy.slots = slots;
        }
        if let Some((routes, zone)) = self.routes.as_ref().zip(logs) {
            copy.routes = Some(Arc::new(routes.in_zone(views.zones.name(zone))));
        }
        copy
    }

    /// Whether a chain has a topic for the clients of some zone, or for all.
    pub fn serves(&self, chain: ChainIndex, topic: &str) -> bool {
        self.routes.as_ref().map_or(chain == ChainIndex::HOME, |routes| routes.leads_to(topic, chain))
    }

    /// Whether a topic has a log in each zone.
    pub fn is_zoned(&self, topic: &str) -> bool {
        self.routes.as_ref().is_some_and(|routes| routes.is_zoned(topic))
    }
}

//! A virtual cluster as the clients of one zone see it.
//!
//! A session takes such a copy in the place of the published one. So no rule knows of zones, and none can show another zone's addresses.

use super::{Branches, VirtualCluster};
use crate::{
    config::{Address, VirtualClusterConfig},
    zones::Zones,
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
    made: Mutex<BTreeMap<usize, Arc<VirtualCluster>>>,
}

impl Branches {
    /// Adds the zones of a configuration, if their clients see different things.
    #[must_use]
    pub fn with_zones(self, config: &VirtualClusterConfig) -> Self {
        let slots = config.zone_addresses();
        let differ = slots.iter().any(Option::is_some);
        let views = || ZoneViews { zones: config.traffic.zones.clone(), slots, made: Mutex::default() };
        Self { zones: differ.then(views).map(Box::new), ..self }
    }
}

impl VirtualCluster {
    /// What a client with this address sees.
    pub(crate) fn for_client(self: &Arc<Self>, host: IpAddr) -> Arc<Self> {
        let Some(views) = &self.branches.zones else { return self.clone() };
        let Some(zone) = views.zones.of_address(host) else { return self.clone() };
        let Some(slots) = &views.slots[zone] else { return self.clone() };
        let copy = || Self {
            slots: slots.clone(),
            realm: self.realm.clone(),
            acls: self.acls.clone(),
            ..self.unrestricted()
        };
        let mut made = views.made.lock().unwrap_or_else(PoisonError::into_inner);
        made.entry(zone).or_insert_with(|| Arc::new(copy())).clone()
    }
}

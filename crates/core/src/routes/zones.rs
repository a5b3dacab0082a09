//! The zones of a virtual cluster, and which of them a client or a group is in.
//!
//! Every answer depends on the configuration alone, so it is the same on each instance and after a restart.

use crate::routes::TopicPattern;
use ipnet::IpNet;
use std::{net::IpAddr, sync::Arc};

/// A place where clients are: an availability zone, or a region.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Zone {
    /// Name in the configuration.
    pub name: Arc<str>,
    /// The addresses of its clients.
    pub networks: Vec<IpNet>,
    /// The host of the slots for these clients, perhaps with `{slot}`; `None`: that of the virtual cluster.
    pub advertise: Option<Arc<str>>,
    /// The groups that read its logs.
    pub groups: Vec<TopicPattern>,
    /// Clients that use its logs, whatever their address.
    pub client_ids: Vec<TopicPattern>,
}

/// Zones in the order of the file. A zone is known by its index.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Zones(pub Vec<Zone>);

impl Zones {
    /// The zone of the smallest network that contains this address.
    pub fn of_address(&self, host: IpAddr) -> Option<usize> {
        self.of_network(host.to_canonical().into())
    }

    /// The zone of the smallest network that contains all of this one.
    pub fn of_network(&self, inner: IpNet) -> Option<usize> {
        let around = self.networks().filter(|(_, network)| network.contains(&inner));
        around.max_by_key(|(_, network)| network.prefix_len()).map(|(zone, _)| zone)
    }

    /// All networks, each with its zone.
    pub fn networks(&self) -> impl Iterator<Item = (usize, IpNet)> {
        let zones = self.0.iter().enumerate();
        zones.flat_map(|(index, zone)| zone.networks.iter().map(move |network| (index, *network)))
    }

    /// The first zone whose `groups` match.
    pub fn of_group(&self, group: &str) -> Option<usize> {
        self.0.iter().position(|zone| zone.groups.iter().any(|pattern| pattern.matches(group)))
    }

    /// The first zone whose `client_ids` match.
    pub fn of_client_id(&self, id: &str) -> Option<usize> {
        self.0.iter().position(|zone| zone.client_ids.iter().any(|pattern| pattern.matches(id)))
    }

    /// The zone of this name.
    pub fn named(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|zone| *zone.name == *name)
    }

    /// The name of a zone.
    pub fn name(&self, zone: usize) -> &Arc<str> {
        &self.0[zone].name
    }
}

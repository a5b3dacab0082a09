//! Routes with `chains`: a topic has a log in each zone, and the routes of a zone lead to its own.
//!
//! An offset is valid in one of these logs only. So a group must never be served to a client that sees other logs than the group's zone.

use super::{ChainIndex, Routes, Target};
use crate::routes::zones::Zones;

/// What the routes of all zones share.
#[derive(Debug)]
pub(crate) struct Zoned {
    pub(crate) zones: Zones,
    /// By zone and route; `None`: the route has no chain for this zone, or one for all.
    pub(crate) chains: Vec<Vec<Option<ChainIndex>>>,
}

impl Routes {
    /// The routes for the clients of the zone with this name.
    #[must_use]
    pub fn in_zone(&self, name: &str) -> Self {
        Self { zone: self.zoned.as_ref().and_then(|zoned| zoned.zones.named(name)), ..self.clone() }
    }

    /// Whether a topic has a log in each zone.
    pub fn is_zoned(&self, topic: &str) -> bool {
        matches!(self.target_of(topic), Some(Target::ByZone(_)))
    }

    /// Whether a chain has a topic for the clients of some zone, or for all.
    pub fn leads_to(&self, topic: &str, chain: ChainIndex) -> bool {
        match self.target_of(topic) {
            Some(Target::ByZone(route)) => {
                self.zoned.iter().flat_map(|zoned| &zoned.chains).any(|of_zone| of_zone[route] == Some(chain))
            }
            target => target == Some(Target::Chain(chain)),
        }
    }

    /// The name of the zone that these routes are for.
    pub(crate) fn zone_name(&self) -> Option<&str> {
        Some(&**self.zoned.as_ref()?.zones.name(self.zone?))
    }

    /// The name of a group's zone, and whether these routes lead to the same logs. Several zones may share their chains.
    pub(crate) fn zone_of_group(&self, group: &str) -> Option<(&str, bool)> {
        let Zoned { zones, chains } = self.zoned.as_deref()?;
        let zone = zones.of_group(group)?;
        Some((&**zones.name(zone), self.zone.is_some_and(|own| chains[own] == chains[zone])))
    }
}

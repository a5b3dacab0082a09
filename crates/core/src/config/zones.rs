//! `zones` of a virtual cluster: the networks of each, and what its clients get.

use super::{
    Address,
    address::{name_of_slot, valid_host},
    error::Problems,
    read::{Field, Keys, Table},
    routes::{RouteConfig, read_ids},
    security::read_network,
    yaml::Value,
};
use crate::{
    limits::MAX_SLOTS,
    routes::zones::{Zone, Zones},
};
use ipnet::IpNet;
use std::{net::IpAddr, sync::Arc};

const ZONE: Keys = Keys { known: &["networks", "advertise", "groups", "client_ids"], later: &[] };
const REMEDY: &str = "write zones: { eu-west-1a: [10.0.0.0/20] }";

pub(super) fn read_zones(field: &Field<'_>, problems: &mut Problems) -> Zones {
    let Some(table) = field.mapping("a mapping of zones", REMEDY, problems) else { return Zones::default() };
    Zones(table.entries().map(|(name, field)| read_zone(name, field, problems)).collect())
}

/// A list of networks, or a mapping.
fn read_zone(name: &str, field: &Field<'_>, problems: &mut Problems) -> Zone {
    let named = Zone { name: name.into(), ..Zone::default() };
    if !matches!(field.node.value, Value::Mapping(_)) {
        return Zone { networks: read_networks(field, problems), ..named };
    }
    let Some(table) = field.table(&ZONE, "a mapping", REMEDY, problems) else { return named };
    let networks = table.require("networks", "write e.g. networks: [10.0.0.0/20]", problems);
    Zone {
        networks: networks.map(|field| read_networks(field, problems)).unwrap_or_default(),
        advertise: table.get("advertise").map(|field| read_host(field, MAX_SLOTS, problems)),
        groups: read_ids(&table, "groups", problems),
        client_ids: read_ids(&table, "client_ids", problems),
        ..named
    }
}

fn read_networks(field: &Field<'_>, problems: &mut Problems) -> Vec<IpNet> {
    let elements = field.list("a list of networks", REMEDY, problems);
    elements.iter().filter_map(|network| read_network(network, problems)).collect()
}

/// `advertise` of a virtual cluster or of a zone.
pub(super) fn read_host(field: &Field<'_>, slots: u16, problems: &mut Problems) -> Arc<str> {
    let (expected, remedy) = ("a host name without port", "write e.g. advertise: kafka.example.com");
    let Some(text) = field.text(expected, remedy, problems) else { return "".into() };
    let host = text.strip_prefix('[').and_then(|t| t.strip_suffix(']')).unwrap_or(text);
    // The name of the last slot is the longest.
    let name = name_of_slot(host, usize::from(slots.saturating_sub(1)));
    let wildcard = name.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    if valid_host(&name).is_none() || wildcard {
        let remedy = match host.parse::<Address>() {
            Ok(address) => format!("write {}: the ports are those of `listen`", address.host),
            Err(_) => remedy.into(),
        };
        field.expected("a host name or address without port, that clients can reach", remedy, problems);
    }
    host.into()
}

/// Refuses what the other keys of the virtual cluster rule out.
pub(super) fn check_zones(table: &Table<'_>, zones: &Zones, routes: &[RouteConfig], problems: &mut Problems) {
    let Some(field) = table.get("zones") else { return };
    for zone in &zones.0 {
        let path = format!("{}.{}", field.path, zone.name);
        let has_chain = routes.iter().flat_map(|route| &route.zones).any(|(name, _)| *name == zone.name);
        let has_rules = !zone.groups.is_empty() || !zone.client_ids.is_empty();
        if has_rules && !has_chain {
            let problem =
                "`groups` and `client_ids` choose the logs of a zone, and no route has a chain for this one";
            problems.add(field.key, &path, problem, "remove them, or add the zone to `chains` of a route");
        }
    }
}

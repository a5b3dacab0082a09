//! `state.fleet`: several instances share the state in etcd, and decide as one.

use super::{
    Address, Positions, VirtualClusterConfig,
    address::{SLOT, name_of_slot, valid_host},
    error::Problems,
    listen::Listener,
    peers::{PeerConfig, read_peers},
    read::{Field, Keys},
};
use crate::{
    config::refusals::{self, Refusal},
    limits::MAX_SLOTS,
};
use std::{net::IpAddr, sync::Arc};

const FLEET: Keys = Keys {
    known: &[
        "instance",
        "advertise",
        "decide",
        "on_state_loss",
        "peer_listen",
        "peer_advertise",
        "failsafe_timeout",
    ],
    later: &[],
};
/// Longest name of an instance: that of a host or a pod.
const MAX_NAME: usize = 253;

/// The settings of a fleet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FleetConfig {
    /// The name of this instance; `None`: the host name and the port of the admin API.
    pub instance: Option<Arc<str>>,
    /// The host under which clients reach this very instance, perhaps with `{slot}`. Slots are dealt to the instances that have one.
    pub advertise: Option<Arc<str>>,
    /// Whose probes count.
    pub decide: Decide,
    /// What an instance does without etcd.
    pub on_state_loss: OnStateLoss,
    /// `None`: this instance talks only to etcd.
    pub peers: Option<PeerConfig>,
}

/// Whose probes decide whether a cluster has quorum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Decide {
    /// Those of more than half of the instances.
    #[default]
    Majority,
    /// Those of the leader.
    Leader,
}

/// What an instance does when it cannot reach etcd.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum OnStateLoss {
    /// It serves clients with the last decisions that it knows.
    #[default]
    Serve,
    /// It closes client connections, unless all its peers vouch for it.
    Fence,
}

impl FleetConfig {
    /// Whether etcd also has users, ACLs, commands and usage. An operator agrees to that with `peer_listen`.
    pub fn shares_changes(&self) -> bool {
        self.peers.is_some()
    }

    /// Lets listeners with server names accept those of this instance.
    pub(super) fn add_server_names(&self, virtual_clusters: &mut [VirtualClusterConfig]) {
        for names in virtual_clusters.iter_mut().filter_map(|of| of.security.tls.as_mut()?.names.as_mut()) {
            names.instance.clone_from(&self.advertise);
        }
    }
}

impl std::fmt::Display for FleetConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let decide = if self.decide == Decide::Leader { "leader" } else { "majority" };
        let loss = if self.on_state_loss == OnStateLoss::Fence { "fence" } else { "serve" };
        let instance = self.instance.as_ref().map(|name| format!("instance: {name}, ")).unwrap_or_default();
        let host = self.advertise.as_ref().map(|host| format!("advertise: {host}, ")).unwrap_or_default();
        let peers = self.peers.as_ref().map(|peers| format!(", {peers}")).unwrap_or_default();
        write!(f, "a fleet ({instance}{host}decide: {decide}, on_state_loss: {loss}{peers})")
    }
}

/// Reads `state.fleet`, and refuses what these virtual clusters cannot do in a fleet.
pub(super) fn read_fleet(
    field: &Field<'_>,
    virtual_clusters: &[VirtualClusterConfig],
    listeners: &mut Vec<Listener>,
    problems: &mut Problems,
) -> Option<FleetConfig> {
    let table = field.table(&FLEET, "a mapping", "write fleet: {} for the defaults", problems)?;
    let deciders = [("majority", Decide::Majority), ("leader", Decide::Leader)];
    let losses = [("serve", OnStateLoss::Serve), ("fence", OnStateLoss::Fence)];
    let on_state_loss =
        table.get("on_state_loss").and_then(|f| f.choice(&losses, problems)).unwrap_or_default();
    for of in virtual_clusters {
        if of.positions == Positions::OneLog && on_state_loss == OnStateLoss::Serve {
            refuse(field, of, &refusals::SERVING_WITHOUT_STATE, problems);
        }
    }
    Some(FleetConfig {
        instance: table.get("instance").and_then(|field| read_name(field, problems)),
        advertise: table.get("advertise").and_then(|field| read_host(field, virtual_clusters, problems)),
        decide: table.get("decide").and_then(|f| f.choice(&deciders, problems)).unwrap_or_default(),
        on_state_loss,
        peers: read_peers(&table, listeners, problems),
    })
}

fn refuse(field: &Field<'_>, of: &VirtualClusterConfig, refusal: &Refusal, problems: &mut Problems) {
    let problem = format!("virtual cluster {}: {}", of.name, refusal.problem());
    problems.add(field.key, &field.path, problem, refusal.remedy);
}

fn read_name(field: &Field<'_>, problems: &mut Problems) -> Option<Arc<str>> {
    let expected = "a name of at most 253 letters, digits, `.`, `_`, `:` and `-`";
    let remedy = "write e.g. proxy-1, or { env: POD_NAME }";
    let name = field.text(expected, remedy, problems)?;
    if name.len() > MAX_NAME || !name.chars().all(|c| c.is_ascii_alphanumeric() || "._:-".contains(c)) {
        field.expected(expected, remedy, problems);
        return None;
    }
    Some(name.into())
}

fn read_host(
    field: &Field<'_>,
    virtual_clusters: &[VirtualClusterConfig],
    problems: &mut Problems,
) -> Option<Arc<str>> {
    for of in virtual_clusters.iter().filter(|of| of.mode.passthrough().is_some()) {
        refuse(field, of, &refusals::PASSTHROUGH, problems);
    }
    let (expected, remedy) =
        ("a host that clients can reach, without a port", "write e.g. proxy-1.example.com");
    let text = field.text(expected, remedy, problems)?;
    let host = match text.parse::<IpAddr>() {
        Ok(ip) => (!ip.is_unspecified()).then(|| text.into()),
        // The name of the last slot is the longest.
        Err(_) if text.contains(SLOT) => {
            valid_host(&name_of_slot(text, usize::from(MAX_SLOTS - 1))).map(|_| text.into())
        }
        Err(_) => format!("{text}:1").parse().ok().map(|address: Address| address.host),
    };
    if host.is_none() {
        field.expected(expected, remedy, problems);
    }
    host
}

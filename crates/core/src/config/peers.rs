//! The keys of `state.fleet` with which instances talk to each other.

use super::{
    Address,
    address::valid_host,
    error::Problems,
    listen::Listener,
    read::{Field, Table, duration_text},
};
use crate::limits::FAILSAFE_TIMEOUT;
use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

const TIMEOUTS: RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_secs(7 * 86_400);
const EXAMPLE: &str = "write peer_listen: 0.0.0.0:9903";

/// How the other instances reach this one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerConfig {
    /// With port 0 the system chooses one.
    pub listen: SocketAddr,
    /// The host that they connect to; `None`: an address of the listener.
    pub host: Option<Arc<str>>,
    /// The port that they connect to; `None`: that of the listener.
    pub port: Option<u16>,
    /// How long this instance serves without etcd at most, with `on_state_loss: fence`.
    pub failsafe_timeout: Duration,
}

impl fmt::Display for PeerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "peer_listen: {}", self.listen)?;
        match (self.host.clone(), self.port) {
            (Some(host), Some(port)) => write!(f, ", peer_advertise: {}", Address { host, port })?,
            (Some(host), None) => write!(f, ", peer_advertise: {host}")?,
            (None, _) => {}
        }
        write!(f, ", failsafe_timeout: {}", duration_text(self.failsafe_timeout))
    }
}

pub(super) fn read_peers(
    fleet: &Table<'_>,
    listeners: &mut Vec<Listener>,
    problems: &mut Problems,
) -> Option<PeerConfig> {
    let (advertise, timeout) = (fleet.get("peer_advertise"), fleet.get("failsafe_timeout"));
    let Some(listen) = fleet.get("peer_listen") else {
        for field in advertise.into_iter().chain(timeout) {
            problems.add(field.key, &field.path, "this key needs `peer_listen`", EXAMPLE);
        }
        return None;
    };
    let (host, port) = advertise.and_then(|field| read_advertise(field, problems)).unzip();
    let failsafe_timeout =
        timeout.and_then(|field| field.duration(TIMEOUTS, problems)).unwrap_or(FAILSAFE_TIMEOUT);
    let listen = read_listen(listen, listeners, problems)?;
    Some(PeerConfig { listen, host, port: port.flatten(), failsafe_timeout })
}

fn read_listen(
    field: &Field<'_>,
    listeners: &mut Vec<Listener>,
    problems: &mut Problems,
) -> Option<SocketAddr> {
    let expected = "an IP address of this machine with a port";
    match field.text(expected, EXAMPLE, problems)?.parse::<SocketAddr>() {
        Ok(address) if address.port() == 0 => Some(address),
        _ => super::listen::read_listen(field, expected, EXAMPLE, listeners, problems),
    }
}

fn read_advertise(field: &Field<'_>, problems: &mut Problems) -> Option<(Arc<str>, Option<u16>)> {
    let expected = "a host that the other instances can reach, with or without a port";
    let remedy = "write e.g. proxy-1.example.com:9903, or { env: POD_IP }";
    let text = field.text(expected, remedy, problems)?;
    let found = match text.parse::<Address>() {
        Ok(Address { host, port }) => Some((host, Some(port))),
        Err(_) => valid_host(text).map(|host| (host.into(), None)),
    };
    let found = found.filter(|(host, _)| !host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()));
    if found.is_none() {
        field.expected(expected, remedy, problems);
    }
    found
}

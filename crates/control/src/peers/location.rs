//! Where this process is: the address for its peers, and its seat.

use pointsman_core::{
    config::{Address, Bootstrap, Config, EtcdConfig, PeerConfig},
    limits::ETCD_TIMEOUT,
};
use pointsman_socket::Connector;
use std::{
    fs,
    net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket},
    sync::Arc,
};
use tokio::time::timeout;
use uuid::Uuid;

/// The address of a listener that is `bound` so; `None`: it is a wildcard, and no route tells which address others reach.
pub(super) async fn address(
    own: &PeerConfig,
    bound: SocketAddr,
    etcd: &EtcdConfig,
    config: &Config,
) -> Option<Address> {
    let host = match &own.host {
        Some(host) => host.clone(),
        None if bound.ip().is_unspecified() => routed(bound.ip(), etcd, config).await?.to_string().into(),
        None => bound.ip().to_string().into(),
    };
    Some(Address { host, port: own.port.unwrap_or(bound.port()) })
}

/// The address from which this machine reaches etcd, or else the clusters. It is a loopback address only if all of them are local.
async fn routed(wildcard: IpAddr, etcd: &EtcdConfig, config: &Config) -> Option<IpAddr> {
    let mut servers: Vec<&Address> = etcd.endpoints.iter().map(|endpoint| &endpoint.url.address).collect();
    for cluster in &config.clusters {
        if let Bootstrap::Static(brokers) = &cluster.bootstrap {
            servers.extend(brokers.first());
        }
    }
    let (connector, mut local) = (Connector::default(), None);
    for server in servers {
        let Ok(Ok(ips)) = timeout(ETCD_TIMEOUT, connector.resolve(&server.host)).await else { continue };
        for source in ips.into_iter().filter_map(|ip| source(wildcard, (ip, server.port).into())) {
            if !source.is_loopback() {
                return Some(source);
            }
            local.get_or_insert(source);
        }
    }
    local
}

/// Connecting a UDP socket only looks up the route, and sends nothing.
fn source(wildcard: IpAddr, to: SocketAddr) -> Option<IpAddr> {
    let socket =
        UdpSocket::bind((if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { wildcard }, 0)).ok()?;
    socket.connect(to).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Only one process at a time has the admin port in a network namespace of a running kernel. Name and host tell cloned machines apart.
pub(super) fn seat(name: &str, host: &str, admin: SocketAddr) -> Option<Arc<str>> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok().filter(|_| admin.port() != 0)?;
    let network = fs::read_link("/proc/self/ns/net").ok()?;
    let text = format!("{boot} {} {admin} {name} {host}", network.display());
    Some(Uuid::new_v5(&Uuid::NAMESPACE_OID, text.as_bytes()).simple().to_string().into())
}

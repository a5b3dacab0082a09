//! Load balancers that translate addresses. All have one address, and each host uses that of its site.

use super::{
    Descriptors, FIRST, Result,
    links::{Host, Transit},
};
use std::{
    collections::{BTreeMap, VecDeque},
    net::{Ipv4Addr, SocketAddrV4},
    os::fd::RawFd,
};

pub(crate) const BALANCER: Ipv4Addr = Ipv4Addr::new(127, 0, 3, 1);
/// The host of the balancer for all hosts that have none.
pub(crate) const ANY_HOST: &str = "anywhere";

/// The servers of each, in the order in which they get the next connections.
#[derive(Default)]
pub(super) struct Balancers(BTreeMap<Host, VecDeque<Ipv4Addr>>);

impl Descriptors {
    pub(in super::super) fn set_servers(&mut self, balancer: &str, servers: Vec<Ipv4Addr>) {
        self.balancers.0.insert(self.links.host(balancer), servers.into());
    }

    /// The clients get a reset at once. The server learns of it when its link allows.
    pub(in super::super) fn end_sessions(&mut self, balancer: &str, server: Ipv4Addr) {
        let balancer = self.links.host(balancer);
        for socket in (FIRST..).take(self.entries.len()) {
            if self.entry(socket).is_ok_and(|entry| entry.balancer == Some(balancer))
                && self.peer_address(socket).is_ok_and(|peer| *peer.ip() == server)
            {
                let _ = self.reset(socket);
            }
        }
    }

    fn reset(&mut self, socket: RawFd) -> Result<()> {
        if let Some(server) = self.stream(socket)?.receiver {
            self.stream(server)?.is_peer_closed = true;
        }
        self.shutdown(socket, libc::SHUT_RDWR)?;
        let stream = self.stream(socket)?;
        stream.in_transit.clear();
        (stream.transit, stream.is_reset) = (Transit::AtOnce, true);
        Ok(())
    }

    /// The server for a new connection to any address.
    pub(super) fn translate(&mut self, socket: RawFd, to: SocketAddrV4) -> Result<SocketAddrV4> {
        if *to.ip() != BALANCER {
            return Ok(to);
        }
        let own = self.entry(socket)?.host;
        let balancer = if self.balancers.0.contains_key(&own) { own } else { self.links.host(ANY_HOST) };
        self.entry(socket)?.balancer = Some(balancer);
        let servers = self.balancers.0.get_mut(&balancer).ok_or(libc::ECONNREFUSED)?;
        let server = servers.pop_front().ok_or(libc::ECONNREFUSED)?;
        servers.push_back(server);
        Ok(SocketAddrV4::new(server, to.port()))
    }
}

//! Network partitions. Each socket belongs to a host, and each direction between two hosts can fail.

use super::{Descriptors, FIRST, Result, Stream};
use std::{collections::BTreeMap, net::SocketAddrV4, os::fd::RawFd};

/// An index of [`Links::names`].
pub(super) type Host = usize;

/// How a direction fails.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Nothing arrives, not even the end of a connection. TCP delivers it all afterwards.
    Drops,
    /// The connections that the sender opens are ended and refused.
    Rejects,
}

#[derive(Default)]
pub(super) struct Links {
    names: Vec<String>,
    /// The host of new sockets.
    pub(super) current: Host,
    /// Who has listened at each address. A partition hides that a port is closed.
    pub(super) owners: BTreeMap<SocketAddrV4, Host>,
    failures: BTreeMap<(Host, Host), Failure>,
}

impl Links {
    fn host(&mut self, name: &str) -> Host {
        self.names.iter().position(|known| known == name).unwrap_or_else(|| {
            self.names.push(name.to_owned());
            self.names.len() - 1
        })
    }

    /// What happens to a new connection. Its handshake needs both directions.
    pub(super) fn at_connect(&self, from: Host, to: Host) -> Option<Failure> {
        self.failures.get(&(from, to)).copied().or_else(|| self.drops(to, from).then_some(Failure::Drops))
    }

    fn drops(&self, from: Host, to: Host) -> bool {
        self.failures.get(&(from, to)) == Some(&Failure::Drops)
    }
}

impl Descriptors {
    pub(in super::super) fn set_host(&mut self, name: &str) {
        self.links.current = self.links.host(name);
    }

    pub(in super::super) fn set_failures(
        &mut self,
        failures: impl Iterator<Item = (String, String, Failure)>,
    ) {
        self.links.failures =
            failures.map(|(from, to, how)| ((self.links.host(&from), self.links.host(&to)), how)).collect();
        for socket in (FIRST..).take(self.entries.len()) {
            // It fails for descriptors that are no connections.
            let _ = self.apply_failures(socket);
        }
    }

    fn apply_failures(&mut self, socket: RawFd) -> Result<()> {
        if let Some(to) = self.entry(socket)?.dialing.take()
            && self.connect(socket, to).is_err()
        {
            let refused = Stream::to(socket, to, self.links.owners[&to]);
            self.entry(socket)?.stream =
                Some(Stream { sender: None, receiver: None, is_reset: true, ..refused });
        }
        let (own, peer) = (self.entry(socket)?.host, self.stream(socket)?.peer_host);
        let (drops, stream) = (self.links.drops(peer, own), self.stream(socket)?);
        // An end that has arrived cannot be taken back: tokio would keep reading.
        stream.is_held = drops && (stream.is_held || stream.sender.is_some());
        let has_dialed = self.peer_address(socket)?.port() < super::EPHEMERAL;
        if has_dialed && self.links.at_connect(own, peer) == Some(Failure::Rejects) {
            self.shutdown(socket, libc::SHUT_RDWR)?;
        }
        self.wake(socket)
    }
}

//! Network partitions. Each socket belongs to a host, and each direction between two hosts can fail.

use super::{Descriptors, FIRST, Result, Stream};
use crate::sys;
use pointsman_testkit::{rng::Rng, sites::Failure};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddrV4,
    os::fd::RawFd,
    time::Duration,
};

/// An index of [`Links::names`].
pub(super) type Host = usize;

#[derive(Default)]
pub(super) struct Links {
    names: Vec<String>,
    /// The host of new sockets.
    pub(super) current: Host,
    /// Who has listened at each address. A partition hides that a port is closed.
    pub(super) owners: BTreeMap<SocketAddrV4, Host>,
    failures: BTreeMap<(Host, Host), Failure>,
    /// The time of each [`Transit::Until`], with its socket. That may have been closed since.
    arrivals: BTreeSet<(Duration, RawFd)>,
    /// How long after a silence a closed socket may deliver what it holds. TCP doubles the time between its attempts.
    lingering: Option<(Duration, Rng)>,
}

/// When a socket gets what its other end does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Transit {
    AtOnce,
    /// A silence hides all of it, also the end of the connection.
    Held,
    Until(Duration),
}

impl Links {
    pub(super) fn host(&mut self, name: &str) -> Host {
        self.names.iter().position(|known| known == name).unwrap_or_else(|| {
            self.names.push(name.to_owned());
            self.names.len() - 1
        })
    }

    /// What happens to a new connection. Its handshake needs both directions.
    pub(super) fn at_connect(&self, from: Host, to: Host) -> Option<Failure> {
        match self.failures.get(&(from, to)) {
            Some(Failure::Delay(_)) | None => self.is_silent(to, from).then_some(Failure::Silence),
            failure => failure.copied(),
        }
    }

    fn is_silent(&self, from: Host, to: Host) -> bool {
        self.failures.get(&(from, to)) == Some(&Failure::Silence)
    }

    fn draw_lingering(&mut self) -> Option<Duration> {
        let (longest, rng) = self.lingering.as_mut()?;
        Some(rng.ms(0, longest.as_millis().try_into().ok()?))
    }
}

impl Descriptors {
    pub(in super::super) fn set_host(&mut self, name: &str) {
        self.links.current = self.links.host(name);
    }

    pub(in super::super) fn set_lingering(&mut self, longest: Duration, rng: Rng) {
        self.links.lingering = Some((longest, rng));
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

    /// The times of the first and the last bytes that are on their way.
    pub(in super::super) fn arrivals(&self) -> Option<(Duration, Duration)> {
        Some((self.links.arrivals.first()?.0, self.links.arrivals.last()?.0))
    }

    /// Lets the first of them arrive, if they are due.
    pub(in super::super) fn deliver_first(&mut self) {
        let Some(&(at, socket)) = self.links.arrivals.first().filter(|(at, _)| *at <= sys::now()) else {
            return;
        };
        self.links.arrivals.pop_first();
        if self.stream(socket).is_ok_and(|stream| stream.transit == Transit::Until(at)) {
            let _ = self.deliver(socket);
        }
    }

    /// The other end is about to send bytes or its end. On a slow link they travel with all that follows them meanwhile.
    pub(super) fn depart(&mut self, receiver: RawFd) -> Result<()> {
        let (own, stream) = (self.entry(receiver)?.host, self.stream(receiver)?);
        let (peer, transit) = (stream.peer_host, stream.transit);
        match self.links.failures.get(&(peer, own)) {
            Some(&Failure::Delay(delay)) if transit == Transit::AtOnce => self.deliver_after(receiver, delay),
            _ => Ok(()),
        }
    }

    fn deliver_after(&mut self, socket: RawFd, time: Duration) -> Result<()> {
        let at = sys::now() + time;
        self.stream(socket)?.transit = Transit::Until(at);
        self.links.arrivals.insert((at, socket));
        Ok(())
    }

    fn deliver(&mut self, socket: RawFd) -> Result<()> {
        let stream = self.stream(socket)?;
        stream.transit = Transit::AtOnce;
        stream.input.append(&mut stream.in_transit);
        self.wake(socket)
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
        let (is_silent, stream) = (self.links.is_silent(peer, own), self.stream(socket)?);
        let is_abandoned = stream.is_peer_closed && !stream.in_transit.is_empty();
        let (transit, has_ended) = (stream.transit, stream.sender.is_none());
        match transit {
            // An end that has arrived cannot be taken back: tokio would keep reading.
            Transit::AtOnce if has_ended => {}
            _ if is_silent => self.stream(socket)?.transit = Transit::Held,
            Transit::Held if is_abandoned && let Some(time) = self.links.draw_lingering() => {
                self.deliver_after(socket, time)?;
            }
            Transit::Held => self.deliver(socket)?,
            Transit::AtOnce | Transit::Until(_) => {}
        }
        let has_dialed = self.peer_address(socket)?.port() < super::EPHEMERAL;
        if has_dialed && self.links.at_connect(own, peer) == Some(Failure::Reset) {
            self.shutdown(socket, libc::SHUT_RDWR)?;
        }
        self.wake(socket)
    }
}

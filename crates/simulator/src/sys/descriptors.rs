//! Sockets, epoll instances and eventfds in memory. They behave like non-blocking Unix sockets with edge-triggered epoll.

mod balancers;
mod links;

pub(crate) use balancers::{ANY_HOST, BALANCER};

use balancers::Balancers;
use libc::{EAGAIN, EBADF, ECONNREFUSED, ECONNRESET, ENOTCONN, EPIPE, c_int, epoll_event};
use links::{Host, Links, Transit};
use pointsman_testkit::sites::Failure;
use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    net::{Ipv4Addr, SocketAddrV4},
    os::fd::RawFd,
};

/// Lower descriptors are the kernel's.
pub(super) const FIRST: RawFd = 128;
/// Ports from here on are assigned by the network.
pub(super) const EPHEMERAL: u16 = 32_768;

/// The error is an `errno`.
pub(super) type Result<T> = std::result::Result<T, c_int>;

#[derive(Default)]
pub(super) struct Descriptors {
    entries: Vec<Option<Entry>>,
    free: Vec<RawFd>,
    listeners: BTreeMap<SocketAddrV4, RawFd>,
    ports: u16,
    links: Links,
    balancers: Balancers,
}

#[derive(Default)]
struct Entry {
    /// A duplicate has the same number.
    duplicates: usize,
    address: Option<SocketAddrV4>,
    stream: Option<Stream>,
    host: Host,
    /// The address to which it connects when a partition ends.
    dialing: Option<SocketAddrV4>,
    /// The load balancer through which it has connected.
    balancer: Option<Host>,
    /// With a linger of zero, closing it discards what it has not delivered.
    aborts: bool,
    /// The backlog of a listener, or the ready list of an epoll instance.
    queue: VecDeque<RawFd>,
    /// It is an eventfd that has been written to.
    is_signalled: bool,
    /// Its epoll instance and interest.
    watch: Option<(RawFd, epoll_event)>,
}

struct Stream {
    /// The other end, while this one can send.
    receiver: Option<RawFd>,
    /// The other end, while it can send.
    sender: Option<RawFd>,
    peer_address: SocketAddrV4,
    input: Vec<u8>,
    /// The other end was closed with unread input.
    is_reset: bool,
    peer_host: Host,
    transit: Transit,
    /// What the other end has written, and has not arrived. It is empty while `transit` is `AtOnce`.
    in_transit: Vec<u8>,
    /// The other end is closed, so only its kernel still sends.
    is_peer_closed: bool,
}

impl Descriptors {
    pub(super) fn open(&mut self) -> RawFd {
        let descriptor = self.free.pop().unwrap_or_else(|| {
            self.entries.push(None);
            FIRST + RawFd::try_from(self.entries.len() - 1).expect("few descriptors")
        });
        self.entries[index(descriptor)] = Some(Entry { host: self.links.current, ..Entry::default() });
        descriptor
    }

    pub(super) fn duplicate(&mut self, descriptor: RawFd) -> Result<RawFd> {
        self.entry(descriptor)?.duplicates += 1;
        Ok(descriptor)
    }

    pub(super) fn close(&mut self, descriptor: RawFd) -> Result<()> {
        let entry = self.entry(descriptor)?;
        if entry.duplicates > 0 {
            entry.duplicates -= 1;
            return Ok(());
        }
        if let Some(stream) = &entry.stream {
            let (has_unread, aborts) = (!stream.input.is_empty(), entry.aborts);
            if let Some(peer) = stream.sender.or(stream.receiver) {
                let other = self.stream(peer)?;
                other.is_peer_closed = true;
                other.is_reset |= has_unread && other.receiver.is_some();
                if has_unread || aborts {
                    other.in_transit.clear();
                }
            }
            self.shutdown(descriptor, libc::SHUT_RDWR)?;
        } else if entry.address.is_some() {
            mem::take(&mut entry.queue).into_iter().try_for_each(|waiting| self.close(waiting))?;
            self.listeners.retain(|_, listener| *listener != descriptor);
        } else {
            for entry in self.entries.iter_mut().flatten() {
                entry.watch.take_if(|(epoll, _)| *epoll == descriptor);
            }
        }
        self.watch(descriptor, None)?;
        self.entries[index(descriptor)] = None;
        self.free.push(descriptor);
        Ok(())
    }

    /// Follows `SO_LINGER`.
    pub(super) fn set_aborts(&mut self, socket: RawFd, aborts: bool) -> Result<()> {
        self.entry(socket).map(|entry| entry.aborts = aborts)
    }

    pub(super) fn bind(&mut self, socket: RawFd, mut address: SocketAddrV4) -> Result<SocketAddrV4> {
        if address.port() == 0 {
            self.ports = self.ports.wrapping_add(1);
            address.set_port(EPHEMERAL | self.ports);
        }
        Ok(*self.entry(socket)?.address.get_or_insert(address))
    }

    pub(super) fn listen(&mut self, socket: RawFd) -> Result<()> {
        let address = self.address(socket)?;
        self.listeners.insert(address, socket);
        self.links.owners.insert(address, self.links.current);
        Ok(())
    }

    pub(super) fn connect(&mut self, socket: RawFd, to: SocketAddrV4) -> Result<()> {
        let to = self.translate(socket, to)?;
        let (own, peer) = (self.entry(socket)?.host, *self.links.owners.get(&to).ok_or(ECONNREFUSED)?);
        match self.links.at_connect(own, peer) {
            Some(Failure::Silence) => return self.entry(socket).map(|entry| entry.dialing = Some(to)),
            Some(Failure::Reset) => return Err(ECONNREFUSED),
            Some(Failure::Delay(_)) | None => {}
        }
        let listener = *self.listeners.get(&to).ok_or(ECONNREFUSED)?;
        let from = self.bind(socket, SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0))?;
        let accepted = self.open();
        self.bind(accepted, to)?;
        self.entry(accepted)?.host = peer;
        self.entry(accepted)?.stream = Some(Stream::to(socket, from, own));
        self.entry(socket)?.stream = Some(Stream::to(accepted, to, peer));
        self.entry(listener)?.queue.push_back(accepted);
        self.wake(listener)
    }

    pub(super) fn accept(&mut self, listener: RawFd) -> Result<RawFd> {
        self.entry(listener)?.queue.pop_front().ok_or(EAGAIN)
    }

    pub(super) fn address(&mut self, socket: RawFd) -> Result<SocketAddrV4> {
        self.entry(socket)?.address.ok_or(ENOTCONN)
    }

    pub(super) fn peer_address(&mut self, socket: RawFd) -> Result<SocketAddrV4> {
        Ok(self.stream(socket)?.peer_address)
    }

    /// The connecting end of each connection.
    pub(super) fn connections(&mut self) -> Vec<RawFd> {
        let all = (FIRST..).take(self.entries.len());
        all.filter(|socket| self.peer_address(*socket).is_ok_and(|peer| peer.port() < EPHEMERAL)).collect()
    }

    /// Writes to a socket or an eventfd. It never blocks.
    pub(super) fn write(&mut self, descriptor: RawFd, bytes: &[u8]) -> Result<usize> {
        let entry = self.entry(descriptor)?;
        if let Some(stream) = &entry.stream {
            let Some(receiver) = stream.receiver else {
                return (stream.transit != Transit::AtOnce).then_some(bytes.len()).ok_or(EPIPE);
            };
            self.depart(receiver)?;
            let other = self.stream(receiver)?;
            let queue =
                if other.transit == Transit::AtOnce { &mut other.input } else { &mut other.in_transit };
            queue.extend_from_slice(bytes);
            self.wake(receiver)?;
        } else {
            entry.is_signalled = true;
            self.wake(descriptor)?;
        }
        Ok(bytes.len())
    }

    /// The unread bytes of a socket. They are empty only at the end of the stream.
    pub(super) fn input(&mut self, socket: RawFd) -> Result<&mut Vec<u8>> {
        let stream = self.stream(socket)?;
        match stream.input.is_empty() {
            true if stream.transit != Transit::AtOnce => Err(EAGAIN),
            true if mem::take(&mut stream.is_reset) => Err(ECONNRESET),
            true if stream.sender.is_some() => Err(EAGAIN),
            _ => Ok(&mut stream.input),
        }
    }

    pub(super) fn shutdown(&mut self, socket: RawFd, how: c_int) -> Result<()> {
        if let Some(receiver) = self.stream(socket)?.receiver.take_if(|_| how != libc::SHUT_RD) {
            self.depart(receiver)?;
            self.stream(receiver)?.sender = None;
            self.wake(receiver)?;
        }
        if let Some(sender) = self.stream(socket)?.sender.filter(|_| how != libc::SHUT_WR) {
            self.shutdown(sender, libc::SHUT_WR)?;
        }
        self.wake(socket)
    }

    /// Replaces the registration of a descriptor with an epoll instance.
    pub(super) fn watch(&mut self, descriptor: RawFd, watch: Option<(RawFd, epoll_event)>) -> Result<()> {
        if let Some((epoll, _)) = mem::replace(&mut self.entry(descriptor)?.watch, watch) {
            self.entry(epoll)?.queue.retain(|ready| *ready != descriptor);
        }
        self.wake(descriptor)
    }

    pub(super) fn has_events(&mut self, epoll: RawFd) -> bool {
        self.entry(epoll).is_ok_and(|epoll| !epoll.queue.is_empty())
    }

    pub(super) fn next_event(&mut self, epoll: RawFd) -> Option<epoll_event> {
        loop {
            let ready = self.entry(epoll).ok()?.queue.pop_front()?;
            if let Some(event) = self.entry(ready).ok()?.event() {
                return Some(event);
            }
        }
    }

    fn wake(&mut self, descriptor: RawFd) -> Result<()> {
        let Some((epoll, _)) = self.entry(descriptor)?.watch else { return Ok(()) };
        let ready = &mut self.entry(epoll)?.queue;
        if !ready.contains(&descriptor) {
            ready.push_back(descriptor);
        }
        Ok(())
    }

    fn entry(&mut self, descriptor: RawFd) -> Result<&mut Entry> {
        self.entries.get_mut(index(descriptor)).and_then(Option::as_mut).ok_or(EBADF)
    }

    fn stream(&mut self, socket: RawFd) -> Result<&mut Stream> {
        self.entry(socket)?.stream.as_mut().ok_or(ENOTCONN)
    }
}

impl Entry {
    fn event(&self) -> Option<epoll_event> {
        let (_, interest) = self.watch?;
        let state = match &self.stream {
            Some(stream) => stream.readiness() | libc::EPOLLOUT,
            None if self.is_signalled || !self.queue.is_empty() => libc::EPOLLIN,
            None => 0,
        };
        let events = state.cast_unsigned() & (interest.events | libc::EPOLLHUP.cast_unsigned());
        (events != 0).then_some(epoll_event { events, ..interest })
    }
}

impl Stream {
    fn to(peer: RawFd, peer_address: SocketAddrV4, peer_host: Host) -> Self {
        Self {
            receiver: Some(peer),
            sender: Some(peer),
            peer_address,
            input: Vec::new(),
            is_reset: false,
            peer_host,
            transit: Transit::AtOnce,
            in_transit: Vec::new(),
            is_peer_closed: false,
        }
    }

    fn readiness(&self) -> c_int {
        let has_ended = self.sender.is_none() && self.transit == Transit::AtOnce;
        match self.receiver {
            None if has_ended => libc::EPOLLIN | libc::EPOLLRDHUP | libc::EPOLLHUP,
            Some(_) if has_ended => libc::EPOLLIN | libc::EPOLLRDHUP,
            _ if self.input.is_empty() => 0,
            _ => libc::EPOLLIN,
        }
    }
}

fn index(descriptor: RawFd) -> usize {
    usize::try_from(descriptor - FIRST).unwrap_or(usize::MAX)
}

//! The network of a day with large records, which Pointsman splices: each TCP socket is a Unix socket, whose abstract name contains its IPv4 address.
//!
//! The kernel delivers to a Unix socket before the call returns and has no timers for it, so its behaviour repeats exactly.

use super::{descriptors::EPHEMERAL, narrow, network::fail};
use libc::{c_int, c_long};
use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddrV4},
    os::fd::RawFd,
    sync::{Mutex, MutexGuard, PoisonError},
};

const NAME_LENGTH: u32 = 21;
const _: () = assert!(size_of::<Name>() == NAME_LENGTH as usize);

static NETWORK: Mutex<Network> =
    Mutex::new(Network { id: 0, names: 0, highest: 0, listeners: BTreeMap::new() });

struct Network {
    /// Keeps simulations on one machine apart.
    id: u64,
    names: u32,
    /// The highest descriptor of a socket.
    highest: RawFd,
    /// The last socket that listened at each address. If it is closed, the kernel refuses connections.
    listeners: BTreeMap<SocketAddrV4, Name>,
}

/// A `sockaddr_un`.
#[derive(Clone, Copy, Default)]
#[repr(C, packed)]
struct Name {
    family: u16,
    /// Zero makes the name abstract.
    zero: u8,
    network: u64,
    serial: u32,
    ip: u32,
    port: u16,
}

fn network() -> MutexGuard<'static, Network> {
    NETWORK.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Gives the network its id. Call it while chance is still real.
pub(super) fn draw_id() {
    let mut id = 0_u64;
    // SAFETY: the pointer and the length are those of `id`.
    unsafe { libc::getrandom((&raw mut id).cast(), size_of_val(&id), 0) };
    network().id = id;
}

/// The connecting end of each open connection.
pub(super) fn connections() -> Vec<RawFd> {
    let highest = network().highest;
    let dials =
        |socket: &RawFd| Name::of(*socket, libc::SYS_getpeername).is_some_and(|peer| peer.port < EPHEMERAL);
    (0..=highest).filter(dials).collect()
}

impl Name {
    fn new(address: SocketAddrV4) -> Self {
        let mut network = network();
        network.names += 1;
        let free = EPHEMERAL | u16::try_from(network.names % u32::from(EPHEMERAL)).unwrap_or(0);
        Self {
            family: u16::try_from(libc::AF_UNIX).unwrap_or(0),
            zero: 0,
            network: network.id,
            serial: network.names,
            ip: address.ip().to_bits(),
            port: if address.port() == 0 { free } else { address.port() },
        }
    }

    /// The result of `getsockname` or `getpeername`, if it is a name in this network.
    fn of(socket: c_int, call: c_long) -> Option<Self> {
        let (mut name, mut length) = (Self::default(), NAME_LENGTH);
        // SAFETY: the kernel writes at most `length` bytes, and any bytes are a valid name.
        let result = unsafe { libc::syscall(call, socket, &raw mut name, &raw mut length) };
        (result == 0 && { name.network } == network().id).then_some(name)
    }

    /// Calls `bind` or `connect`.
    fn pass(self, socket: c_int, call: c_long) -> c_int {
        // SAFETY: the kernel reads the name, which has this length.
        narrow(unsafe { libc::syscall(call, socket, &raw const self, NAME_LENGTH) })
    }

    fn address(self) -> SocketAddrV4 {
        SocketAddrV4::new(self.ip.into(), self.port)
    }
}

pub(super) fn socket(kind: c_int) -> c_int {
    // SAFETY: it takes numbers.
    let socket = narrow(unsafe { libc::syscall(libc::SYS_socket, libc::AF_UNIX, kind, 0) });
    let mut network = network();
    network.highest = network.highest.max(socket);
    socket
}

pub(super) fn bind(socket: c_int, address: SocketAddrV4) -> c_int {
    Name::new(address).pass(socket, libc::SYS_bind)
}

/// Takes the longest backlog that the kernel allows, because the network in memory has no limit. Probes fill tokio's 128 within seconds of a hang.
pub(super) fn listen(socket: c_int) -> c_int {
    let Some(name) = Name::of(socket, libc::SYS_getsockname) else { return fail(libc::EINVAL) };
    network().listeners.insert(name.address(), name);
    // SAFETY: it takes numbers.
    narrow(unsafe { libc::syscall(libc::SYS_listen, socket, c_int::MAX) })
}

pub(super) fn connect(socket: c_int, address: SocketAddrV4) -> c_int {
    let listener = network().listeners.get(&address).copied();
    let Some(listener) = listener else { return fail(libc::ECONNREFUSED) };
    // This fails for a socket that has an address already.
    bind(socket, SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0));
    let result = listener.pass(socket, libc::SYS_connect);
    // A full backlog lets TCP time out. Pointsman would take `EAGAIN` for a shortage of its own host, and discard the probe.
    let is_full = result < 0 && io::Error::last_os_error().kind() == io::ErrorKind::WouldBlock;
    if is_full { fail(libc::ETIMEDOUT) } else { result }
}

/// The result of `getsockname` or `getpeername`.
pub(super) fn address(socket: c_int, call: c_long) -> Result<SocketAddrV4, c_int> {
    Name::of(socket, call).map(Name::address).ok_or(libc::ENOTCONN)
}

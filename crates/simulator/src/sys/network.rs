//! The network of a simulation: each TCP socket is a Unix socket, whose abstract name contains its IPv4 address.
//!
//! The kernel delivers to a Unix socket before the call returns and has no timers for it, so its behaviour repeats exactly. No real port is
//! used, and no other process can be reached.

use super::{is_simulated, narrow};
use libc::{c_int, c_long, c_void, sockaddr, sockaddr_in, socklen_t};
use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    net::{Ipv4Addr, SocketAddrV4},
    os::fd::RawFd,
    sync::{Mutex, MutexGuard, PoisonError},
    thread,
};

/// Ports from here on are assigned by the network.
const EPHEMERAL: u16 = 32_768;
const NAME_LENGTH: u32 = 21;
const ADDRESS_LENGTH: u32 = 16;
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

/// Gives the network its id, while chance is still real. Another thread draws it, so that this one has no hash keys yet.
pub(super) fn draw_id() {
    let drawn = thread::spawn(|| RandomState::new().hash_one(())).join();
    network().id = drawn.unwrap_or_default();
}

/// The connecting end of each open connection.
pub(crate) fn connections() -> Vec<RawFd> {
    let highest = network().highest;
    let dials =
        |socket: &RawFd| Name::of(*socket, libc::SYS_getpeername).is_some_and(|peer| peer.port < EPHEMERAL);
    (0..=highest).filter(dials).collect()
}

/// Ends a connection in both directions.
pub(crate) fn cut(socket: RawFd) {
    // SAFETY: it takes numbers, and the descriptor stays open.
    unsafe { libc::shutdown(socket, libc::SHUT_RDWR) };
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

fn fail(code: c_int) -> c_int {
    // SAFETY: each thread has its own `errno`.
    unsafe { libc::__errno_location().write(code) };
    -1
}

/// # Safety
/// `address` points to a `sockaddr_in`: [`socket`] refuses other families.
unsafe fn read(address: *const sockaddr) -> SocketAddrV4 {
    // SAFETY: see above.
    let address = unsafe { address.cast::<sockaddr_in>().read_unaligned() };
    SocketAddrV4::new(u32::from_be(address.sin_addr.s_addr).into(), u16::from_be(address.sin_port))
}

/// # Safety
/// The arguments of `getsockname` or `getpeername`.
unsafe fn report(call: c_long, socket: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int {
    // SAFETY: the caller provides `length`, and that many bytes at `address`.
    unsafe {
        let Some(name) = Name::of(socket, call).filter(|_| length.read() >= ADDRESS_LENGTH) else {
            return narrow(libc::syscall(call, socket, address, length));
        };
        address.cast::<sockaddr_in>().write_unaligned(sockaddr_in {
            sin_family: u16::try_from(libc::AF_INET).unwrap_or(0),
            sin_port: name.port.to_be(),
            sin_addr: libc::in_addr { s_addr: name.ip.to_be() },
            sin_zero: [0; 8],
        });
        length.write(ADDRESS_LENGTH);
    }
    0
}

/// Only simulations have sockets.
#[unsafe(no_mangle)]
extern "C" fn socket(family: c_int, kind: c_int, _protocol: c_int) -> c_int {
    let is_stream = kind & !(libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK) == libc::SOCK_STREAM;
    if !is_simulated() || family != libc::AF_INET || !is_stream {
        return fail(libc::EAFNOSUPPORT);
    }
    // SAFETY: it takes numbers.
    let socket = narrow(unsafe { libc::syscall(libc::SYS_socket, libc::AF_UNIX, kind, 0) });
    let mut network = network();
    network.highest = network.highest.max(socket);
    socket
}

#[unsafe(no_mangle)]
unsafe extern "C" fn bind(socket: c_int, address: *const sockaddr, _: socklen_t) -> c_int {
    // SAFETY: the caller passes an address of the socket's family.
    Name::new(unsafe { read(address) }).pass(socket, libc::SYS_bind)
}

#[unsafe(no_mangle)]
extern "C" fn listen(socket: c_int, backlog: c_int) -> c_int {
    let Some(name) = Name::of(socket, libc::SYS_getsockname) else { return fail(libc::EINVAL) };
    network().listeners.insert(name.address(), name);
    // SAFETY: it takes numbers.
    narrow(unsafe { libc::syscall(libc::SYS_listen, socket, backlog) })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn connect(socket: c_int, address: *const sockaddr, _: socklen_t) -> c_int {
    // SAFETY: the caller passes an address of the socket's family.
    let listener = network().listeners.get(&unsafe { read(address) }).copied();
    let Some(listener) = listener else { return fail(libc::ECONNREFUSED) };
    // This fails for a socket that has an address already.
    Name::new(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)).pass(socket, libc::SYS_bind);
    listener.pass(socket, libc::SYS_connect)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn accept4(
    listener: c_int,
    peer: *mut sockaddr,
    length: *mut socklen_t,
    flags: c_int,
) -> c_int {
    // SAFETY: the kernel gets no pointers, and `report` those of the caller.
    unsafe {
        let socket = narrow(libc::syscall(libc::SYS_accept4, listener, 0_usize, 0_usize, flags));
        if socket >= 0 && !peer.is_null() {
            report(libc::SYS_getpeername, socket, peer, length);
        }
        socket
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getsockname(socket: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int {
    // SAFETY: the caller's arguments.
    unsafe { report(libc::SYS_getsockname, socket, address, length) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getpeername(socket: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int {
    // SAFETY: the caller's arguments.
    unsafe { report(libc::SYS_getpeername, socket, address, length) }
}

/// Unix sockets need none of TCP's options.
#[unsafe(no_mangle)]
extern "C" fn setsockopt(_: c_int, _: c_int, _: c_int, _: *const c_void, _: socklen_t) -> c_int {
    0
}

//! The socket and epoll calls of a simulation. They go to [`Descriptors`] in memory, or else to the kernel's [`unix`] sockets.
//!
//! No real port is used, and no other process can be reached.

use super::{
    add_to_digest,
    descriptors::{Descriptors, FIRST, Result},
    is_simulated, narrow, unix,
};
use libc::{
    c_int, c_uint, c_ulong, c_void, epoll_event, iovec, pollfd, size_t, sockaddr, sockaddr_in, socklen_t,
    ssize_t, syscall,
};
use pointsman_testkit::{rng::Rng, sites::Failure};
use std::{
    net::{Ipv4Addr, SocketAddrV4},
    os::fd::RawFd,
    ptr, slice,
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

const ADDRESS_LENGTH: u32 = 16;
/// The bytes of each read that enter the digest. More would only take time.
const HASHED: usize = 64;

static MEMORY: OnceLock<Mutex<Descriptors>> = OnceLock::new();

/// Keeps all later sockets in memory. That is faster, but `splice` fails on them, and writes never block.
pub(crate) fn keep_in_memory() {
    MEMORY.get_or_init(Mutex::default);
}

/// The connecting end of each open connection.
pub(crate) fn connections() -> Vec<RawFd> {
    memory().map_or_else(unix::connections, |mut memory| memory.connections())
}

/// Names the host to which new sockets belong.
pub(crate) fn set_host(name: &str) {
    memory().into_iter().for_each(|mut memory| memory.set_host(name));
}

/// Replaces the list of failed directions, each with its sending and its receiving host.
pub(crate) fn set_failures(failures: impl Iterator<Item = (String, String, Failure)>) {
    with_partitions().set_failures(failures);
}

/// A socket that is closed during a silence delivers what it holds up to so long after that has ended. By default it does so at once.
pub(crate) fn set_lingering(longest: Duration, rng: Rng) {
    with_partitions().set_lingering(longest, rng);
}

/// The load balancer of a host gives new connections to these servers, in turn.
pub(crate) fn set_servers(balancer: &str, servers: Vec<Ipv4Addr>) {
    with_partitions().set_servers(balancer, servers);
}

/// The load balancer of a host closes its connections to a server.
pub(crate) fn end_sessions(balancer: &str, server: Ipv4Addr) {
    with_partitions().end_sessions(balancer, server);
}

/// When the first and the last bytes that are on their way arrive.
pub(crate) fn arrivals() -> Option<(Duration, Duration)> {
    memory()?.arrivals()
}

/// Lets the first of them arrive, if they are due.
pub(crate) fn deliver_first() {
    with_partitions().deliver_first();
}

/// Ends a connection in both directions.
pub(crate) fn cut(socket: RawFd) {
    shutdown(socket, libc::SHUT_RDWR);
}

/// Which of these epoll instances have events. Negative descriptors have none.
pub(crate) fn readable(epolls: impl Iterator<Item = RawFd>) -> Vec<bool> {
    if let Some(mut memory) = memory() {
        return epolls.map(|epoll| memory.has_events(epoll)).collect();
    }
    let mut polled: Vec<pollfd> = epolls.map(|fd| pollfd { fd, events: libc::POLLIN, revents: 0 }).collect();
    // SAFETY: the pointer and the length are those of the vector.
    unsafe { libc::poll(polled.as_mut_ptr(), polled.len() as libc::nfds_t, 0) };
    polled.iter().map(|polled| polled.revents != 0).collect()
}

/// `epoll_wait` without waiting.
///
/// # Safety
/// `events` has room for `most` events.
pub(super) unsafe fn take_events(epoll: c_int, events: *mut epoll_event, most: c_int) -> c_int {
    let Some(mut memory) = memory() else {
        // SAFETY: the caller's arguments, and no signal mask.
        return unsafe { libc::epoll_pwait(epoll, events, most, 0, ptr::null()) };
    };
    for found in 0..most {
        let Some(event) = memory.next_event(epoll) else { return found };
        // SAFETY: see above.
        unsafe { events.offset(found as isize).write(event) };
    }
    most
}

pub(super) fn fail(code: c_int) -> c_int {
    // SAFETY: each thread has its own `errno`.
    unsafe { libc::__errno_location().write(code) };
    -1
}

fn memory() -> Option<MutexGuard<'static, Descriptors>> {
    MEMORY.get().map(|memory| memory.lock().unwrap_or_else(PoisonError::into_inner))
}

fn with_partitions() -> MutexGuard<'static, Descriptors> {
    memory().expect("only the network in memory has partitions")
}

fn memory_of(descriptor: RawFd) -> Option<MutexGuard<'static, Descriptors>> {
    if descriptor >= FIRST { memory() } else { None }
}

fn status<T>(result: Result<T>) -> c_int {
    result.map_or_else(fail, |_| 0)
}

fn size(result: Result<usize>) -> ssize_t {
    result.map_or_else(|code| fail(code) as ssize_t, usize::cast_signed)
}

/// # Safety
/// `address` points to a `sockaddr_in`: [`socket`] refuses other families.
unsafe fn read_address(address: *const sockaddr) -> SocketAddrV4 {
    // SAFETY: see above.
    let address = unsafe { address.cast::<sockaddr_in>().read_unaligned() };
    SocketAddrV4::new(u32::from_be(address.sin_addr.s_addr).into(), u16::from_be(address.sin_port))
}

/// # Safety
/// `length` is valid, and `to` has that many bytes.
unsafe fn write_address(address: SocketAddrV4, to: *mut sockaddr, length: *mut socklen_t) {
    // SAFETY: see above.
    unsafe {
        if length.replace(ADDRESS_LENGTH) >= ADDRESS_LENGTH {
            to.cast::<sockaddr_in>().write_unaligned(sockaddr_in {
                sin_family: u16::try_from(libc::AF_INET).unwrap_or(0),
                sin_port: address.port().to_be(),
                sin_addr: libc::in_addr { s_addr: address.ip().to_bits().to_be() },
                sin_zero: [0; 8],
            });
        }
    }
}

/// Only simulations have sockets.
#[unsafe(no_mangle)]
extern "C" fn socket(family: c_int, kind: c_int, _protocol: c_int) -> c_int {
    let is_stream = kind & !(libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK) == libc::SOCK_STREAM;
    if !is_simulated() || family != libc::AF_INET || !is_stream {
        return fail(libc::EAFNOSUPPORT);
    }
    memory().map_or_else(|| unix::socket(kind), |mut memory| memory.open())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn bind(socket: c_int, address: *const sockaddr, _: socklen_t) -> c_int {
    // SAFETY: the caller passes an address of the socket's family.
    let address = unsafe { read_address(address) };
    memory().map_or_else(|| unix::bind(socket, address), |mut memory| status(memory.bind(socket, address)))
}

#[unsafe(no_mangle)]
extern "C" fn listen(socket: c_int, _backlog: c_int) -> c_int {
    memory().map_or_else(|| unix::listen(socket), |mut memory| status(memory.listen(socket)))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn connect(socket: c_int, address: *const sockaddr, _: socklen_t) -> c_int {
    // SAFETY: the caller passes an address of the socket's family.
    let to = unsafe { read_address(address) };
    memory().map_or_else(|| unix::connect(socket, to), |mut memory| status(memory.connect(socket, to)))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn accept4(
    listener: c_int,
    peer: *mut sockaddr,
    length: *mut socklen_t,
    flags: c_int,
) -> c_int {
    let socket = match memory() {
        Some(mut memory) => memory.accept(listener).unwrap_or_else(fail),
        // SAFETY: the kernel gets no pointers.
        None => narrow(unsafe { syscall(libc::SYS_accept4, listener, 0_usize, 0_usize, flags) }),
    };
    if socket >= 0 && !peer.is_null() {
        // SAFETY: the caller's arguments.
        unsafe { getpeername(socket, peer, length) };
    }
    socket
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getsockname(socket: c_int, to: *mut sockaddr, length: *mut socklen_t) -> c_int {
    let address = memory()
        .map_or_else(|| unix::address(socket, libc::SYS_getsockname), |mut memory| memory.address(socket));
    // SAFETY: the caller's arguments.
    status(address.map(|address| unsafe { write_address(address, to, length) }))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getpeername(socket: c_int, to: *mut sockaddr, length: *mut socklen_t) -> c_int {
    let address = memory().map_or_else(
        || unix::address(socket, libc::SYS_getpeername),
        |mut memory| memory.peer_address(socket),
    );
    // SAFETY: the caller's arguments.
    status(address.map(|address| unsafe { write_address(address, to, length) }))
}

/// Of TCP's options, only `SO_LINGER` has an effect.
#[unsafe(no_mangle)]
unsafe extern "C" fn setsockopt(
    socket: c_int,
    level: c_int,
    name: c_int,
    value: *const c_void,
    _: socklen_t,
) -> c_int {
    let is_linger = (level, name) == (libc::SOL_SOCKET, libc::SO_LINGER);
    let Some(mut memory) = memory_of(socket).filter(|_| is_linger) else { return 0 };
    // SAFETY: the caller passes the type of that option.
    let linger = unsafe { value.cast::<libc::linger>().read_unaligned() };
    status(memory.set_aborts(socket, linger.l_onoff != 0 && linger.l_linger == 0))
}

/// Every option is zero. That includes `SO_ERROR`, so a delayed refusal shows as a reset.
#[unsafe(no_mangle)]
unsafe extern "C" fn getsockopt(
    _: c_int,
    _: c_int,
    _: c_int,
    value: *mut u8,
    length: *mut socklen_t,
) -> c_int {
    // SAFETY: the caller provides `length`, and that many bytes.
    unsafe { value.write_bytes(0, length.read() as usize) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn recv(socket: c_int, buffer: *mut u8, length: size_t, flags: c_int) -> ssize_t {
    let read = match memory_of(socket) {
        Some(mut memory) => size(memory.input(socket).map(|input| {
            let read = input.len().min(length);
            // SAFETY: the caller provides `length` bytes.
            unsafe { buffer.copy_from_nonoverlapping(input.as_ptr(), read) };
            if flags & libc::MSG_PEEK == 0 {
                input.drain(..read);
            }
            read
        })),
        // SAFETY: the caller's arguments, and no address.
        None => unsafe {
            libc::recvfrom(socket, buffer.cast(), length, flags, ptr::null_mut(), ptr::null_mut())
        },
    };
    if let Ok(read @ 1..) = usize::try_from(read) {
        // SAFETY: that much of the buffer is filled.
        add_to_digest(unsafe { slice::from_raw_parts(buffer, read.min(length).min(HASHED)) });
    }
    read
}

/// Rust programs ignore `SIGPIPE`, so no flag matters.
#[unsafe(no_mangle)]
unsafe extern "C" fn send(socket: c_int, bytes: *const u8, length: size_t, _flags: c_int) -> ssize_t {
    // SAFETY: the caller's arguments.
    unsafe { write(socket, bytes.cast(), length) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn write(descriptor: c_int, bytes: *const libc::c_void, length: size_t) -> ssize_t {
    // SAFETY: the caller provides `length` bytes.
    unsafe { writev(descriptor, &iovec { iov_base: bytes.cast_mut(), iov_len: length }, 1) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn writev(descriptor: c_int, parts: *const iovec, count: c_uint) -> ssize_t {
    // SAFETY: the caller provides `count` parts and their bytes.
    unsafe {
        let Some(mut memory) = memory_of(descriptor) else {
            return narrow(syscall(libc::SYS_writev, descriptor, parts, count as usize)) as ssize_t;
        };
        let bytes = |part: &iovec| slice::from_raw_parts(part.iov_base.cast(), part.iov_len);
        let parts = slice::from_raw_parts(parts, count as usize);
        size(parts.iter().map(|part| memory.write(descriptor, bytes(part))).sum())
    }
}

#[unsafe(no_mangle)]
extern "C" fn shutdown(socket: c_int, how: c_int) -> c_int {
    match memory_of(socket) {
        Some(mut memory) => status(memory.shutdown(socket, how)),
        // SAFETY: it takes numbers.
        None => narrow(unsafe { syscall(libc::SYS_shutdown, socket, how) }),
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn close(descriptor: c_int) -> c_int {
    match memory_of(descriptor) {
        Some(mut memory) => status(memory.close(descriptor)),
        // SAFETY: the caller owns the descriptor.
        None => narrow(unsafe { syscall(libc::SYS_close, descriptor) }),
    }
}

/// Linux passes a variadic integer like a fixed one.
#[unsafe(no_mangle)]
unsafe extern "C" fn fcntl(descriptor: c_int, command: c_int, argument: usize) -> c_int {
    match memory_of(descriptor) {
        Some(mut memory) if command == libc::F_DUPFD_CLOEXEC => {
            memory.duplicate(descriptor).unwrap_or_else(fail)
        }
        Some(_) if command == libc::F_GETFL => libc::O_NONBLOCK,
        Some(_) => 0,
        // SAFETY: the caller's arguments.
        None => narrow(unsafe { syscall(libc::SYS_fcntl, descriptor, command, argument) }),
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn ioctl(descriptor: c_int, request: c_ulong, argument: usize) -> c_int {
    if request == libc::FIONBIO && memory_of(descriptor).is_some() {
        return 0;
    }
    // SAFETY: the caller's arguments.
    narrow(unsafe { syscall(libc::SYS_ioctl, descriptor, request, argument) })
}

#[unsafe(no_mangle)]
extern "C" fn eventfd(value: c_uint, flags: c_int) -> c_int {
    // SAFETY: it takes numbers.
    let real = || narrow(unsafe { syscall(libc::SYS_eventfd2, value, flags) });
    memory().map_or_else(real, |mut memory| memory.open())
}

#[unsafe(no_mangle)]
extern "C" fn epoll_create1(flags: c_int) -> c_int {
    // SAFETY: it takes a number.
    let real = || narrow(unsafe { syscall(libc::SYS_epoll_create1, flags) });
    memory().map_or_else(real, |mut memory| memory.open())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_ctl(
    epoll: c_int,
    operation: c_int,
    watched: c_int,
    event: *mut epoll_event,
) -> c_int {
    match memory() {
        // Tokio's pipe for signals. A simulation gets none.
        Some(_) if watched < FIRST => 0,
        Some(mut memory) if operation == libc::EPOLL_CTL_DEL => status(memory.watch(watched, None)),
        // SAFETY: the other operations have an event.
        Some(mut memory) => status(memory.watch(watched, Some((epoll, unsafe { event.read() })))),
        // SAFETY: the caller's arguments.
        None => narrow(unsafe { syscall(libc::SYS_epoll_ctl, epoll, operation, watched, event) }),
    }
}

//! The simulator's versions of the functions of the C library through which time, chance and the network reach a program.
//!
//! The linker prefers them to the library's, so the standard library, tokio and all other code use them unchanged. Until [`enter`] the clock and
//! chance are the kernel's.

#![allow(unsafe_code, reason = "a function of the C library cannot be replaced without it")]

pub(crate) mod blocking;
pub(crate) mod clock;
mod descriptors;
mod entropy;
mod memory;
pub(crate) mod network;
pub(crate) mod process;
mod unix;

pub(crate) use descriptors::{ANY_HOST, BALANCER};

use libc::{c_int, c_long, c_uint, c_void, clockid_t, epoll_event, size_t, ssize_t, timespec};
use pointsman_testkit::rng::Rng;
use std::{
    cell::RefCell,
    hash::{DefaultHasher, Hash, Hasher},
    os::fd::RawFd,
    sync::{
        Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    task::Waker,
    time::Duration,
};

/// The Unix time at which each simulation begins, on a [clock] that is right.
const EPOCH: Duration = Duration::from_secs(1_800_000_000);
/// A runtime that is still busy after so many rounds has used up a millisecond. So a loop that waits for the clock ends.
const BUSY_ROUNDS: u32 = 200;
/// Real seconds after which the kernel ends a simulation that hangs.
const REAL_LIMIT: c_uint = 1_800;

static SIMULATION: OnceLock<Mutex<Simulation>> = OnceLock::new();
static NANOSECONDS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static TURN: RefCell<Turn> = RefCell::default();
}

struct Simulation {
    rng: Rng,
    digest: DefaultHasher,
}

/// The time during which one runtime runs.
#[derive(Default)]
struct Turn {
    waker: Option<Waker>,
    rounds: u32,
    idle: Option<Idle>,
}

/// What a runtime without work waits for.
#[derive(Clone, Copy)]
pub(crate) struct Idle {
    /// It is readable when the runtime has work again.
    pub(crate) epoll: RawFd,
    /// The time to its next timer.
    pub(crate) timer: Option<Duration>,
}

/// Begins the one simulation of this process. Call it on a new thread: hash maps take their keys once for each thread.
pub(crate) fn enter(seed: u64) {
    memory::reserve_arena();
    entropy::follow_seed();
    unix::draw_id();
    // SAFETY: it takes a number.
    unsafe { libc::alarm(REAL_LIMIT) };
    SIMULATION.get_or_init(|| Mutex::new(Simulation { rng: Rng::new(!seed), digest: DefaultHasher::new() }));
}

/// Continues the simulation with another seed, in a new process.
pub(crate) fn reseed(seed: u64) {
    // SAFETY: it takes a number.
    unsafe { libc::alarm(REAL_LIMIT) };
    simulation().into_iter().for_each(|mut simulation| simulation.rng = Rng::new(!seed));
}

fn simulation() -> Option<MutexGuard<'static, Simulation>> {
    SIMULATION.get().map(|simulation| simulation.lock().unwrap_or_else(PoisonError::into_inner))
}

fn is_simulated() -> bool {
    SIMULATION.get().is_some()
}

/// The virtual time since [`enter`].
pub(crate) fn now() -> Duration {
    Duration::from_nanos(NANOSECONDS.load(Relaxed))
}

pub(crate) fn advance_to(time: Duration) {
    NANOSECONDS.fetch_max(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX), Relaxed);
}

/// A hash of what has been read from sockets, and when.
pub(crate) fn digest() -> u64 {
    simulation().map_or(0, |simulation| simulation.digest.finish())
}

fn add_to_digest(bytes: &[u8]) {
    if let Some(mut simulation) = simulation() {
        (NANOSECONDS.load(Relaxed), bytes).hash(&mut simulation.digest);
    }
}

/// Whether the runtime on this thread has run out of work. If not, `waker` is woken when it has.
pub(crate) fn take_idle(waker: &Waker) -> Option<Idle> {
    let idle = TURN.take().idle;
    TURN.set(Turn { waker: idle.is_none().then(|| waker.clone()), ..Turn::default() });
    idle
}

fn narrow(result: c_long) -> c_int {
    c_int::try_from(result).unwrap_or(-1)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    if !is_simulated() {
        // SAFETY: the caller's arguments.
        return narrow(unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) });
    }
    let now = if clock == libc::CLOCK_REALTIME { clock::wall() } else { now() };
    let now = timespec { tv_sec: now.as_secs().cast_signed(), tv_nsec: now.subsec_nanos().into() };
    // SAFETY: the caller provides room for the result.
    unsafe { time.write(now) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: size_t, flags: c_uint) -> ssize_t {
    let Some(mut simulation) = simulation() else {
        // SAFETY: the caller's arguments.
        return narrow(unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) }) as ssize_t;
    };
    for at in 0..length {
        // SAFETY: the caller provides `length` bytes.
        unsafe { buffer.cast::<u8>().add(at).write(simulation.rng.bits().to_le_bytes()[0]) };
    }
    length.cast_signed()
}

/// It never waits, but ends the turn of the runtime. Only simulations have runtimes.
#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(
    epoll: c_int,
    events: *mut epoll_event,
    most: c_int,
    timeout: c_int,
) -> c_int {
    // SAFETY: the caller's arguments.
    let found = unsafe { network::take_events(epoll, events, most) };
    let waker = TURN.with_borrow_mut(|turn| {
        turn.rounds += 1;
        let timer = match (found, timeout) {
            (0, _) if timeout != 0 => u64::try_from(timeout).ok(),
            _ if turn.rounds >= BUSY_ROUNDS => Some(1),
            _ => return None,
        };
        turn.idle = Some(Idle { epoll, timer: timer.map(Duration::from_millis) });
        turn.waker.take()
    });
    waker.into_iter().for_each(Waker::wake);
    found
}

/// Pointsman writes it into the copies of its state.
#[unsafe(no_mangle)]
extern "C" fn getpid() -> libc::pid_t {
    // SAFETY: it takes nothing.
    if is_simulated() { 1 } else { narrow(unsafe { libc::syscall(libc::SYS_getpid) }) }
}

/// The simulated machine never loses power.
#[unsafe(no_mangle)]
extern "C" fn fsync(_: c_int) -> c_int {
    0
}

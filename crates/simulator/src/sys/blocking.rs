//! The thread of a runtime's `spawn_blocking`. It runs only while the scheduler waits for it.
//!
//! Without work, tokio waits on a futex with a timeout. That call ends the thread's turn, and a change of the futex means new work.

use libc::{c_long, c_void};
use std::{
    cell::OnceCell,
    mem,
    path::Path,
    ptr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI32, AtomicPtr, AtomicU32, Ordering::SeqCst},
    },
    thread,
};

const SCHEDULER: u32 = 0;
const THREAD: u32 = 1;

type Syscall = unsafe extern "C" fn(c_long, ...) -> c_long;

/// The C library's `syscall`. A lock around it would call it.
static REAL: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());

thread_local! {
    static OWN: OnceCell<Arc<Blocking>> = const { OnceCell::new() };
}

#[derive(Default)]
pub(crate) struct Blocking {
    /// Who runs: [`SCHEDULER`] or [`THREAD`].
    turn: AtomicU32,
    is_new: AtomicBool,
    /// Its next wait times out, which ends it.
    is_dismissed: AtomicBool,
    /// The kernel's id of the thread.
    id: AtomicI32,
    /// The futex on which the thread waits, or null.
    futex: AtomicPtr<AtomicU32>,
    expected: AtomicU32,
}

impl Blocking {
    /// Notes that tokio starts the thread.
    pub(crate) fn on_spawn(&self) {
        self.is_new.store(true, SeqCst);
    }

    pub(crate) fn on_start(self: &Arc<Self>) {
        OWN.with(|own| drop(own.set(self.clone())));
        // SAFETY: it takes nothing.
        self.id.store(unsafe { libc::gettid() }, SeqCst);
        self.await_turn(THREAD);
    }

    pub(crate) fn on_stop(&self) {
        self.pass_turn(SCHEDULER);
    }

    pub(crate) fn has_work(&self) -> bool {
        // SAFETY: the thread borrows the futex until its next turn.
        let futex = unsafe { self.futex.load(SeqCst).as_ref() };
        self.is_new.load(SeqCst)
            || futex.is_some_and(|futex| futex.load(SeqCst) != self.expected.load(SeqCst))
    }

    /// Lets the thread do all its work.
    pub(crate) fn run(&self) {
        if self.has_work() {
            self.is_new.store(false, SeqCst);
            self.futex.store(ptr::null_mut(), SeqCst);
            self.pass_turn(THREAD);
            self.await_turn(SCHEDULER);
        }
    }

    /// Lets the thread finish its work and end. Returns whether it has. Tokio starts another for the next work.
    pub(crate) fn end(&self) -> bool {
        self.run();
        if self.futex.swap(ptr::null_mut(), SeqCst).is_null() {
            return true;
        }
        self.is_dismissed.store(true, SeqCst);
        self.pass_turn(THREAD);
        self.await_turn(SCHEDULER);
        let (has_stopped, task) =
            (self.futex.load(SeqCst).is_null(), format!("/proc/self/task/{}", self.id.load(SeqCst)));
        // Its destructors may take locks.
        while has_stopped && Path::new(&task).exists() {
            thread::yield_now();
        }
        has_stopped
    }

    fn await_work(&self, futex: *mut AtomicU32, expected: u32) {
        self.futex.store(futex, SeqCst);
        self.expected.store(expected, SeqCst);
        self.pass_turn(SCHEDULER);
        self.await_turn(THREAD);
    }

    fn pass_turn(&self, to: u32) {
        self.turn.store(to, SeqCst);
        self.call_futex(libc::FUTEX_WAKE, 1);
    }

    fn await_turn(&self, own: u32) {
        while self.turn.load(SeqCst) != own {
            self.call_futex(libc::FUTEX_WAIT, own ^ 1);
        }
    }

    fn call_futex(&self, operation: i32, value: u32) {
        // SAFETY: the futex is borrowed, and there is no timeout.
        unsafe {
            real()(libc::SYS_futex, self.turn.as_ptr(), operation | libc::FUTEX_PRIVATE_FLAG, value, 0_usize)
        };
    }
}

fn real() -> Syscall {
    // SAFETY: every C library of Linux has this function, with this type.
    unsafe {
        if REAL.load(SeqCst).is_null() {
            REAL.store(libc::dlsym(libc::RTLD_NEXT, c"syscall".as_ptr()), SeqCst);
        }
        mem::transmute::<*mut c_void, Syscall>(REAL.load(SeqCst))
    }
}

/// Tokio keeps the handle of an ended thread, and after a fork the C library reuses its memory.
#[unsafe(no_mangle)]
extern "C" fn pthread_detach(_: libc::pthread_t) -> libc::c_int {
    0
}

/// The arguments have the names of those of `futex`. Linux passes a variadic integer like a fixed one.
#[unsafe(no_mangle)]
#[expect(clippy::cast_possible_truncation, reason = "these arguments of `futex` have 32 bits")]
unsafe extern "C" fn syscall(
    number: c_long,
    futex: *mut AtomicU32,
    operation: isize,
    value: usize,
    timeout: usize,
    other: usize,
    mask: usize,
) -> c_long {
    let waits = matches!(operation as i32 & libc::FUTEX_CMD_MASK, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET);
    if number == libc::SYS_futex
        && waits
        && timeout != 0
        && let Ok(Some(own)) = OWN.try_with(|own| own.get().cloned())
    {
        own.await_work(futex, value as u32);
        return if own.is_dismissed.swap(false, SeqCst) {
            super::network::fail(libc::ETIMEDOUT).into()
        } else {
            0
        };
    }
    // SAFETY: the caller's arguments.
    unsafe { real()(number, futex, operation, value, timeout, other, mask) }
}

//! The real processes that run seeds. A fork costs less than a new start of this large program.

use libc::{cpu_set_t, pid_t};
use std::{
    io, mem,
    os::unix::process::ExitStatusExt,
    process::{self, ExitStatus},
};

/// Runs `child` in a copy of this process, which exits with its result. The caller must be the only thread.
pub(crate) fn fork(child: impl FnOnce() -> i32) -> io::Result<pid_t> {
    // SAFETY: no other thread can hold a lock.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        0 => process::exit(child()),
        id => Ok(id),
    }
}

/// Waits for the end of any child.
pub(crate) fn wait() -> io::Result<(pid_t, ExitStatus)> {
    let mut status = 0;
    // SAFETY: the pointer is that of a number.
    match unsafe { libc::wait(&raw mut status) } {
        -1 => Err(io::Error::last_os_error()),
        id => Ok((id, ExitStatus::from_raw(status))),
    }
}

/// Keeps this thread and later ones on one of the allowed cores. They take turns anyway, and waking another core is slow.
pub(crate) fn pin(job: usize) {
    let size = size_of::<cpu_set_t>();
    // SAFETY: a set is an array of `size * 8` bits.
    unsafe {
        let (mut allowed, mut chosen) = (mem::zeroed(), mem::zeroed());
        libc::sched_getaffinity(0, size, &raw mut allowed);
        if let Some(core) = (0..size * 8).filter(|core| libc::CPU_ISSET(*core, &allowed)).cycle().nth(job) {
            libc::CPU_SET(core, &mut chosen);
            libc::sched_setaffinity(0, size, &raw const chosen);
        }
    }
}

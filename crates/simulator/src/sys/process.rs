//! The real processes that run seeds. A fork costs less than a new start of this large program.

use super::memory::HUGE_PAGE;
use libc::{cpu_set_t, pid_t};
use std::{fs, io, mem, ops::Range, os::unix::process::ExitStatusExt, process::ExitStatus, ptr};

/// Copies this process, and returns the id of the copy, or `None` in it. Other threads must be waiting without a lock.
pub(crate) fn split() -> io::Result<Option<pid_t>> {
    // SAFETY: see above.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        id => Ok((id != 0).then_some(id)),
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
///
/// Without the number of a job it stays where the kernel has put it, so that separate runs do not share one core.
pub(crate) fn pin(job: Option<usize>) {
    let size = size_of::<cpu_set_t>();
    // SAFETY: a set is an array of `size * 8` bits.
    unsafe {
        let (mut allowed, mut chosen) = (mem::zeroed(), mem::zeroed());
        libc::sched_getaffinity(0, size, &raw mut allowed);
        let mut cores = (0..size * 8).filter(|core| libc::CPU_ISSET(*core, &allowed));
        let core = match job {
            Some(job) => cores.cycle().nth(job),
            None => cores.find(|core| usize::try_from(libc::sched_getcpu()) == Ok(*core)),
        };
        if let Some(core) = core {
            libc::CPU_SET(core, &mut chosen);
            libc::sched_setaffinity(0, size, &raw const chosen);
        }
    }
}

/// Moves the code of this program to huge pages. Children then share it without page faults, and miss the TLB less often.
///
/// If a step fails, the code stays where it is.
pub(crate) fn move_code_to_huge_pages() {
    let maps = fs::read_to_string("/proc/self/maps").unwrap_or_default();
    let own = (pin as *const ()).addr();
    let Some(code) = maps.lines().filter_map(addresses).find(|range| range.contains(&own)) else { return };
    let (length, room) = (code.len(), code.len() + HUGE_PAGE);
    let (access, kind) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
    // SAFETY: the copy lies within the new mapping. It replaces the code in one step, with the same bytes.
    unsafe {
        let mapping = libc::mmap(ptr::null_mut(), room, access, kind, -1, 0);
        if mapping == libc::MAP_FAILED {
            return;
        }
        let copy = mapping.byte_add(code.start.wrapping_sub(mapping.addr()) % HUGE_PAGE);
        libc::madvise(copy, length, libc::MADV_HUGEPAGE);
        libc::memcpy(copy, ptr::with_exposed_provenance(code.start), length);
        if libc::mprotect(copy, length, libc::PROT_READ | libc::PROT_EXEC) == 0 {
            libc::mremap(copy, length, length, libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED, code.start);
        }
    }
}

/// The addresses in a line of `/proc/self/maps`.
fn addresses(line: &str) -> Option<Range<usize>> {
    let mut numbers = line.split(['-', ' ']).map(|number| usize::from_str_radix(number, 16).ok());
    Some(numbers.next()??..numbers.next()??)
}

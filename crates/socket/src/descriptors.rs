//! File descriptors: how many the process may open, and how many are reserved.
//!
//! The system always assigns the lowest free number. So the number of a new socket shows how many descriptors are in
//! use, without a counter.

use pointsman_core::limits;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{io, os::fd::AsRawFd};

/// Raises the limit of open files to the maximum of this process, and returns it. The usual limit of 1,024 only matters
/// for programs that use `select`.
///
/// # Errors
/// The system refuses; the limit does not change.
pub fn raise_limit() -> io::Result<u64> {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    Ok(maximum.unwrap_or(u64::MAX))
}

/// Whether enough descriptors are left for probes, the state file and the admin API, after `new` and `more` further
/// ones for traffic.
pub fn leaves_reserve(new: &impl AsRawFd, more: u64) -> bool {
    let Some(limit) = getrlimit(Resource::Nofile).current else { return true };
    let reserve = limits::RESERVED_DESCRIPTORS.min(limit / 4);
    let used = u64::try_from(new.as_raw_fd()).unwrap_or(0) + 1;
    used.saturating_add(more) <= limit - reserve
}

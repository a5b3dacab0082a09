//! The settings of the allocator, and the check of `limits.memory`. That runs once for each new connection, and never for a frame.

use crate::sys::{self, Malloc};
use pointsman_core::{
    Now,
    config::MemoryLimit,
    limits::{FREE_HEAP, MEMORY_TRIM_GAP, SPLIT_FETCH},
    observe::metrics::PROCESS,
};
use pointsman_socket::{cgroup_memory_limit, resident_memory};
use std::{
    env,
    num::NonZero,
    sync::{Mutex, PoisonError},
    thread,
};
use tokio_util::task::TaskTracker;

/// Heaps for the main thread, the log, logins, and three threads for blocking work.
const FURTHER_HEAPS: usize = 6;

/// Limits glibc to one heap for each lasting thread and a few more, unless the environment has a limit. Call it before threads start.
///
/// Otherwise each new peak in the number of blocking threads adds a heap, up to eight for each core, and each keeps its largest size.
pub fn limit_heaps() {
    if env::var_os("MALLOC_ARENA_MAX").is_none() {
        // Each core has a thread for connections, and one of the control plane.
        let heaps = 2 * thread::available_parallelism().map_or(1, NonZero::get) + FURTHER_HEAPS;
        sys::set_malloc(Malloc::ArenaMax, heaps.try_into().unwrap_or(i32::MAX));
    }
}

/// The memory limit that all listeners share.
#[derive(Default)]
pub(crate) struct MemoryGuard {
    /// The limit in bytes.
    limit: Option<u64>,
    next_trim: Mutex<Now>,
}

impl MemoryGuard {
    pub(crate) fn new(limit: MemoryLimit) -> Self {
        // By default glibc returns the buffers of merged Fetch responses to the kernel, and each page of the next one faults.
        sys::set_malloc(Malloc::MmapThreshold, SPLIT_FETCH);
        sys::set_malloc(Malloc::TrimThreshold, FREE_HEAP);
        let limit = limit.bytes(cgroup_memory_limit());
        PROCESS.memory_limit.set(limit.unwrap_or(0));
        Self { limit, ..Self::default() }
    }

    /// Whether the process uses more than its limit.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.limit.is_some_and(|limit| resident_memory().is_some_and(|used| used > limit))
    }

    /// Returns free memory to the system, in the background. The allocator keeps freed pages resident, so without this
    /// a past peak could keep clients out for ever.
    pub(crate) fn trim(&self, now: Now, tasks: &TaskTracker) {
        let mut next = self.next_trim.lock().unwrap_or_else(PoisonError::into_inner);
        if now >= *next {
            *next = now + MEMORY_TRIM_GAP;
            tasks.spawn_blocking(sys::trim_heap);
        }
    }
}

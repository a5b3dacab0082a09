//! The check of `limits.memory`. It runs once for each new connection, and never for a frame.

use crate::{heaps, sys};
use pointsman_core::{Now, config::MemoryLimit, limits::MEMORY_TRIM_GAP, observe::metrics::PROCESS};
use pointsman_socket::{cgroup_memory_limit, resident_memory};
use std::sync::{Mutex, PoisonError};
use tokio_util::task::TaskTracker;

/// The memory limit that all listeners share.
#[derive(Default)]
pub(crate) struct MemoryGuard {
    /// The limit in bytes.
    limit: Option<u64>,
    next_trim: Mutex<Now>,
}

impl MemoryGuard {
    pub(crate) fn new(limit: MemoryLimit) -> Self {
        heaps::keep_buffers();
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

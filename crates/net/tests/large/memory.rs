//! An allocator that counts.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};
use tokio::sync::{Mutex, MutexGuard};

static USED: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);
static LARGEST: AtomicUsize = AtomicUsize::new(0);
/// One test measures at a time.
static MEASURING: Mutex<()> = Mutex::const_new(());

pub(crate) struct Counting;

// SAFETY: every call is passed to the system's allocator as it came; counting allocates nothing.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let used = USED.fetch_add(layout.size(), Relaxed) + layout.size();
        PEAK.fetch_max(used, Relaxed);
        LARGEST.fetch_max(layout.size(), Relaxed);
        // SAFETY: the caller's promises are those that `System` asks for.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        USED.fetch_sub(layout.size(), Relaxed);
        // SAFETY: as above; the block came from `System`.
        unsafe { System.dealloc(block, layout) }
    }
}

/// A measurement from here on.
///
/// Threads of the previous test may still free memory, which lowers [`used`](Self::used) and [`peak`](Self::peak). So compare these two with
/// upper bounds only.
pub(crate) struct Measure {
    before: usize,
    _alone: MutexGuard<'static, ()>,
}

impl Measure {
    pub(crate) async fn begin() -> Self {
        let alone = MEASURING.lock().await;
        Self { before: 0, _alone: alone }
    }

    /// What is in use now is not counted.
    pub(crate) fn start(&mut self) {
        self.before = USED.load(Relaxed);
        PEAK.store(self.before, Relaxed);
        LARGEST.store(0, Relaxed);
    }

    /// Bytes in use now, beyond those at the start.
    pub(crate) fn used(&self) -> usize {
        USED.load(Relaxed).saturating_sub(self.before)
    }

    /// Bytes in use at the peak, beyond those at the start.
    pub(crate) fn peak(&self) -> usize {
        PEAK.load(Relaxed).saturating_sub(self.before)
    }

    /// Size of the largest allocation since the start. Freed memory does not lower it.
    pub(crate) fn largest(&self) -> usize {
        LARGEST.load(Relaxed)
    }
}

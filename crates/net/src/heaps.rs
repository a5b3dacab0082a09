//! The settings of glibc's allocator: a busy process keeps its free memory, and a quiet one returns it.

use crate::sys::{self, Malloc};
use pointsman_core::limits::{FREE_HEAP, SPLIT_FETCH};
use rustix::time::{ClockId, clock_gettime};
use std::{
    env, fs,
    num::NonZero,
    thread,
    time::{Duration, Instant},
};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// With more CPU time between two samples the process is busy.
const BUSY: Duration = Duration::from_millis(250);
/// With more page faults it is busy too: it needs again what it has returned.
const BUSY_FAULTS: u64 = 2_500;
/// It returns memory when it has been quiet for so long.
const QUIET: Duration = Duration::from_secs(10);
/// A trim locks each heap in turn. The pause after it is at least so many times its length.
const REST: u32 = 5_000;
/// What a quiet process keeps at the end of each heap: glibc's default.
const QUIET_FREE_HEAP: i32 = 128 << 10;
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

/// By default glibc returns the buffers of merged Fetch responses to the kernel, and each page of the next one faults.
pub(crate) fn keep_buffers() {
    sys::set_malloc(Malloc::MmapThreshold, SPLIT_FETCH);
    sys::set_malloc(Malloc::TrimThreshold, FREE_HEAP);
}

/// Starts a thread that returns free memory whenever the process is quiet. Otherwise resident memory creeps up to the sum of all heaps' peaks.
pub fn return_free_memory() {
    if let Err(error) = thread::Builder::new().name("memory".into()).spawn(watch) {
        tracing::warn!(%error, "cannot start a thread; free memory is not returned to the system");
    }
}

/// The minor ones, or 0 if the system does not show them.
fn page_faults() -> u64 {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    stat.rsplit(')').next().and_then(|fields| fields.split_whitespace().nth(7)?.parse().ok()).unwrap_or(0)
}

fn watch() {
    let used = |clock| Duration::try_from(clock_gettime(clock)).unwrap_or_default();
    let mut due = Instant::now() + QUIET;
    loop {
        let (before, faults) = (used(ClockId::ProcessCPUTime), page_faults());
        thread::sleep(SAMPLE_INTERVAL);
        if used(ClockId::ProcessCPUTime) > before + BUSY || page_faults() > faults + BUSY_FAULTS {
            keep_buffers();
            due = due.max(Instant::now() + QUIET);
        } else if Instant::now() >= due {
            let before = used(ClockId::ThreadCPUTime);
            // A trim leaves out the ends of the threads' heaps. They shrink at their next `free`.
            sys::set_malloc(Malloc::TrimThreshold, QUIET_FREE_HEAP);
            sys::trim_heap();
            let took = used(ClockId::ThreadCPUTime).saturating_sub(before);
            due = Instant::now() + QUIET.max(took * REST);
        }
    }
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    #[test]
    fn new_memory_counts_as_page_faults() {
        let before = super::page_faults();
        drop(std::hint::black_box(vec![1_u8; 64 << 20]));
        assert!(super::page_faults() > before + 16, "even huge pages take more");
    }
}

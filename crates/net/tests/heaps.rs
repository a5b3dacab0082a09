//! The limit on glibc's heaps. It holds for a whole process, so this test has its own.
#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]

use std::{collections::BTreeSet, hint::black_box, sync::Barrier, thread};

/// Heaps begin at multiples of this size.
const HEAP: usize = 64 << 20;

#[test]
fn a_peak_of_threads_leaves_few_heaps() {
    let cores = thread::available_parallelism().expect("the cores").get();
    let (threads, limit) = (2 * cores + 12, 2 * cores + 6);
    let all_run = Barrier::new(threads);
    let heap = || {
        let block = black_box(vec![0_u8; 4096]);
        all_run.wait();
        block.as_ptr().addr() / HEAP
    };

    pointsman_net::limit_heaps();

    let heaps: BTreeSet<usize> = thread::scope(|scope| {
        let running = Vec::from_iter((0..threads).map(|_| scope.spawn(heap)));
        running.into_iter().map(|one| one.join().expect("it ends")).collect()
    });
    // The main heap has no such alignment, so it can count twice.
    assert!(heaps.len() <= limit + 1, "{} heaps", heaps.len());
}

//! The settings of glibc's heaps. They hold for a whole process, so these tests have their own.
#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]

use pointsman_sandbox::local::process::wait_for;
use std::{collections::BTreeSet, hint::black_box, sync::Barrier, thread, time::Duration};

/// Heaps begin at multiples of this size.
const HEAP: usize = 64 << 20;

#[test]
fn a_quiet_process_returns_free_memory_between_used_blocks() {
    const BLOCK: usize = 64 << 10;
    pointsman_net::limit_heaps();
    let resident = || pointsman_socket::resident_memory().expect("its size");
    let mut blocks = black_box(vec![vec![1_u8; BLOCK]; 512]);
    blocks.iter_mut().step_by(2).for_each(|block| *block = Vec::new());
    let bound = resident() - 128 * BLOCK as u64;

    pointsman_net::return_free_memory();

    let has_shrunk = || if resident() < bound { Ok(()) } else { Err("it is still resident".to_owned()) };
    wait_for(Duration::from_secs(120), has_shrunk).expect("half of the free memory");
}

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

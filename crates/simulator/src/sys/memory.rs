//! An allocator that keeps small blocks for their next use. Messages are made of thousands of them, and the C library is slow at that.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
    ptr,
};

/// The alignment of all kept blocks, and the difference between two sizes.
const STEP: usize = 16;
const SIZES: usize = 128;

thread_local! {
    /// The first free block of each size. A free block begins with the address of the next one. Those of an ended thread stay unused.
    static FREE: [Cell<*mut u8>; SIZES] = const { [const { Cell::new(ptr::null_mut()) }; SIZES] };
}

struct Recycler;

#[global_allocator]
static ALLOCATOR: Recycler = Recycler;

fn steps(layout: Layout) -> Option<usize> {
    Some(layout.size().div_ceil(STEP)).filter(|steps| *steps < SIZES && layout.align() <= STEP)
}

// SAFETY: each block comes from the system's allocator, fits all layouts of its size, and is in a list only while it is free.
#[expect(clippy::cast_ptr_alignment, reason = "blocks are aligned to `STEP`")]
unsafe impl GlobalAlloc for Recycler {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's layout.
        let Some(steps) = steps(layout) else { return unsafe { System.alloc(layout) } };
        // SAFETY: no layout is empty, and `dealloc` has written the address into a free block.
        FREE.with(|free| unsafe {
            match free[steps].get() {
                block if block.is_null() => {
                    System.alloc(Layout::from_size_align_unchecked(steps * STEP, STEP))
                }
                block => free[steps].replace(*block.cast()),
            }
        })
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        match steps(layout) {
            // SAFETY: nobody uses the block, and it has room for an address.
            Some(steps) => FREE.with(|free| unsafe { *block.cast::<*mut u8>() = free[steps].replace(block) }),
            // SAFETY: the caller's arguments.
            None => unsafe { System.dealloc(block, layout) },
        }
    }
}

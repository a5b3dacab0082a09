//! An allocator that lets read buffers begin on a page.
//!
//! The kernel copies with `rep movsb`. On AMD's Zen 3 that is 14 times slower if the target lies 1 to 31 bytes further into its page than the
//! source. The data of a socket often begins on a page, so without this the cost of a buffer depends on where the heap has room.

use pointsman_core::limits::READ_CHUNK;
use std::alloc::{GlobalAlloc, Layout, System};

const PAGE: usize = 4096;
/// Larger blocks keep `realloc`, which can grow them without a copy.
const LARGEST: usize = 1 << 20;

/// The system's allocator, which aligns blocks of bytes from 64 KiB to 1 MiB to a page.
#[derive(Debug)]
pub struct PageAligned;

fn is_buffer(size: usize, align: usize) -> bool {
    (READ_CHUNK..=LARGEST).contains(&size) && align == 1
}

/// What a buffer gets from the system. `memalign` would fragment the heap: before glibc 2.38 it cannot reuse a block of the same size.
fn padded(layout: Layout) -> Option<Layout> {
    let size = is_buffer(layout.size(), layout.align()).then(|| layout.size() + PAGE)?;
    Layout::from_size_align(size, size_of::<usize>()).ok()
}

/// The first page after the start of a block. The word before that page gets the distance.
///
/// # Safety
/// The block is null, or has a [`padded`] layout.
unsafe fn first_page(block: *mut u8) -> *mut u8 {
    if block.is_null() {
        return block;
    }
    let distance = PAGE - block.addr() % PAGE;
    // SAFETY: the block is aligned to a word, so the distance is at least a word and at most the padding.
    unsafe {
        block.add(distance - size_of::<usize>()).cast::<usize>().write_unaligned(distance);
        block.add(distance)
    }
}

// SAFETY: every block comes from `System`, and goes back with the same address and layout, because `padded` depends only on the caller's
// layout. A buffer lies within its block.
unsafe impl GlobalAlloc for PageAligned {
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller promises that the size is not 0.
        unsafe {
            padded(layout).map_or_else(|| System.alloc(layout), |padded| first_page(System.alloc(padded)))
        }
    }

    #[inline(never)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as for `alloc`.
        unsafe {
            padded(layout)
                .map_or_else(|| System.alloc_zeroed(layout), |padded| first_page(System.alloc_zeroed(padded)))
        }
    }

    #[inline(never)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller promises that the block was allocated here with this layout, so a buffer has its distance before it.
        unsafe {
            let Some(padded) = padded(layout) else { return System.dealloc(block, layout) };
            let distance = block.sub(size_of::<usize>()).cast::<usize>().read_unaligned();
            System.dealloc(block.sub(distance), padded);
        }
    }

    #[inline(never)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if !is_buffer(layout.size(), layout.align()) && !is_buffer(size, layout.align()) {
            // SAFETY: both layouts are those of the caller.
            return unsafe { System.realloc(block, layout, size) };
        }
        // SAFETY: the caller promises that the new layout is valid. The blocks are distinct, and both have the copied length.
        unsafe {
            let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(block, layout.size().min(size));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[global_allocator]
    static ALLOCATOR: PageAligned = PageAligned;

    #[test]
    fn a_buffer_begins_on_a_page_and_keeps_its_bytes_at_every_size() {
        let mut buffer = vec![0_u8; READ_CHUNK];
        assert_eq!((buffer.as_ptr().addr() % PAGE, buffer.iter().max()), (0, Some(&0)));
        buffer.fill(7);
        for size in [4 * READ_CHUNK, LARGEST + 1, 2 * LARGEST, LARGEST, 100, READ_CHUNK] {
            buffer.resize(size, 7);
            buffer.shrink_to_fit();
            assert!(buffer.iter().all(|byte| *byte == 7), "{size}");
            assert!(!is_buffer(size, 1) || buffer.as_ptr().addr().is_multiple_of(PAGE), "{size}");
        }
    }
}

//! An allocator for a short process: it cuts blocks from huge pages and keeps freed ones for their next use.
//!
//! Messages are made of thousands of blocks, and the C library is slow at that. Page faults cost even more.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
    ptr,
};

/// The smallest block. All sizes are powers of two.
const SMALLEST: usize = 16;
const LARGEST: usize = 1 << 20;
const SIZES: usize = LARGEST.ilog2() as usize + 1;
/// A block is aligned to its size, up to this.
const ALIGNMENT: usize = 128;
pub(super) const HUGE_PAGE: usize = 2 << 20;
const ARENA: usize = 64 << 20;

thread_local! {
    /// The first free block of each size. A free block begins with the address of the next one. Those of an ended thread stay unused.
    static FREE: [Cell<*mut u8>; SIZES] = const { [const { Cell::new(ptr::null_mut()) }; SIZES] };
    /// The start and the length of the arena's unused part.
    static UNUSED: Cell<(*mut u8, usize)> = const { Cell::new((ptr::null_mut(), 0)) };
}

struct Recycler;

#[global_allocator]
static ALLOCATOR: Recycler = Recycler;

/// Gives this thread an arena. Other threads get new blocks from the C library.
pub(super) fn reserve_arena() {
    // SAFETY: the layout is valid, and the advice changes no content.
    unsafe {
        let arena = System.alloc(Layout::from_size_align_unchecked(ARENA, HUGE_PAGE));
        if !arena.is_null() {
            libc::madvise(arena.cast(), ARENA, libc::MADV_HUGEPAGE);
            UNUSED.set((arena, ARENA));
        }
    }
}

/// The logarithm of the block's size.
fn class(layout: Layout) -> Option<usize> {
    let last = layout.size().wrapping_sub(1) | (layout.align() - 1) | (SMALLEST - 1);
    (last < LARGEST && layout.align() <= ALIGNMENT).then(|| last.ilog2() as usize + 1)
}

#[cold]
fn new_block(size: usize) -> *mut u8 {
    let ((start, length), alignment) = (UNUSED.get(), size.min(ALIGNMENT));
    let padding = start.align_offset(alignment);
    let Some(left) = length.checked_sub(padding + size) else {
        // SAFETY: both numbers are powers of two.
        return unsafe { System.alloc(Layout::from_size_align_unchecked(size, alignment)) };
    };
    UNUSED.set((start.wrapping_add(padding + size), left));
    start.wrapping_add(padding)
}

// SAFETY: blocks do not overlap, each fits all layouts of its class, and it is in a list only while it is free.
#[expect(clippy::cast_ptr_alignment, reason = "blocks are aligned to `SMALLEST`")]
unsafe impl GlobalAlloc for Recycler {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's layout.
        let Some(class) = class(layout) else { return unsafe { System.alloc(layout) } };
        FREE.with(|free| match free[class].get() {
            block if block.is_null() => new_block(1 << class),
            // SAFETY: `dealloc` has written the address into a free block.
            block => free[class].replace(unsafe { *block.cast() }),
        })
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that the new layout is valid. Both blocks have the copied bytes.
        unsafe {
            let wanted = Layout::from_size_align_unchecked(size, layout.align());
            if class(layout).is_some() && class(layout) == class(wanted) {
                return block;
            }
            let new = self.alloc(wanted);
            if !new.is_null() {
                new.copy_from_nonoverlapping(block, size.min(layout.size()));
                self.dealloc(block, layout);
            }
            new
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        match class(layout) {
            // SAFETY: nobody uses the block, and it has room for an address.
            Some(class) => FREE.with(|free| unsafe { *block.cast::<*mut u8>() = free[class].replace(block) }),
            // SAFETY: the caller's arguments.
            None => unsafe { System.dealloc(block, layout) },
        }
    }
}

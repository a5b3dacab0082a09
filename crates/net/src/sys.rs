//! The unsafe calls of the data plane: those into the C library that rustix does not offer, and one into tokio.

#![allow(unsafe_code, reason = "a foreign function cannot be declared without it")]

use std::{io, os::fd::BorrowedFd};
use tokio::io::{Interest, unix::AsyncFd};

/// Waits until a descriptor is readable. The runtime watches it for this time only.
pub(crate) async fn readable(descriptor: BorrowedFd<'_>) -> io::Result<()> {
    // SAFETY: the borrow keeps the descriptor open and unchanged for as long as the registration exists.
    let watched = unsafe { AsyncFd::register_with_interest(descriptor, Interest::READABLE) }?;
    watched.readable().await.map(drop)
}

/// Returns the free pages of glibc's heap to the system. With other C libraries it does nothing.
pub(crate) fn trim_heap() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        // SAFETY: this is the signature in <malloc.h>. The function is thread-safe and accepts any argument.
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}

/// Makes glibc reuse the buffers of merged Fetch responses. By default it returns them to the kernel, and each page of the next one faults.
/// With other C libraries it does nothing.
pub(crate) fn keep_large_buffers() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        use pointsman_core::limits::{FREE_HEAP, SPLIT_FETCH};
        use std::ffi::c_int;
        const M_TRIM_THRESHOLD: c_int = -1;
        const M_MMAP_THRESHOLD: c_int = -3;
        // SAFETY: this is the signature in <malloc.h>. The function takes the allocator's lock, and ignores values that it cannot use.
        unsafe extern "C" {
            safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        }
        mallopt(M_MMAP_THRESHOLD, SPLIT_FETCH);
        mallopt(M_TRIM_THRESHOLD, FREE_HEAP);
    }
}

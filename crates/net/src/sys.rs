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

/// The parameters of glibc's allocator that are changed, as in `<malloc.h>`.
#[derive(Clone, Copy)]
pub(crate) enum Malloc {
    TrimThreshold = -1,
    MmapThreshold = -3,
    ArenaMax = -8,
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(crate) fn set_malloc(parameter: Malloc, value: i32) {
    use std::ffi::c_int;
    // SAFETY: this is the signature in <malloc.h>. The function takes the allocator's lock, and ignores values that it cannot use.
    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }
    mallopt(parameter as c_int, value);
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(crate) fn set_malloc(_: Malloc, _: i32) {}

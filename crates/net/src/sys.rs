//! Calls into the C library that neither the standard library nor rustix offers.

#![allow(unsafe_code, reason = "a foreign function cannot be declared without it")]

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

//! Seeded entropy for AWS-LC. Its own comes from the CPU: keys would differ in each run, and gathering it takes longer than a seed.

use libc::{c_int, c_void};

/// `CTR_DRBG_ENTROPY_LEN`.
const SEED_BYTES: usize = 48;

type Fill = unsafe extern "C" fn(*mut c_void, *mut c_void) -> c_int;

/// `entropy_source_methods` in `crypto/fipsmodule/rand/entropy/internal.h` of AWS-LC.
#[repr(C)]
struct Methods {
    initialize: extern "C" fn(*mut c_void) -> c_int,
    zeroize_thread: extern "C" fn(*mut c_void),
    free_thread: extern "C" fn(*mut c_void),
    seed: Fill,
    extra_entropy: Option<Fill>,
    prediction_resistance: Option<Fill>,
    id: c_int,
}

static METHODS: Methods = Methods {
    initialize,
    zeroize_thread: ignore,
    free_thread: ignore,
    seed: fill,
    extra_entropy: Some(fill),
    prediction_resistance: None,
    id: 0,
};

unsafe extern "C" {
    /// The name has the version of `aws-lc-sys`. When an upgrade breaks the link, compare [`Methods`] with its source again.
    #[link_name = "aws_lc_0_48_0_override_entropy_source_method_FOR_TESTING"]
    fn override_source(methods: &'static Methods);
}

/// Call it before the first key is made.
pub(super) fn follow_seed() {
    // SAFETY: the table has the layout that this version expects.
    unsafe { override_source(&METHODS) };
}

extern "C" fn initialize(_: *mut c_void) -> c_int {
    1
}

extern "C" fn ignore(_: *mut c_void) {}

unsafe extern "C" fn fill(_: *mut c_void, seed: *mut c_void) -> c_int {
    // SAFETY: the caller provides that many bytes.
    c_int::from(unsafe { libc::getrandom(seed, SEED_BYTES, 0) } > 0)
}

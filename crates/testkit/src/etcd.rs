//! etcd for tests.

pub use pointsman_sandbox::local::etcd::*;

/// Starts etcd for a test; `None` after saying why not.
#[cfg(feature = "shipped")]
pub fn etcd_or_skip(test: &str) -> Option<Etcd> {
    match crate::tools::etcd() {
        Ok(program) => Etcd::cluster(&program, 1).expect("etcd starts").pop(),
        Err(reason) => {
            crate::skip::skipped(test, &reason);
            None
        }
    }
}

//! The check that a data plane under test closes no connection with `bad_response`.

use pointsman_core::observe::metrics::{CloseReason, VirtualClusterMetrics};
use std::sync::Arc;

/// Fails the test when it is dropped, if these metrics count such a connection.
#[derive(Default)]
pub(crate) struct Watch(pub(crate) Arc<VirtualClusterMetrics>);

impl Drop for Watch {
    fn drop(&mut self) {
        let count = self.0.closed[CloseReason::BadResponse as usize].value();
        assert!(count == 0 || std::thread::panicking(), "{count} connections had an unprovoked bad_response");
    }
}

//! Limits of the HTTP client.

use std::time::Duration;

/// Deadline of a request to an identity provider.
pub const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of its answer: a key takes about 1 KiB, with its certificates 10.
pub const PROVIDER_ANSWER: usize = 1 << 20;
/// An idle HTTP connection is closed after this time, before most servers do it: Apache httpd and Node.js wait 5 s.
pub const HTTP_IDLE: Duration = Duration::from_secs(4);
/// Idle HTTP connections to one server. An instance has at most a renewal, a read, a write and a watch in flight to etcd.
pub const HTTP_IDLE_CONNECTIONS: usize = 4;
/// HTTP connections are replaced after this time, so that a changed DNS record takes effect.
pub const HTTP_AGE: Duration = Duration::from_secs(60);

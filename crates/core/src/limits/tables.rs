//! Limits for compacted topics, and for readers of a lost cluster.

use std::time::Duration;

/// Time after the loss of a cluster in which a new connection may be that of a running consumer: librdkafka's `reconnect.backoff.max.ms`
/// of 10 s, and 5 s for its metadata.
pub const READER_RECONNECT: Duration = Duration::from_secs(15);
/// Numbers that a planned switch leaves free in a compacted log, for records that appear late on the old cluster: as many as a failover
/// leaves at least.
pub const TABLE_ROOM: i64 = 1_000_000;
/// Time after which a topic's `cleanup.policy` is read again. That of a new topic is read with the next poll of end offsets.
pub const POLICIES_INTERVAL: Duration = Duration::from_secs(60);
/// Topics in one request for `cleanup.policy`. With up to 300 bytes each, the response has 150 kB.
pub const POLICIES_POLL: usize = 500;
/// For so long the status names the records of a compacted topic that consumers have passed over.
pub const PASSED_OVER_REPORTED: Duration = Duration::from_secs(7 * 24 * 3_600);

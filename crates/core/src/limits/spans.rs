//! Limits on the spans of logs. No span with records is dropped for them: they stop what adds spans, except for failovers.

use std::time::Duration;

/// Spans of one log at which planned moves are refused. A commit reads them a few times: 40 KB, so some microseconds.
pub const LOG_SPANS: usize = 1_000;
/// Spans of all logs at which planned moves are refused: 25 for each of 60,000 partitions. At 40 bytes each they take 60 MB of memory, and
/// about as much of [`MAX_STATE`](super::MAX_STATE).
pub const STATE_SPANS: usize = 1_500_000;
/// From this percentage of either limit on, the status and the log warn.
pub const SPANS_WARNING_PERCENT: usize = 80;
/// From this percentage on, returned clusters and late records wait too, so that a flapping standby adds no spans. That leaves 44 MB of the
/// state to failovers. Each adds about three spans to a log: 6 failovers with 60,000 partitions, and 360 with 1,000.
pub const SPANS_FAILOVER_ONLY_PERCENT: usize = 150;
/// Time between two counts of the spans. Each one reads all logs.
pub const SPANS_INTERVAL: Duration = Duration::from_secs(5);

//! Limits of failover reports. With the longest names a report has about 1 KB for each gap and 900 bytes for each producer: 1.3 MB, and etcd
//! takes 1.5 MiB.

use std::time::Duration;

/// Reports of all chains together.
pub const REPORTS: usize = 50;
/// Ranges of offsets in one report: as a rule one for each partition.
pub const REPORT_GAPS: usize = 1_000;
/// Pairs of a client and a topic in one report.
pub const REPORT_PRODUCERS: usize = 300;
/// Producer ids of the late or discarded records of one partition.
pub const REPORT_PRODUCER_IDS: usize = 5;
/// Changes that wait while the reports cannot be stored: four for each gap of one report, with room for a second one.
pub const REPORT_BACKLOG: usize = 8 * REPORT_GAPS;
/// Bytes of a stored report that are read.
pub const REPORT_BYTES: usize = 2 << 20;
/// The time for reading or storing one.
pub const REPORT_STORE: Duration = Duration::from_secs(4);
/// Time between two looks at what other instances have changed, while a report is open.
pub const REPORT_POLL: Duration = Duration::from_secs(2);

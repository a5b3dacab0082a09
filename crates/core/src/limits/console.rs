//! Limits of what the process keeps and asks for the web console.

use std::time::Duration;

/// Rows of a list of the admin API, by default.
pub const LIST_PAGE: usize = 100;
/// Rows of a list of the admin API, at most.
pub const LIST_PAGE_MAX: usize = 1_000;
/// Names of topics or groups in one row.
pub const LIST_NAMES: usize = 20;
/// Positions that are shown of one group: 2,000 × 120 bytes = 240 kB.
pub const LIST_POSITIONS: usize = 2_000;
/// Time between two samples of the lag of all groups.
pub const LAG_INTERVAL: Duration = Duration::from_secs(15);
/// Samples of one group: 240 × 15 s = 1 hour.
pub const LAG_SAMPLES: usize = 240;
/// Groups with samples, in all virtual clusters: 10,000 × 240 × 4 bytes = 9.6 MB. Their names are not kept.
pub const LAG_GROUPS: usize = 10_000;
/// Changes in the audit log that can be listed, and as many refusals.
pub const AUDIT_LISTED: usize = 500;
/// Bytes of each text of a listed entry. One has at most two long ones: 1,000 × 2 × 2 KiB = 4 MiB.
pub const AUDIT_TEXT: usize = 2 << 10;
/// Bytes at the end of the audit file that a start reads: some 3,000 entries.
pub const AUDIT_TAIL: u64 = 1 << 20;
/// Time for the clusters to describe a topic or a group. It is enough for a second broker after one that hangs.
pub const DESCRIBE_WAIT: Duration = Duration::from_secs(6);

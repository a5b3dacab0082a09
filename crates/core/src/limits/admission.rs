//! Limits of ACLs, and of the work that one request may ask for.

use std::time::Duration;

/// Elements of arrays and tags of one request that is taken apart to be authorised: at most 600 bytes each with what is refused of it,
/// so 58 MiB.
pub const RULED_ENTRIES: usize = 100_000;
/// Rules of a virtual cluster: about 200 bytes each, and 100 in the index that its clients share, so 30 MiB.
pub const ACLS: usize = 100_000;
/// Filters of one DeleteAcls times rules: about 10 ns each, so one second. That allows 1,000 filters on [`ACLS`].
pub const ACL_COMPARISONS: usize = 100_000_000;
/// Bytes of a file with rules: [`ACLS`] in lines of 80 to 160 bytes.
pub const MAX_ACLS_FILE: usize = 16 << 20;
/// Characters that Pointsman adds to the metadata of a commit: at most 76 for the stamp, and one escape. Clients keep
/// 3,968 of the 4,096 that `offset.metadata.max.bytes` allows by default.
pub const STAMPS: usize = 128;
/// Bytes of the compiled regular expression of a subscription. It is dropped after each search.
pub const SUBSCRIPTION_REGEX: usize = 1 << 20;
/// How long a background job may search topics. A usual pattern takes about 1 µs for each, so 0.1 s for 100,000.
pub const JOB_TIME: Duration = Duration::from_secs(1);
/// Background jobs of one virtual cluster that run at a time. Each connection has at most one, and the others wait in order.
pub const JOBS: usize = 1;

//! Limits of what a fleet keeps alike on all instances.

use std::time::Duration;

/// A new routing waits so long for an instance that has left without it. A restart in place takes less.
pub const ROUTING_ABSENCE: Duration = Duration::from_secs(30);
/// After a stop of all, clients wait at most so long for the routing of the new files: two leases, an election and a fence take less.
pub const ROUTING_START_WAIT: Duration = Duration::from_secs(15);
/// How long the leader waits for the write of a step, or for the topics of the clusters.
pub const ROUTING_STEP_WAIT: Duration = Duration::from_secs(2);
/// Time between two checks of a routing that cannot be applied. Each check matches all topics.
pub const ROUTING_RETRY: Duration = Duration::from_secs(1);
/// Present and removed chains of a virtual cluster: a producer id has 11 bits for them.
pub const ROUTING_PLACES: usize = 1 << 11;
/// Removed chains of a virtual cluster whose state is kept, so that their removal can be withdrawn. Each is smaller than it was in use.
pub const ROUTING_REMOVED: usize = 8;

/// Budgets whose use an instance reports at once, the busiest first: 100 of 150 bytes, 5 times a second, are 270 MB of etcd's history in an hour.
pub const FLEET_BUDGETS: usize = 100;
/// Bytes of one instance's answer to a usage query: some 15,000 rows, which pass etcd within a second.
pub const FLEET_USAGE: usize = 1 << 20;

/// Changed users, ACLs or traffic rules of one virtual cluster: at 500 bytes they are 25 MB in etcd. Deletions may add as many again.
pub const FLEET_CHANGES: usize = 50_000;
/// Bytes of one of them with its key. A user has about 600.
pub const FLEET_CHANGE: usize = 4 << 10;
/// Changes in one answer of etcd: the largest ones are 6.8 MB in base64, which [`ETCD_ANSWER`](super::ETCD_ANSWER) allows.
pub const FLEET_CHANGES_PAGE: usize = 1_200;
/// Time between two looks for changes, in etcd and in the files.
pub const FLEET_CHANGES_POLL: Duration = Duration::from_millis(250);
/// Attempts to store a change while other instances store theirs.
pub const FLEET_CHANGE_ATTEMPTS: usize = 10;
/// Bytes of an hour of one instance's usage in etcd. Written every 10 s, that is at most 12 MB of history in an hour.
pub const ARCHIVED_HOUR: usize = 32 << 10;
/// Time between two writes of it.
pub const ARCHIVE_INTERVAL: Duration = Duration::from_secs(10);
/// Such hours of all instances: 113 days of three instances, and at most 256 MiB.
pub const ARCHIVED_HOURS: usize = 8_192;
/// Rows of an hour in memory. No more fit into [`ARCHIVED_HOUR`].
pub const ARCHIVED_ROWS: usize = 10_000;
/// Bytes of JSON to which a list or an hour of another instance may expand.
pub const FLEET_EXPANDED: u64 = 64 << 20;
/// Least time for which the lists of other instances are used again.
pub const FLEET_LIST_AGE: Duration = Duration::from_secs(2);
/// Larger ones are used for longer, so that they pass etcd at so many bytes per second: 72 MB of history in an hour.
pub const FLEET_LIST_RATE: usize = 20_000;
/// How long `reload --all` waits for the other instances. A reload reads files, perhaps from a slow volume, and derives keys from passwords.
pub const FLEET_RELOAD_WAIT: Duration = Duration::from_secs(60);
/// Time for its whole request: as long for the instance that gets it, which reloads first.
pub const FLEET_RELOAD_REQUEST: Duration = FLEET_RELOAD_WAIT.saturating_mul(2);

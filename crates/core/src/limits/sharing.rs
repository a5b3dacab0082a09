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

/// Budgets whose use an instance reports at once, the busiest first: 100 of 150 bytes, 5 times a second, are 270 MB of etcd's history in an hour.
pub const FLEET_BUDGETS: usize = 100;
/// Bytes of one instance's answer to a usage query: some 15,000 rows, which pass etcd within a second.
pub const FLEET_USAGE: usize = 1 << 20;

//! Limits of the placeholders that form groups on the target of a planned switch.

use std::{ops::RangeInclusive, time::Duration};

/// The values of `group.initial.rebalance.delay.ms` for which groups are formed. The switch begins so much later.
pub const FORM_DELAYS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(5);
/// Longest wait of a switch for its placeholders.
pub const FORM_WAIT: Duration = Duration::from_secs(8);
/// How long a new member of a group delays a switch: the others learn of it with their next heartbeat, within 3 s by default.
pub const REBALANCE_WAIT: Duration = Duration::from_secs(4);
/// Time after a planned switch with one log in which consumers validate their positions, and are not asked to join again. They need a backoff
/// of 100 ms, Metadata and OffsetForLeaderEpoch, which may wait behind a Fetch of 500 ms.
pub const REJOIN_DELAY: Duration = Duration::from_secs(1);
/// After a switch a KIP-848 member waits so long for the others to give up their partitions: a heartbeat of 5 s, and two of `REJOIN_DELAY`.
pub const REVOCATION_WAIT: Duration = Duration::from_secs(7);
/// Groups that are formed for one switch. Each takes a connection to both clusters.
pub const PLACEHOLDERS: usize = 200;
/// How long a placeholder waits for the first member after the switch: three heartbeats of 3 s, and `REJOIN_DELAY`.
pub const PLACEHOLDER_PATIENCE: Duration = Duration::from_secs(10);
/// The session timeout of a placeholder, which is the lowest that brokers allow by default. Its name is used for as long without a renewal.
pub const PLACEHOLDER_SESSION: Duration = Duration::from_secs(6);

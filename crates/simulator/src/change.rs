//! The world: what operators, other applications and disks do to the clusters of a replicated chain.

use std::time::Duration;

/// Records expire during the day.
pub(crate) const SHORT: Duration = Duration::from_secs(10);
/// No record expires.
pub(crate) const LONG: Duration = Duration::from_secs(3_600);

/// A log loses up to so many offsets. They lie in its active segment, so no compaction has relied on them.
pub(crate) const TAIL: usize = 6;

/// Settings and deletions concern the topic `orders`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// `retention.ms` is set. On a standby that is a mistake, and not the owner's will.
    Retention(At, Duration),
    /// The owner sets a [`LONG`] retention, which the standby refuses for a while.
    RefusedRetention,
    /// All clusters get this `log.retention.ms`.
    Defaults(Duration),
    /// Only the standby gets a short one.
    StandbyDefault,
    /// The copy gets the policy `compact` for a while.
    CompactCopy,
    /// The older half of a partition is deleted.
    DeleteRecords(At),
    /// The same through a follower of a fleet, whose leader dies at that moment.
    DeleteRecordsWithoutLeader,
    /// The topic is deleted on the standby.
    DeleteCopy,
    /// A further topic with records is deleted and created again through Pointsman.
    Recreate,
    /// The same through a follower of a fleet, whose leader dies at the deletion.
    RecreateWithoutLeader,
    /// A producer writes some records to a cluster.
    Write(At),
    /// A slow consumer reads the standby with the id of a copied group.
    ReadStandby,
    /// The logs of the cluster that is down lose their last batches.
    LoseTail,
    /// The same on a running cluster. The active one loses only records of the last seconds.
    UncleanElection(At),
    /// The active cluster keeps only the first records of `orders`.
    DeepElection,
    /// A cluster answers each Fetch with this throttle time for a while.
    Quota(At, Duration),
}

/// Where a change is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum At {
    /// On the active cluster, through Pointsman.
    Pointsman,
    Active,
    Standby,
}

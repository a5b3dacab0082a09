//! Members of groups: after a switch they join the group of the other cluster, and begin at a position there.

pub(super) mod abandoned_join;
mod beginnings;
mod deferral;
mod generation;
pub(super) mod heartbeats;
mod inherited;
mod joined_cluster;
mod lost_coordinator;
pub(super) mod members;
mod pending_ids;
mod reconciliation;
mod rejoin;
mod reset;
mod same_member;
mod seek;
mod signed;
mod stale_positions;
mod succession;
mod unknown;
pub(super) mod unread_error;

use same_member::Membership;

/// The group member that a connection is.
#[derive(Debug, Default)]
pub(crate) struct Member {
    membership: Option<Membership>,
    since_heartbeat: stale_positions::SinceHeartbeat,
    /// Its coordinator has removed it, for example for an offset reset, and it has no new assignment yet.
    was_removed: bool,
    /// Its coordinator has refused its join by a heartbeat, because it still lists the member.
    is_listed: bool,
    last: Option<Box<reset::LastAsMember>>,
    succession: Option<Box<succession::Succession>>,
    /// A cluster has refused the short session timeout of a request for a member id.
    needs_own_timeout: bool,
    reconciliation: reconciliation::Reconciliation,
}

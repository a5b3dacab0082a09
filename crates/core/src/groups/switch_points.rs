//! Where a group begins on a cluster that has no committed offset of it.

use super::{Groups, Place};
use crate::{cluster::LogEndOffsets, config::Positions, failover::SwitchPoint};

/// A stay of traffic on a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Stay<'a> {
    /// Name of the cluster.
    pub cluster: &'a str,
    /// Generation of the switch that made it active.
    pub since: u64,
    /// Whether members may still be rejoining after that switch.
    pub is_recent: bool,
    /// Where its logs ended when it took over.
    pub point: &'a SwitchPoint,
    /// Where its logs begin and end, as last polled.
    pub ends: &'a LogEndOffsets,
}

/// What is known of the members of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// It has none, so a tool may be asking for its offsets.
    Absent,
    /// It has members.
    Running,
    /// A recent switch has taken its members from another cluster.
    Arriving,
}

/// The offset that a group without a committed one begins at; `None`: it follows its own `auto.offset.reset`.
///
/// A group with members is about to read here, and may never get to commit. So this keeps the switch point for it.
pub fn beginning(
    groups: &Groups,
    policy: Positions,
    stay: &Stay<'_>,
    (group, presence): (&str, Presence),
    topic: &str,
    partition: i32,
) -> Option<i64> {
    if policy == Positions::Committed {
        return None;
    }
    let start = stay.ends.start(topic, partition).unwrap_or(0);
    let polled = stay.point.ends.get(topic, partition);
    let point = polled.map_or(start, |end| end.max(start));
    let pair = (group, topic, partition);
    let place = groups.place(group, topic, partition, stay.cluster, stay.since);
    if presence != Presence::Absent && policy != Positions::OneLog {
        groups.began(pair, stay.cluster, point);
    }
    // Its OffsetFetch before the switch may not have been seen. In a log that was empty then, the start suits `earliest` and `latest`.
    let enters_new_log = presence == Presence::Arriving && polled.is_some() && point == start;
    let offset = match place {
        Place::New => return enters_new_log.then_some(start),
        Place::Gone => return None,
        Place::Here(offset) => offset.max(start),
        Place::Elsewhere => point,
    };
    // Without any commit, only a switch is a reason to overrule the group's policy. Otherwise each rebalance would make it read again.
    let was_moved = || enters_new_log || offset < point || groups.is_known_elsewhere(pair, stay.cluster);
    let is_placed = groups.has_committed(pair) || (stay.is_recent && was_moved());
    is_placed.then_some(if policy == Positions::Earliest { start } else { offset })
}

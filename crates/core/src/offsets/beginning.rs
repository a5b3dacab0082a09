//! Where a group begins on a cluster that has no committed offset of it.

use super::{Groups, LogEndOffsets, Place, SwitchPoint};
use crate::config::Positions;

/// A stay of traffic on a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Stay<'a> {
    /// Name of the cluster.
    pub cluster: &'a str,
    /// Generation of the switch that made it active.
    pub since: u64,
    /// Where its logs ended when it took over.
    pub point: &'a SwitchPoint,
    /// Where its logs begin and end, as last polled.
    pub ends: &'a LogEndOffsets,
}

/// The offset that a group without a committed one begins at; `None`: that is its own affair.
pub fn beginning(
    groups: &Groups,
    policy: Positions,
    stay: &Stay<'_>,
    group: &str,
    topic: &str,
    partition: i32,
) -> Option<i64> {
    if policy == Positions::Committed {
        return None;
    }
    let start = || stay.ends.start(topic, partition).unwrap_or(0);
    match groups.place(group, topic, partition, stay.cluster, stay.since) {
        Place::New | Place::Gone => None,
        Place::Here(_) | Place::Elsewhere if policy == Positions::Earliest => Some(start()),
        Place::Here(offset) => Some(offset.max(start())),
        Place::Elsewhere => {
            Some(stay.point.ends.get(topic, partition).map_or_else(start, |end| end.max(start())))
        }
    }
}

/// For a running group that has never committed a partition: the start of the log, if all its records came after the switch.
///
/// `earliest` begins there anyway, and `latest` would skip what was written until the group has rejoined. If the log has older records, the
/// two need different offsets, and Pointsman cannot see which one the group uses.
pub(crate) fn start_of_new_log(
    groups: &Groups,
    policy: Positions,
    stay: &Stay<'_>,
    group: &str,
    topic: &str,
    partition: i32,
) -> Option<i64> {
    let start = stay.ends.start(topic, partition).unwrap_or(0);
    let is_new = policy != Positions::Committed
        && stay.point.ends.get(topic, partition).is_some_and(|end| end <= start)
        && groups.place(group, topic, partition, stay.cluster, stay.since) == Place::New;
    is_new.then_some(start)
}

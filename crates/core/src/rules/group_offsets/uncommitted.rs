//! Partitions of which a running group has no commit. When a switch makes it rejoin, it continues where it began: by its own policy it could
//! skip records. At any other time it gets no offset, as from Kafka.

use super::{changed, generation};
use crate::{config::Positions, rules::Context};

/// The number at which a member continues; `None`: it follows its own policy.
pub(super) fn of_member(group: &str, (topic, index): (&str, i32), cx: &Context<'_>) -> Option<i64> {
    let chain = cx.chain;
    // A group may have begun a migrated topic on any chain. `rules/mesh/uncommitted.rs` answers for those.
    let is_migrated = || cx.virtual_cluster.migrated().is_some_and(|all| all.get(topic).is_some());
    if chain.positions != Positions::OneLog || is_migrated() {
        return None;
    }
    let incarnation = cx.virtual_cluster.topic_ids.incarnation(topic);
    let began = chain.groups.beginning((group, topic, index), incarnation)?;
    let log = chain.one_log.as_deref().and_then(|all| Some((all, changed(all, topic, index)?)));
    // The group has begun since the last switch.
    let is_new = log.is_some_and(|(all, log)| {
        let reported = chain.members.reported(&cx.active.cluster.name, group, topic, index);
        reported.is_some_and(|known| known.is_new && known.member.generation == generation(all, log))
    });
    let rejoins =
        (chain.groups.has_new_generation() && !is_new) || cx.virtual_cluster.has_switched_elsewhere();
    // Below the start of the log the client would follow its policy.
    let start = match log {
        Some((all, log)) => all.earliest(log, topic, index),
        None => cx.active.cluster.ends.start(topic, index).unwrap_or(0),
    };
    rejoins.then_some(began.max(start))
}

/// The same for a request that may be a tool's, or that of a member whose group is on another chain.
pub(crate) fn of_running(group: &str, place: (&str, i32), cx: &Context<'_>) -> Option<i64> {
    of_member(group, place, cx).filter(|_| {
        cx.chain.members.has_some(&cx.active.cluster.name, group) || cx.virtual_cluster.runs_elsewhere(group)
    })
}

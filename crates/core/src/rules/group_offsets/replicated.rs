//! OffsetFetch with `replication: mirrormaker2`: a group without a commit on the new cluster continues at its checkpoint.
//!
//! MirrorMaker never deletes a checkpoint, and goes on writing them after a switch. So one counts only as far as Pointsman's own knowledge
//! agrees. In doubt the group reads the whole copy.

use super::remembered::{self, Remembered};
use crate::{
    config::Replication,
    log::{Log, Position, mirror::Resumption},
    observe::status::ResumedAt,
    rules::Context,
    snapshot::OneLog,
};

/// A group, a topic and a partition.
type Pair<'a> = (&'a str, &'a str, i32);

/// Whether a group without a commit has to retry, because its checkpoint may not be read yet. It would get the whole copy.
pub(super) fn must_wait(one_log: &OneLog, cx: &Context<'_>) -> bool {
    cx.chain.replication == Replication::MirrorMaker2
        && !one_log.logs.is_empty()
        && one_log.mirror.is_loading()
}

/// The number at which a group without a commit continues. A checkpoint says nothing of the former chains of a migrated topic.
pub(super) fn position(one_log: &OneLog, pair: Pair<'_>, log: &Log, cx: &Context<'_>) -> i64 {
    let migrated =
        cx.virtual_cluster.migrated().filter(|_| cx.chain.replication == Replication::MirrorMaker2);
    let former_end = log.end_before(log.open().first);
    let read = match migrated.map(|all| remembered::position(all, pair, false)) {
        Some(Remembered::AtLeast(number)) => number.min(former_end),
        _ => 0,
    };
    checkpoint(one_log, pair, log, cx).filter(|_| read == former_end).unwrap_or(read)
}

/// The number at which a group continues by its checkpoint.
fn checkpoint(one_log: &OneLog, pair: Pair<'_>, log: &Log, cx: &Context<'_>) -> Option<i64> {
    if cx.chain.replication != Replication::MirrorMaker2 {
        return None;
    }
    let ((group, topic, index), cluster) = (pair, &cx.active.cluster);
    // A deleted group has none.
    let commit = cx.chain.groups.former_commit(group, topic, index, &cluster.name)?;
    let topic_id = cx.topology.topics.get(topic)?.id;
    let offsets = one_log.mirror.checkpoints(&cluster.name)?.get(group, topic, index, topic_id)?;
    // MirrorMaker keeps the old checkpoint if it cannot translate the offset of a reset.
    let was_reset = commit.offset < offsets.upstream;
    if was_reset || offsets.downstream > cluster.ends.end(topic, index)? {
        return None;
    }
    // Behind the switch point, late copies lie between records that no group has read.
    let offset = offsets.downstream.min(cx.active.switch_point.ends.get(topic, index)?);
    Some(log.open().number(offset.max(cluster.ends.start(topic, index).unwrap_or(0))))
}

/// Reports the position that a member receives. `is_synced`: its group has a commit on the active cluster.
pub(super) fn report(
    one_log: &OneLog,
    pair: Pair<'_>,
    log: &Log,
    (position, is_synced): (Position, bool),
    cx: &Context<'_>,
) {
    if cx.chain.replication != Replication::MirrorMaker2 {
        return;
    }
    let ((group, topic, index), active) = (pair, &cx.active.cluster.name);
    let Some(all) = one_log.mirror.resumptions().filter(|all| all.to == *active) else { return };
    let commit = cx.chain.groups.former_commit(group, topic, index, active);
    let Some(commit) = commit.filter(|commit| commit.cluster == all.from) else { return };
    let at = if is_synced {
        ResumedAt::Synced
    } else {
        checkpoint(one_log, pair, log, cx).map_or(ResumedAt::Start, |_| ResumedAt::Checkpoint)
    };
    // The position in an empty copy lies below the span.
    let offset = log.open().real.saturating_add(position.number.saturating_sub(log.open().first).max(0));
    let (group, log) = (group.into(), (topic.into(), index));
    all.add(Resumption { group, log, committed: commit.offset, offset, at });
}

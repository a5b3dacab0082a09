//! Entries of groups on the clusters: how they are written and read.

use super::{Call, call};
use crate::{
    limits::STANDBY_WAIT,
    log::{ClusterId, Entry, Log, Position, Stamp},
    rules::{Context, commits},
    snapshot::OneLog,
};
use pointsman_wire::{ApiKey, value::Struct};

/// The entry of a partition as OffsetCommit writes it. `metadata`: the client's.
fn partition(index: i32, entry: &Entry, metadata: &str) -> Struct {
    let mut metadata = metadata.to_owned();
    if let Some(stamp) = &entry.stamp {
        stamp.write(&mut metadata);
    }
    // The leader epoch of a position on another cluster would mean nothing here.
    Struct::new()
        .with("PartitionIndex", index)
        .with("CommittedOffset", entry.offset)
        .with("CommittedLeaderEpoch", -1)
        .with("CommittedMetadata", metadata)
}

/// The same for an entry that is written now. The stamp of a migrated topic gets the number of its migrations.
pub(super) fn new(logs: &OneLog, (topic, index): (&str, i32), entry: &Entry, metadata: &str) -> Struct {
    let moves = logs.commits(topic, index).map(|commits| commits.moves());
    partition(index, &Entry { stamp: entry.stamp.map(|stamp| Stamp { moves, ..stamp }), ..*entry }, metadata)
}

/// The entry of a partition in an answer to OffsetFetch, with what the client wrote; `None`: the group has none.
pub(super) fn read(partition: &Struct) -> Option<(Entry, String)> {
    let offset = Some(partition.int("CommittedOffset")).filter(|offset| *offset >= 0)?;
    let mut metadata = partition.str("Metadata").to_owned();
    let stamp = Stamp::take(&mut metadata);
    Some((Entry { offset, stamp }, metadata))
}

/// Whether a committed position keeps its leader epoch, by which the next member detects a truncation (KIP-320).
///
/// Only records of the open span have one.
pub(super) fn has_epoch(log: &Log, at: Position) -> bool {
    log.is_replicated() && !at.siding && at.number > log.open().first
}

/// What migrations add to the leader epochs of a topic. A mesh leaves those of commits to the chain.
pub(super) fn epoch_shift(logs: &OneLog, topic: &str) -> i32 {
    logs.migrated.get(topic).map_or(0, |placement| placement.epoch_shift)
}

/// The leader epoch in a commit, or in an answer to OffsetFetch. Old versions have none, which is −1.
pub(super) fn epoch(partition: &Struct) -> i32 {
    partition.get("CommittedLeaderEpoch").as_int().and_then(|epoch| i32::try_from(epoch).ok()).unwrap_or(-1)
}

/// A commit of these partitions without a member, or in the name of a placeholder; `None`: there are none.
pub(super) fn write<'a>(
    cluster: ClusterId,
    group: &str,
    partitions: impl IntoIterator<Item = (&'a str, Struct)>,
    cx: &Context<'_>,
) -> Option<Call> {
    let body = commits::without_member(commits::by_topic(partitions)?).with("GroupId", group);
    Some(call(cluster, group, ApiKey::OFFSET_COMMIT, as_placeholder(body, cluster, group, cx), STANDBY_WAIT))
}

/// Takes a commit without a member. A group with a placeholder accepts it only in the name of that.
pub(super) fn as_placeholder(body: Struct, cluster: ClusterId, group: &str, cx: &Context<'_>) -> Struct {
    let term = cx.chain.one_log.as_ref().and_then(|one_log| one_log.term(cluster));
    match term.and_then(|term| cx.chain.members.placeholder(&term.cluster.name, group)) {
        Some(placeholder) => placeholder.adopt(body),
        None => body,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Position;

    #[test]
    fn clients_get_their_own_metadata_back() {
        let stamp = Stamp { generation: 3, home: true, at: Position::main(150), began: 7, moves: None };
        let entry = Entry { offset: 70, stamp: Some(stamp) };
        let written = partition(2, &entry, "mine");
        assert_ne!(written.str("CommittedMetadata"), "mine");
        let kept = Struct::new()
            .with("CommittedOffset", written.int("CommittedOffset"))
            .with("Metadata", written.str("CommittedMetadata"));
        assert_eq!(read(&kept), Some((entry, "mine".to_owned())));
        assert_eq!(read(&kept.with("CommittedOffset", -1)), None);
    }
}

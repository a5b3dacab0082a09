//! Entries of groups on the clusters: how they are written, and the results of those writes.

use super::Call;
use crate::one_log::{ClusterId, Entry, Stamp};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::collections::HashMap;

/// The entry of a partition as OffsetCommit writes it. `metadata`: the client's.
pub(super) fn partition(index: i32, entry: &Entry, metadata: &str) -> Struct {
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

/// The entry of a partition in an answer to OffsetFetch, with what the client wrote; `None`: the group has none.
pub(super) fn read(partition: &Struct) -> Option<(Entry, String)> {
    let offset = Some(partition.int("CommittedOffset")).filter(|offset| *offset >= 0)?;
    let mut metadata = partition.str("Metadata").to_owned();
    let stamp = Stamp::take(&mut metadata);
    Some((Entry { offset, stamp }, metadata))
}

/// Puts partitions together by their topics, in the order in which they come.
pub(super) fn by_topic<'a>(partitions: impl Iterator<Item = (&'a str, Struct)>) -> Vec<Struct> {
    let mut topics: Vec<(&str, Vec<Struct>)> = Vec::new();
    for (topic, partition) in partitions {
        match topics.last_mut().filter(|(last, _)| *last == topic) {
            Some((_, of_topic)) => of_topic.push(partition),
            None => topics.push((topic, vec![partition])),
        }
    }
    topics.into_iter().map(|(name, all)| Struct::new().with("Name", name).with("Partitions", all)).collect()
}

/// A commit that no member makes.
pub(super) fn write(cluster: ClusterId, group: &str, topics: Vec<Struct>) -> Call {
    let body = Struct::new()
        .with("GroupId", group)
        .with("GenerationIdOrMemberEpoch", -1)
        .with("MemberId", "")
        .with("GroupInstanceId", Value::Null)
        .with("Topics", topics);
    Call { cluster, group: group.into(), key: ApiKey::OFFSET_COMMIT, body }
}

/// The error codes in an answer to OffsetCommit.
pub(super) fn codes(answer: &Struct) -> HashMap<(&str, i32), i16> {
    let topics = answer.structs("Topics");
    let each = topics.flat_map(|topic| topic.structs("Partitions").map(|p| (topic.str("Name"), p)));
    each.map(|(topic, p)| ((topic, p.i32("PartitionIndex")), p.i16("ErrorCode"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::one_log::Position;

    #[test]
    fn clients_get_their_own_metadata_back() {
        let stamp = Stamp { generation: 3, home: true, at: Position::main(150), began: 7 };
        let entry = Entry { offset: 70, stamp: Some(stamp) };
        let written = partition(2, &entry, "mine");
        assert_ne!(written.str("CommittedMetadata"), "mine");
        let kept = Struct::new()
            .with("CommittedOffset", written.int("CommittedOffset"))
            .with("Metadata", written.str("CommittedMetadata"));
        assert_eq!(read(&kept), Some((entry, "mine".to_owned())));
        assert_eq!(read(&kept.with("CommittedOffset", -1)), None);
    }

    #[test]
    fn partitions_of_a_topic_that_follow_each_other_stand_together() {
        let partition = |index: i32| Struct::new().with("PartitionIndex", index);
        let topics = by_topic([("a", partition(0)), ("a", partition(2)), ("b", partition(0))].into_iter());
        let counts: Vec<_> = topics.iter().map(|t| (t.str("Name"), t.array("Partitions").len())).collect();
        assert_eq!(counts, [("a", 2), ("b", 1)]);
    }

    #[test]
    fn codes_are_found_by_topic_and_partition() {
        let partition = Struct::new().with("PartitionIndex", 4).with("ErrorCode", 25);
        let topic = Struct::new().with("Name", "a").with("Partitions", vec![partition]);
        let answer = Struct::new().with("Topics", vec![topic]);
        assert_eq!(codes(&answer), HashMap::from([(("a", 4), 25)]));
    }
}

//! The messages about committed offsets (OffsetCommit, TxnOffsetCommit, OffsetFetch and OffsetDelete): how they are walked and built.
//!
//! What is built here has the fields of all versions. The encoder leaves out those that the version in use lacks.

use crate::support::error;
use pointsman_wire::value::{Struct, Value};
use std::{collections::HashMap, iter::once};

/// The last version of OffsetFetch for one group. Later ones have a list.
pub(crate) const ONE_GROUP: i16 = 7;
/// From this version on an answer to OffsetFetch has an error for a whole group.
const GROUP_ERROR_SINCE: i16 = 2;

/// The partitions of a message, each with the name of its topic.
pub(crate) fn partitions(of: &Struct) -> impl Iterator<Item = (&str, &Struct)> {
    of.structs("Topics").flat_map(|topic| topic.structs("Partitions").map(|p| (topic.str("Name"), p)))
}

/// The error codes in an answer, by topic and partition.
pub(crate) fn codes(answer: &Struct) -> HashMap<(&str, i32), i16> {
    partitions(answer).map(|(topic, p)| ((topic, p.i32("PartitionIndex")), p.i16("ErrorCode"))).collect()
}

/// The indexes of the partitions that a topic of a request names.
pub(crate) fn indexes(topic: &Struct) -> impl Iterator<Item = i32> {
    topic.array("Partitions").iter().chain(topic.array("PartitionIndexes")).map(|partition| {
        let index = partition.as_struct().map_or(partition, |partition| partition.get("PartitionIndex"));
        index.as_int().and_then(|index| i32::try_from(index).ok()).unwrap_or(-1)
    })
}

/// The groups of an OffsetFetch, or of its answer.
pub(crate) fn groups(of: &Struct) -> impl Iterator<Item = &Struct> {
    of.structs("Groups").chain(once(of).filter(|of| !of.has("Groups")))
}

/// Whether an OffsetFetch asks for all that a group has committed. Only tools do.
pub(crate) fn is_all(group: &Struct) -> bool {
    group.get("Topics").is_null()
}

/// An OffsetFetch, or its answer, for these groups.
pub(crate) fn of_groups(groups: Vec<Struct>) -> Struct {
    groups.first().cloned().unwrap_or_default().with("Groups", groups)
}

/// An OffsetFetch for all that a group has committed.
pub(crate) fn fetch_all(group: &str, require_stable: bool) -> Struct {
    Struct::new().with("GroupId", group).with("Topics", Value::Null).with("RequireStable", require_stable)
}

/// A partition of an answer to OffsetFetch.
pub(crate) fn fetched(index: i32, offset: i64, metadata: &str) -> Struct {
    let partition = Struct::new().with("PartitionIndex", index).with("CommittedOffset", offset);
    partition.with("CommittedLeaderEpoch", -1).with("Metadata", metadata)
}

/// A group of an answer to OffsetFetch that has an error. Old versions have it in each partition of `topics`.
pub(crate) fn failed_group(id: &str, topics: &[Value], code: i16, version: i16) -> Struct {
    let topics = if version < GROUP_ERROR_SINCE { topics } else { &[] };
    refusal(topics, code).with("GroupId", id).with("ErrorCode", code)
}

/// An entry with this error for each partition of these topics.
pub(crate) fn failed(topics: &[Value], code: i16) -> Vec<Value> {
    let topic = |topic: &Struct| {
        let partitions: Vec<_> =
            indexes(topic).map(|index| fetched(index, -1, "").with("ErrorCode", code)).collect();
        let named = Struct::new().with("Name", topic.get("Name").clone());
        Value::from(named.with("TopicId", topic.get("TopicId").clone()).with("Partitions", partitions))
    };
    topics.iter().filter_map(Value::as_struct).map(topic).collect()
}

/// An answer with this error for each partition of these topics.
pub(crate) fn refusal(topics: &[Value], code: i16) -> Struct {
    Struct::new().with("Topics", failed(topics, code))
}

/// An answer about these topics that clients retry with the same coordinator.
pub(crate) fn retry(topics: &[Value]) -> Struct {
    refusal(topics, error::COORDINATOR_LOAD_IN_PROGRESS)
}

/// A commit as somebody makes it who is no member. Coordinators take it while the group has no members there.
pub(crate) fn without_member(commit: Struct) -> Struct {
    commit.with("GenerationIdOrMemberEpoch", -1).with("MemberId", "").with("GroupInstanceId", Value::Null)
}

/// A message with these partitions, which are put together by their topics in the order in which they come. `None`: there are none.
pub(crate) fn by_topic<'a>(partitions: impl IntoIterator<Item = (&'a str, Struct)>) -> Option<Struct> {
    let mut topics: Vec<(&str, Vec<Struct>)> = Vec::new();
    for (topic, partition) in partitions {
        match topics.last_mut().filter(|(last, _)| *last == topic) {
            Some((_, of_topic)) => of_topic.push(partition),
            None => topics.push((topic, vec![partition])),
        }
    }
    let topic = |(name, all): (&str, Vec<Struct>)| Struct::new().with("Name", name).with("Partitions", all);
    (!topics.is_empty())
        .then(|| Struct::new().with("Topics", topics.into_iter().map(topic).collect::<Vec<_>>()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_of_a_topic_that_follow_each_other_stand_together() {
        let partition = |index: i32| Struct::new().with("PartitionIndex", index).with("ErrorCode", 25);
        let message = by_topic([("a", partition(0)), ("a", partition(2)), ("b", partition(0))]).unwrap();
        let counts: Vec<_> = message.structs("Topics").map(|t| (t.str("Name"), indexes(t).count())).collect();
        assert_eq!(counts, [("a", 2), ("b", 1)]);
        assert_eq!(codes(&message), HashMap::from([(("a", 0), 25), (("a", 2), 25), (("b", 0), 25)]));
    }
}

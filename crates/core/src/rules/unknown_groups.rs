//! OffsetFetch for a group that its coordinator does not know.
//!
//! Kafka answers with no commit in each partition. Other brokers answer GROUP_ID_NOT_FOUND. Every group is unknown on some cluster of a
//! chain at first, and its position has to be filled in there. So each answer gets Kafka's form before a rule reads it.

use super::commits;
use crate::support::error;
use pointsman_wire::value::Struct;
use std::collections::{HashMap, VecDeque};

/// Whether an answer has such a group.
pub(crate) fn are_in(answer: &Struct) -> bool {
    commits::groups(answer).any(is_unknown)
}

/// Gives the unknown groups in the answer to `request` no error and no commits.
pub(crate) fn answer_as_empty(request: &Struct, answer: &mut Struct) {
    if !are_in(answer) {
        return;
    }
    if !answer.has("Groups") {
        return replace(request, answer);
    }
    // A request may name a group twice. Each entry is used once, so the answer grows by no more than the request has.
    let mut asked: HashMap<&str, VecDeque<&Struct>> = HashMap::new();
    for group in commits::groups(request) {
        asked.entry(group.str("GroupId")).or_default().push_back(group);
    }
    for group in answer.structs_mut("Groups").filter(|group| is_unknown(group)) {
        if let Some(asked) = asked.get_mut(group.str("GroupId")).and_then(VecDeque::pop_front) {
            replace(asked, group);
        }
    }
}

fn is_unknown(group: &Struct) -> bool {
    if group.has("ErrorCode") {
        return group.i16("ErrorCode") == error::GROUP_ID_NOT_FOUND;
    }
    // Versions 0 and 1 have no error for a group. It is in each partition, or all of them are left out.
    commits::partitions(group).all(|(_, partition)| partition.i16("ErrorCode") == error::GROUP_ID_NOT_FOUND)
}

fn replace(asked: &Struct, group: &mut Struct) {
    group.set("Topics", commits::failed(asked.array("Topics"), 0));
    group.set("ErrorCode", 0);
}

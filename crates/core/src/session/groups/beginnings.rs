//! Answers that show where a group without a commit begins (`positions: one_log`): OffsetFetch, and the ListOffsets that follows.
//!
//! They are read as the client gets them, so their offsets are numbers of the log. No answer is changed here.

use crate::{
    config::Positions,
    session::{
        Session,
        pipeline::exchange::{Exchange, State},
    },
};
use pointsman_wire::{
    ApiKey, header,
    value::{self, Struct, Value},
};
use std::sync::Arc;
use uuid::Uuid;

/// Bytes of a client id that tell it from others. It is kept for each partition.
const CLIENT_ID: usize = 128;

/// The client id of a request frame whose answer has to be read.
pub(crate) fn client_id(key: ApiKey, frame: &[u8], positions: Positions) -> Option<Box<str>> {
    (positions == Positions::OneLog && matches!(key, ApiKey::OFFSET_FETCH | ApiKey::LIST_OFFSETS)).then(
        || {
            let id = header::client_id(&frame[4..]).unwrap_or_default();
            String::from_utf8_lossy(&id[..id.len().min(CLIENT_ID)]).into()
        },
    )
}

impl Session {
    /// Takes an exchange whose answer leaves now.
    #[inline]
    pub(crate) fn note_beginnings(&self, done: &Exchange) {
        let (Some(client), State::Ready(frame)) = (&done.scan.client_id, &done.state) else { return };
        let is_list = done.rule.key == ApiKey::LIST_OFFSETS;
        if is_list && !self.virtual_cluster.home().groups.awaits_beginnings() {
            return;
        }
        let Ok((_, body)) = value::decode_response(done.rule.key.0, done.version, &frame.slice(4..)) else {
            return;
        };
        if is_list {
            self.note_listed(client, &body);
        } else if body.has("Groups") {
            body.structs("Groups")
                .for_each(|group| self.note_no_commits(client, group.str("GroupId"), group));
        } else {
            self.note_no_commits(client, done.scan.keys.first().unwrap_or_default(), &body);
        }
    }

    fn note_no_commits(&self, client: &str, group: &str, answer: &Struct) {
        let home = self.virtual_cluster.home();
        // In a fleet the join may not be known here yet.
        let may_run = home.members.is_shared()
            || home.members.is_running(group)
            || self.virtual_cluster.runs_elsewhere(group);
        if !may_run || answer.i16("ErrorCode") != 0 {
            return;
        }
        for topic in answer.structs("Topics") {
            let name: Option<Arc<str>> = match topic.get("TopicId") {
                Value::Uuid(id) => self.virtual_cluster.topic_ids.name(Uuid::from_bytes(*id)),
                _ => topic.opt_str("Name").map(Into::into),
            };
            let Some(name) = name else { continue };
            for partition in answered(topic).filter(|partition| partition.int("CommittedOffset") < 0) {
                home.groups.found_no_commit(client, (group, &*name, partition.i32("PartitionIndex")));
            }
        }
    }

    fn note_listed(&self, client: &str, answer: &Struct) {
        let groups = &self.virtual_cluster.home().groups;
        for topic in answer.structs("Topics") {
            let name = topic.str("Name");
            let incarnation = self.virtual_cluster.topic_ids.incarnation(name);
            for partition in answered(topic) {
                let old_style = || partition.array("OldStyleOffsets").first()?.as_int();
                let number = partition.get("Offset").as_int().or_else(old_style);
                if let Some(number) = number.filter(|number| *number >= 0) {
                    groups.listed(client, (name, partition.i32("PartitionIndex")), incarnation, number);
                }
            }
        }
    }
}

/// The partitions of a topic that have no error.
fn answered(topic: &Struct) -> impl Iterator<Item = &Struct> {
    topic.structs("Partitions").filter(|partition| partition.i16("ErrorCode") == 0)
}

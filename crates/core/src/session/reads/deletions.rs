//! Notes the topics and records that a client has deleted, so that their copies follow.

use crate::{
    config::Replication,
    log::Deletion,
    session::{
        Session,
        pipeline::exchange::{Exchange, State},
    },
};
use pointsman_wire::value::{self, Struct};

impl Session {
    /// Takes the answer to DeleteTopics or DeleteRecords. In a mesh the branches do.
    pub(crate) fn note_deletions(&self, done: &Exchange) {
        let chain = self.virtual_cluster.home();
        let logs = chain
            .one_log
            .as_ref()
            .filter(|_| chain.replication == Replication::Asynchronous && self.mesh.is_none());
        let (Some(logs), State::Ready(frame)) = (logs, &done.state) else { return };
        let Ok((_, answer)) = value::decode_response(done.rule.key.0, done.version, &frame.slice(4..)) else {
            return;
        };
        // After a timeout the deletion goes on.
        let is_accepted =
            |of: &Struct| matches!(of.i16("ErrorCode"), 0 | crate::support::error::REQUEST_TIMED_OUT);
        for topic in answer.structs("Responses").filter(|topic| is_accepted(topic)) {
            logs.deletions.note(topic.str("Name"), Deletion::Topic);
        }
        for topic in answer.structs("Topics").filter(|topic| topic.structs("Partitions").any(is_accepted)) {
            logs.deletions.note(topic.str("Name"), Deletion::Records);
        }
    }
}

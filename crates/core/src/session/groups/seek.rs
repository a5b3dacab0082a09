//! Fetch and ListOffsets of a client id that is being [reset](crate::groups::reset::Seeks).
//!
//! This works on requests as the client sent them, before a mesh splits them. So its offsets are those that clients see.

use crate::{
    Now,
    access::acl::{Operation, Resource, Rights},
    fleet::lockstep::Updates,
    groups::reset::{Listed, SeeksByPartition},
    rules::admission::{Amendment, Ruling},
    session::{
        Session,
        stages::{Request, Verdict, Whole},
    },
    snapshot::VirtualCluster,
    support::error,
};
use bytes::Bytes;
use pointsman_wire::{
    ApiKey,
    edit::walk_mut,
    header,
    tables::fetch_request,
    value::{Struct, Value},
};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The timestamp by which ListOffsets asks for the start of a log.
const LOG_START: i64 = -2;

/// The sender of a request.
struct Consumer<'a> {
    virtual_cluster: &'a VirtualCluster,
    /// `None`: there are no ACLs.
    rights: Option<&'a Rights>,
    /// `None`: it must get no error.
    connection: Option<u64>,
    now: Now,
}

impl Session {
    /// Leads a consumer to the target of its reset.
    #[inline]
    pub(crate) fn apply_seeks(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        if self.members().seeks.is_active() { self.seek(request) } else { Ok(()) }
    }

    #[cold]
    fn seek(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        let (key, version, now) = (request.key, request.version, request.now);
        let client_id =
            header::request_header(&request.form.frame[4..]).ok().and_then(|header| header.client_id);
        let client_id = client_id.filter(|client_id| self.members().seeks.concerns(client_id, now));
        let Some(client_id) = client_id.map(<[u8]>::to_vec) else { return Ok(()) };
        request.out.awaits = Some(Updates::ALL);
        let acls = self.virtual_cluster.acls.clone();
        let rights = acls.map(|acls| self.rights(&acls));
        self.apply_ruling(request, &mut |session, body| {
            let consumer = Consumer {
                virtual_cluster: &session.virtual_cluster,
                rights: rights.as_deref(),
                connection: session.members().seeks.connection(session.client.number),
                now,
            };
            let ruling = session.members().seeks.with(&client_id, now, |seeks| match key {
                ApiKey::FETCH => consumer.fetch(body, seeks),
                _ => consumer.list_offsets(body, seeks),
            });
            ruling.unwrap_or(Ruling::Pass)
        })?;
        if let Some(message) = key.request(version).ok().filter(|_| key == ApiKey::FETCH) {
            // Epoch −1 opens no fetch session, which the next Fetch would have to end.
            let walked = walk_mut(message, version, request.form.body(), |event, bytes| {
                if event.field.id == fetch_request::SESSION_EPOCH {
                    bytes.fill(0xff);
                }
            });
            debug_assert!(walked.is_ok(), "it was decoded before");
        }
        Ok(())
    }
}

impl Consumer<'_> {
    /// Anybody can send any client id, so only those who may read the topic take part in its reset.
    fn may_read(&self, topic: &str) -> bool {
        self.rights.is_none_or(|rights| rights.allows(Operation::Read, Resource::Topic, topic))
    }

    /// If a partition gets the error, the whole Fetch is answered at once: a long poll for the others would delay it.
    fn fetch(&self, request: &Struct, seeks: &mut SeeksByPartition) -> Ruling {
        if request.int("SessionEpoch") > 0 {
            // It names only the partitions that have changed. The next one names all.
            return Ruling::Answer(Struct::new().with("ErrorCode", error::FETCH_SESSION_ID_NOT_FOUND));
        }
        let (mut responses, mut is_refused) = (Vec::new(), false);
        for topic in request.structs("Topics") {
            let identified = self.virtual_cluster.topic_ids.name(Uuid::from_bytes(topic.uuid("TopicId")));
            let name = identified.as_deref().unwrap_or(topic.str("Topic"));
            let (may_read, space) = (self.may_read(name), self.virtual_cluster.offset_space(name));
            let mut partitions = Vec::new();
            for asked in topic.structs("Partitions") {
                let (index, offset) = (asked.i32("Partition"), asked.int("FetchOffset"));
                let seek = seeks.get_mut(&(name.to_owned(), index)).filter(|_| may_read);
                let refuses = seek.zip(self.connection).is_some_and(|(seek, connection)| {
                    seek.refuses_fetch(connection, offset, space, self.now)
                });
                is_refused |= refuses;
                partitions.push(without_records(index, if refuses { error::OFFSET_OUT_OF_RANGE } else { 0 }));
            }
            let key = if topic.has("TopicId") { "TopicId" } else { "Topic" };
            responses
                .push(Struct::new().with(key, Value::clone(topic.get(key))).with("Partitions", partitions));
        }
        if is_refused { Ruling::Answer(Struct::new().with("Responses", responses)) } else { Ruling::Pass }
    }

    /// Every timestamp gets the target: franz-go asks for the start, the end and a time, and keeps its position between the first two.
    fn list_offsets(&self, request: &mut Struct, seeks: &mut SeeksByPartition) -> Ruling {
        let (mut targets, mut edited) = (BTreeMap::new(), false);
        for topic in request.structs_mut("Topics").filter(|topic| self.may_read(topic.str("Name"))) {
            let name = topic.str("Name").to_owned();
            let space = self.virtual_cluster.offset_space(&name);
            for asked in topic.structs_mut("Partitions") {
                let partition = (name.clone(), asked.i32("PartitionIndex"));
                match seeks.get_mut(&partition).and_then(|seek| seek.list(space, self.now)) {
                    Some(Listed::Target(target)) => {
                        targets.insert(partition, target);
                    }
                    Some(Listed::LogStart) => {
                        asked.set("Timestamp", LOG_START);
                        edited = true;
                    }
                    None => {}
                }
            }
        }
        Ruling::Change { edited, amendment: Amendment::new(move |answer| put_targets(answer, &targets)) }
    }
}

/// With `auto.offset.reset=earliest` librdkafka would go to the log start of this answer without asking, so that must be unknown.
fn without_records(index: i32, code: i16) -> Struct {
    let unknown = ["HighWatermark", "LastStableOffset", "LogStartOffset", "PreferredReadReplica"];
    let entry =
        Struct::new().with("PartitionIndex", index).with("ErrorCode", code).with("Records", Bytes::new());
    unknown.into_iter().fold(entry, |entry, field| entry.with(field, -1))
}

/// Errors of the broker stay, and the consumer asks again.
fn put_targets(answer: &mut Struct, targets: &BTreeMap<(String, i32), i64>) {
    for topic in answer.structs_mut("Topics") {
        let name = topic.str("Name").to_owned();
        for listed in topic.structs_mut("Partitions").filter(|listed| listed.i16("ErrorCode") == 0) {
            if let Some(&target) = targets.get(&(name.clone(), listed.i32("PartitionIndex"))) {
                listed.set("Offset", target);
                listed.set("OldStyleOffsets", vec![Value::from(target)]);
                // The broker's epoch is that of another offset.
                listed.set("LeaderEpoch", -1);
            }
        }
    }
}

//! What leaders are asked before a batch that may open a log: where the log ends, and which producers it knows.

use crate::{
    Now, TopicPartition,
    cluster::api_versions::ApiVersions,
    session::{ExchangeId, Peer, complete::body_at},
    support::error::{NOT_LEADER_OR_FOLLOWER, UNKNOWN_TOPIC_OR_PARTITION},
};
use bytes::{Buf, Bytes};
use pointsman_wire::{
    ApiKey,
    cursor::Kind,
    edit::walk,
    error::DecodeError,
    tables::describe_producers_response as ids,
    value::{self, Struct, Value},
};
use std::collections::BTreeMap;

/// The questions for one Produce request, or for one partition of a streamed one.
#[derive(Debug)]
pub(super) struct Lookup {
    /// The request, and the number of the first partition that is checked.
    pub(super) request: (ExchangeId, usize),
    pub(super) until: Now,
    pub(super) candidates: BTreeMap<TopicPartition, Candidate>,
}

/// A batch that may open its log.
#[derive(Debug)]
pub(super) struct Candidate {
    /// Index into the partitions of the scan.
    pub(super) number: usize,
    pub(super) leader: Peer,
    /// Its producer id if it does not open the log.
    pub(super) upstream: i64,
    /// Its producer id if it does.
    pub(super) opening: i64,
    /// Whether another process may have sent it as an opening batch. Only then are the producers listed, because there may be many.
    pub(super) needs_producers: bool,
    pub(super) log: Log,
}

/// What the leader has said of a candidate's log.
#[derive(Debug, Default)]
pub(super) struct Log {
    /// Questions without an answer.
    pub(super) due: u8,
    /// Why the broker does not serve the partition. It might a moment later, so the batch must not be sent unchecked.
    pub(super) error: Option<i16>,
    /// The high watermark is 0.
    pub(super) is_empty: bool,
    /// It knows the upstream id, perhaps from batches above the high watermark.
    pub(super) has_producer: bool,
    /// It knows the opening id.
    pub(super) has_opening: bool,
}

impl Lookup {
    /// The requests to send, which count as due from here on.
    pub(super) fn questions(&mut self, offered: &ApiVersions) -> Vec<(Peer, (ApiKey, i16), Struct)> {
        let mut questions = Vec::new();
        // Clients are not offered DescribeProducers if any cluster lacks it, but one that gets opening batches has it.
        let apis = [
            (ApiKey::LIST_OFFSETS, offered.newest(ApiKey::LIST_OFFSETS)),
            (ApiKey::DESCRIBE_PRODUCERS, Some(0)),
        ];
        for (key, version) in apis {
            let Some(version) = version else { continue };
            let mut leaders: BTreeMap<Peer, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
            for ((topic, index), candidate) in &mut self.candidates {
                if key == ApiKey::LIST_OFFSETS || candidate.needs_producers {
                    candidate.log.due += 1;
                    leaders.entry(candidate.leader).or_default().entry(topic).or_default().push(*index);
                }
            }
            questions
                .extend(leaders.into_iter().map(|(to, topics)| (to, (key, version), request(key, topics))));
        }
        questions
    }

    /// Takes a response frame.
    pub(super) fn read(&mut self, (key, version): (ApiKey, i16), frame: &Bytes) -> Result<(), DecodeError> {
        let body = frame.slice(body_at(key, version, frame)?..);
        if key == ApiKey::DESCRIBE_PRODUCERS {
            return self.read_producers(version, &body);
        }
        for topic in value::decode(key.response(version)?, version, &body)?.structs("Topics") {
            for partition in topic.structs("Partitions") {
                let place: TopicPartition = (topic.str("Name").into(), partition.i32("PartitionIndex"));
                if let Some(Candidate { log, .. }) = self.candidates.get_mut(&place) {
                    let code = partition.i16("ErrorCode");
                    log.note_answer(code);
                    log.is_empty = code == 0 && partition.int("Offset") == 0;
                }
            }
        }
        Ok(())
    }

    /// Allocates nothing for a producer: a log knows all that wrote to it within a day.
    fn read_producers(&mut self, version: i16, body: &[u8]) -> Result<(), DecodeError> {
        let mut place = TopicPartition::default();
        walk(ApiKey::DESCRIBE_PRODUCERS.response(version)?, version, body, |event, mut bytes| {
            match (event.field.id, event.kind) {
                (ids::TOPICS_NAME, Kind::Text { prefix, .. }) => {
                    place.0 = String::from_utf8_lossy(&bytes[usize::from(prefix)..]).into();
                }
                (ids::TOPICS_PARTITIONS_PARTITION_INDEX, Kind::Scalar) => place.1 = bytes.get_i32(),
                (ids::TOPICS_PARTITIONS_ERROR_CODE, Kind::Scalar) => {
                    if let Some(candidate) = self.candidates.get_mut(&place) {
                        candidate.log.note_answer(bytes.get_i16());
                    }
                }
                (ids::TOPICS_PARTITIONS_ACTIVE_PRODUCERS_PRODUCER_ID, Kind::Scalar) => {
                    if let Some(Candidate { upstream, opening, log, .. }) = self.candidates.get_mut(&place) {
                        let id = bytes.get_i64();
                        log.has_producer |= id == *upstream;
                        log.has_opening |= id == *opening;
                    }
                }
                _ => {}
            }
        })
    }
}

impl Log {
    /// Other errors do not stop the batch. The user may lack the right to read, and a new leader withholds the end of a log that has records.
    fn note_answer(&mut self, code: i16) {
        self.due = self.due.saturating_sub(1);
        if matches!(code, UNKNOWN_TOPIC_OR_PARTITION | NOT_LEADER_OR_FOLLOWER) {
            self.error = Some(code);
        }
    }
}

fn request(key: ApiKey, topics: BTreeMap<&str, Vec<i32>>) -> Struct {
    let latest = |index| Value::from(Struct::new().with("PartitionIndex", index).with("Timestamp", -1));
    let (request, field, partition): (_, _, fn(i32) -> Value) = match key {
        ApiKey::LIST_OFFSETS => (Struct::new().with("ReplicaId", -1), "Partitions", latest),
        _ => (Struct::new(), "PartitionIndexes", Value::from),
    };
    let topic = |(name, indexes): (&str, Vec<i32>)| {
        Struct::new().with("Name", name).with(field, indexes.into_iter().map(partition).collect::<Vec<_>>())
    };
    request.with("Topics", topics.into_iter().map(topic).collect::<Vec<_>>())
}

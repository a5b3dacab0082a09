//! What a Produce, Fetch or ShareFetch response says of its partitions. It is fed event by event, so it also serves streamed responses.

use crate::{
    session::{
        complete::body_at,
        pipeline::exchange::{Exchange, State},
    },
    snapshot::topic_ids::TopicIds,
};
use pointsman_wire::{
    ApiKey,
    batch::{BatchEvent, BatchHeader, Batches},
    cursor::{Event, Kind},
    error::DecodeError,
    schema::{Entity, Message},
    tables::{fetch_response as fetch, produce_response as produce, share_fetch_response as share},
    whole,
};
use smallvec::SmallVec;
use std::ops::Range;
use uuid::Uuid;

/// The partitions of a response that have records or an error.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    key: i16,
    /// Whether batch headers are to be read even if nothing in them changes.
    pub(crate) is_exact: bool,
    /// The names or the ids of the topics.
    topics: SmallVec<[u8; 512]>,
    by_id: bool,
    entries: SmallVec<[Entry; 32]>,
    current: Entry,
    first_acquired: i64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Entry {
    topic: Range<usize>,
    pub(super) partition: i32,
    pub(super) error: i16,
    pub(super) high_watermark: i64,
    pub(super) bytes: u64,
    /// `None`: the batch headers were not read.
    pub(super) records: Option<u64>,
}

/// Like [`pointsman_wire::edit::walk`], but faster, at the price of a copy of the code for each caller.
#[inline]
pub(super) fn walk(
    message: &'static Message,
    version: i16,
    body: &[u8],
    mut visit: impl FnMut(&Event, &[u8]),
) -> Result<(), DecodeError> {
    whole::visit(message, version, body, |event, body| {
        visit(event, &body[event.at..event.at + event.len]);
        Ok(())
    })
}

impl Tally {
    pub(super) fn new(key: ApiKey, is_exact: bool) -> Self {
        Self { key: key.0, is_exact, ..Self::default() }
    }

    pub(super) fn is_share(&self) -> bool {
        self.key == ApiKey::SHARE_FETCH.0
    }

    /// Reads the response of an exchange into an empty tally. Returns whether it has one.
    pub(super) fn read(&mut self, exchange: &Exchange) -> bool {
        let (key, version) = (exchange.rule.key, exchange.version);
        self.key = key.0;
        let State::Ready(frame) = &exchange.state else { return false };
        let (Ok(message), Ok(at)) = (key.response(version), body_at(key, version, frame)) else {
            return false;
        };
        let walked = walk(message, version, &frame[at..], |event, bytes| {
            self.event(event, bytes);
            if matches!(event.kind, Kind::Chunk { .. })
                && event.field.id == fetch::RESPONSES_PARTITIONS_RECORDS
            {
                let mut batches = Batches::new(bytes.len());
                while let Ok(Some(next)) = batches.next(&bytes[batches.position()..])
                    && next != BatchEvent::End
                {
                    if let BatchEvent::Header { header: Some(header), complete, .. } = next {
                        self.batch(&header, complete);
                    }
                }
            }
        });
        walked.is_ok()
    }

    /// Takes an event of a response in the client's identifiers.
    pub(crate) fn event(&mut self, event: &Event, bytes: &[u8]) {
        match (event.kind, event.field.entity) {
            (Kind::Text { prefix, .. }, Entity::TopicName) => {
                self.begin_topic(&bytes[usize::from(prefix)..], false);
            }
            (Kind::Scalar, Entity::TopicId) => self.begin_topic(bytes, true),
            (Kind::Scalar, _) => self.scalar(event.field.id, bytes),
            (Kind::Blob { len }, _) => self.current.bytes = len.unwrap_or(0).into(),
            (Kind::ElementEnd, _) if self.is_partition(event.field.id) => {
                let next = Entry { topic: self.current.topic.clone(), ..Entry::default() };
                let entry = std::mem::replace(&mut self.current, next);
                if entry.bytes > 0 || entry.error != 0 {
                    self.entries.push(entry);
                }
            }
            _ => {}
        }
    }

    /// Clients drop a batch that is cut off, and applications do not see control batches.
    #[inline]
    pub(crate) fn batch(&mut self, header: &BatchHeader, complete: bool) {
        if !self.is_share() {
            self.add_records(if complete && !header.is_control() { header.records_count.into() } else { 0 });
        }
    }

    /// Visits the entries, each with the name of its topic.
    pub(super) fn each(&self, ids: &TopicIds, mut visit: impl FnMut(&str, &Entry)) {
        for entries in self.entries.chunk_by(|a, b| a.topic == b.topic) {
            let Some(raw) = self.topics.get(entries[0].topic.clone()) else { continue };
            let identified = Uuid::from_slice(raw).ok().filter(|_| self.by_id).and_then(|id| ids.name(id));
            let name = if self.by_id { identified.as_deref() } else { std::str::from_utf8(raw).ok() };
            if let Some(name) = name {
                entries.iter().for_each(|entry| visit(name, entry));
            }
        }
    }

    fn begin_topic(&mut self, raw: &[u8], by_id: bool) {
        self.by_id = by_id;
        self.current.topic = self.topics.len()..self.topics.len() + raw.len();
        self.topics.extend_from_slice(raw);
    }

    fn is_partition(&self, field: u16) -> bool {
        matches!(
            (ApiKey(self.key), field),
            (ApiKey::PRODUCE, produce::RESPONSES_PARTITION_RESPONSES)
                | (ApiKey::FETCH, fetch::RESPONSES_PARTITIONS)
                | (ApiKey::SHARE_FETCH, share::RESPONSES_PARTITIONS)
        )
    }

    fn scalar(&mut self, field: u16, bytes: &[u8]) {
        let offset = || bytes.try_into().map_or(-1, i64::from_be_bytes);
        match (ApiKey(self.key), field) {
            (ApiKey::PRODUCE, produce::RESPONSES_PARTITION_RESPONSES_INDEX)
            | (ApiKey::FETCH, fetch::RESPONSES_PARTITIONS_PARTITION_INDEX)
            | (ApiKey::SHARE_FETCH, share::RESPONSES_PARTITIONS_PARTITION_INDEX) => {
                self.current.partition = bytes.try_into().map_or(-1, i32::from_be_bytes);
            }
            (ApiKey::PRODUCE, produce::RESPONSES_PARTITION_RESPONSES_ERROR_CODE)
            | (ApiKey::FETCH, fetch::RESPONSES_PARTITIONS_ERROR_CODE)
            | (ApiKey::SHARE_FETCH, share::RESPONSES_PARTITIONS_ERROR_CODE) => {
                self.current.error = bytes.try_into().map_or(-1, i16::from_be_bytes);
            }
            (ApiKey::FETCH, fetch::RESPONSES_PARTITIONS_HIGH_WATERMARK) => {
                self.current.high_watermark = offset();
            }
            (ApiKey::SHARE_FETCH, share::RESPONSES_PARTITIONS_ACQUIRED_RECORDS_FIRST_OFFSET) => {
                self.first_acquired = offset();
            }
            (ApiKey::SHARE_FETCH, share::RESPONSES_PARTITIONS_ACQUIRED_RECORDS_LAST_OFFSET) => {
                self.add_records(offset().saturating_sub(self.first_acquired).saturating_add(1));
            }
            _ => {}
        }
    }

    fn add_records(&mut self, count: i64) {
        let before = self.current.records.unwrap_or(0);
        self.current.records = Some(before.saturating_add(u64::try_from(count).unwrap_or(0)));
    }
}

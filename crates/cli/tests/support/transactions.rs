//! A transactional producer in both transaction versions (KIP-890), and a reader of what it has committed.

use super::{
    ground::{LIMIT, TOPIC},
    raw::Raw,
};
use bytes::Bytes;
use pointsman_sandbox::client::batch::{self, Record, Stamp};
use pointsman_testkit::process::wait_for;
use pointsman_wire::{
    Struct, Value,
    batch::{ATTRIBUTES_AT, BatchHeader, CRC_AT, LOG_OVERHEAD, TRANSACTIONAL},
};
use std::collections::HashMap;
use tokio::task::block_in_place;

pub(crate) fn until<T>(attempt: impl FnMut() -> Result<T, String>) -> T {
    block_in_place(|| wait_for(LIMIT, attempt)).unwrap_or_else(|e| panic!("{e}"))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Version {
    One,
    Two,
}

pub(crate) const VERSIONS: [Version; 2] = [Version::One, Version::Two];

/// A transactional producer that writes to partition 0. Its methods retry what clients retry, and return any other error code.
pub(crate) struct Writer {
    pub(crate) client: Raw,
    pub(crate) name: String,
    pub(crate) version: Version,
    pub(crate) id: i64,
    pub(crate) epoch: i16,
    pub(crate) sequences: HashMap<&'static str, i32>,
}

pub(crate) fn first_error(part: &Struct) -> Option<i16> {
    let own = [part.i16("ErrorCode"), part.i16("PartitionErrorCode")].into_iter().find(|code| *code != 0);
    own.or_else(|| part.fields().flat_map(|(field, _)| part.structs(field)).find_map(first_error))
}

pub(crate) fn call(client: &mut Raw, (key, version): (i16, i16), request: &Struct) -> (i16, Struct) {
    until(|| {
        let answer = client.call(key, version, request)?;
        match first_error(&answer).unwrap_or(0) {
            3 | 5 | 6 | 14..=16 | 19 | 51 => Err(format!("{answer:?}")),
            code => Ok((code, answer)),
        }
    })
}

pub(crate) fn transactional_batch(value: &str, stamp: Stamp) -> Bytes {
    // A compacted topic needs a key.
    let text = Some(Bytes::from(value.to_owned()));
    let mut bytes = batch::encode(&[Record::now(text.clone(), text)], stamp).to_vec();
    bytes[ATTRIBUTES_AT..][..2].copy_from_slice(&TRANSACTIONAL.to_be_bytes());
    let step = |crc: u32| (crc >> 1) ^ ((crc & 1) * 0x82f6_3b78);
    let add = |crc: u32, byte: &u8| (0..8).fold(crc ^ u32::from(*byte), |crc, _| step(crc));
    let crc32c = !bytes[ATTRIBUTES_AT..].iter().fold(u32::MAX, add);
    bytes[CRC_AT..][..4].copy_from_slice(&crc32c.to_be_bytes());
    bytes.into()
}

impl Writer {
    pub(crate) fn new(client: Raw, name: &str, version: Version) -> Self {
        let (name, sequences) = (name.to_owned(), HashMap::new());
        let mut writer = Self { client, name, version, id: -1, epoch: -1, sequences };
        assert_eq!(writer.init(), 0);
        writer
    }

    pub(crate) fn request(&self) -> Struct {
        Struct::new()
            .with("TransactionalId", &*self.name)
            .with("ProducerId", self.id)
            .with("ProducerEpoch", self.epoch)
    }

    /// Sends a request whose answer has the id and epoch to continue with.
    pub(crate) fn next_epoch(&mut self, api: (i16, i16), request: &Struct) -> i16 {
        let (code, answer) = call(&mut self.client, api, request);
        if code == 0 {
            (self.id, self.epoch) = (answer.int("ProducerId"), answer.i16("ProducerEpoch"));
            self.sequences.clear();
        }
        code
    }

    pub(crate) fn init(&mut self) -> i16 {
        let request = self.request().with("TransactionTimeoutMs", 600_000);
        self.next_epoch((22, 4), &request)
    }

    /// An AddPartitionsToTxn request.
    pub(crate) fn addition(&self, topic: &str) -> Struct {
        let topic = Struct::new().with("Name", topic).with("Partitions", vec![Value::from(0)]);
        Struct::new()
            .with("V3AndBelowTransactionalId", &*self.name)
            .with("V3AndBelowProducerId", self.id)
            .with("V3AndBelowProducerEpoch", self.epoch)
            .with("V3AndBelowTopics", vec![topic])
    }

    pub(crate) fn produce(&self, topic: &str, records: Bytes) -> Struct {
        let partitions = vec![Struct::new().with("Index", 0).with("Records", records)];
        Struct::new()
            .with("TransactionalId", &*self.name)
            .with("Acks", -1)
            .with("TimeoutMs", 60_000)
            .with("TopicData", vec![Struct::new().with("Name", topic).with("PartitionData", partitions)])
    }

    pub(crate) fn add(&mut self, topic: &str) -> i16 {
        let request = self.addition(topic);
        call(&mut self.client, (24, 3), &request).0
    }

    pub(crate) fn send(&mut self, topic: &'static str, value: &str) -> i16 {
        let added = if self.version == Version::One { self.add(topic) } else { 0 };
        if added != 0 {
            return added;
        }
        let sequence = self.sequences.entry(topic).or_default();
        let records =
            transactional_batch(value, Stamp { id: self.id, epoch: self.epoch, sequence: *sequence });
        *sequence += 1;
        let request = self.produce(topic, records);
        call(&mut self.client, (0, if self.version == Version::One { 9 } else { 12 }), &request).0
    }

    /// Adds an offset of [`TOPIC`] for the group `g` to the transaction.
    pub(crate) fn send_offset(&mut self, offset: i64) -> i16 {
        let request = self.request().with("GroupId", "g");
        if self.version == Version::One {
            assert_eq!(call(&mut self.client, (25, 3), &request).0, 0);
        }
        let partition = Struct::new().with("CommittedOffset", offset).with("CommittedMetadata", "mine");
        let topics = vec![Struct::new().with("Name", TOPIC).with("Partitions", vec![partition])];
        let request = request
            .with("GenerationIdOrMemberEpoch", -1)
            .with("GroupInstanceId", Value::Null)
            .with("Topics", topics);
        call(&mut self.client, (28, if self.version == Version::One { 3 } else { 5 }), &request).0
    }

    pub(crate) fn end(&mut self, commits: bool) -> i16 {
        let request = self.request().with("Committed", commits);
        match self.version {
            Version::One => call(&mut self.client, (26, 3), &request).0,
            Version::Two => self.next_epoch((26, 5), &request),
        }
    }

    /// A whole transaction of one record, which must succeed.
    #[track_caller]
    pub(crate) fn transact(&mut self, value: &str, commits: bool) {
        assert_eq!([self.send(TOPIC, value), self.end(commits)], [0, 0], "{value} with {:?}", self.version);
    }
}

/// The values of partition 0 that a consumer with `read_committed` gets. It waits for open transactions.
pub(crate) fn read_committed_until(mut client: Raw, end: i64) -> Vec<String> {
    let (mut values, mut position) = (Vec::new(), 0_i64);
    until(|| {
        let partition = Struct::new().with("FetchOffset", position).with("PartitionMaxBytes", 1 << 20);
        let topics = vec![Struct::new().with("Topic", TOPIC).with("Partitions", vec![partition])];
        let request = Struct::new().with("ReplicaId", -1).with("IsolationLevel", 1).with("Topics", topics);
        let (code, answer) = call(&mut client, (1, 11), &request);
        assert_eq!(code, 0);
        for partition in answer.structs("Responses").flat_map(|topic| topic.structs("Partitions")) {
            position = take_committed(partition, &mut values).unwrap_or(position);
        }
        if position >= end { Ok(()) } else { Err(format!("at {position} of {end}")) }
    });
    values
}

/// Filters a partition of a Fetch response as clients do. Returns the offset behind its batches.
pub(crate) fn take_committed(partition: &Struct, values: &mut Vec<String>) -> Option<i64> {
    let mut aborted: Vec<&Struct> = partition.structs("AbortedTransactions").collect();
    let (mut rest, mut next) = (partition.bytes("Records")?.clone(), None);
    while let Some(header) = BatchHeader::parse(&rest) {
        let size = LOG_OVERHEAD + usize::try_from(header.batch_length).expect("a length");
        if size > rest.len() {
            break;
        }
        let records = batch::decode(&rest.split_to(size), 0).expect("a batch").records;
        let has = |of: &&Struct| {
            of.int("ProducerId") == header.producer_id && of.int("FirstOffset") <= header.last_offset()
        };
        if header.is_control() {
            aborted.retain(|of| !has(of));
        } else if !aborted.iter().any(has) {
            let texts = records.into_iter().filter_map(|stored| stored.record.value);
            values.extend(texts.map(|value| String::from_utf8_lossy(&value).into_owned()));
        }
        next = Some(header.last_offset() + 1);
    }
    next
}

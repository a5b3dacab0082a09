//! The client of `--estate`: one connection to an address that serves all requests, as a single broker and a proxy do.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use bytes::Bytes;
use pointsman_sandbox::client::batch::{self, Record, Stamp, StoredRecord};
use pointsman_sandbox::client::{codes, transaction::error_code};
use pointsman_wire::{Struct, Value, batch::TRANSACTIONAL, builder::restamp};

use crate::bench::client::Client;
use crate::bench::frames::{self, INIT_PRODUCER_ID, METADATA};
use crate::process::wait_for;

/// The last version with names of topics. From this one on, a transaction adds its partitions by writing to them (KIP-890).
const PRODUCE: (i16, i16) = (0, 12);
/// Also the last one with names.
const FETCH: (i16, i16) = (1, 12);
const LIST_OFFSETS: (i16, i16) = (2, 7);
const OFFSET_COMMIT: (i16, i16) = (8, 8);
const OFFSET_FETCH: (i16, i16) = (9, 7);
const FIND_COORDINATOR: (i16, i16) = (10, 3);
const CREATE_TOPICS: (i16, i16) = (19, 7);
const DELETE_TOPICS: (i16, i16) = (20, 5);
const END_TXN: (i16, i16) = (26, 5);
const TXN_OFFSET_COMMIT: (i16, i16) = (28, 5);
const TIMEOUT_MS: i32 = 60_000;
const LATEST: i64 = -1;
const RECORD_BYTES: usize = 100;
const TRANSACTION_RECORDS: usize = 10;

pub(super) struct Topic {
    pub(super) name: String,
    pub(super) partitions: u32,
}

pub(super) struct Requests {
    client: Client,
    patience: Duration,
}

/// A transactional producer with a partition of its own.
pub(super) struct Transactor {
    requests: Requests,
    /// Also the name of its group.
    id: String,
    topic: String,
    index: u32,
    producer: Stamp,
    committed: i64,
}

impl Requests {
    pub(super) fn connect(address: SocketAddr, patience: Duration) -> Result<Self, String> {
        let mut client = Client::to(address, None)?;
        client.send(&frames::api_versions()?)?;
        client.receive()?;
        Ok(Self { client, patience })
    }

    /// Returns when all partitions have a leader.
    pub(super) fn create(&mut self, topics: &[Topic]) -> Result<(), String> {
        let entry = |topic: &Topic| {
            let named = Struct::new().with("Name", &*topic.name);
            named.with("NumPartitions", topic.partitions).with("ReplicationFactor", 1)
        };
        let request = Struct::new().with("Topics", Vec::from_iter(topics.iter().map(entry)));
        self.call(CREATE_TOPICS, &request.with("timeoutMs", TIMEOUT_MS))?;
        topics.iter().try_for_each(|topic| self.end(topic).map(drop))
    }

    /// Deletes all topics but these and the broker's own.
    pub(super) fn delete_others(&mut self, kept: &[Topic]) -> Result<(), String> {
        let all = self.call(METADATA, &Struct::new().with("Topics", Value::Null))?;
        let others =
            all.structs("Topics").filter(|topic| !topic.bool("IsInternal")).map(|topic| topic.str("Name"));
        let others = others.filter(|name| kept.iter().all(|topic| topic.name != *name));
        let names = Vec::from_iter(others.map(Value::from));
        self.call(DELETE_TOPICS, &Struct::new().with("TopicNames", names).with("TimeoutMs", TIMEOUT_MS))
            .map(drop)
    }

    /// The sum of a topic's end offsets. It waits for the topic.
    pub(super) fn end(&mut self, topic: &Topic) -> Result<i64, String> {
        self.end_of(&topic.name, 0..topic.partitions)
    }

    /// The same for some partitions.
    pub(super) fn end_of(&mut self, topic: &str, partitions: Range<u32>) -> Result<i64, String> {
        let partition = |index: u32| {
            let indexed = Struct::new().with("PartitionIndex", index);
            indexed.with("CurrentLeaderEpoch", -1).with("Timestamp", LATEST)
        };
        let partitions = Vec::from_iter(partitions.map(partition));
        let entry = Struct::new().with("Name", topic).with("Partitions", partitions);
        let answer =
            self.call(LIST_OFFSETS, &Struct::new().with("ReplicaId", -1).with("Topics", vec![entry]))?;
        let found = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        Ok(found.map(|partition| partition.int("Offset")).sum())
    }

    /// Writes one small record to each of these partitions.
    pub(super) fn write(&mut self, topic: &str, partitions: Range<u32>) -> Result<(), String> {
        let request = produce(topic, partitions, &small_records(1, Stamp::NONE));
        self.call(PRODUCE, &request.with("TransactionalId", Value::Null)).map(drop)
    }

    /// Writes to the first partition.
    pub(super) fn write_value(&mut self, topic: &str, value: &str) -> Result<(), String> {
        let record = Record::now(None, Some(Bytes::copy_from_slice(value.as_bytes())));
        let request = produce(topic, 0..1, &batch::encode(&[record], Stamp::NONE));
        self.call(PRODUCE, &request.with("TransactionalId", Value::Null)).map(drop)
    }

    /// The records of each partition, from offset 0 to its end.
    pub(super) fn read(&mut self, topic: &Topic) -> Result<Vec<Vec<StoredRecord>>, String> {
        let mut all = vec![Vec::new(); topic.partitions as usize];
        let mut unread = BTreeMap::from_iter((0..topic.partitions).map(|index| (index, 0)));
        let deadline = Instant::now() + self.patience;
        while !unread.is_empty() {
            if Instant::now() >= deadline {
                return Err(format!(
                    "{} cannot be read at these partitions and offsets: {unread:?}",
                    topic.name
                ));
            }
            let answer = self.call(FETCH, &fetch(&topic.name, &unread))?;
            for partition in answer.structs("Responses").flat_map(|topic| topic.structs("Partitions")) {
                let index = partition.i32("PartitionIndex").unsigned_abs();
                let Some(from) = unread.remove(&index) else { continue };
                let batches = partition.bytes("Records").cloned().unwrap_or_default();
                let decoded =
                    batch::decode(&batches, from).map_err(|e| format!("{}:{index}: {e}", topic.name))?;
                all[index as usize].extend(decoded.records);
                let next = decoded.next_offset.unwrap_or(from);
                // An answer without records may leave the end unknown.
                let end = partition.int("HighWatermark");
                unread.extend((end < 0 || next < end).then_some((index, next)));
            }
        }
        Ok(all)
    }

    pub(super) fn committed(&mut self, group: &str, topic: &str, index: u32) -> Result<i64, String> {
        let entry = Struct::new().with("Name", topic).with("PartitionIndexes", vec![Value::from(index)]);
        let answer =
            self.call(OFFSET_FETCH, &Struct::new().with("GroupId", group).with("Topics", vec![entry]))?;
        let mut found = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        Ok(found.next().map_or(-1, |partition| partition.int("CommittedOffset")))
    }

    /// Commits the offset 1.
    pub(super) fn commit(&mut self, group: &str, topic: &str, index: u32) -> Result<(), String> {
        self.call(OFFSET_COMMIT, &offset_commit(group, topic, index, 1)).map(drop)
    }

    /// A cluster creates the logs of groups and of transactions at the first question for a coordinator.
    pub(super) fn await_coordinators(&mut self, key: &str) -> Result<(), String> {
        let request = |key_type: i8| Struct::new().with("Key", key).with("KeyType", key_type);
        [0, 1].into_iter().try_for_each(|key_type| self.call(FIND_COORDINATOR, &request(key_type)).map(drop))
    }

    /// Retries what a client would retry.
    fn call(&mut self, api: (i16, i16), request: &Struct) -> Result<Struct, String> {
        let (frame, client) = (frames::encode(api, request)?, &mut self.client);
        wait_for(self.patience, || {
            let answer = client.send(&frame).and_then(|()| client.receive_whole(api));
            let Some(code) = answer.as_ref().ok().and_then(error_code) else { return Ok(answer) };
            let why = format!("api {}: error code {code}", api.0);
            if codes::retriable(code) { Err(why) } else { Ok(Err(why)) }
        })?
    }
}

impl Transactor {
    pub(super) fn new(mut requests: Requests, topic: &str, index: u32) -> Result<Self, String> {
        let id = format!("{topic}-{index}");
        requests.await_coordinators(&id)?;
        let request = identified(&id, Stamp::NONE).with("TransactionTimeoutMs", TIMEOUT_MS);
        let producer = stamp(&requests.call(INIT_PRODUCER_ID, &request)?);
        Ok(Self { requests, id, topic: topic.to_owned(), index, producer, committed: 0 })
    }

    /// Commits ten records and one offset of its group, with the requests of Java 4.
    pub(super) fn transact(&mut self) -> Result<(), String> {
        let Self { requests, id, topic, index, producer, committed } = self;
        let mut records = small_records(TRANSACTION_RECORDS, *producer).to_vec();
        restamp(&mut records, 0, TRANSACTIONAL);
        let write = produce(topic, *index..*index + 1, &Bytes::from(records));
        requests.call(PRODUCE, &write.with("TransactionalId", &**id))?;
        *committed += 1;
        let offsets = offset_commit(id, topic, *index, *committed)
            .with("TransactionalId", &**id)
            .with("ProducerId", producer.id)
            .with("ProducerEpoch", producer.epoch);
        requests.call(TXN_OFFSET_COMMIT, &offsets)?;
        *producer = stamp(&requests.call(END_TXN, &identified(id, *producer).with("Committed", true))?);
        Ok(())
    }
}

fn small_records(count: usize, stamp: Stamp) -> Bytes {
    let record = Record::now(None, Some(Bytes::from_static(&[b'x'; RECORD_BYTES])));
    batch::encode(&vec![record; count], stamp)
}

fn produce(topic: &str, partitions: Range<u32>, batch: &Bytes) -> Struct {
    let partition = |index: u32| Struct::new().with("Index", index).with("Records", batch.clone());
    let data = Vec::from_iter(partitions.map(partition));
    let entry = Struct::new().with("Name", topic).with("PartitionData", data);
    Struct::new().with("Acks", -1).with("TimeoutMs", TIMEOUT_MS).with("TopicData", vec![entry])
}

fn fetch(topic: &str, offsets: &BTreeMap<u32, i64>) -> Struct {
    let partition = |(index, offset): (&u32, &i64)| {
        Struct::new()
            .with("Partition", *index)
            .with("FetchOffset", *offset)
            .with("PartitionMaxBytes", 1 << 20)
    };
    let entry =
        Struct::new().with("Topic", topic).with("Partitions", Vec::from_iter(offsets.iter().map(partition)));
    Struct::new().with("ReplicaId", -1).with("Topics", vec![entry])
}

fn offset_commit(group: &str, topic: &str, index: u32, offset: i64) -> Struct {
    let partition = Struct::new()
        .with("PartitionIndex", index)
        .with("CommittedOffset", offset)
        .with("CommittedLeaderEpoch", -1);
    let entry = Struct::new().with("Name", topic).with("Partitions", vec![partition]);
    Struct::new().with("GroupId", group).with("GenerationIdOrMemberEpoch", -1).with("Topics", vec![entry])
}

fn identified(id: &str, producer: Stamp) -> Struct {
    let named = Struct::new().with("TransactionalId", id);
    named.with("ProducerId", producer.id).with("ProducerEpoch", producer.epoch)
}

/// Each transaction has a new epoch, so its sequence begins at 0.
fn stamp(answer: &Struct) -> Stamp {
    Stamp { id: answer.int("ProducerId"), epoch: answer.i16("ProducerEpoch"), sequence: 0 }
}

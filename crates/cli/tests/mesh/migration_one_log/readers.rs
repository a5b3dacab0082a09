//! Consumers of `orders` that keep the offsets of what they get, and the checks of that history.

use crate::support::{
    ground::{Ground, LIMIT, PARTITIONS, TOPIC},
    raw::Raw,
};
use bytes::Bytes;
use pointsman_sandbox::client::{
    ClientConfig, Consumer, ConsumerConfig, Event, Reset,
    batch::{StoredRecord, decode},
};
use pointsman_wire::Struct;
use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    time::Duration,
};
use tokio::time::timeout;

/// Errors after which every client retries a Fetch: the leader is unknown or has changed.
const RETRIABLE: [i16; 2] = [5, 6];
/// Room for one batch of one record.
const FETCH_BYTES: i32 = 100;

/// A record as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) time: i64,
    pub(super) value: String,
}

/// What a consumer has got, in order.
#[derive(Debug, Default)]
pub(super) struct History(pub(super) Vec<Entry>);

impl History {
    fn add(&mut self, partition: i32, records: Vec<StoredRecord>) {
        self.0.extend(records.into_iter().map(|StoredRecord { offset, record, .. }| {
            let value = String::from_utf8_lossy(&record.value.unwrap_or_default()).into_owned();
            Entry { partition, offset, time: record.timestamp, value }
        }));
    }

    fn check_has(&self, wanted: &[Entry]) -> Result<(), String> {
        let got = values(&self.0);
        let missing: Vec<&Entry> = wanted.iter().filter(|entry| !got.contains(&*entry.value)).collect();
        if missing.is_empty() { Ok(()) } else { Err(format!("missing: {missing:?}\ngot: {:?}", self.0)) }
    }

    /// Exactly these records, at their offsets, and in this order within each partition.
    #[track_caller]
    pub(super) fn assert_entries(&self, expected: &[Entry]) {
        assert_eq!(by_partition(&self.0), by_partition(expected));
    }

    /// The same at any offsets.
    #[track_caller]
    pub(super) fn assert_sequence(&self, expected: &[Entry]) {
        let sequence = |all: &[Entry]| Vec::from_iter(by_partition(all).into_iter().map(|entry| entry.value));
        assert_eq!(sequence(&self.0), sequence(expected));
    }

    /// No offset stands for two records, here or in `others`.
    #[track_caller]
    pub(super) fn assert_agrees_with(&self, others: &[Entry]) {
        let mut seen = BTreeMap::new();
        for entry in others.iter().chain(&self.0) {
            assert_eq!(*seen.entry((entry.partition, entry.offset)).or_insert(entry), entry);
        }
    }
}

/// A consumer without a group that begins at offset 0.
pub(super) struct Reader {
    connection: Raw,
    positions: [i64; PARTITIONS],
    pub(super) got: History,
}

impl Reader {
    pub(super) fn new(ground: &Ground) -> Self {
        Self { connection: connect(ground), positions: [0; PARTITIONS], got: History::default() }
    }

    /// Reads until it has all of these.
    pub(super) fn read(&mut self, ground: &Ground, wanted: &[Entry]) {
        ground.proxy.until(|| self.poll().and_then(|()| self.got.check_has(wanted)));
    }

    /// Fetches often enough to get past the end of a span, if Pointsman lets it.
    pub(super) fn read_on(&mut self, ground: &Ground) {
        (0..3).for_each(|_| ground.proxy.until(|| self.poll()));
    }

    fn poll(&mut self) -> Result<(), String> {
        let partition = |(index, position): (i32, i64)| {
            let partition = Struct::new().with("Partition", index).with("FetchOffset", position);
            partition.with("CurrentLeaderEpoch", -1).with("PartitionMaxBytes", 1 << 20)
        };
        let partitions: Vec<Struct> = (0..).zip(self.positions).map(partition).collect();
        let topic = Struct::new().with("Topic", TOPIC).with("Partitions", partitions);
        let request = Struct::new().with("ReplicaId", -1).with("MaxWaitMs", 20).with("MinBytes", 1);
        let answer =
            self.connection.call(1, 11, &request.with("SessionEpoch", -1).with("Topics", vec![topic]))?;
        for found in answer.structs("Responses").flat_map(|topic| topic.structs("Partitions")) {
            let (partition, error) = (found.i32("PartitionIndex"), found.i16("ErrorCode"));
            assert!(error == 0 || RETRIABLE.contains(&error), "at {:?}: {found:?}", self.positions);
            let position = &mut self.positions[usize::try_from(partition).expect("an index")];
            let batches =
                decode(found.bytes("Records").unwrap_or(&Bytes::new()), *position).expect("batches");
            *position = batches.next_offset.unwrap_or(*position);
            self.got.add(partition, batches.records);
        }
        Ok(())
    }
}

/// The only member of a group. It has `auto.offset.reset=latest`, so a lost position shows as skipped records.
pub(super) struct Member {
    consumer: Consumer,
    pub(super) got: History,
}

impl Member {
    pub(super) fn join(client: ClientConfig, group: &str) -> Self {
        Self::join_with_session(client, group, Duration::from_secs(45))
    }

    pub(super) fn join_with_session(client: ClientConfig, group: &str, session_timeout: Duration) -> Self {
        let consumer = Consumer::start(ConsumerConfig {
            reset: Reset::Latest,
            session_timeout,
            heartbeat_interval: Duration::from_millis(100),
            commit_interval: Duration::from_millis(50),
            max_wait: Duration::from_millis(50),
            partition_max_bytes: FETCH_BYTES,
            ..ConsumerConfig::new(client, group, TOPIC)
        });
        Self { consumer, got: History::default() }
    }

    /// Reads until it has all of these.
    pub(super) async fn read(&mut self, ground: &Ground, wanted: &[Entry]) {
        let all = async {
            while self.got.check_has(wanted).is_err() {
                let event = self.consumer.next().await;
                self.note(event);
            }
        };
        let _ = timeout(LIMIT, all).await;
        self.got.check_has(wanted).unwrap_or_else(|e| panic!("{e}\n{}", ground.proxy.log()));
        self.take_fetched().await;
    }

    /// Takes the few records that are fetched already, without waiting. Afterwards all that it got count as processed.
    pub(super) async fn take_fetched(&mut self) {
        loop {
            let event = tokio::select! {
                biased;
                event = self.consumer.next() => event,
                () = ready(()) => return,
            };
            self.note(event);
        }
    }

    fn note(&mut self, event: Event) {
        match event {
            Event::Records { partition, records } => self.got.add(partition, records),
            Event::Error(error) => panic!("the application gets an error: {error}"),
            Event::Assigned(_) | Event::Note(_) => {}
        }
    }
}

pub(super) fn values(entries: &[Entry]) -> BTreeSet<&str> {
    entries.iter().map(|entry| entry.value.as_str()).collect()
}

/// The offset of the first of these records in each partition.
pub(super) fn starts(entries: &[Entry]) -> Vec<i64> {
    entries[..PARTITIONS].iter().map(|entry| entry.offset).collect()
}

/// The offset behind the last of these records in each partition.
pub(super) fn ends(entries: &[Entry]) -> Vec<i64> {
    entries[entries.len() - PARTITIONS..].iter().map(|entry| entry.offset + 1).collect()
}

/// A request with one number for each partition, in this field.
pub(super) fn each_partition(numbers: &[i64], field: &'static str) -> Struct {
    let partition =
        |(index, number): (i32, &i64)| Struct::new().with("PartitionIndex", index).with(field, *number);
    let partitions: Vec<Struct> = (0..).zip(numbers).map(partition).collect();
    Struct::new().with("Topics", vec![Struct::new().with("Name", TOPIC).with("Partitions", partitions)])
}

/// Repeats a request until every partition is answered without an error, and returns them in order.
pub(super) fn ask(ground: &Ground, key: i16, version: i16, request: &Struct) -> Vec<Struct> {
    let mut connection = connect(ground);
    ground.proxy.until(|| {
        let answer = connection.call(key, version, request)?;
        let all = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        let mut good: Vec<Struct> =
            all.filter(|partition| partition.i16("ErrorCode") == 0).cloned().collect();
        good.sort_by_key(|partition| partition.i32("PartitionIndex"));
        if good.len() == PARTITIONS && answer.i16("ErrorCode") == 0 {
            Ok(good)
        } else {
            Err(format!("{answer:?}"))
        }
    })
}

fn connect(ground: &Ground) -> Raw {
    Raw::new(ground.proxy.bootstrap().parse().expect("an address"), None)
}

fn by_partition(entries: &[Entry]) -> Vec<Entry> {
    let mut sorted = entries.to_vec();
    sorted.sort_by_key(|entry| entry.partition);
    sorted
}

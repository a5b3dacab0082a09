//! Migrations of topics with transactional producers, in both transaction versions (KIP-890).

#[path = "migration_evacuation.rs"]
mod evacuation;
#[path = "migration_silence.rs"]
mod silence;

use super::{
    Ground, Raw, TOPIC, back, committed, expect, ground, ground_with, offset_at, run, shows, spawn, there,
    until,
};
use bytes::Bytes;
use pointsman_sandbox::client::batch::{self, Record, Stamp};
use pointsman_wire::{
    Struct, Value,
    batch::{ATTRIBUTES_AT, BatchHeader, CRC_AT, LOG_OVERHEAD, TRANSACTIONAL},
};
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    thread,
};
use tokio::task::block_in_place;

const INVALID_TXN_STATE: i16 = 48;
const PRODUCER_FENCED: i16 = 90;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    One,
    Two,
}

const VERSIONS: [Version; 2] = [Version::One, Version::Two];

/// A transactional producer that writes to partition 0. Its methods retry what clients retry, and return any other error code.
struct Writer {
    client: Raw,
    name: String,
    version: Version,
    id: i64,
    epoch: i16,
    sequences: HashMap<&'static str, i32>,
}

fn connect(ground: &Ground) -> Raw {
    Raw::new(ground.proxy.bootstrap().parse().expect("an address"), None)
}

fn first_error(part: &Struct) -> Option<i16> {
    let own = [part.i16("ErrorCode"), part.i16("PartitionErrorCode")].into_iter().find(|code| *code != 0);
    own.or_else(|| part.fields().flat_map(|(field, _)| part.structs(field)).find_map(first_error))
}

fn call(client: &mut Raw, (key, version): (i16, i16), request: &Struct) -> (i16, Struct) {
    until(|| {
        let answer = client.call(key, version, request)?;
        match first_error(&answer).unwrap_or(0) {
            3 | 5 | 6 | 14..=16 | 19 | 51 => Err(format!("{answer:?}")),
            code => Ok((code, answer)),
        }
    })
}

fn transactional_batch(value: &str, stamp: Stamp) -> Bytes {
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
    fn start(ground: &Ground, name: &str, version: Version) -> Self {
        let (client, name, sequences) = (connect(ground), name.to_owned(), HashMap::new());
        let mut writer = Self { client, name, version, id: -1, epoch: -1, sequences };
        assert_eq!(writer.init(), 0);
        writer
    }

    fn request(&self) -> Struct {
        Struct::new()
            .with("TransactionalId", &*self.name)
            .with("ProducerId", self.id)
            .with("ProducerEpoch", self.epoch)
    }

    /// Sends a request whose answer has the id and epoch to continue with.
    fn next_epoch(&mut self, api: (i16, i16), request: &Struct) -> i16 {
        let (code, answer) = call(&mut self.client, api, request);
        if code == 0 {
            (self.id, self.epoch) = (answer.int("ProducerId"), answer.i16("ProducerEpoch"));
            self.sequences.clear();
        }
        code
    }

    fn init(&mut self) -> i16 {
        let request = self.request().with("TransactionTimeoutMs", 600_000);
        self.next_epoch((22, 4), &request)
    }

    /// An AddPartitionsToTxn request.
    fn addition(&self, topic: &str) -> Struct {
        let topic = Struct::new().with("Name", topic).with("Partitions", vec![Value::from(0)]);
        Struct::new()
            .with("V3AndBelowTransactionalId", &*self.name)
            .with("V3AndBelowProducerId", self.id)
            .with("V3AndBelowProducerEpoch", self.epoch)
            .with("V3AndBelowTopics", vec![topic])
    }

    fn produce(&self, topic: &str, records: Bytes) -> Struct {
        let partitions = vec![Struct::new().with("Index", 0).with("Records", records)];
        Struct::new()
            .with("TransactionalId", &*self.name)
            .with("Acks", -1)
            .with("TimeoutMs", 60_000)
            .with("TopicData", vec![Struct::new().with("Name", topic).with("PartitionData", partitions)])
    }

    fn add(&mut self, topic: &str) -> i16 {
        let request = self.addition(topic);
        call(&mut self.client, (24, 3), &request).0
    }

    fn send(&mut self, topic: &'static str, value: &str) -> i16 {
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
    fn send_offset(&mut self, offset: i64) -> i16 {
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

    fn end(&mut self, commits: bool) -> i16 {
        let request = self.request().with("Committed", commits);
        match self.version {
            Version::One => call(&mut self.client, (26, 3), &request).0,
            Version::Two => self.next_epoch((26, 5), &request),
        }
    }

    /// A whole transaction of one record, which must succeed.
    #[track_caller]
    fn transact(&mut self, value: &str, commits: bool) {
        assert_eq!([self.send(TOPIC, value), self.end(commits)], [0, 0], "{value} with {:?}", self.version);
    }
}

/// The values of partition 0 that a consumer with `read_committed` gets. It waits for open transactions.
fn read_committed(ground: &Ground) -> Vec<String> {
    let (mut client, end) = (connect(ground), offset_at(ground, -1));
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
fn take_committed(partition: &Struct, values: &mut Vec<String>) -> Option<i64> {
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

fn kill_9(ground: &mut Ground) {
    let directory = ground.proxy.scratch.0.clone();
    ground.proxy.process.kill();
    ground.proxy.process = spawn(&directory.join("pointsman.yaml"), &directory);
    ground.until("both chains serve", |status| {
        let main = &status["virtual_clusters"][0];
        main["active"] == "old" && main["further_chains"][0]["active"] == "new"
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_producers_see_no_error_and_only_their_commits_are_read_once_and_in_order() {
    let (ground, stop) = (ground().await, Arc::new(AtomicBool::new(false)));
    let running = VERSIONS.map(|version| {
        let mut writer = Writer::start(&ground, &format!("{version:?}"), version);
        let (count, stop) = (Arc::new(AtomicUsize::new(0)), stop.clone());
        let counted = count.clone();
        let handle = thread::spawn(move || {
            while !stop.load(SeqCst) {
                writer.transact(&format!("{version:?}-{}", counted.load(SeqCst)), true);
                writer.transact(&format!("{version:?}-aborted"), false);
                counted.fetch_add(1, SeqCst);
            }
        });
        (version, count, handle)
    });
    let progress = || {
        for (version, count, handle) in &running {
            let goal = count.load(SeqCst) + 2;
            until(|| {
                assert!(!handle.is_finished(), "{version:?} has failed\n{}", ground.proxy.log());
                if count.load(SeqCst) >= goal { Ok(()) } else { Err(format!("{version:?} does not commit")) }
            });
        }
    };
    progress();

    for migrate in [there, back, there, back] {
        migrate(&ground);
        progress();
    }

    stop.store(true, SeqCst);
    let counts = running.map(|(version, count, handle)| {
        block_in_place(|| handle.join()).expect("no error");
        (version, count.load(SeqCst))
    });
    let values = read_committed(&ground);
    for (version, count) in counts {
        let prefix = format!("{version:?}-");
        let read: Vec<String> = values.iter().filter(|value| value.starts_with(&prefix)).cloned().collect();
        assert_eq!(read, (0..count).map(|number| format!("{prefix}{number}")).collect::<Vec<_>>());
    }
    assert!(!run(ground.proxy.admin, "migrate status").1.contains("stray"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_transaction_is_named_and_nothing_moves_until_it_ends_even_after_kill_9() {
    let mut ground = ground().await;
    let admin = ground.proxy.admin;
    let migrate = || thread::spawn(move || run(admin, "migrate orders --to new --create"));
    let [mut slow, mut other] = ["slow", "other"].map(|name| Writer::start(&ground, name, Version::One));
    other.transact("first", true);
    assert_eq!(slow.send(TOPIC, "second"), 0);

    let cancelled = migrate();
    shows(&ground, "migrate status", "the transactions of \"slow\" have not ended");
    other.transact("third", true);
    expect(&ground, "migrate cancel", 0, "cancelled");
    assert_eq!(block_in_place(|| cancelled.join()).expect("it ends").0, 1);
    expect(&ground, "migrate status", 0, "no topic was migrated");

    kill_9(&mut ground);
    let waiting = migrate();
    shows(&ground, "migrate status", "the transactions of \"slow\" have not ended");
    assert_eq!(slow.end(true), 0);
    assert_eq!(block_in_place(|| waiting.join()).expect("it ends").0, 0);
    slow.transact("fourth", true);
    assert_eq!(read_committed(&ground), ["first", "second", "third", "fourth"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_input_and_the_output_of_a_transaction_move_only_together_and_its_offsets_continue() {
    for version in VERSIONS {
        let ground = ground().await;
        ground.primary.create_topic("output", 1, 2, &[]).expect("a topic");
        let mut writer = Writer::start(&ground, "app", version);
        let mut process = |offset: i64, commits: bool| {
            assert_eq!(
                [writer.send("output", "result"), writer.send_offset(offset), writer.end(commits)],
                [0; 3]
            );
        };
        // During the first one Pointsman may not know the new topic yet.
        process(1, true);
        process(2, true);

        expect(
            &ground,
            "migrate orders --to new --create",
            1,
            "the transactions of \"app\" also use output,",
        );
        expect(&ground, "migrate output --to new --create --dry-run", 1, "also use orders,");
        expect(&ground, "migrate orders output --to new --create", 0, "output moved");

        process(3, false);
        assert_eq!(committed(&ground, "g"), 2);
        process(4, true);
        expect(&ground, "migrate back orders output", 0, "output moved");
        assert_eq!(committed(&ground, "g"), 4);
        process(5, true);
        assert_eq!(committed(&ground, "g"), 5);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_producer_that_was_replaced_before_or_after_a_migration_stays_fenced() {
    for version in VERSIONS {
        let ground = ground().await;
        let start = || Writer::start(&ground, "app", version);
        let mut first = start();
        first.transact("first", true);
        let mut second = start();
        second.transact("second", true);
        there(&ground);
        let mut third = start();
        third.transact("third", true);
        back(&ground);

        for zombie in [&mut first, &mut second] {
            assert_ne!(zombie.send(TOPIC, "zombie"), 0);
            assert_eq!([zombie.end(true), zombie.end(false), zombie.init()], [PRODUCER_FENCED; 3]);
        }

        third.transact("fourth", true);
        assert_eq!(read_committed(&ground), ["first", "second", "third", "fourth"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_kill_9_the_former_cluster_confirms_no_commit_of_a_transaction_on_the_new_one() {
    for (version, code) in VERSIONS.into_iter().zip([PRODUCER_FENCED, INVALID_TXN_STATE]) {
        let mut ground = ground().await;
        let mut writer = Writer::start(&ground, "app", version);
        writer.transact("before", true);
        there(&ground);
        assert_eq!(writer.send(TOPIC, "interrupted"), 0);

        kill_9(&mut ground);

        assert_eq!(writer.end(true), code);
        Writer::start(&ground, "app", version).transact("after", true);
        assert_eq!(read_committed(&ground), ["before", "after"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_kill_9_a_producer_with_an_id_of_the_new_cluster_commits_there() {
    for version in VERSIONS {
        let mut ground = ground().await;
        Writer::start(&ground, "app", version).transact("before", true);
        there(&ground);
        let mut writer = Writer::start(&ground, "app", version);
        assert_eq!(writer.send(TOPIC, "open"), 0);

        kill_9(&mut ground);

        assert_eq!(writer.end(true), 0);
        assert_eq!(read_committed(&ground), ["before", "open"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_kill_9_an_earlier_commit_on_another_chain_confirms_nothing_without_a_migration_either() {
    for (version, code) in VERSIONS.into_iter().zip([PRODUCER_FENCED, INVALID_TXN_STATE]) {
        let mut ground = ground().await;
        ground.secondary.create_topic("new-output", 1, 2, &[]).expect("a topic");
        let mut writer = Writer::start(&ground, "app", version);
        writer.transact("before", true);
        assert_eq!(writer.send("new-output", "interrupted"), 0);

        kill_9(&mut ground);

        assert_eq!(writer.end(true), code);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_waits_for_open_transactions_and_shows_no_aborted_record_there_or_back() {
    for (version, returns) in VERSIONS.into_iter().flat_map(|version| [(version, false), (version, true)]) {
        let ground = ground_with(&[("cleanup.policy", "compact")]).await;
        let [mut writer, mut aborts, mut commits] =
            ["app", "aborts", "commits"].map(|name| Writer::start(&ground, name, version));
        writer.transact("aborted before", false);
        writer.transact("first", true);
        assert_eq!([aborts.send(TOPIC, "aborted during"), commits.send(TOPIC, "second")], [0, 0]);
        writer.transact("third", true);

        let admin = ground.proxy.admin;
        let waiting = thread::spawn(move || run(admin, "migrate orders --to new --create --copy"));
        shows(&ground, "migrate status", "have not ended");
        assert_eq!([aborts.end(false), commits.end(true)], [0, 0]);
        let (code, text) = block_in_place(|| waiting.join()).expect("it ends");
        assert_eq!(code, 0, "{text}");
        writer.transact("aborted after", false);
        writer.transact("fourth", true);
        if returns {
            expect(&ground, "migrate back orders --copy", 0, "orders moved from new to old");
        }
        writer.transact("fifth", true);

        let expected = ["first", "second", "third", "fourth", "fifth"];
        assert_eq!(read_committed(&ground), expected, "the spans with {version:?}");
        expect(&ground, "migrate retire orders", 0, "may be deleted");
        assert_eq!(read_committed(&ground), expected, "the copy with {version:?}");
    }
}

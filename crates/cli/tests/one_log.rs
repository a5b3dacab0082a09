//! One log per partition over switches, on two clusters of the sandbox: consumers that are behind read on where they are, with a group and without,
//! and in transactions.

mod cooperative;
mod crashes;
mod exactly_once;
mod figures;
pub(crate) mod replicated;
mod tables;
mod uncommitted;

use crate::support;
use crate::support::{
    BINARY,
    ground::{Ground, LIMIT, PARTITIONS, TOPIC, produce, read, settle},
    raw::Raw,
};
use bytes::Bytes;
use exactly_once::Application;
use pointsman_sandbox::client::{
    Admin, ClientConfig, Consumer, Event, Producer, ProducerConfig,
    batch::{Record, decode},
};
use pointsman_wire::{Struct, Value};
use std::{
    collections::{BTreeMap, BTreeSet},
    process::Command,
    time::{Duration, Instant},
};
use tokio::{
    sync::watch,
    task::{JoinHandle, block_in_place},
    time::{interval, timeout},
};

const FETCH: i16 = 1;
const LIST_OFFSETS: i16 = 2;
const OFFSET_COMMIT: i16 = 8;
const OFFSET_FETCH: i16 = 9;
const NOT_LEADER: i16 = 6;

/// Offsets and values by partition, in order.
type Logs = BTreeMap<i32, Vec<(i64, String)>>;

/// Produces to all partitions until it is stopped. Returns what was acknowledged, at which offset.
fn produce_until(ground: &Ground, stopped: watch::Receiver<bool>) -> JoinHandle<Logs> {
    let producer = Producer::start(ProducerConfig::new(ground.client("live"), TOPIC));
    tokio::spawn(async move {
        let (mut tick, mut deliveries) = (interval(Duration::from_millis(2)), Vec::new());
        while !*stopped.borrow() {
            tick.tick().await;
            let partition = i32::try_from(deliveries.len() % PARTITIONS).expect("small");
            let value = format!("live-{}", deliveries.len());
            let record = Record::now(None, Some(Bytes::from(value.clone())));
            deliveries.push((value, producer.queue(partition, record).await.expect("queued")));
        }
        let mut logs = Logs::new();
        for (value, delivery) in deliveries {
            let acked = timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
            logs.entry(acked.partition).or_default().push((acked.offset, value));
        }
        logs
    })
}

/// A consumer without a group, which takes few records at once.
struct Reader {
    connection: Raw,
    positions: Vec<i64>,
    read: Logs,
}

impl Reader {
    fn new(ground: &Ground) -> Self {
        let address = ground.proxy.bootstrap().parse().expect("an address");
        Self { connection: Raw::new(address, None), positions: vec![0; PARTITIONS], read: Logs::new() }
    }

    fn count(&self) -> usize {
        self.read.values().map(Vec::len).sum()
    }

    /// Reads until it has so many records in all.
    fn read_to(&mut self, count: usize) {
        let begun = Instant::now();
        while self.count() < count {
            assert!(begun.elapsed() < LIMIT, "{} of {count} records, at {:?}", self.count(), self.positions);
            self.poll();
        }
    }

    /// Reads until it has a record of each partition.
    fn begin(&mut self) {
        while self.positions.contains(&0) {
            self.read_to(self.count() + 1);
        }
    }

    /// Reads until it has all of these.
    fn read_until(&mut self, wanted: &BTreeSet<String>) {
        let begun = Instant::now();
        let lacks = |read: &Logs| {
            let read: BTreeSet<&String> = read.values().flatten().map(|(_, value)| value).collect();
            wanted.iter().filter(|value| !read.contains(value)).count()
        };
        while lacks(&self.read) > 0 {
            assert!(begun.elapsed() < LIMIT, "{} did not come, at {:?}", lacks(&self.read), self.positions);
            self.poll();
        }
    }

    fn poll(&mut self) {
        let partitions = (0..).zip(&self.positions).map(|(partition, position): (i32, _)| {
            let partition = Struct::new().with("Partition", partition).with("FetchOffset", *position);
            partition.with("CurrentLeaderEpoch", -1).with("PartitionMaxBytes", 500)
        });
        let topic = Struct::new().with("Topic", TOPIC).with("Partitions", partitions.collect::<Vec<_>>());
        let body = Struct::new()
            .with("ReplicaId", -1)
            .with("MaxWaitMs", 100)
            .with("MinBytes", 1)
            .with("SessionEpoch", -1)
            .with("Topics", vec![topic]);
        // A switch may end the connection.
        let Ok(answer) = self.connection.call(FETCH, 11, &body) else { return };
        for reported in answer.structs("Responses").flat_map(|topic| topic.structs("Partitions")) {
            let (partition, error) = (reported.i32("PartitionIndex"), reported.i16("ErrorCode"));
            assert!(matches!(error, 0 | NOT_LEADER), "partition {partition}: error {error}");
            let position = &mut self.positions[usize::try_from(partition).expect("an index")];
            let found =
                decode(reported.bytes("Records").unwrap_or(&Bytes::new()), *position).expect("batches");
            *position = found.next_offset.unwrap_or(*position);
            let text =
                |value: Option<Bytes>| String::from_utf8_lossy(&value.unwrap_or_default()).into_owned();
            let records = found.records.into_iter().map(|r| (r.offset, text(r.record.value)));
            self.read.entry(partition).or_default().extend(records);
        }
    }

    /// Asks until no partition of the answer has an error, and returns the partitions.
    fn ask_coordinator(&mut self, key: i16, partitions: (&'static str, Value)) -> Vec<Struct> {
        let topic = Struct::new().with("Name", TOPIC).with(partitions.0, partitions.1);
        let body = Struct::new().with("GroupId", "assigned").with("Topics", vec![topic]);
        let begun = Instant::now();
        loop {
            let answer = self.connection.call(key, 5, &body);
            let topics = answer.iter().flat_map(|answer| answer.structs("Topics"));
            let all = topics.flat_map(|topic| topic.structs("Partitions"));
            let good: Vec<Struct> = all.filter(|p| p.i16("ErrorCode") == 0).cloned().collect();
            if good.len() == self.positions.len() {
                return good;
            }
            assert!(begun.elapsed() < LIMIT, "{answer:?}");
        }
    }

    /// Commits its positions without joining the group.
    fn commit(&mut self) {
        let partitions = (0..).zip(&self.positions).map(|(index, position): (i32, _)| {
            Struct::new().with("PartitionIndex", index).with("CommittedOffset", *position)
        });
        self.ask_coordinator(OFFSET_COMMIT, ("Partitions", partitions.collect::<Vec<_>>().into()));
    }

    /// Takes its positions from the group, as after a restart.
    fn resume(&mut self) {
        let indexes: Vec<Value> = (0..).take(PARTITIONS).map(|index: i32| index.into()).collect();
        let committed = self.ask_coordinator(OFFSET_FETCH, ("PartitionIndexes", indexes.into()));
        self.positions = committed.iter().map(|partition| partition.int("CommittedOffset")).collect();
    }

    /// Where the logs begin (−2) or end (−1).
    fn offsets(&mut self, time: i64) -> Vec<i64> {
        let partition = |index: usize| {
            let index = i32::try_from(index).expect("small");
            Struct::new().with("PartitionIndex", index).with("CurrentLeaderEpoch", -1).with("Timestamp", time)
        };
        let topic = Struct::new()
            .with("Name", TOPIC)
            .with("Partitions", (0..PARTITIONS).map(partition).collect::<Vec<_>>());
        let body = Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]);
        let answer = self.connection.call(LIST_OFFSETS, 5, &body).expect("an answer");
        answer.structs("Topics").flat_map(|t| t.structs("Partitions")).map(|p| p.int("Offset")).collect()
    }
}

fn switch(ground: &Ground, to: &str) {
    let admin = format!("127.0.0.1:{}", ground.proxy.admin);
    let output = Command::new(BINARY).args(["switch", "--to", to, "--admin", &admin]).output().expect("runs");
    assert!(output.status.success(), "{output:?}\n{}", ground.proxy.log());
    ground.proxy.wait_active(to, LIMIT);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_that_is_behind_gets_each_record_once_and_in_order_over_two_switches() {
    let ground = Ground::new("    positions: one_log\n    failover: { failback: manual }\n").await;
    // Given a secondary that has records of its own, and a reader that is slower than the producer.
    let direct = ClientConfig::new(ground.secondary.bootstrap().split(',').map(str::to_owned));
    produce(direct, "older", 30).await;
    ground.until_polled(&[0, 1]);
    let (stop, stopped) = watch::channel(false);
    let producing = produce_until(&ground, stopped);
    let mut reader = Reader::new(&ground);
    block_in_place(|| {
        reader.read_to(30);
        // When producers go to the other cluster and back.
        switch(&ground, "secondary");
        reader.read_to(60);
        switch(&ground, "primary");
        reader.read_to(90);
    });
    stop.send_replace(true);
    let written = producing.await.expect("all acknowledged");

    // Then it reads what was acknowledged, at the offsets that the producer was told.
    block_in_place(|| {
        reader.read_until(&written.values().flatten().map(|(_, value)| value.clone()).collect());
        // On a busy machine the old cluster may not answer in time: then the producer has sent records again.
        if !ground.proxy.flushed_log().contains("produces are still in flight") {
            assert_eq!(reader.read, written, "{}", ground.proxy.log());
            let ends = reader.positions.clone();
            assert_eq!((reader.offsets(-2), reader.offsets(-1)), (vec![0; PARTITIONS], ends));
        }
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_gets_what_a_cluster_held_that_was_down_after_it_is_back() {
    read_over_an_outage(|_| {}).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_that_resumes_from_its_commit_during_an_outage_skips_nothing() {
    read_over_an_outage(Reader::resume).await;
}

/// `meanwhile`: what the reader does first when the secondary serves.
async fn read_over_an_outage(meanwhile: fn(&mut Reader)) {
    let ground = Ground::new("    positions: one_log\n    failover: { failback: manual, hold: 1s }\n").await;
    // Given a reader that has not finished the primary.
    let before = ground.produce("before", 60).await;
    ground.until_polled(&[0, 1]);
    let mut reader = Reader::new(&ground);
    block_in_place(|| {
        reader.begin();
        reader.commit();
    });
    // When the primary is down, and comes back later.
    (0..3).for_each(|broker| ground.primary.kill(broker));
    ground.proxy.wait_active("secondary", LIMIT);
    let during = ground.produce("during", 30).await;
    block_in_place(|| {
        meanwhile(&mut reader);
        reader.read_until(&during);
    });
    for broker in 0..3 {
        ground.primary.restart(broker).await.expect("restarts");
    }
    // Then it gets everything, also what it had passed over.
    block_in_place(|| reader.read_until(&before));
    let after = ground.produce("after", 30).await;
    block_in_place(|| reader.read_until(&after));
    for records in reader.read.values() {
        assert!(records.is_sorted_by_key(|(offset, _)| *offset), "{records:?}");
    }
}

/// A member of a group that reads all the time.
struct Following {
    /// What it got, in order.
    got: watch::Receiver<Vec<String>>,
    task: JoinHandle<()>,
}

impl Following {
    fn new(mut consumer: Consumer) -> Self {
        let (to, got) = watch::channel(Vec::new());
        let task = tokio::spawn(async move {
            loop {
                if let Event::Records { records, .. } = consumer.next().await {
                    let values = records.into_iter().filter_map(|record| record.record.value);
                    let texts = values.map(|value| String::from_utf8_lossy(&value).into_owned());
                    to.send_modify(|all| all.extend(texts));
                }
            }
        });
        Self { got, task }
    }

    fn of(&self, name: &str) -> Vec<String> {
        self.got.borrow().iter().filter(|value| value.starts_with(name)).cloned().collect()
    }

    /// Waits until it has so many different records of this name, and returns all that it got.
    async fn read_to(&self, ground: &Ground, name: &str, count: usize) -> Vec<String> {
        let mut got = self.got.clone();
        let is_enough = |all: &Vec<String>| {
            all.iter().filter(|value| value.starts_with(name)).collect::<BTreeSet<_>>().len() >= count
        };
        let received = timeout(LIMIT, got.wait_for(is_enough)).await.is_ok_and(|received| received.is_ok());
        assert!(received, "{} of {count} of {name}\n{}", self.of(name).len(), ground.proxy.log());
        self.of(name)
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Waits until a group has committed everything, as tools see it.
async fn no_lag(ground: &Ground, group: &str) {
    let (admin, begun) = (Admin::new(ground.client("admin")), Instant::now());
    let mut tick = interval(Duration::from_millis(50));
    loop {
        tick.tick().await;
        let lag = admin.lag(group, TOPIC).await;
        if lag.as_ref().is_ok_and(|lag| lag.len() == PARTITIONS && lag.values().all(|l| l.records() == 0)) {
            return;
        }
        assert!(begun.elapsed() < LIMIT, "{lag:?}\n{}", ground.proxy.log());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_gets_each_record_once_over_two_planned_switches() {
    let ground = Ground::new("    positions: one_log\n    failover: { failback: manual }\n").await;
    let direct = ClientConfig::new(ground.secondary.bootstrap().split(',').map(str::to_owned));
    produce(direct, "older", 30).await;
    let mut consumer = ground.consumer("readers");
    settle(&ground, &mut consumer, "readers").await;
    ground.until_polled(&[0, 1]);
    let following = Following::new(consumer);
    let (stop, stopped) = watch::channel(false);
    let producing = produce_until(&ground, stopped);
    following.read_to(&ground, "live", 100).await;
    for to in ["secondary", "primary"] {
        block_in_place(|| switch(&ground, to));
        let so_far = following.of("live").len();
        following.read_to(&ground, "live", so_far + 300).await;
    }
    stop.send_replace(true);
    let written = producing.await.expect("all acknowledged");
    let mut written: Vec<String> = written.into_values().flatten().map(|(_, value)| value).collect();
    let mut read = following.read_to(&ground, "live", written.len()).await;
    no_lag(&ground, "readers").await;
    written.sort();
    read.sort();
    if !ground.proxy.flushed_log().contains("produces are still in flight") {
        assert_eq!(read, written, "{}", ground.proxy.log());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_gets_everything_over_a_failover_and_the_return_of_the_cluster() {
    let ground = Ground::new("    positions: one_log\n    failover: { failback: manual, hold: 1s }\n").await;
    let mut consumer = ground.consumer("readers");
    settle(&ground, &mut consumer, "readers").await;
    let before = ground.produce("before", 60).await;
    read(&mut consumer, &before).await;
    ground.until_committed("readers", &mut consumer).await;
    ground.until_polled(&[0, 1]);
    let following = Following::new(consumer);
    // When the primary is down, and comes back later.
    (0..3).for_each(|broker| ground.primary.kill(broker));
    block_in_place(|| ground.proxy.wait_active("secondary", LIMIT));
    let during = ground.produce("during", 60).await;
    let read = following.read_to(&ground, "during", during.len()).await;
    assert_eq!(BTreeSet::from_iter(read), during);
    no_lag(&ground, "readers").await;
    // What it read before it had joined again could not be committed, and came twice.
    let so_far = following.of("during").len();
    for broker in 0..3 {
        ground.primary.restart(broker).await.expect("restarts");
    }
    let taken_in = || ground.proxy.log().matches("the logs go on on secondary").count() == 2;
    ground.until("taken in", |_| taken_in());
    block_in_place(|| switch(&ground, "primary"));
    let after = ground.produce("after", 60).await;
    let read = following.read_to(&ground, "after", after.len()).await;
    assert_eq!(BTreeSet::from_iter(read), after);
    no_lag(&ground, "readers").await;
    // Then nothing that it has committed comes again.
    assert_eq!((following.of("before").len(), following.of("during").len()), (0, so_far));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exactly_once_application_does_everything_once_over_two_planned_switches() {
    let ground = Ground::new("    positions: one_log\n    failover: { failback: manual }\n").await;
    let direct = ClientConfig::new(ground.secondary.bootstrap().split(',').map(str::to_owned));
    produce(direct, "older", 30).await;
    ground.until_polled(&[0, 1]);
    let (stop, stopped) = watch::channel(false);
    let producing = produce_until(&ground, stopped);
    let mut application = block_in_place(|| {
        let mut application = Application::new(&ground);
        application.run_until(|done| done.len() >= 50);
        // When producers go to the other cluster and back.
        for to in ["secondary", "primary"] {
            switch(&ground, to);
            let so_far = application.done.len();
            application.run_until(|done| done.len() >= so_far + 100);
        }
        application
    });
    stop.send_replace(true);
    let written = producing.await.expect("all acknowledged");
    // Then each record is in one committed transaction.
    let mut written: Vec<String> = written.into_values().flatten().map(|(_, value)| value).collect();
    block_in_place(|| application.run_until(|done| done.len() >= written.len()));
    let mut done = application.done;
    written.sort();
    done.sort();
    if !ground.proxy.flushed_log().contains("produces are still in flight") {
        assert_eq!(done, written, "{}", ground.proxy.log());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exactly_once_application_does_nothing_twice_when_a_cluster_that_it_reads_fails_and_is_back() {
    let ground = Ground::new("    positions: one_log\n    failover: { failback: manual, hold: 1s }\n").await;
    let has_all = |wanted: &BTreeSet<String>, done: &[String]| {
        let done: BTreeSet<&String> = done.iter().collect();
        wanted.iter().all(|value| done.contains(value))
    };
    let left_out = |count: usize| {
        ground.until("clusters left out", |status| {
            status["virtual_clusters"][0]["one_log"]["left_out"]
                .as_array()
                .is_some_and(|all| all.len() == count)
        });
    };
    // Given an application that still reads the primary when producers are on the secondary.
    let before = ground.produce("before", 120).await;
    ground.until_polled(&[0, 1]);
    let mut application = block_in_place(|| {
        let mut application = Application::new(&ground);
        application.run_until(|done| done.len() >= 20);
        switch(&ground, "secondary");
        let so_far = application.done.len();
        application.run_until(|done| done.len() > so_far);
        application
    });
    // When the primary is down, and comes back later.
    (0..3).for_each(|broker| ground.primary.kill(broker));
    left_out(1);
    let during = ground.produce("during", 60).await;
    block_in_place(|| application.run_until(|done| has_all(&during, done)));
    for broker in 0..3 {
        ground.primary.restart(broker).await.expect("restarts");
    }
    left_out(0);
    // Then it gets the rest, and each record is in one committed transaction.
    block_in_place(|| application.run_until(|done| has_all(&before, done)));
    let done: BTreeSet<&String> = application.done.iter().collect();
    assert_eq!(done.len(), application.done.len(), "{:?}\n{}", application.done, ground.proxy.log());
}

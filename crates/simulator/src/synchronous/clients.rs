//! Clients of a few raw requests each. After an error they connect anew, to any instance, and retry.

mod counting;
mod transactions;

use super::{
    history::{Author, History, LOG, OUTPUT, PARTITIONS, error},
    script::{Actor, Role, STEPS},
};
use crate::{applications, sys};
use bytes::Bytes;
use pointsman_core::log::copy::Fetched;
use pointsman_sandbox::client::{
    batch::{Stamp, decode, encode},
    connection::Connection,
};
use pointsman_testkit::{
    judge::{Extent, Outcome, Read, Write},
    rng::Rng,
};
use pointsman_wire::{ApiKey, Struct, Value, batch::TRANSACTIONAL, builder::restamp};
use std::{collections::VecDeque, time::Duration};
use tokio::time::{sleep, timeout};

const PRODUCE: (ApiKey, i16) = (ApiKey::PRODUCE, 9);
/// Flink's time-out.
pub(super) const LONGEST_TRANSACTION: Duration = Duration::from_mins(15);
const BACKOFF: Duration = Duration::from_millis(50);
pub(super) const LONGEST_BACKOFF: Duration = Duration::from_millis(800);
/// A topic counts as not served if no Fetch succeeds for so long.
const PROBED_FOR: Duration = Duration::from_millis(200);
/// Requests of a producer in flight.
const PIPELINED: i32 = 3;
const EMPTY_FETCHES: usize = 8;
const RETRIABLE: [i16; 11] = [3, 5, 6, 7, 14, 15, 16, 19, 20, 51, 74];

pub(super) struct Client {
    author: Author,
    addresses: Vec<String>,
    rng: Rng,
    history: History,
    connection: Option<Connection>,
    backoff: Duration,
    /// The last offset whose commit was acknowledged.
    committed: Option<i64>,
}

impl Client {
    pub(super) fn new(author: Author, addresses: Vec<String>, rng: Rng, history: History) -> Self {
        Self { author, addresses, rng, history, connection: None, backoff: BACKOFF, committed: None }
    }

    /// Acts at its times, which count from `start`, and once more, which is after the loss.
    pub(super) async fn play(mut self, actor: Actor, start: Duration) {
        let (role, times) = (actor.role, actor.times.map(|time| start + time));
        if role == Role::Lasting {
            return self.keep_transacting(times, actor).await;
        }
        let producer = if matches!(role, Role::Idempotent | Role::Neighbour) {
            self.producer().await.unwrap_or(Stamp::NONE)
        } else {
            Stamp::NONE
        };
        for (step, at) in (0..).zip(times.into_iter().chain([times[STEPS - 1] + BACKOFF])) {
            sleep(at.saturating_sub(sys::now())).await;
            if self.committed.is_some() {
                self.look_up().await;
            }
            let misses_answers =
                actor.misses_answers && producer.id >= 0 && usize::try_from(step) == Ok(STEPS - 1);
            match role {
                Role::Idempotent | Role::Plain => self.write(LOG, producer, step, misses_answers).await,
                Role::Consumer => self.consume().await,
                Role::Transactional => self.transact(step).await,
                Role::Creator if step == 1 => self.create().await,
                Role::Neighbour => {
                    self.write(OUTPUT, producer, step, misses_answers).await;
                    self.sample(OUTPUT, 0).await;
                }
                Role::Creator | Role::Lasting | Role::Counting => {}
            }
        }
        if role == Role::Transactional {
            // A failed transaction would hide later ones from the judge until its time-out.
            let _ = self.producer().await;
        }
    }

    /// Takes a snapshot of each topic.
    pub(super) async fn read_all(mut self) {
        let request = Struct::new().with("Topics", Value::Null);
        let listed = self.call((ApiKey::METADATA, 9), &request).await.unwrap_or_default();
        let names = self.history.notes().names.clone();
        for topic in &names {
            let reader = self.history.notes().add_reader(topic, &self.author, Extent::Snapshot);
            if listed.structs("Topics").any(|entry| entry.str("Name") == topic) {
                for partition in 0..PARTITIONS {
                    self.read_to_end((topic, partition), reader).await;
                }
            } else {
                self.note_read_error(topic, reader, format!("topic {topic} is missing"));
            }
        }
    }

    /// The topics that it cannot read.
    pub(super) async fn refused_topics(mut self) -> Vec<String> {
        let (names, mut refused) = (self.history.notes().names.clone(), Vec::new());
        for topic in names {
            (self.connection, self.backoff) = (None, BACKOFF);
            if timeout(PROBED_FOR, self.sample(&topic, 0)).await.is_err() {
                refused.push(topic);
            }
        }
        refused
    }

    async fn read_to_end(&mut self, partition: (&str, u16), reader: usize) {
        let (mut next, mut empty) = (0, 0);
        while let Some((count, end)) = self.fetch(partition, reader, &mut next).await {
            // After a jump nothing may precede the end.
            empty += usize::from(count == 0);
            if next >= end || empty > EMPTY_FETCHES {
                break;
            }
        }
    }

    /// Sends pipelined requests, each for both partitions, and resends them from the first that fails.
    async fn write(&mut self, topic: &str, producer: Stamp, step: i32, mut misses_answers: bool) {
        let mut due = VecDeque::from_iter(step * PIPELINED..(step + 1) * PIPELINED);
        while !due.is_empty() {
            // Without a sequence, an error for one of several requests reorders them on any cluster.
            let window = due.iter().take(if producer.id < 0 { 1 } else { due.len() });
            let requests = Vec::from_iter(
                window.map(|number| self.produce(topic, Stamp { sequence: *number, ..producer }, *number)),
            );
            let connection = self.connect().await;
            let sent = Vec::from_iter(requests.iter().map_while(|request| {
                connection.submit(PRODUCE.0.0, connection.version(PRODUCE.0.0, PRODUCE.1).ok()?, request).ok()
            }));
            let mut has_failed = std::mem::take(&mut misses_answers) || sent.is_empty();
            for answer in sent {
                match answer.get().await.ok().map(|answer| (error_code(&answer), answer)) {
                    Some((0, answer)) if !has_failed => {
                        self.note_written(topic, &answer, due.pop_front().unwrap_or(0));
                    }
                    Some((code, _)) if !has_failed && !RETRIABLE.contains(&code) => {
                        return self.note_write_error(topic, format!("Produce has error {code}"));
                    }
                    _ => has_failed = true,
                }
            }
            if has_failed {
                self.back_off().await;
            }
        }
    }

    async fn consume(&mut self) {
        let next = self.sample(LOG, self.committed.unwrap_or(0)).await;
        self.history.notes().send_offset(&self.author, next, None);
        match self.call((ApiKey::OFFSET_COMMIT, 5), &self.commit(Struct::new(), next)).await {
            Ok(_) => {
                self.history.notes().acknowledge_offset(&self.author);
                self.committed = Some(next);
            }
            Err(code) => {
                let mut notes = self.history.notes();
                let reader = notes.add_reader(LOG, &self.author, Extent::Sample);
                notes.topic(LOG).readers[reader]
                    .errors
                    .push(error(format!("OffsetCommit has error {code}"), false));
            }
        }
    }

    async fn create(&mut self) {
        let topic = self.author.name.clone();
        let entry = named(&topic).with("NumPartitions", i32::from(PARTITIONS)).with("ReplicationFactor", -1);
        if self.call((ApiKey::CREATE_TOPICS, 4), &Struct::new().with("Topics", vec![entry])).await.is_ok() {
            self.history.notes().add_topic(&topic);
            if self.rng.chance(50) {
                self.write(&topic, Stamp::NONE, 0, false).await;
            }
        }
    }

    /// Asks for the offset of its group.
    async fn look_up(&mut self) {
        let request = Struct::new().with("GroupId", &*self.author.name).with("Topics", Value::Null);
        let asked = sys::now();
        let answer = self.call((ApiKey::OFFSET_FETCH, 5), &request).await.unwrap_or_default();
        let offset =
            entries(&answer, ["Topics", "Partitions"]).next().map(|entry| entry.int("CommittedOffset"));
        self.history.notes().look_up(&self.author, asked, offset.and_then(|offset| offset.try_into().ok()));
    }

    /// Fetches once from partition 0. Returns the offset behind the records.
    async fn sample(&mut self, topic: &str, mut next: i64) -> i64 {
        let reader = self.history.notes().add_reader(topic, &self.author, Extent::Sample);
        self.fetch((topic, 0), reader, &mut next).await;
        next
    }

    /// Notes the records from `next` on, which moves behind them. Returns their number, and the high watermark.
    async fn fetch(
        &mut self,
        (topic, index): (&str, u16),
        reader: usize,
        next: &mut i64,
    ) -> Option<(usize, i64)> {
        let partition = Struct::new()
            .with("Partition", i32::from(index))
            .with("FetchOffset", *next)
            .with("PartitionMaxBytes", 1 << 20);
        let topics = vec![Struct::new().with("Topic", topic).with("Partitions", vec![partition])];
        let request = Struct::new()
            .with("ReplicaId", -1)
            .with("IsolationLevel", 1)
            .with("MaxWaitMs", 20)
            .with("MinBytes", 1);
        let answer = self.call((ApiKey::FETCH, 11), &request.with("Topics", topics)).await;
        let answer = answer
            .inspect_err(|code| {
                self.note_read_error(topic, reader, format!("a Fetch at {next} has error {code}"));
            })
            .ok()?;
        let (fetched, mut reads) =
            (Fetched::from(entries(&answer, ["Responses", "Partitions"]).next()?.clone()), Vec::new());
        for batch in fetched.batches().expect("sound batches") {
            if batch.is_committed {
                for stored in
                    decode(&Bytes::copy_from_slice(batch.bytes), *next).expect("sound records").records
                {
                    let (id, offset) = (applications::id_of(&stored.record), stored.offset.cast_unsigned());
                    tracing::debug!("{} reads {id} at {offset}", self.author.name);
                    reads.push(Read { at: sys::now(), id, partition: index.into(), offset, epoch: 0 });
                }
            }
            *next = batch.end();
        }
        let count = reads.len();
        self.history.notes().topic(topic).readers[reader].reads.extend(reads);
        Some((count, if fetched.end < 0 { i64::MAX } else { fetched.end }))
    }

    /// An error is fatal.
    async fn producer(&mut self) -> Result<Stamp, i16> {
        let timeout_ms = i32::try_from(self.transaction_timeout().as_millis()).unwrap_or(i32::MAX);
        let request = Struct::new()
            .with("TransactionalId", self.author.transacts().then_some(&*self.author.name))
            .with("TransactionTimeoutMs", timeout_ms);
        let answer = self.call((ApiKey::INIT_PRODUCER_ID, 1), &request).await;
        let answer = answer
            .inspect_err(|code| self.note_write_error(OUTPUT, format!("InitProducerId has error {code}")))?;
        Ok(Stamp { id: answer.int("ProducerId"), epoch: answer.i16("ProducerEpoch"), sequence: 0 })
    }

    fn transaction_timeout(&self) -> Duration {
        match self.author.role {
            Role::Lasting => LONGEST_TRANSACTION,
            Role::Counting => Duration::from_secs(20),
            _ => Duration::from_secs(3),
        }
    }

    /// Its records count as sent.
    fn produce(&self, topic: &str, producer: Stamp, number: i32) -> Struct {
        self.history.notes().send(topic, &self.author, number);
        let partitions = Vec::from_iter((0..PARTITIONS).map(|index| {
            let record =
                applications::record(&Write { id: self.author.id(number, index), ..Write::default() }, 8);
            let mut batch = encode(&[record], if producer.id < 0 { Stamp::NONE } else { producer }).to_vec();
            if self.author.transacts() {
                restamp(&mut batch, 0, TRANSACTIONAL);
            }
            Struct::new().with("Index", i32::from(index)).with("Records", Bytes::from(batch))
        }));
        Struct::new()
            .with("Acks", -1)
            .with("TimeoutMs", 30_000)
            .with("TopicData", vec![named(topic).with("PartitionData", partitions)])
    }

    fn commit(&self, request: Struct, offset: i64) -> Struct {
        let partition = Struct::new().with("PartitionIndex", 0).with("CommittedOffset", offset);
        request
            .with("GroupId", &*self.author.name)
            .with("Topics", vec![named(LOG).with("Partitions", vec![partition])])
    }

    /// The records of a transaction count as acknowledged only with its commit.
    fn note_written(&self, topic: &str, answer: &Struct, number: i32) {
        for write in self.history.notes().records(topic, &self.author, number) {
            let mut partitions = entries(answer, ["Responses", "PartitionResponses"]);
            let entry = partitions.find(|entry| entry.int("Index") == i64::from(write.partition));
            write.offset = entry.map(|entry| entry.int("BaseOffset").cast_unsigned());
            tracing::debug!("{} is written at {:?}", write.id, write.offset);
            if write.transaction.is_none() {
                write.outcome = Outcome::Acknowledged(sys::now());
            }
        }
    }

    fn note_write_error(&self, topic: &str, message: String) {
        self.history.notes().writer(topic, &self.author).errors.push(error(message, true));
    }

    fn note_read_error(&self, topic: &str, reader: usize, message: String) {
        self.history.notes().topic(topic).readers[reader].errors.push(error(message, true));
    }

    /// Returns the answer, or an error that no client retries.
    async fn call(&mut self, (key, version): (ApiKey, i16), request: &Struct) -> Result<Struct, i16> {
        loop {
            let answer = self
                .connect()
                .await
                .call_up_to(key.0, version, request)
                .await
                .map(|answer| (error_code(&answer), answer));
            tracing::debug!(
                "{}: api {key} ends with {:?}",
                self.author.name,
                answer.as_ref().map(|(code, _)| code)
            );
            match answer {
                Ok((0, answer)) => return Ok(answer),
                Ok((code, _)) if !RETRIABLE.contains(&code) => return Err(code),
                _ => self.back_off().await,
            }
        }
    }

    async fn connect(&mut self) -> &Connection {
        let mut kept = self.connection.take();
        loop {
            if let Some(connection) = kept {
                return self.connection.insert(connection);
            }
            let address = &self.addresses[self.rng.below(self.addresses.len())];
            kept = Connection::open(address, &applications::client(Vec::new(), &self.author.name)).await.ok();
            if kept.is_none() {
                self.back_off().await;
            }
        }
    }

    async fn back_off(&mut self) {
        self.connection = None;
        sleep(self.backoff).await;
        self.backoff = (self.backoff * 2).min(LONGEST_BACKOFF);
    }
}

fn named(topic: &str) -> Struct {
    Struct::new().with("Name", topic)
}

fn entries<'a>(answer: &'a Struct, [outer, inner]: [&'static str; 2]) -> impl Iterator<Item = &'a Struct> {
    answer.structs(outer).flat_map(move |of| of.structs(inner))
}

/// The first error code anywhere in an answer, or 0.
fn error_code(answer: &Struct) -> i16 {
    let own =
        answer.fields().filter(|(name, _)| name.ends_with("ErrorCode")).map(|(name, _)| answer.i16(name));
    own.chain(answer.fields().flat_map(|(name, _)| answer.structs(name)).map(error_code))
        .find(|code| *code != 0)
        .unwrap_or(0)
}

//! Clients of a few raw requests each. After an error they connect anew, to any instance, and retry.

mod counting;
mod lasting;

use super::{
    LOG, OUTPUT, STEPS,
    history::{History, Place},
};
use crate::{applications, sys};
use bytes::Bytes;
use pointsman_core::log::copy::Fetched;
use pointsman_sandbox::client::{
    batch::{Record, Stamp, decode, encode},
    connection::Connection,
};
use pointsman_testkit::rng::Rng;
use pointsman_wire::{ApiKey, Struct, Value, batch::TRANSACTIONAL, builder::restamp};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};
use tokio::time::sleep;

const PRODUCE: (ApiKey, i16) = (ApiKey::PRODUCE, 9);
const BACKOFF: Duration = Duration::from_millis(50);
/// Requests of a producer in flight.
const PIPELINED: i32 = 3;
/// The most that a counting producer begins.
pub(super) const TRANSACTIONS: u32 = 15;
const EMPTY_FETCHES: usize = 8;
const RETRIABLE: [i16; 11] = [3, 5, 6, 7, 14, 15, 16, 19, 20, 51, 74];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Idempotent,
    Plain,
    Consumer,
    Transactional,
    Creator,
    /// One producer for all its transactions, which are open nearly all the time.
    Lasting,
    /// An idempotent producer in the partitions of the transactions.
    Neighbour,
}

pub(super) struct Client {
    addresses: Vec<String>,
    rng: Rng,
    history: History,
    connection: Option<Connection>,
    backoff: Duration,
    /// Its group, its transactional id, and the beginning of its values.
    name: String,
    /// The last offset whose commit was acknowledged.
    committed: Option<i64>,
    /// The highest offset that it has tried to commit in a transaction.
    tried: i64,
}

impl Role {
    /// Each with the percentage of days that have it.
    pub(super) const ALL: [(Self, usize); 5] = [
        (Self::Idempotent, 85),
        (Self::Plain, 25),
        (Self::Consumer, 50),
        (Self::Transactional, 20),
        (Self::Creator, 10),
    ];
    /// The same with long transactions.
    pub(super) const JOURNALED: [(Self, usize); 5] = [
        (Self::Idempotent, 100),
        (Self::Lasting, 100),
        (Self::Lasting, 60),
        (Self::Neighbour, 50),
        (Self::Transactional, 30),
    ];
    /// The same for a day of transactions.
    pub(super) const TRANSACTING: [(Self, usize); 3] =
        [(Self::Idempotent, 100), (Self::Transactional, 100), (Self::Transactional, 50)];
}

impl Client {
    pub(super) fn new(addresses: Vec<String>, rng: Rng, history: History) -> Self {
        Self {
            addresses,
            rng,
            history,
            connection: None,
            backoff: BACKOFF,
            name: "judge".into(),
            committed: None,
            tried: 0,
        }
    }

    /// Acts at these times, and once more, which is after the loss.
    pub(super) async fn play(mut self, role: Role, number: usize, times: [Duration; STEPS]) {
        self.name = format!("{role:?}{number}");
        if role == Role::Lasting {
            return self.keep_transacting(times).await;
        }
        let producer = if matches!(role, Role::Idempotent | Role::Neighbour) {
            self.producer(None).await.unwrap_or(Stamp::NONE)
        } else {
            Stamp::NONE
        };
        for (step, at) in (0..).zip(times.into_iter().chain([times[STEPS - 1] + BACKOFF])) {
            sleep(at.saturating_sub(sys::now())).await;
            self.check_commit().await;
            match role {
                Role::Idempotent | Role::Plain => self.write(LOG, producer, step).await,
                Role::Consumer => self.consume().await,
                Role::Transactional => _ = self.transact(step).await,
                Role::Creator if step == 1 => self.create().await,
                Role::Neighbour => {
                    self.write(OUTPUT, producer, step).await;
                    self.read_output().await;
                }
                Role::Creator | Role::Lasting => {}
            }
        }
        if role == Role::Transactional {
            // A failed transaction would hide later ones from the judge until its time-out.
            let _ = self.producer(Some(&self.name.clone())).await;
        }
    }

    /// All committed records.
    pub(super) async fn read_all(mut self) -> BTreeMap<Place, String> {
        let (mut found, created) = (BTreeMap::new(), self.history.told().topics.clone());
        let listed = self
            .call((ApiKey::METADATA, 9), &Struct::new().with("Topics", Value::Null))
            .await
            .unwrap_or_default();
        for topic in [LOG, OUTPUT].into_iter().chain(created.iter().map(String::as_str)) {
            if !listed.structs("Topics").any(|of| of.str("Name") == topic) {
                self.fail(&format!("topic {topic} is missing"));
                continue;
            }
            for index in 0..2 {
                let (mut next, mut empty) = (0, 0);
                while let Some((records, end)) = self.fetch((topic, index), &mut next).await {
                    // After a jump nothing may precede the end.
                    empty += usize::from(records.is_empty());
                    found.extend(records);
                    if next >= end || empty > EMPTY_FETCHES {
                        break;
                    }
                }
            }
        }
        found
    }

    /// Sends pipelined requests, each for both partitions, and resends them from the first that fails.
    async fn write(&mut self, topic: &str, producer: Stamp, step: i32) {
        let mut due = VecDeque::from_iter(step * PIPELINED..(step + 1) * PIPELINED);
        let mut misses_answers =
            producer.id >= 0 && usize::try_from(step) == Ok(STEPS - 1) && self.rng.chance(30);
        while !due.is_empty() {
            // Without a sequence, an error for one of several requests reorders them on any cluster.
            let window = due.iter().take(if producer.id < 0 { 1 } else { due.len() });
            let requests = Vec::from_iter(
                window.map(|number| self.produce(topic, Stamp { sequence: *number, ..producer }, *number)),
            );
            let connection = self.connect().await;
            let sent = Vec::from_iter(
                requests.iter().map_while(|of| connection.submit(PRODUCE.0.0, PRODUCE.1, of).ok()),
            );
            let mut has_failed = std::mem::take(&mut misses_answers) || sent.is_empty();
            for answer in sent {
                match answer.get().await.ok().map(|answer| (error(&answer), answer)) {
                    Some((0, answer)) if !has_failed => {
                        self.note_written(topic, &answer, due.pop_front().unwrap_or(0));
                    }
                    Some((code, _)) if !has_failed && !RETRIABLE.contains(&code) => {
                        return self.fail(&format!("Produce has error {code}"));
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
        let mut next = self.committed.unwrap_or(0);
        let Some((records, _)) = self.fetch((LOG, 0), &mut next).await else { return };
        self.history
            .told()
            .records
            .extend(records.into_iter().map(|(place, value)| ("consumed", place, value)));
        if self.call((ApiKey::OFFSET_COMMIT, 5), &self.commit(Struct::new(), next)).await.is_ok() {
            self.committed = Some(next);
        }
    }

    /// Writes to two partitions, and commits what it has read. An error ends the attempt, as it does for an application.
    async fn transact(&mut self, number: i32) -> Result<(), i16> {
        let (name, mut next) = (self.name.clone(), self.committed.unwrap_or(0));
        let (producer, value) = (self.producer(Some(&name)).await?, format!("{name}#{number}"));
        self.fetch((LOG, 0), &mut next).await;
        self.history.told().uncommitted.insert(value.clone());
        let own = Struct::new()
            .with("TransactionalId", &*name)
            .with("ProducerId", producer.id)
            .with("ProducerEpoch", producer.epoch);
        let partitions = Struct::new()
            .with("V3AndBelowTransactionalId", &*name)
            .with("V3AndBelowProducerId", producer.id)
            .with("V3AndBelowProducerEpoch", producer.epoch)
            .with(
                "V3AndBelowTopics",
                vec![named(OUTPUT).with("Partitions", vec![Value::from(0), Value::from(1)])],
            );
        self.call((ApiKey::ADD_PARTITIONS_TO_TXN, 3), &partitions).await?;
        let written = self
            .call(PRODUCE, &self.produce(OUTPUT, producer, number).with("TransactionalId", &*name))
            .await?;
        self.call((ApiKey::ADD_OFFSETS_TO_TXN, 3), &own.clone().with("GroupId", &*name)).await?;
        let commits =
            self.call((ApiKey::TXN_OFFSET_COMMIT, 2), &self.commit(own.clone(), next)).await.is_ok()
                && self.rng.chance(80);
        self.history.told().uncommitted.retain(|known| !commits || *known != value);
        let ended = self.call((ApiKey::END_TXN, 3), &own.with("Committed", commits)).await;
        if ended.is_err() && next > self.tried {
            let has_offset = self.fetch_commit().await == Some(next);
            self.history.told().in_doubt.push((value, has_offset));
        }
        self.tried = self.tried.max(next);
        ended?;
        if commits {
            self.note_written(OUTPUT, &written, number);
            self.committed = Some(next);
        }
        Ok(())
    }

    async fn create(&mut self) {
        let topic = self.name.clone();
        let request = Struct::new()
            .with("Topics", vec![named(&topic).with("NumPartitions", 2).with("ReplicationFactor", -1)]);
        if self.call((ApiKey::CREATE_TOPICS, 4), &request).await.is_ok() {
            self.history.told().topics.push(topic.clone());
            if self.rng.chance(50) {
                self.write(&topic, Stamp::NONE, 0).await;
            }
        }
    }

    async fn fetch_commit(&mut self) -> Option<i64> {
        let request = Struct::new().with("GroupId", &*self.name).with("Topics", Value::Null);
        let answer = self.call((ApiKey::OFFSET_FETCH, 5), &request).await.unwrap_or_default();
        entries(&answer, ["Topics", "Partitions"]).map(|of| of.int("CommittedOffset")).next()
    }

    async fn check_commit(&mut self) {
        let Some(committed) = self.committed else { return };
        let found = self.fetch_commit().await;
        if found < Some(committed) {
            self.history.told().setbacks.push((self.name.clone(), found, committed));
        }
    }

    /// The records from `next` on, which moves behind them, and the high watermark.
    async fn fetch(
        &mut self,
        (topic, index): (&str, i32),
        next: &mut i64,
    ) -> Option<(Vec<(Place, String)>, i64)> {
        let partition = Struct::new()
            .with("Partition", index)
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
            .inspect_err(|code| self.fail(&format!("a Fetch of {topic} at {next} has error {code}")))
            .ok()?;
        let (fetched, mut records) =
            (Fetched::from(entries(&answer, ["Responses", "Partitions"]).next()?.clone()), Vec::new());
        for batch in fetched.batches().expect("sound batches") {
            if batch.is_committed {
                let decoded =
                    decode(&Bytes::copy_from_slice(batch.bytes), *next).expect("sound records").records;
                records.extend(decoded.into_iter().map(|of| {
                    (
                        (topic.to_owned(), index, of.offset),
                        String::from_utf8_lossy(&of.record.value.unwrap_or_default()).into_owned(),
                    )
                }));
            }
            *next = batch.end();
        }
        Some((records, if fetched.end < 0 { i64::MAX } else { fetched.end }))
    }

    async fn producer(&mut self, transactional_id: Option<&str>) -> Result<Stamp, i16> {
        let timeout_ms = match &self.name {
            name if name.starts_with("Lasting") => 900_000,
            name if name.starts_with("Counting") => 20_000,
            _ => 3_000,
        };
        let request =
            Struct::new().with("TransactionalId", transactional_id).with("TransactionTimeoutMs", timeout_ms);
        let answer = self.call((ApiKey::INIT_PRODUCER_ID, 1), &request).await?;
        Ok(Stamp { id: answer.int("ProducerId"), epoch: answer.i16("ProducerEpoch"), sequence: 0 })
    }

    fn produce(&self, topic: &str, producer: Stamp, number: i32) -> Struct {
        let record = Record::now(None, Some(format!("{}#{number}", self.name).into()));
        let mut batch = encode(&[record], if producer.id < 0 { Stamp::NONE } else { producer }).to_vec();
        if topic == OUTPUT && !self.name.starts_with("Neighbour") {
            restamp(&mut batch, 0, TRANSACTIONAL);
        }
        let partitions = Vec::from_iter((0..2).map(|index: i32| {
            Struct::new().with("Index", index).with("Records", Bytes::from(batch.clone()))
        }));
        Struct::new()
            .with("Acks", -1)
            .with("TimeoutMs", 30_000)
            .with("TopicData", vec![named(topic).with("PartitionData", partitions)])
    }

    fn commit(&self, request: Struct, offset: i64) -> Struct {
        let partition = Struct::new().with("PartitionIndex", 0).with("CommittedOffset", offset);
        request
            .with("GroupId", &*self.name)
            .with("Topics", vec![named(LOG).with("Partitions", vec![partition])])
    }

    fn note_written(&self, topic: &str, answer: &Struct, number: i32) {
        for of in entries(answer, ["Responses", "PartitionResponses"]) {
            let place = (topic.to_owned(), of.i32("Index"), of.int("BaseOffset"));
            tracing::debug!("{}#{number} is acknowledged at {place:?}", self.name);
            self.history.told().records.push(("acknowledged", place, format!("{}#{number}", self.name)));
        }
    }

    fn fail(&self, what: &str) {
        self.history.told().faults.push(format!("{}: {what}", self.name));
    }

    /// Returns the answer, or an error that no client retries.
    async fn call(&mut self, (key, version): (ApiKey, i16), request: &Struct) -> Result<Struct, i16> {
        loop {
            let answer = self
                .connect()
                .await
                .call(key.0, version, request)
                .await
                .map(|answer| (error(&answer), answer));
            tracing::debug!("{}: api {key} ends with {:?}", self.name, answer.as_ref().map(|(code, _)| code));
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
            kept = Connection::open(address, &applications::client(Vec::new(), &self.name)).await.ok();
            if kept.is_none() {
                self.back_off().await;
            }
        }
    }

    async fn back_off(&mut self) {
        self.connection = None;
        sleep(self.backoff).await;
        self.backoff = (self.backoff * 2).min(BACKOFF * 16);
    }
}

fn named(topic: &str) -> Struct {
    Struct::new().with("Name", topic)
}

fn entries<'a>(answer: &'a Struct, [outer, inner]: [&'static str; 2]) -> impl Iterator<Item = &'a Struct> {
    answer.structs(outer).flat_map(move |of| of.structs(inner))
}

/// The first error code anywhere in an answer, or 0.
fn error(answer: &Struct) -> i16 {
    let own =
        answer.fields().filter(|(name, _)| name.ends_with("ErrorCode")).map(|(name, _)| answer.i16(name));
    own.chain(answer.fields().flat_map(|(name, _)| answer.structs(name)).map(error))
        .find(|code| *code != 0)
        .unwrap_or(0)
}

//! Readers without a group that ask for the start and the end of each partition, and note the answers for the judge.

use super::{Applications, Notes, READERS, Topic, client, error};
use crate::{log, machine::Machine, sys, variety::EndReader};
use pointsman_sandbox::client::{
    ClientConfig, ClientError, Event, batch::decode, codes, connection::Connection, transaction::error_code,
};
use pointsman_testkit::{
    judge::{Lookup, Reader},
    rng::Rng,
};
use pointsman_wire::Struct;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::time::sleep;

/// A key and a version that Kafka 2.7 serves too.
type Api = (i16, i16);
/// An offset for each partition.
type Offsets = BTreeMap<u32, u64>;

const FETCH: Api = (1, 11);
const LIST_OFFSETS: Api = (2, 5);
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// It reads only the first partitions of a large topic.
const MOST_PARTITIONS: u16 = 4;
/// The time between two steps of an engine, and the least between two lookups of a follower.
const STEP: Duration = Duration::from_millis(500);
const LONG_POLL_MS: i32 = 1_000;
const RESTART_PERCENT: usize = 10;
/// Longer than a failover holds a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const BACKOFF: Duration = Duration::from_millis(200);

struct Client {
    config: ClientConfig,
    topic: String,
    notes: Notes,
    has_gap: Arc<AtomicBool>,
    /// All that outlasts a restart.
    positions: Offsets,
    /// Each new connection goes to the next instance.
    connections: usize,
    connection: Option<Connection>,
}

impl Applications {
    /// An event begins after which offsets may jump by millions. Operators then lift the limits of engines.
    pub(crate) fn expect_gap(&self) {
        self.has_gap.store(true, Relaxed);
    }

    /// It begins at offset 0, so the topic must be new.
    pub(crate) fn start_end_reader(
        &self,
        machine: &mut Machine,
        topic: &Topic,
        kind: EndReader,
        mut rng: Rng,
    ) {
        let readers = &mut self.day().topics[topic.index].readers;
        let notes = Notes { day: self.day.clone(), topic: topic.index, client: readers.len() };
        let name =
            topic.reader(if kind == EndReader::Follower { "follower" } else { "engine" }, notes.client);
        let partitions = u32::from(topic.partitions.min(MOST_PARTITIONS));
        let config =
            ClientConfig { request_timeout: REQUEST_TIMEOUT, ..client(self.setup.bootstrap(), &name) };
        readers.push(Reader { name, started: sys::now(), partitions, ..Reader::default() });
        let client = Client {
            connections: rng.below(config.bootstrap.len()),
            config,
            topic: topic.name.clone(),
            notes,
            has_gap: self.has_gap.clone(),
            positions: (0..partitions).map(|partition| (partition, 0)).collect(),
            connection: None,
        };
        match kind {
            EndReader::Engine { limit } => machine.spawn(READERS, client.run_engine(limit, rng)),
            EndReader::Follower => machine.spawn(READERS, client.run_follower()),
        };
    }
}

impl Client {
    async fn run_engine(mut self, limit: Option<u64>, mut rng: Rng) {
        loop {
            let limit = limit.filter(|_| !self.has_gap.load(Relaxed));
            if self.take_step(limit.unwrap_or(u64::MAX)).await.is_some() {
                sleep(STEP).await;
            }
            if rng.chance(RESTART_PERCENT) {
                self.connection = None;
            }
        }
    }

    /// `None`: a request has failed. After a loss it goes on as Spark does without `failOnDataLoss`.
    async fn take_step(&mut self, limit: u64) -> Option<()> {
        let mut targets = Offsets::from_iter(self.positions.keys().map(|partition| (*partition, u64::MAX)));
        for Lookup { partition, start, end, position, .. } in self.look_up().await? {
            if !(start..=end).contains(&position) {
                log::note(&format!(
                    "{}: data loss: {partition}/{position} is not in {start}..{end}",
                    self.config.client_id
                ));
            }
            self.positions.insert(partition, position.min(end).max(start));
            targets.insert(partition, end);
        }
        for (partition, target) in &mut targets {
            *target = self.positions[partition].saturating_add(limit).min(*target);
        }
        while self.fetch(&targets, 0).await? {}
        Some(())
    }

    async fn run_follower(mut self) {
        let all = Offsets::from_iter(self.positions.keys().map(|partition| (*partition, u64::MAX)));
        loop {
            if self.look_up().await.is_none() {
                continue;
            }
            let next = sys::now() + STEP;
            while self.fetch(&all, LONG_POLL_MS).await == Some(true) && sys::now() < next {}
            sleep(next.saturating_sub(sys::now())).await;
        }
    }

    async fn look_up(&mut self) -> Option<Vec<Lookup>> {
        let asked = Vec::from_iter(self.positions.keys().copied());
        let (ends, starts) = (self.list(&asked, LATEST).await?, self.list(&asked, EARLIEST).await?);
        let lookups = Vec::from_iter(asked.iter().map(|partition| Lookup {
            at: sys::now(),
            partition: *partition,
            start: starts[partition],
            end: ends[partition],
            position: self.positions[partition],
        }));
        tracing::debug!("{} finds {lookups:?}", self.config.client_id);
        self.notes.day.lock().topics[self.notes.topic].readers[self.notes.client].lookups.extend(&lookups);
        Some(lookups)
    }

    async fn list(&mut self, partitions: &[u32], timestamp: i64) -> Option<Offsets> {
        let ask = |index: &u32| {
            Struct::new().with("PartitionIndex", index.cast_signed()).with("Timestamp", timestamp)
        };
        let topic = Struct::new()
            .with("Name", &*self.topic)
            .with("Partitions", Vec::from_iter(partitions.iter().map(ask)));
        let answer = self.call(LIST_OFFSETS, Struct::new().with("Topics", vec![topic])).await?;
        let found = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        let offset = |found: &Struct| found.int("Offset").try_into().expect("an offset that is not negative");
        Some(found.map(|found| (found.i32("PartitionIndex").cast_unsigned(), offset(found))).collect())
    }

    /// Reads towards the targets. Returns whether a position has moved.
    async fn fetch(&mut self, targets: &Offsets, wait_ms: i32) -> Option<bool> {
        let behind = self.positions.iter().filter(|(index, position)| **position < targets[*index]);
        let partitions = Vec::from_iter(behind.map(|(index, position)| {
            Struct::new()
                .with("Partition", index.cast_signed())
                .with("FetchOffset", position.cast_signed())
                .with("PartitionMaxBytes", 1 << 20)
        }));
        if partitions.is_empty() {
            return Some(false);
        }
        let topic = Struct::new().with("Topic", &*self.topic).with("Partitions", partitions);
        let request =
            Struct::new().with("MaxWaitMs", wait_ms).with("MinBytes", 1).with("Topics", vec![topic]);
        let (answer, before) = (self.call(FETCH, request).await?, self.positions.clone());
        let mut expired = Vec::new();
        for fetched in answer.structs("Responses").flat_map(|topic| topic.structs("Partitions")) {
            let partition = fetched.i32("PartitionIndex").cast_unsigned();
            if fetched.i16("ErrorCode") == codes::OFFSET_OUT_OF_RANGE {
                expired.push(partition);
            } else {
                self.consume(partition, fetched, targets[&partition]);
            }
        }
        if !expired.is_empty() {
            let starts = self.list(&expired, EARLIEST).await?;
            self.positions.extend(starts);
        }
        Some(self.positions != before)
    }

    fn consume(&mut self, partition: u32, fetched: &Struct, target: u64) {
        let (position, batches) =
            (self.positions[&partition], fetched.bytes("Records").cloned().unwrap_or_default());
        let mut decoded = decode(&batches, position.cast_signed()).expect("sound records");
        decoded.records.retain(|stored| stored.offset.cast_unsigned() < target);
        let next = decoded.next_offset.map_or(position, i64::cast_unsigned);
        self.positions.insert(partition, next.min(target).max(position));
        self.notes.note_event(
            Event::Records { partition: partition.cast_signed(), records: decoded.records },
            false,
        );
    }

    /// After a failure it has waited, and the next request goes to another instance.
    async fn call(&mut self, api: Api, request: Struct) -> Option<Struct> {
        let answer = self.send(api, &request.with("ReplicaId", -1)).await;
        match answer.map(|answer| (error_code(&answer), answer)) {
            Ok((None, answer)) => return Some(answer),
            Ok((Some(codes::OFFSET_OUT_OF_RANGE), answer)) if api == FETCH => return Some(answer),
            Ok((Some(code), _)) if !codes::retriable(code) => {
                let reader = &mut self.notes.day.lock().topics[self.notes.topic].readers[self.notes.client];
                reader.errors.push(error(&format!("API {}: error {code}", api.0), true));
            }
            Ok((code, _)) => tracing::debug!("{}: API {}: error {code:?}", self.config.client_id, api.0),
            Err(why) => log::note(&format!("{}: {why}", self.config.client_id)),
        }
        self.connection = None;
        sleep(BACKOFF).await;
        None
    }

    async fn send(&mut self, (key, version): Api, request: &Struct) -> Result<Struct, ClientError> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                self.connections += 1;
                let address = &self.config.bootstrap[self.connections % self.config.bootstrap.len()];
                Connection::open(address, &self.config).await?
            }
        };
        self.connection.insert(connection).call_up_to(key, version, request).await
    }
}

//! A mirror that keeps offsets: it copies the batches of a topic as they are, and what groups have committed, to another cluster.
//!
//! It must be the only writer there: then a record has the same offset in both logs, and the other cluster knows the same producers
//! with the same sequences. (MirrorMaker 2 keeps neither.) It is made for tests of what a switch between such clusters may promise.
//! Markers of transactions cannot be written by a client, so a topic with transactions ends the mirror with an error.
//!
//! A broker serves the requests of a connection one after the other, so each request has all partitions that its broker leads.

use super::{
    ClientConfig, ClientError, Reset,
    cluster::{Cluster, Lane},
    codes,
    connection::{Answer, Connection},
    consumer::{fetch::Position, offsets},
};
use bytes::Bytes;
use pointsman_wire::{
    Struct, Value,
    batch::{BatchEvent, Batches},
};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

const PRODUCE: i16 = 0;
const FETCH: i16 = 1;
/// The last versions that name topics; a mirror's topics have other ids on each side.
const PRODUCE_NAMES: i16 = 12;
const FETCH_NAMES: i16 = 12;
const PARTITION_BYTES: i32 = 1 << 20;
const FETCH_BYTES: i32 = 4 * PARTITION_BYTES;
/// A broker holds a fetch so long when there is nothing new.
const MAX_WAIT_MS: i32 = 50;
/// Before something that failed is tried again.
const PAUSE: Duration = Duration::from_millis(20);
/// Between two looks at the committed offsets of a group.
const COMMITS_INTERVAL: Duration = Duration::from_millis(40);

/// What is copied.
#[derive(Clone, Debug)]
pub struct MirrorConfig {
    /// The cluster that is written to by others.
    pub from: ClientConfig,
    /// The cluster that only the mirror writes to.
    pub to: ClientConfig,
    /// The topic; it must exist on both, with the same partitions.
    pub topic: String,
    /// Groups whose committed offsets are copied.
    pub groups: Vec<String>,
    /// Batches of a partition that are in flight to the target at once. With more than one, a broker that refuses one of them ends the
    /// mirror with an error, because the next one may have taken its place.
    pub pipeline: usize,
}

/// A running mirror. Dropping it stops it.
#[derive(Debug)]
pub struct Mirror {
    config: MirrorConfig,
    stop: watch::Sender<bool>,
    tasks: JoinSet<Result<(), ClientError>>,
}

/// Where a batch says at which offset it begins.
const BASE_OFFSET: Range<usize> = 0..8;

impl Mirror {
    /// Starts to copy, from where the target ends. Must be called within a Tokio runtime.
    ///
    /// # Errors
    /// The topic is not known on one side.
    pub async fn start(config: MirrorConfig) -> Result<Self, ClientError> {
        let (from, to) = (Cluster::new(config.from.clone()), Cluster::new(config.to.clone()));
        for cluster in [&from, &to] {
            cluster.know(&config.topic, cluster.config().request_timeout).await?;
        }
        let count = from.metadata(|m| m.topic(&config.topic).map_or(0, |t| t.leaders.len()));
        let partitions = (0..i32::try_from(count).unwrap_or(i32::MAX)).collect();
        let (topic, pipeline) = (config.topic.clone(), config.pipeline.max(1));
        let sides = Arc::new(Sides { from, to, topic, partitions, pipeline });
        let stop = watch::Sender::new(false);
        let mut tasks = JoinSet::new();
        tasks.spawn(copy_logs(Arc::clone(&sides), stop.subscribe()));
        for group in &config.groups {
            tasks.spawn(copy_offsets(Arc::clone(&sides), group.clone(), stop.subscribe()));
        }
        Ok(Self { config, stop, tasks })
    }

    /// Waits until both logs end at the same offsets. The caller sees to it that nobody writes.
    ///
    /// # Errors
    /// They do not within `limit`, or a cluster cannot be asked.
    pub async fn wait_equal(&self, limit: Duration) -> Result<(), ClientError> {
        let deadline = Instant::now() + limit;
        let ends = |config: &ClientConfig| super::Admin::new(config.clone());
        let (from, to) = (ends(&self.config.from), ends(&self.config.to));
        loop {
            let (a, b) =
                (from.end_offsets(&self.config.topic).await, to.end_offsets(&self.config.topic).await);
            match (a, b) {
                (Ok(a), Ok(b)) if a == b => return Ok(()),
                (Err(error), _) | (_, Err(error)) if Instant::now() > deadline => return Err(error),
                (a, b) if Instant::now() > deadline => {
                    let what = format!("end at which both logs agree: {a:?} and {b:?}");
                    return Err(ClientError::Nowhere { what });
                }
                _ => sleep(PAUSE).await,
            }
        }
    }

    /// Stops, after committed offsets were copied once more.
    ///
    /// # Errors
    /// What ended the mirror before: above all a target that somebody else wrote to.
    pub async fn stop(mut self) -> Result<(), ClientError> {
        self.stop.send_replace(true);
        while let Some(ended) = self.tasks.join_next().await {
            ended.unwrap_or(Ok(()))?;
        }
        Ok(())
    }
}

struct Sides {
    from: Cluster,
    to: Cluster,
    topic: String,
    partitions: Vec<i32>,
    pipeline: usize,
}

/// By partition.
type Logs = BTreeMap<i32, Progress>;
/// The committed offsets of a group, by partition.
type Committed = BTreeMap<i32, Position>;
/// The batches of one Produce request, each with its partition. Brokers take one for each partition.
type Round = Vec<(i32, Whole)>;

impl Sides {
    /// The leaders of a cluster, each with its partitions.
    async fn leaders(&self, cluster: &Cluster) -> Result<Vec<(Arc<Connection>, Vec<i32>)>, ClientError> {
        let (led, orphans) = cluster.by_leader(&self.topic, &self.partitions);
        if !orphans.is_empty() {
            return Err(ClientError::code("Metadata", codes::LEADER_NOT_AVAILABLE));
        }
        let mut leaders = Vec::new();
        for (node, partitions) in led {
            leaders.push((cluster.node(Lane::Data, node).await?, partitions));
        }
        Ok(leaders)
    }

    /// Asks the target where its logs end.
    async fn find_ends(&self, logs: &mut Logs) -> Result<(), ClientError> {
        for (target, partitions) in self.leaders(&self.to).await? {
            let ends = offsets::list(&self.to, &target, &self.topic, &partitions, Reset::Latest).await?;
            for (partition, end) in ends {
                logs.entry(partition).or_default().check(end?.offset)?;
            }
        }
        Ok(())
    }

    /// Copies what one Fetch of each leader returns.
    async fn step(&self, logs: &mut Logs) -> Result<(), ClientError> {
        let mut batches = self.fetch(logs).await?;
        for (target, partitions) in self.leaders(&self.to).await? {
            let mut in_flight = VecDeque::new();
            loop {
                let next = |partition: &i32| Some((*partition, batches.get_mut(partition)?.pop_front()?));
                let round: Round = partitions.iter().filter_map(next).collect();
                if round.is_empty() {
                    break;
                }
                if in_flight.len() == self.pipeline {
                    settle(&target, in_flight.pop_front(), logs).await?;
                }
                in_flight.push_back((self.write(&target, &round, logs)?, round));
            }
            while !in_flight.is_empty() {
                settle(&target, in_flight.pop_front(), logs).await?;
            }
        }
        Ok(())
    }

    /// The next batches that the target lacks, by partition.
    async fn fetch(&self, logs: &Logs) -> Result<BTreeMap<i32, VecDeque<Whole>>, ClientError> {
        let end = |partition: i32| logs.get(&partition).and_then(|log| log.end).unwrap_or(0);
        let asked = |partition: &i32| {
            Struct::new()
                .with("Partition", *partition)
                .with("FetchOffset", end(*partition))
                .with("PartitionMaxBytes", PARTITION_BYTES)
        };
        let sources = self.leaders(&self.from).await?;
        let mut answers = Vec::new();
        for (source, partitions) in &sources {
            let partitions: Vec<Struct> = partitions.iter().map(asked).collect();
            let topic = Struct::new().with("Topic", self.topic.as_str()).with("Partitions", partitions);
            let body = Struct::new()
                .with("MaxWaitMs", MAX_WAIT_MS)
                .with("MinBytes", 1)
                .with("MaxBytes", FETCH_BYTES)
                .with("Topics", vec![topic]);
            answers.push(source.submit(FETCH, source.version(FETCH, FETCH_NAMES)?, &body)?);
        }
        let mut batches = BTreeMap::new();
        for answer in answers {
            let answer = answer.get().await?;
            ClientError::check("Fetch", answer.i16("ErrorCode"))?;
            for reported in answer.structs("Responses").flat_map(|t| t.structs("Partitions")) {
                ClientError::check("Fetch", reported.i16("ErrorCode"))?;
                let partition = reported.i32("PartitionIndex");
                let mut found = whole_batches(&reported.bytes("Records").cloned().unwrap_or_default());
                // The first one may begin before what was asked for.
                found.retain(|batch| batch.last_offset >= end(partition));
                batches.insert(partition, VecDeque::from(found));
            }
        }
        Ok(batches)
    }

    fn write(
        &self,
        target: &Connection,
        round: &[(i32, Whole)],
        logs: &mut Logs,
    ) -> Result<Answer, ClientError> {
        let mut data = Vec::new();
        for (partition, batch) in round {
            let log = logs.entry(*partition).or_default();
            let expected = log.in_flight.back().copied().or(log.end).unwrap_or(0);
            if batch.base_offset != expected || batch.control {
                let (base, control) = (batch.base_offset, batch.control);
                let what = format!("batch at {base} (control: {control}) where {expected} is the end");
                return Err(parted(target, what));
            }
            log.in_flight.push_back(batch.last_offset + 1);
            // Brokers take a batch only from offset 0 on, and give it its place. The checksum begins after that.
            let mut records = batch.bytes.to_vec();
            records[BASE_OFFSET].fill(0);
            data.push(Struct::new().with("Index", *partition).with("Records", Value::Bytes(records.into())));
        }
        let topic = Struct::new().with("Name", self.topic.as_str()).with("PartitionData", data);
        let body = Struct::new()
            .with("TransactionalId", Value::Null)
            .with("Acks", -1)
            .with("TimeoutMs", 5000)
            .with("TopicData", vec![topic]);
        target.submit(PRODUCE, target.version(PRODUCE, PRODUCE_NAMES)?, &body)
    }
}

fn parted(target: &Connection, what: String) -> ClientError {
    ClientError::Protocol { address: target.address().to_owned(), what }
}

/// Waits for the answer to copied batches, and checks that each has the offset of its original.
async fn settle(
    target: &Connection,
    written: Option<(Answer, Round)>,
    logs: &mut Logs,
) -> Result<(), ClientError> {
    let Some((answer, round)) = written else { return Ok(()) };
    let answer = answer.get().await?;
    for (partition, batch) in round {
        let mut all = answer.structs("Responses").flat_map(|t| t.structs("PartitionResponses"));
        let none = || ClientError::code("Produce", codes::UNKNOWN_TOPIC_OR_PARTITION);
        let reported = all.find(|p| p.i32("Index") == partition).ok_or_else(none)?;
        ClientError::check("Produce", reported.i16("ErrorCode"))?;
        let (base, expected) = (reported.int("BaseOffset"), batch.base_offset);
        if base != expected {
            return Err(parted(
                target,
                format!("the copy of {expected} stands at {base}: somebody else writes"),
            ));
        }
        let log = logs.entry(partition).or_default();
        log.end = log.in_flight.pop_front();
    }
    Ok(())
}

/// Where a log of the target ends as far as the mirror has written it.
#[derive(Default)]
struct Progress {
    end: Option<i64>,
    /// And where it may end if writes whose answers were lost were carried out.
    in_flight: VecDeque<i64>,
}

impl Progress {
    fn check(&mut self, end: i64) -> Result<(), ClientError> {
        if self.end.is_some_and(|known| known != end) && !self.in_flight.contains(&end) {
            let what = format!("the target ends at {end}, not at {:?}: somebody else writes", self.end);
            return Err(ClientError::Protocol { address: "the target".to_owned(), what });
        }
        *self = Self { end: Some(end), in_flight: VecDeque::new() };
        Ok(())
    }
}

async fn copy_logs(sides: Arc<Sides>, stop: watch::Receiver<bool>) -> Result<(), ClientError> {
    let mut logs = Logs::new();
    // While nothing fails, another writer is found by the offset that the next batch gets.
    let mut knows_ends = false;
    while !*stop.borrow() {
        let done = if knows_ends { sides.step(&mut logs).await } else { sides.find_ends(&mut logs).await };
        knows_ends = done.is_ok();
        match done {
            Ok(()) => {}
            Err(error) if matches!(error, ClientError::Protocol { .. }) => return Err(error),
            // A leader moved, or a broker is gone: both are looked up again.
            Err(_) => {
                for cluster in [&sides.from, &sides.to] {
                    // What cannot be refreshed now is at the next turn.
                    let _ = cluster.refresh(std::slice::from_ref(&sides.topic), cluster.generation()).await;
                }
                sleep(PAUSE).await;
            }
        }
    }
    Ok(())
}

/// Copies a group's committed offsets whenever they change, and once after the stop.
async fn copy_offsets(
    sides: Arc<Sides>,
    group: String,
    stop: watch::Receiver<bool>,
) -> Result<(), ClientError> {
    let (mut patience, mut copied) = (None, Committed::new());
    loop {
        let last = *stop.borrow();
        match copy_new_offsets(&sides, &group, &mut copied).await {
            Ok(()) if last => return Ok(()),
            Err(error) if last => {
                let deadline = *patience.get_or_insert(Instant::now() + sides.to.config().request_timeout);
                if !error.is_retriable() || Instant::now() > deadline {
                    return Err(error);
                }
            }
            // The next turn copies what this one did not.
            Ok(()) | Err(_) => {}
        }
        sleep(COMMITS_INTERVAL).await;
    }
}

/// `copied`: the offsets of the source at the last copy.
async fn copy_new_offsets(sides: &Sides, group: &str, copied: &mut Committed) -> Result<(), ClientError> {
    let address = sides.from.find_coordinator(group).await?;
    let source = sides.from.connection(Lane::Control, &address).await?;
    let committed = offsets::committed(&source, group, &sides.topic, &sides.partitions).await?;
    if committed != *copied {
        write_offsets(sides, group, committed.clone()).await?;
        *copied = committed;
    }
    Ok(())
}

async fn write_offsets(sides: &Sides, group: &str, mut committed: Committed) -> Result<(), ClientError> {
    let address = sides.to.find_coordinator(group).await?;
    let target = sides.to.connection(Lane::Control, &address).await?;
    // What is further on there was committed there, after this side was left.
    let known = offsets::committed(&target, group, &sides.topic, &sides.partitions).await?;
    committed.retain(|partition, at| known.get(partition).is_none_or(|known| known.offset < at.offset));
    if committed.is_empty() {
        return Ok(());
    }
    match offsets::commit_simple(&target, group, &sides.topic, &committed).await {
        // Members that a switch left behind: nobody serves them there.
        Err(error) if error.protocol_code() == Some(codes::UNKNOWN_MEMBER_ID) => {
            offsets::empty_group(&target, group).await?;
            offsets::commit_simple(&target, group, &sides.topic, &committed).await
        }
        done => done,
    }
}

/// A batch with its bytes.
struct Whole {
    base_offset: i64,
    last_offset: i64,
    control: bool,
    bytes: Bytes,
}

/// The batches of a blob that are there from end to end.
fn whole_batches(blob: &Bytes) -> Vec<Whole> {
    let mut walker = Batches::new(blob.len());
    let mut found = Vec::new();
    while let Ok(Some(event)) = walker.next(&blob[walker.position()..]) {
        match event {
            BatchEvent::Header { at, size, complete: true, header: Some(header), .. } => found.push(Whole {
                base_offset: header.base_offset,
                last_offset: header.last_offset(),
                control: header.is_control(),
                bytes: blob.slice(at..at + size),
            }),
            BatchEvent::End => break,
            BatchEvent::Header { .. } | BatchEvent::Body { .. } => {}
        }
    }
    found
}

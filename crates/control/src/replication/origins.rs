//! The topic on a standby that says who has written the batches of its copy (`docs/decisions/0064-origins.md`).
//!
//! No copy fails for it. Without it, only the instance that has copied a batch recognises it when it is resent.

use super::{
    link::{Link, RETRY},
    resumed::Resumed,
};
use crate::{
    clock::Clock,
    kafka::{ACKS_MS, Brokers, Fault, Side, admin::topics::NewTopic},
};
use bytes::Bytes;
use pointsman_core::{
    Now, TopicPartition,
    limits::{ORIGINS_READ, ORIGINS_WAIT},
    log::{
        copy::{Origin, Origins},
        synchronous::RecentBatches,
    },
};
use pointsman_wire::record;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    slice::from_ref,
    sync::Arc,
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// Time between two attempts to create it: at first, and at most.
const CREATION_PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(600)];
/// An hour leaves room for clocks that differ. Hosted clusters refuse the last ones.
const SETTINGS: [(&str, &str); 6] = [
    ("cleanup.policy", "delete"),
    ("compression.type", "producer"),
    ("retention.ms", "3600000"),
    ("retention.bytes", "134217728"),
    ("segment.bytes", "33554432"),
    ("segment.ms", "3600000"),
];
const HOSTED_SETTINGS: usize = 4;
/// How long a copy waits for another broker to take its origins, and how long it does without after a failure.
const AHEAD_WAIT: Duration = Duration::from_millis(250);
const AHEAD_PAUSE: Duration = Duration::from_secs(5);
/// The newest records of a partition. Their size says how many fit into [`ORIGINS_READ`].
const SAMPLE: i64 = 16;
const READ_ATTEMPTS: usize = 3;

/// A batch for one partition of the topic.
pub(super) type Record = (TopicPartition, Bytes);

/// Finds the way for the origins of one lane.
#[derive(Default)]
pub(super) struct Writer {
    paused_until: Now,
}

impl Writer {
    /// Returns the record for the first Produce of a copy to `node`. If that broker leads no partition of the topic, this writes it ahead.
    pub(super) async fn route(
        &mut self,
        link: &Link,
        (standby, node): (&mut Brokers, Option<i32>),
        origins: Origins,
    ) -> Option<Record> {
        let value = origins.finish()?;
        let led = led(&link.target, &link.around.origins_topic);
        let own = node.and_then(|node| led.get(&node));
        let Some(logs) = own.or_else(|| led.values().next()) else {
            link.origins_due.notify_one();
            return None;
        };
        let record: Record = (logs[0].clone(), record::single(&value, Clock::unix_ms().cast_signed()).into());
        if own.is_some() {
            return Some(record);
        }
        if link.now() >= self.paused_until {
            let written = timeout(AHEAD_WAIT, Box::pin(write(link, standby, record))).await;
            if !matches!(written, Ok(Ok(()))) {
                self.paused_until = link.now() + AHEAD_PAUSE;
                note_failure(link);
            }
        }
        None
    }
}

/// Writes the origins of the batches that a replay has brought to these partitions. No lane has had them.
pub(super) async fn write_replayed(link: &Link, term: u32, logs: BTreeSet<TopicPartition>) {
    let origins = link.around.recent.origins(term, &|log| logs.contains(log));
    drop(Box::pin(Writer::default().route(link, (&mut Brokers::new(&link.target), None), origins)).await);
}

/// The standby has not taken a record, perhaps because its partition has another leader.
pub(super) fn note_failure(link: &Link) {
    tracing::debug!(cluster = &*link.target.cluster.name, "the origins of some batches are not written");
    (link.target.look_up)(from_ref(&link.around.origins_topic));
}

async fn write(link: &Link, standby: &mut Brokers, record: Record) -> Result<(), Fault> {
    let (side, mut admin) = standby.leader(&record.0).await?;
    let _writing = link.begin_write().await;
    side.part(side.ask(admin.produce(from_ref(&record), ACKS_MS)).await?.into_values().next()).map(drop)
}

/// The partitions of the topic by their leader.
fn led(side: &Side, topic: &Arc<str>) -> BTreeMap<i32, Vec<TopicPartition>> {
    let (topology, mut led) = (side.cluster.topology.load(), BTreeMap::<i32, Vec<TopicPartition>>::new());
    let partitions = topology.topics.get(topic).map_or(0, |topic| topic.partitions.len());
    for index in (0..).take(partitions) {
        if let Some(leader) = topology.leader(topic, index) {
            led.entry(leader).or_default().push((topic.clone(), index));
        }
    }
    led
}

/// Creates the topic when a lane needs it. So a chain without idempotent producers has none.
pub(super) async fn create_on_demand(link: Arc<Link>) {
    let (topic, mut pause, mut has_warned) = (&link.around.origins_topic, CREATION_PAUSES[0], false);
    loop {
        link.origins_due.notified().await;
        let exists = link.target.cluster.topology.load().topics.contains_key(topic);
        let created = if exists { Ok(()) } else { Box::pin(create(&link)).await };
        (link.target.look_up)(from_ref(topic));
        sleep(pause).await;
        pause = if created.is_ok() { CREATION_PAUSES[0] } else { CREATION_PAUSES[1].min(2 * pause) };
        if let Err(why) = created
            && why.is_lasting()
            && !std::mem::replace(&mut has_warned, true)
        {
            tracing::warn!(
                cluster = &*link.target.cluster.name,
                "topic {topic} cannot be created, so idempotent producers can write records twice if an instance is lost with its cluster: {why}"
            );
        }
    }
}

/// Kafka gives each broker one of as many partitions.
async fn create(link: &Link) -> Result<(), Fault> {
    let mut standby = Brokers::new(&link.target);
    let (side, mut admin) = standby.controller().await?;
    let (name, brokers) = (&*link.around.origins_topic, side.nodes().len().max(1));
    let topic = |settings: &[(&str, &str)]| {
        let settings = settings.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        NewTopic { name, partitions: brokers, replicas: brokers.min(3), settings, wait_ms: ACKS_MS }
    };
    let known = side.cluster.topology.load().brokers.len();
    side.ask(admin.create_own(topic(&SETTINGS), topic(&SETTINGS[..HOSTED_SETTINGS]).settings, known)).await
}

/// Reads the newest origins of a term from the cluster that has just taken over. Resent batches wait meanwhile.
pub(crate) struct Reader {
    pub(crate) active: Side,
    pub(crate) topic: Arc<str>,
    pub(crate) term: u32,
    pub(crate) recent: Arc<RecentBatches>,
    pub(crate) resumed: Option<Resumed>,
    pub(crate) clock: Clock,
}

impl Reader {
    pub(crate) async fn run(self) {
        if timeout(ORIGINS_WAIT, Box::pin(self.read_all())).await == Ok(true) {
            return;
        }
        let (cluster, topic) = (&*self.active.cluster.name, &self.topic);
        if self.active.topic_id(topic).is_some() {
            tracing::warn!(
                cluster,
                "topic {topic} cannot be read; idempotent producers may write their batches in flight twice"
            );
        } else {
            tracing::debug!(cluster, "it is not known whether topic {topic} exists");
        }
    }

    /// The last list may lack them: another instance has created one since, or this one has just started.
    async fn look_up(&self, brokers: &mut Brokers, topics: &[Arc<str>]) -> Result<(), Fault> {
        let (side, mut admin) = brokers.controller().await?;
        let found = side.ask(admin.observe(Some(topics))).await?;
        if !found.topics.is_empty() {
            side.cluster.topology.merge(&found, self.clock.now());
        }
        Ok(())
    }

    /// Returns whether all brokers have answered.
    async fn read_all(&self) -> bool {
        let (mut brokers, term) = (Brokers::new(&self.active), self.term);
        let mut is_whole = true;
        if let Some(resumed) = &self.resumed {
            self.recent.expect_resends(self.clock.now());
            let unlisted = resumed.unlisted(&self.active);
            is_whole = unlisted.is_empty() || self.look_up(&mut brokers, &unlisted).await.is_ok();
            is_whole &= resumed.read(&self.active, &self.recent, term).await;
        }
        if led(&self.active, &self.topic).is_empty()
            && self.look_up(&mut brokers, from_ref(&self.topic)).await.is_err()
        {
            return false;
        }
        let mut reads = brokers.fan_out(led(&self.active, &self.topic), |mut broker, _, logs| async move {
            let origins = read_partitions(&mut broker, &logs, term).await;
            (broker, origins)
        });
        while let Some(read) = reads.next().await {
            match read {
                Ok(Ok(origins)) if origins.is_empty() => {}
                Ok(Ok(origins)) => self.recent.learn_origins(term, origins, self.clock.now()),
                _ => is_whole = false,
            }
        }
        is_whole
    }
}

/// Whatever has ended the read, producers go on.
impl Drop for Reader {
    fn drop(&mut self) {
        self.recent.note_read(self.term);
    }
}

async fn read_partitions(
    brokers: &mut Brokers,
    logs: &[TopicPartition],
    term: u32,
) -> Result<Vec<Origin>, Fault> {
    let mut origins = Vec::new();
    for log in logs {
        let mut read = read_partition(brokers, log, term).await;
        for _ in 1..READ_ATTEMPTS {
            if read.is_err() {
                (brokers.side.look_up)(from_ref(&log.0));
                sleep(RETRY).await;
                read = read_partition(brokers, log, term).await;
            }
        }
        origins.append(&mut read?);
    }
    Ok(origins)
}

/// Oldest first.
async fn read_partition(
    brokers: &mut Brokers,
    log: &TopicPartition,
    term: u32,
) -> Result<Vec<Origin>, Fault> {
    let offsets = brokers.offsets(from_ref(log)).await.remove(log);
    let Range { start, end } = brokers.side.part(offsets.map(Ok))?;
    let sample = start.max(end - SAMPLE)..end;
    let (mut newest, bytes) = read_records(brokers, log, sample.clone(), term).await?;
    if newest.is_empty() {
        return Ok(newest);
    }
    let samples = i64::try_from(ORIGINS_READ / bytes.max(1)).unwrap_or(0);
    let older = start.max(end - samples * SAMPLE)..sample.start;
    let (mut origins, _) = read_records(brokers, log, older, term).await?;
    origins.append(&mut newest);
    Ok(origins)
}

/// The origins at these offsets, and the bytes that they take there.
async fn read_records(
    brokers: &mut Brokers,
    log: &TopicPartition,
    offsets: Range<i64>,
    term: u32,
) -> Result<(Vec<Origin>, usize), Fault> {
    let (mut origins, mut bytes) = (Vec::new(), 0);
    let scan = brokers.scan(log, offsets, false, |batch| {
        let value = record::value_of_single(batch.bytes).unwrap_or_default();
        origins.extend(Origins::read(value, term).unwrap_or_default());
        bytes += batch.bytes.len();
        Ok(())
    });
    scan.await?;
    Ok((origins, bytes))
}

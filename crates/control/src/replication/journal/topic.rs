//! The journal's topic on a standby. Each record is a batch of its own.

use crate::{
    clock::Clock,
    kafka::{
        ACKS_MS, Admin, Brokers,
        admin::{
            offsets::{END, START},
            topics::NewTopic,
        },
    },
    replication::link::{Fault, Link, Side},
};
use bytes::Bytes;
use pointsman_core::{
    TopicPartition,
    limits::{JOURNAL_BYTES, MAX_CONTROL_RESPONSE},
    log::{
        copy::Fetched,
        journal::{Entry, Journal},
    },
};
use pointsman_wire::record;
use std::{ops::Range, slice::from_ref, sync::Arc, time::Duration};

/// The two partitions. Every instance reads the index, and only a failover the data.
pub(in crate::replication) const INDEX: i32 = 0;
pub(super) const DATA: i32 = 1;
/// Entries between two checkpoints.
pub(super) const CHECKPOINT_EVERY: i64 = 1_000;
const FETCHED_BYTES: i32 = 8 << 20;

/// The connection of one task to one partition.
pub(in crate::replication) struct Partition {
    link: Arc<Link>,
    log: TopicPartition,
    brokers: Brokers,
    /// Its leader, while its requests succeed.
    leader: Option<i32>,
}

pub(super) struct Record {
    pub(super) offset: i64,
    at_ms: i64,
    pub(super) value: Bytes,
}

impl Record {
    pub(super) fn apply_to(&self, journal: &mut Journal) {
        journal.apply(self.offset, self.at_ms, serde_json::from_slice(&self.value).ok());
    }
}

impl Partition {
    pub(in crate::replication) fn new(link: &Arc<Link>, index: i32) -> Self {
        let log = (link.around.journal_topic.clone(), index);
        Self { link: link.clone(), log, brokers: Brokers::new(&link.target), leader: None }
    }

    /// Creates the topic unless the standby has it, and tries the index.
    pub(super) async fn prepare(&mut self) -> Result<(), Fault> {
        self.create().await?;
        let offset = self.append_entry(&Entry::Notes(Vec::new())).await?;
        self.read(offset, Duration::ZERO).await?;
        self.make_durable().await;
        Ok(())
    }

    async fn append_entry(&mut self, entry: &Entry) -> Result<i64, Fault> {
        self.append(&serde_json::to_vec(entry).map_err(|error| Fault::lasting(error.to_string()))?).await
    }

    async fn create(&mut self) -> Result<(), Fault> {
        if !self.is_missing().await? {
            return Ok(());
        }
        let (side, mut admin) = self.brokers.controller().await?;
        let (name, replicas) = (&self.log.0, side.nodes().len().min(3));
        let brokers = side.cluster.topology.load().brokers.len();
        let essential = creation(name, replicas, false).settings;
        side.ask(admin.create_own(creation(name, replicas, true), essential, brokers)).await
    }

    /// A journal that is less durable is better than none.
    async fn make_durable(&mut self) {
        let Ok((side, mut admin)) = self.brokers.controller().await else { return };
        if let Err(why) = side.ask(admin.make_durable(&self.log.0)).await {
            tracing::warn!(
                topic = &*self.log.0,
                "the journal may lose entries with a broker, so check its min.insync.replicas and unclean.leader.election.enable: {why}"
            );
        }
    }

    /// Whether the standby says that it lacks the topic.
    pub(super) async fn is_missing(&mut self) -> Result<bool, Fault> {
        let (side, mut admin) = self.brokers.controller().await?;
        Ok(side.ask(async { admin.metadata(4, Some(from_ref(&self.log.0))).await?.topic() }).await?.is_none())
    }

    /// Returns the offset of the record.
    pub(super) async fn append(&mut self, value: &[u8]) -> Result<i64, Fault> {
        Ok(self.append_all([value]).await?[0])
    }

    /// Writes records in one round trip, and returns the offset of each. After an error any of them may be written.
    pub(super) async fn append_all(
        &mut self,
        values: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Vec<i64>, Fault> {
        let now_ms = Clock::unix_ms().cast_signed();
        let batches = values.into_iter().map(|value| Bytes::from(record::single(value.as_ref(), now_ms)));
        let requests = Vec::from_iter(batches.map(|batch| vec![(self.log.clone(), batch)]));
        let node = self.take_leader().await?;
        let (side, connection) = self.brokers.connection(node).await?;
        // No switch has to wait for data: they count only with a seal, or are enclosed in it.
        let _writing = (self.log.1 == INDEX).then_some(self.link.begin_write().await);
        let answers = side.ask(connection.produce_all(&requests, ACKS_MS)).await?;
        let offsets = answers.into_iter().map(|answer| side.part(answer.into_values().next()));
        let offsets = offsets.collect::<Result<_, _>>()?;
        self.leader = Some(node);
        Ok(offsets)
    }

    /// Appends to the index, and waits until this instance has read that far.
    pub(in crate::replication) async fn enter(&mut self, entry: &Entry) -> Result<i64, Fault> {
        let offset = self.append_entry(entry).await?;
        self.link.journal.until(|journal| journal.next > offset).await;
        Ok(offset)
    }

    /// The records from an offset on.
    pub(super) async fn read(&mut self, offset: i64, wait: Duration) -> Result<Vec<Record>, Fault> {
        let (wanted, wait_ms) = ([(self.log.clone(), offset)], wait.subsec_millis().cast_signed());
        let (node, side, mut admin) = self.connect().await?;
        let answer = side.ask(admin.await_records(&wanted, [FETCHED_BYTES; 2], false, wait_ms)).await?;
        let fetched = Fetched::from(side.part(answer.into_values().next())?);
        self.leader = Some(node);
        let records = fetched.batches()?.into_iter().map(|batch| Record {
            offset: batch.header.last_offset(),
            at_ms: batch.timestamp(),
            value: fetched.records.slice_ref(record::value_of_single(batch.bytes).unwrap_or_default()),
        });
        Ok(records.collect())
    }

    /// The next of these records, at least one.
    pub(super) async fn read_some(&mut self, offsets: &mut Range<i64>) -> Result<Vec<Record>, Fault> {
        let mut records = self.read(offsets.start, Duration::ZERO).await?;
        records.retain(|record| offsets.contains(&record.offset));
        offsets.start =
            records.last().ok_or_else(|| self.link.target.transient("the journal lacks a record"))?.offset
                + 1;
        Ok(records)
    }

    /// Reads the index from its last checkpoint on. Without one, whatever was deleted is unknown.
    pub(super) async fn load(&mut self) -> Result<Journal, Fault> {
        let all = self.offset(START).await?..self.offset(END).await?;
        let (mut found, mut end) = (None, all.end);
        while found.is_none() && end > all.start {
            let mut window = all.start.max(end - CHECKPOINT_EVERY)..end;
            end = window.start;
            while !window.is_empty() {
                found = self.read_some(&mut window).await?.iter().rev().find_map(checkpoint).or(found);
            }
        }
        let found = found.filter(|journal| all.contains(&journal.next));
        let mut journal = found.unwrap_or(Journal { next: all.start, ..Journal::default() });
        let mut rest = journal.next..all.end;
        while !rest.is_empty() {
            self.read_some(&mut rest).await?.iter().for_each(|record| record.apply_to(&mut journal));
        }
        Ok(journal)
    }

    /// Without the right, retention does this later.
    pub(super) async fn delete_before(mut self, offset: i64) {
        let log = self.log.clone();
        if let Ok((_, side, mut admin)) = self.connect().await
            && let Err(fault) = side.ask(admin.delete_records(&log, offset, ACKS_MS)).await
        {
            tracing::debug!(%fault, "the journal is not trimmed");
        }
    }

    pub(super) async fn offset(&mut self, time: i64) -> Result<i64, Fault> {
        let logs = [self.log.clone()];
        let (node, side, mut admin) = self.connect().await?;
        let offset =
            side.part(side.ask(admin.poll(&logs, time)).await?.found.first().map(|(_, offset)| Ok(*offset)))?;
        self.leader = Some(node);
        Ok(offset)
    }

    async fn connect(&mut self) -> Result<(i32, &Side, Admin<'_>), Fault> {
        let node = self.take_leader().await?;
        self.brokers.admin(node).await.map(|(side, admin)| (node, side, admin))
    }

    /// The caller puts it back when its request has succeeded.
    async fn take_leader(&mut self) -> Result<i32, Fault> {
        match self.leader.take() {
            Some(node) => Ok(node),
            None => self.find_leader().await.inspect_err(|_| (self.link.target.look_up)(&[])),
        }
    }

    async fn find_leader(&mut self) -> Result<i32, Fault> {
        let (side, mut admin) = self.brokers.controller().await?;
        let partitions = side.ask(admin.metadata(4, Some(from_ref(&self.log.0)))).await?.partitions();
        let leader = partitions.get(&self.log.1).and_then(|replicas| replicas.leader);
        leader.ok_or_else(|| side.transient(&format!("topic {} has no leader", self.log.0)))
    }
}

fn checkpoint(record: &Record) -> Option<Journal> {
    match record.value.starts_with(b"{\"checkpoint\"").then(|| serde_json::from_slice(&record.value))? {
        Ok(Entry::Checkpoint(journal)) => Some(*journal),
        _ => None,
    }
}

/// Hosted clusters refuse `segment.bytes`, and records above 8 MiB.
fn creation(name: &str, replicas: usize, is_large: bool) -> NewTopic<'_> {
    let settings = [
        ("cleanup.policy", "delete".to_owned()),
        ("compression.type", "producer".to_owned()),
        ("max.message.bytes", (if is_large { MAX_CONTROL_RESPONSE - 4_096 } else { 8 << 20 }).to_string()),
        ("retention.ms", "-1".to_owned()),
        ("retention.bytes", (2 * JOURNAL_BYTES).to_string()),
    ];
    let segments = is_large.then(|| ("segment.bytes", (4 * MAX_CONTROL_RESPONSE).to_string()));
    let settings = settings.into_iter().chain(segments).map(|(name, value)| (name.into(), value)).collect();
    NewTopic { name, partitions: 2, replicas, settings, wait_ms: ACKS_MS }
}

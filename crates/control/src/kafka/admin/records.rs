//! Requests that read and write records. The partitions of a topic must be adjacent in them.

use super::{ANY, Admin, Layout, check};
use crate::kafka::CallError;
use bytes::Bytes;
use pointsman_core::TopicPartition;
use pointsman_wire::{ApiKey, Struct};
use std::collections::BTreeMap;

/// The last version of Produce and Fetch that names topics.
const BY_NAME: i16 = 12;
const DELETE: Layout = Layout(["Topics", "Name", "Partitions", "PartitionIndex"]);
const FETCH: Layout = Layout(["Topics", "Topic", "Partitions", "Partition"]);
const FETCHED: Layout = Layout(["Responses", "Topic", "Partitions", "PartitionIndex"]);
const PRODUCE: Layout = Layout(["TopicData", "Name", "PartitionData", "Index"]);
const PRODUCED: Layout = Layout(["Responses", "Name", "PartitionResponses", "Index"]);

/// The result of each partition.
pub(crate) type Results<T> = BTreeMap<TopicPartition, Result<T, CallError>>;

impl Admin<'_> {
    /// Deletes the records before an offset.
    pub(crate) async fn delete_records(
        &mut self,
        log: &TopicPartition,
        before: i64,
        wait_ms: i32,
    ) -> Result<(), CallError> {
        let request =
            DELETE.request([(log, Struct::new().with("Offset", before))]).with("TimeoutMs", wait_ms);
        self.call(ApiKey::DELETE_RECORDS, ANY, request).await.map(drop)
    }

    /// Reads from these offsets on, without waiting for records. Returns the entries of the response. Brokers return the first batch
    /// whatever its size.
    pub(crate) async fn fetch(
        &mut self,
        offsets: &[(TopicPartition, i64)],
        bytes: [i32; 2],
        only_committed: bool,
    ) -> Result<Results<Struct>, CallError> {
        self.await_records(offsets, bytes, only_committed, 0).await
    }

    /// As [`fetch`](Self::fetch), but the broker waits so long for a first record.
    pub(crate) async fn await_records(
        &mut self,
        offsets: &[(TopicPartition, i64)],
        [partition_bytes, total_bytes]: [i32; 2],
        only_committed: bool,
        wait_ms: i32,
    ) -> Result<Results<Struct>, CallError> {
        let entry = |offset: i64| {
            Struct::new().with("FetchOffset", offset).with("PartitionMaxBytes", partition_bytes)
        };
        let request = FETCH
            .request(offsets.iter().map(|(log, offset)| (log, entry(*offset))))
            .with("ReplicaId", -1)
            .with("MaxWaitMs", wait_ms)
            .with("MinBytes", wait_ms.min(1))
            .with("MaxBytes", total_bytes)
            .with("IsolationLevel", i8::from(only_committed));
        let answer = self.send(ApiKey::FETCH, 0..=BY_NAME, request).await?;
        Ok(FETCHED.take(ApiKey::FETCH, answer))
    }

    /// Appends a batch to each log on all in-sync replicas, for which a leader may wait so long. Returns their base offsets.
    pub(crate) async fn produce(
        &mut self,
        batches: &[(TopicPartition, Bytes)],
        wait_ms: i32,
    ) -> Result<Results<i64>, CallError> {
        Ok(produced(&self.send(ApiKey::PRODUCE, 0..=BY_NAME, produce(batches, wait_ms)).await?))
    }
}

impl crate::kafka::Connection {
    /// Appends batches to one log, each under its transactional id if it has one. Their partition must be in those transactions.
    pub(crate) async fn produce_each(
        &mut self,
        log: &TopicPartition,
        batches: &[(Option<&str>, Bytes)],
        wait_ms: i32,
    ) -> Result<Vec<Results<i64>>, CallError> {
        let requests = Vec::from_iter(batches.iter().map(|(id, batch)| {
            produce(&[(log.clone(), batch.clone())], wait_ms).with("TransactionalId", *id)
        }));
        // Later versions belong to version 2 of the transaction protocol.
        Ok(self.call_all(ApiKey::PRODUCE, 3..=11, &requests).await?.iter().map(produced).collect())
    }

    /// As [`Admin::produce`] for several requests, which are in flight together.
    pub(crate) async fn produce_all(
        &mut self,
        requests: &[Vec<(TopicPartition, Bytes)>],
        wait_ms: i32,
    ) -> Result<Vec<Results<i64>>, CallError> {
        let requests = Vec::from_iter(requests.iter().map(|batches| produce(batches, wait_ms)));
        Ok(self.call_all(ApiKey::PRODUCE, 0..=BY_NAME, &requests).await?.iter().map(produced).collect())
    }
}

fn produce(batches: &[(TopicPartition, Bytes)], wait_ms: i32) -> Struct {
    let entries = batches.iter().map(|(log, batch)| (log, Struct::new().with("Records", batch.clone())));
    PRODUCE.request(entries).with("Acks", -1).with("TimeoutMs", wait_ms)
}

fn produced(answer: &Struct) -> Results<i64> {
    PRODUCED.read(answer, |entry| check(ApiKey::PRODUCE, entry).map(|()| entry.int("BaseOffset")))
}

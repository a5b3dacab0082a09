//! Requests for the offsets of logs (ListOffsets, OffsetForLeaderEpoch).

use super::{Admin, Layout, TOPICS, check, check_complete};
use crate::kafka::CallError;
use pointsman_core::{
    TopicPartition,
    support::error::{LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER},
};
use pointsman_wire::{ApiKey, Struct};
use std::collections::{BTreeMap, HashMap};

/// Times that stand for a place: the first record, behind the last one, and the one with the highest timestamp (version 7, KIP-734).
pub(crate) const START: i64 = -2;
pub(crate) const END: i64 = -1;
pub(crate) const MAX_TIMESTAMP: i64 = -3;

/// Who asks, as its replica id.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Reader {
    Consumer = -1,
    /// It also sees records that are not replicated yet.
    Debugger = -2,
}

/// A record. Both fields are −1 if there is none.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Found {
    pub(crate) offset: i64,
    pub(crate) timestamp: i64,
}

/// The result of a poll.
#[derive(Debug, Default)]
pub(crate) struct Offsets {
    /// The index of the requested partition, and the offset.
    pub(crate) found: Vec<(usize, i64)>,
    /// Number of partitions that the broker does not lead.
    pub(crate) refused: usize,
}

/// The high watermark of a log, and the epoch of the leader that has reported it, or −1.
#[derive(Debug, Clone, Copy)]
pub(crate) struct End {
    pub(crate) offset: i64,
    pub(crate) epoch: i32,
}

/// Two leader epochs of a partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Epochs {
    /// The one whose end is asked for.
    pub(crate) wanted: i32,
    /// A leader with another one refuses.
    pub(crate) current: i32,
}

impl Admin<'_> {
    /// The offset at which an epoch of each log ends, or −1. The partitions of a topic must be adjacent.
    pub(crate) async fn epoch_ends(
        &mut self,
        logs: &[(TopicPartition, Epochs)],
    ) -> Result<BTreeMap<TopicPartition, Result<i64, CallError>>, CallError> {
        const LAYOUT: Layout = Layout(["Topics", "Topic", "Partitions", "Partition"]);
        // Consumers may ask from version 3 on.
        let (key, versions) = (ApiKey::OFFSET_FOR_LEADER_EPOCH, 3..=4);
        if !self.offers(key, versions.clone()) {
            return Ok(logs.iter().map(|(log, _)| (log.clone(), Ok(-1))).collect());
        }
        let entries = logs.iter().map(|(log, epochs)| {
            (log, Struct::new().with("LeaderEpoch", epochs.wanted).with("CurrentLeaderEpoch", epochs.current))
        });
        let answer = self
            .send(key, versions, LAYOUT.request(entries).with("ReplicaId", Reader::Consumer as i32))
            .await?;
        Ok(LAYOUT.read(&answer, |partition| check(key, partition).map(|()| partition.int("EndOffset"))))
    }

    /// The first record of each log at or after its time. Fails if one has an error. The partitions of a topic must be adjacent.
    pub(crate) async fn find(
        &mut self,
        reader: Reader,
        times: &[(TopicPartition, i64)],
    ) -> Result<BTreeMap<TopicPartition, Found>, CallError> {
        let request = request(reader, times.iter().map(|(log, time)| (log, *time)));
        let answer = self.call(ApiKey::LIST_OFFSETS, 1..=7, request).await?;
        let found =
            TOPICS.read(&answer, |p| Found { offset: p.int("Offset"), timestamp: p.int("Timestamp") });
        check_complete(ApiKey::LIST_OFFSETS, times.iter().map(|(log, _)| log), &found).map(|()| found)
    }

    /// Leaves out the logs that have an error. The partitions of a topic must be adjacent.
    pub(crate) async fn ends(
        &mut self,
        logs: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, End>, CallError> {
        let request = request(Reader::Consumer, logs.iter().map(|log| (log, END)));
        let found = TOPICS.read(&self.send(ApiKey::LIST_OFFSETS, 1..=7, request).await?, |partition| {
            let epoch = if partition.has("LeaderEpoch") { partition.i32("LeaderEpoch") } else { -1 };
            let end = End { offset: partition.int("Offset"), epoch };
            (partition.i16("ErrorCode") == 0 && end.offset >= 0).then_some(end)
        });
        Ok(found.into_iter().filter_map(|(log, end)| Some((log, end?))).collect())
    }

    /// As [`find`](Self::find) for one time, but leaves out the logs that have an error.
    pub(crate) async fn poll(&mut self, logs: &[TopicPartition], time: i64) -> Result<Offsets, CallError> {
        self.poll_as(Reader::Consumer, logs, time).await
    }

    /// The same for any reader.
    pub(crate) async fn poll_as(
        &mut self,
        reader: Reader,
        logs: &[TopicPartition],
        time: i64,
    ) -> Result<Offsets, CallError> {
        let request = request(reader, logs.iter().map(|log| (log, time)));
        let answer = self.send(ApiKey::LIST_OFFSETS, 1..=7, request).await?;
        let asked: HashMap<(&str, i32), usize> =
            logs.iter().enumerate().map(|(number, (topic, index))| ((&**topic, *index), number)).collect();
        let mut offsets = Offsets::default();
        for (topic, p) in
            answer.structs("Topics").flat_map(|t| t.structs("Partitions").map(|p| (t.str("Name"), p)))
        {
            match (p.i16("ErrorCode"), asked.get(&(topic, p.i32("PartitionIndex")))) {
                (0, Some(number)) if p.int("Offset") >= 0 => offsets.found.push((*number, p.int("Offset"))),
                (LEADER_NOT_AVAILABLE | NOT_LEADER_OR_FOLLOWER, _) => offsets.refused += 1,
                _ => {}
            }
        }
        Ok(offsets)
    }
}

fn request<'a>(reader: Reader, times: impl Iterator<Item = (&'a TopicPartition, i64)>) -> Struct {
    let entries = times.map(|(log, time)| (log, Struct::new().with("Timestamp", time)));
    TOPICS.request(entries).with("ReplicaId", reader as i32)
}

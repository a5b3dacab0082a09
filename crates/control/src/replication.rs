//! The lag of a replication that changes offsets, such as MirrorMaker 2.
//!
//! Copies keep their timestamps. So the target lacks what the source has from the first record on that is newer than the target's newest one.
//! This needs nothing of the replication's own topics. It counts too few if timestamps do not rise with offsets.

use crate::kafka::{CallError, Connection, Log};
use pointsman_core::{
    cluster::topology::{Topology, is_internal},
    config::Address,
    limits::{CONNECT_TIMEOUT, OFFSETS_POLL},
};
use pointsman_socket::Dialer;
use pointsman_wire::{ApiKey, Struct};
use std::{collections::BTreeMap, sync::Arc};

/// Times of ListOffsets that stand for a place.
const LATEST: i64 = -1;
const MAX_TIMESTAMP: i64 = -3;
/// The first version of ListOffsets with [`MAX_TIMESTAMP`] (KIP-734).
const MAX_TIMESTAMP_SINCE: i16 = 7;
/// MirrorMaker 2 writes this topic on each cluster, and renames its copies under every policy.
const HEARTBEATS: &str = "heartbeats";

/// Records that the target lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lag {
    /// The sum over all partitions.
    pub records: u64,
    /// The most of one partition, and its topic.
    pub worst: (u64, Arc<str>),
}

/// Connections to the leaders of one cluster.
#[derive(Debug)]
pub struct Leaders {
    topology: Arc<Topology>,
    dialer: Dialer,
    open: BTreeMap<Address, Connection>,
}

/// The lag of the partitions that both clusters have. The caller limits the wait.
///
/// # Errors
/// A partition has no leader, or its leader does not answer.
pub async fn lag(source: &mut Leaders, target: &mut Leaders) -> Result<Lag, CallError> {
    let mut asked = Vec::new();
    for topic in source.topology.topics.values().filter(|topic| is_copied(&topic.name)) {
        let copied = target.topology.topics.get(&topic.name).map_or(0, |copy| copy.partitions.len());
        let partitions = (0..).take(topic.partitions.len().min(copied));
        asked.extend(partitions.map(|index| ((topic.name.clone(), index), MAX_TIMESTAMP)));
    }
    let newest = target.list(asked, "Timestamp").await?;
    let after = newest.into_iter().map(|(log, time)| (log, time.saturating_add(1).max(0))).collect();
    let mut first = source.list(after, "Offset").await?;
    first.retain(|_, offset| *offset >= 0);
    let ends = source.list(first.keys().map(|log| (log.clone(), LATEST)).collect(), "Offset").await?;
    let mut lag = Lag::default();
    for (log, first) in first {
        let records =
            ends.get(&log).and_then(|end| u64::try_from(end.saturating_sub(first)).ok()).unwrap_or(0);
        lag = Lag { records: lag.records.saturating_add(records), worst: lag.worst.max((records, log.0)) };
    }
    Ok(lag)
}

/// A topic that the target has only with a prefix, as `DefaultReplicationPolicy` names copies: both names.
pub fn renamed<'a>(source: &Topology, target: &'a Topology) -> Option<(&'a str, &'a str)> {
    let names = target.topics.keys().filter_map(|copy| Some((copy.split_once('.')?.1, &**copy)));
    let has = |topic: &str| source.topics.contains_key(topic);
    names.filter(|(topic, copy)| is_copied(topic) && has(topic) && !has(copy)).min()
}

fn is_copied(topic: &str) -> bool {
    !is_internal(topic) && topic != HEARTBEATS
}

impl Leaders {
    /// It connects when it is asked. `dialer`: that of the cluster.
    pub fn new(topology: Arc<Topology>, dialer: Dialer) -> Self {
        Self { topology, dialer, open: BTreeMap::new() }
    }

    /// Asks each partition for a time, and returns this field of the answers. The partitions of a topic must be adjacent.
    async fn list(&mut self, times: Vec<(Log, i64)>, field: &str) -> Result<BTreeMap<Log, i64>, CallError> {
        let mut by_leader: BTreeMap<&Address, Vec<(Log, i64)>> = BTreeMap::new();
        for ((topic, index), time) in times {
            let leader = self.topology.leader(&topic, index).and_then(|node| self.topology.address(node));
            let leader =
                leader.ok_or_else(|| CallError::Protocol(format!("{topic}-{index} has no leader")))?;
            by_leader.entry(leader).or_default().push(((topic, index), time));
        }
        let mut found = BTreeMap::new();
        for (address, times) in by_leader {
            let mut connection = match self.open.remove(address) {
                Some(open) => open,
                None => connect(&self.dialer, address).await?,
            };
            let version = connection.version(ApiKey::LIST_OFFSETS.0)?;
            for times in times.chunks(OFFSETS_POLL) {
                let answer = connection.call(ApiKey::LIST_OFFSETS.0, version, &request(times)).await?;
                let topics = answer.structs("Topics");
                for (topic, partition) in
                    topics.flat_map(|t| t.structs("Partitions").map(|p| (t.str("Name"), p)))
                {
                    match partition.i16("ErrorCode") {
                        0 => found
                            .insert((topic.into(), partition.i32("PartitionIndex")), partition.int(field)),
                        code => return Err(CallError::Code(code)),
                    };
                }
            }
            self.open.insert(address.clone(), connection);
        }
        Ok(found)
    }
}

async fn connect(dialer: &Dialer, address: &Address) -> Result<Connection, CallError> {
    let mut connection = Connection::from(dialer.open(address, CONNECT_TIMEOUT).await?);
    connection.api_versions().await?;
    if connection.version(ApiKey::LIST_OFFSETS.0)? < MAX_TIMESTAMP_SINCE {
        return Err(CallError::Protocol(format!("{address} lacks ListOffsets version 7 (Kafka 3.0)")));
    }
    Ok(connection)
}

fn request(times: &[(Log, i64)]) -> Struct {
    let partition = |((_, index), time): &(Log, i64)| {
        Struct::new().with("PartitionIndex", *index).with("Timestamp", *time)
    };
    let topics = times.chunk_by(|(a, _), (b, _)| a.0 == b.0).map(|times| {
        let ((name, _), _) = &times[0];
        Struct::new()
            .with("Name", &**name)
            .with("Partitions", times.iter().map(partition).collect::<Vec<_>>())
    });
    Struct::new().with("ReplicaId", -1).with("Topics", topics.collect::<Vec<_>>())
}

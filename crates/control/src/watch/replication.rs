//! The lag of a replication that changes offsets, such as MirrorMaker 2.
//!
//! Copies keep their timestamps. So the target lacks what the source has from the first record on that is newer than the target's newest one.
//! This needs nothing of the replication's own topics. It counts too few if timestamps do not rise with offsets.

use crate::kafka::{
    Admin, CallError, Connection,
    admin::offsets::{END, Found, MAX_TIMESTAMP, Reader},
};
use pointsman_core::{
    TopicPartition,
    cluster::topology::{Topology, checkpoints_source, is_internal},
    config::Address,
    limits::{CONNECT_TIMEOUT, OFFSETS_POLL},
    log::mirror::{Copied, Copies},
};
use pointsman_socket::Dialer;
use pointsman_wire::ApiKey;
use std::{collections::BTreeMap, sync::Arc};

/// The first version of ListOffsets with [`MAX_TIMESTAMP`] (KIP-734).
const MAX_TIMESTAMP_SINCE: i16 = 7;
/// MirrorMaker 2 writes this topic on each cluster, and renames its copies under every policy.
pub(crate) const HEARTBEATS: &str = "heartbeats";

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
    let newest = newest(&source.topology, target).await?;
    Ok(sum(&lacking(source, &newest).await?))
}

/// The lag, and how the offsets of each partition differ.
///
/// The target's first record with its newest timestamp is the copy of the source's first record with that timestamp: all before it are older.
pub(crate) async fn measure(source: &mut Leaders, target: &mut Leaders) -> Result<(Lag, Copies), CallError> {
    let newest = newest(&source.topology, target).await?;
    let lacking = lacking(source, &newest).await?;
    let times = newest.iter().filter(|(_, copy)| copy.timestamp >= 0);
    let times: Vec<(TopicPartition, i64)> = times.map(|(log, copy)| (log.clone(), copy.timestamp)).collect();
    let originals = source.list(times).await?;
    let copied = |(log, copy): (TopicPartition, Found)| {
        let copied = match originals.get(&log).filter(|original| original.timestamp == copy.timestamp) {
            Some(original) => Copied::Shift(copy.offset.saturating_sub(original.offset)),
            None => Copied::Lacks(lacking.get(&log).copied().unwrap_or(0)),
        };
        (log, copied)
    };
    Ok((sum(&lacking), newest.into_iter().map(copied).collect()))
}

/// The newest record of each partition on the target that the source has too.
async fn newest(
    source: &Topology,
    target: &mut Leaders,
) -> Result<BTreeMap<TopicPartition, Found>, CallError> {
    let mut asked = Vec::new();
    for topic in source.topics.values().filter(|topic| is_copied(&topic.name)) {
        let copied = target.topology.topics.get(&topic.name).map_or(0, |copy| copy.partitions.len());
        let partitions = (0..).take(topic.partitions.len().min(copied));
        asked.extend(partitions.map(|index| ((topic.name.clone(), index), MAX_TIMESTAMP)));
    }
    target.list(asked).await
}

/// The offsets of each partition of the source from its first record on that is newer than `newest`.
async fn lacking(
    source: &mut Leaders,
    newest: &BTreeMap<TopicPartition, Found>,
) -> Result<BTreeMap<TopicPartition, u64>, CallError> {
    let after =
        newest.iter().map(|(log, copy)| (log.clone(), copy.timestamp.saturating_add(1).max(0))).collect();
    let mut first = source.list(after).await?;
    first.retain(|_, first| first.offset >= 0);
    let ends = source.list(first.keys().map(|log| (log.clone(), END)).collect()).await?;
    let records = |(log, first): (TopicPartition, Found)| {
        let records =
            ends.get(&log).and_then(|end| u64::try_from(end.offset.saturating_sub(first.offset)).ok());
        (log, records.unwrap_or(0))
    };
    Ok(first.into_iter().map(records).collect())
}

fn sum(lacking: &BTreeMap<TopicPartition, u64>) -> Lag {
    lacking.iter().fold(Lag::default(), |lag, ((topic, _), records)| Lag {
        records: lag.records.saturating_add(*records),
        worst: lag.worst.max((*records, topic.clone())),
    })
}

/// A topic that the target has only with a prefix, as `DefaultReplicationPolicy` names copies: both names.
pub fn renamed<'a>(source: &Topology, target: &'a Topology) -> Option<(&'a str, &'a str)> {
    let sources: Vec<_> = target.topics.keys().filter_map(|name| checkpoints_source(name)).collect();
    let original = |copy: &'a str| {
        let known =
            sources.iter().find_map(|(alias, separator)| copy.strip_prefix(alias)?.strip_prefix(separator));
        known.or_else(|| Some(copy.split_once('.')?.1))
    };
    let names = target.topics.keys().filter_map(|copy| Some((original(copy)?, &**copy)));
    let has = |topic: &str| source.topics.contains_key(topic);
    names.filter(|(topic, copy)| is_copied(topic) && has(topic) && !has(copy)).min()
}

pub(crate) fn is_copied(topic: &str) -> bool {
    !is_internal(topic) && topic != HEARTBEATS
}

impl Leaders {
    /// It connects when it is asked. `dialer`: that of the cluster.
    pub fn new(topology: Arc<Topology>, dialer: Dialer) -> Self {
        Self { topology, dialer, open: BTreeMap::new() }
    }

    /// Asks each partition for a time. The partitions of a topic must be adjacent.
    async fn list(
        &mut self,
        times: Vec<(TopicPartition, i64)>,
    ) -> Result<BTreeMap<TopicPartition, Found>, CallError> {
        let mut by_leader: BTreeMap<&Address, Vec<(TopicPartition, i64)>> = BTreeMap::new();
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
            for times in times.chunks(OFFSETS_POLL) {
                found.extend(Admin::Broker(&mut connection).find(Reader::Consumer, times).await?);
            }
            self.open.insert(address.clone(), connection);
        }
        Ok(found)
    }
}

async fn connect(dialer: &Dialer, address: &Address) -> Result<Connection, CallError> {
    let mut connection = Connection::open(dialer, address, CONNECT_TIMEOUT).await?;
    if !Admin::Broker(&mut connection).offers(ApiKey::LIST_OFFSETS, MAX_TIMESTAMP_SINCE..=i16::MAX) {
        return Err(CallError::Protocol(format!("{address} lacks ListOffsets version 7 (Kafka 3.0)")));
    }
    Ok(connection)
}

//! The partitions that clients have wanted in vain. Sessions add them on their error paths, and the control plane takes them every second.

use super::topology::Partition;
use crate::{
    TopicPartition,
    limits::COMPLAINTS,
    support::error::{
        BROKER_NOT_AVAILABLE, KAFKA_STORAGE_ERROR, LEADER_NOT_AVAILABLE, NOT_ENOUGH_REPLICAS,
        NOT_ENOUGH_REPLICAS_AFTER_APPEND, NOT_LEADER_OR_FOLLOWER, POLICY_VIOLATION, REQUEST_TIMED_OUT,
    },
};
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

/// The topic whose leaders coordinate groups.
pub const GROUP_LOG: &str = "__consumer_offsets";
/// The same for transactional ids.
pub const TRANSACTION_LOG: &str = "__transaction_state";
/// Kafka creates it for the first share group.
pub const SHARE_LOG: &str = "__share_group_state";

/// What a complaint proves. Each includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Complaint {
    /// The partition is in use.
    Wanted,
    /// Its leader may have too few replicas in sync.
    Replicas,
    /// Its leader has failed in a way that no client causes.
    Failed,
}

/// Those of one cluster.
#[derive(Debug, Default)]
pub struct Complaints(Mutex<BTreeMap<TopicPartition, Complaint>>);

impl Complaint {
    /// That of a broker's error for a batch. Sizes, rights, formats and sequence numbers are the client's own matter.
    /// Apache Kafka never answers `BROKER_NOT_AVAILABLE` or `POLICY_VIOLATION`. Other brokers do while they take no writes at all.
    pub fn of_produce(code: i16) -> Option<Self> {
        match code {
            NOT_ENOUGH_REPLICAS | NOT_ENOUGH_REPLICAS_AFTER_APPEND => Some(Self::Replicas),
            LEADER_NOT_AVAILABLE
            | NOT_LEADER_OR_FOLLOWER
            | REQUEST_TIMED_OUT
            | KAFKA_STORAGE_ERROR
            | BROKER_NOT_AVAILABLE
            | POLICY_VIOLATION => Some(Self::Failed),
            _ => None,
        }
    }
}

impl Complaints {
    /// Adds some, as far as there is room.
    pub fn add(&self, partitions: impl IntoIterator<Item = TopicPartition>, complaint: Complaint) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for partition in partitions.into_iter().take(COMPLAINTS - all.len()) {
            all.entry(partition).and_modify(|known| *known = complaint.max(*known)).or_insert(complaint);
        }
    }

    /// Those since the last call.
    pub fn take(&self) -> BTreeMap<TopicPartition, Complaint> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Whether the leaders of a topic are coordinators.
pub fn is_coordinator_log(topic: &str) -> bool {
    [GROUP_LOG, TRANSACTION_LOG].contains(&topic)
}

/// The partition that is at fault if a cluster names no coordinator for a key. It has no leader, and not every broker has Kafka's hash.
pub fn lacking_coordinator(key: &str, partitions: &[Partition]) -> Option<i32> {
    let hashed = coordinator_partition(key, partitions.len());
    let mut leaderless = (0..).zip(partitions).filter(|(_, of)| of.leader < 0).map(|(index, _)| index);
    leaderless.clone().find(|index| Some(*index) == hashed).or_else(|| leaderless.next()).or(hashed)
}

/// The partition of such a topic that has a key: `Utils.abs(key.hashCode()) % count` in Kafka.
pub fn coordinator_partition(key: &str, count: usize) -> Option<i32> {
    let hash = key.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    hash.checked_abs().unwrap_or(0).checked_rem(count.try_into().ok()?)
}

//! The followers that a connection reads from (KIP-392), and what brokers' responses say about them.
//!
//! The client believes that it reads from the leader. So it sees no preferred replica, and no error of a follower: it would reset its
//! position at OFFSET_OUT_OF_RANGE of a replica that only lags.

use crate::{Now, TopicPartition, cluster::Peer, limits, rules::Context, support::error};
use foldhash::HashMap;
use pointsman_wire::{
    cursor::{Event, Kind},
    tables::fetch_response as ids,
};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use uuid::Uuid;

/// Shared between a session and the response that it streams.
#[derive(Debug, Clone, Default)]
pub(crate) struct Followers(Arc<Mutex<Table>>);

#[derive(Debug, Default)]
pub(super) struct Table {
    by_partition: HashMap<TopicPartition, Peer>,
    peers: Vec<Peer>,
    /// Partitions have moved, so fetch sessions are stale.
    pub(super) has_changed: bool,
    has_failed: bool,
    /// When the leaders are asked again.
    expires: Now,
    /// Leaders are read until then.
    paused_until: Now,
}

/// Reads one Fetch response of a broker, in the cluster's identifiers.
pub(crate) struct Redirects {
    followers: Followers,
    from: Peer,
    topic: Option<Arc<str>>,
    partition: i32,
}

impl Followers {
    pub(super) fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The connection to a broker has failed.
    pub(crate) fn lose(&self, peer: Peer) {
        let mut table = self.table();
        table.has_failed |= table.peers.contains(&peer);
    }

    pub(crate) fn redirects(&self, from: Peer) -> Redirects {
        Redirects { followers: self.clone(), from, topic: None, partition: 0 }
    }
}

impl Table {
    pub(super) fn follower(&self, topic: &Arc<str>, partition: i32) -> Option<Peer> {
        self.by_partition.get(&(topic.clone(), partition)).copied()
    }

    /// Forgets what is outdated. Returns whether the next Fetch may use followers.
    pub(super) fn renew(&mut self, is_wanted: bool, cx: &Context<'_>, now: Now) -> bool {
        let switched = self.peers.iter().any(|peer| peer.since != cx.active.since);
        let is_listed = |peer: &Peer| cx.topology.brokers.get(&peer.node).is_some_and(|broker| broker.listed);
        if (std::mem::take(&mut self.has_failed) || !self.peers.iter().all(is_listed)) && !switched {
            self.paused_until = now + limits::FOLLOWER_PAUSE;
        }
        let is_on = is_wanted && now >= self.paused_until;
        if !is_on || switched || now >= self.expires {
            self.has_changed |= !self.peers.is_empty();
            self.by_partition.clear();
            self.peers.clear();
            self.expires = now + limits::FOLLOWER_AGE;
        }
        is_on
    }

    fn follow(&mut self, topic: Option<Arc<str>>, partition: i32, follower: Peer) {
        match topic.filter(|_| self.by_partition.len() < limits::METERED_PARTITIONS) {
            Some(topic) => {
                self.has_changed |= self.by_partition.insert((topic, partition), follower) != Some(follower);
            }
            // The leader returns no records as long as the request names the rack.
            None => self.has_failed = true,
        }
        if !self.peers.contains(&follower) {
            self.peers.push(follower);
        }
    }
}

impl Redirects {
    pub(crate) fn event(&mut self, event: &Event, bytes: &mut [u8], cx: &Context<'_>) {
        let number = <[u8; 4]>::try_from(&*bytes).map_or(-1, i32::from_be_bytes);
        match (event.field.id, event.kind) {
            (ids::RESPONSES_TOPIC, Kind::Text { prefix, .. }) => {
                let known =
                    str::from_utf8(&bytes[usize::from(prefix)..]).ok().and_then(|name| cx.topic(name));
                self.topic = known.map(|topic| topic.name.clone());
            }
            (ids::RESPONSES_TOPIC_ID, _) => {
                self.topic =
                    Uuid::from_slice(bytes).ok().and_then(|id| cx.topology.topic_names.get(&id).cloned());
            }
            (ids::RESPONSES_PARTITIONS_PARTITION_INDEX, _) => self.partition = number,
            (ids::RESPONSES_PARTITIONS_ERROR_CODE, _) if *bytes != [0, 0] && self.is_follower(cx) => {
                bytes.copy_from_slice(&error::NOT_LEADER_OR_FOLLOWER.to_be_bytes());
                self.followers.lose(self.from);
            }
            (ids::RESPONSES_PARTITIONS_PREFERRED_READ_REPLICA, _) if number >= 0 => {
                bytes.fill(0xff);
                self.followers.table().follow(self.topic.clone(), self.partition, cx.peer(number));
            }
            _ => {}
        }
    }

    fn is_follower(&self, cx: &Context<'_>) -> bool {
        self.topic.as_ref().is_some_and(|topic| cx.leader(topic, self.partition) != Some(self.from))
    }
}

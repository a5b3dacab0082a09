//! What a request is about, as its translation has noted it.

use crate::{
    cluster::{Peer, topology::Topic},
    log::ClusterId,
    producers::{holders::Identity, order_guard::Producer},
    rules::{Context, numbers::Asked, texts::Texts},
    snapshot::Migrated,
    traffic::produced::Produced,
};
use pointsman_wire::batch::BatchHeader;
use std::{num::NonZero, ops::Range, sync::Arc};
use uuid::Uuid;

/// A topic of a request, as the client named it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicRef {
    /// Its name; `None` when the client gave an id that stands for no topic.
    pub name: Option<Arc<str>>,
    /// The id that the client gave; nil when it gave a name.
    pub virtual_id: Uuid,
}

impl TopicRef {
    /// A topic by its name, and what is known of it. The name is shared with that.
    pub(crate) fn named<'a>(name: &str, cx: &Context<'a>) -> (Self, Option<&'a Topic>) {
        let known = cx.named_topic(name);
        let name = known.map_or_else(|| name.into(), |topic| topic.name.clone());
        (Self { name: Some(name), virtual_id: Uuid::nil() }, known)
    }

    /// A topic by its virtual id, and what is known of it.
    pub(crate) fn identified<'a>(virtual_id: Uuid, cx: &Context<'a>) -> (Self, Option<&'a Topic>) {
        let (name, known) = cx.identified_topic(virtual_id);
        (Self { name, virtual_id }, known)
    }
}

/// A partition of a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PartitionRef {
    /// Index into [`Scan::topics`].
    pub topic: usize,
    /// Partition index.
    pub index: i32,
    /// Identity of the first record batch, if an idempotent producer made it.
    pub producer: Option<Producer>,
    /// Whether the client's leader epoch is of an older generation.
    pub fenced: bool,
    /// `None`: its first record batch belongs to no transaction.
    pub transactional: Option<Transactional>,
    /// The error that it gets instead of going to a broker, for example because its transaction must not reach the active cluster now.
    pub refused: Option<NonZero<i16>>,
    /// The epoch that an OffsetForLeaderEpoch asks for, if it belongs to another generation.
    pub older: Option<i32>,
}

/// The batch of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transactional {
    /// Nothing more is known.
    Plain,
    /// It was translated as the first one of its renewed producer in the partition, before that was decided.
    AssumesBase,
}

impl PartitionRef {
    /// A partition of which nothing more is known.
    pub(crate) fn new(topic: usize, index: i32) -> Self {
        Self { topic, index, ..Self::default() }
    }

    /// Notes whose the batch is that `records`, as the client sent them, begin with.
    pub(crate) fn note_batch(&mut self, records: &[u8]) {
        let batch = BatchHeader::parse(records);
        self.producer = batch.and_then(|b| Producer::of(&b));
        self.transactional = batch.is_some_and(|b| b.is_transactional()).then_some(Transactional::Plain);
    }
}

/// Who leads the partitions of a request, as known when it was translated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Leader {
    /// There is no partition.
    #[default]
    Nobody,
    /// One broker leads all of them.
    One(Peer),
    /// Several brokers do, or it is not known of every partition.
    Several,
}

impl Leader {
    /// With another partition.
    pub(super) fn and(self, leader: Option<Peer>) -> Self {
        match (self, leader) {
            (Self::Nobody, Some(leader)) => Self::One(leader),
            (Self::One(before), Some(leader)) if before == leader => self,
            _ => Self::Several,
        }
    }
}

/// A marker of WriteTxnMarkers, which ends a transaction in partitions of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    /// The producer whose transaction it is, as the client knows it.
    pub producer: i64,
    /// Whether the active cluster does not know it by that id: one of another term, or one that clients are not shown.
    pub stale: bool,
    /// Index into [`Scan::topics`] of its first topic. Those up to the next marker's are its.
    pub topics: usize,
}

/// What a request is about.
#[derive(Debug, Clone, Default)]
pub struct Scan {
    /// The topics, in the order of the request.
    pub topics: Vec<TopicRef>,
    /// The partitions, in the order of the request.
    pub partitions: Vec<PartitionRef>,
    /// Who leads them.
    pub leader: Leader,
    /// The follower that serves each partition of a Fetch with `near_reads`.
    pub followers: Vec<Option<Peer>>,
    /// The cluster of one log whose coordinator is asked; `None`: the active one.
    pub on_cluster: Option<ClusterId>,
    /// The markers of a WriteTxnMarkers.
    pub markers: Vec<Marker>,
    /// The offset of each partition in an OffsetCommit or TxnOffsetCommit.
    pub commits: Vec<i64>,
    /// The offset of each partition in a Fetch from a draining cluster.
    pub fetches: Vec<i64>,
    /// What is asked of each partition, if the log of one of them lies on several clusters.
    pub asked: Vec<Asked>,
    /// In a mesh, if it names a migrated topic: the placements that it was routed by.
    pub migrated: Option<Arc<Migrated>>,
    /// Group ids or transactional ids that name a coordinator.
    pub keys: Texts,
    /// The member id in OffsetCommit, JoinGroup, Heartbeat, SyncGroup and the heartbeats that join a group; empty in a
    /// first JoinGroup.
    pub member: Option<Box<str>>,
    /// The member epoch in a heartbeat that joins a group: 0 to join, below 0 to leave.
    pub member_epoch: Option<i32>,
    /// Whether the member's owned partitions were removed from a forwarded JoinGroup.
    pub without_claims: bool,
    /// This JoinGroup is of a member that has no positions: it was assigned nothing.
    pub unassigned: bool,
    /// Topic ids that stand for no topic: they went upstream as they are and come back as they are. Sorted.
    pub foreign_ids: Vec<Uuid>,
    /// Produce with `acks=0`: there will be no response.
    pub no_response: bool,
    /// A producer id in it was given in another term, and the active cluster has given none for it: it knows nothing of its transactions.
    pub stale_producer: bool,
    /// The producer of a transactional request, as the client knows it.
    pub producer: Option<Identity>,
    /// Whether an EndTxn commits.
    pub commits_transaction: bool,
    /// The producer id of an EndTxn, as the client knows it.
    pub ends_for: Option<i64>,
    /// The transaction timeout of an InitProducerId, in milliseconds.
    pub transaction_timeout: Option<i32>,
    /// The session and the wait of a Fetch.
    pub fetch: FetchTerms,
    /// The topics with partitions that a ShareFetch stops reading.
    pub forgotten: Vec<TopicRef>,
    /// Whether a FindCoordinator asks for share partitions, which only brokers do.
    pub share_coordinator: bool,
    /// Whether a Fetch comes from a replica, which only brokers are.
    pub as_replica: bool,
    /// The client id, if the answer may show where a group begins.
    pub(crate) client_id: Option<Box<str>>,
    /// The frame of an OffsetFetch, as the cluster gets it.
    pub(crate) offset_fetch: Option<bytes::Bytes>,
    /// Whether traffic was governed when the request came. Only then does the translation fill `produced`.
    pub(crate) is_governed: bool,
    /// Whether a Produce may have resent batches that cannot be recognised yet.
    pub(crate) awaits_origins: bool,
    /// The records of the partitions of a Produce, up to the last one that has any.
    pub(crate) produced: Vec<Produced>,
    /// Where `Acks` stands in a Produce that was read whole, in bytes before its end.
    pub(crate) acks_from_end: usize,
    /// Whether one broker has answered the whole request, without any error code.
    pub(crate) has_succeeded: bool,
    /// Whether a broker has refused one of its batches as out of order.
    pub(crate) has_sequence_gap: bool,
}

impl Scan {
    /// The broker that a partition goes to in place of its leader.
    pub(crate) fn follower(&self, number: usize) -> Option<Peer> {
        self.followers.get(number).copied().flatten()
    }

    /// Notes the records of the last partition: `len` bytes that begin with `first`.
    pub(crate) fn note_produced(&mut self, len: usize, first: &[u8]) {
        self.produced.resize(self.partitions.len().saturating_sub(1), Produced::default());
        self.produced.push(Produced::new(len, first));
    }

    /// The records of a partition of a Produce.
    pub(crate) fn batch(&self, number: usize) -> Produced {
        self.produced.get(number).copied().unwrap_or_default()
    }

    /// Forgets everything, and keeps the memory for the next request.
    pub(crate) fn clear(&mut self) {
        // Field by field, which takes half the instructions of a new value. The pattern fails to compile if one is missing.
        macro_rules! reset {
            ($($field:ident)*) => {
                let Self { topics, partitions, produced, $($field),* } = self;
                topics.clear();
                partitions.clear();
                produced.clear();
                $(*$field = Default::default();)*
            };
        }
        reset! {
            leader followers on_cluster markers commits fetches asked
            migrated keys member member_epoch without_claims unassigned foreign_ids
            no_response stale_producer producer commits_transaction ends_for transaction_timeout fetch
            forgotten share_coordinator as_replica client_id offset_fetch is_governed awaits_origins
            acks_from_end has_succeeded has_sequence_gap
        }
    }

    /// Bytes that it takes.
    pub(crate) fn holds(&self) -> usize {
        size_of_val(&self.topics[..])
            + size_of_val(&self.partitions[..])
            + size_of_val(&self.produced[..])
            + size_of_val(&self.followers[..])
            + size_of_val(&self.markers[..])
            + size_of_val(&self.commits[..])
            + size_of_val(&self.fetches[..])
            + size_of_val(&self.asked[..])
            + size_of_val(&self.foreign_ids[..])
            + size_of_val(&self.forgotten[..])
            + self.keys.holds()
            + self.offset_fetch.as_ref().map_or(0, bytes::Bytes::len)
    }

    /// Whether one of its markers must not be sent, be it for partitions or not.
    pub(crate) fn has_stale_marker(&self) -> bool {
        self.markers.iter().any(|marker| marker.stale)
    }

    /// The topics in order, each with the range of its partitions.
    pub fn by_topic(&self) -> impl Iterator<Item = (&TopicRef, Range<usize>)> {
        let mut next = 0;
        self.topics.iter().enumerate().map(move |(number, topic)| {
            let from = next;
            while self.partitions.get(next).is_some_and(|p| p.topic == number) {
                next += 1;
            }
            (topic, from..next)
        })
    }
}

/// What a Fetch asks besides partitions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FetchTerms {
    /// Fetch session; 0: none yet, or no session at all.
    pub session_id: i32,
    /// Above 0: a change to the session. 0 and −1 ask for everything anew, and may name a former session to be ended.
    pub session_epoch: i32,
    /// Where the session id stands in the body.
    pub session_at: usize,
    /// How long the broker may wait, in milliseconds.
    pub max_wait_ms: i32,
    /// How many bytes end the wait.
    pub min_bytes: i32,
}

impl FetchTerms {
    /// Whether the request means something only to the broker that keeps its session.
    pub fn in_session(&self) -> bool {
        self.session_id != 0 && self.session_epoch > 0
    }
}

//! Facts that one instance of a fleet has learned from its clients, and that the others need.
//!
//! Tables note their changes here, without waiting for anything. The control plane sends them through etcd in batches, and applies
//! those of other instances. To share something new, add a [`Fact`]. Instances skip facts that they do not know.

use crate::{TopicPartition, limits::FLEET_JOURNAL, traffic::sharing::Update};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// What a fact takes beside its names, in memory and as JSON.
const FACT_BYTES: usize = 128;

/// Something that happened on a chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    /// A group has committed this offset, or a higher one.
    Committed(GroupPartition, Commit),
    /// A group has committed this offset, which may be lower than the one before.
    Rewound(GroupPartition, Commit),
    /// A group begins to read on this cluster without a commit. This switch point is kept for it. With one log the name is that of the log,
    /// and this is the number at which it begins.
    Began(GroupPartition, Arc<str>, i64),
    /// One log: this client id has found no commit of a group, and will ask where the log begins or ends.
    NoCommit(GroupPartition, Box<str>),
    /// One log: a group that reads a topic without any commit still sends heartbeats.
    Running(Box<str>),
    /// The offset of a group was deleted.
    OffsetDeleted(GroupPartition),
    /// A group was deleted.
    GroupDeleted(Box<str>),
    /// The offsets of a group are reset while it runs.
    Reset(Box<str>),
    /// A member has joined in this generation; by a heartbeat of this API, or else by JoinGroup.
    Joined(GroupMember, u64, Option<i16>),
    /// A member is joining in this generation, and still has partitions of another cluster. `Joined` follows when it has given them up.
    Joining(GroupMember, u64),
    /// A join, repeated for an instance that has missed it. The member may be stale by now.
    JoinedEarlier(GroupMember, u64, Option<i16>),
    /// The member of such a repeated join has positions from before a reset.
    BeforeReset(GroupMember, u64),
    /// One log: a member took part in this rebalance (generations of the switch and of the group). The cluster of a later term may have given
    /// it another id.
    Owns(GroupMember, (u64, i32), Option<(u64, Box<str>)>),
    /// One log: the offsets of this group were set or deleted by somebody who is no member. Its members do not keep their partitions.
    Disowned(Box<str>),
    /// One log: a cluster's group has a placeholder with this member id and generation, or (`None`) has it no more.
    Placeholder(Arc<str>, Box<str>, Option<(String, i32)>),
    /// A member has left.
    Left(GroupMember),
    /// A migration waits until this batch is resent.
    Failed(SentBatch),
    /// Its producer has gone on so far that no cluster would recognise it.
    Superseded(SentBatch),
    /// The commit of this producer's transaction was in flight at a fence.
    InDoubt(i64),
    /// This transaction was open at a fence, and the leader may not know it.
    Open {
        /// Its `transactional.id`.
        name: Arc<str>,
        /// As it stands in producer ids.
        term: i64,
        /// Its producer id and epoch on the cluster of that term.
        producer: (i64, i16),
        /// The time until it times out.
        left_ms: u64,
        /// Its commit was in flight.
        is_committing: bool,
    },
    /// One log: a reader has left this offset behind, because its cluster is left out.
    Passed(ClusterPartition, i64),
    /// One log: clients get no record with these offsets. That holds for the logs of this version.
    Tail(ClusterPartition, Range<i64>, u64),
    /// One log: the position of a group whose coordinator is on this cluster.
    Reported(Arc<str>, GroupPartition, MemberPosition),
    /// One log: a group could not get its offsets on this standby.
    GroupBlocked(Arc<str>),
    /// One log: this cluster has another topic of this name than the spans refer to, or a new or larger one.
    TopicReplaced(Arc<str>, Arc<str>),
    /// Replication: a client has deleted this of a topic.
    Deleted(Arc<str>, Deletion),
    /// Replication: a client has deleted a whole topic.
    TopicDeleted(Arc<str>, DeletedTopic),
    /// Replication: the stored state lacks that deletion. It is repeated, so it counts only for that incarnation.
    DeletionPending(Arc<str>, DeletedTopic),
    /// Replication: the active cluster has a new or larger topic, with so many partitions.
    TopicGrown(u16, Arc<str>, usize),
    /// Replication: the copy of a partition on a standby has stopped for this reason, or (`None`) needs the leader. It is sent only
    /// while [reports](super::CopyReport) do not reach all instances.
    CopyWaits(ClusterPartition, Option<Box<str>>),
    /// Replication: the active cluster has cut a log before the open span that begins at this number, after this leader epoch.
    Cut(ClusterPartition, i64, i32),
    /// Replication: this standby has the commits from so many seconds ago.
    CommitsCopied(u16, u64),
    /// Replication: a standby has missed a deletion or a reset of offsets.
    Missed(Correction),
    /// Synchronous replication: in this term answers are not to wait for this standby, for this reason.
    Overdue(u32, u16, Box<str>),
    /// The same for the answers about one topic.
    TopicOverdue(u32, u16, Arc<str>, Box<str>),
    /// Synchronous replication: in this term answers have waited too long for this standby, perhaps only those about one topic. The leader
    /// [looks for the cause](super::Inquiry).
    Waited(u32, u16, Option<Arc<str>>, Box<str>),
    /// Synchronous replication, at a failover: the last batches of a producer that may have reached a standby.
    Copied(BatchSource, Vec<CopiedBatch>),
    /// Synchronous replication: the producer with this id on the cluster of this term is a client of Pointsman.
    Client(u32, i64),
    /// Synchronous replication: a part of a [`Message::Letter`](super::channel::Message::Letter) between instances that are no peers now.
    Letter {
        /// The sender.
        from: Arc<str>,
        /// The receiver.
        to: Arc<str>,
        /// The index of the part, and the number of parts.
        place: (usize, usize),
        /// Its text.
        part: Box<str>,
    },
    /// On a home chain: a change of the limits or circuit breakers of its virtual cluster.
    Traffic(Box<Update>),
    /// On any chain: the id of a usage query for all instances, its parameters, and the Unix time that they refer to.
    UsageAsked(Arc<str>, Box<str>, u64),
    /// The id of that query, an instance, the index and number of the parts of its answer, and one part.
    UsageAnswered(Arc<str>, Arc<str>, (usize, usize), Box<str>),
    /// On any chain: all other instances are to reload their files. It is repeated until they have answered, and carried out once.
    ReloadOrdered {
        /// A random number.
        id: u64,
        /// Who has given the command, for the audit log.
        caller: Option<Arc<str>>,
    },
    /// The answer of one instance.
    Reloaded {
        /// That of the order.
        id: u64,
        /// Its name.
        instance: Arc<str>,
        /// Whether its file is in force.
        applied: bool,
        /// Its changes, or why nothing was applied.
        details: Vec<String>,
    },
}

/// What was deleted of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Deletion {
    /// Its first records.
    Records,
    /// All of it.
    Topic,
}

/// A deletion or a reset of a group's offsets that a standby has missed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correction {
    /// The standby's number in the logs of its chain.
    pub standby: u16,
    /// The group.
    pub group: Arc<str>,
    /// The generation in which the active cluster had taken over.
    pub generation: u64,
    /// Topic and partition; `None`: the group was deleted.
    pub partition: Option<TopicPartition>,
    /// Where the group has gone back to; `None`: the offset was deleted.
    pub number: Option<i64>,
}

/// Which topic of its name a client has deleted. Clusters have their numbers in the logs of the chain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DeletedTopic {
    /// Its [incarnation](crate::log::Topics::incarnation).
    pub incarnation: u64,
    /// The cluster that was active.
    pub cluster: u16,
    /// The standbys that had its copy. The leader may have seen the next topic first, and dropped the places.
    pub copies: Vec<u16>,
}

/// Group, topic and partition.
pub type GroupPartition = (Box<str>, Box<str>, i32);
/// Cluster, the generation in which it became active, and offset.
pub type Commit = (Arc<str>, u64, i64);
/// A producer id as its client knows it, topic and partition; then an epoch and a first sequence.
pub type SentBatch = ((i64, Arc<str>, i32), (i16, i32));
/// Cluster, group and member id.
pub type GroupMember = (Arc<str>, Box<str>, Box<str>);

/// The number of a cluster in the logs of its chain, topic and partition.
pub type ClusterPartition = (u16, Arc<str>, i32);
/// A term, a producer id on its cluster, and a partition.
pub type BatchSource = (u32, i64, TopicPartition);
/// The number of a batch's first record, with its producer epoch, its first sequence and its count of records.
pub type CopiedBatch = (i64, (i16, i32, i32));

/// What the commits of a member need, with `positions: one_log`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberPosition {
    /// The generation in which it received its position.
    pub generation: u64,
    /// The number of its coordinator's cluster.
    pub home: u16,
    /// What its group had read there.
    pub read_at_home: i64,
    /// The number at which its group began.
    pub began: i64,
    /// Its position, as clients hold it.
    pub at: Option<i64>,
}

/// The facts of one chain that are not sent yet. Each of its two parts has at most [`FLEET_JOURNAL`] bytes.
#[derive(Debug, Default)]
pub struct Journal(Mutex<Unsent>);

#[derive(Debug, Default)]
struct Unsent {
    /// To be sent as soon as possible, oldest first.
    due: VecDeque<Fact>,
    due_bytes: usize,
    /// The last commits of groups that the others know already. They are too many to send each one.
    deferred: BTreeMap<GroupPartition, Commit>,
    deferred_bytes: usize,
    /// Where the last release has stopped, so that all get their turn.
    cursor: GroupPartition,
    dropped: u64,
}

impl Journal {
    fn unsent(&self) -> MutexGuard<'_, Unsent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a fact that is sent as soon as possible.
    pub fn note(&self, fact: Fact) {
        let mut unsent = self.unsent();
        unsent.supersede(&fact);
        unsent.push(fact);
    }

    /// Notes a commit that is sent after the next [`release`](Self::release).
    pub fn defer(&self, key: GroupPartition, commit: Commit) {
        let mut unsent = self.unsent();
        if let Some(known) = unsent.deferred.get_mut(&key) {
            *known = commit;
        } else if unsent.deferred_bytes + key_bytes(&key) <= FLEET_JOURNAL {
            unsent.deferred_bytes += key_bytes(&key);
            unsent.deferred.insert(key, commit);
        } else {
            unsent.dropped += 1;
        }
    }

    /// Whether a commit of this partition is deferred.
    pub fn defers(&self, key: &GroupPartition) -> bool {
        self.unsent().deferred.contains_key(key)
    }

    /// Forgets deferred commits that would undo this fact of another instance.
    pub fn supersede(&self, fact: &Fact) {
        self.unsent().supersede(fact);
    }

    /// Makes at most so many deferred commits due.
    pub fn release(&self, most: usize) {
        let unsent = &mut *self.unsent();
        for _ in 0..most {
            let next = unsent.deferred.range(&unsent.cursor..).chain(&unsent.deferred).next();
            let Some((key, commit)) = next.map(|(key, commit)| (key.clone(), commit.clone())) else { return };
            if unsent.due_bytes + key_bytes(&key) > FLEET_JOURNAL {
                return;
            }
            unsent.remove(&key);
            unsent.cursor = key.clone();
            unsent.push(Fact::Committed(key, commit));
        }
    }

    /// Takes due facts out until their bytes have used `room` up.
    pub fn take(&self, room: &mut usize) -> Vec<Fact> {
        let (mut unsent, mut facts) = (self.unsent(), Vec::new());
        while *room > 0
            && let Some(fact) = unsent.due.pop_front()
        {
            unsent.due_bytes -= fact.bytes();
            *room = room.saturating_sub(fact.bytes());
            facts.push(fact);
        }
        facts
    }

    /// Whether facts wait to be sent.
    pub fn has_due(&self) -> bool {
        !self.unsent().due.is_empty()
    }

    /// Number of facts for which there was no room.
    pub fn dropped(&self) -> u64 {
        self.unsent().dropped
    }
}

impl Unsent {
    fn push(&mut self, fact: Fact) {
        self.due_bytes += fact.bytes();
        self.due.push_back(fact);
        while self.due_bytes > FLEET_JOURNAL
            && let Some(oldest) = self.due.pop_front()
        {
            self.due_bytes -= oldest.bytes();
            self.dropped += 1;
        }
    }

    fn remove(&mut self, key: &GroupPartition) {
        if self.deferred.remove(key).is_some() {
            self.deferred_bytes -= key_bytes(key);
        }
    }

    fn supersede(&mut self, fact: &Fact) {
        match fact {
            Fact::Rewound(key, _) | Fact::OffsetDeleted(key) => self.remove(key),
            Fact::GroupDeleted(group) => {
                let from = self.deferred.range((group.clone(), Box::default(), i32::MIN)..);
                let keys: Vec<_> =
                    from.map(|(key, _)| key).take_while(|key| key.0 == *group).cloned().collect();
                keys.iter().for_each(|key| self.remove(key));
            }
            _ => {}
        }
    }
}

impl Correction {
    pub(crate) fn bytes(&self) -> usize {
        FACT_BYTES + self.group.len() + self.partition.as_ref().map_or(0, |(topic, _)| topic.len())
    }
}

impl Fact {
    /// Whether it says that a member is in its group.
    pub fn adds_member(&self) -> bool {
        matches!(self, Self::Joined(..) | Self::Joining(..) | Self::JoinedEarlier(..) | Self::Owns(..))
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Committed(key, _)
            | Self::Rewound(key, _)
            | Self::Began(key, ..)
            | Self::OffsetDeleted(key) => key_bytes(key),
            Self::GroupDeleted(group) | Self::Running(group) | Self::Reset(group) | Self::Disowned(group) => {
                FACT_BYTES + group.len()
            }
            Self::Joined((_, group, id), ..)
            | Self::Joining((_, group, id), _)
            | Self::JoinedEarlier((_, group, id), ..)
            | Self::BeforeReset((_, group, id), _)
            | Self::Left((_, group, id)) => FACT_BYTES + group.len() + id.len(),
            Self::Owns((_, group, id), _, successor) => {
                FACT_BYTES + group.len() + id.len() + successor.as_ref().map_or(0, |(_, id)| id.len())
            }
            Self::Placeholder(_, group, named) => {
                FACT_BYTES + group.len() + named.as_ref().map_or(0, |(id, _)| id.len())
            }
            Self::NoCommit(key, client) => key_bytes(key) + client.len(),
            Self::InDoubt(_) | Self::Client(..) | Self::CommitsCopied(..) => FACT_BYTES,
            Self::CopyWaits((_, topic, _), why) => {
                FACT_BYTES + topic.len() + why.as_deref().map_or(0, str::len)
            }
            Self::Cut((_, topic, _), ..) => FACT_BYTES + topic.len(),
            Self::Missed(correction) => correction.bytes(),
            Self::Overdue(.., why) => FACT_BYTES + why.len(),
            Self::TopicOverdue(.., topic, why) => FACT_BYTES + topic.len() + why.len(),
            Self::Waited(.., topic, why) => FACT_BYTES + topic.as_deref().map_or(0, str::len) + why.len(),
            Self::Copied((.., (topic, _)), batches) => FACT_BYTES + topic.len() + size_of_val(&batches[..]),
            Self::TopicReplaced(cluster, topic) => FACT_BYTES + cluster.len() + topic.len(),
            Self::Passed((_, name, _), _)
            | Self::Tail((_, name, _), ..)
            | Self::Failed(((_, name, _), _))
            | Self::Superseded(((_, name, _), _))
            | Self::GroupBlocked(name)
            | Self::Open { name, .. }
            | Self::TopicDeleted(name, ..)
            | Self::DeletionPending(name, ..)
            | Self::TopicGrown(_, name, _)
            | Self::Deleted(name, _) => FACT_BYTES + name.len(),
            Self::Reported(_, key, _) => FACT_BYTES + key_bytes(key),
            Self::Traffic(update) => FACT_BYTES + serde_json::to_vec(update).map_or(0, |text| text.len()),
            Self::ReloadOrdered { caller, .. } => FACT_BYTES + caller.as_deref().map_or(0, str::len),
            Self::Reloaded { instance, details, .. } => {
                FACT_BYTES + instance.len() + details.iter().map(String::len).sum::<usize>()
            }
            Self::UsageAsked(_, text, _)
            | Self::UsageAnswered(.., text)
            | Self::Letter { part: text, .. } => FACT_BYTES + text.len(),
        }
    }
}

fn key_bytes((group, topic, _): &GroupPartition) -> usize {
    FACT_BYTES + group.len() + topic.len()
}

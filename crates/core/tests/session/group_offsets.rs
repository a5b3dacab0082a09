//! A group over switches with one log per partition. Both clusters keep what it commits; it sees numbers only.

use crate::{
    bodies::good,
    harness::{BASE, Rig, Sent},
    one_log::{FETCH, ONE, PRIMARY, SECONDARY, SPANS, cluster_of, fetch_at, one_log},
    transactions::{END_TXN, TXN_OFFSET_COMMIT},
};
use bytes::Bytes;
use pointsman_core::{
    cluster::topology::CoordinatorKind::Group,
    limits::REJOIN_DELAY,
    log::{ClusterId, Clusters},
    snapshot::OneLog,
};
use pointsman_wire::{
    batch::{ATTRIBUTES_AT, CONTROL, PRODUCER_ID_AT, TRANSACTIONAL},
    sample::record_batch,
    value::{Struct, Value},
};
use std::{collections::BTreeMap, sync::Arc};

pub(crate) const OFFSET_COMMIT: i16 = 8;
pub(crate) const OFFSET_FETCH: i16 = 9;
const JOIN_GROUP: i16 = 11;
const HEARTBEAT: i16 = 12;
pub(crate) const LEAVE_GROUP: i16 = 13;
const SYNC_GROUP: i16 = 14;
const DESCRIBE_GROUPS: i16 = 15;
const DELETE_GROUPS: i16 = 42;
pub(crate) const CONSUMER_GROUP_HEARTBEAT: i16 = 68;
const OFFSET_DELETE: i16 = 47;
pub(crate) const NOT_COORDINATOR: i16 = 16;
pub(crate) const UNKNOWN_MEMBER_ID: i16 = 25;
pub(crate) const REBALANCE_IN_PROGRESS: i16 = 27;
const NON_EMPTY_GROUP: i16 = 68;
const GROUP_ID_NOT_FOUND: i16 = 69;
/// The first position on a siding.
pub(crate) const SIDING: i64 = 1 << 52;

/// The group `g` on one cluster.
#[derive(Debug, Default)]
pub(crate) struct Kept {
    /// The id of `orders`.
    topic_id: u128,
    pub(crate) members: Vec<String>,
    /// The client id of all members.
    pub(crate) client: &'static str,
    /// How many have joined.
    joined: usize,
    /// By partition of `orders`: offset and metadata.
    pub(crate) commits: BTreeMap<i32, (i64, String)>,
    /// The offsets and metadata in an open transaction, by partition.
    pending: BTreeMap<i32, (i64, String)>,
}

impl Kept {
    pub(crate) fn answer(&mut self, sent: &Sent) -> Struct {
        let (body, id) = (&sent.body, sent.body.str("MemberId"));
        let knows = |id: &str| self.members.iter().any(|member| member == id);
        let unknown = Struct::new().with("ErrorCode", UNKNOWN_MEMBER_ID);
        match sent.key {
            JOIN_GROUP if id.is_empty() => {
                self.joined += 1;
                let id = format!("{}-{}", sent.node, self.joined);
                self.members.push(id.clone());
                Struct::new().with("MemberId", id).with("GenerationId", 1)
            }
            LEAVE_GROUP => {
                let gone: Vec<&str> = body.structs("Members").map(|m| m.str("MemberId")).collect();
                self.members.retain(|member| !gone.contains(&&**member));
                Struct::new()
            }
            CONSUMER_GROUP_HEARTBEAT => self.heartbeat(id, body.i32("MemberEpoch")),
            OFFSET_COMMIT | TXN_OFFSET_COMMIT => self.commit(body, sent.key == TXN_OFFSET_COMMIT),
            END_TXN => {
                let pending = std::mem::take(&mut self.pending);
                self.commits.extend(pending.into_iter().filter(|_| body.bool("Committed")));
                Struct::new()
            }
            OFFSET_FETCH => self.fetch(body),
            DESCRIBE_GROUPS => self.describe(),
            DELETE_GROUPS => {
                let result = Struct::new().with("GroupId", "g").with("ErrorCode", self.delete(None));
                Struct::new().with("Results", vec![result])
            }
            OFFSET_DELETE => {
                let topic = body.structs("Topics").next().expect("one");
                let index = topic.structs("Partitions").next().expect("one").i32("PartitionIndex");
                let code = self.delete(Some(index));
                let partition = Struct::new().with("PartitionIndex", index);
                let topic = Struct::new().with("Name", "orders").with("Partitions", vec![partition]);
                Struct::new().with("ErrorCode", code).with("Topics", vec![topic])
            }
            _ if !knows(id) => unknown,
            _ => Struct::new(),
        }
    }

    /// Who joins is assigned partition 0.
    fn heartbeat(&mut self, id: &str, epoch: i32) -> Struct {
        match epoch {
            0 => self.members.push(id.to_owned()),
            ..0 => self.members.retain(|member| member != id),
            _ if !self.members.iter().any(|member| member == id) => {
                return Struct::new().with("ErrorCode", UNKNOWN_MEMBER_ID);
            }
            _ => {}
        }
        let known = Struct::new().with("MemberId", id).with("MemberEpoch", epoch.clamp(-1, 1));
        let known = known.with("HeartbeatIntervalMs", 5_000);
        let partitions = Struct::new()
            .with("TopicId", self.topic_id.to_be_bytes())
            .with("Partitions", vec![Value::from(0)]);
        let assignment = Struct::new().with("TopicPartitions", vec![partitions]);
        if epoch == 0 { known.with("Assignment", assignment) } else { known }
    }

    /// Forgets the group, or its offset of a partition.
    fn delete(&mut self, partition: Option<i32>) -> i16 {
        if !self.members.is_empty() {
            return NON_EMPTY_GROUP;
        }
        if self.commits.is_empty() {
            return GROUP_ID_NOT_FOUND;
        }
        self.commits.retain(|index, _| partition.is_some_and(|partition| partition != *index));
        0
    }

    fn commit(&mut self, body: &Struct, in_transaction: bool) -> Struct {
        let id = body.str("MemberId");
        let known = match id {
            "" => in_transaction || self.members.is_empty(),
            _ => self.members.iter().any(|member| member == id),
        };
        let commits = if in_transaction { &mut self.pending } else { &mut self.commits };
        let topics = body.structs("Topics").map(|topic| {
            let partitions = topic.structs("Partitions").map(|partition| {
                let index = partition.i32("PartitionIndex");
                if known && topic.str("Name") == "orders" {
                    let metadata = partition.str("CommittedMetadata").to_owned();
                    commits.insert(index, (partition.int("CommittedOffset"), metadata));
                }
                let code = if known { 0 } else { UNKNOWN_MEMBER_ID };
                Struct::new().with("PartitionIndex", index).with("ErrorCode", code)
            });
            Struct::new().with("Name", topic.str("Name")).with("Partitions", partitions.collect::<Vec<_>>())
        });
        Struct::new().with("Topics", topics.collect::<Vec<_>>())
    }

    fn fetch(&self, body: &Struct) -> Struct {
        let groups = body.structs("Groups").map(|group| {
            let all = || self.commits.keys().copied().collect();
            let asked = group.structs("Topics").next().map_or_else(all, |topic| {
                let indexes = topic.array("PartitionIndexes").iter().filter_map(Value::as_int);
                indexes.map(|index| i32::try_from(index).expect("small")).collect::<Vec<_>>()
            });
            let partitions = asked.into_iter().map(|index| {
                let (offset, metadata) = self.commits.get(&index).cloned().unwrap_or((-1, String::new()));
                let partition = Struct::new().with("PartitionIndex", index).with("CommittedOffset", offset);
                partition.with("CommittedLeaderEpoch", -1).with("Metadata", metadata)
            });
            let topic =
                Struct::new().with("Name", "orders").with("Partitions", partitions.collect::<Vec<_>>());
            Struct::new().with("GroupId", "g").with("Topics", vec![topic])
        });
        Struct::new().with("Groups", groups.collect::<Vec<_>>())
    }
}

/// A client of the group and both clusters.
pub(crate) struct World {
    pub(crate) rig: Rig,
    pub(crate) kept: [Kept; 2],
    /// The present member; empty: none.
    pub(crate) member: String,
    /// The clusters that were asked since the last look, with the api.
    went: Vec<(ClusterId, i16)>,
}

impl World {
    /// The group has no member.
    pub(crate) fn empty() -> Self {
        let mut rig = Rig::new();
        rig.introduce("apache-kafka-java");
        rig.primary.topology.set_coordinator(Group, "g", Some(2));
        rig.secondary.topology.set_coordinator(Group, "g", Some(1));
        let kept = [0xa1, 0xb1].map(|topic_id| Kept { topic_id, ..Kept::default() });
        Self { rig, kept, member: String::new(), went: Vec::new() }
    }

    /// The group has a member on the primary, which has committed 120.
    pub(crate) fn new() -> Self {
        let mut world = Self::empty();
        world.join();
        assert_eq!(world.commit(120), 0);
        world
    }

    /// The brokers answer until there is an answer for the client.
    pub(crate) fn ask(&mut self, key: i16, version: i16, body: &Struct) -> Struct {
        self.rig.ask(key, version, body);
        self.complete(key)
    }

    /// The same for a request that the client has sent.
    pub(crate) fn complete(&mut self, key: i16) -> Struct {
        loop {
            let sent = self.rig.sent();
            if sent.is_empty() {
                if matches!(key, HEARTBEAT | JOIN_GROUP) && self.rig.session.deadline().is_some() {
                    self.rig.wait(REJOIN_DELAY);
                }
                return self.rig.reply();
            }
            for sent in sent {
                let is_first =
                    self.rig.session.address(sent.to).is_some_and(|at| at.host.starts_with("primary"));
                let cluster = if is_first { PRIMARY } else { SECONDARY };
                self.went.push((cluster, sent.key));
                let answer = self.kept[usize::from(cluster.0)].answer(&sent);
                self.rig.answer(&sent, &answer);
            }
        }
    }

    fn member(&self) -> Struct {
        Struct::new().with("GroupId", "g").with("MemberId", &*self.member).with("GenerationId", 1)
    }

    pub(crate) fn join(&mut self) {
        let body = Struct::new().with("GroupId", "g").with("ProtocolType", "consumer");
        self.member = self.ask(JOIN_GROUP, 5, &body).str("MemberId").to_owned();
        assert!(!self.member.is_empty());
        assert_eq!(self.ask(SYNC_GROUP, 4, &self.member()).i16("ErrorCode"), 0);
    }

    fn leave(&mut self) {
        let member = Struct::new().with("MemberId", &*self.member);
        let body = Struct::new().with("GroupId", "g").with("Members", vec![member]);
        assert_eq!(self.ask(LEAVE_GROUP, 3, &body).i16("ErrorCode"), 0);
    }

    /// As clients do: after this heartbeat they commit, are told that they are unknown, and join.
    pub(crate) fn rejoin(&mut self, position: i64) -> i16 {
        let (heartbeat, committed) = (self.heartbeat(), self.commit(position));
        let is_lost = (heartbeat, committed) == (UNKNOWN_MEMBER_ID, UNKNOWN_MEMBER_ID);
        assert!(heartbeat == REBALANCE_IN_PROGRESS || is_lost, "heartbeat {heartbeat}, commit {committed}");
        self.join_again();
        committed
    }

    /// First with its id, which the cluster does not know.
    pub(crate) fn join_again(&mut self) {
        let again = Struct::new().with("GroupId", "g").with("MemberId", &*self.member);
        let again = again.with("ProtocolType", "consumer");
        assert_eq!(self.ask(JOIN_GROUP, 5, &again).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
        self.join();
    }

    pub(crate) fn heartbeat(&mut self) -> i16 {
        self.ask(HEARTBEAT, 3, &self.member()).i16("ErrorCode")
    }

    /// Sends a commit, and does not wait for its answer.
    pub(crate) fn send_commit(&mut self, offset: i64) {
        let partition = Struct::new().with("PartitionIndex", 0).with("CommittedOffset", offset);
        let partition = partition.with("CommittedLeaderEpoch", -1).with("CommittedMetadata", "mine");
        let topic = Struct::new().with("Name", "orders").with("Partitions", vec![partition]);
        let body = Struct::new().with("GroupId", "g").with("MemberId", &*self.member);
        let epoch = if self.member.is_empty() { -1 } else { 1 };
        let body = body.with("GenerationIdOrMemberEpoch", epoch).with("Topics", vec![topic]);
        self.rig.ask(OFFSET_COMMIT, 8, &body);
    }

    pub(crate) fn commit(&mut self, offset: i64) -> i16 {
        self.send_commit(offset);
        commit_code(&self.complete(OFFSET_COMMIT))
    }

    /// What OffsetFetch says of partition 0, if it is named, or of all.
    fn fetch(&mut self, named: bool) -> (i64, String) {
        let topic = Struct::new().with("Name", "orders").with("PartitionIndexes", vec![Value::from(0)]);
        let topics = if named { Value::from(vec![topic]) } else { Value::Null };
        let group = Struct::new().with("GroupId", "g").with("Topics", topics);
        let reply = self.ask(OFFSET_FETCH, 8, &Struct::new().with("Groups", vec![group]));
        let group = reply.structs("Groups").next().expect("one group");
        assert_eq!(group.i16("ErrorCode"), 0);
        let partition = group.structs("Topics").flat_map(|t| t.structs("Partitions")).next().expect("one");
        (partition.int("CommittedOffset"), partition.str("Metadata").to_owned())
    }

    pub(crate) fn position(&mut self) -> i64 {
        self.fetch(true).0
    }

    pub(crate) fn went(&mut self) -> Vec<(ClusterId, i16)> {
        std::mem::take(&mut self.went)
    }

    /// Producers go to the secondary.
    pub(crate) fn switch(&mut self, spans: &str, change: impl FnOnce(&mut OneLog)) {
        let mut logs = one_log(&self.rig, spans);
        change(&mut logs);
        self.rig.one_log = Some(Arc::new(logs));
        self.rig.switch();
    }

    /// Producers go back to the primary, which is taken in again.
    pub(crate) fn switch_back(&mut self, spans: &str) {
        let mut clusters = Clusters::new(PRIMARY, [SECONDARY]);
        clusters.take_in(PRIMARY, 3);
        self.switch_to_primary(spans, clusters);
    }

    /// Producers go back to the primary, which was there all the time.
    pub(crate) fn switch_home(&mut self, spans: &str) {
        self.switch_to_primary(spans, Clusters::new(PRIMARY, [PRIMARY, SECONDARY]));
    }

    fn switch_to_primary(&mut self, spans: &str, clusters: Clusters) {
        let mut logs = one_log(&self.rig, spans);
        logs.clusters = clusters;
        logs.terms[0].1.since = 3;
        logs.terms[0].1.epoch_base = 2 * BASE;
        self.rig.one_log = Some(Arc::new(logs));
        self.rig.switch_back();
    }

    pub(crate) fn offset(&self, cluster: ClusterId) -> Option<i64> {
        self.kept[usize::from(cluster.0)].commits.get(&0).map(|(offset, _)| *offset)
    }
}

pub(crate) fn commit_code(reply: &Struct) -> i16 {
    reply.structs("Topics").flat_map(|t| t.structs("Partitions")).next().expect("one").i16("ErrorCode")
}

#[test]
fn a_member_goes_on_over_a_planned_switch_where_it_was() {
    let mut world = World::new();
    world.went();
    // Before the first switch one broker is asked.
    assert_eq!((world.position(), world.went()), (120, vec![(PRIMARY, OFFSET_FETCH)]));
    world.switch(SPANS, |_| {});

    // When it is asked to join again, it commits what it has read since, on the cluster that knows it.
    assert_eq!(world.rejoin(150), 0);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(150), Some(70)));
    // Then it goes on there, and nobody sees how its position is kept.
    assert_eq!(world.fetch(true), (150, "mine".to_owned()));
    assert_eq!(world.fetch(false), (150, "mine".to_owned()));

    // It reads the old log to the end, and on in the new one.
    world.went();
    assert_eq!(world.commit(180), 0);
    let first = [(SECONDARY, OFFSET_COMMIT), (PRIMARY, LEAVE_GROUP), (PRIMARY, OFFSET_COMMIT)];
    assert_eq!(world.went(), first, "its former self leaves, or nobody else could commit there");
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(180), Some(70)));
    assert_eq!(world.commit(211), 0);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(200), Some(80)));
    world.went();
    assert_eq!(world.commit(221), 0);
    assert_eq!(world.went(), [(SECONDARY, OFFSET_COMMIT)], "the old cluster has its last entry");
    assert_eq!(world.position(), 221);

    // When producers go back, nothing is left out either.
    world.switch_home("0:0:0:200;201:1:70:130;262:0:200:");
    assert_eq!(world.rejoin(231), 0);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(200), Some(100)));
    assert_eq!(world.position(), 231);
    assert_eq!(world.commit(251), 0);
    assert_eq!(world.commit(270), 0);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(208), Some(130)));
    assert_eq!((world.position(), world.heartbeat()), (270, 0));
}

#[test]
fn a_group_reads_on_after_a_failover_and_gets_the_rest_when_the_cluster_is_back() {
    let mut world = World::new();
    // When the primary is down, 195 of its records are known.
    world.switch("0:0:0:195;2000000:1:0:", |logs| logs.clusters.leave_out(PRIMARY));
    world.secondary_ends(50);
    assert_eq!(world.rejoin(150), UNKNOWN_MEMBER_ID, "nobody can take it");
    world.went();
    assert_eq!(world.position(), 2_000_000, "it is known, although no cluster that is up has a commit");
    assert_eq!(world.went(), [(SECONDARY, OFFSET_FETCH)]);
    assert_eq!(world.commit(2_000_030), 0);

    // When the primary is back with 200 records, it gets what it had not committed there, and nothing twice.
    world.switch_back("0:0:0:200;2000000:1:0:50;2000051:0:200:");
    assert_eq!(world.rejoin(2_000_040), 0);
    assert_eq!(world.position(), SIDING + 120);
    assert_eq!(world.commit(SIDING + 160), 0);
    assert_eq!(world.heartbeat(), 0);
    assert_eq!(world.commit(SIDING + 200), 0);
    // At the end of the siding it joins again, and is told the next place.
    assert_eq!(world.rejoin(SIDING + 200), 0);
    assert_eq!(world.position(), 2_000_040);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(200), Some(40)));
}

/// The group has committed this on the primary, read on on the secondary after a failover, and comes back to what is left on the primary.
pub(crate) fn after_an_outage(committed: i64) -> World {
    let mut world = World::new();
    assert_eq!(world.commit(committed), 0);
    world.switch("0:0:0:200;2000000:1:0:", |logs| logs.clusters.leave_out(PRIMARY));
    world.secondary_ends(50);
    world.rejoin(200);
    assert_eq!((world.position(), world.commit(2_000_040)), (2_000_000, 0));
    world.switch_back("0:0:0:200;2000000:1:0:50;2000051:0:200:");
    assert_eq!(world.rejoin(2_000_040), 0);
    assert_eq!(world.position(), SIDING + committed);
    world
}

/// A batch of one record of a transaction. `control`: it is the mark at its end.
pub(crate) fn of_transaction(offset: i64, control: bool) -> Vec<u8> {
    let mut batch = record_batch(offset, 3).to_vec();
    let attributes = TRANSACTIONAL | if control { CONTROL } else { 0 };
    batch[ATTRIBUTES_AT..][..2].copy_from_slice(&attributes.to_be_bytes());
    batch[PRODUCER_ID_AT..][..8].copy_from_slice(&7_i64.to_be_bytes());
    batch
}

#[test]
fn a_siding_ends_where_only_the_end_of_a_transaction_is_left() {
    // Clients commit the offset after the last record.
    let mut world = after_an_outage(199);
    world.read(199, &of_transaction(199, true), &[]);
    assert_eq!(world.rejoin(SIDING + 199), 0);
    assert_eq!((world.position(), world.heartbeat()), (2_000_040, 0));
}

#[test]
fn a_siding_ends_where_only_an_aborted_transaction_is_left() {
    let mut world = after_an_outage(150);
    let batches = [of_transaction(197, false), of_transaction(198, false), of_transaction(199, true)];
    // Somebody who reads all of it still has to commit.
    world.read(150, &batches.concat(), &[]);
    assert_eq!((world.heartbeat(), world.commit(SIDING + 197)), (0, 0));
    assert_eq!(world.heartbeat(), 0);
    world.read(197, &batches.concat(), &[(7, 197)]);
    assert_eq!(world.rejoin(SIDING + 197), 0);
    assert_eq!((world.position(), world.heartbeat()), (2_000_040, 0));
}

#[test]
fn a_batch_that_reaches_over_the_end_of_a_siding_ends_it() {
    let mut world = after_an_outage(150);
    assert_eq!(world.commit(SIDING + 204), 0);
    assert_eq!(world.rejoin(SIDING + 204), 0);
    assert_eq!((world.position(), world.offset(PRIMARY)), (2_000_040, Some(200)));
}

#[test]
fn a_group_finds_its_new_coordinator_on_the_other_cluster() {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    world.rejoin(150);
    let topic = Struct::new().with("Name", "orders").with("PartitionIndexes", vec![Value::from(0)]);
    let group = Struct::new().with("GroupId", "g").with("Topics", vec![topic]);
    world.rig.ask(OFFSET_FETCH, 8, &Struct::new().with("Groups", vec![group]));
    for sent in world.rig.sent() {
        if cluster_of(&world.rig, &sent) == PRIMARY {
            world.rig.fail_at(sent.to, 0);
        } else {
            let answer = world.kept[1].answer(&sent);
            world.rig.answer(&sent, &answer);
        }
    }
    let reply = world.rig.reply();
    assert_eq!(reply.structs("Groups").next().map(|group| group.i16("ErrorCode")), Some(NOT_COORDINATOR));
    assert_eq!(world.rig.primary.topology.coordinator(Group, "g"), None, "it is asked for again");
}

#[test]
fn a_member_whose_partition_has_another_owner_commits_no_more() {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    let old = world.member.clone();
    world.rejoin(150);
    assert_eq!(world.position(), 150);
    let new = std::mem::replace(&mut world.member, old);
    assert_eq!(world.commit(140), UNKNOWN_MEMBER_ID);
    world.member = new;
    assert_eq!((world.position(), world.heartbeat()), (150, 0));
}

#[test]
fn consumers_that_never_join_commit_on_all_clusters() {
    let mut world = World::new();
    world.kept[0].members.clear();
    world.switch(SPANS, |_| {});
    world.member.clear();
    assert_eq!(world.position(), 120);
    assert_eq!(world.commit(205), 0);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(200), Some(74)));
    assert_eq!(world.position(), 205);
    // An administrator sends it back.
    assert_eq!(world.commit(10), 0);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(10), Some(70)));
    assert_eq!(world.position(), 10);
}

#[test]
fn a_deleted_group_comes_back_from_no_cluster() {
    let delete = Struct::new().with("GroupsNames", vec![Value::from("g")]);
    let code = |world: &mut World| {
        let reply = world.ask(DELETE_GROUPS, 2, &delete);
        reply.structs("Results").next().expect("one").i16("ErrorCode")
    };
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    world.rejoin(150);
    assert_eq!(world.commit(180), 0);
    world.went();
    assert_eq!(code(&mut world), NON_EMPTY_GROUP);
    assert_eq!(world.went(), [(SECONDARY, DELETE_GROUPS)], "the other cluster does not know its members");
    assert_eq!(world.offset(PRIMARY), Some(180));

    world.leave();
    assert_eq!(code(&mut world), 0);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (None, None));
    assert_eq!(world.position(), -1);
    assert_eq!(code(&mut world), GROUP_ID_NOT_FOUND);
    // Should it come again, it is new.
    world.join();
    assert_eq!(world.position(), -1);
}

#[test]
fn a_deleted_offset_comes_back_from_no_cluster() {
    let topic = |partition| {
        let partition = Struct::new().with("PartitionIndex", partition);
        Struct::new().with("Name", "orders").with("Partitions", vec![partition])
    };
    let delete = |partition| Struct::new().with("GroupId", "g").with("Topics", vec![topic(partition)]);
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    world.rejoin(150);
    assert_eq!(world.commit(180), 0);
    assert_eq!(world.ask(OFFSET_DELETE, 0, &delete(0)).i16("ErrorCode"), NON_EMPTY_GROUP);
    world.leave();
    world.kept[1].commits.insert(1, (7, String::new()));
    let reply = world.ask(OFFSET_DELETE, 0, &delete(0));
    let reported = reply.structs("Topics").flat_map(|topic| topic.structs("Partitions")).next().expect("one");
    assert_eq!((reply.i16("ErrorCode"), reported.i16("ErrorCode")), (0, 0));
    assert_eq!(
        (world.offset(PRIMARY), world.offset(SECONDARY), world.kept[1].commits.len()),
        (None, None, 1)
    );
    assert_eq!(world.position(), -1);
}

#[test]
fn a_group_that_has_read_everything_has_no_lag() {
    let mut world = World::new();
    world.switch("0:0:0:195;2000000:1:0:", |_| {});
    world.rejoin(195);
    assert_eq!(world.fetch(false).0, 195, "the new cluster has no record yet");
    world.secondary_ends(7);
    assert_eq!(world.fetch(false).0, 2_000_000, "7 records are left, and no number between the logs counts");
}

impl World {
    /// The member fetches on its siding, and the primary answers with these batches. `aborted`: producer ids and first offsets.
    pub(crate) fn read(&mut self, offset: i64, batches: &[u8], aborted: &[(i64, i64)]) {
        self.rig.ask(FETCH, 12, &fetch_at(ONE, SIDING + offset));
        let sent = self.rig.sent_one();
        let aborted = aborted.iter().map(|(producer, first)| {
            Value::from(Struct::new().with("ProducerId", *producer).with("FirstOffset", *first))
        });
        let aborted: Vec<Value> = aborted.collect();
        let mut answer = good(&sent);
        for partition in answer.structs_mut("Responses").flat_map(|topic| topic.structs_mut("Partitions")) {
            partition.set("HighWatermark", 200);
            partition.set("AbortedTransactions", aborted.clone());
            partition.set("Records", Bytes::copy_from_slice(batches));
        }
        self.rig.answer(&sent, &answer);
        self.rig.reply();
    }

    /// The end of partition 0 is polled on the secondary.
    pub(crate) fn secondary_ends(&self, end: i64) {
        self.rig.secondary.ends.take_ends([(&"orders".into(), 0, end)].into_iter());
    }
}

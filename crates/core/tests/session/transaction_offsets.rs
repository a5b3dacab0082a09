//! Offsets in transactions with one log per partition: a consumer reads an old cluster while its transactions are on the new one.

use crate::{
    group_offsets::{
        LEAVE_GROUP, OFFSET_COMMIT, SIDING, UNKNOWN_MEMBER_ID, World, after_an_outage, of_transaction,
    },
    harness::MS,
    one_log::{PRIMARY, SECONDARY, SPANS, cluster_of, synchronous::protect},
    transactions::{END_TXN, TXN_OFFSET_COMMIT},
};
use pointsman_core::cluster::topology::CoordinatorKind::Transaction;
use pointsman_wire::value::Struct;
use std::sync::Arc;

impl World {
    /// After a switch, the group has joined again and committed 150, and a producer has an id of the secondary.
    fn exactly_once() -> Self {
        let mut world = Self::new();
        world.rig.primary.topology.set_coordinator(Transaction, "tx", Some(3));
        world.rig.secondary.topology.set_coordinator(Transaction, "tx", Some(3));
        world.switch(SPANS, |_| {});
        assert_eq!((world.rejoin(150), world.position()), (0, 150));
        world.went();
        world
    }

    /// A producer with an id of the cluster that is active now.
    fn producer(&self) -> Struct {
        let ids = self.rig.view.home().active.as_ref().expect("one is active").producer_ids;
        let id = ids.given(5).expect("fits");
        Struct::new().with("TransactionalId", "tx").with("ProducerId", id).with("ProducerEpoch", 3)
    }

    /// Sends the offset of partition 0 to the transaction.
    fn send_offset(&mut self, offset: i64) -> i16 {
        let partition = Struct::new().with("PartitionIndex", 0).with("CommittedOffset", offset);
        let partition = partition.with("CommittedLeaderEpoch", -1).with("CommittedMetadata", "mine");
        let topic = Struct::new().with("Name", "orders").with("Partitions", vec![partition]);
        let body = self.producer().with("GroupId", "g").with("MemberId", &*self.member);
        let reply = self.ask(
            TXN_OFFSET_COMMIT,
            3,
            &body.with("GenerationIdOrMemberEpoch", 1).with("Topics", vec![topic]),
        );
        reply.structs("Topics").flat_map(|t| t.structs("Partitions")).next().expect("one").i16("ErrorCode")
    }

    fn end(&mut self, commit: bool) -> i16 {
        self.ask(END_TXN, 3, &self.producer().with("Committed", commit)).i16("ErrorCode")
    }

    /// The primary goes down while producers are on the secondary.
    fn lose_primary(&mut self) {
        let mut one_log = self.rig.one_log.as_deref().cloned().expect("there is one");
        one_log.clusters.leave_out(PRIMARY);
        self.rig.one_log = Some(Arc::new(one_log));
        self.rig.publish();
    }
}

#[test]
fn offsets_are_written_on_all_clusters_when_their_transaction_is_committed() {
    let mut world = World::exactly_once();
    assert_eq!((world.send_offset(170), world.went()), (0, vec![(SECONDARY, TXN_OFFSET_COMMIT)]));
    assert_eq!((world.offset(PRIMARY), world.position()), (Some(150), 150), "it may yet be aborted");
    world.went();
    assert_eq!(world.end(true), 0);
    let went = [(SECONDARY, END_TXN), (PRIMARY, LEAVE_GROUP), (PRIMARY, OFFSET_COMMIT)];
    assert_eq!(world.went(), went);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(170), Some(70)));
    assert_eq!(world.position(), 170);

    // It reads the old log to the end, and on in the new one.
    assert_eq!((world.send_offset(211), world.end(true)), (0, 0));
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(200), Some(80)));
    world.went();
    assert_eq!((world.send_offset(221), world.end(true)), (0, 0));
    assert_eq!(world.went(), [(SECONDARY, TXN_OFFSET_COMMIT), (SECONDARY, END_TXN)], "nobody else needs it");
    assert_eq!(world.position(), 221);
}

#[test]
fn an_aborted_transaction_changes_nothing() {
    let mut world = World::exactly_once();
    assert_eq!((world.send_offset(190), world.end(false)), (0, 0));
    assert_eq!((world.offset(PRIMARY), world.position()), (Some(150), 150));
    // Nor does the next one, which has no offsets.
    world.went();
    assert_eq!((world.end(true), world.went()), (0, vec![(SECONDARY, END_TXN)]));
    assert_eq!((world.offset(PRIMARY), world.position()), (Some(150), 150));
}

#[test]
fn a_member_joins_again_before_it_commits_in_a_transaction() {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    world.went();
    assert_eq!((world.send_offset(150), world.went()), (UNKNOWN_MEMBER_ID, Vec::new()));
}

/// The transaction is committed: its client must not repeat it.
#[test]
fn a_commit_is_told_whatever_comes_of_the_other_clusters() {
    for ends_by_switch in [true, false] {
        let mut world = World::exactly_once();
        assert_eq!(world.send_offset(170), 0);
        let end = world.producer().with("Committed", true);
        world.rig.ask(END_TXN, 3, &end);
        let sent = world.rig.sent_one();
        assert_eq!(cluster_of(&world.rig, &sent), SECONDARY);
        world.rig.answer(&sent, &Struct::new());
        assert!(world.rig.replies().is_empty() && !world.rig.sent().is_empty(), "the primary is asked");
        if ends_by_switch {
            world.rig.switch_back();
        } else {
            world.rig.wait(1_000 * MS);
        }
        assert_eq!(world.rig.reply().i16("ErrorCode"), 0);
        assert!(world.rig.commits.all().is_empty(), "nothing is in doubt");
    }
}

#[test]
fn a_failover_confirms_no_commit_that_a_synchronous_standby_may_lack() {
    let outcomes = [0, 1_000].map(|fenced_ms| {
        let mut world = World::exactly_once();
        assert_eq!(world.send_offset(170), 0);
        let unprotected = world.rig.one_log.clone();
        protect(&mut world.rig);
        world.rig.ask(END_TXN, 3, &world.producer().with("Committed", true));
        let sent = world.rig.sent_one();
        world.rig.answer(&sent, &Struct::new());
        let holds_planned_switch = !world.rig.session.is_settled();

        world.rig.fence();
        world.rig.wait(fenced_ms * MS);
        world.rig.one_log = unprotected;
        world.rig.switch_back();

        let is_refused = world.rig.reply().i16("ErrorCode") != 0;
        let is_in_doubt = !world.rig.commits.all().is_empty();
        [holds_planned_switch, is_refused, is_in_doubt]
    });
    assert_eq!(outcomes, [[true; 3]; 2]);
}

/// The group gets them again when the cluster is back.
#[test]
fn output_of_records_whose_cluster_has_gone_is_not_committed() {
    let mut world = World::exactly_once();
    world.lose_primary();
    assert_eq!(world.send_offset(170), UNKNOWN_MEMBER_ID);
    assert_eq!(world.end(false), 0);
    // The next transaction has records of the secondary only.
    assert_eq!((world.send_offset(211), world.end(true)), (0, 0));
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(150), Some(80)));
}

#[test]
fn at_the_end_of_a_siding_a_member_joins_again_after_the_commit() {
    let mut world = World::new();
    world.switch("0:0:0:195;2000000:1:0:", |logs| logs.clusters.leave_out(PRIMARY));
    world.secondary_ends(50);
    world.rejoin(150);
    assert_eq!(world.position(), 2_000_000);
    assert_eq!(world.commit(2_000_030), 0);
    world.switch_back("0:0:0:200;2000000:1:0:50;2000051:0:200:");
    assert_eq!((world.rejoin(2_000_040), world.position()), (0, SIDING + 120));
    world.rig.primary.topology.set_coordinator(Transaction, "tx", Some(3));
    assert_eq!(world.send_offset(SIDING + 200), 0);
    assert_eq!(world.heartbeat(), 0, "it may yet be aborted");
    assert_eq!(world.end(true), 0);
    assert_eq!(world.rejoin(SIDING + 200), 0);
    assert_eq!(world.position(), 2_000_040);
}

#[test]
fn a_siding_ends_where_a_transaction_has_committed_the_last_record() {
    let mut world = after_an_outage(150);
    world.rig.primary.topology.set_coordinator(Transaction, "tx", Some(3));
    world.read(150, &[of_transaction(198, false), of_transaction(199, true)].concat(), &[]);
    assert_eq!((world.send_offset(SIDING + 199), world.heartbeat()), (0, 0));
    assert_eq!(world.end(true), 0);
    assert_eq!(world.rejoin(SIDING + 199), 0);
    assert_eq!((world.position(), world.heartbeat()), (2_000_040, 0));
}

//! A running group that has no commit, with one log per partition: a switch takes it back to where it began.

use crate::{
    bodies::{good, list_offsets},
    group_offsets::{CONSUMER_GROUP_HEARTBEAT, REBALANCE_IN_PROGRESS, SIDING, World},
    one_log::{ONE, PRIMARY, SECONDARY, SPANS},
};
use pointsman_core::{
    config::{Positions, Replication},
    limits::ARRIVAL,
    log::mirror::{
        Checkpoints,
        checkpoint::{Checkpoint, Offsets},
    },
};
use pointsman_wire::value::Struct;
use std::sync::Arc;
use uuid::Uuid;

const LIST_OFFSETS: i16 = 2;
/// The client id of the harness.
const OWN: &str = "client";
/// Producers were on the secondary, and are back on the primary.
const BACK: &str = "0:0:0:200;201:1:70:130;262:0:200:";

impl World {
    fn with_one_log() -> Self {
        let mut world = Self::empty();
        world.rig.positions = Positions::OneLog;
        world.rig.publish();
        world
    }

    /// The group has a member, which has found no commit and begins at this offset of the primary.
    fn begun_at(offset: i64) -> Self {
        let mut world = Self::with_one_log();
        world.join();
        assert_eq!(world.position(), -1);
        world.list(OWN, offset);
        world
    }

    /// A client asks for an offset, and the active cluster returns this one.
    fn list(&mut self, client_id: &str, offset: i64) {
        self.rig.ask_as(client_id, (LIST_OFFSETS, 5), &list_offsets(ONE));
        let sent = self.rig.sent_one();
        let mut answer = good(&sent);
        for partition in answer.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions")) {
            partition.set("Offset", offset);
        }
        self.rig.answer(&sent, &answer);
        self.rig.reply();
    }

    /// The member rejoins without a commit. Returns the position that it gets.
    fn rejoined(&mut self) -> i64 {
        match self.heartbeat() {
            0 => panic!("the member is not asked to join"),
            REBALANCE_IN_PROGRESS => self.join_again(),
            _ => self.join(),
        }
        self.position()
    }
}

#[test]
fn without_a_switch_a_group_without_a_commit_gets_no_offset() {
    let mut world = World::begun_at(150);
    assert_eq!(world.position(), -1);
}

#[test]
fn after_a_failover_it_gets_the_new_span_and_later_the_rest_of_the_lost_cluster() {
    let mut world = World::begun_at(150);
    world.switch("0:0:0:195;2000000:1:0:", |logs| logs.clusters.leave_out(PRIMARY));
    world.secondary_ends(50);
    assert_eq!(world.rejoined(), 2_000_000);
    assert_eq!(world.commit(2_000_030), 0);

    world.switch_back("0:0:0:200;2000000:1:0:50;2000051:0:200:");
    assert_eq!(world.rejoin(2_000_040), 0);
    assert_eq!(world.position(), SIDING + 150, "nothing from before it began");
}

#[test]
fn it_keeps_its_beginning_over_several_switches_and_gets_no_commit() {
    let mut world = World::begun_at(150);
    world.switch(SPANS, |_| {});
    assert_eq!(world.rejoined(), 150);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (None, None));
    world.switch_back(BACK);
    assert_eq!(world.rejoined(), 150);
}

#[test]
fn an_idle_partition_is_not_read_again() {
    let mut world = World::begun_at(200);
    world.switch(SPANS, |_| {});
    world.secondary_ends(75);
    assert_eq!(world.rejoined(), 201);
}

#[test]
fn the_lowest_offset_of_its_own_client_id_counts() {
    let mut world = World::begun_at(150);
    for (client_id, offset) in [(OWN, 20), (OWN, 180), ("monitor", 0)] {
        world.list(client_id, offset);
    }
    world.switch(SPANS, |_| {});
    assert_eq!(world.rejoined(), 20);
}

#[test]
fn in_a_topic_that_was_created_again_it_begins_at_the_start() {
    for asks_again in [false, true] {
        let mut world = World::begun_at(150);
        for real in [0xa1, 0xa9] {
            world.rig.topic_ids.to_virtual(&world.rig.primary.name, "orders", Uuid::from_u128(real));
        }
        if asks_again {
            world.list(OWN, 180);
        }
        world.switch(SPANS, |_| {});
        assert_eq!(world.rejoined(), 0);
    }
}

#[test]
fn a_member_that_has_not_begun_yet_follows_its_own_policy() {
    let mut world = World::with_one_log();
    world.join();
    assert_eq!(world.position(), -1);
    world.switch(SPANS, |_| {});
    assert_eq!(world.rejoined(), -1);
}

#[test]
fn a_group_that_begins_in_a_later_term_gets_its_beginning_only_after_the_next_switch() {
    let mut world = World::with_one_log();
    world.switch(SPANS, |_| {});
    world.join();
    assert_eq!(world.position(), -1);
    world.list(OWN, 80);
    assert_eq!(world.position(), -1, "an ordinary rebalance");
    world.switch_back(BACK);
    assert_eq!(world.rejoined(), 211);
}

#[test]
fn long_after_a_switch_it_follows_its_own_policy_again() {
    let mut world = World::begun_at(150);
    world.switch(SPANS, |_| {});
    assert_eq!(world.rejoined(), 150);
    world.rig.view.home().groups.set_time(2 * ARRIVAL);
    assert_eq!(world.position(), -1);
}

#[test]
fn a_member_that_joins_by_heartbeats_gets_its_beginning() {
    let join = |world: &mut World| {
        let body = Struct::new().with("GroupId", "g").with("MemberId", "m").with("MemberEpoch", 0);
        assert_eq!(world.ask(CONSUMER_GROUP_HEARTBEAT, 1, &body).i16("ErrorCode"), 0);
        world.position()
    };
    let mut world = World::with_one_log();
    assert_eq!(join(&mut world), -1);
    world.list(OWN, 150);
    world.switch(SPANS, |_| {});
    assert_eq!(join(&mut world), 150);
}

#[test]
fn in_a_copy_it_continues_at_the_first_record_and_ignores_the_checkpoint_of_a_former_group() {
    let mut world = World::begun_at(150);
    world.rig.replication = Replication::MirrorMaker2;
    world.secondary_ends(190);
    let (checkpoints, offsets) = (Arc::<Checkpoints>::default(), Offsets { upstream: 180, downstream: 170 });
    let checkpoint = Checkpoint { group: "g", topic: "orders", partition: 0, offsets: Some(offsets) };
    assert!(checkpoints.insert(&checkpoint, None));
    let secondary = world.rig.secondary.name.clone();
    world.switch("201:1:0:", |logs| {
        logs.clusters.leave_out(PRIMARY);
        logs.mirror.set_checkpoints([(secondary, checkpoints)].into());
    });
    assert_eq!(world.rejoined(), 201);
}

//! With one log, members validate their positions before they are asked to join again.

use crate::{
    group_offsets::{UNKNOWN_MEMBER_ID, World},
    harness::MS,
    one_log::{PRIMARY, SPANS},
};
use pointsman_core::limits::REJOIN_DELAY;
use pointsman_wire::value::Struct;

const JOIN_GROUP: i16 = 11;
const HEARTBEAT: i16 = 12;
const REBALANCE_IN_PROGRESS: i16 = 27;

/// Sends a heartbeat, and does not wait for its answer.
fn send_heartbeat(world: &mut World) {
    let body = Struct::new().with("GroupId", "g").with("MemberId", &*world.member);
    world.rig.ask(HEARTBEAT, 3, &body.with("GenerationId", 1));
}

/// A member whose heartbeat came with a planned switch.
fn waiting() -> World {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    send_heartbeat(&mut world);
    assert!(world.rig.replies().is_empty() && world.rig.sent().is_empty());
    world
}

#[test]
fn after_a_planned_switch_a_member_has_time_to_validate_before_it_is_asked_to_join_again() {
    let mut world = waiting();
    world.rig.wait(REJOIN_DELAY.saturating_sub(MS));
    assert!(world.rig.replies().is_empty() && world.rig.session.deadline().is_some());

    world.rig.wait(MS);

    assert_eq!(world.rig.reply().i16("ErrorCode"), REBALANCE_IN_PROGRESS);
    send_heartbeat(&mut world);
    assert_eq!(world.rig.reply().i16("ErrorCode"), REBALANCE_IN_PROGRESS, "later heartbeats do not wait");
    assert_eq!((world.rejoin(150), world.position()), (0, 150));
}

#[test]
fn a_member_that_joins_again_by_itself_waits_as_long_as_the_others() {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    let body = Struct::new().with("GroupId", "g").with("MemberId", &*world.member);

    world.rig.ask(JOIN_GROUP, 5, &body.with("ProtocolType", "consumer"));

    assert!(world.rig.replies().is_empty() && world.rig.sent().is_empty());
    world.rig.wait(REJOIN_DELAY);
    assert_eq!(world.rig.reply().i16("ErrorCode"), UNKNOWN_MEMBER_ID);
}

#[test]
fn a_heartbeat_in_flight_waits_as_long_as_those_of_the_other_members() {
    let mut world = World::new();
    send_heartbeat(&mut world);
    drop(world.rig.sent_one());
    world.rig.fence();

    world.switch(SPANS, |_| {});

    assert!(world.rig.replies().is_empty());
    world.rig.wait(REJOIN_DELAY);
    assert_eq!(world.rig.reply().i16("ErrorCode"), REBALANCE_IN_PROGRESS);
}

#[test]
fn a_second_switch_extends_the_wait_and_the_fence_of_a_third_ends_it() {
    let mut world = waiting();
    world.rig.wait(REJOIN_DELAY / 2);
    world.rig.fence();
    world.switch_home("0:0:0:200;201:1:70:80;212:0:200:");
    world.rig.wait(REJOIN_DELAY.saturating_sub(MS));
    assert!(world.rig.replies().is_empty());

    world.rig.fence();
    assert_eq!(world.rig.reply().i16("ErrorCode"), REBALANCE_IN_PROGRESS);
}

#[test]
fn after_a_failover_a_member_is_asked_at_once() {
    let mut world = World::new();
    world.switch("0:0:0:195;2000000:1:0:", |logs| logs.clusters.leave_out(PRIMARY));
    send_heartbeat(&mut world);
    assert_eq!(world.rig.reply().i16("ErrorCode"), UNKNOWN_MEMBER_ID);
}

#[test]
fn sarama_is_asked_at_once_because_it_validates_nothing() {
    let mut world = World::new();
    world.rig.introduce("sarama");
    world.switch(SPANS, |_| {});
    send_heartbeat(&mut world);
    assert_eq!(world.rig.reply().i16("ErrorCode"), REBALANCE_IN_PROGRESS);
}

#[test]
fn kafkajs_is_asked_at_once_on_a_connection_without_api_versions() {
    let mut world = World::new();
    world.rig.reconnect();
    world.switch(SPANS, |_| {});
    send_heartbeat(&mut world);
    assert_eq!(world.rig.reply().i16("ErrorCode"), REBALANCE_IN_PROGRESS);
}

//! After a planned switch franz-go gets no end of an epoch while it is about to give its partitions up.

use super::{
    JOIN_GROUP, MEMBER_ID_REQUIRED, SYNC_GROUP, exchange, given, join, joined, member, of_library, reported,
};
use crate::{
    bodies::offset_for_leader_epoch,
    harness::{BASE, Rig},
};
use pointsman_core::limits::REJOIN_AFTER_DRAIN;
use pointsman_wire::value::Struct;

const OFFSET_FOR_LEADER_EPOCH: (i16, i16) = (23, 4);
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
/// Ids of members with the client id of the rig.
const OLD: &str = "client-1";
const NEW: &str = "client-2";

/// The member has joined on the primary, and consumers have followed a planned switch.
fn drained(library: &str, id: &str) -> Rig {
    let mut rig = of_library(library);
    joined(&mut rig, id);
    rig.fence_produces();
    rig.drain(true);
    rig.fence_consumers();
    rig.follow();
    rig
}

fn validation(epoch: i32) -> Struct {
    offset_for_leader_epoch(&[("orders", &[0])], 2 * BASE + 5, epoch)
}

/// The error for a position of the primary.
fn validate(rig: &mut Rig) -> i16 {
    reported(rig, OFFSET_FOR_LEADER_EPOCH, &validation(3))
}

#[test]
fn validations_wait_until_the_member_has_given_its_partitions_up() {
    let mut rig = drained("kgo", OLD);
    assert_eq!(validate(&mut rig), NOT_LEADER_OR_FOLLOWER);
    exchange(&mut rig, JOIN_GROUP, &join("", true), &given(NEW, MEMBER_ID_REQUIRED));
    exchange(&mut rig, JOIN_GROUP, &join(NEW, true), &given(NEW, 0));
    exchange(&mut rig, SYNC_GROUP, &member(NEW), &Struct::new());
    assert_eq!(validate(&mut rig), NOT_LEADER_OR_FOLLOWER, "it may not have applied the empty assignment");

    exchange(&mut rig, JOIN_GROUP, &join(NEW, false), &given(NEW, 0));

    assert_eq!(validate(&mut rig), 0, "this is a consumer without a group");
}

#[test]
fn validations_wait_for_a_limited_time() {
    let mut rig = drained("kgo", OLD);
    assert_eq!(validate(&mut rig), NOT_LEADER_OR_FOLLOWER);

    rig.wait(REJOIN_AFTER_DRAIN);

    assert_eq!(validate(&mut rig), 0);
}

#[test]
fn other_libraries_other_client_ids_and_failovers_do_not_wait() {
    let mut failed_over = drained("kgo", OLD);
    failed_over.switch_back();
    for (case, mut rig) in [
        ("library", drained("apache-kafka-java", OLD)),
        ("client id", drained("kgo", "clients-1")),
        ("failover", failed_over),
    ] {
        assert_eq!(validate(&mut rig), 0, "{case}");
    }
}

#[test]
fn a_position_of_the_new_cluster_is_validated_at_once() {
    let mut rig = drained("kgo", OLD);

    rig.ask(OFFSET_FOR_LEADER_EPOCH.0, OFFSET_FOR_LEADER_EPOCH.1, &validation(2 * BASE + 4));

    assert_eq!(rig.sent_one().key, OFFSET_FOR_LEADER_EPOCH.0);
}

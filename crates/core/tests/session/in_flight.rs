//! With one log, requests of consumers that are in flight at a planned switch get no error that would make their client pause.

use crate::{
    bodies::{code, each, errors, of},
    group_offsets::{NOT_COORDINATOR, OFFSET_COMMIT, OFFSET_FETCH, UNKNOWN_MEMBER_ID, World, commit_code},
    one_log::{FETCH, ONE, PRIMARY, SECONDARY, SPANS, cluster_of, fetch_at},
    standby::moved,
};
use pointsman_wire::value::{Struct, Value};
use std::sync::Arc;

/// The spans after a switch back to the primary.
const BACK: &str = "0:0:0:200;201:1:70:130;262:0:200:";

const JOIN_GROUP: i16 = 11;
const SYNC_GROUP: i16 = 14;

const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const REBALANCE_IN_PROGRESS: i16 = 27;
const FENCED_LEADER_EPOCH: i16 = 74;

/// The clusters never answer what they have been asked.
fn lose_requests(world: &mut World) {
    assert!(!world.rig.sent().is_empty() && world.rig.replies().is_empty());
}

#[test]
fn a_commit_is_replayed_after_the_first_switch() {
    for is_fenced in [false, true] {
        let mut world = World::new();
        world.rig.one_log = Some(Arc::default());
        world.rig.publish();
        world.send_commit(150);
        lose_requests(&mut world);
        if is_fenced {
            world.rig.fence();
        }

        world.switch(SPANS, |_| {});

        assert_eq!(commit_code(&world.complete(OFFSET_COMMIT)), 0);
        assert_eq!(world.offset(PRIMARY), Some(150));
    }
}

#[test]
fn a_commit_is_replayed_after_a_later_switch() {
    for is_fenced in [false, true] {
        let mut world = moved();
        world.send_commit(211);
        lose_requests(&mut world);
        if is_fenced {
            world.rig.fence();
        }

        world.switch_home(BACK);

        assert_eq!(commit_code(&world.complete(OFFSET_COMMIT)), 0);
        assert_eq!(world.offset(SECONDARY), Some(80));
    }
}

#[test]
fn a_commit_is_not_replayed_if_a_later_request_has_followed_it() {
    let mut world = moved();
    world.send_commit(211);
    world.send_commit(221);
    lose_requests(&mut world);
    world.rig.fence();

    world.switch_home(BACK);

    assert_eq!(commit_code(&world.rig.reply()), NOT_COORDINATOR);
    assert_eq!(commit_code(&world.complete(OFFSET_COMMIT)), 0);
    assert_eq!(world.offset(SECONDARY), Some(90));
}

#[test]
fn a_request_for_committed_offsets_is_replayed() {
    let mut world = moved();
    let topic = Struct::new().with("Name", "orders").with("PartitionIndexes", vec![Value::from(0)]);
    let group = Struct::new().with("GroupId", "g").with("Topics", vec![topic]);
    world.rig.ask(OFFSET_FETCH, 8, &Struct::new().with("Groups", vec![group]));
    lose_requests(&mut world);

    world.switch_home(BACK);

    let reply = world.complete(OFFSET_FETCH);
    let topics = reply.structs("Groups").flat_map(|group| group.structs("Topics"));
    let offsets = topics.flat_map(|topic| topic.structs("Partitions")).map(|p| p.int("CommittedOffset"));
    assert_eq!(offsets.collect::<Vec<_>>(), [150]);
}

#[test]
fn a_switch_lets_a_joining_member_of_sarama_join_again_without_a_pause() {
    // The request, whether it is in flight, and what Java gets.
    let cases = [
        (JOIN_GROUP, true, NOT_COORDINATOR),
        (SYNC_GROUP, true, NOT_COORDINATOR),
        (SYNC_GROUP, false, REBALANCE_IN_PROGRESS),
    ];
    for (key, is_in_flight, java) in cases {
        for (library, expected) in [("sarama", UNKNOWN_MEMBER_ID), ("apache-kafka-java", java)] {
            let mut world = World::new();
            world.rig.introduce(library);
            let request = Struct::new().with("GroupId", "g").with("MemberId", &*world.member);
            if is_in_flight {
                world.rig.ask(key, 3, &request);
                lose_requests(&mut world);
            }

            world.switch(SPANS, |_| {});
            if !is_in_flight {
                world.rig.ask(key, 3, &request);
            }
            if key == JOIN_GROUP && library != "sarama" {
                world.rig.wait(pointsman_core::limits::REJOIN_DELAY);
            }

            assert_eq!(world.rig.reply().i16("ErrorCode"), expected, "{library}, {key}, {is_in_flight}");
        }
    }
}

fn consumer(library: &str) -> World {
    let mut world = World::empty();
    world.rig.introduce(library);
    world
}

/// Sends a Fetch at the end of the primary's span, with a leader epoch of the primary.
fn send_fetch(world: &mut World) {
    let mut body = fetch_at(ONE, 200);
    let partitions = body.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions"));
    partitions.for_each(|partition| partition.set("CurrentLeaderEpoch", 3));
    world.rig.ask(FETCH, 12, &body);
}

#[test]
fn sarama_gets_an_empty_answer_to_a_fetch_and_java_gets_the_new_leader() {
    for (library, expected) in [("sarama", 0), ("apache-kafka-java", NOT_LEADER_OR_FOLLOWER)] {
        let mut world = consumer(library);
        send_fetch(&mut world);
        lose_requests(&mut world);

        world.switch(SPANS, |_| {});

        let reply = world.rig.reply();
        assert_eq!((errors(FETCH, &reply), world.rig.ended.len()), (vec![code("orders", 0, expected)], 1));
        assert_eq!(each(FETCH, &reply, "HighWatermark"), [of("orders", 0, -1)]);
    }
}

#[test]
fn kafkajs_gets_an_empty_answer_to_a_fetch_on_a_connection_without_api_versions() {
    // The name in ApiVersions, if it is sent, and the version of the Fetch.
    let cases = [(None, 11, 0), (None, 12, NOT_LEADER_OR_FOLLOWER), (Some(""), 11, NOT_LEADER_OR_FOLLOWER)];
    for (name, version, expected) in cases {
        let mut world = World::empty();
        match name {
            Some(name) => world.rig.introduce(name),
            None => world.rig.reconnect(),
        }
        world.rig.ask(FETCH, version, &fetch_at(ONE, 200));
        lose_requests(&mut world);

        world.switch(SPANS, |_| {});

        assert_eq!(errors(FETCH, &world.rig.reply()), [code("orders", 0, expected)], "{name:?}, {version}");
    }
}

#[test]
fn sarama_reads_on_with_its_former_leader_epoch() {
    let mut world = consumer("sarama");
    world.switch(SPANS, |_| {});

    send_fetch(&mut world);

    let sent = world.rig.sent_one();
    let partition = sent.body.structs("Topics").flat_map(|t| t.structs("Partitions")).next().expect("one");
    let asked = (partition.int("FetchOffset"), partition.int("CurrentLeaderEpoch"));
    assert_eq!((cluster_of(&world.rig, &sent), asked), (SECONDARY, (70, -1)));
}

#[test]
fn a_former_leader_epoch_is_fenced_for_java_and_after_a_failover() {
    for (library, is_failover) in [("apache-kafka-java", false), ("sarama", true)] {
        let mut world = consumer(library);
        world.switch(SPANS, |logs| {
            if is_failover {
                logs.clusters.leave_out(PRIMARY);
            }
        });

        send_fetch(&mut world);

        assert_eq!(errors(FETCH, &world.rig.reply()), [code("orders", 0, FENCED_LEADER_EPOCH)], "{library}");
    }
}

#[test]
fn a_commit_counts_although_its_member_was_told_no_position_in_its_term() {
    // given a position that an earlier member has committed on the primary, and a newer commit on the secondary
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    assert_eq!(world.rejoin(150), 0);
    assert_eq!((world.position(), world.commit(211)), (150, 0));
    world.switch_home(BACK);
    assert_eq!(world.rejoin(221), 0);
    // and a stale member, for which the secondary refuses further commits
    world.kept[usize::from(SECONDARY.0)].members.push("stale".into());

    // when it commits without an OffsetFetch in this term, as if the next switch had come before that request
    assert_eq!(world.commit(241), 0);

    assert_eq!(world.position(), 241);
}

//! Groups with one log, while a standby is silent, after a restart, and when a topic was created again.

use crate::{
    group_offsets::{NOT_COORDINATOR, OFFSET_COMMIT, OFFSET_FETCH, World},
    one_log::{PRIMARY, SECONDARY, SPANS, cluster_of},
};
use pointsman_core::{
    cluster::topology::CoordinatorKind::Group, config::Replication, limits::STANDBY_WAIT,
    observe::signal::Signal,
};
use pointsman_wire::value::{Struct, Value};
use std::sync::Arc;

/// The member has joined on the secondary, and has not committed there.
pub(crate) fn moved() -> World {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    world.rejoin(150);
    assert_eq!(world.position(), 150);
    world
}

/// Only the secondary answers before the deadline.
fn ask_in_silence(world: &mut World, key: i16, body: &Struct) -> Struct {
    world.rig.ask(key, 8, body);
    let mut late = Vec::new();
    for _round in 0..2 {
        for sent in world.rig.sent() {
            if cluster_of(&world.rig, &sent) == PRIMARY {
                late.push(sent);
            } else {
                world.rig.answer(&sent, &world.kept[1].answer(&sent));
            }
        }
    }
    assert!(world.rig.replies().is_empty() && !late.is_empty());
    world.rig.wait(STANDBY_WAIT);
    let reply = world.rig.reply();
    late.iter().for_each(|sent| world.rig.answer(sent, &world.kept[0].answer(sent)));
    assert!(world.rig.replies().is_empty(), "late answers are dropped");
    reply
}

fn fetch_in_silence(world: &mut World) -> Struct {
    let topic = Struct::new().with("Name", "orders").with("PartitionIndexes", vec![Value::from(0)]);
    let group = Struct::new().with("GroupId", "g").with("Topics", vec![topic]);
    let reply = ask_in_silence(world, OFFSET_FETCH, &Struct::new().with("Groups", vec![group]));
    reply.structs("Groups").next().expect("one").clone()
}

fn partition(reply: &Struct) -> &Struct {
    reply.structs("Topics").flat_map(|topic| topic.structs("Partitions")).next().expect("one")
}

#[test]
fn a_silent_standby_fails_no_commit() {
    let mut world = moved();
    let offset = Struct::new().with("PartitionIndex", 0).with("CommittedOffset", 211);
    let topic = Struct::new().with("Name", "orders").with("Partitions", vec![offset]);
    let body =
        Struct::new().with("GroupId", "g").with("MemberId", &*world.member).with("Topics", vec![topic]);
    let reply = ask_in_silence(&mut world, OFFSET_COMMIT, &body);
    assert_eq!((partition(&reply).i16("ErrorCode"), world.offset(SECONDARY)), (0, Some(80)));
}

#[test]
fn a_group_that_has_committed_on_the_active_cluster_needs_no_standby_to_join() {
    let mut world = moved();
    assert_eq!(world.commit(180), 0);
    assert_eq!(partition(&fetch_in_silence(&mut world)).int("CommittedOffset"), 180);
}

#[test]
fn a_group_that_needs_the_standby_retries_and_the_control_plane_is_told() {
    let mut world = moved();
    assert_eq!(fetch_in_silence(&mut world).i16("ErrorCode"), NOT_COORDINATOR);
    assert!(world.rig.signals.contains(&Signal::GroupBlocked { cluster: "primary".into() }));
}

#[test]
fn a_commit_after_a_restart_keeps_where_the_group_began() {
    let mut world = World::empty();
    world.switch(SPANS, |logs| logs.clusters.leave_out(PRIMARY));
    world.member = "of a former process".into();
    world.kept[1].members.push(world.member.clone());
    world.kept[1].commits.insert(0, (80, "#log:2h211/205".into()));
    assert_eq!(world.commit(221), 0);
    assert_eq!(world.kept[1].commits[&0], (90, "mine#log:2h221/205".into()));
}

#[test]
fn a_member_of_a_former_process_commits_before_it_follows_a_switch() {
    let mut world = World::empty();
    world.rig.one_log = Some(Arc::default());
    world.rig.publish();
    world.member = "of a former process".into();
    world.kept[0].members.push(world.member.clone());
    assert_eq!(world.heartbeat(), 0);
    world.switch(SPANS, |_| {});
    assert_eq!((world.rejoin(150), world.position()), (0, 150));
}

#[test]
fn an_offset_of_a_deleted_topic_skips_nothing_of_the_new_one() {
    let mut world = World::empty();
    world.kept[0].commits.insert(0, (5, String::new()));
    world.kept[1].commits.insert(0, (70, "#log:1c900/0".into()));
    world.switch(SPANS, |logs| Arc::make_mut(&mut logs.topics).restart(&"orders".into(), PRIMARY, 2));
    assert_eq!(world.position(), 5);
}

#[test]
fn a_position_of_before_the_switch_does_not_replace_a_synced_offset() {
    let mut world = World::empty();
    world.rig.replication = Replication::MirrorMaker2;
    world.kept[1].commits.insert(0, (140, String::new()));
    world.switch("201:1:0:", |logs| logs.clusters.leave_out(PRIMARY));
    assert_eq!((world.commit(150), world.position()), (0, 341));
    assert_eq!((world.commit(211), world.offset(SECONDARY)), (0, Some(10)));
}

#[test]
fn a_group_is_not_sent_on_without_the_word_of_every_live_cluster() {
    let mut world = moved();
    let topic = Struct::new().with("Name", "orders").with("PartitionIndexes", vec![Value::from(0)]);
    let group = Struct::new().with("GroupId", "g").with("Topics", vec![topic]);
    world.rig.ask(OFFSET_FETCH, 8, &Struct::new().with("Groups", vec![group]));
    let sent = world.rig.sent();
    assert_eq!(sent.len(), 2);
    for sent in sent {
        let cluster = cluster_of(&world.rig, &sent);
        let answer = if cluster == PRIMARY {
            let refused = Struct::new().with("GroupId", "g").with("ErrorCode", NOT_COORDINATOR);
            Struct::new().with("Groups", vec![refused])
        } else {
            world.kept[1].answer(&sent)
        };
        world.rig.answer(&sent, &answer);
    }
    let reply = world.rig.reply();
    assert_eq!(reply.structs("Groups").next().map(|group| group.i16("ErrorCode")), Some(NOT_COORDINATOR));
    // The next request looks for the coordinator first.
    assert_eq!(world.rig.primary.topology.coordinator(Group, "g"), None);
}

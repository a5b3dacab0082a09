//! Which clients get a position on a siding. It lies behind the end of the log, and some clients check that.

use crate::{
    group_offsets::{OFFSET_FETCH, SIDING, World, after_an_outage},
    harness::Rig,
    one_log::{PRIMARY, cluster_of},
};
use pointsman_core::{fleet::facts::Journal, support::error::REBALANCE_IN_PROGRESS};
use pointsman_wire::value::{self, Struct, Value};
use std::sync::Arc;

const API_VERSIONS: i16 = 18;

impl Rig {
    /// The client names its library.
    pub(crate) fn introduce(&mut self, name: &str) {
        let software = Struct::new().with("ClientSoftwareName", name).with("ClientSoftwareVersion", "1.22.2");
        self.ask(API_VERSIONS, 3, &software);
        self.reply();
    }
}

#[test]
fn only_libraries_that_are_known_to_read_there_get_a_siding() {
    let known = ["apache-kafka-java", "librdkafka", "confluent-kafka-go", "kgo", "kafka-python"];
    for (names, position) in [(&known[..], SIDING + 120), (&["sarama", "another"], 120)] {
        for name in names {
            let mut world = after_an_outage(120);
            world.rig.introduce(name);
            assert_eq!(world.position(), position, "{name}");
        }
    }
}

#[test]
fn franz_go_gets_a_siding_on_a_connection_that_began_with_a_newer_api_versions() {
    let mut world = after_an_outage(120);
    world.rig.introduce("");

    world.rig.feed(&[0, 0, 0, 10, 0, 18, 0, 99, 0, 0, 0, 5, 255, 255]);
    let refusal = world.rig.raw_replies().remove(0);
    let (_, refusal) = value::decode_response(API_VERSIONS, 0, &refusal.slice(4..)).expect("version 0");
    // It accepts a longer list as the offer, and does not ask again.
    if refusal.array("ApiKeys").len() == 1 {
        world.rig.introduce("kgo");
    }

    assert_eq!(world.position(), SIDING + 120);
}

#[test]
fn a_default_client_id_stands_for_the_name_of_a_library() {
    let topic = Struct::new().with("Name", "orders").with("PartitionIndexes", vec![Value::from(0)]);
    let request = Struct::new().with("GroupId", "g").with("Topics", vec![topic]);
    for (client, siding) in [("aiokafka-0.12.0", SIDING), ("kafkajs", SIDING), ("kgo", SIDING), ("app", 0)] {
        let mut world = after_an_outage(120);
        world.rig.introduce("");

        world
            .rig
            .feed(&value::encode_request(OFFSET_FETCH, 5, 999, Some(client), &request).expect("encodes"));
        for sent in world.rig.sent() {
            let answer = world.kept[usize::from(cluster_of(&world.rig, &sent).0)].answer(&sent);
            world.rig.answer(&sent, &answer);
        }

        let reply = world.rig.raw_replies().remove(0);
        let (_, reply) = value::decode_response(OFFSET_FETCH, 5, &reply.slice(4..)).expect("decodes");
        let partition = reply.structs("Topics").flat_map(|t| t.structs("Partitions")).next().expect("one");
        assert_eq!(partition.int("CommittedOffset"), siding + 120, "{client}");
    }
}

#[test]
fn without_a_siding_a_member_commits_its_way_through_all_spans() {
    let mut world = after_an_outage(120);
    world.rig.introduce("sarama");
    assert_eq!(world.position(), 120);

    for offset in [160, 2_000_010, 2_000_045] {
        assert_eq!((world.commit(offset), world.heartbeat(), world.position()), (0, 0, offset));
    }
}

#[test]
fn without_a_siding_what_a_group_has_not_committed_on_a_lost_cluster_is_offered_again() {
    for (library, committed, expected) in
        [("sarama", 120, Some(120)), ("sarama", 200, None), ("kgo", 120, None)]
    {
        let mut world = World::new();
        assert_eq!(world.commit(committed), 0);
        world.switch("0:0:0:200;2000000:1:0:", |logs| logs.clusters.leave_out(PRIMARY));
        world.rejoin(200);
        world.rig.introduce(library);

        world.position();

        let passed = world.rig.one_log.as_ref().expect("there is one").passed.of(PRIMARY);
        assert_eq!(passed.get("orders", 0), expected, "{library} at {committed}");
    }
}

/// franz-go commits on one connection, and sends its heartbeats on another.
#[test]
fn a_member_joins_again_when_another_instance_has_taken_the_last_commit_of_its_siding() {
    for is_restarted in [false, true] {
        let [(mut commits, journal), (mut beats, _)] = [(); 2].map(|()| {
            let (world, journal) = (after_an_outage(150), Arc::<Journal>::default());
            world.rig.view.home().members.share(journal.clone());
            (world, journal)
        });

        assert_eq!(commits.commit(SIDING + 200), 0);

        if is_restarted {
            journal.take(&mut 10_000);
            commits.rig.view.home().members.share_all();
        }
        for fact in journal.take(&mut 10_000) {
            beats.rig.view.home().members.learn(&fact, beats.rig.now);
        }
        assert_eq!(beats.heartbeat(), REBALANCE_IN_PROGRESS, "restarted: {is_restarted}");
        assert_eq!(beats.rejoin(SIDING + 200), 0);
        assert_eq!((beats.position(), beats.heartbeat()), (2_000_040, 0));
    }
}

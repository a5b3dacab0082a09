//! Which clients get a position on a siding. It lies behind the end of the log, and some clients check that.

use crate::{
    group_offsets::{SIDING, after_an_outage},
    harness::Rig,
};
use pointsman_wire::value::Struct;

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
fn without_a_siding_a_member_commits_its_way_through_all_spans() {
    let mut world = after_an_outage(120);
    world.rig.introduce("sarama");
    assert_eq!(world.position(), 120);

    for offset in [160, 2_000_010, 2_000_045] {
        assert_eq!((world.commit(offset), world.heartbeat(), world.position()), (0, 0, offset));
    }
}

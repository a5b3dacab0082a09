//! Errors of a whole OffsetFetch: aiokafka does not read them, and librdkafka retries only one.

use crate::{
    group_offsets::{NOT_COORDINATOR, OFFSET_FETCH},
    harness::Rig,
};
use pointsman_core::cluster::topology::CoordinatorKind::Group;
use pointsman_wire::value::{Struct, Value};

const API_VERSIONS: i16 = 18;

/// The errors of the partitions in the answer to an OffsetFetch that a switch has ended.
fn errors_at_switch(mut rig: Rig) -> Vec<i16> {
    rig.primary.topology.set_coordinator(Group, "g", Some(2));
    let topic = Struct::new().with("Name", "orders").with("PartitionIndexes", vec![Value::from(0)]);
    rig.ask(OFFSET_FETCH, 3, &Struct::new().with("GroupId", "g").with("Topics", vec![topic]));
    rig.sent_one();
    rig.switch();
    let reply = rig.reply();
    assert_eq!(reply.i16("ErrorCode"), NOT_COORDINATOR);
    let partitions = reply.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
    partitions.map(|partition| partition.i16("ErrorCode")).collect()
}

#[test]
fn a_client_without_a_name_finds_the_error_at_a_partition_too() {
    let (mut unnamed, mut java) = (Rig::new(), Rig::new());
    unnamed.ask(API_VERSIONS, 0, &Struct::new());
    unnamed.reply();
    java.introduce("apache-kafka-java");

    assert_eq!(errors_at_switch(unnamed), [NOT_COORDINATOR]);
    assert!(errors_at_switch(java).is_empty());
}

/// After any other error of a coordinator it never reads the partitions.
#[test]
fn librdkafka_gets_the_only_error_that_it_retries() {
    for (library, version, code) in
        [("librdkafka", 7, 14), ("librdkafka", 9, 14), ("apache-kafka-java", 9, 16)]
    {
        let mut rig = Rig::new();
        rig.introduce(library);
        let group = Struct::new().with("GroupId", "g");
        rig.ask(9, version, &if version < 8 { group } else { Struct::new().with("Groups", vec![group]) });

        rig.switch();

        let reply = rig.reply();
        assert_eq!(
            reply.structs("Groups").next().unwrap_or(&reply).i16("ErrorCode"),
            code,
            "{library} {version}"
        );
    }
}

//! Metadata while no cluster serves.

use crate::{
    bodies::metadata,
    harness::{BASE, Rig, SLOTS, cluster},
};
use pointsman_core::{observe::metrics::CloseReason, rules};
use pointsman_wire::value::{Struct, Value};

const LEADER_NOT_AVAILABLE: i16 = 5;

fn named(names: &[&str]) -> Struct {
    let topic = |name: &&str| Struct::new().with("Name", *name);
    Struct::new().with("Topics", names.iter().map(topic).map(Value::from).collect::<Vec<_>>())
}

fn names(answer: &Struct) -> Vec<&str> {
    let mut names: Vec<_> = answer.structs("Topics").map(|topic| topic.str("Name")).collect();
    names.sort_unstable();
    names
}

#[test]
fn without_a_cluster_metadata_has_the_known_topics_without_leaders() {
    let (min, max) = rules::ours().apis[&3];
    for version in min..=max {
        let mut rig = Rig::new();
        let id = rig.virtual_id("orders").into_bytes();
        rig.no_cluster();
        // when
        rig.ask(3, version, &if version == 0 { Struct::new() } else { metadata() });
        // then
        let answer = rig.reply();
        assert_eq!(answer.structs("Brokers").map(|b| b.i32("NodeId")).collect::<Vec<_>>(), [0, 1, 2]);
        assert_eq!(answer.structs("Brokers").count(), usize::from(SLOTS));
        assert_eq!(names(&answer), ["lines", "orders"], "version {version}");
        for topic in answer.structs("Topics") {
            assert_eq!((topic.i16("ErrorCode"), topic.array("Partitions").len()), (0, 3), "{topic:?}");
            for (index, partition) in (0..).zip(topic.structs("Partitions")) {
                let reported = ["PartitionIndex", "LeaderId"].map(|field| partition.i32(field));
                assert_eq!((partition.i16("ErrorCode"), reported), (LEADER_NOT_AVAILABLE, [index, -1]));
                assert!(version < 7 || partition.i32("LeaderEpoch") >= 3, "not older than what was shown");
            }
        }
        let orders = answer.structs("Topics").find(|topic| topic.str("Name") == "orders").expect("known");
        assert!(version < 10 || *orders.get("TopicId") == Value::Uuid(id), "{orders:?}");
        assert!(version < 2 || answer.str("ClusterId") == "main-id");
        assert!(rig.close.is_none());
    }
}

#[test]
fn a_topic_that_is_not_known_may_exist_and_each_is_described_once() {
    let mut rig = Rig::new();
    rig.no_cluster();
    rig.ask(3, 9, &named(&["orders", "new", "orders", "new", "orders"]));
    let answer = rig.reply();
    assert_eq!(names(&answer), ["new", "orders"]);
    let new = answer.structs("Topics").find(|topic| topic.str("Name") == "new").expect("asked for");
    assert_eq!(new.i16("ErrorCode"), LEADER_NOT_AVAILABLE, "not unknown: nobody can say so");
}

#[test]
fn without_a_cluster_topics_are_found_by_the_ids_that_clients_have() {
    let mut rig = Rig::new();
    let (orders, other) = (rig.virtual_id("orders").into_bytes(), [7; 16]);
    rig.no_cluster();
    let topic = |id: [u8; 16]| Value::from(Struct::new().with("TopicId", id).with("Name", Value::Null));
    rig.ask(3, 12, &Struct::new().with("Topics", vec![topic(orders), topic(other)]));
    let answer = rig.reply();
    let reported: Vec<_> = answer
        .structs("Topics")
        .map(|t| (t.str("Name"), t.get("TopicId").clone(), t.i16("ErrorCode")))
        .collect();
    assert_eq!(
        reported,
        [("", Value::Uuid(other), LEADER_NOT_AVAILABLE), ("orders", Value::Uuid(orders), 0)]
    );
}

#[test]
fn metadata_that_waits_for_a_switch_is_answered_when_no_cluster_follows() {
    let mut rig = Rig::new();
    rig.ask(3, 9, &metadata());
    rig.sent_one();
    rig.fence();
    assert!(rig.replies().is_empty());
    rig.no_cluster();
    assert_eq!(names(&rig.reply()), ["lines", "orders"]);
}

#[test]
fn the_connection_is_served_as_soon_as_a_cluster_is_even_one_with_lower_epochs() {
    let mut rig = Rig::new();
    rig.no_cluster();
    rig.ask(3, 9, &metadata());
    let before = rig.reply();
    // when
    rig.switch();
    rig.ask(3, 9, &named(&["orders"]));
    // then
    let sent = rig.sent_one();
    let partition = Struct::new().with("PartitionIndex", 0).with("LeaderId", 2).with("LeaderEpoch", 0);
    let topic = Struct::new().with("Name", "orders").with("Partitions", vec![Value::from(partition)]);
    rig.answer(&sent, &Struct::new().with("Topics", vec![Value::from(topic)]));
    let epoch = |answer: &Struct| {
        let mut partitions = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        partitions.next().expect("one").i32("LeaderEpoch")
    };
    let after = rig.reply();
    assert_eq!(epoch(&after), BASE);
    assert!(epoch(&before) < epoch(&after), "clients ignore leaders of older epochs");
}

#[test]
fn where_no_topology_is_known_nobody_is_told_that_there_are_no_topics() {
    let mut rig = Rig::with(cluster("primary", None), Some(0));
    rig.no_cluster();
    rig.ask(3, 9, &metadata());
    assert_eq!(rig.close.as_ref().map(|c| c.reason), Some(CloseReason::NoCluster));
}

#[test]
fn without_a_cluster_clients_see_those_topics_alone_that_their_rights_allow() {
    let mut rig = Rig::ruled("- { allow: 'User:*', operations: READ, topic: orders }");
    rig.no_cluster();
    rig.ask(3, 9, &metadata());
    assert_eq!(names(&rig.reply()), ["orders"]);
    rig.ask(3, 3, &named(&["orders"]));
    assert_eq!(rig.reply().structs("Topics").map(|t| t.i16("ErrorCode")).collect::<Vec<_>>(), [0]);
}

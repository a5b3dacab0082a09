//! What clients see of topics and brokers.

use super::{clusters, mesh, places, routes};
use crate::{
    bodies::{metadata, newest},
    harness::{BASE, Rig, Sent, address, ended, observation, topic},
};
use pointsman_core::Now;
use pointsman_wire::value::{Struct, Value};

pub(super) fn names(reply: &Struct) -> Vec<String> {
    let mut names: Vec<_> = reply.structs("Topics").map(|topic| topic.str("Name").to_owned()).collect();
    names.sort_unstable();
    names
}

fn wanted(names: &[&str]) -> Struct {
    let topics: Vec<Struct> = names.iter().map(|name| Struct::new().with("Name", *name)).collect();
    Struct::new().with("Topics", topics)
}

/// What a broker says of the topics that it is asked for; all of them have one partition, which it leads.
fn described(sent: &Sent) -> Struct {
    let cluster = ["c1", "c2", "c3"][sent.to.chain as usize];
    let broker = |node| {
        let address = address(cluster, node);
        Struct::new().with("NodeId", node).with("Host", &*address.host).with("Port", i32::from(address.port))
    };
    let partition =
        Struct::new().with("PartitionIndex", 0).with("LeaderId", sent.node).with("LeaderEpoch", 9);
    let topic = |topic: &Struct| {
        Struct::new().with("Name", topic.str("Name")).with("Partitions", vec![partition.clone()])
    };
    Struct::new()
        .with("Brokers", (1..=3).map(broker).collect::<Vec<_>>())
        .with("ClusterId", format!("{cluster}-id"))
        .with("ControllerId", 3)
        .with("Topics", sent.body.structs("Topics").map(topic).collect::<Vec<_>>())
}

#[test]
fn a_list_of_everything_has_each_topic_from_the_cluster_of_its_route_and_asks_no_cluster() {
    for version in [0, 1, 9, newest(3)] {
        let mut rig = mesh();
        rig.ask(3, version, &if version == 0 { wanted(&[]) } else { metadata() });
        assert!(rig.sent().is_empty());
        let reply = rig.reply();
        assert_eq!(names(&reply), ["app-x", "apples", "apricots", "bananas"]);
        assert_eq!(reply.structs("Brokers").count(), 9);
        let leaders = |name: &str| {
            let topic = reply.structs("Topics").find(|topic| topic.str("Name") == name).expect("a topic");
            topic.structs("Partitions").map(|partition| partition.i32("LeaderId")).collect::<Vec<_>>()
        };
        // The first brokers of all clusters have the first slots, then come their second ones.
        assert_eq!((leaders("apples"), leaders("app-x")), (vec![0, 3], vec![6]));
        assert_eq!((leaders("apricots"), leaders("bananas")), (vec![1, 4], vec![2]));
    }
}

#[test]
fn named_topics_are_described_by_their_own_clusters() {
    let mut rig = mesh();
    rig.ask(3, 9, &wanted(&["apricots"]));
    let sent = rig.sent_one();
    assert_eq!(sent.to.chain, 1);
    rig.answer(&sent, &described(&sent));
    let one = rig.reply();
    rig.ask(3, 9, &wanted(&["bananas", "apricots", "cherries"]));
    let sent = rig.sent();
    assert_eq!(places(&sent).iter().map(|place| place.0).collect::<Vec<_>>(), [1, 2]);
    sent.iter().for_each(|sent| rig.answer(sent, &described(sent)));
    let several = rig.reply();
    assert_eq!(names(&several), ["apricots", "bananas", "cherries"]);
    let code = |name| several.structs("Topics").find(|t| t.str("Name") == name).map(|t| t.i16("ErrorCode"));
    assert_eq!((code("bananas"), code("cherries")), (Some(0), Some(3)), "no route leads to cherries");
    assert_eq!(one.get("Brokers"), several.get("Brokers"), "the same ones, whoever is asked");
    assert_eq!((one.str("ClusterId"), one.structs("Brokers").count()), ("main-id", 9));
}

#[test]
fn a_broker_keeps_its_slot_when_a_cluster_grows() {
    let all = clusters();
    let mut rig = Rig::mesh(&all, routes(&[("app*", 0), ("a*", 1), ("b*", 2)]), 12);
    let slots = |rig: &mut Rig| {
        rig.tick();
        rig.ask(3, 9, &metadata());
        let reply = rig.reply();
        let leader = |topic: &Struct| {
            let leaders = topic.structs("Partitions").map(|partition| partition.i32("LeaderId"));
            (topic.str("Name").to_owned(), leaders.collect::<Vec<_>>())
        };
        let mut slots: Vec<_> = reply.structs("Topics").map(leader).collect();
        slots.sort();
        slots
    };
    let before = slots(&mut rig);
    let mut grown =
        observation("c2", vec![topic("apricots", 0xb1, &[1, 2], 5), topic("axes", 0xb9, &[4], 1)]);
    grown.brokers.push((4, address("c2", 4), None));
    all[1].topology.merge(&grown, Now::ZERO);
    let after = slots(&mut rig);
    assert!(before.iter().all(|topic| after.contains(topic)), "{before:?} {after:?}");
    assert!(after.contains(&("axes".into(), vec![10])), "{after:?}: the fourth broker of the second chain");
}

#[test]
fn a_dead_cluster_does_not_hold_up_a_list() {
    let mut rig = mesh();
    rig.change_chain(1, |chain| chain.active = None);
    rig.ask(3, 9, &metadata());
    let reply = rig.reply();
    assert_eq!(names(&reply), ["app-x", "apples", "apricots", "bananas"]);
    let of = |name| reply.structs("Topics").find(|t| t.str("Name") == name).expect("a topic");
    let partition =
        |name| of(name).structs("Partitions").next().map(|p| (p.i16("ErrorCode"), p.i32("LeaderId")));
    assert_eq!((partition("apricots"), partition("apples")), (Some((5, -1)), Some((0, 0))));
}

#[test]
fn a_chain_without_a_cluster_is_listed_with_epochs_between_those_of_its_terms() {
    let mut rig = mesh();
    let epochs = |rig: &mut Rig| {
        rig.ask(3, 9, &metadata());
        let reply = rig.reply();
        let topic = reply.structs("Topics").find(|t| t.str("Name") == "apricots").expect("a topic");
        Vec::from_iter(topic.structs("Partitions").map(|partition| partition.i32("LeaderEpoch")))
    };
    let shown = epochs(&mut rig).into_iter().max().expect("a partition");

    rig.change_chain(1, |chain| chain.last = chain.active.take().as_ref().map(ended));

    let between = epochs(&mut rig);
    assert!(between.iter().all(|epoch| (shown + 1..BASE).contains(epoch)), "{between:?}");
    rig.change_chain(1, |chain| chain.switching = true);
    assert_eq!(epochs(&mut rig), [-1, -1], "either term may follow");
}

#[test]
fn partitions_are_described_in_pages_over_all_chains() {
    let mut rig = mesh();
    let body = Struct::new().with("Topics", Vec::<Value>::new()).with("ResponsePartitionLimit", 2);
    rig.ask(75, 0, &body.with("Cursor", Value::Null));
    let sent = rig.sent();
    assert_eq!(sent.len(), 3);
    for sent in &sent {
        let topic = |topic: &Struct| Struct::new().with("Name", topic.str("Name"));
        let answer = Struct::new().with("Topics", sent.body.structs("Topics").map(topic).collect::<Vec<_>>());
        let stopped = Struct::new().with("TopicName", "apricots").with("PartitionIndex", 1);
        let cursor = if sent.to.chain == 1 { Value::from(stopped) } else { Value::Null };
        rig.answer(sent, &answer.with("NextCursor", cursor));
    }
    let reply = rig.reply();
    assert_eq!(names(&reply), ["app-x", "apples", "apricots"], "bananas come with the next page");
    assert_eq!(reply.nested("NextCursor").map(|cursor| cursor.str("TopicName")), Some("apricots"));
}

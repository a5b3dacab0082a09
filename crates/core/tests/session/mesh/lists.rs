//! Lists of all topics, also of a large mesh.

use super::{mesh, routes};
use crate::{
    bodies::newest,
    harness::{Rig, cluster, observation, topic},
};
use pointsman_core::limits;
use pointsman_wire::value::{Struct, Value};
use std::sync::Arc;

fn all() -> Struct {
    Struct::new().with("Topics", Value::Null)
}

fn named(names: &[&str]) -> Struct {
    Struct::new()
        .with("Topics", names.iter().map(|name| Struct::new().with("Name", *name)).collect::<Vec<_>>())
}

fn partitions(reply: &Struct) -> impl Iterator<Item = &Struct> {
    reply.structs("Topics").flat_map(|topic| topic.structs("Partitions"))
}

#[test]
fn twenty_clusters_with_one_dead_are_listed_without_a_request_and_a_change_copies_one_topic() {
    let topics = |c: u128| {
        (0..500)
            .map(|t| topic(&format!("c{c}-{t}"), 1 + c * 500 + t, &[1, 2, 3, 1, 2, 3], 1))
            .collect::<Vec<_>>()
    };
    let clusters: Vec<_> = (0..20).map(|c| cluster(&format!("c{c}"), Some(topics(c)))).collect();
    let patterns: Vec<String> = (0..20).map(|c| format!("c{c}-*")).collect();
    let mut rig =
        Rig::mesh(&clusters, routes(&patterns.iter().map(String::as_str).zip(0..).collect::<Vec<_>>()), 60);
    rig.change_chain(7, |chain| chain.active = None);

    rig.ask(3, 12, &all());

    assert!(rig.sent().is_empty() && rig.signals.is_empty());
    let reply = rig.reply();
    let leaderless = partitions(&reply).filter(|partition| partition.i32("LeaderId") < 0).count();
    assert_eq!((partitions(&reply).count(), leaderless), (60_000, 3_000));

    let (before, mut changed) = (clusters[0].topology.load(), topics(0));
    changed[0].partitions[0].epoch += 1;
    clusters[0].topology.merge(&observation("c0", changed), rig.now);
    let after = clusters[0].topology.load();
    assert_eq!(
        after.topics.iter().filter(|(name, topic)| !Arc::ptr_eq(topic, &before.topics[*name])).count(),
        1
    );
}

#[test]
fn every_version_of_the_list_can_be_decoded() {
    for version in 0..=newest(3) {
        let mut rig = mesh();
        rig.ask(3, version, &if version == 0 { named(&[]) } else { all() });
        let reply = rig.reply();
        assert_eq!(
            partitions(&reply).filter(|p| p.array("IsrNodes") == [p.get("LeaderId").clone()]).count(),
            6
        );
    }
}

#[test]
fn a_deleted_topic_is_gone_from_the_list_before_the_next_poll() {
    let mut rig = mesh();
    rig.ask(20, 6, &named(&["bananas"]));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new());
    rig.reply();

    rig.ask(3, 12, &all());
    let sent = rig.sent_one();
    rig.answer(&sent, &named(&[]));
    assert_eq!((sent.to.chain, rig.reply().array("Topics").len()), (2, 3));
    rig.wait(limits::MESH_TOPIC_CHANGE);
    rig.ask(3, 12, &all());
    assert!(rig.sent().is_empty());
}

#[test]
fn metadata_of_a_topic_without_a_route_has_the_brokers() {
    let mut rig = mesh();
    rig.ask(3, 12, &named(&["cherries"]));
    assert_eq!(rig.reply().array("Brokers").len(), 9);
}

#[test]
fn only_the_chain_of_its_topic_gets_a_cursor() {
    let mut rig = mesh();
    let cursor = Struct::new().with("TopicName", "apricots").with("PartitionIndex", 1);
    rig.ask(75, 0, &named(&["apples", "apricots", "bananas"]).with("Cursor", cursor));
    let sent: Vec<_> =
        rig.sent().iter().map(|sent| (sent.to.chain, sent.body.nested("Cursor").is_some())).collect();
    assert_eq!(sent, [(1, true), (2, false)]);
}

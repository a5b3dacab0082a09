//! Requests that name something twice: each entry is authorized and answered by itself.

use crate::{
    authorization::codes,
    harness::{Rig, cluster, primary_topics, secondary_topics},
    mesh::routes,
};
use pointsman_core::cluster::topology::CoordinatorKind;
use pointsman_wire::value::{Struct, Value};

const ACLS: &str = "
- { allow: 'User:*', operations: READ, topic: orders }
- { allow: 'User:*', operations: READ, group: g }";

/// Asks for the offsets of one group once for each entry (`None`: all topics). Returns the topics of each answer, with `!` if refused.
fn offsets(mut rig: Rig, (key, version): (i16, i16), entries: &[Option<&[&str]>]) -> Vec<String> {
    let (name, indexes) = if key == 9 { ("Name", "PartitionIndexes") } else { ("TopicName", "Partitions") };
    for chain in &rig.view.chains {
        chain.clusters[0].topology.set_coordinator(CoordinatorKind::Group, "g", Some(1));
    }
    let topic = |topic: &&str| {
        let id = rig.virtual_id(topic).into_bytes();
        let topic = Struct::new().with(name, *topic).with(indexes, vec![Value::from(0)]);
        if key == 9 { topic.with("TopicId", id) } else { topic }
    };
    let group = |topics: &Option<&[&str]>| {
        let topics = topics.map_or(Value::Null, |all| all.iter().map(topic).collect::<Vec<_>>().into());
        Struct::new().with("GroupId", "g").with("Topics", topics)
    };
    let request = Struct::new().with("Groups", entries.iter().map(group).collect::<Vec<_>>());
    rig.ask(key, version, &request);
    for sent in rig.sent() {
        let known = if sent.to.chain == 0 { primary_topics() } else { secondary_topics() };
        let answer = |group: &Struct| {
            let asked = known.iter().filter(|topic| {
                let is_it =
                    |of: &Struct| *of.str(name) == *topic.name || of.uuid("TopicId") == topic.id.into_bytes();
                group.get("Topics").is_null() || group.structs("Topics").any(is_it)
            });
            let topics = asked.map(|topic| {
                let head = Struct::new().with(name, &*topic.name).with("TopicId", topic.id.into_bytes());
                head.with("Partitions", vec![Struct::new()])
            });
            Struct::new().with("GroupId", "g").with("Topics", topics.collect::<Vec<_>>())
        };
        rig.answer(
            &sent,
            &Struct::new().with("Groups", sent.body.structs("Groups").map(answer).collect::<Vec<_>>()),
        );
    }
    let reply = rig.reply();
    let word = |topic: &Struct| {
        let by_id = rig.topic_ids.name(uuid::Uuid::from_bytes(topic.uuid("TopicId"))).unwrap_or_default();
        format!(
            "{}{}",
            topic.opt_str(name).unwrap_or(&by_id),
            if codes(topic).contains(&29) { "!" } else { "" }
        )
    };
    reply
        .structs("Groups")
        .map(|group| group.structs("Topics").map(word).collect::<Vec<_>>().join(" "))
        .collect()
}

const APIS: [(i16, i16); 4] = [(9, 8), (9, 9), (9, 10), (90, 0)];

#[test]
fn a_group_that_is_named_twice_shows_no_hidden_topic() {
    for api in APIS {
        assert_eq!(offsets(Rig::ruled(ACLS), api, &[None, Some(&[])]), ["orders", ""], "{api:?}");
    }
}

#[test]
fn each_entry_of_a_group_gets_its_own_refusals() {
    for api in APIS {
        let answers = offsets(Rig::ruled(ACLS), api, &[Some(&["lines"]), None, Some(&["orders", "lines"])]);
        assert_eq!(answers, ["lines!", "orders", "orders lines!"], "{api:?}");
    }
}

#[test]
fn in_a_mesh_each_entry_of_a_group_gets_its_own_offsets() {
    for api in APIS {
        let clusters =
            [cluster("primary", Some(primary_topics())), cluster("secondary", Some(secondary_topics()))];
        let rig = Rig::mesh(&clusters, routes(&[("orders", 0), ("lines", 1)]), 6);
        let answers = offsets(rig, api, &[Some(&["lines"]), Some(&[]), None, Some(&["orders"])]);
        assert_eq!(answers, ["lines", "", "orders lines", "orders"], "{api:?}");
    }
}

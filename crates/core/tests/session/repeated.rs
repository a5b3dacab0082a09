//! Requests that name something twice: each entry is authorized and answered by itself.

use crate::{
    authorization::{codes, texts},
    harness::{Rig, cluster, primary_topics, secondary_topics},
    mesh::routes,
    reserved::{EVERYTHING, apis, filled, with_state},
};
use pointsman_core::{cluster::topology::CoordinatorKind, limits};
use pointsman_wire::{
    Entity, tables,
    value::{Struct, Value},
};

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

/// Topic, group and transactional id.
type Names = [&'static str; 3];

const ALLOWED: Names = ["orders", "g", "tx"];
const HIDDEN: Names = ["lines", "hidden-group", "hidden-transaction"];
const LINES: u128 = 0xa2;
const ONLY_ALLOWED: &str = "
- { allow: 'User:*', operations: ALL, topic: orders }
- { allow: 'User:*', operations: ALL, group: g }
- { allow: 'User:*', operations: ALL, transactional_id: tx }";

fn ruled(acls: &str) -> Rig {
    let rig = with_state(Rig::ruled(acls));
    let topology = &rig.view.home().clusters[0].topology;
    topology.set_coordinator(CoordinatorKind::Group, HIDDEN[1], Some(1));
    topology.set_coordinator(CoordinatorKind::Transaction, HIDDEN[2], Some(1));
    rig
}

fn request(rig: &Rig, api: (i16, i16), [topic, group, transaction]: Names) -> (Struct, Vec<Entity>) {
    let message = tables::request(api.0, api.1).expect("offered");
    filled(message, api, (topic, rig.virtual_id(topic).into_bytes()), [group, transaction])
}

/// Sends a request whose arrays have two entries for each of `order`. Returns whether a hidden name reaches a broker.
fn reveals(acls: &str, api: (i16, i16), order: [Names; 3]) -> bool {
    let mut rig = ruled(acls);
    let [mut body, second, third] = order.map(|names| request(&rig, api, names).0);
    for (field, more) in second.fields().chain(third.fields()) {
        if let (Some(entries), Value::Array(more)) = (body.array_mut(field), more) {
            entries.extend(more.iter().cloned());
        }
    }
    rig.ask(api.0, api.1, &body);
    rig.wait(limits::LOOKUP_WAIT);
    let (sent, id) = (rig.sent_bytes().concat(), LINES.to_be_bytes());
    let mut hidden = HIDDEN.iter().map(|name| name.as_bytes()).chain([&id[..]]);
    hidden.any(|hidden| sent.windows(hidden.len()).any(|bytes| bytes == hidden))
}

#[test]
fn no_api_passes_a_hidden_name_that_is_repeated_among_allowed_ones() {
    let (mut open, mut tried) = (Vec::new(), 0);
    let cases = apis().flat_map(|api| [0, 1, 2].map(|kind| (api, kind)));
    // The description of a topology is only text. As in Kafka, the transactional id of a Produce counts only with transactional batches.
    for (api, kind) in cases.filter(|((key, _), kind)| !matches!((key, kind), (93, _) | (0, 2))) {
        let mut other = ALLOWED;
        other[kind] = HIDDEN[kind];
        for order in [[ALLOWED, other, ALLOWED], [other, ALLOWED, other]] {
            tried += usize::from(reveals(EVERYTHING, api, order));
            open.extend(reveals(ONLY_ALLOWED, api, order).then_some((api, order)));
        }
    }
    assert!(tried > 300 && open.is_empty(), "{} of {tried}: {open:?}", open.len());
}

/// Asks twice about an allowed group or transaction. Returns whether the client learns of the hidden topic in the broker's answers.
fn shows(acls: &str, api: (i16, i16)) -> bool {
    let mut rig = ruled(acls);
    let (body, asked) = request(&rig, api, ALLOWED);
    let message = tables::response(api.0, api.1).expect("offered");
    let (answer, told) = filled(message, api, (HIDDEN[0], LINES.to_be_bytes()), [ALLOWED[1], ALLOWED[2]]);
    if asked.is_empty() || asked.contains(&Entity::TopicName) || !told.contains(&Entity::TopicName) {
        return false;
    }
    rig.ask(api.0, api.1, &body);
    for sent in rig.sent() {
        rig.answer(&sent, &answer);
    }
    texts(&Value::from(rig.reply())).contains(&HIDDEN[0])
}

#[test]
fn no_description_of_a_repeated_group_or_transaction_shows_a_hidden_topic() {
    let describing: Vec<_> = apis().filter(|api| shows(EVERYTHING, *api)).collect();
    assert!([65, 69, 77, 89].iter().all(|key| describing.contains(&(*key, 0))), "{describing:?}");
    assert_eq!(Vec::from_iter(describing.into_iter().filter(|api| shows(ONLY_ALLOWED, *api))), []);
}

//! Pointsman's own topics, groups and stamps are closed to clients, whatever the ACLs say.

use crate::{
    authorization::{codes, texts},
    bodies::{code, errors, good, metadata, newest, places, produce},
    harness::{Rig, cluster, observation, primary_topics, topic},
    mesh::routes,
    produce_stream::{by_id, feed, frame, left},
};
use pointsman_core::{
    cluster::topology::CoordinatorKind::{Group, Transaction},
    limits,
    log::Stamp,
    observe::metrics::CloseReason,
    rules,
};
use pointsman_wire::{
    Entity,
    sample::sample,
    schema::Message,
    tables,
    value::{Struct, Value},
};
use proptest::{prelude::*, test_runner::RngSeed};

const STATE: &str = "__pointsman-main";
const REAL_ID: u128 = 0xee;
const GROUPS: [&str; 2] = ["pointsman-reset-00", "pointsman-copy"];
pub(crate) const EVERYTHING: &str = "
- { allow: 'User:*', operations: ALL, topic: '*' }
- { allow: 'User:*', operations: ALL, group: '*' }
- { allow: 'User:*', operations: ALL, transactional_id: '*' }
- { allow: 'User:*', operations: ALL, cluster: kafka-cluster }";
/// Without ACLs, with ACLs that allow everything, and as a mesh.
const SETUPS: [fn() -> Rig; 3] = [
    || with_state(Rig::new()),
    || with_state(Rig::ruled(EVERYTHING)),
    || with_state(Rig::mesh(&[cluster("primary", None)], routes(&[("*", 0)]), 3)),
];

pub(crate) fn with_state(mut rig: Rig) -> Rig {
    let topology = rig.view.home().clusters[0].topology.clone();
    let topics = [primary_topics(), vec![topic(STATE, REAL_ID, &[1, 1], 3)]].concat();
    topology.merge(&observation("primary", topics), rig.now);
    GROUPS.iter().chain(&["g"]).for_each(|group| topology.set_coordinator(Group, group, Some(1)));
    topology.set_coordinator(Transaction, "tx", Some(1));
    rig.tick();
    rig
}

/// A request whose arrays all name this topic or group twice. Also returns the kinds of names in it.
fn naming(key: i16, version: i16, topic: (&str, [u8; 16]), group: &str) -> (Struct, Vec<Entity>) {
    filled(tables::request(key, version).expect("offered"), (key, version), topic, [group, "tx"])
}

/// The same for any message and transactional id.
pub(crate) fn filled(
    message: &'static Message,
    (key, version): (i16, i16),
    (topic, id): (&str, [u8; 16]),
    [group, transaction]: [&str; 2],
) -> (Struct, Vec<Entity>) {
    let mut named = Vec::new();
    let resource = if group == "g" { (2, Entity::TopicName) } else { (32, Entity::GroupId) };
    let body = sample(message, version, &mut |_, field| {
        let entity = match field.name {
            "ReplicaId" | "Acks" | "CurrentLeaderEpoch" => return Some((-1).into()),
            "ErrorCode" | "KeyType" | "SessionId" | "SessionEpoch" | "ShareSessionEpoch" => {
                return Some(0.into());
            }
            "ResourceType" => return Some(resource.0.into()),
            "ForgottenTopicsData" => return Some(Value::Array(Vec::new())),
            "Name" if key == 20 => return Some(Value::Null),
            "ResourceName" => resource.1,
            "Key" | "CoordinatorKeys" if key == 10 => Entity::GroupId,
            _ => field.entity,
        };
        let value = match entity {
            Entity::TopicName => Value::from(topic),
            Entity::TopicId => Value::Uuid(id),
            Entity::GroupId => group.into(),
            Entity::TransactionalId => transaction.into(),
            _ => return None,
        };
        named.push(if entity == Entity::TopicId { Entity::TopicName } else { entity });
        let is_array = matches!(field.ty, pointsman_wire::schema::Type::Array(_));
        Some(if is_array { Value::Array(vec![value; 2]) } else { value })
    });
    (body, named)
}

/// Each API and version, except logins, ACLs and DescribeQuorum, which is about the metadata log only.
pub(crate) fn apis() -> impl Iterator<Item = (i16, i16)> {
    let apis = rules::ours().apis.into_iter().filter(|(key, _)| !matches!(key, 17 | 18 | 29..=31 | 36 | 55));
    apis.flat_map(|(key, (min, max))| (min..=max).map(move |version| (key, version)))
}

/// Whether one of these names or ids reaches a broker, or the client gets no error.
fn gets_through(mut rig: Rig, (key, version): (i16, i16), body: &Struct, closed: &[&[u8]]) -> bool {
    rig.ask(key, version, body);
    rig.wait(limits::LOOKUP_WAIT);
    let sent = rig.sent_bytes().concat();
    if sent.is_empty() {
        return rig.replies().iter().all(|reply| codes(&reply.body).iter().all(|code| *code == 0));
    }
    closed.iter().any(|closed| sent.windows(closed.len()).any(|bytes| bytes == *closed))
}

#[test]
fn no_api_reaches_a_reserved_topic_by_name_or_id() {
    let (mut open, mut tried, real) = (Vec::new(), 0, REAL_ID.to_be_bytes());
    for (number, setup) in SETUPS.iter().enumerate() {
        // DescribeLogDirs and ListPartitionReassignments only list, and the description of a topology is only text.
        for (key, version) in apis().filter(|(key, _)| !matches!(key, 35 | 46 | 93)) {
            for is_real in [false, true] {
                let rig = setup();
                let id = if is_real { real } else { rig.virtual_id(STATE).into_bytes() };
                let (body, named) = naming(key, version, (STATE, id), "g");
                if named.contains(&Entity::TopicName) {
                    tried += 1;
                    let is_open = gets_through(rig, (key, version), &body, &[STATE.as_bytes(), &real]);
                    open.extend(is_open.then_some((number, key, version, is_real)));
                }
            }
        }
    }
    assert!(tried > 600 && open.is_empty(), "{} of {tried}: {open:?}", open.len());
}

#[test]
fn no_api_reaches_a_reserved_group() {
    let (mut open, mut tried) = (Vec::new(), 0);
    for (setup, group) in SETUPS.iter().flat_map(|setup| GROUPS.map(|group| (setup, group))) {
        for (key, version) in apis() {
            let rig = setup();
            let (body, named) =
                naming(key, version, ("orders", rig.virtual_id("orders").into_bytes()), group);
            if named.contains(&Entity::GroupId) {
                tried += 1;
                open.extend(
                    gets_through(rig, (key, version), &body, &[group.as_bytes()]).then_some((key, version)),
                );
            }
        }
    }
    assert!(tried > 400 && open.is_empty(), "{} of {tried}: {open:?}", open.len());
}

#[test]
fn a_streamed_produce_loses_only_its_reserved_topic() {
    for setup in SETUPS {
        let (mut rig, body) = (setup(), produce(&[(STATE, &[0]), ("orders", &[0])], -1, None));
        assert!(feed(&mut rig, &frame(9, &body), []));
        let sent = left(&mut rig).remove(0);
        assert_eq!(places(&sent), [("orders".to_owned(), 0)]);
        rig.answer(&sent, &good(&sent));
        assert_eq!(errors(0, &rig.reply()), [code(STATE, 0, 29), code("orders", 0, 0)]);

        let silent = by_id(&rig, produce(&[(STATE, &[0])], 0, None));
        feed(&mut rig, &frame(13, &silent), []);
        assert!(rig.sent_bytes().is_empty());
        assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthorized));
    }
}

/// Kafka refuses a topic whose name differs from an existing one only in `.` and `_`.
#[test]
fn no_client_creates_a_topic_that_collides_with_a_reserved_one() {
    let mut rig = Rig::new();
    rig.ask(19, 5, &Struct::new().with("Topics", vec![Struct::new().with("Name", "._pointsman-main")]));
    assert!(rig.sent().is_empty() && codes(&rig.reply()).contains(&29));
}

/// Consumers with a pattern, and tools that describe all that is listed, would fail otherwise.
#[test]
fn lists_leave_out_reserved_names() {
    let list = |array, field, names: [&str; 3]| {
        Struct::new().with(array, names.map(|name| Struct::new().with(field, name)).to_vec())
    };
    let topics = list("Topics", "Name", [STATE, "orders", "__pointsman-main-switches"]);
    let cursor = Struct::new().with("TopicName", "orders");
    let resources =
        [STATE, "orders"].map(|name| Struct::new().with("ResourceName", name).with("ResourceType", 2));
    let lists = [
        (3, 1, metadata(), topics.clone()),
        (3, newest(3), metadata(), topics.clone()),
        (16, 4, Struct::new(), list("Groups", "GroupId", [GROUPS[0], GROUPS[1], "orders"])),
        (35, 4, metadata(), Struct::new().with("Results", vec![topics.clone(), topics.clone()])),
        (46, 0, metadata(), topics.clone()),
        (74, 1, Struct::new(), Struct::new().with("ConfigResources", resources.to_vec())),
        (75, 0, Struct::new(), topics.with("NextCursor", cursor)),
    ];
    for (setup, (key, version, request, response)) in
        SETUPS.iter().flat_map(|of| lists.iter().map(move |list| (of, list)))
    {
        let mut rig = setup();
        rig.ask(*key, *version, request);
        for sent in rig.sent() {
            rig.answer(&sent, response);
        }
        let reply = Value::from(rig.reply());
        let shown = texts(&reply);
        assert!(shown.contains(&"orders") && !shown.concat().contains("pointsman"), "api {key}: {shown:?}");
    }
}

#[test]
fn a_pattern_that_the_broker_resolves_assigns_no_reserved_topic() {
    let mut rig = SETUPS[0]();
    rig.ask(
        68,
        1,
        &Struct::new().with("GroupId", "g").with("MemberId", "m").with("SubscribedTopicRegex", ".*"),
    );
    let sent = rig.sent_one();
    let assigned = [REAL_ID, 0xa1]
        .map(|id| Struct::new().with("TopicId", id.to_be_bytes()).with("Partitions", vec![Value::from(0)]));
    let assignment = Struct::new().with("TopicPartitions", assigned.to_vec());
    rig.answer(
        &sent,
        &Struct::new().with("MemberId", "m").with("MemberEpoch", 1).with("Assignment", assignment),
    );
    let reply = rig.reply();
    let topics = reply.nested("Assignment").expect("an assignment").structs("TopicPartitions");
    assert_eq!(
        topics.map(|topic| topic.uuid("TopicId")).collect::<Vec<_>>(),
        [rig.virtual_id("orders").into_bytes()]
    );
}

fn about(field: &'static str, text: &str) -> Struct {
    let topic =
        Struct::new().with("Name", "orders").with("Partitions", vec![Struct::new().with(field, text)]);
    Struct::new().with("Topics", vec![topic])
}

fn text_of(body: &Struct, field: &str) -> String {
    body.structs("Topics").flat_map(|topic| topic.structs("Partitions")).map(|of| of.str(field)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn commit_metadata_is_never_stored_as_a_stamp_and_comes_back_unchanged(
        pieces in prop::collection::vec(prop::sample::select(vec!["x", "é", "~", "#log:1h4/0", "|pointsman-moved:1:4"]), 0..4),
        (key, version) in prop::sample::select(vec![(8, 7), (8, 8), (28, 3)]),
        setup in 0..2_usize,
        fetch_version in 5..8_i16,
    ) {
        let (mut rig, text) = (SETUPS[setup](), pieces.concat());
        let commit = about("CommittedMetadata", &text).with("GroupId", "g");
        rig.ask(key, version, &if key == 28 { commit.with("TransactionalId", "tx") } else { commit });
        let stored = text_of(&rig.sent_one().body, "CommittedMetadata");
        prop_assert!(Stamp::take(&mut stored.clone()).is_none() && !stored.ends_with(":1:4"), "{stored}");
        prop_assert!(text.contains(':') || stored == text);

        rig.reconnect();
        rig.ask(9, fetch_version, &Struct::new().with("GroupId", "g").with("Topics", Value::Null));
        let sent = rig.sent_one();
        rig.answer(&sent, &about("Metadata", &stored));
        prop_assert_eq!(text_of(&rig.reply(), "Metadata"), text);
    }
}

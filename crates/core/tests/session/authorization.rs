//! What a client may do: refused requests reach no broker, and of mixed ones only what is allowed does.

use crate::{
    bodies::{code, errors, fetch, good, metadata, newest, places, produce},
    harness::Rig,
    produce_stream::{feed, frame, left},
    producer_ids::{produce_records, sound},
    split::{assert_linear, processor_time},
};
use pointsman_core::{
    cluster::topology::CoordinatorKind, observe::metrics::CloseReason, rules, support::error,
};
use pointsman_wire::{
    sample::sample,
    tables,
    value::{Struct, Value},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Wake, Waker},
};

const TOPIC_REFUSED: i16 = 29;
const GROUP_REFUSED: i16 = 30;
const CLUSTER_REFUSED: i16 = 31;
/// The authorization errors for topics, groups, the cluster, transactional ids, and tokens, which nobody gets.
const REFUSALS: [i16; 5] = [TOPIC_REFUSED, GROUP_REFUSED, CLUSTER_REFUSED, 53, 64];
/// One topic may be used, everything else not.
const ORDERS: &str = "- { allow: 'User:*', operations: [READ, WRITE], topic: orders }";

/// All error codes of an answer.
pub(crate) fn codes(body: &Struct) -> Vec<i16> {
    let each = |(name, value): (&str, &Value)| match value {
        Value::Int(code) if name.ends_with("ErrorCode") => vec![i16::try_from(*code).expect("a code")],
        Value::Struct(inner) => codes(inner),
        Value::Array(elements) => elements.iter().filter_map(Value::as_struct).flat_map(codes).collect(),
        _ => Vec::new(),
    };
    body.fields().flat_map(each).collect()
}

/// The texts of a request.
pub(crate) fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(elements) => elements.iter().flat_map(texts).collect(),
        Value::Struct(fields) => fields.fields().flat_map(|(_, value)| texts(value)).collect(),
        _ => Vec::new(),
    }
}

/// Every api that is offered, in every version: a client without rights is refused, or the question is one that everybody may ask, of
/// which no name is left.
#[test]
fn without_rights_no_name_reaches_a_broker() {
    // Metadata, ListGroups, DescribeCluster, ListTransactions, telemetry: their answers are filtered, or say nothing of resources.
    const OPEN: [i16; 6] = [3, 16, 60, 66, 71, 72];
    let mut refused = 0;
    for (key, (min, max)) in rules::ours().apis {
        for version in (min..=max).filter(|_| !matches!(key, 17 | 18 | 36)) {
            let message = tables::request(key, version).expect("offered");
            let body = sample(message, version, &mut |_, field| match field.name {
                "ReplicaId" | "Acks" => Some((-1).into()),
                "KeyType" | "SessionId" | "SessionEpoch" | "ShareSessionEpoch" => Some(0.into()),
                _ => None,
            });
            let mut rig = Rig::ruled("[]");
            rig.ask(key, version, &body);
            let sent = rig.sent();
            if let Some(sent) = sent.first() {
                assert!(OPEN.contains(&key), "api {key} version {version} is sent: {sent:#?}");
                let left = Value::from(sent.body.clone());
                let names =
                    texts(&left).into_iter().filter(|text| text.ends_with("-0") || text.ends_with("-1"));
                assert!(key != 3 || names.count() == 0, "api {key} version {version}: {left:?}");
                continue;
            }
            let reply = rig.reply();
            let codes = codes(&reply);
            if key == 35 && version < 3 {
                // It shows no directories, and has no error.
                continue;
            }
            // An id that nobody was told is unknown.
            let known = |code: &i16| REFUSALS.contains(code) || *code == 100;
            assert!(codes.iter().any(known), "api {key} version {version}: {reply:?}");
            refused += 1;
        }
    }
    assert!(refused > 250, "only {refused} requests were refused");
}

#[test]
fn of_a_mixed_request_the_allowed_part_is_served() {
    let both: &[(&str, &[i32])] = &[("orders", &[0]), ("lines", &[0, 2])];
    for (key, version, body) in [(0, 9, produce(both, -1, None)), (1, 12, fetch(both))] {
        let mut rig = Rig::ruled(ORDERS);
        rig.ask(key, version, &body);
        let sent = rig.sent_one();
        assert_eq!(places(&sent), [("orders".to_owned(), 0)]);
        rig.answer(&sent, &good(&sent));
        let expected =
            [code("orders", 0, 0), code("lines", 0, TOPIC_REFUSED), code("lines", 2, TOPIC_REFUSED)];
        assert_eq!(errors(key, &rig.reply()), expected);
    }
}

#[test]
fn of_a_large_produce_the_allowed_part_is_served() {
    let mut rig = Rig::ruled(ORDERS);
    let body = produce(&[("lines", &[0]), ("orders", &[0])], -1, None);
    assert!(feed(&mut rig, &frame(9, &body), []));
    let sent = left(&mut rig).remove(0);
    assert_eq!(places(&sent), [("orders".to_owned(), 0)]);
    rig.answer(&sent, &good(&sent));
    assert_eq!(errors(0, &rig.reply()), [code("lines", 0, TOPIC_REFUSED), code("orders", 0, 0)]);
}

#[test]
fn a_producer_that_expects_no_answer_is_disconnected() {
    let body = produce(&[("lines", &[0])], 0, None);
    let mut rig = Rig::ruled(ORDERS);
    rig.ask(0, 9, &body);
    assert!(rig.sent().is_empty());
    assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthorized));
    let mut rig = Rig::ruled(ORDERS);
    feed(&mut rig, &frame(9, &body), []);
    assert!(rig.sent_bytes().is_empty());
    assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthorized));
}

#[test]
fn topics_that_a_client_may_not_see_are_in_no_metadata() {
    let version = newest(3);
    let topic = |name: &str| Struct::new().with("Name", name);
    let names = |body: &Struct| {
        body.structs("Topics").map(|t| (t.str("Name").to_owned(), t.i16("ErrorCode"))).collect::<Vec<_>>()
    };
    let mut rig = Rig::ruled(ORDERS);
    rig.ask(3, version, &metadata());
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new().with("Topics", vec![topic("lines"), topic("orders")]));
    assert_eq!(names(&rig.reply()), [("orders".to_owned(), 0)]);
    // By name: refused, whether it is there or not, and not made.
    let asked = vec![topic("lines"), topic("none"), topic("orders")];
    rig.ask(3, version, &Struct::new().with("Topics", asked).with("AllowAutoTopicCreation", true));
    let sent = rig.sent_one();
    assert_eq!(names(&sent.body), [("orders".to_owned(), 0)]);
    rig.answer(&sent, &Struct::new().with("Topics", vec![topic("orders")]));
    let expected = [("orders", 0), ("lines", TOPIC_REFUSED), ("none", TOPIC_REFUSED)];
    assert_eq!(names(&rig.reply()), expected.map(|(name, code)| (name.to_owned(), code)));
}

#[test]
fn a_right_that_was_used_gives_no_other_and_ends_with_its_acl() {
    let [orders, lines] = &["orders", "lines"].map(|topic| [(topic, &[0][..])]);
    let mut rig = Rig::ruled(&ORDERS.replace("READ, ", ""));
    for _ in 0..3 {
        rig.ask(0, 9, &produce(orders, -1, None));
        let sent = rig.sent_one();
        rig.answer(&sent, &good(&sent));
        assert_eq!(errors(0, &rig.reply()), [code("orders", 0, 0)]);
        rig.ask(1, 12, &fetch(orders));
        assert_eq!(errors(1, &rig.reply()), [code("orders", 0, TOPIC_REFUSED)]);
        rig.ask(0, 9, &produce(lines, -1, None));
        assert_eq!(errors(0, &rig.reply()), [code("lines", 0, TOPIC_REFUSED)]);
        rig.ask(0, 9, &produce_records(orders, &sound(5, 0, 16, 50)).with("TransactionalId", "tx"));
        assert_eq!(errors(0, &rig.reply()), [code("orders", 0, 53)]);
    }

    rig.acls().store([].into());

    rig.ask(0, 9, &produce(orders, -1, None));
    assert_eq!(errors(0, &rig.reply()), [code("orders", 0, TOPIC_REFUSED)]);
}

/// A session holds partitions that were judged when it began.
#[test]
fn acls_that_change_count_for_open_fetch_sessions() {
    let in_session = |places, epoch| fetch(places).with("SessionId", 77).with("SessionEpoch", epoch);
    let orders: &[(&str, &[i32])] = &[("orders", &[0])];
    let mut rig = Rig::ruled(ORDERS);
    rig.ask(1, 12, &in_session(orders, 0).with("SessionId", 0));
    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent).with("SessionId", 77));
    rig.reply();
    rig.ask(1, 12, &in_session(&[], 1));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new().with("SessionId", 77));
    rig.reply();

    rig.acls().store([].into());

    rig.ask(1, 12, &in_session(&[], 2));
    assert_eq!(rig.reply().i16("ErrorCode"), error::FETCH_SESSION_ID_NOT_FOUND);
    rig.ask(1, 12, &fetch(orders));
    assert_eq!(errors(1, &rig.reply()), [code("orders", 0, TOPIC_REFUSED)]);
    assert!(rig.sent().is_empty());
}

fn creation(principal: &str) -> Struct {
    let rule = Struct::new()
        .with("ResourceType", 2)
        .with("ResourceName", "lines")
        .with("ResourcePatternType", 3)
        .with("Principal", principal)
        .with("Host", "*")
        .with("Operation", 3)
        .with("PermissionType", 3);
    Struct::new().with("Creations", vec![rule])
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

const ADMIN: &str = "- { allow: User:ANONYMOUS, operations: ALTER, cluster: kafka-cluster }";

#[test]
fn acls_are_changed_by_who_may_and_count_when_they_are_stored() {
    let (mut rig, changes) = Rig::ruled_and_changed(ADMIN);
    let woken = Arc::new(Woken(AtomicBool::new(false)));
    let waker = Waker::from(woken.clone());
    rig.ask(30, 3, &creation("User:billing"));
    // Other requests go on meanwhile, and their answers wait.
    let all = ["ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"];
    let all = all.into_iter().fold(Struct::new(), |filter, field| filter.with(field, 1));
    let names = ["ResourceNameFilter", "PrincipalFilter", "HostFilter"];
    rig.ask(29, 3, &names.into_iter().fold(all, |filter, field| filter.with(field, Value::Null)));
    assert!(!rig.session.poll_news(&waker) && rig.replies().is_empty());

    let mut change = changes.lock().expect("no panic").remove(0);
    let mut entries = rig.acls().load().entries.clone();
    change.make(&mut entries);
    assert_eq!((entries.len(), rig.acls().store(entries)), (2, true));
    change.done(Ok(()));

    assert!(woken.0.load(Ordering::Relaxed) && rig.session.poll_news(&waker));
    rig.tick();
    let replies = rig.replies();
    assert_eq!(codes(&replies[0].body), [0]);
    // It was answered before the change.
    let seen: Vec<&str> = replies[1].body.structs("Resources").map(|r| r.str("ResourceName")).collect();
    assert_eq!(seen, ["kafka-cluster"]);
}

#[test]
fn acls_that_cannot_be_changed_say_so() {
    let mut rig = Rig::ruled(ADMIN);
    rig.ask(30, 3, &creation("User:billing"));
    let reply = rig.reply();
    let result = reply.structs("Results").next().expect("one");
    assert!(result.i16("ErrorCode") == 44 && result.str("ErrorMessage").contains("read-only"), "{reply:?}");
    let (mut rig, changes) = Rig::ruled_and_changed(ADMIN);
    rig.ask(30, 3, &creation("billing"));
    let change = changes.lock().expect("no panic").remove(0);
    change.done(Err("the disk is full".into()));
    rig.tick();
    assert_eq!(codes(&rig.reply()), [42], "a principal without a type");
    assert!(rig.sent().is_empty());
}

#[test]
fn acl_changes_that_are_dropped_are_answered_with_an_error() {
    let (mut rig, changes) = Rig::ruled_and_changed(ADMIN);
    let names = ["ResourceNameFilter", "PrincipalFilter", "HostFilter"];
    let all = ["ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"];
    let filter = all.into_iter().fold(Struct::new(), |filter, field| filter.with(field, 1));
    let filter = names.into_iter().fold(filter, |filter, field| filter.with(field, Value::Null));
    let deletion = Struct::new().with("Filters", vec![filter]);
    for (key, request, results) in
        [(30, creation("User:billing"), "Results"), (31, deletion, "FilterResults")]
    {
        rig.ask(key, 3, &request);
        assert!(rig.replies().is_empty());
        changes.lock().expect("no panic").clear();
        rig.tick();
        let reply = rig.reply();
        let codes: Vec<_> = reply.structs(results).map(|result| result.i16("ErrorCode")).collect();
        assert_eq!(codes, [-1], "{reply:?}");
    }
}

/// After a switch Pointsman asks for a new producer id in the name of a transactional producer. Whoever only pretends to be that
/// producer must not bring it about: it would fence the real one.
#[test]
fn a_stranger_to_a_transaction_sets_nothing_off() {
    let rules = "- { allow: 'User:*', operations: WRITE, topic: orders }\n- { allow: 'User:*', operations: WRITE, transactional_id: tx }";
    let mut rig = Rig::ruled(rules);
    for cluster in [&rig.primary, &rig.secondary] {
        cluster.topology.set_coordinator(CoordinatorKind::Transaction, "tx", Some(2));
    }
    rig.ask(22, 4, &Struct::new().with("TransactionalId", "tx").with("TransactionTimeoutMs", 9_000));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new().with("ProducerId", 5).with("ProducerEpoch", 0));
    let id = rig.reply().int("ProducerId");
    rig.switch();
    let batch = sound(id, 0, 16, 50);
    let records = produce_records(&[("orders", &[1])], &batch);
    rig.ask(0, 9, &records.with("TransactionalId", "mine"));
    assert_eq!(errors(0, &rig.reply()), [code("orders", 1, 53)]);
    assert!(rig.sent().is_empty());
}

/// A transaction that never times out can hold up all readers of a topic.
#[test]
fn a_transaction_in_two_phases_needs_its_own_right() {
    let rule =
        |operations| format!("- {{ allow: 'User:*', operations: {operations}, transactional_id: tx }}");
    let refusals = |operations, in_two_phases: bool| {
        let mut rig = Rig::ruled(&rule(operations));
        for cluster in [&rig.primary, &rig.secondary] {
            cluster.topology.set_coordinator(CoordinatorKind::Transaction, "tx", Some(2));
        }
        let wish = Struct::new().with("TransactionalId", "tx").with("Enable2Pc", in_two_phases);
        rig.ask(22, newest(22), &wish);
        if rig.sent().is_empty() { codes(&rig.reply()) } else { Vec::new() }
    };
    assert!(refusals("WRITE", false).is_empty());
    assert_eq!(refusals("WRITE", true), [53]);
    assert!(refusals("[WRITE, TWO_PHASE_COMMIT]", true).is_empty());
}

/// The broker resolves a member's expression with the rights of Pointsman's user.
#[test]
fn a_member_with_an_expression_learns_of_no_secret_topic() {
    let mut rig = Rig::ruled(&format!("{ORDERS}\n- {{ allow: 'User:*', operations: READ, group: g }}"));
    rig.primary.topology.set_coordinator(CoordinatorKind::Group, "g", Some(2));
    let join = Struct::new().with("GroupId", "g").with("MemberId", "m").with("SubscribedTopicRegex", ".*");
    rig.ask(68, 1, &join);
    let sent = rig.sent_one();
    let topologies = rig.primary.topology.load();
    let assigned = ["orders", "lines"].map(|topic| {
        let id = topologies.topics[topic].id;
        Struct::new().with("TopicId", *id.as_bytes()).with("Partitions", vec![Value::from(0)])
    });
    let assignment = Struct::new().with("TopicPartitions", assigned.to_vec());
    rig.answer(
        &sent,
        &Struct::new().with("MemberId", "m").with("MemberEpoch", 1).with("Assignment", assignment),
    );
    let reply = rig.reply();
    let reported = reply.nested("Assignment").expect("an assignment");
    let topics: Vec<_> = reported.structs("TopicPartitions").map(|topic| topic.uuid("TopicId")).collect();
    assert_eq!(topics, [*rig.virtual_id("orders").as_bytes()]);
}

/// Whoever may see topics can name very many that are not there, and others wait for the same thread.
#[test]
fn topics_that_a_client_may_not_create_are_found_in_linear_time() {
    let rule = "- { allow: 'User:*', operations: DESCRIBE, topic: t, pattern: prefixed }";
    let time_of = |count: u32| {
        let topics: Vec<_> =
            (0..count).map(|number| Struct::new().with("Name", &*format!("t{number}"))).collect();
        let body = Struct::new().with("Topics", topics);
        let once = || {
            let mut rig = Rig::ruled(rule);
            let started = processor_time();
            rig.ask(3, 3, &body);
            assert_eq!(rig.sent_one().body.array("Topics").len(), 0);
            processor_time().saturating_sub(started)
        };
        (0..3).map(|_| once()).min().unwrap_or_default()
    };
    assert_linear(time_of(3_000), time_of(24_000));
}

#[test]
fn the_description_of_a_topology_shows_no_hidden_topic() {
    let acls = "- { allow: 'User:*', operations: DESCRIBE, group: g }\n- { allow: 'User:*', operations: DESCRIBE, topic: orders }\n";
    for (sink, code) in [("orders", 0), ("lines", 29)] {
        let mut rig = Rig::ruled(acls);
        rig.primary.topology.set_coordinator(
            pointsman_core::cluster::topology::CoordinatorKind::Group,
            "g",
            Some(1),
        );
        let part = Struct::new().with("Nodes", vec![Struct::new().with("SinkTopic", sink)]);
        let description = Struct::new().with("Subtopologies", vec![part]);
        let group = Struct::new().with("GroupId", "g").with("TopologyDescription", description);
        rig.ask(89, 1, &Struct::new().with("GroupIds", vec![Value::from("g")]));

        let sent = rig.sent_one();
        rig.answer(&sent, &Struct::new().with("Groups", vec![group]));

        let answer = rig.reply();
        assert_eq!(answer.structs("Groups").map(|of| of.i16("ErrorCode")).collect::<Vec<_>>(), [code]);
        assert_eq!(format!("{answer:?}").contains(sink), code == 0);
    }
}

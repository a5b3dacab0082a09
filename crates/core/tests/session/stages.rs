//! A Produce has the same outcome whole and streamed, under each condition in which a stage refuses or holds it.

use crate::{
    authentication::realm,
    bodies::{TopicPartitions, errors, good, produce},
    harness::{MS, Rig, Sent, cluster, observation, primary_topics, topic},
    mesh::{mesh, standbys},
    one_log::{SECONDARY, SPANS, after_switch, change},
    openings,
    produce_stream::{by_id, feed, frame},
    producer_ids::{id_of, produce_records, sound},
    redirects,
    traffic::Governed,
    transactions::TRANSACTIONAL,
};
use bytes::Bytes;
use pointsman_core::{
    config::ProduceConfig,
    limits::{self, HOLD_WAIT, LOOKUP_WAIT},
    log::migration::{Extent, Placements},
    observe::metrics::CloseReason,
    routes::ChainIndex,
    snapshot::Barrier,
};
use pointsman_wire::value::Struct;
use std::{sync::Arc, time::Duration};
use uuid::Uuid;

const BOTH: TopicPartitions<'static> = &[("orders", &[0]), ("lines", &[2])];
const ONLY_LINES: &str = "- { allow: 'User:*', operations: [WRITE], topic: lines }";
/// The first version with leader hints, and the first with topic ids.
const BY_NAME: i16 = 10;
const BY_ID: i16 = 13;

/// A batch as a broker gets it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Written {
    /// Chain and node id.
    broker: (u32, i32),
    topic: (String, u128),
    partition: i32,
    acks: i16,
    records: Bytes,
}

#[derive(Debug, PartialEq, Eq)]
struct Outcome {
    written: Vec<Written>,
    codes: Vec<i16>,
    close: Option<CloseReason>,
    waited: Duration,
}

fn written(sent: &Sent) -> impl Iterator<Item = Written> {
    sent.body.structs("TopicData").flat_map(move |topic| {
        topic.structs("PartitionData").map(move |partition| Written {
            broker: (sent.to.chain, sent.node),
            topic: (topic.str("Name").to_owned(), u128::from_be_bytes(topic.uuid("TopicId"))),
            partition: partition.i32("Index"),
            acks: sent.body.i16("Acks"),
            records: partition.bytes("Records").cloned().unwrap_or_default(),
        })
    })
}

/// Brokers accept every batch, and their logs are empty.
fn answer(sent: &Sent) -> Struct {
    let mut answer = good(sent);
    let listed = answer.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions"));
    listed.for_each(|partition| partition.set("Offset", 0));
    answer
}

/// Plays the brokers and the clock until the request is over.
fn finish(mut rig: Rig) -> Outcome {
    let (began, mut batches) = (rig.now, Vec::new());
    for _ in 0..10_000 {
        if rig.session.is_receiving() && rig.close.is_none() {
            let mut rest = rig.take_rest();
            rig.receive(&mut rest);
        }
        let (sent, _) = rig.sent_pieces();
        batches.extend(sent.iter().flat_map(written));
        sent.iter().filter(|sent| sent.answered).for_each(|sent| rig.answer(sent, &answer(sent)));
        if !sent.is_empty() {
            continue;
        }
        let Some(deadline) = rig.session.deadline().filter(|_| rig.close.is_none()) else { break };
        if rig.session.in_flight() == 0 {
            break;
        }
        rig.wait(deadline - rig.now);
    }
    batches.sort();
    let codes =
        rig.replies().iter().flat_map(|reply| errors(0, &reply.body)).map(|(.., code)| code).collect();
    Outcome { written: batches, codes, close: rig.close.map(|close| close.reason), waited: rig.now - began }
}

/// The outcome of a request, which must be the same in both forms. `then` happens right after the client has sent it.
#[track_caller]
fn outcome_after(rig: impl Fn() -> Rig, (version, body): (i16, &Struct), then: impl Fn(&mut Rig)) -> Outcome {
    let [whole, streamed] = [false, true].map(|streams| {
        let mut rig = rig();
        let body = if version == BY_ID { by_id(&rig, body.clone()) } else { body.clone() };
        if streams {
            feed(&mut rig, &frame(version, &body), [30, 70]);
        } else {
            rig.ask(0, version, &body);
        }
        then(&mut rig);
        finish(rig)
    });
    assert_eq!(whole, streamed, "whole, and streamed");
    whole
}

#[track_caller]
fn outcome(rig: impl Fn() -> Rig, body: &Struct) -> Outcome {
    outcome_after(rig, (BY_NAME, body), |_| {})
}

fn plain(places: TopicPartitions<'_>) -> Struct {
    produce(places, -1, None)
}

fn silent(places: TopicPartitions<'_>) -> Struct {
    produce(places, 0, None)
}

fn idempotent(places: TopicPartitions<'_>, sequence: i32) -> Struct {
    produce_records(places, &sound(7, sequence, 0, 50))
}

fn with_breaker(rule: &'static str) -> impl Fn() -> Rig {
    move || {
        let governed = Governed::new("");
        governed.open(rule);
        governed.rig
    }
}

/// A mesh in which `apricots` has migrated to a topic with this id.
fn migrated_to(id: u128) -> Rig {
    let extent = |cluster: &str| Extent {
        cluster: cluster.into(),
        chain: Vec::new(),
        id: Uuid::from_u128(id),
        epoch: 0,
        partitions: vec![0..0, 0..0],
    };
    let (mut rig, mut placements) = (mesh(), Placements::default());
    placements.migrate(&"apricots".into(), &extent("c1"), &extent("c2")).expect("it can move");
    rig.place_topics(placements);
    rig
}

#[test]
fn without_a_login() {
    let outcome = outcome(|| Rig::letting_in(realm()), &plain(BOTH));
    assert_eq!((outcome.written.len(), outcome.close), (0, Some(CloseReason::NotAuthenticated)));
}

#[test]
fn above_a_limit_on_connections() {
    let second = || {
        let mut governed = Governed::new("limits: [{ connections: 1 }]");
        governed.rig.ask(0, BY_NAME, &silent(BOTH));
        governed.rig.sent();
        // The first connection stays open.
        std::mem::forget(governed.connect("alice"));
        governed.rig
    };
    let outcome = outcome(second, &plain(BOTH));
    assert_eq!((outcome.written.len(), outcome.close), (0, Some(CloseReason::Limited)));
}

#[test]
fn without_a_cluster() {
    let rig = || {
        let mut rig = Rig::new();
        rig.no_cluster();
        rig
    };
    assert_eq!(outcome(rig, &plain(BOTH)).codes, [6, 6]);
    assert_eq!(outcome(rig, &silent(BOTH)).close, Some(CloseReason::UpstreamFailed));
}

#[test]
fn without_the_right_to_a_topic() {
    assert_eq!(outcome(|| Rig::ruled(ONLY_LINES), &plain(BOTH)).codes, [29, 0]);
    assert_eq!(outcome(Rig::new, &plain(&[("__pointsman-state", &[0]), ("lines", &[2])])).codes, [29, 0]);
}

#[test]
fn without_the_right_to_a_topic_and_without_acks() {
    let outcome = outcome(|| Rig::ruled(ONLY_LINES), &silent(BOTH));
    assert_eq!((outcome.written.len(), outcome.close), (0, Some(CloseReason::NotAuthorized)));
}

#[test]
fn without_the_right_to_a_transactional_id() {
    let mut body = plain(&[("lines", &[0, 2])]).with("TransactionalId", "tx");
    let first = body.structs_mut("TopicData").flat_map(|topic| topic.structs_mut("PartitionData")).next();
    first.expect("a partition").set("Records", sound(5, 0, TRANSACTIONAL, 50));
    assert_eq!(outcome(|| Rig::ruled(ONLY_LINES), &body).codes, [53, 53]);
}

#[test]
fn with_produce_settings() {
    let rig = |settings| {
        move || {
            let mut rig = Rig::new();
            rig.change_chain(0, |chain| chain.produce = Some(settings));
            rig
        }
    };
    let small = ProduceConfig { max_batch_bytes: Some(10), ..ProduceConfig::default() };
    assert_eq!(outcome(rig(small), &plain(BOTH)).codes, [10, 10]);
    assert_eq!(outcome(rig(small), &silent(BOTH)).close, Some(CloseReason::BadRequest));
    let all = ProduceConfig { acks_all: true, ..ProduceConfig::default() };
    assert_eq!(outcome(rig(all), &produce(BOTH, 1, None)).written[1].acks, -1);
}

#[test]
fn in_a_transaction_of_another_cluster() {
    let rig = || {
        let mut rig = Rig::new();
        rig.switch();
        rig
    };
    assert_eq!(outcome(rig, &produce_records(BOTH, &sound(5, 4, TRANSACTIONAL, 50))).codes, [48, 48]);
}

#[test]
fn on_another_slot() {
    let rig = || redirects::switched(Rig::new(), redirects::JAVA);
    assert_eq!(outcome(rig, &idempotent(&[("orders", &[0, 1])], 1)).codes, [6, 0]);
}

#[test]
fn with_a_breaker_that_holds() {
    let rig = with_breaker("{ topic: orders }");
    let held = outcome(&rig, &plain(BOTH));
    assert_eq!((held.codes, held.waited), (vec![19, 0], HOLD_WAIT));
    assert_eq!(outcome(&rig, &idempotent(BOTH, 0)).waited, Duration::ZERO);
}

#[test]
fn with_a_breaker_that_refuses() {
    assert_eq!(outcome(with_breaker("{ topic: orders, mode: refuse }"), &plain(BOTH)).codes, [44, 0]);
}

#[test]
fn with_a_breaker_that_refuses_and_without_acks() {
    let outcome = outcome(with_breaker("{ topic: orders, mode: refuse }"), &silent(BOTH));
    assert_eq!((outcome.written.len(), outcome.close), (1, Some(CloseReason::Limited)));
}

#[test]
fn on_a_standby_that_is_behind() {
    let rig = || {
        let (mut rig, standby) = standbys::migrated();
        rig.switch_chain(1, &standby);
        rig
    };
    let places: TopicPartitions<'_> = &[("apricots", &[0]), ("bananas", &[0])];
    assert_eq!(outcome(rig, &plain(places)).codes, [6, 0]);
    let outcome = outcome(rig, &silent(places));
    assert_eq!((outcome.written.len(), outcome.close), (1, None));
}

#[test]
fn for_a_topic_that_was_created_again() {
    let rig = || {
        let mut rig = after_switch(SPANS);
        let before = rig.secondary.topology.load();
        change(&mut rig, |of| assert!(of.topics.learn(SECONDARY, &before, &of.logs)));
        let topics = vec![topic("orders", 0xc1, &[2, 1, 2], 5), topic("lines", 0xb2, &[1, 1, 1], 5)];
        rig.secondary.topology.merge(&observation("secondary", topics), rig.now);
        rig
    };
    assert_eq!(outcome(rig, &plain(BOTH)).codes, [6, 0]);
}

#[test]
fn for_a_topic_that_stays_unknown() {
    let outcome = outcome(Rig::new, &plain(&[("new", &[0, 1, 2])]));
    assert_eq!((outcome.written.len(), outcome.waited), (3, LOOKUP_WAIT));
}

#[test]
fn for_a_topic_id_that_becomes_known() {
    let rig = || Rig::with(cluster("primary", Some(vec![topic("lines", 0xa2, &[2], 3)])), Some(0));
    let outcome = outcome_after(rig, (BY_ID, &plain(&[("orders", &[0, 1])])), |rig| {
        rig.primary.topology.merge(&observation("primary", primary_topics()), rig.now);
        rig.wait(MS);
    });
    assert_eq!(outcome.written.iter().map(|batch| batch.topic.1).collect::<Vec<_>>(), [0xa1, 0xa1]);
}

#[test]
fn for_an_empty_log() {
    let outcome = outcome(openings::switched, &idempotent(&[("orders", &[1])], 10));
    assert_eq!(id_of(&outcome.written[0].records), openings::OPENING);
}

#[test]
fn behind_a_batch_that_a_switch_has_failed() {
    let rig = || {
        let mut rig = Rig::new();
        rig.ask(0, BY_NAME, &idempotent(&[("orders", &[0])], 10));
        rig.sent();
        rig.switch();
        rig.replies();
        rig
    };
    assert_eq!(outcome(rig, &idempotent(BOTH, 11)).codes, [6, 0]);
    let outcome = outcome(rig, &idempotent(BOTH, 11).with("Acks", 0));
    assert_eq!((outcome.written.len(), outcome.close), (1, None));
}

#[test]
fn without_a_route() {
    assert_eq!(outcome(mesh, &plain(&[("cherries", &[0]), ("apricots", &[1])])).codes, [3, 0]);
}

#[test]
fn without_a_route_and_without_acks() {
    let partly = outcome(mesh, &silent(&[("cherries", &[0]), ("apricots", &[1])]));
    assert_eq!((partly.written.len(), partly.close), (1, None));
    assert_eq!(outcome(mesh, &silent(&[("cherries", &[0])])).close, Some(CloseReason::BadRequest));
}

#[test]
fn for_a_migrated_topic_that_was_created_again() {
    assert_eq!(outcome(|| migrated_to(0xff), &plain(&[("apricots", &[0]), ("bananas", &[0])])).codes, [6, 0]);
}

#[test]
fn during_a_migration() {
    let rig = || {
        let mut rig = migrated_to(0xb1);
        rig.set_barrier(Some(Barrier::Produces(ChainIndex(1), Arc::new(["apricots".into()].into()))));
        rig
    };
    let outcome = outcome_after(rig, (BY_NAME, &plain(&[("apricots", &[0])])), |rig| {
        assert!(rig.sent_nodes().is_empty());
        rig.set_barrier(None);
    });
    assert_eq!(outcome.codes, [0]);
}

#[test]
fn requests_without_answers_hold_limited_memory() {
    let partitions = vec![0; limits::STREAMED_PARTITIONS];
    let body = produce_records(&[("orders", &partitions)], &Bytes::new());
    let (mut rig, whole) = (Rig::new(), frame(BY_NAME, &body));
    for _ in 0..30 {
        if rig.session.accepts() {
            assert!(feed(&mut rig, &whole, []));
            rig.sent_bytes();
        }
    }
    assert!(!rig.session.accepts());
}

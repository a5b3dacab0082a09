//! With `replication: synchronous`, an answer leaves only if it is known that the standby has what it says.

use super::{ONE, PRIMARY, SECONDARY, SPANS, after_switch, change};
use crate::{
    bodies::{code, errors, good, produce},
    harness::{Rig, Sent, observation, topic},
};
use pointsman_core::{
    fleet::facts::DeletedTopic,
    limits::LOOKUP_WAIT,
    log::synchronous::{Marks, Synchronous},
    observe::metrics::CloseReason,
};
use pointsman_wire::value::{Struct, encode_response};
use std::sync::Arc;

const PRODUCE: i16 = 0;
const METADATA: i16 = 3;
const NOT_ENOUGH_REPLICAS_AFTER_APPEND: i16 = 20;

/// Answers wait for the primary, which copies nothing.
pub(crate) fn protect(rig: &mut Rig) {
    let (marks, awaited) = ([(PRIMARY, Arc::default())].into(), vec![PRIMARY]);
    let synchronous = Synchronous { marks, in_sync: awaited.clone(), awaited, ..Synchronous::default() };
    change(rig, |one_log| one_log.synchronous = Some(synchronous.into()));
}

fn marks(rig: &Rig) -> Arc<Marks> {
    let synchronous = rig.one_log.as_ref().and_then(|one_log| one_log.synchronous.as_ref());
    synchronous.expect("it is protected").marks[&PRIMARY].clone()
}

/// Answers the question that follows the first acknowledgement of `orders` on a connection.
pub(crate) fn name_epoch(rig: &mut Rig, epoch: i32) {
    let question = rig.sent_one();
    assert_eq!(question.key, METADATA);
    let leader = |(index, node): (i32, i32)| {
        Struct::new().with("PartitionIndex", index).with("LeaderId", node).with("LeaderEpoch", epoch)
    };
    let partitions = Vec::from_iter((0..).zip([2, 1, 2]).map(leader));
    let topic = Struct::new().with("Name", "orders").with("Partitions", partitions);
    rig.answer(&question, &Struct::new().with("Topics", vec![topic]));
}

/// A Produce in flight, and the broker's acknowledgement.
fn produced(version: i16) -> (Rig, Sent, Struct) {
    produced_by(None, version)
}

fn produced_by(producer: Option<(i64, i16, i32)>, version: i16) -> (Rig, Sent, Struct) {
    let mut rig = after_switch(SPANS);
    change(&mut rig, |one_log| one_log.logs = Default::default());
    protect(&mut rig);
    let mut request = produce(ONE, -1, producer);
    for topic in request.structs_mut("TopicData").filter(|_| version >= 13) {
        topic.remove("Name");
        topic.set("TopicId", *rig.virtual_id("orders").as_bytes());
    }
    rig.ask(PRODUCE, version, &request);
    let sent = rig.sent_one();
    let answer = good(&sent);
    (rig, sent, answer)
}

#[test]
fn an_acknowledgement_that_cannot_be_decoded_closes_the_connection() {
    let (mut rig, sent, mut answer) = produced(9);
    rig.provokes_bad_response = true;
    let partitions = answer.structs_mut("Responses").flat_map(|of| of.structs_mut("PartitionResponses"));
    partitions.for_each(|partition| partition.set("ErrorMessage", "text"));
    let mut frame = encode_response(PRODUCE, 9, sent.correlation, &answer).expect("a frame").to_vec();
    let text = frame.windows(4).position(|bytes| bytes == b"text").expect("the message");
    frame[text] = 0xff;

    rig.respond(sent.to, &frame);

    assert_eq!(rig.raw_replies().len(), 0);
    assert_eq!(rig.close.as_ref().map(|close| close.reason), Some(CloseReason::BadResponse));
}

#[test]
fn an_acknowledgement_of_an_unknown_topic_id_becomes_an_error() {
    let (mut rig, sent, mut answer) = produced(13);
    answer.structs_mut("Responses").for_each(|topic| topic.set("TopicId", [0x77_u8; 16]));

    rig.answer(&sent, &answer);
    rig.wait(LOOKUP_WAIT);

    assert_eq!(errors(PRODUCE, &rig.reply()), [code("", 0, NOT_ENOUGH_REPLICAS_AFTER_APPEND)]);
}

#[test]
fn a_mark_from_before_an_election_counts_only_after_a_check() {
    let (mut rig, sent, answer) = produced(9);
    let synchronous =
        rig.one_log.as_ref().and_then(|one_log| one_log.synchronous.clone()).expect("it is protected");
    let (marks, partition) =
        (&synchronous.marks[&PRIMARY], (("orders".into(), 0), uuid::Uuid::from_u128(0xb1)));
    marks.set(&partition, 1_000_000, true);
    marks.note_check(&partition, 4);

    rig.answer(&sent, &answer);
    name_epoch(&mut rig, 5);

    assert_eq!(rig.raw_replies().len(), 0);
    marks.note_check(&partition, 5);
    rig.tick();
    assert_eq!(errors(PRODUCE, &rig.reply()), [code("orders", 0, 0)]);
}

#[test]
fn an_acknowledgement_that_waits_over_an_election_becomes_an_error() {
    let (mut rig, sent, answer) = produced_by(Some((7, 0, 30)), 9);
    let synchronous =
        rig.one_log.as_ref().and_then(|one_log| one_log.synchronous.clone()).expect("it is protected");
    let (marks, partition) =
        (&synchronous.marks[&PRIMARY], (("orders".into(), 0), uuid::Uuid::from_u128(0xb1)));
    rig.answer(&sent, &answer);
    name_epoch(&mut rig, 5);
    assert_eq!(rig.raw_replies().len(), 0);

    let elected = observation("secondary", vec![topic("orders", 0xb1, &[1, 1, 2], 6)]);
    rig.secondary.topology.merge(&elected, rig.now);
    marks.note_check(&partition, 6);
    marks.set(&partition, 1_000_000, true);
    rig.tick();

    assert_eq!(errors(PRODUCE, &rig.reply()), [code("orders", 0, NOT_ENOUGH_REPLICAS_AFTER_APPEND)]);
}

#[test]
fn an_instance_that_has_missed_an_election_checks_the_copy_of_another_one() {
    let (mut rig, sent, answer) = produced(9);
    let (marks, partition) = (marks(&rig), (("orders".into(), 0), uuid::Uuid::from_u128(0xb1)));
    marks.set(&partition, 1_000_000, false);

    rig.answer(&sent, &answer);
    name_epoch(&mut rig, 5);

    assert_eq!(rig.raw_replies().len(), 0);
    marks.note_check(&partition, 5);
    rig.tick();
    assert_eq!(errors(PRODUCE, &rig.reply()), [code("orders", 0, 0)]);
}

#[test]
fn the_mark_of_a_deleted_topic_without_an_id_acknowledges_nothing() {
    let (mut rig, sent, answer) = produced(9);
    rig.secondary.topology.start_over("secondary-id".into());
    rig.secondary.topology.merge(&observation("secondary", vec![topic("orders", 0, &[1, 1, 2], 5)]), rig.now);
    rig.publish();
    rig.tick();
    marks(&rig).set(&(("orders".into(), 0), uuid::Uuid::nil()), 1_000_000, true);
    let deleted = DeletedTopic { incarnation: 0, cluster: SECONDARY.0, copies: vec![PRIMARY.0] };
    rig.one_log.as_ref().expect("one log").pending_deletions.note("orders", &deleted);

    rig.answer(&sent, &answer);
    name_epoch(&mut rig, 5);

    assert_eq!(rig.raw_replies().len(), 0);
    change(&mut rig, |one_log| {
        Arc::make_mut(&mut one_log.topics).note_deletion(&"orders".into(), SECONDARY, 9);
    });
    marks(&rig).set(&(("orders".into(), 0), uuid::Uuid::from_u64_pair(0, 9)), 1_000_000, true);
    rig.tick();
    assert_eq!(errors(PRODUCE, &rig.reply()), [code("orders", 0, 0)]);
}

/// The broker has acknowledged a batch, and the marks of epoch 5 cover it.
fn covered() -> Rig {
    let (mut rig, sent, answer) = produced(9);
    let partition = (("orders".into(), 0), uuid::Uuid::from_u128(0xb1));
    marks(&rig).set(&partition, 1_000_000, true);
    marks(&rig).note_check(&partition, 5);
    rig.answer(&sent, &answer);
    rig
}

#[test]
fn a_leader_that_has_restarted_unseen_is_not_covered_by_the_former_marks() {
    let mut rig = covered();

    name_epoch(&mut rig, 7);

    assert_eq!(rig.raw_replies().len(), 0);
}

#[test]
fn a_planned_switch_waits_for_the_epoch_of_a_batch_without_idempotence() {
    let mut rig = covered();
    assert!(!rig.session.is_settled());

    name_epoch(&mut rig, 7);

    assert!(rig.session.is_settled());
}

#[test]
fn a_connection_asks_for_the_epochs_of_a_topic_once() {
    let mut rig = covered();
    name_epoch(&mut rig, 5);
    assert_eq!(errors(PRODUCE, &rig.reply()), [code("orders", 0, 0)]);

    rig.ask(PRODUCE, 9, &produce(ONE, -1, None));
    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent));

    assert_eq!((errors(PRODUCE, &rig.reply()), rig.sent().len()), (vec![code("orders", 0, 0)], 0));
}

#[test]
fn an_acknowledgement_becomes_an_error_if_its_leader_goes_without_naming_its_epoch() {
    let mut rig = covered();
    let question = rig.sent_one();

    rig.fail_at(question.to, 0);

    assert_eq!(errors(PRODUCE, &rig.reply()), [code("orders", 0, NOT_ENOUGH_REPLICAS_AFTER_APPEND)]);
    assert_eq!(rig.sent().len(), 0);
}

//! A reset by client id moves a consumer without a group, and never sends it to the end of the log.

use crate::{
    bodies::{TopicPartitions, each, errors, fetch, good, list_offsets},
    harness::Rig,
};
use pointsman_core::{groups::reset::Seek, limits};
use pointsman_wire::value::Struct;

const TARGET: i64 = 4;
/// What the broker of `orders:0` and `orders:2` lists.
const END: i64 = 1;
const BOTH: TopicPartitions<'static> = &[("orders", &[0, 2])];

fn start(rig: &Rig, client_id: &str, topic: &str, target: i64) {
    let seek = Seek::new(target, rig.view.offset_space(topic), rig.now);
    assert!(rig.view.home().members.seeks.start(client_id, [((topic.into(), 0), seek)].into(), rig.now));
}

fn waiting() -> Rig {
    let rig = Rig::new();
    start(&rig, "client", "orders", TARGET);
    rig
}

/// A consumer that has got the error for `orders:0`, and none for `orders:2`.
fn told() -> Rig {
    let mut rig = waiting();
    assert_eq!(fetch_at(&mut rig, 7), [1, 0]);
    rig
}

fn exchange(rig: &mut Rig, key: i16, version: i16, request: &Struct) -> Struct {
    rig.ask(key, version, request);
    for sent in rig.sent() {
        rig.answer(&sent, &good(&sent));
    }
    rig.reply()
}

/// The error codes of a Fetch of both partitions.
fn fetch_at(rig: &mut Rig, offset: i64) -> Vec<i16> {
    let mut request = fetch(BOTH);
    for topic in request.structs_mut("Topics") {
        topic.structs_mut("Partitions").for_each(|partition| partition.set("FetchOffset", offset));
    }
    errors(1, &exchange(rig, 1, 12, &request)).into_iter().map(|(.., code)| code).collect()
}

fn listed(rig: &mut Rig) -> Vec<i64> {
    each(2, &exchange(rig, 2, 5, &list_offsets(BOTH)), "Offset")
        .into_iter()
        .map(|(.., offset)| offset)
        .collect()
}

fn state(rig: &Rig) -> &'static str {
    rig.view.home().members.seeks.progress("client", rig.now).expect("a reset")[0].state
}

#[test]
fn a_consumer_gets_the_target_on_any_connection_until_it_fetches_there() {
    let mut rig = told();
    rig.reconnect();
    assert_eq!([listed(&mut rig), listed(&mut rig)], [[TARGET, END]; 2]);
    assert_eq!((fetch_at(&mut rig, TARGET), state(&rig)), (vec![0, 0], "arrived"));
    assert_eq!((fetch_at(&mut rig, 7), listed(&mut rig)), (vec![0, 0], vec![END, END]));
}

#[test]
fn the_answers_name_no_log_start_and_no_epoch() {
    let mut rig = waiting();
    let refusal = exchange(&mut rig, 1, 12, &fetch(BOTH));
    assert_eq!(each(1, &refusal, "LogStartOffset")[0].2, -1);
    let answer = exchange(&mut rig, 2, 5, &list_offsets(BOTH));
    assert_eq!(each(2, &answer, "LeaderEpoch")[0].2, -1);
}

#[test]
fn a_topic_is_found_by_its_id() {
    let mut rig = waiting();
    let id = rig.virtual_id("orders").into_bytes();
    let topic = Struct::new().with("TopicId", id).with("Partitions", vec![Struct::new()]);
    let answer = exchange(&mut rig, 1, 13, &Struct::new().with("Topics", vec![topic]));
    let topic = answer.structs("Responses").next().expect("a topic");
    let codes: Vec<i16> = topic.structs("Partitions").map(|of| of.i16("ErrorCode")).collect();
    assert_eq!((topic.uuid("TopicId"), codes), (id, vec![1]));
}

#[test]
fn a_fetch_session_ends_and_no_other_begins() {
    let mut rig = Rig::new();
    rig.ask(1, 12, &fetch(BOTH).with("SessionEpoch", 0));
    let long_poll = rig.sent_one();
    start(&rig, "client", "orders", TARGET);
    rig.answer(&long_poll, &good(&long_poll).with("SessionId", 77));
    rig.reply();

    rig.ask(1, 12, &fetch(&[]).with("SessionId", 77).with("SessionEpoch", 1));

    assert_eq!((rig.sent().len(), rig.reply().i16("ErrorCode")), (0, 70));
    rig.ask(1, 12, &fetch(&[("orders", &[2])]).with("SessionEpoch", 0));
    assert_eq!(rig.sent_one().body.i32("SessionEpoch"), -1);
}

#[test]
fn other_client_ids_are_not_touched() {
    let mut rig = Rig::new();
    start(&rig, "other", "orders", TARGET);
    assert_eq!((fetch_at(&mut rig, 7), listed(&mut rig)), (vec![0, 0], vec![END, END]));
}

#[test]
fn a_client_that_may_not_read_the_topic_takes_no_part() {
    let mut rig = Rig::ruled("- { allow: 'User:*', operations: [READ], topic: lines }");
    start(&rig, "client", "orders", TARGET);
    assert_eq!((fetch_at(&mut rig, 7), state(&rig)), (vec![29, 29], "waiting"));
}

#[test]
fn a_consumer_that_fetches_too_late_is_not_moved() {
    let mut rig = waiting();
    assert_eq!(listed(&mut rig), [END, END]);
    rig.wait(limits::SEEK_WINDOW);
    assert_eq!((fetch_at(&mut rig, 7), state(&rig)), (vec![0, 0], "not_moved"));
}

#[test]
fn a_consumer_that_got_the_error_gets_the_target_after_the_window() {
    let mut rig = told();
    rig.wait(100 * limits::SEEK_WINDOW);
    assert_eq!((listed(&mut rig), state(&rig)), (vec![TARGET, END], "told"));
}

#[test]
fn a_consumer_that_keeps_its_position_reads_on_after_the_window() {
    let mut rig = told();
    rig.wait(limits::SEEK_WINDOW);
    assert_eq!((fetch_at(&mut rig, 7), state(&rig)), (vec![0, 0], "elsewhere"));
    assert_eq!(listed(&mut rig), [END, END]);
}

#[test]
fn a_later_reset_keeps_the_answer_that_is_owed() {
    for (topic, expected) in [("orders", 3), ("lines", TARGET)] {
        let mut rig = told();
        start(&rig, "client", topic, 3);
        assert_eq!(listed(&mut rig), [expected, END], "{topic}");
    }
}

#[test]
fn another_consumer_that_is_at_the_target_does_not_end_the_reset() {
    let mut rig = told();
    rig.reconnect();
    assert_eq!(fetch_at(&mut rig, TARGET), [0, 0]);
    assert_eq!(listed(&mut rig), [TARGET, END]);
}

#[test]
fn a_second_consumer_that_got_the_error_gets_the_target_after_the_first_has_arrived() {
    let mut rig = told();
    rig.reconnect();
    assert_eq!(fetch_at(&mut rig, 7), [1, 0]);
    assert_eq!((fetch_at(&mut rig, TARGET), state(&rig)), (vec![0, 0], "arrived"));
    assert_eq!(listed(&mut rig), [TARGET, END]);
}

#[test]
fn after_a_switch_nobody_is_sent_to_an_offset_of_the_former_cluster() {
    let mut rig = waiting();
    rig.switch();
    assert_eq!((fetch_at(&mut rig, 7), state(&rig)), (vec![0, 0], "not_moved"));
}

#[test]
fn after_a_switch_a_consumer_that_got_the_error_goes_to_the_start_of_the_log() {
    let mut rig = told();
    rig.switch();
    rig.ask(2, 5, &list_offsets(BOTH));
    let times: Vec<i64> =
        each(2, &rig.sent_one().body, "Timestamp").into_iter().map(|(.., time)| time).collect();
    assert_eq!(times, [-2, -1]);
}

//! The first batch in a log that never held a record has sequence 0, and is recognised when it is resent.

use crate::{
    bodies::{TopicPartitions, errors, good},
    first_batches,
    harness::{Rig, Sent, cluster, primary_topics},
    produce_stream::{ONE, feed, frame},
    producer_ids::{id_of, produce_records, records, sound},
};
use pointsman_core::{limits, producers::producer_ids::ProducerIds, rules, snapshot::VirtualCluster};
use pointsman_wire::{batch::BatchHeader, value::Struct};
use std::sync::Arc;

const PRODUCER: i64 = 7;
/// Of sequence 10 in partition 1 of `orders`. Logs keep it, so it must be the same in every release.
pub(crate) const OPENING: i64 = 0x1ef4_8ec2_d7b8_8d33;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

/// A process that remembers no opening batch, and a new connection.
fn restart(rig: &mut Rig) {
    let mut view: VirtualCluster = rig.seen(rig.view.home().active.clone(), false);
    view.chains[0].openings = Some(Arc::default());
    view.chains[0].order_guard = Arc::default();
    rig.view = Arc::new(view);
    rig.reconnect();
}

/// The connection has lived through the switch.
pub(crate) fn switched() -> Rig {
    let mut rig = Rig::new();
    restart(&mut rig);
    rig.switch();
    rig
}

fn restarted() -> Rig {
    let mut rig = switched();
    restart(&mut rig);
    rig
}

fn upstream() -> i64 {
    ProducerIds::new("main", 1).upstream(PRODUCER)
}

fn batch(places: TopicPartitions<'_>, sequence: i32) -> Struct {
    produce_records(places, &sound(PRODUCER, sequence, 0, 300))
}

fn answer(rig: &mut Rig, question: &Sent, partitions: Vec<Struct>) {
    let topic = Struct::new().with("Name", "orders").with("Partitions", partitions);
    rig.answer(question, &Struct::new().with("Topics", vec![topic]));
}

/// The leader of partition 1 answers all questions. Returns their API keys.
fn describe(rig: &mut Rig, end: Result<i64, i16>, producers: Result<&[i64], i16>) -> Vec<i16> {
    let questions = rig.sent();
    for question in &questions {
        let listed = producers.unwrap_or_default().iter().map(|id| Struct::new().with("ProducerId", *id));
        let (partition, code) = match question.key {
            2 => (Struct::new().with("Offset", end.unwrap_or(-1)), end.err()),
            61 => (Struct::new().with("ActiveProducers", listed.collect::<Vec<_>>()), producers.err()),
            _ => panic!("no question: {question:?}"),
        };
        answer(rig, question, vec![partition.with("PartitionIndex", 1).with("ErrorCode", code.unwrap_or(0))]);
    }
    questions.iter().map(|question| question.key).collect()
}

/// Producer id and sequence of the batches that have left. They are acknowledged.
fn written(rig: &mut Rig) -> Vec<(i64, i32)> {
    let sent = rig.sent_pieces().0;
    sent.iter().for_each(|sent| rig.answer(sent, &good(sent)));
    let sequence = |batch: &[u8]| BatchHeader::parse(batch).expect("a batch").base_sequence;
    sent.iter().flat_map(records).map(|batch| (id_of(&batch), sequence(&batch))).collect()
}

fn codes(rig: &mut Rig) -> Vec<i16> {
    errors(0, &rig.reply()).iter().map(|error| error.2).collect()
}

#[test]
fn the_first_batch_opens_an_empty_log_and_the_next_one_follows_its_acknowledgement() {
    let mut rig = switched();

    rig.ask(0, 9, &batch(ONE, 10));

    assert!(!rig.session.accepts(), "nothing overtakes it");
    assert_eq!(describe(&mut rig, Ok(0), Ok(&[])), [2], "it cannot have passed another process");
    rig.ask(0, 9, &batch(ONE, 11));
    assert_eq!(written(&mut rig), [(OPENING, 0)]);
    assert_eq!(written(&mut rig), [(upstream(), 11)]);
    assert_eq!(rig.replies().len(), 2);
}

/// An opening batch is in flight, and the order guard does not track every batch.
fn opening() -> (Rig, Sent) {
    let mut rig = restarted();
    rig.ask(0, 9, &batch(ONE, 10));
    describe(&mut rig, Ok(0), Ok(&[]));
    let sent = rig.sent().pop().expect("the opening batch");
    (rig, sent)
}

#[test]
fn no_batch_overtakes_an_opening_batch_that_is_refused() {
    for code in [6_i16, 19] {
        let (mut rig, sent) = opening();
        rig.ask(0, 9, &batch(ONE, 11));
        rig.wait(limits::OPENING_WAIT);

        first_batches::answer(&mut rig, &sent, code);

        assert_eq!((rig.sent().len(), rig.replies().len()), (0, 2));
        rig.ask(0, 9, &batch(ONE, 10));
        describe(&mut rig, Ok(0), Ok(&[]));
        rig.ask(0, 9, &batch(ONE, 11));
        assert_eq!([written(&mut rig), written(&mut rig)], [[(OPENING, 0)], [(upstream(), 11)]]);
    }
}

#[test]
fn no_batch_overtakes_a_first_one_that_a_log_with_records_refuses() {
    let mut rig = restarted();
    rig.ask(0, 9, &batch(ONE, 10));
    describe(&mut rig, Ok(9), Ok(&[]));
    let first = rig.sent_one();
    rig.ask(0, 9, &batch(ONE, 11));

    first_batches::answer(&mut rig, &first, 19);

    assert_eq!((rig.sent().len(), rig.replies().len()), (0, 2));
}

#[test]
fn a_streamed_batch_waits_for_the_opening_batch() {
    let ((mut rig, sent), whole) = (opening(), frame(9, &batch(ONE, 11)));
    assert!(!feed(&mut rig, &whole, 1..whole.len()) && !rig.session.reads());

    rig.answer(&sent, &good(&sent));

    let mut rest = rig.take_rest();
    assert!(rig.receive(&mut rest));
    assert_eq!(written(&mut rig), [(upstream(), 11)]);
}

#[test]
fn no_batch_overtakes_an_opening_batch_on_another_connection() {
    let (mut rig, _) = opening();
    rig.reconnect();

    rig.ask(0, 9, &batch(ONE, 11));

    assert!(rig.sent().is_empty());
    assert_eq!(codes(&mut rig), [6]);
}

#[test]
fn what_the_leader_knows_decides_for_whole_and_streamed_requests() {
    let (opens, continues) = ((OPENING, 0), (upstream(), 10));
    let unreplicated = [upstream()];
    let cases = [
        (Ok(0), Ok(&[][..]), opens),
        (Ok(0), Err(TOPIC_AUTHORIZATION_FAILED), opens),
        (Ok(9), Ok(&[3, OPENING][..]), opens),
        (Ok(9), Ok(&[][..]), continues),
        (Ok(9), Ok(&[OPENING + 1][..]), continues),
        (Ok(0), Ok(&unreplicated[..]), continues),
        (Err(78), Ok(&[][..]), continues),
    ];
    for (end, producers, expected) in cases {
        let mut rig = restarted();
        rig.ask(0, 9, &batch(ONE, 10));
        assert_eq!(describe(&mut rig, end, producers), [2, 61]);
        assert_eq!((written(&mut rig), codes(&mut rig)), (vec![expected], vec![0]), "{end:?} {producers:?}");

        let (mut rig, whole) = (restarted(), frame(9, &batch(ONE, 10)));
        assert!(!feed(&mut rig, &whole, 1..whole.len()) && !rig.session.reads());
        assert_eq!(describe(&mut rig, end, producers), [2, 61]);
        let mut rest = rig.take_rest();
        assert!(rig.receive(&mut rest));
        assert_eq!((written(&mut rig), codes(&mut rig)), (vec![expected], vec![0]), "{end:?} {producers:?}");
    }
}

#[test]
fn an_opening_batch_is_recognised_although_another_cluster_lacks_describe_producers() {
    let mut offered = rules::ours();
    offered.apis.remove(&61);
    let mut rig = Rig::offering(cluster("primary", Some(primary_topics())), offered);
    rig.switch();
    restart(&mut rig);

    rig.ask(0, 9, &batch(ONE, 10));

    describe(&mut rig, Ok(1), Ok(&[OPENING]));
    assert_eq!(written(&mut rig), [(OPENING, 0)]);
}

#[test]
fn a_resent_batch_keeps_its_id_for_a_user_who_may_not_read() {
    let mut rig = switched();
    for (reconnects, end) in [(false, 0), (false, 1), (true, 1)] {
        if reconnects {
            rig.reconnect();
        }
        rig.ask(0, 9, &batch(ONE, 10));
        describe(&mut rig, Ok(end), Err(TOPIC_AUTHORIZATION_FAILED));
        assert_eq!(written(&mut rig), [(OPENING, 0)]);
    }
}

#[test]
fn only_the_batches_for_empty_logs_change() {
    let mut rig = switched();

    rig.ask(0, 9, &batch(&[("orders", &[0, 1, 2])], 10));

    let end = |index: i32, end: i64| Struct::new().with("PartitionIndex", index).with("Offset", end);
    let questions = rig.sent();
    answer(&mut rig, &questions[0], vec![end(1, 0)]);
    answer(&mut rig, &questions[1], vec![end(0, 4), end(2, 4)]);
    assert_eq!(written(&mut rig), [(OPENING, 0), (upstream(), 10), (upstream(), 10)]);
}

#[test]
fn a_batch_is_retried_in_order_if_its_leader_gives_no_answer() {
    let faults: [fn(&mut Rig); 3] = [
        |rig| drop(describe(rig, Err(6), Err(6))),
        |rig| {
            rig.sent();
            rig.fail(1, 0);
        },
        |rig| {
            rig.wait(limits::OPENING_WAIT);
            describe(rig, Ok(0), Ok(&[]));
        },
    ];
    for fault in faults {
        let mut rig = restarted();
        rig.ask(0, 9, &batch(ONE, 10));

        fault(&mut rig);

        assert_eq!(codes(&mut rig), [6]);
        for _ in 0..2 {
            rig.ask(0, 9, &batch(ONE, 11));
            assert_eq!((rig.sent().len(), codes(&mut rig)), (0, vec![6]), "it is not the first");
        }
        rig.ask(0, 9, &batch(ONE, 10));
        describe(&mut rig, Ok(0), Ok(&[]));
        assert_eq!(written(&mut rig), [(OPENING, 0)]);
    }
}

#[test]
fn a_switch_ends_the_wait_and_the_next_cluster_is_asked() {
    let mut rig = switched();
    rig.ask(0, 9, &batch(ONE, 10));
    rig.sent();

    rig.switch_back();

    assert_eq!(codes(&mut rig), [6]);
    rig.ask(0, 9, &batch(ONE, 10));
    assert_eq!(describe(&mut rig, Ok(4), Ok(&[])), [2]);
    assert_eq!(written(&mut rig), [(ProducerIds::new("main", 2).upstream(PRODUCER), 10)]);
    rig.switch_again();
    rig.ask(0, 9, &batch(ONE, 11));
    assert_eq!(describe(&mut rig, Ok(0), Ok(&[])), [2]);
}

#[test]
fn producers_that_begin_on_the_cluster_need_no_lookup() {
    let mut rig = switched();
    let native = ProducerIds::new("main", 1).given(3).expect("fits");

    let batches = [(PRODUCER, 0), (PRODUCER, 1), (native, 5), (-1, -1)].map(|(id, sequence)| {
        rig.ask(0, 9, &produce_records(ONE, &sound(id, sequence, 0, 10)));
        written(&mut rig)
    });

    assert_eq!(batches.concat(), [(upstream(), 0), (upstream(), 1), (3, 5), (-1, -1)]);
}

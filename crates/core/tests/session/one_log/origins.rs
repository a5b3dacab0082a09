//! After a switch, the batches of earlier producers wait until it is known which of them the new cluster has.

use super::{ONE, SPANS, after_switch, change, synchronous::protect};
use crate::{
    bodies::{batch, code, errors, produce},
    harness::Rig,
};
use pointsman_core::{
    limits::{ORIGINS_POLL, RESENT_WITHIN},
    log::{copy::Origin, synchronous::RecentBatches},
};
use pointsman_wire::BatchHeader;
use std::sync::Arc;

const PRODUCE: i16 = 0;
const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;
const PRODUCER: i64 = 7;
/// The first 200 records were copied to the secondary, which is active.
const COPIED: &str = "0:1:0:200;201:1:200:";

/// The origins of the first term are not read yet.
fn switched(spans: &str) -> (Rig, Arc<RecentBatches>) {
    let (mut rig, recent) = (after_switch(spans), Arc::<RecentBatches>::default());
    change(&mut rig, |one_log| one_log.resent = Some((0, recent.clone())));
    (rig, recent)
}

/// The batch with each of these sequences has that number too.
fn read(rig: &mut Rig, recent: &RecentBatches, sequences: &[i32]) {
    let records = BatchHeader::parse(&batch(None)).expect("a batch").records_count;
    let origin = |sequence: &i32| Origin {
        partition: ("orders".into(), 0),
        producer: PRODUCER,
        batch: (i64::from(*sequence), (0, *sequence, records)),
    };
    recent.learn_origins(0, sequences.iter().map(origin).collect(), rig.now);
    recent.note_read(0);
    rig.wait(ORIGINS_POLL);
}

#[test]
fn a_resent_batch_waits_for_the_origins_and_gets_its_offset() {
    let (mut rig, recent) = switched(COPIED);
    rig.ask(PRODUCE, 9, &produce(ONE, -1, Some((PRODUCER, 0, 30))));
    rig.wait(ORIGINS_POLL);
    assert_eq!((rig.sent().len(), rig.raw_replies().len()), (0, 0));

    read(&mut rig, &recent, &[30]);

    let reply = rig.reply();
    let partitions = reply.structs("Responses").flat_map(|topic| topic.structs("PartitionResponses"));
    let answers =
        Vec::from_iter(partitions.map(|answer| (answer.i16("ErrorCode"), answer.int("BaseOffset"))));
    assert_eq!((answers, rig.sent().len()), (vec![(0, 30)], 0));
}

#[test]
fn a_batch_without_an_origin_is_written_afterwards() {
    let (mut rig, recent) = switched(COPIED);
    rig.ask(PRODUCE, 9, &produce(ONE, -1, Some((PRODUCER, 0, 40))));

    read(&mut rig, &recent, &[30]);

    assert_eq!(rig.sent_one().key, PRODUCE);
}

/// Whether the batch with sequence 30 succeeds without being written, if the origins have these numbers and sequences.
fn counts_as_compacted(is_table: bool, known: &[(i64, i32)]) -> bool {
    let (mut rig, recent) = switched(COPIED);
    change(&mut rig, |one_log| Arc::make_mut(&mut one_log.topics).set_table(&"orders".into(), is_table));
    let origin = |(number, sequence): &(i64, i32)| Origin {
        partition: ("orders".into(), 0),
        producer: PRODUCER,
        batch: (*number, (0, *sequence, 10)),
    };
    recent.learn_origins(0, known.iter().map(origin).collect(), rig.now);
    recent.note_read(0);

    rig.ask(PRODUCE, 9, &produce(ONE, -1, Some((PRODUCER, 0, 30))));

    let is_withheld = rig.sent().is_empty();
    if is_withheld {
        let reply = rig.reply();
        let partitions = reply.structs("Responses").flat_map(|topic| topic.structs("PartitionResponses"));
        let answers = partitions.map(|answer| (answer.i16("ErrorCode"), answer.int("BaseOffset")));
        assert_eq!(Vec::from_iter(answers), [(0, -1)]);
    }
    is_withheld
}

#[test]
fn a_batch_between_two_copied_ones_of_a_table_was_compacted_and_is_not_written_again() {
    assert!(counts_as_compacted(true, &[(120, 20), (140, 40)]));
}

#[test]
fn a_batch_that_the_former_cluster_may_never_have_taken_is_written() {
    assert!(!counts_as_compacted(false, &[(120, 20), (140, 40)]), "nothing compacts it");
    assert!(!counts_as_compacted(true, &[(140, 40)]), "a broker takes any first sequence");
    assert!(!counts_as_compacted(true, &[(120, 20), (130, 40)]), "no offsets are free");
    assert!(!counts_as_compacted(true, &[(190, 20), (210, 40)]), "the copy ends at 200");
}

#[test]
fn a_batch_that_its_producer_has_left_behind_is_refused() {
    let (mut rig, recent) = switched(COPIED);
    read(&mut rig, &recent, &[30, 40, 50, 60, 70]);

    rig.ask(PRODUCE, 9, &produce(ONE, -1, Some((PRODUCER, 0, 20))));

    assert_eq!(errors(PRODUCE, &rig.reply()), [code("orders", 0, OUT_OF_ORDER_SEQUENCE_NUMBER)]);
    assert_eq!(rig.sent().len(), 0);
}

#[test]
fn a_producer_whose_sequence_has_wrapped_is_not_refused() {
    let (mut rig, recent) = switched(COPIED);
    protect(&mut rig);
    read(&mut rig, &recent, &[30, 40, 50, 60, 70]);
    rig.wait(RESENT_WITHIN);

    rig.ask(PRODUCE, 9, &produce(ONE, -1, Some((PRODUCER, 0, i32::MAX - 10))));

    assert_eq!(rig.sent_one().key, PRODUCE);
}

#[test]
fn a_batch_without_idempotence_does_not_wait() {
    let (mut rig, _) = switched(SPANS);

    rig.ask(PRODUCE, 9, &produce(ONE, -1, None));

    assert_eq!(rig.sent_one().key, PRODUCE);
}

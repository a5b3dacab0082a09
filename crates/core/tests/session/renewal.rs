//! Transactional producers between two transactions notice no switch: the new cluster gives an id in their name.

use crate::{
    bodies::{errors, good},
    harness::{Rig, Sent},
    produce_stream::{ONE, feed, frame},
    producer_ids::{id_of, produce_records, records, sound},
    transactions::{
        ADD_OFFSETS, ADD_PARTITIONS, END_TXN, INIT_PRODUCER_ID, TRANSACTIONAL, TXN_OFFSET_COMMIT, rig,
    },
};
use pointsman_core::{
    Now,
    cluster::topology::CoordinatorKind,
    fleet::lockstep::{Replica, Scope},
    log::{Alias, ReplayStage, ReplayedTransaction},
    producers::producer_ids::ProducerIds,
    session::Session,
};
use pointsman_wire::{
    batch::BatchHeader,
    value::{Struct, Value},
};
use std::{mem, sync::Arc, time::Duration};

fn given(id: i64, epoch: i16) -> Struct {
    Struct::new().with("ProducerId", id).with("ProducerEpoch", epoch)
}

fn of((id, epoch): (i64, i16)) -> Struct {
    given(id, epoch).with("TransactionalId", "tx")
}

fn add_partitions((id, epoch): (i64, i16)) -> Struct {
    let topic = Struct::new().with("Name", "orders").with("Partitions", vec![Value::from(1)]);
    Struct::new()
        .with("V3AndBelowTransactionalId", "tx")
        .with("V3AndBelowProducerId", id)
        .with("V3AndBelowProducerEpoch", epoch)
        .with("V3AndBelowTopics", vec![topic])
}

/// A new producer, whose transactional id the active cluster gives this identity.
fn init(rig: &mut Rig, real: i64, epoch: i16) -> (i64, i16) {
    rig.ask(
        INIT_PRODUCER_ID,
        4,
        &Struct::new().with("TransactionalId", "tx").with("TransactionTimeoutMs", 9_000),
    );
    let sent = rig.sent_one();
    rig.answer(&sent, &given(real, epoch));
    let reply = rig.reply();
    (reply.int("ProducerId"), reply.i16("ProducerEpoch"))
}

/// The active cluster is asked for an id in the name of the producer, and gives this one.
fn renew(rig: &mut Rig, real: i64, epoch: i16) {
    let asked = rig.sent_one();
    assert_eq!((asked.key, asked.node, asked.body.str("TransactionalId")), (INIT_PRODUCER_ID, 2, "tx"));
    assert_eq!((asked.body.int("ProducerId"), asked.body.i32("TransactionTimeoutMs")), (-1, 9_000));
    rig.answer(&asked, &given(real, epoch));
    assert!(rig.replies().is_empty());
}

fn add_error(body: &Struct) -> i16 {
    let partitions = body.structs("ResultsByTopicV3AndBelow").flat_map(|t| t.structs("ResultsByPartition"));
    partitions.map(|p| p.i16("PartitionErrorCode")).next().expect("one")
}

fn added(sent: &Sent) -> (i64, i16) {
    (sent.body.int("V3AndBelowProducerId"), sent.body.i16("V3AndBelowProducerEpoch"))
}

/// The producer in the one batch that has left, whose checksum is right, and the batch's sequence number.
fn of_batch(sent: &Sent) -> ((i64, i16), i32) {
    let batch = records(sent).remove(0);
    let header = BatchHeader::parse(&batch).expect("a header");
    ((id_of(&batch), header.producer_epoch), header.base_sequence)
}

/// A whole transaction of a client that says which partitions it writes to, with a batch of this sequence number, which is to be another on
/// the cluster. Returns the producers that the cluster was told.
fn transaction(rig: &mut Rig, producer: (i64, i16), sequence: i32, expected: i32) -> Vec<(i64, i16)> {
    let mut reported = Vec::new();
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    let sent = rig.sent_one();
    reported.push(added(&sent));
    rig.answer(&sent, &Struct::new());
    rig.ask(0, 9, &produce_records(ONE, &sound(producer.0, sequence, TRANSACTIONAL, 50)));
    let sent = rig.sent_one();
    let (written, found) = of_batch(&sent);
    assert_eq!(found, expected);
    reported.push(written);
    rig.answer(&sent, &good(&sent));
    let (offsets, end) = (of(producer).with("GroupId", "g"), of(producer).with("Committed", true));
    for (key, body) in [(ADD_OFFSETS, offsets), (END_TXN, end)] {
        rig.ask(key, 3, &body);
        let sent = rig.sent_one();
        reported.push((sent.body.int("ProducerId"), sent.body.i16("ProducerEpoch")));
        rig.answer(&sent, &Struct::new());
    }
    assert!(rig.replies().iter().all(|r| r.body.i16("ErrorCode") == 0));
    reported
}

#[test]
fn a_producer_between_two_transactions_goes_on_under_an_id_of_the_new_cluster() {
    // given
    let mut rig = rig();
    let producer = init(&mut rig, 5, 0);
    assert_eq!(transaction(&mut rig, producer, 0, 0), [(5, 0); 4]);
    for (real, epoch, sequence) in [(70, 4, 1), (5, 1, 3)] {
        // when
        if real == 70 {
            rig.switch();
        } else {
            rig.switch_back();
        }
        rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
        // then
        assert_eq!(add_error(&rig.reply()), 51, "the client tries again");
        rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
        assert_eq!(add_error(&rig.reply()), 51);
        renew(&mut rig, real, epoch);
        assert_eq!(transaction(&mut rig, producer, sequence, 0), [(real, epoch); 4]);
        assert_eq!(transaction(&mut rig, producer, sequence + 1, 1), [(real, epoch); 4]);
        assert!(rig.close.is_none());
    }
}

/// Since KIP-890 the first batch of a transaction begins it, and its end gives the producer its next epoch.
#[test]
fn nor_does_one_whose_first_batch_begins_the_transaction() {
    for streamed in [false, true] {
        let mut rig = rig();
        let producer = init(&mut rig, 5, 0);
        rig.switch();
        let body = produce_records(ONE, &sound(producer.0, 0, TRANSACTIONAL, 50));
        let send = |rig: &mut Rig| {
            if streamed {
                assert!(feed(rig, &frame(12, &body), [99]));
            } else {
                rig.ask(0, 12, &body);
            }
        };
        send(&mut rig);
        assert_eq!(errors(0, &rig.reply())[0].2, 51);
        renew(&mut rig, 70, 4);
        send(&mut rig);
        let sent = rig.sent_pieces().0.remove(0);
        assert_eq!(of_batch(&sent), ((70, 4), 0));
        rig.answer(&sent, &good(&sent));
        rig.reply();
        rig.ask(TXN_OFFSET_COMMIT, 5, &of(producer).with("GroupId", "g"));
        let sent = rig.sent_one();
        assert_eq!((sent.body.int("ProducerId"), sent.body.i16("ProducerEpoch")), (70, 4));
        rig.answer(&sent, &Struct::new());
        rig.reply();
        rig.ask(END_TXN, 5, &of(producer).with("Committed", true));
        let sent = rig.sent_one();
        assert_eq!((sent.body.int("ProducerId"), sent.body.i16("ProducerEpoch")), (70, 4));
        rig.answer(&sent, &given(70, 5));
        let reply = rig.reply();
        let next = ProducerIds::new("main", 1).given(70).expect("fits");
        assert_eq!((reply.int("ProducerId"), reply.i16("ProducerEpoch")), (next, 5));
    }
}

#[test]
fn a_transaction_that_was_open_at_the_switch_is_aborted_first() {
    let mut rig = rig();
    let producer = init(&mut rig, 5, 0);
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new());
    rig.reply();
    rig.switch();
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    assert_eq!(add_error(&rig.reply()), 59);
    assert!(rig.sent().is_empty());
    rig.ask(END_TXN, 3, &of(producer));
    assert_eq!(rig.reply().i16("ErrorCode"), 0);
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    assert_eq!(add_error(&rig.reply()), 51, "the next one begins on the new cluster");
    renew(&mut rig, 70, 4);
}

#[test]
fn who_lost_the_transactional_id_gets_none() {
    let mut rig = rig();
    let former = init(&mut rig, 5, 0);
    let producer = init(&mut rig, 5, 1);
    rig.switch();
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(former));
    assert_eq!(add_error(&rig.reply()), 59);
    assert!(rig.sent().is_empty());
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    rig.reply();
    renew(&mut rig, 70, 0);
}

#[test]
fn a_coordinator_that_is_not_known_is_asked_for_first() {
    let mut rig = rig();
    let producer = init(&mut rig, 5, 0);
    rig.secondary.topology.set_coordinator(CoordinatorKind::Transaction, "tx", None);
    rig.switch();
    rig.ask(0, 12, &produce_records(ONE, &sound(producer.0, 0, TRANSACTIONAL, 50)));
    assert_eq!(errors(0, &rig.reply())[0].2, 51);
    let asked = rig.sent_one();
    assert_eq!(asked.key, 10);
    let found = Struct::new().with("Key", "tx").with("NodeId", 2).with("Host", "h").with("Port", 1);
    rig.answer(&asked, &Struct::new().with("Coordinators", vec![found]));
    rig.ask(0, 12, &produce_records(ONE, &sound(producer.0, 0, TRANSACTIONAL, 50)));
    rig.reply();
    renew(&mut rig, 70, 0);
}

#[test]
fn the_end_of_a_zombie_leaves_the_transaction_of_its_successor_open() {
    let mut rig = rig();
    let (zombie, successor) = (init(&mut rig, 5, 0), init(&mut rig, 5, 1));
    for (key, body, code) in [(ADD_PARTITIONS, add_partitions(successor), 0), (END_TXN, of(zombie), 90)] {
        rig.ask(key, 3, &body);
        let sent = rig.sent_one();
        rig.answer(&sent, &Struct::new().with("ErrorCode", code));
        rig.reply();
    }

    rig.switch();
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(successor));

    assert_eq!(add_error(&rig.reply()), 59, "a renewal would commit the second half alone");
    assert!(rig.sent().is_empty());
}

#[test]
fn while_a_switch_waits_open_transactions_end_and_none_begins() {
    let mut rig = rig();
    let producer = init(&mut rig, 5, 0);
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new());
    rig.reply();
    let holders = &rig.commits.clone().holders;
    holders.hold(0, true);
    assert_eq!(holders.open(0, rig.now), 1);
    rig.ask(0, 9, &produce_records(ONE, &sound(producer.0, 0, TRANSACTIONAL, 50)));
    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent));
    rig.ask(END_TXN, 3, &of(producer).with("Committed", true));
    let sent = rig.sent_one();
    assert_eq!(holders.open(0, rig.now), 1, "its end has not come yet");
    rig.answer(&sent, &Struct::new());
    assert_eq!((holders.open(0, rig.now), rig.replies().len()), (0, 2));
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    assert_eq!(add_error(&rig.reply()), 51);
    assert!(rig.sent().is_empty());
}

#[test]
fn a_batch_that_overtakes_the_one_refused_for_a_renewal_shifts_no_sequence() {
    for streamed in [false, true] {
        let mut rig = rig();
        let producer = init(&mut rig, 5, 0);
        rig.switch();
        let send = |rig: &mut Rig, sequence| {
            let body = produce_records(ONE, &sound(producer.0, sequence, TRANSACTIONAL, 50));
            if streamed {
                assert!(feed(rig, &frame(12, &body), [99]));
            } else {
                rig.ask(0, 12, &body);
            }
        };
        send(&mut rig, 0);
        assert_eq!(errors(0, &rig.reply())[0].2, 51);
        renew(&mut rig, 70, 4);
        send(&mut rig, 1);
        assert_eq!(errors(0, &rig.reply())[0].2, 6);

        for sequence in [0, 1] {
            send(&mut rig, sequence);

            let sent = rig.sent_pieces().0.remove(0);
            assert_eq!(of_batch(&sent), ((70, 4), sequence));
            rig.answer(&sent, &good(&sent));
            rig.reply();
        }
    }
}

#[test]
fn a_producer_that_takes_up_kip_890_within_an_epoch_begins_at_sequence_0() {
    let mut rig = rig();
    let producer = init(&mut rig, 5, 0);
    transaction(&mut rig, producer, 0, 0);
    rig.switch();
    let body = produce_records(ONE, &sound(producer.0, 1, TRANSACTIONAL, 50));
    rig.ask(0, 12, &body);
    rig.reply();
    renew(&mut rig, 70, 4);

    rig.ask(0, 12, &body);

    assert_eq!(of_batch(&rig.sent_one()), ((70, 4), 0));
}

/// Another connection, which takes the place of the rig's own when they are swapped.
fn connection(rig: &Rig) -> Session {
    Session::new(rig.view.clone(), Some(0), Arc::default()).with_client([127, 0, 0, 1].into(), rig.now)
}

/// A transaction begins on the new cluster. Returns its producer, and a connection that is older than its renewal.
fn renewed_with_an_older_connection(rig: &mut Rig) -> ((i64, i16), Session) {
    let producer = init(rig, 5, 0);
    rig.switch();
    let older = connection(rig);
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    rig.reply();
    renew(rig, 70, 4);
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new());
    rig.reply();
    (producer, older)
}

/// The sequence number that the broker gets for a batch, or the error that the client gets instead.
fn write(rig: &mut Rig, producer: (i64, i16), sequence: i32, streamed: bool) -> Result<i32, i16> {
    let body = produce_records(ONE, &sound(producer.0, sequence, TRANSACTIONAL, 50));
    if streamed {
        assert!(feed(rig, &frame(9, &body), [99]));
    } else {
        rig.ask(0, 9, &body);
    }
    let Some(sent) = rig.sent_pieces().0.pop() else { return Err(errors(0, &rig.reply())[0].2) };
    rig.answer(&sent, &good(&sent));
    rig.reply();
    Ok(of_batch(&sent).1)
}

#[test]
fn a_batch_that_its_client_has_abandoned_does_not_reach_the_new_cluster() {
    for streamed in [false, true] {
        let mut rig = rig();
        let (producer, mut other) = renewed_with_an_older_connection(&mut rig);

        mem::swap(&mut rig.session, &mut other);
        let before = [3, 4].map(|sequence| write(&mut rig, producer, sequence, streamed));
        mem::swap(&mut rig.session, &mut other);
        let early = write(&mut rig, producer, 9, streamed);
        rig.now += Duration::from_secs(3);
        let next = write(&mut rig, producer, 9, streamed);
        mem::swap(&mut rig.session, &mut other);
        let after = write(&mut rig, producer, 5, streamed);

        assert_eq!((before, early, next, after), ([Err(6); 2], Err(6), Ok(0), Err(6)));
    }
}

#[test]
fn a_batch_on_a_younger_connection_does_not_overtake_one_that_was_refused_on_an_older() {
    for streamed in [false, true] {
        let mut rig = rig();
        let (producer, mut other) = renewed_with_an_older_connection(&mut rig);
        mem::swap(&mut rig.session, &mut other);
        assert_eq!(write(&mut rig, producer, 7, streamed), Err(6));
        mem::swap(&mut rig.session, &mut other);

        let written = [8, 7, 8].map(|sequence| write(&mut rig, producer, sequence, streamed));

        assert_eq!(written, [Err(6), Ok(0), Ok(1)]);
    }
}

#[test]
fn a_connection_that_is_older_than_a_renewal_resends_its_first_batches_once() {
    for streamed in [false, true] {
        let mut rig = rig();
        let (producer, older) = renewed_with_an_older_connection(&mut rig);
        rig.session = older;

        let written = [9, 10, 9, 10, 11].map(|sequence| write(&mut rig, producer, sequence, streamed));

        assert_eq!(written, [Err(6), Err(6), Ok(0), Ok(1), Ok(2)]);
    }
}

#[test]
fn a_younger_connection_resends_nothing() {
    let mut rig = rig();
    let (producer, _) = renewed_with_an_older_connection(&mut rig);
    rig.reconnect();

    assert_eq!(write(&mut rig, producer, 9, false), Ok(0));
}

/// A producer of this epoch, which the secondary knows as producer 70 with epoch 4.
fn renewed(epoch: i16, replayed: Option<ReplayedTransaction>) -> (Rig, (i64, i16)) {
    let mut rig = rig();
    let producer = init(&mut rig, 5, epoch);
    rig.switch();
    if let Some(replayed) = replayed {
        rig.commits.holders.resume(1, (ReplayStage::Accepted, vec![replayed]), Now::ZERO);
    }
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    rig.reply();
    renew(&mut rig, 70, 4);
    (rig, producer)
}

/// A renewed producer whose table was dropped, as when peers lose each other.
fn forgotten() -> (Rig, (i64, i16)) {
    let (mut rig, producer) = renewed(0, None);
    transaction(&mut rig, producer, 0, 0);
    rig.commits.forget(Scope::Fleet);
    (rig, producer)
}

#[test]
fn the_coordinator_judges_the_commit_of_a_producer_that_the_fleet_has_forgotten() {
    let (mut rig, producer) = forgotten();

    rig.ask(END_TXN, 3, &of(producer).with("Committed", true));

    let sent = rig.sent_one();
    assert_eq!((sent.body.int("ProducerId"), sent.body.i16("ProducerEpoch")), (70, 4));
    rig.answer(&sent, &Struct::new());
    assert_eq!(rig.reply().i16("ErrorCode"), 0);
}

#[test]
fn no_other_request_of_such_a_producer_reaches_the_cluster() {
    let (mut rig, producer) = forgotten();

    rig.ask(END_TXN, 3, &of(producer).with("Committed", false));
    assert_eq!(rig.reply().i16("ErrorCode"), 0);
    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));
    assert_eq!(add_error(&rig.reply()), 59);
}

/// A KIP-890 producer whose first commit after its renewal has succeeded. That has given it another id, in an answer that it has not got.
fn with_a_lost_answer(replayed: Option<ReplayedTransaction>) -> (Rig, (i64, i16)) {
    let (mut rig, producer) = renewed(3, replayed);
    rig.ask(END_TXN, 5, &of(producer).with("Committed", true));
    let sent = rig.sent_one();
    rig.answer(&sent, &given(70, 5));
    rig.reply();
    (rig, producer)
}

#[test]
fn the_coordinator_answers_the_resent_commit_that_has_ended_a_renewal() {
    let [source, target] = [(5, 2), (70, 2)].map(|producer| Alias { producer, begun: Vec::new() });
    let former_commit =
        ReplayedTransaction { name: "tx".into(), client: (5, 2), timeout_ms: 0, until_ms: 0, source, target };
    for replayed in [None, Some(former_commit)] {
        let (mut rig, producer) = with_a_lost_answer(replayed);

        rig.ask(END_TXN, 5, &of(producer).with("Committed", true));

        let sent = rig.sent_one();
        assert_eq!((sent.body.int("ProducerId"), sent.body.i16("ProducerEpoch")), (70, 4));
        rig.answer(&sent, &given(70, 5));
        let (reply, next) = (rig.reply(), ProducerIds::new("main", 1).given(70).expect("fits"));
        assert_eq!((reply.i16("ErrorCode"), reply.int("ProducerId")), (0, next));
    }
}

#[test]
fn that_commit_gets_its_answer_after_a_further_switch_too() {
    let (mut rig, producer) = with_a_lost_answer(None);
    rig.switch_back();

    rig.ask(END_TXN, 5, &of(producer).with("Committed", true));

    let (reply, next) = (rig.reply(), ProducerIds::new("main", 1).given(70).expect("fits"));
    assert_eq!((reply.i16("ErrorCode"), reply.int("ProducerId"), reply.i16("ProducerEpoch")), (0, next, 5));
}

#[test]
fn a_zombie_does_not_get_the_answer_of_its_successor_on_another_cluster() {
    let (mut rig, zombie) = renewed(3, None);
    rig.switch_back();
    let successor = init(&mut rig, 6, 4);
    rig.ask(END_TXN, 5, &of(successor).with("Committed", true));
    let sent = rig.sent_one();
    rig.answer(&sent, &given(6, 5));
    rig.reply();

    rig.ask(END_TXN, 5, &of(zombie).with("Committed", true));

    assert_eq!(rig.reply().i16("ErrorCode"), 90);
}

#[test]
fn no_other_request_uses_a_renewal_that_has_ended() {
    let (mut rig, producer) = with_a_lost_answer(None);

    rig.ask(ADD_PARTITIONS, 3, &add_partitions(producer));

    assert_eq!(add_error(&rig.reply()), 59);
}

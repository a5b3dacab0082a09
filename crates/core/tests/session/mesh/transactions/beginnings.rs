//! The first request of a transaction waits for a migration of its producer's topics, and gets no error.

use super::{CONCURRENT_TRANSACTIONS, accept, add, added, end, init, of_group, offsets, rig};
use crate::{
    bodies::{code, errors, good},
    harness::{Rig, Sent},
    mesh::rights::logged_in,
    produce_stream::{by_id, feed, frame},
    producer_ids::{id_of, produce_records, records, sound},
    transactions::TRANSACTIONAL,
};
use pointsman_core::{
    limits::{BEGINNING_POLL, BEGINNING_WAIT, SETTLE_WAIT},
    log::migration::{Extent, Placements},
    producers::holders::Holders,
    routes::ChainIndex,
    snapshot::Barrier,
};
use pointsman_wire::value::Struct;
use std::{collections::BTreeSet, sync::Arc};
use uuid::Uuid;

/// It stays on the home chain, and its producer is renewed there, as for a topic that has returned.
const TOPIC: &str = "apples";
const PRODUCER: i64 = 5;
/// Its id after the renewal.
const RENEWED: i64 = 900;

fn holders(rig: &Rig) -> &Holders {
    &rig.view.home().commits.holders
}

fn topics() -> BTreeSet<Arc<str>> {
    [Arc::from(TOPIC)].into()
}

/// A mesh with a migrated topic, and a producer with an open transaction on [`TOPIC`].
fn in_transaction() -> Rig {
    let (mut rig, mut placements) = (rig(), Placements::default());
    let extent = |cluster: &str| Extent {
        cluster: cluster.into(),
        chain: Vec::new(),
        id: Uuid::from_u128(0xb1),
        epoch: 0,
        partitions: vec![0..0, 0..0],
    };
    placements.migrate(&Arc::from("apricots"), &extent("c1"), &extent("c2")).expect("it can move");
    rig.place_topics(placements);
    assert_eq!(init(&mut rig, PRODUCER), (0, PRODUCER));
    add(&mut rig, PRODUCER, &[TOPIC]);
    let sent = rig.sent_one();
    accept(&mut rig, &sent);
    rig.reply();
    rig
}

/// The migration has begun, and the producer has ended its transaction since.
fn held() -> Rig {
    let mut rig = in_transaction();
    holders(&rig).hold_topics(topics(), rig.now);
    end(&mut rig, PRODUCER);
    rig
}

/// Ends the migration.
fn release(rig: &mut Rig, has_moved: bool) {
    if has_moved {
        holders(rig).move_users(&topics(), 0);
    }
    holders(rig).hold_topics(BTreeSet::new(), rig.now);
    rig.set_barrier(None);
}

fn cut(rig: &mut Rig) {
    rig.set_barrier(Some(Barrier::Produces(ChainIndex::HOME, Arc::new(topics()))));
}

fn batch(sequence: i32) -> Struct {
    produce_records(&[(TOPIC, &[0])], &sound(PRODUCER, sequence, TRANSACTIONAL, 50))
        .with("TransactionalId", "tx")
}

#[track_caller]
fn assert_waits(rig: &mut Rig) {
    rig.wait(BEGINNING_POLL);
    assert!(rig.sent().is_empty() && rig.replies().is_empty());
    assert!(!rig.session.accepts(), "no later request may overtake it");
    assert_eq!(rig.session.deadline(), Some(rig.now + BEGINNING_POLL));
}

/// Answers the renewal with this error, or with an id. Returns the next request for a broker.
fn renew(rig: &mut Rig, renewal: &Sent, error: i16) -> Sent {
    assert_eq!((renewal.key, renewal.body.str("TransactionalId")), (22, "tx"));
    let answer = Struct::new().with("ErrorCode", error).with("ProducerId", RENEWED).with("ProducerEpoch", 0);
    rig.answer(renewal, &answer);
    rig.wait(BEGINNING_POLL);
    rig.sent_one()
}

#[test]
fn each_kind_of_first_request_waits_for_the_cut_and_the_renewal() {
    for (key, version) in [(0, 12), (24, 3), (28, 5), (28, 3)] {
        let mut rig = held();
        if (key, version) == (28, 3) {
            rig.ask(25, 3, &of_group(PRODUCER));
            rig.reply();
        }
        match key {
            0 => _ = rig.ask(key, version, &batch(0)),
            24 => add(&mut rig, PRODUCER, &[TOPIC]),
            _ => _ = rig.ask(key, version, &offsets(PRODUCER, TOPIC)),
        }
        assert_waits(&mut rig);
        cut(&mut rig);
        rig.wait(SETTLE_WAIT);
        assert_waits(&mut rig);
        assert!(rig.session.is_settled(), "the cut does not wait for it");

        release(&mut rig, true);
        let renewal = rig.sent_one();
        assert_waits(&mut rig);
        let sent = renew(&mut rig, &renewal, 0);

        let producer = match key {
            0 => id_of(&records(&sent)[0]),
            24 => sent.body.int("V3AndBelowProducerId"),
            _ => sent.body.int("ProducerId"),
        };
        assert_eq!(producer, RENEWED, "api {key} version {version}");
        assert!(rig.replies().is_empty());
    }
}

#[test]
fn a_renewal_that_the_coordinator_puts_off_is_repeated_without_the_client() {
    let mut rig = held();
    release(&mut rig, true);
    add(&mut rig, PRODUCER, &[TOPIC]);
    let renewal = rig.sent_one();

    let lookup = renew(&mut rig, &renewal, CONCURRENT_TRANSACTIONS);

    assert_eq!(lookup.key, 10);
    assert_waits(&mut rig);
}

#[test]
fn after_a_migration_that_failed_the_batch_goes_on_under_its_own_id() {
    let mut rig = held();
    rig.ask(0, 12, &batch(0));
    assert_waits(&mut rig);

    release(&mut rig, false);

    let sent = rig.sent_one();
    assert_eq!(id_of(&records(&sent)[0]), PRODUCER);
    rig.answer(&sent, &good(&sent));
    assert_eq!(errors(0, &rig.reply()), [code(TOPIC, 0, 0)]);
}

#[test]
fn nothing_of_an_open_transaction_waits() {
    let mut rig = in_transaction();
    holders(&rig).hold_topics(topics(), rig.now);

    rig.ask(0, 12, &batch(0));

    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent));
    assert_eq!(errors(0, &rig.reply()), [code(TOPIC, 0, 0)]);
    assert_eq!(end(&mut rig, PRODUCER).key, 26);
}

#[test]
fn the_connection_is_read_again_while_other_transactions_still_have_time_to_end() {
    let mut rig = held();
    add(&mut rig, PRODUCER, &[TOPIC]);
    assert_waits(&mut rig);

    rig.wait(SETTLE_WAIT / 2);

    assert_eq!(added(&rig.reply()), [(TOPIC.into(), CONCURRENT_TRANSACTIONS)]);
    assert!(rig.session.accepts());
}

#[test]
fn a_batch_that_has_waited_too_long_gets_the_error_for_its_library_and_the_next_one_does_not_pass_it() {
    let libraries = [("apache-kafka-java", "4.3.1", 51), ("kgo", "v1.21.6", 51), ("kgo", "v1.22.2", 6)];
    for (name, version, error) in libraries {
        let mut rig = held();
        rig.reconnect();
        let software = Struct::new().with("ClientSoftwareName", name).with("ClientSoftwareVersion", version);
        rig.ask(18, 3, &software);
        rig.reply();
        release(&mut rig, true);
        rig.ask(0, 12, &batch(0));
        assert_eq!(rig.sent_one().key, 22);

        rig.wait(BEGINNING_WAIT);
        assert_eq!(errors(0, &rig.reply()), [code(TOPIC, 0, error)], "{name} {version}");
        rig.ask(0, 12, &batch(1));

        assert_eq!(errors(0, &rig.reply()), [code(TOPIC, 0, error)]);
        assert!(rig.sent().iter().all(|sent| sent.key == 22));
    }
}

#[test]
fn a_large_batch_waits_too_and_the_cut_does_not_wait_for_it() {
    let mut rig = held();
    assert!(!feed(&mut rig, &frame(12, &batch(0)), []));
    let mut rest = rig.take_rest();

    cut(&mut rig);
    assert!(!rig.receive(&mut rest));
    assert!(rig.session.is_settled() && rig.sent().is_empty());

    release(&mut rig, true);
    assert!(!rig.receive(&mut rest));
    let renewal = rig.sent_one();
    rig.answer(&renewal, &Struct::new().with("ProducerId", RENEWED).with("ProducerEpoch", 0));

    assert!(rig.receive(&mut rest));
    assert_eq!(id_of(&records(&rig.sent_pieces().0[0])[0]), RENEWED);
}

#[test]
fn a_client_that_may_not_use_the_transactional_id_causes_no_renewal() {
    const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: i16 = 53;
    let mut rig = held();
    release(&mut rig, true);
    let mut rig = logged_in(rig, "alice");

    rig.ask(0, 12, &batch(0));

    assert!(rig.sent().is_empty());
    assert_eq!(errors(0, &rig.reply()), [code(TOPIC, 0, TRANSACTIONAL_ID_AUTHORIZATION_FAILED)]);
}

#[test]
fn the_first_batch_on_another_chain_waits_for_the_renewal_and_gets_no_error() {
    for (version, is_large) in [(12, false), (13, false), (12, true)] {
        let mut rig = rig();
        init(&mut rig, PRODUCER);
        let body = produce_records(&[("apricots", &[0])], &sound(PRODUCER, 0, TRANSACTIONAL, 50));
        let body = if version == 13 { by_id(&rig, body) } else { body }.with("TransactionalId", "tx");

        if is_large {
            assert!(!feed(&mut rig, &frame(version, &body), []));
        } else {
            rig.ask(0, version, &body);
        }

        let (renewal, mut rest) = (rig.sent_one(), rig.take_rest());
        assert_eq!((renewal.key, renewal.to.chain, rig.replies().len()), (22, 1, 0));
        rig.answer(&renewal, &Struct::new().with("ProducerId", RENEWED).with("ProducerEpoch", 0));
        rig.wait(BEGINNING_POLL);
        assert!(!is_large || rig.receive(&mut rest));
        assert_eq!(id_of(&records(&rig.sent_pieces().0[0])[0]), RENEWED);
    }
}

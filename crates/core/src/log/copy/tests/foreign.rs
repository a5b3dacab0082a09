//! The tail of a standby that Pointsman has not acknowledged.

use super::*;
use crate::log::{ClusterId, Span};

/// Clients have left its cluster at the time 100.
const VOID: ForeignTail = ForeignTail {
    tag: 1,
    first: 0,
    shared: 0,
    compared: 0,
    left_ms: 100,
    follows_switch: false,
    discards: Discards::Everything,
};

#[test]
fn a_write_behind_a_pass_shows_that_earlier_records_are_direct() {
    let mut partition = Partition::default();
    for (sequence, timestamp) in [(0, 50), (1, 200)] {
        let mut batch = pointsman_wire::record::single(b"value", timestamp);
        assert!(patch_base_offset(&mut batch, sequence.into()) && patch_producer(&mut batch, 7, 0, sequence));
        partition.batches.push(batch);
    }
    let fetched = Fetched { records: partition.batches.concat().into(), ..Fetched::default() };
    let batches = fetched.batches().unwrap();
    let place = Span { first: 0, cluster: ClusterId(0), real: 0, end: 2, since: 0, is_dropped: false };
    let mut pass = ForeignRecords::new(place, VOID, false);
    pass.add(&batches[0]).unwrap();
    assert_eq!((pass.count(), pass.discarded(), pass.needs_look_ahead()), (0, vec![0], true));

    pass.look_ahead(&batches[1]);

    assert_eq!((pass.count(), pass.discarded()), (1, vec![]));
}

#[test]
fn an_unanswered_batch_that_counts_as_direct_is_known_by_the_number_of_its_delivery() {
    let mut partition = Partition::default();
    for (offset, producer, sequence, timestamp) in [(0, 7, 4, 200), (1, 8, 0, 50), (2, 7, 5, 200)] {
        let mut batch = pointsman_wire::record::single(b"value", timestamp);
        assert!(patch_base_offset(&mut batch, offset) && patch_producer(&mut batch, producer, 0, sequence));
        partition.batches.push(batch);
    }
    let fetched = Fetched { records: partition.batches.concat().into(), ..Fetched::default() };
    let place = Span { first: 0, cluster: ClusterId(0), real: 0, end: 3, since: 0, is_dropped: false };
    let mut pass = ForeignRecords::new(place, VOID, false);
    fetched.batches().unwrap().iter().for_each(|batch| pass.add(batch).unwrap());

    let resendable = pass.resendable(&[30..31, 44..45]);

    assert_eq!(resendable, [(7, vec![(30, (0, 4, 1)), (44, (0, 5, 1))])]);
    assert_eq!(pass.discarded(), [1], "that one is written when it is resent");
}

/// A tail with one value of producer 7, at number 10. It is stamped after clients have left.
fn table_tail(discards: Discards, client: i64) -> ForeignRecords {
    let place = Span { first: 10, cluster: ClusterId(0), real: 0, end: 1, since: 0, is_dropped: false };
    let tail = ForeignTail { first: 10, shared: 10, compared: 10, discards, ..VOID };
    let mut pass =
        ForeignRecords::new(place, tail, true).with_clients(move |batch| batch.producer_id == client);
    pass.add(&value(b'a', 7, 200).batches().unwrap()[0]).unwrap();
    pass
}

fn value(value: u8, producer: i64, timestamp: i64) -> Fetched {
    let mut merger = crate::log::copy::pack::Merger::new(1_000, 0);
    merger.push(timestamp, &[2, b'k', 2, value, 0], None).unwrap();
    let mut batch = merger.finish().unwrap().remove(0).bytes;
    assert!(patch_base_offset(&mut batch, 0) && patch_producer(&mut batch, producer, 3, 0));
    Fetched { records: batch.into(), ..Fetched::default() }
}

/// Whether its value is still due after the log has shown another one with this number and timestamp.
fn is_due_after(mut pass: ForeignRecords, number: i64, timestamp: i64) -> bool {
    let span = Span { first: number, cluster: ClusterId(1), real: 0, end: 1, since: 0, is_dropped: false };
    pass.compare(&value(b'b', 8, timestamp).batches().unwrap()[0], &span).unwrap();
    pass.count() == 1
}

#[test]
fn an_earlier_value_of_the_log_replaces_no_direct_one_although_its_clock_is_ahead() {
    assert!(is_due_after(table_tail(Discards::Nothing, 0), 9, 900));
}

#[test]
fn a_value_from_after_a_failover_replaces_an_unanswered_one_although_its_clock_is_behind() {
    assert!(!is_due_after(table_tail(Discards::Everything, 0), 10, 150));
}

#[test]
fn producer_state_outweighs_a_timestamp() {
    let due = [7, 8].map(|client| table_tail(Discards::Everything, client).count());

    assert_eq!(due, [0, 1]);
    assert!(!is_due_after(table_tail(Discards::Nothing, 7), 9, 150));
}

#[test]
fn an_earlier_value_of_the_log_replaces_no_direct_one_with_an_event_time_before_the_switch() {
    let place = Span { first: 10, cluster: ClusterId(0), real: 0, end: 1, since: 0, is_dropped: false };
    let tail = ForeignTail { first: 10, shared: 10, compared: 10, discards: Discards::Nothing, ..VOID };
    let mut pass = ForeignRecords::new(place, tail, true);
    pass.add(&value(b'a', 7, 90).batches().unwrap()[0]).unwrap();

    assert!(is_due_after(pass, 9, 80));
}

#[test]
fn an_equal_record_replaces_one_without_idempotence_only_right_after_a_switch() {
    let span = |first, cluster| Span { first, cluster, real: 0, end: 1, since: 0, is_dropped: false };
    let due = [(true, -1), (false, -1), (true, 7)].map(|(follows_switch, producer)| {
        let tail = ForeignTail { first: 10, shared: 10, follows_switch, discards: Discards::Nothing, ..VOID };
        let mut pass = ForeignRecords::new(span(10, ClusterId(0)), tail, false);
        pass.add(&value(b'a', producer, 900).batches().unwrap()[0]).unwrap();
        pass.compare(&value(b'a', -1, 900).batches().unwrap()[0], &span(5, ClusterId(1))).unwrap();
        pass.count()
    });

    assert_eq!(due, [0, 1, 1]);
}

//! The tail of a standby that Pointsman has not acknowledged.

use super::*;
use crate::log::{ClusterId, Span};

/// Clients have left its cluster at the time 100.
const VOID: ForeignTail =
    ForeignTail { tag: 1, first: 0, shared: 0, compared: 0, left_ms: 100, discards: Discards::Everything };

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

//! The record that says who has written the batches of a copy.

use super::*;
use crate::log::{ClusterId, Span};

const TERM: u32 = 3;
/// Offset 0 has the number 100.
const SPAN: Span =
    Span { first: 100, cluster: ClusterId(0), real: 0, end: OPEN, since: 0, is_dropped: false };

/// The record for one batch of each of these producers. Its sequence is its offset.
fn record_of(producers: &[i64]) -> Option<Vec<u8>> {
    let mut partition = Partition::of(&vec![1; producers.len()]);
    for (sequence, (batch, producer)) in (0..).zip(partition.batches.iter_mut().zip(producers)) {
        assert!(patch_producer(batch, *producer, 2, sequence));
    }
    let fetched = Fetched { records: partition.batches.concat().into(), ..Fetched::default() };
    let mut origins = Origins::new(TERM);
    origins.add(&("orders".into(), 4), &SPAN, &fetched);
    origins.finish()
}

#[test]
fn a_record_has_the_last_five_batches_of_each_idempotent_producer() {
    let record = record_of(&[8, 7, 7, -1, 7, 7, 7, 7]).unwrap();

    let origins = Origins::read(&record, TERM).unwrap();

    let origin = |(producer, offset): (i64, i32)| Origin {
        partition: ("orders".into(), 4),
        producer,
        batch: (100 + i64::from(offset), (2, offset, 1)),
    };
    assert_eq!(origins, [(7, 7), (7, 6), (7, 5), (7, 4), (7, 2), (8, 0)].map(origin));
}

#[test]
fn batches_without_idempotence_need_no_record() {
    assert_eq!(record_of(&[-1, -1]), None);
}

#[test]
fn a_record_has_its_stored_bytes() {
    let head: &[u8] = b"\x01\0\0\0\x03\0\x06orders\0\0\0\x04\0\x01";
    let batch: &[u8] = b"\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x64\0\x02\0\0\0\0\0\0\0\x01";

    assert_eq!(record_of(&[7]).unwrap(), [head, batch].concat());
}

#[test]
fn a_record_of_another_term_or_a_part_of_one_names_no_batch() {
    let record = record_of(&[7, 8]).unwrap();

    assert_eq!(Origins::read(&record, TERM + 1), None);
    for end in 0..record.len() {
        assert_eq!(Origins::read(&record[..end], TERM).unwrap_or_default(), [], "{end}");
    }
}

proptest! {
    #[test]
    fn a_damaged_record_names_no_more_batches_than_it_has_room_for(
        changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4),
    ) {
        let mut record = record_of(&[7, 8, 9]).unwrap();
        for (at, byte) in changes {
            *at.get_mut(&mut record) = byte;
        }
        prop_assert!(Origins::read(&record, TERM).unwrap_or_default().len() <= 3);
    }
}

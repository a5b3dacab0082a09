//! A pass that skips what earlier ones have searched delivers the same records.

use super::*;
use crate::{
    limits::{COPY_SEARCHED_PRODUCERS, COPY_SEARCHED_RANGES, COPY_WINDOW},
    log::{ClusterId, Span},
};

const PRODUCER: i64 = 7;

/// Delivers the offsets `wanted` of a tail, and returns how many batches of the log it has read.
fn pass(
    tail: &Partition,
    wanted: [i64; 2],
    is_table: bool,
    log: &mut Partition,
    known: &mut Searched,
) -> usize {
    let place = Span { end: wanted[1], ..Span::open(wanted[0], ClusterId(0), wanted[0]) };
    let mut late = LateRecords::new(place, is_table).with_producers(|id| id);
    while let Some(offset) = late.wanted() {
        late.add(&tail.fetch(offset, 1).batches().unwrap()[0]).unwrap();
    }
    late.compare_skipped(known);
    let (mut offset, mut read) = (known.next(0), 0);
    while offset < log.end {
        let fetched = log.fetch(offset, 1);
        let batches = fetched.batches().unwrap();
        late.compare(&batches[0], &Span::open(0, ClusterId(1), 0)).unwrap();
        known.note(offset, &batches, |batch| late.relevance(batch));
        (offset, read) = (known.next(batches[0].end()), read + 1);
    }
    late.batches(200).unwrap().iter().for_each(|batch| log.produce(batch));
    read
}

/// One record for each key, from an idempotent producer.
fn write(partition: &mut Partition, keys: &[u8], producer: i64, first_sequence: i32) {
    for (key, sequence) in keys.iter().zip(first_sequence..) {
        partition.write(&[Some(*key)], Codec::None, None);
        assert!(patch_producer(partition.batches.last_mut().unwrap(), producer, 0, sequence));
    }
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn passes_deliver_the_same_as_if_each_read_the_whole_log(
        keys in prop::collection::vec(0..16_u8, 6..40),
        resent in 0..=COPY_WINDOW,
        traffic in prop::collection::vec(prop::collection::vec(0..24_u8, 0..4), 14),
        is_table in any::<bool>(),
        key_limit in 0..30_usize,
    ) {
        let mut tail = Partition::default();
        write(&mut tail, &keys, PRODUCER, 0);
        let logs = [true, false].map(|remembers| {
            let (mut log, mut known) = (Partition::default(), Searched::default());
            known.limit_keys(key_limit);
            tail.batches[keys.len() - resent..].iter().for_each(|batch| log.push(batch.clone()));
            for (first, keys) in (0..tail.end).step_by(3).zip(&traffic) {
                let sequence = 100 + i32::try_from(log.end).unwrap();
                write(&mut log, keys, PRODUCER, sequence);
                if !remembers {
                    known = Searched::default();
                }
                pass(&tail, [first, tail.end.min(first + 3)], is_table, &mut log, &mut known);
            }
            log.batches
        });

        prop_assert_eq!(&logs[0], &logs[1]);
    }
}

#[test]
fn each_batch_of_the_log_is_read_once_except_the_first_ones_of_a_producer() {
    let (tail, mut log, mut known) = (Partition::of(&[1; 100]), Partition::default(), Searched::default());
    write(&mut log, &[2; 200], PRODUCER, 0);

    let read = (0..100).map(|first| pass(&tail, [first, first + 1], false, &mut log, &mut known));

    assert_eq!(read.sum::<usize>(), 200 + 99 * (1 + COPY_WINDOW));
}

#[test]
fn the_new_records_of_a_table_are_read_once_and_replace_the_late_values_of_each_pass() {
    let (late, new) = (Vec::from_iter(0..100), Vec::from_iter(50..250));
    let (tail, mut log, mut known) = (Partition::of(&late), Partition::default(), Searched::default());
    write(&mut log, &new, PRODUCER, 0);
    known.limit_keys(new.len());

    let read = (0..100).map(|first| pass(&tail, [first, first + 1], true, &mut log, &mut known));

    assert_eq!(read.sum::<usize>(), 200 + 50 + 99 * COPY_WINDOW);
    assert_eq!(log.end, 200 + 50, "only the keys below 50 have no new value");
}

#[test]
fn beyond_its_limits_it_skips_less_and_never_a_first_batch() {
    let (mut log, mut known) = (Partition::default(), Searched::default());
    for producer in 0..2 * COPY_SEARCHED_PRODUCERS.max(COPY_SEARCHED_RANGES) {
        write(&mut log, &[1], producer.try_into().unwrap(), 0);
        log.write(&[Some(2)], Codec::None, None);
    }

    pass(&Partition::of(&[3]), [0, 1], false, &mut log, &mut known);

    assert!((0..log.end - 1).step_by(2).all(|first| known.next(first) == first));
    let skipped = (0..log.end - 2).filter(|offset| known.next(*offset) > *offset);
    assert_eq!(skipped.count(), COPY_SEARCHED_RANGES - 1);
}

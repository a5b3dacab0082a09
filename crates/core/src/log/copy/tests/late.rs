//! Late records come once, and never over a newer value.

use super::*;
use crate::log::{ClusterId, Span};
use std::collections::BTreeMap;

/// The number of a tail's offset 0, unless a test says otherwise.
const FIRST: i64 = 100;

fn read(tail: &Partition, first: i64, is_table: bool) -> LateRecords {
    let mut late = LateRecords::new(Span { end: tail.end, ..Span::open(first, ClusterId(0), 0) }, is_table);
    while let Some(offset) = late.wanted() {
        tail.fetch(offset, 2).batches().unwrap().iter().for_each(|batch| late.add(batch).unwrap());
        assert_ne!(late.wanted(), Some(offset));
    }
    late
}

/// A delivery that ends after so many small batches.
fn deliver(mut late: LateRecords, active: &mut Partition, batches: usize) {
    active
        .all()
        .batches()
        .unwrap()
        .iter()
        .for_each(|batch| late.compare(batch, &Span::open(0, ClusterId(1), 0)).unwrap());
    late.batches(200).unwrap().iter().take(batches).for_each(|batch| active.produce(batch));
}

/// An active cluster whose values differ from those of any tail.
fn active() -> Partition {
    Partition { end: 1_000, ..Partition::default() }
}

fn contents(records: &[Seen]) -> Vec<(i64, Vec<u8>)> {
    records.iter().map(|of| (of.timestamp, of.content.clone())).collect()
}

fn table(records: Vec<Seen>) -> BTreeMap<u8, Vec<u8>> {
    records.into_iter().map(|of| (of.content[1], of.content)).collect()
}

fn keys(partition: &Partition) -> Vec<u8> {
    seen(&partition.batches.concat()).iter().map(|of| of.content[1]).collect()
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn interrupted_deliveries_bring_each_record_once_and_never_over_a_newer_value(
        keys in prop::collection::vec(0..16_u8, 1..30),
        attempts in prop::collection::vec((0..16_u8, 0..3_usize), 0..6),
        is_table in any::<bool>(),
    ) {
        let (tail, mut active, mut newer) = (Partition::of(&keys), active(), Vec::new());

        for (key, batches) in attempts.into_iter().chain([(0, usize::MAX); 2]) {
            newer.extend(active.write(&[Some(key)], Codec::None, None));
            deliver(read(&tail, FIRST, is_table), &mut active, batches);
        }

        let (late, all) = (seen(&tail.shown()), seen(&active.shown()));
        let delivered: Vec<Seen> = all.iter().filter(|of| !newer.contains(of)).cloned().collect();
        if is_table {
            prop_assert_eq!(delivered.len(), table(delivered.clone()).len());
            prop_assert_eq!(table(all), table([late, newer].concat()));
        } else {
            prop_assert_eq!(contents(&delivered), contents(&late));
        }
    }
}

#[test]
fn aborted_records_markers_and_fillers_are_not_delivered() {
    let mut tail = Partition::of(b"a");
    tail.write(&[Some(b'x')], Codec::Lz4, Some(7));
    tail.end_transaction(7, Some(1));
    tail.write(&[None, Some(b'b')], Codec::Zstd, Some(7));
    tail.end_transaction(7, None);
    for tail in [&tail, &tail.copy(0..OPEN, PACKING, 9)] {
        let mut active = active();

        deliver(read(tail, FIRST, false), &mut active, usize::MAX);

        assert_eq!(keys(&active), b"ab");
    }
}

#[test]
fn only_the_part_of_a_batch_within_the_place_is_late() {
    let (mut tail, mut active) = (Partition::default(), active());
    tail.write(&b"abcd".map(Some), Codec::Gzip, None);
    let mut late = LateRecords::new(Span { end: 3, ..Span::open(FIRST, ClusterId(0), 1) }, false);

    late.add(&tail.all().batches().unwrap()[0]).unwrap();

    assert_eq!((late.wanted(), late.end()), (None, FIRST + 2));
    deliver(late, &mut active, usize::MAX);
    assert_eq!(keys(&active), b"bc");
}

#[test]
fn an_aborted_value_is_no_newer_value() {
    let mut active = active();
    let first = active.write(&[Some(b'a')], Codec::None, Some(7))[0].offset;
    active.end_transaction(7, Some(first));

    deliver(read(&Partition::of(b"a"), FIRST, true), &mut active, usize::MAX);

    assert_eq!(keys(&active), b"aa");
}

#[test]
fn an_open_transaction_matters_only_with_a_late_key_of_a_table() {
    for (key, is_table, matters) in [(b'a', true, true), (b'b', true, false), (b'a', false, false)] {
        let (late, mut active) = (read(&Partition::of(b"a"), FIRST, is_table), active());
        active.write(&[Some(key)], Codec::None, Some(7));
        assert_eq!(late.shares_key(&active.all().batches().unwrap()[0]), Ok(matters));
    }
}

#[test]
fn the_tail_of_the_later_failover_wins_whichever_cluster_returns_first() {
    let tails = [(Partition::of(b"ab"), FIRST), (Partition::of(b"bc"), 2_000_000)];
    for order in [[0, 1], [1, 0]] {
        let mut active = active();

        for (tail, first) in order.map(|at| &tails[at]) {
            deliver(read(tail, *first, true), &mut active, usize::MAX);
        }

        assert_eq!(
            table(seen(&active.shown())),
            table(tails.iter().flat_map(|(tail, _)| seen(&tail.shown())).collect()),
            "{order:?}"
        );
    }
}

#[test]
fn records_that_two_standbys_have_come_once_whichever_returns_first() {
    for tails in [["ab", "abc"], ["abc", "ab"]] {
        let mut active = active();

        for tail in tails {
            deliver(read(&Partition::of(tail.as_bytes()), FIRST, false), &mut active, usize::MAX);
        }

        assert_eq!(keys(&active), b"abc", "{tails:?}");
    }
}

#[test]
fn a_delivery_is_not_repeated_when_a_failover_back_has_brought_its_original() {
    let (mut first, mut second) = (Partition::of(b"ab"), Partition::default());
    deliver(read(&first, FIRST, false), &mut second, usize::MAX);
    second.write(&[Some(b'c')], Codec::None, None);
    let (mut late, promoted) =
        (read(&second, 2_000_000, false), Span { end: first.end, ..Span::open(4_000_000, ClusterId(1), 0) });

    first.all().batches().unwrap().iter().for_each(|batch| late.compare(batch, &promoted).unwrap());

    late.batches(200).unwrap().iter().for_each(|batch| first.produce(batch));
    assert_eq!(keys(&first), b"abc");
}

#[test]
fn an_equal_new_record_does_not_stand_for_a_late_copy() {
    let (tail, mut active) = (Partition::of(b"a").copy(0..OPEN, PACKING, 9), Partition::of(b"a"));
    assert_eq!(contents(&seen(&tail.shown())), contents(&seen(&active.shown())));

    deliver(read(&tail, FIRST, false), &mut active, usize::MAX);

    assert_eq!(keys(&active), b"aa");
}

/// The id that a later cluster knows a producer by.
const RENAMED: i64 = 1 << 40;

/// One batch for each key, of an idempotent producer from a sequence on.
fn idempotent(keys: &[u8], producer: i64, sequence: i32) -> Partition {
    let mut partition = Partition::of(keys);
    for (sequence, batch) in (sequence..).zip(&mut partition.batches) {
        assert!(patch_producer(batch, producer, 0, sequence));
    }
    partition
}

/// The sequence and the new number of each batch of producer 7 that is recognised after a delivery at number 500.
fn recognised(keys: &[u8], is_table: bool, active: &Partition) -> Vec<(i32, i64)> {
    let tail = idempotent(keys, 7, 0);
    let mut late = LateRecords::new(Span { end: tail.end, ..Span::open(FIRST, ClusterId(0), 0) }, is_table)
        .with_producers(|id| id & !RENAMED);
    tail.all().batches().unwrap().iter().for_each(|batch| late.add(batch).unwrap());
    let span = Span::open(2_000_000, ClusterId(1), 0);
    active.all().batches().unwrap().iter().for_each(|batch| late.compare(batch, &span).unwrap());
    let delivered = 500..500 + i64::try_from(late.count()).unwrap();
    let batches = late.resendable(&[delivered]).into_iter().flat_map(|(_, batches)| batches);
    let found = Vec::from_iter(batches.map(|(number, (_, sequence, _))| (sequence, number)));
    assert!(late.may_be_resent() || found.is_empty());
    found
}

#[test]
fn the_last_batches_of_a_producer_are_recognised_after_their_delivery_unless_it_has_gone_on() {
    let last_five = [(1, 501), (2, 502), (3, 503), (4, 504), (5, 505)];
    assert_eq!(recognised(b"abcdef", false, &Partition::default()), last_five);
    assert_eq!(recognised(b"abcdef", false, &idempotent(b"x", 7, 9)), last_five, "another producer");
    assert_eq!(recognised(b"abcdef", false, &idempotent(b"x", 7 | RENAMED, 9)), []);
}

#[test]
fn a_resent_batch_of_a_table_never_brings_back_an_older_value() {
    assert_eq!(recognised(b"aa", true, &Partition::default()), [(0, 500), (1, 501)]);
    assert_eq!(recognised(b"aba", true, &Partition::of(b"b")), [(0, 500)]);
}

#[test]
fn a_renumbered_copy_is_as_old_as_its_former_number_even_if_its_original_is_compacted_away() {
    let due = |former_number| {
        let (mut active, spans) = (active(), [0, 5_000].map(|first| Span::open(first, ClusterId(1), 0)));
        let value = Partition::of(&[8, 7]).batches.remove(1);
        active.produce(&cursor(former_number).append(value, 1, false));
        let mut late = read(&Partition::of(&[7]), FIRST, true).with_spans(&spans);
        active.all().batches().unwrap().iter().for_each(|batch| late.compare(batch, &spans[1]).unwrap());
        late.count()
    };

    assert_eq!([FIRST - 1, FIRST + 1].map(due), [1, 0]);
}

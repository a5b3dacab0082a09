//! Packing and fillers: clients find every committed record at its offset, and nothing else.

use super::*;
use crate::limits::COPY_FILLERS;
use pointsman_wire::{batch::MAGIC_AT, record::LOG_APPEND_TIME};
use std::collections::BTreeMap;

/// A log with holes, empty batches and interleaved transactions, and its committed records.
fn history() -> impl Strategy<Value = (Partition, Vec<Seen>)> {
    let keys = prop::collection::vec(prop::option::weighted(0.8, any::<u8>()), 1..6);
    let gap = prop_oneof![4 => Just(0), 1 => 1..50_i64];
    let batch = (gap, keys, 0..10_usize, prop::option::of(0..2_i64), prop::option::of(any::<bool>()));
    (0..5_usize, prop::collection::vec(batch, 1..16)).prop_map(|(usual, batches)| {
        let (mut log, mut committed) = (Partition::default(), Vec::new());
        let mut open = BTreeMap::<i64, (i64, Vec<Seen>)>::new();
        for (gap, keys, codec, producer, commits) in batches {
            log.end += gap;
            let records =
                producer.map_or(&mut committed, |id| &mut open.entry(id).or_insert((log.end, Vec::new())).1);
            records.extend(log.write(&keys, *Codec::ALL.get(codec).unwrap_or(&Codec::ALL[usual]), producer));
            if let Some((id, commits)) = producer.zip(commits) {
                let (first, records) = open.remove(&id).unwrap();
                log.end_transaction(id, (!commits).then_some(first));
                committed.extend(records.into_iter().filter(|_| commits));
            }
        }
        open.into_iter().for_each(|(id, (first, _))| log.end_transaction(id, Some(first)));
        committed.sort_by_key(|record| record.offset);
        (log, committed)
    })
}

fn packing() -> impl Strategy<Value = Packing> {
    prop::sample::select(vec![400, 2_000, 1 << 20]).prop_map(|batch_bytes| Packing { batch_bytes, ..PACKING })
}

fn counts(packed: &Packed) -> Vec<i32> {
    packed.batches.iter().map(|batch| batch.count).collect()
}

/// Two records with so many offsets between them.
fn with_gap(gap: i64) -> Partition {
    let mut source = Partition::of(b"a");
    source.end += gap;
    source.write(&[Some(b'b')], Codec::None, None);
    source
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn any_range_keeps_its_committed_records_with_offset_timestamp_and_codec(
        (source, mut committed) in history(), packing in packing(), count in 1..20_usize, cut in (0..8_i64, 0..8_i64),
    ) {
        let wanted = cut.0..(source.end - cut.1).max(cut.0);
        committed.retain(|record| wanted.contains(&record.offset));

        let copy = source.copy(wanted.clone(), packing, count);

        prop_assert_eq!((seen(&copy.shown()), copy.end), (committed, wanted.end));
        prop_assert!(copy.batches.iter().all(|batch| batch.len() <= packing.batch_bytes));
    }

    #[test]
    fn a_copy_of_a_copy_shows_no_filler((source, committed) in history(), packing in packing(), count in 1..20_usize) {
        let copy = source.copy(0..OPEN, packing, 3).copy(0..OPEN, PACKING, count);

        prop_assert_eq!((seen(&copy.shown()), copy.end), (committed, source.end));
    }

    #[test]
    fn a_reader_passes_each_batch_and_gets_no_empty_one((source, _) in history(), packing in packing()) {
        for batch in source.copy(0..OPEN, packing, 8).batches {
            let shown = fetched(without_fillers(&batch).as_ref().unwrap_or(&batch));

            let shown = shown.batches().unwrap();
            prop_assert_eq!(shown.last().map(FetchedBatch::end), Some(header(&batch).last_offset() + 1));
            prop_assert!(shown.iter().all(|batch| batch.header.records_count > 0));
        }
    }
}

#[test]
fn a_whole_batch_keeps_its_bytes_and_readers_do_not_rebuild_it() {
    for codec in Codec::ALL {
        let mut source = Partition::default();
        source.write(&[Some(1); 9], codec, Some(7));

        let copy = source.copy(0..OPEN, PACKING, 1).batches.concat();

        assert_eq!(copy[HEADER_LEN..], source.batches[0][HEADER_LEN..], "{codec:?}");
        assert_eq!(without_fillers(&copy), None);
    }
}

#[test]
fn small_batches_are_merged_only_if_more_wait_than_can_be_in_flight() {
    let pack = |keys| counts(&PACKING.pack(&Partition::of(keys).all(), 0..OPEN).unwrap());
    assert_eq!((pack(b"abcde"), pack(b"abcdef")), (vec![1; 5], vec![6]));
}

#[test]
fn a_gap_is_filled_up_to_its_limit_and_becomes_a_jump_beyond() {
    let [filled, left] = [1_024, 1_025].map(|gap| PACKING.pack(&with_gap(gap).all(), 0..OPEN).unwrap());
    assert_eq!((counts(&filled), filled.jump), (vec![1, 1_024, 1], None));
    assert_eq!((counts(&left), left.jump), (vec![1], Some(1_026)));
}

#[test]
fn a_record_behind_more_fillers_than_one_fetch_takes_waits_for_the_next() {
    let packed =
        Packing { longest_gap: OPEN, ..PACKING }.pack(&with_gap(COPY_FILLERS + 1).all(), 0..OPEN).unwrap();
    assert_eq!(
        (counts(&packed).into_iter().map(i64::from).sum::<i64>(), packed.jump),
        (1 + COPY_FILLERS, None)
    );
}

#[test]
fn records_with_the_time_of_their_broker_keep_it() {
    let mut source = Partition::default();
    let newest = source.write(&[Some(1); 3], Codec::None, None).iter().map(|of| of.timestamp).max().unwrap();
    restamp(&mut source.batches[0], 0, LOG_APPEND_TIME);

    let copy = source.copy(0..OPEN, PACKING, 1).shown();

    assert_eq!(header(&copy).attributes, 0);
    assert_eq!(Vec::from_iter(seen(&copy).iter().map(|of| of.timestamp)), [newest; 3]);
}

#[test]
fn a_damaged_or_old_batch_is_refused_with_its_offset() {
    for keys in [&b"ab"[..], b"abcdefgh"] {
        for (at, why) in
            [(HEADER_LEN + 1, "its checksum is wrong"), (MAGIC_AT, "it has message format 1, expected 2")]
        {
            let mut source = Partition::of(keys);
            source.batches[1][at] = 1;
            let fetched = Fetched { records: source.batches.concat().into(), ..Fetched::default() };

            let error = PACKING.pack(&fetched, 0..OPEN).unwrap_err();

            assert_eq!(error.to_string(), format!("the batch at offset 1 cannot be copied: {why}"));
        }
    }
}

#[test]
fn a_batch_whose_fillers_the_cleaner_has_removed_becomes_a_marker() {
    let mut copy = Partition::default();
    copy.write(&[None; 4], Codec::None, None);

    let shown = header(&without_fillers(&cursor(0).append(copy.batches.concat(), 4, true)).unwrap());

    assert_eq!((shown.is_control(), shown.base_offset, shown.records_count), (true, 3, 1));
}

#[test]
fn a_synchronous_copy_merges_batches_but_divides_none() {
    let mut source = Partition::default();
    for _ in 0..200 {
        source.write(&[Some(1); 7], Codec::None, None);
    }

    let packed =
        Packing { batch_bytes: 8_000, ..PACKING }.pack_keeping(&source.all(), 0..OPEN, true).unwrap();

    assert!((2..200).contains(&packed.batches.len()));
    assert!(packed.batches.iter().all(|batch| batch.count % 7 == 0));
}

#[test]
fn the_filler_of_a_marker_has_its_time_so_that_old_records_live_as_long_as_on_the_source() {
    const NOW_MS: i64 = 1_800_000_000_000;
    let mut log = Partition::default();
    for _ in 0..8 {
        log.write(&[Some(b'a')], Codec::None, Some(7));
        log.end_transaction_at(7, None, NOW_MS);
    }
    let copy = log.copy(0..OPEN, PACKING, usize::MAX);

    for copy in [&copy, &copy.copy(1..OPEN, PACKING, usize::MAX)] {
        let markers = seen(&copy.batches.concat()).into_iter().filter(|of| of.offset % 2 == 1);
        assert_eq!(Vec::from_iter(markers.map(|of| of.timestamp)), [NOW_MS; 8]);
    }
}

//! A replay of overlapping transactions.

use super::*;
use std::collections::BTreeMap;

const ALIAS: i64 = 100;

/// What a `read_committed` consumer gets, with its offsets.
fn committed(partition: &Partition) -> Vec<(i64, Vec<u8>)> {
    let (all, mut found) = (partition.all(), Vec::new());
    for batch in all.batches().unwrap().iter().filter(|batch| batch.is_committed) {
        let visited = batch.each(|record| {
            found.extend((!is_filler(record)).then(|| (record.offset, record.content.to_vec())));
            Ok(())
        });
        visited.unwrap();
    }
    found
}

fn replayed(source: &Partition, count: usize) -> Partition {
    let (mut unstable, mut target, mut cursor) = (Unstable::default(), Partition::default(), cursor(0));
    source.all().batches().unwrap().iter().for_each(|batch| unstable.note(batch));
    while target.end < source.end {
        let mut fetched = Fetched { aborted: Vec::new(), ..source.fetch(target.end, count) };
        if fetched.records.is_empty() {
            fetched.records = stand_in(&(target.end..source.end), 0).unwrap();
        }
        let packed = unstable
            .pack((&fetched, target.end..source.end), (&mut cursor, 1 << 20), |id| Some((id + ALIAS, 0)));
        for batch in packed.unwrap() {
            assert_eq!(batch.offset, target.end);
            target.push(batch.bytes.to_vec());
        }
    }
    target
}

#[test]
fn a_gap_that_has_the_first_batch_of_an_open_transaction_is_not_filled() {
    let (mut source, mut unstable) = (Partition::default(), Unstable::default());
    (0..2).for_each(|key| drop(source.write(&[Some(key)], Codec::None, Some(7))));
    source.all().batches().unwrap().iter().for_each(|batch| unstable.note(batch));

    let packed = unstable.pack((&source.fetch(1, 1), 0..2), (&mut cursor(0), 1 << 20), |_| Some((ALIAS, 0)));

    assert!(packed.unwrap_err().to_string().contains("its transaction has a gap"));
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn both_clusters_show_the_same_however_the_open_transactions_end(
        acts in prop::collection::vec((0..3_i64, 0..6_u8), 1..40),
        outcomes: [bool; 3],
        count in 1..12_usize,
    ) {
        let (mut source, mut open) = (Partition::default(), BTreeMap::new());
        for (producer, act) in acts {
            match act {
                0 => drop(source.write(&[Some(0)], Codec::None, None)),
                1 | 2 => source.end_transaction(producer, open.remove(&producer).filter(|_| act == 1)),
                // A hidden offset.
                5 => source.end += 1,
                _ => {
                    open.entry(producer).or_insert(source.end);
                    source.write(&[Some(act), Some(9)], Codec::Gzip, Some(producer));
                }
            }
        }

        let mut target = replayed(&source, count);

        for ((producer, first), aborts) in open.into_iter().zip(outcomes) {
            source.end_transaction(producer, aborts.then_some(first));
            target.end_transaction(producer + ALIAS, aborts.then_some(first));
        }
        prop_assert_eq!((committed(&target), target.end), (committed(&source), source.end));
    }
}

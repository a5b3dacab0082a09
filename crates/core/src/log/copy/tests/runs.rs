//! The producer ids and sequences of a copy.

use super::*;

fn append(cursor: &mut Cursor, count: i32, has_fillers: bool) -> BatchHeader {
    header(&cursor.append(Partition::of(b"a").batches.concat(), count, has_fillers))
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn a_batch_names_its_offset_and_its_sequence_counts_from_0_without_a_wrap(
        start in 0..1_i64 << 50,
        batches in prop::collection::vec((prop_oneof![1..9, 1..i32::MAX], any::<bool>()), 1..12),
    ) {
        let (mut cursor, mut sequences) = (cursor(start), std::collections::BTreeMap::new());
        for (count, has_fillers) in batches {
            let offset = cursor.offset;

            let header = append(&mut cursor, count, has_fillers);

            let (run, meant) = Run::of(&header).unwrap();
            prop_assert_eq!((Some(run), meant), (cursor.run, offset));
            prop_assert!(run.has_fillers || !has_fillers);
            let next = header.base_sequence.checked_add(count).expect("no wrap");
            prop_assert_eq!(sequences.insert(header.producer_id, next).unwrap_or(0), header.base_sequence);
        }
    }
}

#[test]
fn only_the_first_filler_begins_another_run() {
    let mut cursor = cursor(7);
    let sequences = [false, false, true, false, true]
        .map(|has_fillers| append(&mut cursor, 2, has_fillers).base_sequence);
    assert_eq!(sequences, [0, 2, 0, 2, 4]);
}

#[test]
fn the_batch_of_a_client_is_no_copy() {
    let copied = append(&mut cursor(0), 1, false);
    for producer_id in [-1, 0, 1 << 36, 1 << 62, i64::MAX] {
        assert_eq!(Run::of(&BatchHeader { producer_id, ..copied }), None, "{producer_id}");
    }
}

//! A fetch of the copier, with any codec: what it makes of the batches has no hole, and stays within the wanted offsets.

use super::{checkpoints::with_checksums, make};
use crate::rng::Rng;
use pointsman_core::log::{
    ClusterId, Log, Span,
    copy::{
        BadBatch, Discards, Fetched, ForeignRecords, ForeignTail, LateRecords, Owed, Packing, without_fillers,
    },
    standby::Probe,
};
use pointsman_wire::{
    BatchHeader,
    batch::{CONTROL, TRANSACTIONAL, patch_producer},
    builder::{Builder, restamp},
    codec::Codec,
    record::{LOG_APPEND_TIME, Record},
};

const PACKING: Packing = Packing { batch_bytes: 2_000, longest_gap: 16 };
const END: i64 = 40;
const ABORTED: i64 = 7;
/// Also a run with fillers, and a batch of late records.
const PRODUCERS: [i64; 4] = [-1, ABORTED, 1 << 59 | 1 << 56, 1 << 59 | 1 << 57 | 5];
const CONTENTS: [&[u8]; 4] =
    [b"\x02a\x02v\0", b"\x02b\x01\0", b"\x01\x02v\x02\x02h\x01", b"\x24__pointsman_filler\x01\0"];

pub(super) fn run(data: &[u8]) {
    for records in [data.to_vec(), with_checksums(data.to_vec())] {
        assert_eq!(
            without_fillers(&records).and_then(|shown| without_fillers(&shown)),
            None,
            "a filler is left"
        );
        let fetched = Fetched { records: records.into(), aborted: vec![(ABORTED, 3)], ..Fetched::default() };
        // A damaged batch may be refused.
        drop([pack(&fetched), deliver(&fetched, false), deliver(&fetched, true)]);
    }
}

fn pack(fetched: &Fetched) -> Result<(), BadBatch> {
    let (packed, mut next) = (PACKING.pack(fetched, 1..END)?, 1);
    for batch in &packed.batches {
        assert_eq!(count(&batch.bytes), batch.count);
        next += i64::from(batch.count);
    }
    assert!(next <= END && packed.jump.is_none_or(|to| next < to && to <= END), "{packed:?}");
    Ok(())
}

fn deliver(fetched: &Fetched, is_table: bool) -> Result<(), BadBatch> {
    let (place, batches) = (Span { end: END, ..*Log::new(ClusterId(0)).open() }, fetched.batches()?);
    let foreign = ForeignTail {
        follows_switch: true,
        tag: 1,
        first: 0,
        shared: 0,
        compared: 0,
        left_ms: 0,
        discards: Discards::Transactions,
    };
    let (tail, newer) = batches.split_at(batches.len().div_ceil(2));
    Probe::new(fetched, 1)?;
    let both: [&mut dyn Owed; 2] =
        [&mut LateRecords::new(place, is_table), &mut ForeignRecords::new(place, foreign, is_table)];
    for records in both {
        tail.iter().try_for_each(|batch| records.add(batch))?;
        newer.iter().try_for_each(|batch| records.compare(batch, &place))?;
        let delivered: i32 = records.batches(PACKING.batch_bytes)?.iter().map(|batch| count(batch)).sum();
        assert_eq!(usize::try_from(delivered), Ok(records.count()));
    }
    Ok(())
}

/// The records of a batch, whose header a broker has to accept from a producer.
fn count(batch: &[u8]) -> i32 {
    let header = BatchHeader::parse(batch).expect("a header");
    assert!((0..=4).contains(&header.attributes) && header.records_count > 0, "{header:?}");
    assert_eq!(header.last_offset_delta, header.records_count - 1);
    header.records_count
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    let (mut log, mut offset) = (Vec::new(), 0);
    for _ in 0..=rng.below(8) {
        let (mut builder, base, codec) = (Builder::default(), offset, Codec::ALL[rng.below(5)]);
        for _ in 0..=rng.below(4) {
            builder.push(&Record {
                offset,
                timestamp: make::byte(rng).into(),
                content: CONTENTS[rng.below(4)],
            });
            offset += 1 + if rng.chance(15) { i64::from(make::byte(rng) % 20) } else { 0 };
        }
        let mut batch = builder.finish(codec).expect("a batch");
        let kind = [0, 0, TRANSACTIONAL, TRANSACTIONAL | CONTROL, LOG_APPEND_TIME][rng.below(5)];
        restamp(&mut batch, base, codec as i16 | kind);
        assert!(patch_producer(&mut batch, PRODUCERS[rng.below(4)], 0, 0));
        log.extend(batch);
    }
    log
}

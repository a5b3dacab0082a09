//! Repacked batches, written and read by the sandbox's client, which shares no code with the packer.

use super::{Aborted, Format, Repacked, put, repack};
use bytes::Bytes;
use pointsman_sandbox::client::batch::{self, Record, Stamp};
use pointsman_wire::{
    BatchHeader,
    batch::{
        ATTRIBUTES_AT, BASE_OFFSET_AT, CONTROL, CRC_AT, HEADER_LEN, LAST_OFFSET_DELTA_AT, MAGIC_AT,
        TRANSACTIONAL, patch_producer,
    },
    crc::crc32c,
};

const LZ4: i16 = 3;
const LOG_APPEND_TIME: i16 = 1 << 3;
const DELETE_HORIZON: i16 = 1 << 6;

fn target(batch_bytes: usize, compression: &str) -> Format {
    Format { batch_bytes, compression: compression.into() }
}

/// Among these are tombstones, empty values, headers without a value, and times that go back.
fn record(number: i64) -> Record {
    let index = usize::try_from(number).unwrap();
    Record {
        key: Some(Bytes::from(format!("key-{number}"))),
        value: (index % 4 != 3).then(|| Bytes::from(vec![7; index % 5 * 70])),
        headers: (0..index % 3).map(|at| (at.to_string(), (at == 0).then(|| Bytes::from("value")))).collect(),
        timestamp: [1_700_000_000_000 + number, -1, 5, i64::MAX / 2][index % 7 % 4],
    }
}

/// A batch of a log, with the records of these offsets. Compaction has removed `removed` more from its end.
fn stored(offsets: std::ops::Range<i64>, removed: i32, producer: i64, attributes: i16) -> Vec<u8> {
    let records: Vec<Record> = offsets.clone().map(record).collect();
    let mut bytes = batch::encode(&records, Stamp { id: producer, epoch: 0, sequence: 0 }).to_vec();
    let last = i32::try_from(records.len()).unwrap() + removed - 1;
    put(&mut bytes, BASE_OFFSET_AT, &offsets.start.to_be_bytes());
    put(&mut bytes, LAST_OFFSET_DELTA_AT, &last.to_be_bytes());
    put(&mut bytes, ATTRIBUTES_AT, &attributes.to_be_bytes());
    with_checksum(bytes)
}

fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    let crc = crc32c(&bytes[ATTRIBUTES_AT..]);
    put(&mut bytes, CRC_AT, &crc.to_be_bytes());
    bytes
}

/// The records, after the checks that a broker makes.
fn produced(repacked: Repacked) -> Vec<Record> {
    let mut records = Vec::new();
    for mut batch in repacked.batches {
        assert!(patch_producer(&mut batch.bytes, 9, 1, 0));
        let header = BatchHeader::parse(&batch.bytes).unwrap();
        assert_eq!((header.attributes, header.records_count), (0, batch.count));
        let decoded = batch::decode(&batch.bytes.into(), 0).unwrap();
        assert_eq!(decoded.next_offset, Some(i64::from(batch.count)));
        assert!(decoded.records.iter().map(|of| of.offset).eq(0..i64::from(batch.count)));
        records.extend(decoded.records.into_iter().map(|of| of.record));
    }
    records
}

#[test]
fn any_start_any_fetch_size_and_any_batch_size_give_the_same_records() {
    let batches = [
        stored(0..3, 2, 1, 0),
        stored(5..5, 4, 1, 0),
        stored(20..29, 0, 2, DELETE_HORIZON),
        stored(29..30, 0, -1, 0),
    ];
    let ends = [5, 9, 29, 30];
    for from in [0, 2, 4, 5, 21, 29] {
        for (fetch_bytes, batch_bytes) in
            (0..2_000).step_by(37).zip([1, 200, 500, 100_000].into_iter().cycle())
        {
            let (mut next, mut records) = (from, Vec::new());
            while next < 30 {
                // A broker returns the first batch whatever its size, and may cut off the last one.
                let rest = &batches[ends.partition_point(|end| *end <= next)..];
                let mut fetched = rest.concat();
                fetched.truncate(rest[0].len().max(fetch_bytes));

                let repacked = repack(&fetched, next, Vec::new(), &target(batch_bytes, "producer")).unwrap();

                assert!(repacked.next > next);
                assert!(
                    repacked.batches.iter().all(|batch| batch.count == 1 || batch.bytes.len() <= batch_bytes)
                );
                next = repacked.next;
                records.extend(produced(repacked));
            }
            let expected: Vec<Record> =
                (0..3).chain(20..30).filter(|offset| *offset >= from).map(record).collect();
            assert_eq!(records, expected, "{from}, {fetch_bytes}, {batch_bytes}");
        }
    }
}

#[test]
fn aborted_transactions_and_markers_are_left_out_in_any_order_of_outcomes() {
    for outcomes in 0..1_u32 << 8 {
        let (mut fetched, mut aborted, mut expected) = (Vec::new(), Vec::new(), Vec::new());
        // In each of four rounds two producers overlap their transactions, and the first one writes a plain record afterwards.
        for round in 0..4 {
            let base = 5 * round;
            for producer in 0..2 {
                let first = base + producer;
                fetched.extend(stored(first..first + 1, 0, producer, TRANSACTIONAL));
                if (outcomes >> (2 * round + producer)) & 1 == 1 {
                    aborted.push(Aborted { producer, first });
                } else {
                    expected.push(record(first));
                }
            }
            fetched.extend(stored(base + 2..base + 3, 0, 0, TRANSACTIONAL | CONTROL));
            fetched.extend(stored(base + 3..base + 4, 0, 0, 0));
            fetched.extend(stored(base + 4..base + 5, 0, 1, TRANSACTIONAL | CONTROL));
            expected.push(record(base + 3));
        }

        let repacked = repack(&fetched, 0, aborted, &target(100_000, "producer")).unwrap();

        assert_eq!((repacked.next, produced(repacked)), (20, expected), "{outcomes:08b}");
    }
}

#[test]
fn a_compressed_batch_keeps_its_bytes_and_its_place_and_with_gaps_needs_another_codec() {
    for (removed, compression, is_accepted) in [
        (0, "producer", true),
        (0, "lz4", true),
        (1, "zstd", true),
        (1, "uncompressed", true),
        (1, "producer", false),
        (1, "lz4", false),
    ] {
        let compressed = stored(1..4, removed, 1, LZ4 | TRANSACTIONAL | DELETE_HORIZON);
        let fetched = [stored(0..1, 0, 1, 0), compressed.clone(), stored(5..7, 0, 1, 0)].concat();

        let repacked = repack(&fetched, 0, Vec::new(), &target(100_000, compression));

        if !is_accepted {
            assert!(repacked.unwrap_err().starts_with("the batch at offset 1 is compressed with lz4"));
            continue;
        }
        let batches = repacked.unwrap().batches;
        assert_eq!(batches.iter().map(|batch| batch.count).collect::<Vec<_>>(), [1, 3, 2]);
        let header = BatchHeader::parse(&batches[1].bytes).unwrap();
        assert_eq!((header.base_offset, header.last_offset_delta, header.attributes), (0, 2, LZ4));
        assert_eq!(batches[1].bytes[HEADER_LEN..], compressed[HEADER_LEN..]);
        assert_eq!(with_checksum(batches[1].bytes.clone()), batches[1].bytes);
    }
}

#[test]
fn records_with_the_time_of_a_broker_keep_that_time() {
    let repacked = repack(&stored(0..3, 0, 1, LOG_APPEND_TIME), 0, Vec::new(), &target(100_000, "producer"));

    let times: Vec<i64> = produced(repacked.unwrap()).iter().map(|record| record.timestamp).collect();

    assert_eq!(times, [1_700_000_000_000; 3]);
}

#[test]
fn a_damaged_batch_is_refused_and_none_causes_a_panic() {
    let (batch, format) = (stored(0..3, 0, 1, 0), target(100, "producer"));
    for at in 0..batch.len() {
        for flipped in [0x01, 0x40, 0x80] {
            let mut changed = batch.clone();
            changed[at] ^= flipped;
            let is_refused = repack(&changed, 0, Vec::new(), &format).is_err();
            assert!(is_refused || at <= MAGIC_AT, "{at}: {flipped}");
            if let Ok(repacked) = repack(&with_checksum(changed), 0, Vec::new(), &format) {
                assert!(repacked.batches.iter().all(|batch| batch.count > 0));
            }
        }
    }
}

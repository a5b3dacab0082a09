//! Record batches that are made of single records, with any codec.

use crate::{
    batch::{
        ATTRIBUTES_AT, BASE_OFFSET_AT, BASE_TIMESTAMP_AT, BATCH_LENGTH_AT, CRC_AT, HEADER_LEN,
        LAST_OFFSET_DELTA_AT, LOG_OVERHEAD, MAGIC_AT, MAX_TIMESTAMP_AT, PARTITION_LEADER_EPOCH_AT,
        RECORDS_COUNT_AT,
    },
    codec::Codec,
    crc::crc32c,
    record::Record,
};
use std::io;

/// The most bytes of a record beside its key, value and headers: length, attributes, timestamp and offset.
pub const RECORD_OVERHEAD: usize = 5 + 1 + 10 + 5;

/// A batch that takes records in the order of their offsets.
#[derive(Debug, Clone, Default)]
pub struct Builder {
    /// Room for the header, and the records. It is empty before the first one.
    plain: Vec<u8>,
    count: i32,
    base_offset: i64,
    last_offset: i64,
    base_timestamp: i64,
    max_timestamp: i64,
}

impl Builder {
    /// Makes room for a batch of this [size](Self::size), so that its records are not moved while it grows.
    pub fn reserve(&mut self, size: usize) {
        self.plain.reserve_exact(size.saturating_sub(self.plain.len()));
    }

    /// Appends a record.
    pub fn push(&mut self, record: &Record<'_>) {
        if self.count == 0 {
            self.plain.resize(HEADER_LEN, 0xff);
            (self.base_offset, self.base_timestamp, self.max_timestamp) =
                (record.offset, record.timestamp, record.timestamp);
        }
        let deltas = [
            record.timestamp.wrapping_sub(self.base_timestamp),
            record.offset.wrapping_sub(self.base_offset),
        ]
        .map(zigzag);
        let length = 1 + deltas.map(varint_len).iter().sum::<usize>() + record.content.len();
        // The 0 is its attributes.
        for number in [(length as u64) << 1, 0, deltas[0], deltas[1]] {
            put_varint(&mut self.plain, number);
        }
        self.plain.extend_from_slice(record.content);
        self.count += 1;
        (self.last_offset, self.max_timestamp) = (record.offset, self.max_timestamp.max(record.timestamp));
    }

    /// The number of its records.
    #[must_use]
    pub fn count(&self) -> i32 {
        self.count
    }

    /// Its bytes without compression.
    #[must_use]
    pub fn size(&self) -> usize {
        self.plain.len().max(HEADER_LEN)
    }

    /// The batch, without a producer or a leader epoch.
    pub fn finish(self, codec: Codec) -> io::Result<Vec<u8>> {
        let mut batch = self.plain;
        batch.resize(batch.len().max(HEADER_LEN), 0xff);
        if codec != Codec::None {
            let plain = std::mem::replace(&mut batch, vec![0xff; HEADER_LEN]);
            codec.compress(&plain[HEADER_LEN..], &mut batch)?;
        }
        let length = i32::try_from(batch.len() - LOG_OVERHEAD).map_err(io::Error::other)?;
        let last =
            i32::try_from(self.last_offset.wrapping_sub(self.base_offset)).map_err(io::Error::other)?;
        put(&mut batch, BATCH_LENGTH_AT, &length.to_be_bytes());
        put(&mut batch, MAGIC_AT, &[2]);
        put(&mut batch, LAST_OFFSET_DELTA_AT, &last.to_be_bytes());
        put(&mut batch, BASE_TIMESTAMP_AT, &self.base_timestamp.to_be_bytes());
        put(&mut batch, MAX_TIMESTAMP_AT, &self.max_timestamp.to_be_bytes());
        put(&mut batch, RECORDS_COUNT_AT, &self.count.to_be_bytes());
        restamp(&mut batch, self.base_offset, codec as i16);
        Ok(batch)
    }
}

/// Gives a whole batch this base offset, these attributes and a new checksum, and removes its leader epoch.
pub fn restamp(batch: &mut [u8], base_offset: i64, attributes: i16) {
    put(batch, BASE_OFFSET_AT, &base_offset.to_be_bytes());
    put(batch, PARTITION_LEADER_EPOCH_AT, &(-1_i32).to_be_bytes());
    put(batch, ATTRIBUTES_AT, &attributes.to_be_bytes());
    let crc = crc32c(&batch[ATTRIBUTES_AT..]);
    put(batch, CRC_AT, &crc.to_be_bytes());
}

fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)).cast_unsigned()
}

fn varint_len(number: u64) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}

fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

fn put(header: &mut [u8], at: usize, field: &[u8]) {
    header[at..at + field.len()].copy_from_slice(field);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        BatchHeader,
        record::{int64, keyed, next_record},
    };

    #[test]
    fn a_batch_of_one_record_equals_that_of_the_other_encoder() {
        let mut builder = Builder::default();
        builder.push(&Record { offset: 0, timestamp: 7, content: b"\x02k\x02v\0" });
        assert_eq!(builder.finish(Codec::None).unwrap(), keyed(Some(b"k"), Some(b"v"), 7));
    }

    #[test]
    fn records_come_back_at_every_width_of_their_varints_with_every_codec() {
        let timestamps =
            (0..63).flat_map(|bit| [(1_i64 << bit) - 1, 1 << bit, -(1 << bit)]).chain([i64::MAX, i64::MIN]);
        let records: Vec<_> = (0_u8..)
            .zip(timestamps)
            .map(|(at, time)| (9 + i64::from(at).pow(4), time, vec![at; at.into()]))
            .collect();
        let mut builder = Builder::default();
        for (offset, timestamp, content) in &records {
            let before = builder.size();
            builder.push(&Record { offset: *offset, timestamp: *timestamp, content });
            assert!(builder.size() - before <= content.len() + RECORD_OVERHEAD);
        }
        for codec in Codec::ALL {
            let batch = builder.clone().finish(codec).unwrap();

            let header = BatchHeader::parse(&batch).unwrap();
            let plain = Codec::of(header.attributes)
                .unwrap()
                .decompress(&batch[HEADER_LEN..], builder.size())
                .unwrap();
            let mut rest = &*plain;
            let read = (0..header.records_count).map(|_| next_record(&mut rest, &header, &batch).unwrap());
            assert_eq!(
                Vec::from_iter(read.map(|of| (of.offset, of.timestamp, of.content.to_vec()))),
                records
            );
            assert_eq!(
                (rest.len(), header.last_offset(), int64(&batch, MAX_TIMESTAMP_AT)),
                (0, records.last().unwrap().0, i64::MAX)
            );
        }
    }

    #[test]
    fn offsets_that_are_too_far_apart_are_refused() {
        let mut builder = Builder::default();
        for offset in [0, 1 << 31] {
            builder.push(&Record { offset, timestamp: 0, content: b"\x01\x01\0" });
        }
        assert!(builder.finish(Codec::None).is_err());
    }
}

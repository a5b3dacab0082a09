//! Turns fetched record batches into batches that a broker accepts from a producer.
//!
//! A producer's batch must have no gap in its offsets, and belongs to no transaction here. Keys, values and headers are never read or changed,
//! and nothing is decompressed.

use pointsman_wire::{
    BatchHeader,
    batch::{
        ATTRIBUTES_AT, BASE_OFFSET_AT, BASE_TIMESTAMP_AT, BATCH_LENGTH_AT, BatchEvent, Batches, CRC_AT,
        HEADER_LEN, LAST_OFFSET_DELTA_AT, LOG_OVERHEAD, MAGIC_AT, MAX_TIMESTAMP_AT,
        PARTITION_LEADER_EPOCH_AT, RECORDS_COUNT_AT,
    },
    crc::crc32c,
    record::{Record, int64, next_record},
};
use std::collections::VecDeque;

/// The bits of `attributes` that name the codec.
const CODEC: i16 = 7;
/// The values of `compression.type`, by codec.
const CODECS: [&str; 5] = ["uncompressed", "gzip", "snappy", "lz4", "zstd"];
/// The most bytes of a record beside its key, value and headers: length, attributes, timestamp and offset.
const RECORD_OVERHEAD: usize = 5 + 1 + 10 + 5;

/// What the target accepts.
#[derive(Debug, Clone)]
pub(super) struct Format {
    /// Uncompressed records are joined in batches of up to so many bytes.
    pub(super) batch_bytes: usize,
    /// Its `compression.type`.
    pub(super) compression: String,
}

/// A batch with a valid checksum, which still needs its producer.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) bytes: Vec<u8>,
    pub(super) count: i32,
}

/// The committed records of one fetch.
#[derive(Debug)]
pub(super) struct Repacked {
    pub(super) batches: VecDeque<Batch>,
    /// The offset to fetch next.
    pub(super) next: i64,
}

/// An aborted transaction, as a Fetch lists it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Aborted {
    pub(super) producer: i64,
    pub(super) first: i64,
}

/// Collects batches in order.
struct Packer<'a> {
    format: &'a Format,
    done: VecDeque<Batch>,
    /// The uncompressed batch that takes further records.
    open: Option<Batch>,
}

/// The complete batches of a fetch.
pub(super) fn complete(fetched: &[u8]) -> Result<Vec<(BatchHeader, &[u8])>, String> {
    let (mut walker, mut found) = (Batches::new(fetched.len()), Vec::new());
    loop {
        match walker
            .next(&fetched[walker.position()..])
            .map_err(|why| format!("a batch is invalid: {why}"))?
        {
            Some(BatchEvent::Header { at, size, complete: true, header: Some(header), .. }) => {
                found.push((header, &fetched[at..at + size]));
            }
            Some(BatchEvent::Header { complete: true, magic, .. }) => {
                return Err(format!("it has records of message format {magic}, which cannot be copied"));
            }
            Some(BatchEvent::Header { .. } | BatchEvent::Body { .. }) => {}
            Some(BatchEvent::End) | None => return Ok(found),
        }
    }
}

/// Repacks what a fetch from offset `from` has returned, without aborted transactions and without markers.
pub(super) fn repack(
    fetched: &[u8],
    from: i64,
    mut aborted: Vec<Aborted>,
    format: &Format,
) -> Result<Repacked, String> {
    let (mut packer, mut next) = (Packer { format, done: VecDeque::new(), open: None }, from);
    for (header, bytes) in complete(fetched)? {
        let invalid = |why: String| format!("the batch at offset {} {why}", header.base_offset);
        if bytes[CRC_AT..ATTRIBUTES_AT] != crc32c(&bytes[ATTRIBUTES_AT..]).to_be_bytes() {
            return Err(invalid("has a wrong checksum".into()));
        }
        let has_begun = |of: &Aborted| of.producer == header.producer_id && of.first <= header.last_offset();
        let is_aborted = header.is_transactional() && aborted.iter().any(has_begun);
        if header.is_control() {
            aborted.retain(|of| !has_begun(of));
        } else if !is_aborted && header.last_offset() >= from {
            packer.add(&header, bytes, from).map_err(invalid)?;
        }
        next = next.max(header.last_offset().saturating_add(1));
    }
    packer.close();
    Ok(Repacked { batches: packer.done, next })
}

impl Packer<'_> {
    fn add(&mut self, header: &BatchHeader, batch: &[u8], from: i64) -> Result<(), String> {
        let codec = header.attributes & CODEC;
        if codec != 0 && header.records_count > 0 {
            self.check_gaps(header, codec)?;
            self.close();
            self.done.push_back(sealed(Batch { bytes: batch.to_vec(), count: header.records_count }, codec));
            return Ok(());
        }
        let mut rest = &batch[HEADER_LEN..];
        for _ in 0..header.records_count {
            let record = next_record(&mut rest, header, batch).ok_or("has an incomplete record")?;
            if record.offset >= from {
                self.append(&record);
            }
        }
        Ok(())
    }

    /// A broker numbers the records of a compressed batch again only when it changes their codec.
    fn check_gaps(&self, header: &BatchHeader, codec: i16) -> Result<(), String> {
        let name = CODECS.get(usize::from(codec.unsigned_abs())).ok_or("has an unknown codec")?;
        let target = self.format.compression.as_str();
        if header.last_offset_delta == header.records_count - 1
            || (target != *name && CODECS.contains(&target))
        {
            return Ok(());
        }
        Err(format!(
            "is compressed with {name}, and compaction has left gaps in it: set compression.type on the target to another codec until the \
             topic has moved, and repeat the command"
        ))
    }

    fn append(&mut self, record: &Record<'_>) {
        let size = record.content.len() + RECORD_OVERHEAD;
        if self.open.as_ref().is_some_and(|open| open.bytes.len() + size > self.format.batch_bytes) {
            self.close();
        }
        let open = self.open.get_or_insert_with(|| {
            let mut bytes = vec![0; HEADER_LEN];
            put(&mut bytes, BASE_TIMESTAMP_AT, [record.timestamp.to_be_bytes(); 2].as_flattened());
            Batch { bytes, count: 0 }
        });
        let latest = int64(&open.bytes, MAX_TIMESTAMP_AT).max(record.timestamp);
        put(&mut open.bytes, MAX_TIMESTAMP_AT, &latest.to_be_bytes());
        // A record has no attributes.
        let mut head = vec![0];
        put_varint(&mut head, record.timestamp.wrapping_sub(int64(&open.bytes, BASE_TIMESTAMP_AT)));
        put_varint(&mut head, open.count.into());
        put_varint(&mut open.bytes, i64::try_from(head.len() + record.content.len()).unwrap_or(i64::MAX));
        open.bytes.extend_from_slice(&head);
        open.bytes.extend_from_slice(record.content);
        open.count += 1;
    }

    fn close(&mut self) {
        self.done.extend(self.open.take().map(|open| sealed(open, 0)));
    }
}

/// Writes a header as a producer does. It keeps the timestamps, and has no attribute but the codec.
fn sealed(mut batch: Batch, codec: i16) -> Batch {
    let (bytes, count) = (&mut batch.bytes[..], batch.count);
    let length = i32::try_from(bytes.len() - LOG_OVERHEAD).unwrap_or(i32::MAX);
    put(bytes, BASE_OFFSET_AT, &0_i64.to_be_bytes());
    put(bytes, BATCH_LENGTH_AT, &length.to_be_bytes());
    put(bytes, PARTITION_LEADER_EPOCH_AT, &(-1_i32).to_be_bytes());
    put(bytes, MAGIC_AT, &[2]);
    put(bytes, ATTRIBUTES_AT, &codec.to_be_bytes());
    put(bytes, LAST_OFFSET_DELTA_AT, &(count - 1).to_be_bytes());
    put(bytes, RECORDS_COUNT_AT, &count.to_be_bytes());
    let crc = crc32c(&bytes[ATTRIBUTES_AT..]);
    put(bytes, CRC_AT, &crc.to_be_bytes());
    batch
}

fn put_varint(out: &mut Vec<u8>, number: i64) {
    let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while rest >= 0x80 {
        out.push(rest.to_le_bytes()[0] | 0x80);
        rest >>= 7;
    }
    out.push(rest.to_le_bytes()[0]);
}

fn put(header: &mut [u8], at: usize, field: &[u8]) {
    header[at..at + field.len()].copy_from_slice(field);
}

#[cfg(test)]
mod tests;

//! Records of uncompressed batches: batches of one record for what Pointsman itself stores in Kafka, and a reader of any.

use crate::{
    batch::{
        ATTRIBUTES_AT, BASE_TIMESTAMP_AT, BATCH_LENGTH_AT, BatchHeader, CRC_AT, HEADER_LEN, LOG_OVERHEAD,
        MAX_TIMESTAMP_AT,
    },
    crc::crc32c,
};

/// The bit of `attributes` that gives all records the time of their batch.
pub const LOG_APPEND_TIME: i16 = 1 << 3;

/// A record of a batch.
#[derive(Debug)]
pub struct Record<'a> {
    /// Its offset in the log.
    pub offset: i64,
    /// In milliseconds of Unix time.
    pub timestamp: i64,
    /// Key, value and headers.
    pub content: &'a [u8],
}

impl<'a> Record<'a> {
    /// Its key; `None`: it is null.
    #[must_use]
    pub fn key(&self) -> Option<&'a [u8]> {
        with_length(self.content)
    }

    /// Whether its value is null.
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        let (key, mut rest) = (self.key().map_or(0, <[u8]>::len), self.content);
        varint(&mut rest).and_then(|_| varint(&mut rest.get(key..)?)) == Some(-1)
    }
}

/// A batch without a producer, whose one record has this value (below 2 GiB) and no key.
#[must_use]
pub fn single(value: &[u8], timestamp_ms: i64) -> Vec<u8> {
    keyed(None, Some(value), timestamp_ms)
}

/// Like [`single`], with any key and value. `None` is null.
#[must_use]
pub fn keyed(key: Option<&[u8]>, value: Option<&[u8]>, timestamp_ms: i64) -> Vec<u8> {
    // Attributes, timestamp delta and offset delta.
    let mut head = vec![0, 0, 0];
    put_nullable_length(&mut head, key);
    head.extend(key.unwrap_or_default());
    put_nullable_length(&mut head, value);
    let value = value.unwrap_or_default();
    let mut batch = vec![0; LOG_OVERHEAD];
    // Leader epoch and magic; then checksum, attributes and last offset delta.
    batch.extend([0xff, 0xff, 0xff, 0xff, 2]);
    batch.extend([0; 10]);
    batch.extend([timestamp_ms.to_be_bytes(); 2].as_flattened());
    // Producer id, epoch and sequence.
    batch.extend([0xff; 14]);
    batch.extend(1_i32.to_be_bytes());
    put_length(&mut batch, head.len() + value.len() + 1);
    batch.reserve_exact(head.len() + value.len() + 1);
    batch.extend(head);
    batch.extend(value);
    // No headers.
    batch.push(0);
    let length = i32::try_from(batch.len() - LOG_OVERHEAD).unwrap_or(i32::MAX);
    batch[BATCH_LENGTH_AT..][..4].copy_from_slice(&length.to_be_bytes());
    let crc = crc32c(&batch[ATTRIBUTES_AT..]);
    batch[CRC_AT..][..4].copy_from_slice(&crc.to_be_bytes());
    batch
}

/// The [`content`](Record::content) of a record with this key, a null value and no headers.
#[must_use]
pub fn tombstone(key: &[u8]) -> Vec<u8> {
    let mut content = Vec::new();
    put_nullable_length(&mut content, Some(key));
    content.extend(key);
    put_nullable_length(&mut content, None);
    content.push(0);
    content
}

/// The value in the first of these batches; `None`: [`single`] has not made it, or it is incomplete.
#[must_use]
pub fn value_of_single(batches: &[u8]) -> Option<&[u8]> {
    const COMPRESSION: i16 = 7;
    let header = BatchHeader::parse(batches)?;
    if header.magic != 2 || header.attributes & COMPRESSION != 0 || header.records_count != 1 {
        return None;
    }
    let record = with_length(batches.get(HEADER_LEN..)?)?;
    with_length(record.strip_prefix(&[0, 0, 0, 1])?)
}

/// Takes the first record off the records of an uncompressed batch.
pub fn next_record<'a>(records: &mut &'a [u8], header: &BatchHeader, batch: &[u8]) -> Option<Record<'a>> {
    let length = usize::try_from(varint(records)?).ok()?;
    let (record, rest) = records.split_at_checked(length)?;
    *records = rest;
    let mut content = record.get(1..)?;
    let created = int64(batch, BASE_TIMESTAMP_AT).wrapping_add(varint(&mut content)?);
    let offset = header.base_offset.checked_add(varint(&mut content)?)?;
    let has_own_time = header.attributes & LOG_APPEND_TIME == 0;
    Some(Record {
        offset,
        timestamp: if has_own_time { created } else { int64(batch, MAX_TIMESTAMP_AT) },
        content,
    })
}

/// Takes a zigzag varint off the front.
pub fn varint(input: &mut &[u8]) -> Option<i64> {
    let length = input.iter().take(10).position(|byte| *byte < 0x80)? + 1;
    let (number, rest) = input.split_at(length);
    *input = rest;
    let zigzag = number.iter().rev().fold(0_u64, |sum, byte| (sum << 7) | u64::from(byte & 0x7f));
    Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
}

/// The field at this place of a batch's header; −1 if the header is too short.
#[must_use]
pub fn int64(header: &[u8], at: usize) -> i64 {
    header.get(at..).and_then(<[u8]>::first_chunk::<8>).copied().map_or(-1, i64::from_be_bytes)
}

fn put_nullable_length(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        Some(bytes) => put_length(out, bytes.len()),
        // −1
        None => out.push(1),
    }
}

/// As a zigzag varint.
fn put_length(out: &mut Vec<u8>, length: usize) {
    let mut rest = length << 1;
    while rest >= 0x80 {
        out.push(rest.to_le_bytes()[0] | 0x80);
        rest >>= 7;
    }
    out.push(rest.to_le_bytes()[0]);
}

/// The bytes that a length at the start announces.
fn with_length(bytes: &[u8]) -> Option<&[u8]> {
    let (length, rest) = bytes.split_at(bytes.iter().take(5).position(|byte| *byte < 0x80)? + 1);
    let zigzag = length.iter().rev().fold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f));
    rest.get(..usize::try_from(zigzag >> 1).ok()?).filter(|_| zigzag & 1 == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_of_any_length_is_read_back() {
        for length in (0..300).chain([8_191, 8_192, 1 << 19]) {
            let value = vec![0x9c; length];
            assert_eq!(value_of_single(&single(&value, 7)), Some(&value[..]), "{length}");
        }
    }

    #[test]
    fn a_cut_or_changed_batch_never_yields_more_than_it_has() {
        let batch = single(&[0xff; 70], 7);
        for at in 0..batch.len() {
            assert_eq!(value_of_single(&batch[..at]), None, "{at}");
            for byte in 0..=u8::MAX {
                let mut changed = batch.clone();
                changed[at] = byte;
                assert!(value_of_single(&changed).is_none_or(|value| value.len() <= 72), "{at}: {byte}");
            }
        }
    }
}

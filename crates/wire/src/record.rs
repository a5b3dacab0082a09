//! Uncompressed record batches of one record, for what Pointsman itself stores in Kafka.

use crate::{
    batch::{ATTRIBUTES_AT, BATCH_LENGTH_AT, BatchHeader, CRC_AT, HEADER_LEN, LOG_OVERHEAD},
    crc::crc32c,
};

/// A batch without a producer, whose one record has this value (below 2 GiB) and no key.
#[must_use]
pub fn single(value: &[u8], timestamp_ms: i64) -> Vec<u8> {
    // Attributes, timestamp delta, offset delta, and a key length of −1.
    let mut head = vec![0, 0, 0, 1];
    put_length(&mut head, value.len());
    let mut batch = vec![0; LOG_OVERHEAD];
    // Leader epoch and magic; then checksum, attributes and last offset delta.
    batch.extend([0xff, 0xff, 0xff, 0xff, 2]);
    batch.extend([0; 10]);
    batch.extend([timestamp_ms.to_be_bytes(); 2].as_flattened());
    // Producer id, epoch and sequence.
    batch.extend([0xff; 14]);
    batch.extend(1_i32.to_be_bytes());
    put_length(&mut batch, head.len() + value.len() + 1);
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

//! A fetch of MirrorMaker's checkpoints: the reader never goes back, yields no negative offset, and a cut fetch yields the start of a whole one.

use super::make;
use crate::rng::Rng;
use pointsman_core::log::mirror::checkpoint::read;
use pointsman_wire::{
    BatchHeader,
    batch::{ATTRIBUTES_AT, CRC_AT, HEADER_LEN, LOG_OVERHEAD, patch_base_offset},
    crc::crc32c,
    record::keyed,
};

pub(super) fn run(data: &[u8]) {
    check(data);
    check(&with_checksums(data.to_vec()));
}

fn check(data: &[u8]) {
    let whole = read(data, 1);
    assert!(whole.next >= 1);
    for checkpoint in &whole.checkpoints {
        assert!(checkpoint.partition >= 0);
        assert!(checkpoint.offsets.is_none_or(|at| at.upstream >= 0 && at.downstream >= 0));
    }
    for cut in (0..data.len()).step_by(1 + data.len() / 16) {
        let part = read(&data[..cut], 1);
        assert!(part.next <= whole.next && whole.checkpoints.starts_with(&part.checkpoints), "cut at {cut}");
    }
}

/// Otherwise damage would never reach the records.
pub(super) fn with_checksums(mut data: Vec<u8>) -> Vec<u8> {
    let mut at = 0;
    while let Some(header) = BatchHeader::parse(&data[at..]) {
        let size = usize::try_from(header.batch_length).unwrap_or(0) + LOG_OVERHEAD;
        let Some(batch) = data.get_mut(at..at + size).filter(|_| size >= HEADER_LEN) else { break };
        let crc = crc32c(&batch[ATTRIBUTES_AT..]);
        batch[CRC_AT..ATTRIBUTES_AT].copy_from_slice(&crc.to_be_bytes());
        at += size;
    }
    data
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    let mut log = Vec::new();
    for offset in (0..).take(2 + rng.below(4)) {
        let key = [string(rng), string(rng), vec![0, 0, 0, make::byte(rng)]].concat();
        let mut value = vec![0, u8::from(rng.chance(10))];
        for _ in 0..2 {
            value.extend((i64::from(make::byte(rng)) - 5).to_be_bytes());
        }
        value.extend(string(rng));
        let mut batch = keyed(Some(&key[..]), rng.chance(90).then_some(&value[..]), 0);
        assert!(patch_base_offset(&mut batch, offset));
        log.extend(batch);
    }
    log
}

fn string(rng: &mut Rng) -> Vec<u8> {
    let length = make::byte(rng) % 12;
    [0, length].into_iter().chain((0..length).map(|_| b'a' + make::byte(rng) % 26)).collect()
}

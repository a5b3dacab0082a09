//! Fingerprints of the batches, members and commits that this process has forwarded lately (`docs/decisions/0057-direct-clients.md`).
//!
//! What a cluster has and no instance has forwarded comes from a direct client. A collision can hide one for a while, and never invents one.

use crate::limits::FORWARDED_WORDS;
use pointsman_wire::{
    batch::{BASE_TIMESTAMP_AT, BatchHeader, MAX_TIMESTAMP_AT},
    crc::crc32c,
    record::int64,
};
use serde::{Deserialize, Serialize};
use std::{
    fmt,
    sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
};

/// Peers exchange these, so each release has to compute the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint(u32);

/// Two sets of bits. Sessions fill one, and [`rotate`](Self::rotate) empties the other.
pub struct Forwarded {
    halves: [Box<[AtomicU64]>; 2],
    filling: AtomicUsize,
}

impl Fingerprint {
    /// That of a producer id as the cluster has it.
    #[inline]
    pub fn of_producer(id: i64) -> Self {
        Self(1).with(id)
    }

    /// That of a member of a group.
    pub fn of_member(group: &str, member: &str) -> Self {
        Self::of_commits(group).with(crc32c(member.as_bytes()).into())
    }

    /// That of all commits of a group.
    pub fn of_commits(group: &str) -> Self {
        Self(2).with(crc32c(group.as_bytes()).into())
    }

    /// A batch without a producer id was forwarded if any of these was. A broker can change either timestamp, and converts older formats.
    pub fn of_batch((topic, partition): (&str, i32), header: &BatchHeader, batch: &[u8]) -> [Self; 3] {
        let any = Self::of_partition(topic, partition);
        let at = |field| any.with(header.last_offset_delta.into()).with(int64(batch, field));
        [at(BASE_TIMESTAMP_AT), at(MAX_TIMESTAMP_AT), any]
    }

    fn of_partition(topic: &str, partition: i32) -> Self {
        Self(crc32c(topic.as_bytes())).with(partition.into())
    }

    /// Fibonacci hashing.
    #[inline]
    fn with(self, value: i64) -> Self {
        let mixed = (u64::from(self.0) << 29 ^ value.cast_unsigned()).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        Self((mixed >> 32) as u32)
    }

    #[inline]
    fn bit(self) -> (usize, u64) {
        ((self.0 >> 6) as usize % FORWARDED_WORDS, 1 << (self.0 & 63))
    }
}

impl Forwarded {
    /// Remembers a fingerprint until the second rotation from now.
    #[inline]
    pub fn note(&self, print: Fingerprint) {
        let (word, bit) = print.bit();
        let word = &self.halves[self.filling.load(Relaxed) & 1][word];
        // Most are there already, and a load leaves the cache line shared.
        if word.load(Relaxed) & bit == 0 {
            word.fetch_or(bit, Relaxed);
        }
    }

    /// Notes the batch that these records begin with, as the cluster gets it.
    pub fn note_batch(&self, place: (&str, i32), records: &[u8]) {
        match BatchHeader::parse(records) {
            Some(header) if header.producer_id >= 0 => {
                self.note(Fingerprint::of_producer(header.producer_id));
            }
            Some(header) => {
                Fingerprint::of_batch(place, &header, records)[..2]
                    .iter()
                    .for_each(|print| self.note(*print));
            }
            None => self.note(Fingerprint::of_partition(place.0, place.1)),
        }
    }

    /// Whether it was noted lately, or collides with one that was.
    pub fn has(&self, print: Fingerprint) -> bool {
        let (word, bit) = print.bit();
        self.halves.iter().any(|half| half[word].load(Relaxed) & bit != 0)
    }

    /// Forgets what was noted before the last rotation.
    pub fn rotate(&self) {
        let older = self.filling.load(Relaxed) ^ 1;
        self.halves[older].iter().for_each(|word| word.store(0, Relaxed));
        self.filling.store(older, std::sync::atomic::Ordering::Release);
    }
}

impl Default for Forwarded {
    fn default() -> Self {
        let half = |()| (0..FORWARDED_WORDS).map(|_| AtomicU64::new(0)).collect();
        Self { halves: [(); 2].map(half), filling: AtomicUsize::new(0) }
    }
}

impl fmt::Debug for Forwarded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Forwarded")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_wire::record::single;

    fn knows(forwarded: &Forwarded, place: (&str, i32), batch: &[u8]) -> bool {
        Fingerprint::of_batch(place, &BatchHeader::parse(batch).unwrap(), batch)
            .iter()
            .any(|print| forwarded.has(*print))
    }

    #[test]
    fn a_fingerprint_outlasts_one_rotation() {
        let (forwarded, print) = (Forwarded::default(), Fingerprint::of_member("billing", "a-1"));
        forwarded.note(print);
        let known = [(); 2].map(|()| {
            forwarded.rotate();
            forwarded.has(print)
        });
        assert_eq!(known, [true, false]);
    }

    #[test]
    fn a_batch_is_known_after_the_broker_has_changed_one_timestamp() {
        let (forwarded, sent) = (Forwarded::default(), single(b"v", 1_000));
        forwarded.note_batch(("orders", 0), &sent);
        for field in [BASE_TIMESTAMP_AT, MAX_TIMESTAMP_AT] {
            let mut stored = sent.clone();
            stored[field + 7] ^= 1;
            assert!(knows(&forwarded, ("orders", 0), &stored));
        }
        assert!(!knows(&forwarded, ("orders", 1), &sent));
    }

    #[test]
    fn a_busy_topic_hides_few_batches_of_another() {
        let (forwarded, now) = (Forwarded::default(), 1_800_000_000_000);
        (now..now + 60_000).for_each(|ms| forwarded.note_batch(("clicks", 0), &single(b"v", ms)));
        let hidden = (now..now + 1_000).filter(|ms| knows(&forwarded, ("orders", 0), &single(b"v", *ms)));
        assert!(hidden.count() < 100);
    }
}

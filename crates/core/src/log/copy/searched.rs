//! The parts of a log that a delivery of late records has to read again.
//!
//! Late records are delivered in passes that fit into memory, and each pass is compared with the log since the failover. Most of that log
//! cannot matter to a later pass. Without this, the time would grow with the square of the late records.
//!
//! In a compacted topic each new record matters, but only by its key. So the keys are remembered, as hashes of 128 bits like those by
//! which Kafka's log cleaner tells keys apart.

use super::{deleted::each_key, fetched::FetchedBatch};
use crate::limits::{COPY_SEARCHED_PRODUCERS, COPY_SEARCHED_RANGES, COPY_WINDOW};
use aws_lc_rs::digest::{SHA256, digest};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// Whether a batch of the log can change what is due in a later pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relevance {
    /// It cannot.
    None,
    /// Only if its producer has resent it after the failover.
    IfResent,
    /// The same, or by its keys: their late values are no longer due.
    ByKeys,
    /// It can.
    Always,
}

/// Offsets of the open span that earlier passes have read.
#[derive(Debug, Default)]
pub struct Searched {
    offsets: Range<i64>,
    /// Those that are read again, in order.
    relevant: Vec<Range<i64>>,
    /// The batches of each producer and epoch. A producer resends only what it had in flight, and does that first.
    batches: BTreeMap<(i64, i16), usize>,
    /// The hashes of keys that have a new value. A batch whose keys are not all here is read again.
    keys: BTreeSet<[u8; 16]>,
    /// The most `keys` that it takes.
    key_limit: usize,
}

impl Searched {
    /// From now on it remembers up to so many keys in all. It forgets none.
    pub fn limit_keys(&mut self, limit: usize) {
        self.key_limit = limit;
    }

    /// The number of keys that it remembers.
    pub fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// Whether one of the searched batches has given this key a new value.
    pub(super) fn has_key(&self, key: &[u8]) -> bool {
        !self.keys.is_empty() && self.keys.contains(&hash(key))
    }

    /// The first offset from this one on that has to be read.
    pub fn next(&self, offset: i64) -> i64 {
        if !self.offsets.contains(&offset) {
            return offset;
        }
        let rest = &self.relevant[self.relevant.partition_point(|range| range.end <= offset)..];
        rest.first().map_or(self.offsets.end, |range| range.start.max(offset))
    }

    /// Takes the batches of a fetch that has begun at `offset`.
    pub fn note(
        &mut self,
        offset: i64,
        batches: &[FetchedBatch<'_>],
        relevance: impl Fn(&FetchedBatch<'_>) -> Relevance,
    ) {
        if self.offsets.is_empty() || offset > self.offsets.end {
            *self = Self { offsets: offset..offset, key_limit: self.key_limit, ..Self::default() };
        }
        let known = self.offsets.end;
        for batch in batches.iter().filter(|batch| batch.end() > known) {
            let is_relevant = match relevance(batch) {
                Relevance::None => false,
                Relevance::IfResent => self.is_among_first(batch),
                Relevance::ByKeys => {
                    let may_be_resent = batch.is_idempotent() && self.is_among_first(batch);
                    may_be_resent || !self.remember_keys(batch)
                }
                Relevance::Always => true,
            };
            let first = std::mem::replace(&mut self.offsets.end, batch.end());
            if is_relevant {
                self.keep(first..batch.end());
            }
        }
    }

    fn is_among_first(&mut self, batch: &FetchedBatch<'_>) -> bool {
        let producer = (batch.header.producer_id, batch.header.producer_epoch);
        if self.batches.len() >= COPY_SEARCHED_PRODUCERS && !self.batches.contains_key(&producer) {
            return true;
        }
        let count = self.batches.entry(producer).or_default();
        *count += 1;
        *count <= COPY_WINDOW
    }

    /// Returns whether it has all keys of the batch now.
    fn remember_keys(&mut self, batch: &FetchedBatch<'_>) -> bool {
        if self.key_limit == 0 {
            return false;
        }
        let mut has_all = true;
        let read = each_key(batch, &(0..i64::MAX), |key, _| {
            if self.keys.len() < self.key_limit {
                self.keys.insert(hash(key));
            } else {
                has_all = has_all && self.has_key(key);
            }
        });
        read.is_ok() && has_all
    }

    fn keep(&mut self, offsets: Range<i64>) {
        let is_full = self.relevant.len() >= COPY_SEARCHED_RANGES;
        match self.relevant.last_mut() {
            Some(last) if is_full || last.end == offsets.start => last.end = offsets.end,
            _ => self.relevant.push(offsets),
        }
    }
}

fn hash(key: &[u8]) -> [u8; 16] {
    let digest = digest(&SHA256, key);
    std::array::from_fn(|at| digest.as_ref()[at])
}

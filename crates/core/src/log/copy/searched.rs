//! The parts of a log that a delivery of late records has to read again.
//!
//! Late records are delivered in passes that fit into memory, and each pass is compared with the log since the failover. Most of that log
//! cannot matter to a later pass. Without this, the time would grow with the square of the late records.

use super::fetched::FetchedBatch;
use crate::limits::{COPY_SEARCHED_PRODUCERS, COPY_SEARCHED_RANGES, COPY_WINDOW};
use std::{collections::BTreeMap, ops::Range};

/// Whether a batch of the log can change what is due in a later pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relevance {
    /// It cannot.
    None,
    /// Only if its producer has resent it after the failover.
    IfResent,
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
}

impl Searched {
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
            *self = Self { offsets: offset..offset, ..Self::default() };
        }
        let known = self.offsets.end;
        for batch in batches.iter().filter(|batch| batch.end() > known) {
            let is_relevant = match relevance(batch) {
                Relevance::None => false,
                Relevance::IfResent => self.is_among_first(batch),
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

    fn keep(&mut self, offsets: Range<i64>) {
        let is_full = self.relevant.len() >= COPY_SEARCHED_RANGES;
        match self.relevant.last_mut() {
            Some(last) if is_full || last.end == offsets.start => last.end = offsets.end,
            _ => self.relevant.push(offsets),
        }
    }
}

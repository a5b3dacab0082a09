//! The last batches of idempotent producers that went to a standby. A copy has the copier's producer id, so after a failover no broker
//! recognises a resent batch.

use super::marks::lock;
use crate::{
    Now, TopicPartition,
    fleet::facts::{BatchSource, CopiedBatch, Fact},
    limits::{COPY_WINDOW, SYNC_DECISION, SYNC_PRODUCERS, SYNC_SHARED_PRODUCERS, SYNC_TIMEOUTS},
    log::{ClusterId, Span, copy::Fetched},
};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::{cmp::Reverse, collections::BTreeMap, ops::Range, sync::Mutex};

/// No term gets so high, and no [late](RecentBatches::late) one so low.
const MISPLACED: u32 = 1 << 30;

/// Those of one chain.
#[derive(Debug, Default)]
pub struct RecentBatches {
    table: Mutex<Table>,
    /// Until this second batches of asynchronous topics are looked up too.
    expected_until: AtomicU64,
}

#[derive(Debug, Default)]
struct Table {
    /// When `new` is full it replaces `old`.
    new: BTreeMap<BatchSource, Entry>,
    old: BTreeMap<BatchSource, Entry>,
    is_sealed: bool,
}

#[derive(Debug, Default)]
struct Entry {
    /// By number. A producer has at most five in flight.
    batches: Vec<CopiedBatch>,
    /// When this instance has last copied one.
    copied_at: Option<Now>,
}

impl RecentBatches {
    /// Notes batches of a span before they are copied. Returns false if they must not be, because the table is [sealed](Self::seal).
    pub fn note(
        &self,
        (term, partition): (u32, &TopicPartition),
        span: &Span,
        fetched: &Fetched,
        now: Now,
    ) -> bool {
        let (batches, mut table) = (fetched.batches().unwrap_or_default(), lock(&self.table));
        for header in batches.iter().filter(|batch| batch.is_idempotent()).map(|batch| batch.header) {
            if (span.real..span.end).contains(&header.base_offset) {
                let entry = table.entry((term, header.producer_id, partition.clone()));
                let count = header.last_offset_delta.saturating_add(1);
                entry.add((
                    span.number(header.base_offset),
                    (header.producer_epoch, header.base_sequence, count),
                ));
                entry.copied_at = Some(now);
            }
        }
        !table.is_sealed
    }

    /// What stands for a term in the source of its late batches. They are in the log, but not at their numbers.
    pub const fn late(term: u32) -> u32 {
        !term
    }

    /// The same for batches that a standby has at other offsets than their place says. These offsets stand for their numbers.
    pub fn misplaced(term: u32, standby: ClusterId) -> u32 {
        MISPLACED | u32::from(standby.0) << u8::BITS | term & 0xff
    }

    /// Another writer has pushed the copy of these numbers to an offset of a standby. A failover before the repair serves it from there.
    pub fn note_misplaced(
        &self,
        (term, partition): (u32, &TopicPartition),
        numbers: &Range<i64>,
        (standby, offset): (ClusterId, i64),
    ) {
        let (mut table, mut found) = (lock(&self.table), Vec::new());
        for ((own, producer, log), entry) in table.new.iter().chain(&table.old) {
            let batches = entry
                .batches
                .iter()
                .filter(|batch| (*own, log) == (term, partition) && numbers.contains(&batch.0));
            let whole = batches.filter(|(number, (.., count))| number + i64::from(*count) <= numbers.end);
            found.extend(whole.map(|batch| (*producer, *batch, entry.copied_at)));
        }
        for (producer, (number, batch), copied_at) in found {
            let entry = table.entry((Self::misplaced(term, standby), producer, partition.clone()));
            entry.add((offset + number - numbers.start, batch));
            entry.copied_at = copied_at;
        }
    }

    /// The number of the batch with this epoch, first sequence and count of records.
    pub fn find(&self, source: &BatchSource, batch: (i16, i32, i32)) -> Option<i64> {
        let table = lock(&self.table);
        let entry = table.new.get(source).or_else(|| table.old.get(source))?;
        entry.batches.iter().find(|known| known.1 == batch).map(|known| known.0)
    }

    /// Takes a [`Fact::Copied`] of another instance.
    pub fn learn(&self, source: &BatchSource, batches: &[CopiedBatch]) {
        let mut table = lock(&self.table);
        let entry = table.entry(source.clone());
        batches.iter().for_each(|batch| entry.add(*batch));
    }

    /// Stops the copies at the fence of a failover. The first call returns the batches whose acknowledgement may be outstanding.
    pub fn seal(&self, term: u32) -> Vec<Fact> {
        let mut table = lock(&self.table);
        if std::mem::replace(&mut table.is_sealed, true) {
            return Vec::new();
        }
        let all = table
            .new
            .iter()
            .chain(&table.old)
            .filter(|(source, _)| source.0 == term || source.0 & 0xff00_00ff == MISPLACED | term & 0xff);
        let mut own =
            Vec::from_iter(all.filter_map(|(source, of)| Some((of.copied_at?, source, &of.batches))));
        own.sort_by_key(|of| Reverse(of.0));
        let oldest = own.first().map(|of| of.0.saturating_sub(*SYNC_TIMEOUTS.end() + SYNC_DECISION));
        let recent = own.into_iter().take(SYNC_SHARED_PRODUCERS).filter(|of| Some(of.0) >= oldest);
        recent.map(|(_, source, batches)| Fact::Copied(source.clone(), batches.clone())).collect()
    }

    /// A failover is cutting off acknowledgements.
    pub fn expect_resends(&self, now: Now) {
        self.expected_until.store((now + crate::limits::RESENT_WITHIN).as_secs(), Relaxed);
    }

    /// Whether that was a short time ago.
    #[inline]
    pub fn expects_resends(&self, now: Now) -> bool {
        now.as_secs() < self.expected_until.load(Relaxed)
    }

    /// A cluster serves again.
    pub fn unseal(&self) {
        lock(&self.table).is_sealed = false;
    }
}

impl Table {
    fn entry(&mut self, source: BatchSource) -> &mut Entry {
        if self.new.len() >= SYNC_PRODUCERS {
            self.old = std::mem::take(&mut self.new);
        }
        self.new.entry(source).or_insert_with_key(|source| self.old.remove(source).unwrap_or_default())
    }
}

impl Entry {
    fn add(&mut self, batch: CopiedBatch) {
        if let Err(at) = self.batches.binary_search(&batch) {
            self.batches.insert(at, batch);
            self.batches.drain(..self.batches.len().saturating_sub(COPY_WINDOW));
        }
    }
}

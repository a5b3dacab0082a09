//! The last batches of idempotent producers that went to a standby. A copy has the copier's producer id, so after a failover no broker
//! recognises a resent batch.

use super::marks::lock;
use crate::{
    Now, TopicPartition,
    fleet::facts::{BatchSource, CopiedBatch, Fact},
    limits::{
        COPY_WINDOW, ORIGINS_KEPT, SYNC_DECISION, SYNC_PRODUCERS, SYNC_SHARED_PRODUCERS, SYNC_TIMEOUTS,
    },
    log::{
        ClusterId, Span,
        copy::{Fetched, Origin, Origins},
    },
    support::sequence::precedes,
};
use std::sync::atomic::{
    AtomicU32, AtomicU64,
    Ordering::{Acquire, Relaxed, Release},
};
use std::{cmp::Reverse, collections::BTreeMap, ops::Range, sync::Mutex};

/// No term gets so high, and no [late](RecentBatches::late) one so low.
const MISPLACED: u32 = 1 << 30;

/// Those of one chain.
#[derive(Debug, Default)]
pub struct RecentBatches {
    table: Mutex<Table>,
    /// Until this second batches of asynchronous topics are looked up too.
    expected_until: AtomicU64,
    /// The first term whose [`Origins`] are not read yet. Until then the table may lack what others have copied.
    unread_term: AtomicU32,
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
        let (batches, mut table) = (fetched.idempotent_batches(span), lock(&self.table));
        for (producer, batch) in batches {
            let entry = table.entry((term, producer, partition.clone()));
            if entry.copied_at.is_some_and(|at| now > at + ORIGINS_KEPT) {
                // The broker may have forgotten this producer since, and then takes any sequence.
                entry.batches.clear();
            }
            entry.add(batch);
            entry.copied_at = Some(now);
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

    /// Whether the producer had gone on from the batch with this epoch and first sequence: to a later epoch, or by all that it can have in flight.
    pub fn is_superseded(&self, source: &BatchSource, (epoch, sequence): (i16, i32)) -> bool {
        let table = lock(&self.table);
        let Some(entry) = table.new.get(source).or_else(|| table.old.get(source)) else { return false };
        let known = || entry.batches.iter().map(|(_, (epoch, sequence, _))| (*epoch, *sequence));
        let later =
            known().filter(|(known_epoch, first)| *known_epoch == epoch && precedes(sequence, *first));
        later.count() >= COPY_WINDOW || known().any(|(known_epoch, _)| known_epoch > epoch)
    }

    /// Whether a cluster has taken this batch, although no copy has it: it lies between two known ones, and their numbers leave room for it.
    /// A broker that knows a producer takes its batches only in order. Returns the number behind the later one.
    pub(crate) fn enclosing_end(&self, source: &BatchSource, (epoch, sequence): (i16, i32)) -> Option<i64> {
        let table = lock(&self.table);
        let entry = table.new.get(source).or_else(|| table.old.get(source))?;
        entry.batches.iter().zip(entry.batches.iter().skip(1)).find_map(|(earlier, later)| {
            let (&(number, (before, first, count)), &(next, (after, next_first, next_count))) =
                (earlier, later);
            let is_between = [before, after] == [epoch; 2]
                && !precedes(sequence, first.wrapping_add(count) & i32::MAX)
                && precedes(sequence, next_first);
            let has_room = next - number >= i64::from(next_first.wrapping_sub(first) & i32::MAX);
            (is_between && has_room).then_some(next + i64::from(next_count))
        })
    }

    /// The origins of the batches that this instance has noted in a term for some partitions.
    pub fn origins(&self, term: u32, is_wanted: &dyn Fn(&TopicPartition) -> bool) -> Origins {
        let (table, mut origins) = (lock(&self.table), Origins::new(term));
        for ((noted_in, producer, partition), entry) in table.new.iter().chain(&table.old) {
            if *noted_in == term && entry.copied_at.is_some() && is_wanted(partition) {
                origins.push(partition, entry.batches.iter().map(|batch| (*producer, *batch)).collect());
            }
        }
        origins
    }

    /// For each partition: the lowest number among the batches of a term.
    pub fn first_numbers(&self, term: u32) -> BTreeMap<TopicPartition, i64> {
        let (table, mut found) = (lock(&self.table), BTreeMap::<TopicPartition, i64>::new());
        for ((.., partition), entry) in table.new.iter().chain(&table.old).filter(|(of, _)| of.0 == term) {
            for (number, _) in entry.batches.iter().take(1) {
                found
                    .entry(partition.clone())
                    .and_modify(|low| *low = (*low).min(*number))
                    .or_insert(*number);
            }
        }
        found
    }

    /// Whether the origins of a term are read, as far as that was possible.
    #[inline]
    pub fn has_read(&self, term: u32) -> bool {
        term < self.unread_term.load(Acquire)
    }

    /// The origins from this term on have to be read again. A leader can have read those of a switch that was never stored.
    pub fn unread_from(&self, term: u32) {
        self.unread_term.fetch_min(term, Release);
    }

    /// Takes origins of a term, oldest first.
    pub fn learn_origins(&self, term: u32, origins: Vec<Origin>, now: Now) {
        let mut table = lock(&self.table);
        for Origin { partition, producer, batch } in origins {
            table.entry((term, producer, partition)).add(batch);
        }
        self.expect_resends(now);
    }

    /// No further origins of this term follow.
    pub fn note_read(&self, term: u32) {
        self.unread_term.fetch_max(term.saturating_add(1), Release);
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

    /// A switch may have cut off acknowledgements.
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

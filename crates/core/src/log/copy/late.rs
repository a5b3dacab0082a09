//! Records that a failover has left on a cluster. They are produced again on the active one: once, and never over a newer value.
//!
//! The active cluster's log is the only memory of this. It is read from the failover on, and shows what is still due.

use super::{
    DeletedKeys, Run,
    fetched::{BadBatch, FetchedBatch},
    fillers::is_filler,
    pack::Merger,
    resent::ResentBatches,
    run,
    searched::{Relevance, Searched},
};
use crate::{
    fleet::facts::CopiedBatch,
    limits::{COPY_LATE_BYTES, SYNC_SHARED_PRODUCERS},
    log::{OPEN, Rule, Span},
};
use bytes::Bytes;
use pointsman_wire::{BatchHeader, codec::Codec, crc::crc32c, record::Record};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
};

/// Who has written records of a standby's tail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writer {
    /// The copier, or clients that have gone on.
    Pointsman,
    /// Late records do not show it.
    Unknown,
    /// A producer that has stayed on that cluster.
    Direct,
}

/// Records of a standby that the log may lack. They are read, compared with the log, and then written.
pub trait Owed: Send + Sync {
    /// The offset to read next on the place's cluster; `None`: it has all records, or is full.
    fn wanted(&self) -> Option<i64>;

    /// Takes the next batch of the place.
    fn add(&mut self, batch: &FetchedBatch<'_>) -> Result<(), BadBatch>;

    /// The number from which on the place has further records to deliver.
    fn end(&self) -> i64;

    /// The bytes that it holds.
    fn size(&self) -> usize;

    /// The first number of the log that matters. `term_start`: that of its open span.
    fn compared_from(&self, term_start: i64) -> i64;

    /// Takes the next batch of the log, and the part of a span that it was read for.
    fn compare(&mut self, batch: &FetchedBatch<'_>, span: &Span) -> Result<(), BadBatch>;

    /// What a compared batch of the open span means for the records from [`end`](Self::end) on.
    fn relevance(&self, batch: &FetchedBatch<'_>) -> Relevance;

    /// Takes the place of [`compare`](Self::compare) for the batches that earlier passes have searched, and that this one skips.
    fn compare_skipped(&mut self, _: &Searched) {}

    /// Whether no further batch of the log can change anything.
    fn is_settled(&self) -> bool;

    /// Whether the topic is compacted, and a record with this key is due.
    fn has_key(&self, key: &[u8]) -> bool;

    /// The number of records that are due.
    fn count(&self) -> usize;

    /// Those records as batches of up to so many bytes. Each has to be acknowledged before the next one is sent.
    fn batches(&self, batch_bytes: usize) -> Result<Vec<Bytes>, BadBatch>;

    /// Whether a producer can still resend a batch that is due. It must not come between the last comparison and the delivery.
    fn may_be_resent(&self) -> bool {
        false
    }

    /// The batches that producers can still resend although these records stand for them, each with its producer id.
    /// `delivered`: the numbers that each of the [`batches`](Self::batches) has got in the log.
    fn resendable(&self, _delivered: &[Range<i64>]) -> Vec<(i64, Vec<CopiedBatch>)> {
        Vec::new()
    }

    /// The records with these keys are no longer due.
    fn drop_keys(&mut self, _: &DeletedKeys) {}

    /// Whether a batch behind [`end`](Self::end) can show that records are due which would otherwise be discarded.
    fn needs_look_ahead(&self) -> bool {
        false
    }

    /// Takes such a batch.
    fn look_ahead(&mut self, _: &FetchedBatch<'_>) {}

    /// Who has written them.
    fn writer(&self) -> Writer {
        Writer::Unknown
    }

    /// The offsets of the records that the log lacks, and does not get.
    fn discarded(&self) -> Vec<i64> {
        Vec::new()
    }

    /// Whether a key of the place gets no newer record when the copy goes on behind it.
    fn has_unmatched_keys(&self) -> bool {
        false
    }

    /// Further keys get one only if the copy repeats the log from this number on.
    fn matched_from(&self) -> Option<i64> {
        None
    }

    /// Whether a batch has one of the keys that are due. If its transaction is open, nobody knows yet which value is right.
    fn shares_key(&self, batch: &FetchedBatch<'_>) -> Result<bool, BadBatch> {
        let mut found = false;
        if batch.is_committed {
            batch.each(|record| {
                found |= record.key().is_some_and(|key| self.has_key(key));
                Ok(())
            })?;
        }
        Ok(found)
    }
}

/// The first late records of one place, as many as are held in memory at a time.
#[derive(Debug)]
pub struct LateRecords {
    resent: ResentBatches,
    pub(super) place: Span,
    /// The offset to read next.
    next: i64,
    pub(super) records: Vec<Late>,
    bytes: usize,
    /// Only for a compacted topic: the number of each key's last record, until the key has a newer one.
    keys: Option<BTreeMap<Box<[u8]>, i64>>,
    /// The records before this number were delivered.
    delivered: i64,
    /// Those that were deliveries themselves, by timestamp and checksum. A failover back can bring their originals into the log.
    repeats: BTreeMap<(i64, u32), VecDeque<usize>>,
    /// The numbers of those whose originals are there, or that a journal or their producer has brought there.
    returned: BTreeSet<i64>,
    has_deleted_keys: bool,
    /// Number minus offset in each span of the log.
    shifts: Vec<i64>,
}

#[derive(Debug)]
pub(super) struct Late {
    pub(super) number: i64,
    pub(super) timestamp: i64,
    pub(super) content: Box<[u8]>,
    codec: Codec,
}

impl Late {
    pub(super) fn is(&self, record: &Record<'_>) -> bool {
        self.timestamp == record.timestamp && *self.content == *record.content
    }
}

impl LateRecords {
    /// None yet, of a closed place.
    pub fn new(place: Span, is_table: bool) -> Self {
        Self {
            resent: ResentBatches::default(),
            place,
            next: place.real,
            records: Vec::new(),
            bytes: 0,
            keys: is_table.then(BTreeMap::new),
            delivered: place.first,
            repeats: BTreeMap::new(),
            returned: BTreeSet::new(),
            has_deleted_keys: false,
            shifts: Vec::new(),
        }
    }

    /// `producer` gives the same number for the ids that one producer has on both clusters.
    #[must_use]
    pub fn with_producers(self, producer: impl Fn(i64) -> i64 + Send + Sync + 'static) -> Self {
        Self { resent: ResentBatches::new(Box::new(producer)), ..self }
    }

    /// With the spans of the log, a copy that a failover has given a new number is as old as its former one.
    #[must_use]
    pub fn with_spans(self, spans: &[Span]) -> Self {
        Self { shifts: spans.iter().map(|span| span.first - span.real).collect(), ..self }
    }

    /// The former number of such a batch. Compaction may have removed its original from the late records.
    fn renumbered(&self, header: &BatchHeader, span: &Span) -> Option<i64> {
        let (_, meant) = Run::of(header).filter(|_| !Run::is_in_place(span, header))?;
        self.shifts.iter().find(|shift| Run::has_shift(header, **shift)).map(|shift| meant + shift)
    }

    /// Late records are delivered in order, so only the first one that is due can be this one.
    fn note_delivery(&mut self, record: &Record<'_>) {
        let mut rest =
            self.records[self.records.partition_point(|late| late.number < self.delivered)..].iter();
        let next = rest.find(|late| late.is(record) || !self.returned.contains(&late.number));
        if let Some(late) = next.filter(|late| late.is(record)) {
            self.delivered = late.number + 1;
        }
    }

    fn note_originals(&mut self, batch: &FetchedBatch<'_>, span: &Span) -> Result<(), BadBatch> {
        batch.each(|record| {
            let equal = self.repeats.get_mut(&(record.timestamp, crc32c(record.content)));
            let equal = equal.filter(|_| (span.real..span.end).contains(&record.offset));
            let found = equal.and_then(|all| all.pop_front_if(|at| self.records[*at].is(record)));
            self.returned.extend(found.map(|at| self.records[at].number));
            Ok(())
        })
    }

    /// A failover with a journal keeps the records behind a transaction that it lacks.
    fn note_kept(&mut self, batch: &FetchedBatch<'_>, span: &Span) -> Result<(), BadBatch> {
        batch.each(|record| {
            let number = span.number(record.offset);
            let same = self.records.binary_search_by_key(&number, |late| late.number).ok();
            let is_kept = (span.real..span.end).contains(&record.offset)
                && same.is_some_and(|at| self.records[at].is(record));
            self.returned.extend(is_kept.then_some(number));
            if batch.is_committed && (span.real..span.end).contains(&record.offset) {
                self.note_value(record, Some(number), false);
            }
            Ok(())
        })
    }

    /// A record that was late itself is as old as its `former` number.
    fn note_value(&mut self, record: &Record<'_>, former: Option<i64>, may_be_late: bool) {
        let Some((keys, key)) = self.keys.as_mut().zip(record.key()) else { return };
        let Some(&number) = keys.get(key) else { return };
        let former = former.or_else(|| {
            self.records
                .iter()
                .rev()
                .take_while(|_| may_be_late)
                .find(|late| late.is(record))
                .map(|late| late.number + 1)
        });
        if former.is_none_or(|end| end > number) && Rule::Newest.holds() {
            keys.remove(key);
        }
    }

    /// A clean copy that has gone on after a switch repeats old values, and late records that another standby has delivered.
    /// It can also have a direct write from after the switch. Only its timestamp tells that one from an old value.
    fn note_clean_copy(&mut self, batch: &FetchedBatch<'_>) -> Result<(), BadBatch> {
        batch.each(|record| {
            let Some(keys) = &self.keys else {
                self.note_delivery(record);
                return Ok(());
            };
            let Some(&last) = record.key().and_then(|key| keys.get(key)) else { return Ok(()) };
            let equal = self.records.iter().rfind(|late| late.is(record)).map(|late| late.number + 1);
            let is_newer =
                self.records.iter().any(|late| late.number == last && late.timestamp < record.timestamp);
            if equal.is_some() || is_newer {
                self.note_value(record, equal, false);
            }
            Ok(())
        })
    }

    fn is_lacking(&self, number: i64) -> bool {
        number >= self.delivered && !self.returned.contains(&number)
    }

    fn due(&self) -> Vec<&Late> {
        let last: Option<BTreeSet<i64>> = self.keys.as_ref().map(|keys| keys.values().copied().collect());
        // A batch that can be resent comes whole, also with values that a later one replaces.
        let pending =
            BTreeMap::from_iter(self.pending().flatten().map(|(_, batch)| (batch.0, numbers(batch))));
        let completes = |late: &Late| {
            let record = Record { offset: late.number, timestamp: late.timestamp, content: &late.content };
            pending.range(..=late.number).next_back().is_some_and(|(_, all)| all.contains(&late.number))
                && record.key().is_some_and(|key| self.has_key(key))
        };
        let is_due = |late: &&Late| {
            self.is_lacking(late.number)
                && last.as_ref().is_none_or(|last| last.contains(&late.number) || completes(late))
        };
        self.records.iter().filter(is_due).collect()
    }

    /// For each producer: its batches that the log lacks, and that it can still resend.
    fn pending(&self) -> impl Iterator<Item = impl Iterator<Item = &(i64, CopiedBatch)>> {
        self.resent.pending().map(|last| last.iter().filter(|(_, (first, _))| self.is_lacking(*first)))
    }
}

impl Owed for LateRecords {
    fn wanted(&self) -> Option<i64> {
        (self.next < self.place.end && self.bytes < COPY_LATE_BYTES).then_some(self.next)
    }

    fn end(&self) -> i64 {
        self.place.number(self.next).max(self.delivered)
    }

    fn size(&self) -> usize {
        self.bytes
    }

    fn add(&mut self, batch: &FetchedBatch<'_>) -> Result<(), BadBatch> {
        let Some(next) = self.wanted() else { return Ok(()) };
        self.next = batch.end().max(next);
        if !batch.is_committed || !Rule::Late.holds() {
            return Ok(());
        }
        self.resent.note(batch, self.place.number(batch.header.base_offset));
        let codec = batch.codec()?;
        let is_repeat = self.keys.is_none()
            && Run::is_of_copier(batch.header.producer_id)
            && Run::of(&batch.header).is_none();
        batch.each(|record| {
            if (next..self.place.end).contains(&record.offset) && !is_filler(record) {
                let number = self.place.number(record.offset);
                if is_repeat {
                    self.repeats
                        .entry((record.timestamp, crc32c(record.content)))
                        .or_default()
                        .push_back(self.records.len());
                }
                self.records.push(Late {
                    number,
                    timestamp: record.timestamp,
                    content: record.content.into(),
                    codec,
                });
                self.bytes += size_of::<Late>() + record.content.len();
                if let Some((keys, key)) = self.keys.as_mut().zip(record.key()) {
                    keys.insert(key.into(), number);
                }
            }
            Ok(())
        })
    }

    fn compare(&mut self, batch: &FetchedBatch<'_>, span: &Span) -> Result<(), BadBatch> {
        if span.first < self.place.number(self.next) && span.end != OPEN && span.cluster != self.place.cluster
        {
            self.note_kept(batch, span)?;
            if span.number(batch.end()) <= self.place.number(self.next) {
                return Ok(());
            }
        }
        if batch.clean_base().is_some() {
            return self.note_clean_copy(batch);
        }
        if let Some(first) = self.resent.take(batch) {
            batch.each(|record| {
                let number = first + (record.offset - batch.header.base_offset);
                let late = self.records.binary_search_by_key(&number, |late| late.number);
                self.returned.extend(
                    late.is_ok_and(|at| *self.records[at].content == *record.content).then_some(number),
                );
                Ok(())
            })?;
        }
        // In the open span an equal record may be a new one.
        if batch.is_committed && span.end != OPEN && !self.repeats.is_empty() {
            self.note_originals(batch, span)?;
        }
        let former = run::late_end(&batch.header);
        let own = former.filter(|end| *end <= self.place.number(self.place.end));
        self.delivered = self.delivered.max(own.unwrap_or(0));
        // Another standby has delivered these records, and their producer id does not say from which number on.
        let may_be_late = own.is_none() && Run::is_of_copier(batch.header.producer_id);
        if !batch.is_committed || self.keys.as_ref().map_or(!may_be_late, BTreeMap::is_empty) {
            return Ok(());
        }
        let renumbered = self.renumbered(&batch.header, span);
        batch.each(|record| {
            if may_be_late && self.keys.is_none() {
                self.note_delivery(record);
            }
            let end = renumbered.map(|first| first + (record.offset - batch.header.base_offset) + 1);
            self.note_value(record, former.or(end), may_be_late);
            Ok(())
        })
    }

    fn compared_from(&self, _: i64) -> i64 {
        self.end()
    }

    fn relevance(&self, batch: &FetchedBatch<'_>) -> Relevance {
        if !batch.is_committed || run::late_end(&batch.header).is_some_and(|end| end <= self.end()) {
            Relevance::None
        } else if Run::is_of_copier(batch.header.producer_id) || batch.clean_base().is_some() {
            Relevance::Always
        } else if self.keys.is_some() {
            Relevance::ByKeys
        } else if batch.is_idempotent() {
            Relevance::IfResent
        } else {
            Relevance::None
        }
    }

    fn compare_skipped(&mut self, searched: &Searched) {
        if let Some(keys) = self.keys.as_mut().filter(|_| Rule::Newest.holds()) {
            keys.retain(|key, _| !searched.has_key(key));
        }
    }

    fn is_settled(&self) -> bool {
        match &self.keys {
            Some(keys) => !keys.values().any(|number| self.is_lacking(*number)),
            None => !self.records.iter().rev().any(|late| self.is_lacking(late.number)),
        }
    }

    fn has_key(&self, key: &[u8]) -> bool {
        self.keys.as_ref().is_some_and(|keys| keys.contains_key(key))
    }

    fn count(&self) -> usize {
        self.due().len()
    }

    fn batches(&self, batch_bytes: usize) -> Result<Vec<Bytes>, BadBatch> {
        batches(&self.due(), batch_bytes, run::late)
    }

    fn may_be_resent(&self) -> bool {
        self.pending().flatten().next().is_some()
    }

    /// One that is not delivered whole is written when it is resent. So are all behind it, or an older value of a key would be the last.
    fn resendable(&self, delivered: &[Range<i64>]) -> Vec<(i64, Vec<CopiedBatch>)> {
        let (due, given) = (self.due(), Vec::from_iter(delivered.iter().cloned().flatten()));
        let place = |(producer, batch): &(i64, CopiedBatch)| {
            let Range { start, end } = numbers(batch);
            let [first, behind] = [start, end].map(|number| due.partition_point(|late| late.number < number));
            let given = given.get(first..behind).filter(|all| i64::try_from(all.len()) == Ok(end - start))?;
            Some((*producer, (*given.first()?, batch.1)))
        };
        let mut all = BTreeMap::<i64, Vec<CopiedBatch>>::new();
        for (producer, batch) in self.pending().flat_map(|last| last.map_while(place)) {
            all.entry(producer).or_default().push(batch);
        }
        all.into_iter().take(SYNC_SHARED_PRODUCERS).collect()
    }

    fn drop_keys(&mut self, deleted: &DeletedKeys) {
        self.keys.iter_mut().for_each(|keys| keys.retain(|key, _| !deleted.0.contains(key)));
        self.has_deleted_keys |= !deleted.is_empty();
    }

    fn has_unmatched_keys(&self) -> bool {
        self.has_deleted_keys
    }
}

fn numbers((first, (.., count)): &CopiedBatch) -> Range<i64> {
    *first..first.saturating_add(i64::from(*count))
}

/// `address` gets each batch with the number behind its last record.
pub(super) fn batches(
    due: &[&Late],
    batch_bytes: usize,
    address: impl Fn(Vec<u8>, i64) -> Bytes,
) -> Result<Vec<Bytes>, BadBatch> {
    let (mut merger, mut taken) = (Merger::new(batch_bytes, 0), 0);
    due.iter().try_for_each(|late| merger.push(late.timestamp, &late.content, Some(late.codec)))?;
    let batches = merger.finish()?.into_iter().map(|batch| {
        taken += batch.count.unsigned_abs() as usize;
        address(batch.bytes, due[taken - 1].number + 1)
    });
    Ok(batches.collect())
}

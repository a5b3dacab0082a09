//! The next seal, while its batches are read.
//!
//! Partitions are read one after the other, and a coordinator writes markers in any order. So a *pass* over all partitions is repeated until
//! one finds neither a marker nor a beginning. What a producer has open at such a seal is one transaction: the next begins only after all markers.
//! That ends only if producers wait. An asynchronous chain makes one pass, and [withholds](Draft::withhold) what that has torn.

use super::{Journal, Manifest, Phase, Producer, Seal, Tail, Withheld, beginnings, transaction::add_offsets};
use crate::log::{
    Rule, Span,
    copy::{BadBatch, Fetched, FetchedBatch},
};
use crate::{TopicPartition, limits::JOURNAL_WITHHELD_MS};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use uuid::Uuid;

/// See the module.
#[derive(Debug)]
pub struct Draft {
    tails: BTreeMap<TopicPartition, Tail>,
    changed: BTreeSet<TopicPartition>,
    /// The beginnings at the last seal, if that was whole.
    sealed: BTreeSet<(Producer, TopicPartition, i64)>,
    /// The producers of which a marker was read.
    marked: BTreeSet<Producer>,
    has_news: bool,
    seal: Seal,
}

/// The ends of the data and the tails at one time. Once the copies have reached those, the data before are of no use.
#[derive(Debug)]
pub struct Trim {
    data: i64,
    bytes: u64,
    /// With [`Tail::born`].
    ends: Vec<(TopicPartition, i64, i64)>,
}

impl Draft {
    /// It follows the last seal.
    pub fn new(journal: &Journal) -> Self {
        let sealed = journal.beginnings().filter(|_| journal.is_whole);
        Self {
            tails: journal.tails.clone(),
            changed: BTreeSet::new(),
            sealed: sealed
                .map(|(producer, partition, offset)| (producer, partition.clone(), offset))
                .collect(),
            marked: BTreeSet::new(),
            has_news: !journal.is_whole,
            seal: Seal {
                after: journal.sealed,
                data: journal.data.clone(),
                bytes: journal.bytes,
                ..Seal::default()
            },
        }
    }

    /// As they are now.
    pub fn tails(&self) -> &BTreeMap<TopicPartition, Tail> {
        &self.tails
    }

    /// The size of the data that count.
    pub fn bytes(&self) -> u64 {
        self.seal.bytes
    }

    /// Begins a tail at a stable offset, before any batch is read.
    pub fn begin(
        &mut self,
        partition: TopicPartition,
        (ids, open): ([Uuid; 2], &Span),
        stable: i64,
        epoch: i32,
    ) {
        let tail =
            Tail { born: self.data_end(), offsets: stable..stable, epoch, ..Tail::empty(ids, open, 0) };
        self.changed.insert(partition.clone());
        self.tails.insert(partition, tail);
    }

    /// Gives up tails.
    pub fn remove(&mut self, is_gone: impl Fn(&TopicPartition, &Tail) -> bool) {
        let gone = self.tails.extract_if(.., |partition, tail| is_gone(partition, tail));
        self.changed.extend(gone.map(|(partition, _)| partition));
    }

    /// Gives up all tails and data.
    pub fn clear(&mut self) {
        self.remove(|_, _| true);
        (self.seal.data, self.seal.bytes) = Default::default();
    }

    /// The leader of this epoch has all of a tail.
    pub fn confirm(&mut self, partition: &TopicPartition, epoch: i32) {
        self.tails.get_mut(partition).into_iter().for_each(|tail| tail.epoch = epoch);
        self.changed.insert(partition.clone());
    }

    /// Takes a fetch from the end of a tail. Returns its complete batches, which have to be [written](Self::note_data).
    pub fn read(&mut self, partition: &TopicPartition, fetched: &Fetched) -> Result<Bytes, BadBatch> {
        let batches = fetched.batches()?;
        batches.iter().for_each(|batch| self.add(partition, batch));
        self.changed.extend(batches.first().map(|_| partition.clone()));
        Ok(fetched.records.slice(..batches.iter().map(|batch| batch.bytes.len()).sum::<usize>()))
    }

    /// A record of the data was written. Returns false if its offset shows that others are lost.
    pub fn note_data(&mut self, offset: i64, bytes: usize) -> bool {
        let follows = offset >= self.data_end();
        match self.seal.data.last_mut() {
            Some(last) if last.end == offset => last.end += 1,
            _ => self.seal.data.push(offset..offset + 1),
        }
        self.seal.bytes += bytes as u64;
        follows
    }

    /// The seal carries the last record of the data itself, so both can be written at once. The next draft has to [note](Self::note_data) it first.
    pub fn enclose(&mut self, value: &[u8]) {
        self.seal.enclosed = STANDARD.encode(value);
    }

    /// Ends a pass, and returns whether it needs another one.
    pub fn end_pass(&mut self) -> bool {
        std::mem::take(&mut self.has_news)
    }

    /// Whether only a coordinator can say if markers are missing: the records without one may belong to a further transaction.
    pub fn is_ambiguous(&self) -> bool {
        self.unmarked().any(|beginning| !self.sealed.contains(&beginning))
    }

    /// Whether a transaction lacks some of its markers, or may have them in a partition that could not be read.
    pub fn is_torn(&self, unread: &BTreeSet<TopicPartition>) -> bool {
        self.unmarked().any(|beginning| self.sealed.contains(&beginning) || unread.contains(&beginning.1))
    }

    /// What can be trimmed later; `None`: there are no data.
    pub fn plan_trim(&self) -> Option<Trim> {
        let used = self.tails.iter().filter(|(_, tail)| !tail.offsets.is_empty());
        let ends = used.map(|(partition, tail)| (partition.clone(), tail.born, tail.offsets.end)).collect();
        Some(Trim { data: self.data_end(), bytes: self.seal.bytes, ends }).filter(|trim| trim.bytes > 0)
    }

    /// Returns whether the copies allow it. `copied`: the number at which one ends.
    pub fn trim(&mut self, trim: &Trim, copied: impl Fn(&TopicPartition, &Tail) -> i64) -> bool {
        let is_needed = |(partition, born, end): &(TopicPartition, i64, i64)| {
            let tail = self.tails.get(partition).filter(|tail| tail.born == *born);
            tail.is_some_and(|tail| copied(partition, tail).min(tail.stable()) < end + tail.shift())
        };
        if trim.ends.iter().any(is_needed) {
            return false;
        }
        for (partition, born, end) in &trim.ends {
            if let Some(tail) = self.tails.get_mut(partition).filter(|tail| tail.born == *born) {
                tail.offsets.start = *end;
                tail.unstable.forget_before(*end);
            }
            self.changed.insert(partition.clone());
        }
        self.seal.data.retain(|range| range.end >= trim.data);
        self.seal.data.iter_mut().for_each(|range| range.start = range.start.max(trim.data));
        self.seal.bytes = self.seal.bytes.saturating_sub(trim.bytes);
        true
    }

    /// The standby has the offsets that were owed before this entry.
    pub fn settle(&mut self, before: i64) {
        self.seal.settled = before;
    }

    /// The same for single groups.
    pub fn settle_groups(&mut self, paid: BTreeMap<Arc<str>, i64>) {
        self.seal.paid = paid;
    }

    /// After a pass: takes the commits since the last seal, and withholds those that lack a marker. Later ones of their producer or their input wait too.
    ///
    /// Nothing waits for the `exempt` partitions. The pass has not reached the end of the `unread` ones.
    pub fn withhold(
        &mut self,
        journal: &Journal,
        new: &[Arc<Manifest>],
        [exempt, unread]: [&BTreeSet<TopicPartition>; 2],
        now_ms: i64,
    ) {
        let is_known = |manifest: &Manifest| {
            journal.withheld.iter().any(|commit| commit.manifest == *manifest)
                || (manifest.parts().next().is_some() && journal.has_commit(manifest))
        };
        let new = new.iter().filter(|manifest| !is_known(manifest)).map(|manifest| (&**manifest, None));
        let (mut waiting, mut inputs) = (BTreeSet::new(), BTreeSet::new());
        for (manifest, since_ms) in
            journal.withheld.iter().map(|commit| (&commit.manifest, Some(commit.since_ms))).chain(new)
        {
            // This pass has begun after the acknowledgement, so the active cluster has lost that batch.
            let is_lost = |partition, last| {
                since_ms.is_some()
                    && !unread.contains(partition)
                    && self.tails.get(partition).is_some_and(|tail| tail.numbers().end <= last)
            };
            let waits = waiting.contains(&manifest.committer)
                || manifest.inputs().any(|input| inputs.contains(&input))
                || manifest
                    .unmarked(&self.tails)
                    .any(|(partition, last)| !exempt.contains(partition) && !is_lost(partition, last));
            let since_ms = since_ms.unwrap_or(now_ms);
            if waits && now_ms.saturating_sub(since_ms) < JOURNAL_WITHHELD_MS && Rule::Manifest.holds() {
                waiting.insert(manifest.committer);
                inputs.extend(manifest.inputs());
                self.seal.withheld.push(Withheld { since_ms, manifest: manifest.clone() });
            } else if manifest.is_committed(&self.tails) {
                add_offsets(&mut self.seal.committed, manifest.offsets.clone());
            }
        }
    }

    /// `None`: it would change nothing.
    pub fn finish(mut self, is_whole: bool, journal: &Journal) -> Option<Seal> {
        let tails = Vec::from_iter(
            self.changed.iter().map(|partition| (partition.clone(), self.tails.remove(partition))),
        );
        let is_same = tails.is_empty()
            && self.seal.settled == 0
            && self.seal.paid.is_empty()
            && self.seal.committed.is_empty()
            && self.seal.withheld == journal.withheld
            && is_whole == journal.is_whole
            && self.seal.bytes >= journal.bytes;
        (!is_same).then_some(Seal { is_whole, tails, ..self.seal })
    }

    fn data_end(&self) -> i64 {
        self.seal.data.last().map_or(0, |last| last.end)
    }

    /// What the producers with a marker still have open.
    fn unmarked(&self) -> impl Iterator<Item = (Producer, TopicPartition, i64)> {
        let open = beginnings(&self.tails).filter(|(producer, ..)| self.marked.contains(producer));
        open.map(|(producer, partition, offset)| (producer, partition.clone(), offset))
    }

    fn add(&mut self, partition: &TopicPartition, batch: &FetchedBatch<'_>) {
        let (Some(tail), header) = (self.tails.get_mut(partition), &batch.header) else { return };
        let open = tail.unstable.beginnings().find(|((id, _), _)| *id == header.producer_id);
        tail.unstable.note(batch);
        (tail.offsets.end, tail.last_epoch) = (batch.end(), Some(header.partition_leader_epoch));
        self.has_news |= header.is_transactional() && header.is_control() == open.is_some();
        let Some((producer, first)) = open.filter(|_| header.is_control()) else { return };
        let raises_epoch = header.producer_epoch > producer.1;
        let phase = if batch.is_commit_marker() { Phase::Committed { raises_epoch } } else { Phase::Fenced };
        self.marked.insert(producer);
        // Otherwise the notes may be those of its next transaction.
        let is_noted = raises_epoch || self.sealed.contains(&(producer, partition.clone(), first));
        if is_noted && self.seal.outcomes.iter().all(|(known, _)| *known != producer) {
            self.seal.outcomes.push((producer, phase));
        }
    }
}

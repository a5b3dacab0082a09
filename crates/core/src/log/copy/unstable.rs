//! The batches behind a partition's last stable offset, as a replay writes them.
//!
//! Brokers name aborted transactions only before that offset. So a first pass reads the markers, and a second one packs the batches.

use super::{
    fetched::{BadBatch, Fetched, FetchedBatch},
    hidden::stand_in,
    pack::Packing,
    run::{Cursor, addressed},
};
use bytes::Bytes;
use pointsman_wire::{batch::TRANSACTIONAL, builder::restamp};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range};

/// The transactions in those batches.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unstable {
    /// By producer id.
    open: BTreeMap<i64, FirstBatch>,
    /// The producer of each aborted transaction, and its offsets without the marker, in the order of the markers.
    aborted: Vec<(i64, Range<i64>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct FirstBatch {
    offset: i64,
    epoch: i16,
    sequence: i32,
}

/// A batch for the target.
#[derive(Debug)]
pub struct ReplayedBatch {
    /// All of it.
    pub bytes: Bytes,
    /// The offset that it has to get.
    pub offset: i64,
    /// In an open transaction: the producer id on the source.
    pub producer: Option<i64>,
}

impl Unstable {
    /// Takes the next batch of the first pass.
    pub fn note(&mut self, batch: &FetchedBatch<'_>) {
        let (header, offset) = (&batch.header, batch.header.base_offset);
        if header.is_control() {
            let first = self.open.remove(&header.producer_id).filter(|_| !batch.is_commit_marker());
            self.aborted.extend(first.map(|first| (header.producer_id, first.offset..offset)));
        } else if header.is_transactional() {
            let first = FirstBatch { offset, epoch: header.producer_epoch, sequence: header.base_sequence };
            self.open.entry(header.producer_id).or_insert(first);
        }
    }

    /// The producer id and epoch of each open transaction, with its first sequence number.
    pub fn open(&self) -> impl Iterator<Item = ((i64, i16), i32)> {
        self.open.iter().map(|(id, first)| ((*id, first.epoch), first.sequence))
    }

    /// The same with their first offsets.
    pub fn beginnings(&self) -> impl Iterator<Item = ((i64, i16), i64)> {
        self.open.iter().map(|(id, first)| ((*id, first.epoch), first.offset))
    }

    /// Takes the open transactions of some producers for aborted.
    pub fn abort(&mut self, is_lost: impl Fn((i64, i16)) -> bool) {
        let lost = self.open.extract_if(.., |id, first| is_lost((*id, first.epoch)));
        self.aborted.extend(lost.map(|(id, first)| (id, first.offset..i64::MAX)));
    }

    /// The first offset of a producer id's open transaction.
    pub(crate) fn beginning(&self, id: i64) -> Option<i64> {
        self.open.get(&id).map(|first| first.offset)
    }

    /// Whether a commit marker follows the batch of a producer id at this offset.
    pub(crate) fn is_committed(&self, id: i64, offset: i64) -> bool {
        self.beginning(id).is_none_or(|first| first > offset)
            && !self.aborted.iter().any(|(own, offsets)| *own == id && offsets.contains(&offset))
    }

    /// Takes the transaction whose batches begin among these offsets for aborted, whatever its marker says.
    pub(crate) fn undo(&mut self, id: i64, offsets: Range<i64>) {
        let at = self.aborted.partition_point(|(_, own)| own.end < offsets.end);
        self.aborted.insert(at, (id, offsets));
    }

    /// No batch before this offset will be packed.
    pub(crate) fn forget_before(&mut self, offset: i64) {
        self.aborted.retain(|(_, own)| own.end >= offset);
    }

    /// Packs the `wanted` offsets of a fetch that has begun at the first of them, and moves the cursor behind them.
    ///
    /// Ended transactions become copies and fillers, and hidden offsets fillers. The batches of an open one keep their bounds, so that the target recognises a resent
    /// one. `alias` gives its producer on the target.
    pub fn pack(
        &self,
        (fetched, mut wanted): (&Fetched, Range<i64>),
        (cursor, batch_bytes): (&mut Cursor, usize),
        alias: impl Fn(i64) -> Option<(i64, i16)>,
    ) -> Result<Vec<ReplayedBatch>, BadBatch> {
        let (mut batches, mut rest, mut packed) = (fetched.batches()?, fetched.records.clone(), Vec::new());
        batches.retain(|batch| batch.header.base_offset < wanted.end);
        for run in batches.chunk_by(|a, b| self.first_of(a).or(self.first_of(b)).is_none()) {
            let records = rest.split_to(run.iter().map(|batch| batch.bytes.len()).sum());
            let (batch, end) = (&run[0], run[run.len() - 1].end());
            let offsets = std::mem::replace(&mut wanted.start, end)..end;
            let Some(first) = self.first_of(batch) else {
                self.pack_ended((records, offsets), (cursor, batch_bytes), &mut packed)?;
                continue;
            };
            let header = &batch.header;
            let hidden = offsets.start..header.base_offset;
            let is_whole = end - hidden.end.max(hidden.start) == i64::from(header.records_count)
                && self.open.values().all(|first| !hidden.contains(&first.offset));
            let (id, epoch) = alias(header.producer_id)
                .filter(|_| is_whole)
                .ok_or_else(|| batch.bad(&"its transaction has a gap, or no producer"))?;
            batch.check()?;
            if !hidden.is_empty() {
                let records = stand_in(&hidden, batch.timestamp()).unwrap_or_default();
                self.pack_ended((records, hidden), (cursor, batch_bytes), &mut packed)?;
            }
            let mut bytes = batch.bytes.to_vec();
            restamp(&mut bytes, 0, batch.codec()? as i16 | TRANSACTIONAL);
            let bytes =
                addressed(bytes, id, (epoch, header.base_sequence.wrapping_sub(first.sequence) & i32::MAX));
            packed.push(ReplayedBatch { bytes, offset: cursor.offset, producer: Some(header.producer_id) });
            (cursor.offset, cursor.run) = (cursor.offset + i64::from(header.records_count), None);
        }
        Ok(packed)
    }

    /// The beginning of a batch's transaction, if that is open.
    fn first_of(&self, batch: &FetchedBatch<'_>) -> Option<FirstBatch> {
        let first = self.open.get(&batch.header.producer_id).copied();
        first.filter(|first| batch.header.is_transactional() && first.offset <= batch.header.base_offset)
    }

    fn pack_ended(
        &self,
        (records, mut offsets): (Bytes, Range<i64>),
        (cursor, batch_bytes): (&mut Cursor, usize),
        packed: &mut Vec<ReplayedBatch>,
    ) -> Result<(), BadBatch> {
        let later = &self.aborted[self.aborted.partition_point(|(_, own)| own.end < offsets.start)..];
        let aborted =
            later.iter().filter(|(_, own)| own.start < offsets.end).map(|(id, own)| (*id, own.start));
        let fetched = Fetched { records, aborted: aborted.collect(), ..Fetched::default() };
        let packing = Packing { batch_bytes, longest_gap: i64::MAX };
        while !offsets.is_empty() {
            let batches = packing.pack_keeping(&fetched, offsets.clone(), true)?.batches;
            if batches.is_empty() {
                return Err(BadBatch::new(offsets.start, &"nothing takes its offsets"));
            }
            for batch in batches {
                let offset = cursor.offset;
                offsets.start += i64::from(batch.count);
                let bytes = cursor.append(batch.bytes, batch.count, batch.has_fillers);
                packed.push(ReplayedBatch { bytes, offset, producer: None });
            }
        }
        Ok(())
    }
}

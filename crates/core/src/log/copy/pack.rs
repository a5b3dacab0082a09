//! Turns fetched batches into batches that a broker accepts from a producer, and that take the same number of offsets.
//!
//! A batch passes as it is. It is opened only if it has holes, or to merge small ones when more are waiting than can be in flight.

use super::{
    fetched::{BadBatch, Fetched, FetchedBatch},
    fillers::{FILLER, is_filler},
    run::{Cursor, Run},
};
use crate::{
    limits::{COPY_FILLERS, COPY_PARTITION_BYTES, COPY_WINDOW},
    log::Rule,
};
use bytes::Bytes;
use pointsman_wire::{
    batch::patch_partition_leader_epoch,
    builder::{Builder, RECORD_OVERHEAD, restamp},
    codec::Codec,
    record::{LOG_APPEND_TIME, Record},
};
use std::ops::Range;

/// The rules for one partition.
#[derive(Debug, Clone, Copy)]
pub struct Packing {
    /// `max.message.bytes` of its topic.
    pub batch_bytes: usize,
    /// A longer gap is not filled.
    pub longest_gap: i64,
}

/// A batch without holes. It still needs its [producer](super::Cursor::append).
#[derive(Debug)]
pub struct Batch {
    /// All of it.
    pub bytes: Vec<u8>,
    /// The number of its offsets.
    pub count: i32,
    /// Whether some of them may be fillers.
    pub has_fillers: bool,
}

/// What comes of one fetch.
#[derive(Debug, Default)]
pub struct Packed {
    /// They take the wanted offsets from the first one on, without a gap.
    pub batches: Vec<Batch>,
    /// A long gap follows them, and ends at this offset.
    pub jump: Option<i64>,
}

/// Merges adjacent records. Each keeps its codec, because its consumers may have no other.
pub(super) struct Merger {
    limit: usize,
    open: Builder,
    /// `None`: the open batch has only fillers.
    codec: Option<Codec>,
    has_fillers: bool,
    /// The offset of the next record.
    next: i64,
    done: Vec<Batch>,
}

struct Packer {
    keeps_batches: bool,
    merger: Merger,
    end: i64,
    longest_gap: i64,
    fillers_left: i64,
    jump: Option<i64>,
    /// The bytes of the fetch from the present batch on.
    bytes_left: usize,
    /// The newest timestamp in the present gap. Retention counts that of a marker too, so the fillers keep it.
    skipped_ms: Option<i64>,
}

impl Packing {
    /// Packs the committed records with the `wanted` offsets. The fetch has begun at the first of them.
    pub fn pack(self, fetched: &Fetched, wanted: Range<i64>) -> Result<Packed, BadBatch> {
        self.pack_keeping(fetched, wanted, false)
    }

    /// With `keeps_batches` a merge divides no batch, so that a standby has all of a batch or nothing.
    pub fn pack_keeping(
        self,
        fetched: &Fetched,
        wanted: Range<i64>,
        keeps_batches: bool,
    ) -> Result<Packed, BadBatch> {
        let (batches, merger) = (fetched.batches()?, Merger::new(self.batch_bytes, wanted.start));
        let merged_below = if batches.len() > COPY_WINDOW { merger.limit / COPY_WINDOW / 2 } else { 0 };
        let mut packer = Packer {
            keeps_batches,
            merger,
            end: wanted.end,
            longest_gap: self.longest_gap,
            fillers_left: COPY_FILLERS,
            jump: None,
            bytes_left: fetched.records.len(),
            skipped_ms: None,
        };
        for batch in &batches {
            if !batch.is_committed && (Rule::Committed.holds() || batch.header.is_control()) {
                packer.skip(batch.timestamp());
                continue;
            }
            packer.add(batch, batch.bytes.len() < merged_below)?;
            packer.bytes_left -= batch.bytes.len();
        }
        if let Some(last) = batches.last() {
            packer.fill(last.end(), last.timestamp())?;
        }
        Ok(Packed { jump: packer.jump, batches: packer.merger.finish()? })
    }
}

impl Cursor {
    /// Takes as many of these batches as can be in flight, and addresses them. Each comes with the end of the copy behind it.
    pub fn window(mut self, batches: &mut Vec<Batch>) -> Vec<(Bytes, Self)> {
        let mut window = Vec::new();
        for at in 0..COPY_WINDOW.min(batches.len()) {
            // No sequence orders the first batch of a run, so it goes alone.
            let begins_run =
                !self.continues(batches[0].count, batches[0].has_fillers) && Rule::FirstBatch.holds();
            if at == 0 || !begins_run {
                let batch = batches.remove(0);
                window.push((self.append(batch.bytes, batch.count, batch.has_fillers), self));
            }
            if begins_run {
                break;
            }
        }
        window
    }
}

impl Packer {
    fn add(&mut self, batch: &FetchedBatch<'_>, merges: bool) -> Result<(), BadBatch> {
        let (header, codec) = (&batch.header, batch.codec()?);
        let is_whole = header.last_offset_delta == header.records_count - 1
            && self.merger.next <= header.base_offset
            && batch.end() <= self.end;
        let must_open = !is_whole || header.attributes & LOG_APPEND_TIME != 0;
        if let Some(plain) = (merges || must_open).then(|| batch.plain()).transpose()?
            && (must_open || !self.keeps_batches || self.make_room(batch, plain.len())?)
        {
            if self.merger.open.count() == 0 {
                // Records grow by a few bytes in a longer batch, and the others may compress like these.
                let expected = self.bytes_left.saturating_mul(1 + plain.len() / batch.bytes.len());
                self.merger.open.reserve((expected + expected / 8).min(self.merger.limit));
            }
            return batch.each_of(&plain, |record| {
                if is_filler(record) {
                    self.skip(record.timestamp);
                } else if self.fill(record.offset, record.timestamp)? {
                    self.merger.push(record.timestamp, record.content, Some(codec))?;
                }
                Ok(())
            });
        }
        if self.fill(header.base_offset, batch.timestamp())? {
            batch.check()?;
            self.merger.close()?;
            let mut bytes = batch.bytes.to_vec();
            // The checksum does not cover the epoch.
            if header.attributes != codec as i16 || !patch_partition_leader_epoch(&mut bytes, -1) {
                restamp(&mut bytes, header.base_offset, codec as i16);
            }
            let has_fillers = Run::of(header).is_some_and(|(run, _)| run.has_fillers);
            self.merger.done.push(Batch { bytes, count: header.records_count, has_fillers });
            self.merger.next = batch.end();
        }
        Ok(())
    }

    /// Closes the merged batch unless all of this one fits into it. Returns whether it fits into any.
    fn make_room(&mut self, batch: &FetchedBatch<'_>, plain: usize) -> Result<bool, BadBatch> {
        let size = plain + usize::try_from(batch.header.records_count).unwrap_or(0) * RECORD_OVERHEAD;
        self.fill(batch.header.base_offset, batch.timestamp())?;
        if self.merger.open.size() + size > self.merger.limit {
            self.merger.close()?;
        }
        Ok(self.merger.open.size() + size <= self.merger.limit)
    }

    fn skip(&mut self, timestamp: i64) {
        self.skipped_ms = self.skipped_ms.max(Some(timestamp));
    }

    /// Fills the gap before an offset, at `timestamp` if nothing was in it. Returns whether the record with that offset comes next.
    fn fill(&mut self, offset: i64, timestamp: i64) -> Result<bool, BadBatch> {
        let timestamp = self.skipped_ms.take().unwrap_or(timestamp);
        let gap = offset.min(self.end).saturating_sub(self.merger.next);
        if self.jump.is_some() || self.fillers_left == 0 {
            return Ok(false);
        } else if gap > self.longest_gap {
            self.jump = Some(offset.min(self.end));
            return Ok(false);
        } else if !Rule::Gap.holds() {
            return Ok((self.merger.next..self.end).contains(&offset));
        }
        for _ in 0..gap.min(self.fillers_left) {
            self.merger.push(timestamp, FILLER, None)?;
            self.fillers_left -= 1;
        }
        Ok(self.merger.next == offset && offset < self.end)
    }
}

impl Merger {
    pub(super) fn new(batch_bytes: usize, next: i64) -> Self {
        // Records that do not compress grow a little.
        let limit = batch_bytes.min(COPY_PARTITION_BYTES) / 8 * 7;
        Self { limit, open: Builder::default(), codec: None, has_fillers: false, next, done: Vec::new() }
    }

    /// Appends a record of a batch with this codec, or (`None`) a filler.
    pub(super) fn push(
        &mut self,
        timestamp: i64,
        content: &[u8],
        codec: Option<Codec>,
    ) -> Result<(), BadBatch> {
        let is_other = self.codec.zip(codec).is_some_and(|(open, next)| open != next);
        if is_other || self.open.size() + content.len() + RECORD_OVERHEAD > self.limit {
            self.close()?;
        }
        self.open.push(&Record { offset: self.next, timestamp, content });
        (self.codec, self.next) = (self.codec.or(codec), self.next + 1);
        self.has_fillers |= codec.is_none();
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Vec<Batch>, BadBatch> {
        self.close().map(|()| self.done)
    }

    fn close(&mut self) -> Result<(), BadBatch> {
        /// So few fillers are not worth a codec. Every library reads gzip.
        const FEW: i32 = 32;
        let open = std::mem::take(&mut self.open);
        if let count @ 1.. = open.count() {
            let codec = self.codec.take().unwrap_or(if count > FEW { Codec::Gzip } else { Codec::None });
            let mut bytes = open.finish(codec).map_err(|why| BadBatch::new(self.next, &why))?;
            bytes.shrink_to_fit();
            self.done.push(Batch { bytes, count, has_fillers: std::mem::take(&mut self.has_fillers) });
        }
        Ok(())
    }
}

//! What a Fetch has returned of one partition: its batches, and which of them are committed.

use super::run::Run;
use crate::{fleet::facts::CopiedBatch, limits::COPY_PLAIN_BATCH, log::Span};
use bytes::Bytes;
use pointsman_wire::{
    BatchHeader, Batches,
    batch::{ATTRIBUTES_AT, BatchEvent, CRC_AT, HEADER_LEN, MAX_TIMESTAMP_AT},
    codec::Codec,
    crc::crc32c,
    record::{Record, int64, next_record},
    value::Struct,
};

/// A partition of a Fetch response.
#[derive(Debug, Clone, Default)]
pub struct Fetched {
    /// Its batches. The last one may be incomplete.
    pub records: Bytes,
    /// The producer and the first offset of each aborted transaction.
    pub aborted: Vec<(i64, i64)>,
    /// The last stable offset.
    pub stable: i64,
    /// The high watermark.
    pub end: i64,
}

/// A complete batch.
#[derive(Debug, Clone, Copy)]
pub struct FetchedBatch<'a> {
    /// Its header.
    pub header: BatchHeader,
    /// All of it.
    pub bytes: &'a [u8],
    /// Whether it has records for consumers: it is no marker, and was not aborted.
    pub is_committed: bool,
}

/// A batch that cannot be read or written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the batch at offset {offset} cannot be copied: {why}")]
pub struct BadBatch {
    offset: i64,
    why: String,
}

impl BadBatch {
    pub(super) fn new(offset: i64, why: &impl ToString) -> Self {
        Self { offset, why: why.to_string() }
    }
}

impl From<Struct> for Fetched {
    fn from(partition: Struct) -> Self {
        Self {
            records: partition.bytes("Records").cloned().unwrap_or_default(),
            aborted: partition
                .structs("AbortedTransactions")
                .map(|of| (of.int("ProducerId"), of.int("FirstOffset")))
                .collect(),
            stable: partition.int("LastStableOffset"),
            end: partition.int("HighWatermark"),
        }
    }
}

impl Fetched {
    /// Its complete batches.
    pub fn batches(&self) -> Result<Vec<FetchedBatch<'_>>, BadBatch> {
        let (mut walker, mut found, mut aborted) =
            (Batches::new(self.records.len()), Vec::new(), self.aborted.clone());
        loop {
            let rest = &self.records[walker.position()..];
            let (header, bytes) =
                match walker.next(rest).map_err(|why| BadBatch::new(int64(rest, 0), &why))? {
                    Some(BatchEvent::Header { at, size, complete: true, header: Some(header), .. }) => {
                        (header, &self.records[at..at + size])
                    }
                    Some(BatchEvent::Header { complete: true, magic, .. }) => {
                        return Err(BadBatch::new(
                            int64(rest, 0),
                            &format_args!("it has message format {magic}, expected 2"),
                        ));
                    }
                    Some(BatchEvent::Header { .. } | BatchEvent::Body { .. }) => continue,
                    Some(BatchEvent::End) | None => return Ok(found),
                };
            let has_begun = |(producer, first): &(i64, i64)| {
                *producer == header.producer_id && *first <= header.last_offset()
            };
            let is_aborted = header.is_transactional() && aborted.iter().any(has_begun);
            if header.is_control() {
                aborted.retain(|of| !has_begun(of));
            }
            found.push(FetchedBatch {
                header,
                bytes,
                is_committed: !is_aborted && !header.is_control() && header.records_count > 0,
            });
        }
    }

    /// Whether one of its batches belongs to a transaction.
    pub fn has_transaction(&self) -> bool {
        self.batches().unwrap_or_default().iter().any(|batch| batch.header.is_transactional())
    }

    /// Its [idempotent](FetchedBatch::is_idempotent) batches within a span, each with its producer id.
    pub(crate) fn idempotent_batches(&self, span: &Span) -> Vec<(i64, CopiedBatch)> {
        let batches = self.batches().unwrap_or_default();
        let within = batches.iter().filter(|batch| {
            batch.is_idempotent() && (span.real..span.end).contains(&batch.header.base_offset)
        });
        within
            .map(|batch| {
                (batch.header.producer_id, (span.number(batch.header.base_offset), batch.identity()))
            })
            .collect()
    }

    /// The bytes of its batches with a codec.
    pub fn compressed_bytes(&self) -> usize {
        let batches = self.batches().unwrap_or_default();
        let compressed = batches.iter().filter(|batch| !matches!(batch.codec(), Ok(Codec::None)));
        compressed.map(|batch| batch.bytes.len()).sum()
    }

    /// Drops the first batch of a transaction that reaches beyond this offset, and all behind it.
    pub fn cut_transactions(&mut self, end: i64) {
        let Ok(batches) = self.batches() else { return };
        let kept = batches.iter().take_while(|batch| !batch.header.is_transactional() || batch.end() <= end);
        let bytes = kept.map(|batch| batch.bytes.len()).sum();
        self.records.truncate(bytes);
    }

    /// Whether compaction has removed one of these offsets. The fetch has begun at the first of them.
    pub fn has_hole(&self, offsets: &std::ops::Range<i64>) -> bool {
        let mut next = offsets.start;
        self.batches().unwrap_or_default().iter().any(|batch| {
            let (from, header) = (std::mem::replace(&mut next, batch.end()), &batch.header);
            from < offsets.end
                && (header.base_offset > from || header.records_count <= header.last_offset_delta)
        })
    }
}

impl FetchedBatch<'_> {
    /// The offset after its last one.
    pub fn end(&self) -> i64 {
        self.header.last_offset().saturating_add(1)
    }

    /// Whether an idempotent client has written it outside of a transaction.
    pub fn is_idempotent(&self) -> bool {
        let producer = self.header.producer_id;
        producer >= 0 && !self.header.is_transactional() && !Run::is_of_copier(producer)
    }

    /// Its producer epoch, its first sequence and its count of records.
    pub fn identity(&self) -> (i16, i32, i32) {
        let header = &self.header;
        (header.producer_epoch, header.base_sequence, header.last_offset_delta.saturating_add(1))
    }

    /// Whether it is the marker of a commit. The key of a control record has a length, a version and a type.
    pub fn is_commit_marker(&self) -> bool {
        self.header.is_control()
            && next_record(&mut &self.bytes[HEADER_LEN..], &self.header, self.bytes)
                .is_some_and(|record| matches!(record.content, [8, _, _, 0, 1, ..]))
    }

    /// Visits its records.
    pub fn each(&self, visit: impl FnMut(&Record<'_>) -> Result<(), BadBatch>) -> Result<(), BadBatch> {
        self.each_of(&self.plain()?, visit)
    }

    /// Its records without compression.
    pub(super) fn plain(&self) -> Result<impl std::ops::Deref<Target = [u8]>, BadBatch> {
        self.check()?;
        self.codec()?.decompress(&self.bytes[HEADER_LEN..], COPY_PLAIN_BATCH).map_err(|why| self.bad(&why))
    }

    /// Visits its [`plain`](Self::plain) records.
    pub(super) fn each_of(
        &self,
        mut rest: &[u8],
        mut visit: impl FnMut(&Record<'_>) -> Result<(), BadBatch>,
    ) -> Result<(), BadBatch> {
        (0..self.header.records_count).try_for_each(|_| {
            visit(
                &next_record(&mut rest, &self.header, self.bytes)
                    .ok_or_else(|| self.bad(&"a record is incomplete"))?,
            )
        })
    }

    /// A copy gets a new checksum, which would cover up damage.
    pub(super) fn check(&self) -> Result<(), BadBatch> {
        let is_sound =
            self.bytes[CRC_AT..ATTRIBUTES_AT] == crc32c(&self.bytes[ATTRIBUTES_AT..]).to_be_bytes();
        is_sound.then_some(()).ok_or_else(|| self.bad(&"its checksum is wrong"))
    }

    pub(super) fn codec(&self) -> Result<Codec, BadBatch> {
        Codec::of(self.header.attributes).map_err(|why| self.bad(&why))
    }

    /// That of its newest record.
    pub fn timestamp(&self) -> i64 {
        int64(self.bytes, MAX_TIMESTAMP_AT)
    }

    pub(super) fn bad(&self, why: &impl ToString) -> BadBatch {
        BadBatch::new(self.header.base_offset, why)
    }
}

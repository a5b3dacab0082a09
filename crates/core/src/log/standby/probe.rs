//! What a cluster has at one offset.

use crate::log::{
    Rule,
    copy::{BadBatch, Fetched, FetchedBatch, Run, is_filler},
};
use pointsman_wire::{BatchHeader, crc::crc32c, record::LOG_APPEND_TIME};

/// The essence of a `read_committed` Fetch.
#[derive(Debug, Clone)]
pub struct Probe {
    pub(super) content: Content,
    /// The first offset of the batch from which on nothing up to this one is a record. For a record it is its own.
    pub(super) from: i64,
    /// The batch with this offset, or else the next one, and its timestamp.
    pub(super) batch: Option<(BatchHeader, i64)>,
    /// The first offsets of the aborted transactions that were open here.
    pub(super) aborted: Vec<i64>,
    pub(super) stable: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    /// A checksum of key, value and headers, and the timestamp unless a broker has set it.
    Record(u32, Option<i64>),
    /// A marker, or an aborted record.
    Skipped,
    /// It stands for that, or for a compacted record.
    Filler,
    /// It is compacted, or its batch cannot be opened.
    Unknown,
    /// It lies at or behind an open transaction.
    Undecided,
}

/// Who has written a batch on the standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Copy(Run),
    /// A copy that was meant for this offset, or for another place.
    Misplaced(i64),
    /// A client, or its coordinator.
    Client,
}

impl Probe {
    /// Reads the response to a Fetch at `offset`.
    pub fn new(fetched: &Fetched, offset: i64) -> Result<Self, BadBatch> {
        let batch = fetched.batches()?.into_iter().find(|batch| batch.end() > offset);
        let (content, from) = match &batch {
            None if offset >= fetched.stable => (Content::Undecided, offset),
            Some(batch) if batch.header.base_offset <= offset && batch.header.records_count > 0 => {
                content(batch, offset)
            }
            _ => (Content::Unknown, offset),
        };
        Ok(Self {
            content,
            from,
            batch: batch.map(|batch| (batch.header, batch.timestamp())),
            aborted: fetched
                .aborted
                .iter()
                .map(|(_, first)| *first)
                .filter(|first| *first <= offset)
                .collect(),
            stable: fetched.stable,
        })
    }

    /// `shift`: that of the place with this offset. `None`: compaction has left no batch.
    pub(super) fn origin(&self, shift: Option<i64>) -> Option<Origin> {
        let Some((header, _)) = &self.batch else {
            // The copier writes no transaction.
            return (self.content == Content::Undecided).then_some(Origin::Client);
        };
        let has_shift = shift.is_none_or(|shift| Run::has_shift(header, shift));
        Some(match Run::of(header) {
            Some((run, meant)) if (meant == header.base_offset && has_shift) || !Rule::Placement.holds() => {
                Origin::Copy(run)
            }
            Some((_, meant)) => Origin::Misplaced(meant),
            None => Origin::Client,
        })
    }
}

fn content(batch: &FetchedBatch<'_>, offset: i64) -> (Content, i64) {
    let (mut found, mut from) = (Content::Unknown, batch.header.base_offset);
    if !batch.is_committed {
        return (Content::Skipped, from);
    }
    let has_own_time = batch.header.attributes & LOG_APPEND_TIME == 0;
    let read = batch.each(|record| {
        if record.offset <= offset && !is_filler(record) {
            from = offset.min(record.offset + 1);
        }
        if record.offset == offset {
            found = match is_filler(record) {
                true => Content::Filler,
                false => Content::Record(crc32c(record.content), has_own_time.then_some(record.timestamp)),
            };
        }
        Ok(())
    });
    read.map_or((Content::Unknown, offset), |()| (found, from))
}

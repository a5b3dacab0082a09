//! The further places of a log's spans: where standbys have the same records (`docs/decisions/0037-replication.md`).
//!
//! A log with places is *replicated*. A switch exchanges its spans with the places of its target.

use super::{ClusterId, OPEN, Span};
use crate::limits::COPY_FILLED_GAP;
use pointsman_wire::crc::crc32c;
use std::ops::Range;

/// What a standby has of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Places {
    /// The standby.
    pub cluster: ClusterId,
    /// Ordered by number and by offset. Offsets between them are hidden. The last one is open.
    pub(super) spans: Vec<Span>,
    /// Whether the first copy has ended.
    pub is_whole: bool,
    /// The log has gone on without its records from this number on. They are late, and the copy waits for their delivery.
    pub diverged: Option<i64>,
    /// Those records were neither read nor acknowledged with `acks=all`, so they are discarded. Others may have their numbers.
    pub is_void: bool,
}

/// The stored state of a copy. The numbers are those at which the standby's tail begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Nothing on the standby counts as a copy.
    Absent,
    /// The copy has ended, because the topic has left the chain.
    Closed,
    /// The history is being copied.
    FirstCopy,
    /// The standby has the history, and gets new records.
    Following,
    /// After a switch: the tail has records that the log lacks.
    Late(i64),
    /// After a synchronous failover, and during a replay: no client of Pointsman is owed the tail.
    Void(i64),
    /// Somebody has written to the standby, or one of the two clusters has lost records.
    Foreign(i64),
}

/// In [`Span::since`] of the open place this bit marks a foreign tail, and the low bits are its tag. No generation is so high, and a release
/// that does not know the mark sees late records.
const FOREIGN: u64 = 1 << 62;

impl Places {
    /// The state that these fields stand for.
    pub fn stage(&self) -> Stage {
        match self.diverged {
            Some(from) if self.foreign_tail().is_some() => Stage::Foreign(from),
            Some(from) if self.is_void => Stage::Void(from),
            Some(from) => Stage::Late(from),
            None if self.spans.is_empty() => Stage::Absent,
            None if self.open().is_none() => Stage::Closed,
            None if self.is_whole => Stage::Following,
            None => Stage::FirstCopy,
        }
    }

    /// The place of a foreign tail, and its tag.
    pub(super) fn foreign_tail(&self) -> Option<(&Span, u32)> {
        self.open().and_then(|open| Some((open, u32::try_from(open.since ^ FOREIGN).ok()?)))
    }

    /// The copy is right before the number `valid`, and a foreign tail begins at `offset`. The time makes its tag unique.
    #[must_use]
    pub(super) fn with_foreign_tail(&self, valid: i64, offset: i64, now_ms: i64) -> Self {
        let tag = crc32c([now_ms, offset, self.cluster.0.into()].map(i64::to_be_bytes).as_flattened());
        let mut spans = self.within(0..valid.min(self.end(offset)));
        spans.push(Span { since: FOREIGN | u64::from(tag), ..Span::open(valid, self.cluster, offset) });
        Self { spans, diverged: Some(valid), ..*self }
    }

    /// A standby that has nothing yet.
    pub fn none(cluster: ClusterId) -> Self {
        Self { cluster, spans: Vec::new(), is_whole: false, diverged: None, is_void: false }
    }

    /// The same places, which no switch may take for the whole log.
    #[must_use]
    pub fn partial(&self) -> Self {
        Self { is_whole: false, ..self.clone() }
    }

    /// Its places, each with its own shift.
    pub fn spans(&self) -> &[Span] {
        &self.spans
    }

    /// The place that the copy continues.
    pub fn open(&self) -> Option<&Span> {
        self.spans.last().filter(|span| span.end == OPEN)
    }

    /// The number of a record in that place minus its offset.
    pub fn shift(&self) -> Option<i64> {
        self.open().map(|open| open.first - open.real)
    }

    /// The number after its last record, if the standby's log ends at this offset.
    pub fn end(&self, offset: i64) -> i64 {
        self.spans.iter().rfind(|span| span.real <= offset).map_or(0, |span| span.number(offset))
    }

    /// The offset at which a reader with this number continues there. In the open place it may lie behind the copy.
    pub fn offset(&self, number: i64) -> i64 {
        self.spans.iter().rfind(|span| span.first <= number).map_or(0, |span| span.offset(number))
    }

    /// The longest gap that the open place fills. Beyond it a new place is cheaper.
    pub fn longest_gap(&self) -> i64 {
        COPY_FILLED_GAP << self.spans.len().saturating_sub(1).min(40)
    }

    /// The parts of its places with these numbers. Adjacent ones with the same shift become one.
    pub fn within(&self, numbers: Range<i64>) -> Vec<Span> {
        let part = |span: &Span| Span {
            end: span.offset(numbers.end),
            ..Span::open(span.first.max(numbers.start), span.cluster, span.offset(numbers.start))
        };
        let mut parts: Vec<Span> = self.spans.iter().map(part).filter(|part| !part.is_empty()).collect();
        parts.dedup_by(|next, last| {
            let is_adjacent = (next.first, next.real) == (last.number(last.end), last.end);
            last.end = if is_adjacent { next.end } else { last.end };
            is_adjacent
        });
        parts
    }

    /// The copy is right before `valid`, and continues with the number `next` behind the `offsets` that the standby has.
    #[must_use]
    pub fn continued(&self, valid: i64, next: i64, offsets: &Range<i64>) -> Self {
        let mut spans = self.within(0..valid.min(next).min(self.end(offsets.end)));
        spans.retain(|span| span.end > offsets.start);
        spans.push(Span::open(next, self.cluster, offsets.end));
        Self { spans, diverged: None, is_void: false, ..*self }
    }
}

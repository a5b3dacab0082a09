//! The further places of a log's spans: where standbys have the same records (`docs/decisions/0037-replication.md`).
//!
//! A log with places is *replicated*. A switch exchanges its spans with the places of its target.

use super::{BrokerOffset, ClusterId, Generation, OPEN, Span, VirtualOffset};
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
    /// Whether the first copy has ended. A copy can have any kind of tail before and after that.
    pub is_whole: bool,
    /// Whether the log has gone on without some of its records.
    pub(super) tail: Tail,
}

/// The records of a standby that the log has gone on without. The client's offset at which they begin is never negative.
///
/// | transition | tail afterwards |
/// | --- | --- |
/// | a switch or a cut: [`Places::diverging`] | late, or void after a failover in sync |
/// | a replay begins: [`Places::with_void_tail`] | void |
/// | the journal is recovered: [`Places::voided`] | void, if there is one |
/// | it may have acknowledged records: [`Places::owed`] | late, if there is one |
/// | foreign records are found: [`Places::with_foreign_tail`] | late, unless it is void |
/// | a replay is accepted: [`Places::without_tail`] | none |
/// | it is delivered or discarded: [`Places::continued`] | none |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tail {
    /// There are none.
    None,
    /// They are late, and the copy waits for their delivery.
    Late(i64),
    /// They were neither read nor acknowledged with `acks=all`, so they are discarded. Others may have their numbers.
    Void(i64),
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

/// The tag of a foreign tail, which is stored in [`Span::since`] of the open place. A release that does not know it sees late records.
#[derive(Debug, Clone, Copy)]
struct ForeignTag(u32);

impl ForeignTag {
    /// No generation is so high.
    const MARK: Generation = 1 << 62;

    fn encode(self) -> Generation {
        Self::MARK | Generation::from(self.0)
    }

    fn decode(since: Generation) -> Option<Self> {
        u32::try_from(since ^ Self::MARK).ok().map(Self)
    }
}

impl Places {
    /// The state of the copy.
    pub fn stage(&self) -> Stage {
        match self.tail {
            Tail::Late(from) | Tail::Void(from) if self.foreign_tail().is_some() => Stage::Foreign(from),
            Tail::Late(from) => Stage::Late(from),
            Tail::Void(from) => Stage::Void(from),
            Tail::None if self.spans.is_empty() => Stage::Absent,
            Tail::None if self.open().is_none() => Stage::Closed,
            Tail::None if self.is_whole => Stage::Following,
            Tail::None => Stage::FirstCopy,
        }
    }

    /// The number from which on the log has gone on without its records.
    pub fn diverged(&self) -> Option<i64> {
        match self.tail {
            Tail::None => None,
            Tail::Late(from) | Tail::Void(from) => Some(from),
        }
    }

    /// Whether no client is owed those records. A foreign tail may follow them.
    pub fn is_void(&self) -> bool {
        matches!(self.tail, Tail::Void(_))
    }

    /// The log goes on without its records from the number `shared` on. If the log `has_all_acknowledged` ones, no client is owed them.
    /// An older tail that begins no later stays as it is, and late records stay late.
    #[must_use]
    pub(super) fn diverging(self, shared: i64, has_all_acknowledged: bool) -> Self {
        let tail = match self.tail {
            Tail::Late(from) | Tail::Void(from) if from <= shared => self.tail,
            Tail::None | Tail::Void(_) if has_all_acknowledged => Tail::Void(shared),
            Tail::None | Tail::Void(_) | Tail::Late(_) => Tail::Late(shared),
        };
        Self { tail, ..self }
    }

    /// A replay writes behind the copy, from this number on.
    #[must_use]
    pub fn with_void_tail(self, from: i64) -> Self {
        Self { tail: Tail::Void(from), ..self }
    }

    /// No client is owed its tail, if it has one.
    #[must_use]
    pub(super) fn voided(self) -> Self {
        Self { tail: self.diverged().map_or(Tail::None, Tail::Void), ..self }
    }

    /// Its tail, if it has one, may have acknowledged records.
    #[must_use]
    pub(super) fn owed(&self) -> Self {
        Self { tail: self.diverged().map_or(Tail::None, Tail::Late), ..self.clone() }
    }

    /// Its tail has become part of the log.
    #[must_use]
    pub(super) fn without_tail(self) -> Self {
        Self { tail: Tail::None, ..self }
    }

    /// The place of a foreign tail, and its tag.
    pub(super) fn foreign_tail(&self) -> Option<(&Span, u32)> {
        let open = self.open()?;
        ForeignTag::decode(open.since).map(|tag| (open, tag.0))
    }

    /// The copy is right before the number `valid`, and a foreign tail begins at `offset`. The time makes its tag unique.
    #[must_use]
    pub(super) fn with_foreign_tail(&self, valid: i64, offset: i64, now_ms: i64) -> Self {
        let tag = crc32c([now_ms, offset, self.cluster.0.into()].map(i64::to_be_bytes).as_flattened());
        let mut spans = self.within(0..valid.min(self.end(offset)));
        spans.push(Span { since: ForeignTag(tag).encode(), ..Span::open(valid, self.cluster, offset) });
        let tail = if self.is_void() { Tail::Void(valid) } else { Tail::Late(valid) };
        Self { spans, tail, ..*self }
    }

    /// A standby that has nothing yet.
    pub fn none(cluster: ClusterId) -> Self {
        Self { cluster, spans: Vec::new(), is_whole: false, tail: Tail::None }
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

    /// Where its copy of the log ends, and where its tail ends, if the standby's log ends at this offset. Without a tail they are equal.
    pub(super) fn ends(&self, offset: BrokerOffset) -> (VirtualOffset, VirtualOffset) {
        let end = self.end(offset.0);
        (VirtualOffset(self.diverged().map_or(end, |from| from.min(end))), VirtualOffset(end))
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
        Self { spans, tail: Tail::None, ..*self }
    }
}

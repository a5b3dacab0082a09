//! The further places of a log's spans: where standbys have the same records (`docs/decisions/0037-replication.md`).
//!
//! A log with places is *replicated*. All spans of its chain lie on the active cluster, and a switch exchanges them with the places of its target.

use super::{ClusterId, Entry, Log, OPEN, Span, Stamp};
use crate::limits::COPY_FILLED_GAP;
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
}

impl Places {
    /// A standby that has nothing yet.
    pub fn none(cluster: ClusterId) -> Self {
        Self { cluster, spans: Vec::new(), is_whole: false, diverged: None }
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
        Self { spans, diverged: None, ..*self }
    }
}

impl Log {
    /// Whether standbys copy it.
    pub fn is_replicated(&self) -> bool {
        self.all_places().iter().any(|of| !of.cluster.is_foreign())
    }

    /// What a standby has of it.
    pub fn places(&self, cluster: ClusterId) -> Option<&Places> {
        self.all_places().iter().find(|of| of.cluster == cluster)
    }

    /// Its spans without those of other chains.
    pub fn own_spans(&self) -> impl Iterator<Item = &Span> {
        self.spans().iter().filter(|span| !span.cluster.is_foreign())
    }

    /// Whether a standby may have records that are still to be delivered.
    pub fn has_diverged(&self) -> bool {
        self.all_places().iter().any(|of| of.diverged.is_some())
    }

    /// The log with these places of a standby. Its former spans there are dropped, so they must have no records.
    /// `None`: a third cluster has a span.
    pub fn with_places(&self, places: Places) -> Option<Self> {
        let (active, standby) = (self.open().cluster, places.cluster);
        if active == standby
            || self.awaits_end()
            || active.is_foreign()
            || self.own_spans().any(|span| ![active, standby].contains(&span.cluster))
        {
            return None;
        }
        let spans = self
            .spans()
            .iter()
            .filter(|span| span.cluster.is_foreign() || (span.cluster == active && !span.is_empty()));
        let others = self.all_places().iter().filter(|of| of.cluster != standby).cloned();
        Self::of(spans.copied().collect())?.placed(others.chain([places]).collect())
    }

    /// The log without the places of some standbys.
    #[must_use]
    pub fn without_places(&self, drops: impl Fn(&Places) -> bool) -> Self {
        let kept = self.all_places().iter().filter(|of| !drops(of)).cloned().collect();
        self.clone().placed(kept).unwrap_or_else(|| self.clone())
    }

    /// The log after a standby has deleted its topic.
    #[must_use]
    pub fn with_emptied(&self, cluster: ClusterId) -> Self {
        self.places(cluster)
            .and_then(|_| self.with_places(Places::none(cluster)))
            .unwrap_or_else(|| self.clone())
    }

    /// The rest of the span with the first record at this number or later. `start`: where the active cluster's log begins.
    pub fn rest_from(&self, number: i64, start: i64) -> Span {
        let rest = |span: &Span| {
            let real = span.offset(number).max(start);
            (real < span.end).then(|| Span { first: span.number(real), real, ..*span })
        };
        self.spans()
            .iter()
            .filter(|span| span.cluster == self.open().cluster)
            .find_map(rest)
            .unwrap_or(*self.open())
    }

    /// The entry that a standby needs for a group's entry on the active cluster; `None`: it has that, or a newer one. `end`: of the copy.
    pub fn copied_entry(
        &self,
        source: Entry,
        (standby, found): (ClusterId, Option<Entry>),
        end: i64,
    ) -> Option<Entry> {
        let stamp = self.last_stamp(&[(self.open().cluster, source)])?;
        let age = |of: Stamp| (of.moves.unwrap_or(0), of.generation, of.home);
        let known = found.and_then(|found| self.last_stamp(&[(standby, found)]));
        let is_newer = known.is_some_and(|known| age(known) > age(stamp));
        let places = self.places(standby).filter(|of| !of.spans.is_empty())?;
        let offset = places.offset(stamp.at.number.min(places.diverged.unwrap_or(OPEN))).min(end);
        Some(Entry { offset, stamp: Some(Stamp { home: false, ..stamp }) })
            .filter(|entry| !is_newer && found != Some(*entry))
    }

    /// The offset for a group's entry on a standby. Only closed places are known to have their records.
    pub(super) fn copied_offset(&self, cluster: ClusterId, number: i64) -> Option<i64> {
        let places = self.places(cluster)?;
        Some(places.offset(number).min(places.open().map_or(OPEN, |open| open.real)))
    }
}

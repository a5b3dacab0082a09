//! What a copy of its records does to the log of a partition: see `docs/decisions/0029-copied-topics.md`.

use super::{ClusterId, Generation, Log, Span};

/// [`Span::since`] of a retired span whose numbers are a gap that compaction has left. No records were deleted there.
const GAP: Generation = 1;

impl Log {
    /// The log whose open span begins behind a copy, at offset `real`. It leaves out a number for each record that the copy has twice.
    pub fn behind_copy(&self, real: i64, repeated: i64) -> Option<Self> {
        let mut spans = self.spans().to_vec();
        let open = spans.pop()?;
        spans.push(Span { first: open.first.saturating_add(repeated), real, ..open });
        Self::of(spans)
    }

    /// The log in which the copy before the open span replaces all other spans. Behind each of its records it has no more offsets than the log
    /// had numbers before the open span. So no record gets a lower number, and no reader skips one.
    #[must_use]
    pub fn on_copy(&self) -> Self {
        let open = *self.open();
        let copied = open.first.min(open.real);
        let whole = Span { first: open.first - copied, real: open.real - copied, ..open };
        let gap = Span { end: whole.first, since: GAP, ..Span::open(0, ClusterId::RETIRED, 0) };
        let spans = if whole.first > 0 { vec![gap, whole] } else { vec![whole] };
        Self::of(spans).unwrap_or_else(|| self.clone())
    }

    /// Where the log starts, if its first record has this number. A gap before a copy belongs to the log, because sarama resets a position
    /// that lies before the start.
    pub(super) fn start_before(&self, number: i64) -> i64 {
        let is_gap = |span: &Span| (span.cluster, span.since) == (ClusterId::RETIRED, GAP);
        match self.spans() {
            [gap, next, ..] if is_gap(gap) && next.first == number => gap.first,
            _ => number,
        }
    }
}

//! Closed spans of a migrated topic whose records are all deleted: see `docs/decisions/0027-migration.md`.
//!
//! A dropped span keeps its cluster and its offsets, because commits, stray records and a return refer to them. Only readers do not see it.

use super::{ClusterId, Generation, Log, OPEN, Span};

/// [`Span::since`] of a dropped span. Only the logs of migrated topics have it, and their spans have no generations.
const DROPPED: Generation = 2;

impl Span {
    /// Whether this span of a migrated topic was dropped.
    pub fn is_dropped(&self) -> bool {
        self.since == DROPPED
    }

    /// Whether readers of a migrated topic are sent to it.
    pub fn is_read(&self) -> bool {
        !self.is_dropped() && self.cluster != ClusterId::RETIRED
    }

    /// Whether it can be dropped if its cluster's log begins at `start`.
    pub fn is_emptied(&self, start: i64) -> bool {
        self.is_read() && self.end != OPEN && self.end <= start
    }
}

impl Log {
    /// The log in which the spans of a cluster that end by `start` are dropped.
    ///
    /// Before the first span that is read, only the last one of each cluster stays. All stay behind it: a commit without a stamp would
    /// otherwise fall back to records that its group has read.
    #[must_use]
    pub fn with_dropped(&self, cluster: ClusterId, start: i64) -> Self {
        let mark = |span: &Span| match span.cluster == cluster && span.is_emptied(start) {
            true => Span { since: DROPPED, ..*span },
            false => *span,
        };
        let spans: Vec<Span> = self.spans().iter().map(mark).collect();
        let (gone, rest) = spans.split_at(spans.iter().take_while(|span| !span.is_read()).count());
        let is_last = |at: &usize| gone[at + 1..].iter().all(|later| later.cluster != gone[*at].cluster);
        let kept = (0..gone.len()).filter(is_last).map(|at| gone[at]).chain(rest.iter().copied());
        Self::of(kept.collect()).unwrap_or_else(|| self.clone())
    }

    /// The log for readers, in which dropped spans are on no cluster.
    #[must_use]
    pub fn readable(&self) -> Self {
        let hide = |span: &Span| match span.is_dropped() {
            true => Span { cluster: ClusterId::RETIRED, ..*span },
            false => *span,
        };
        Self::of(self.spans().iter().map(hide).collect()).unwrap_or_else(|| self.clone())
    }
}

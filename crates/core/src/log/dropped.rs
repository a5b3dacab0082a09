//! Closed spans of a migrated topic whose records are all deleted: see `docs/decisions/0027-migration.md`.

use super::{ClusterId, Generation, Log, OPEN, Span};

/// In stored placements, this `since` marks a dropped span. No switch has such a low generation.
pub(super) const DROPPED: Generation = 2;

impl Span {
    /// Whether readers need its cluster. An empty span of their own chain may stand for late records.
    pub fn is_read(&self) -> bool {
        let is_void = self.cluster == ClusterId::RETIRED || (self.cluster.is_foreign() && self.is_empty());
        !self.is_dropped && !is_void
    }

    /// Whether it has offsets that readers are sent to.
    pub fn has_records(&self) -> bool {
        self.is_read() && !self.is_empty()
    }

    /// Whether it can be dropped if its cluster's log begins at `start`.
    pub fn is_emptied(&self, start: i64) -> bool {
        self.has_records() && self.end != OPEN && self.end <= start
    }
}

impl Log {
    /// The log in which the spans of a cluster that end by `start` are dropped.
    ///
    /// Before the first span with records, only the last one of each cluster stays. All stay behind it: a commit without a stamp would
    /// otherwise fall back to records that its group has read.
    #[must_use]
    pub fn with_dropped(&self, cluster: ClusterId, start: i64) -> Self {
        let is_emptied = |span: &Span| span.cluster == cluster && span.is_emptied(start);
        let marked = self.mapped(|span| Span { is_dropped: span.is_dropped || is_emptied(span), ..*span });
        let spans = marked.spans();
        let (gone, rest) = spans.split_at(spans.iter().take_while(|span| !span.has_records()).count());
        let last = |span: &Span| {
            let mut same = gone.iter().filter(|other| other.cluster == span.cluster);
            let since = same.clone().map(|other| other.since).max()?;
            // The last span with offsets is the end of the log while the open one has none.
            let is_needed =
                same.next_back() == Some(span) || gone.iter().rfind(|of| !of.is_empty()) == Some(span);
            is_needed.then_some(Span { since, ..*span })
        };
        Self::of(gone.iter().filter_map(last).chain(rest.iter().copied()).collect())
            .unwrap_or(marked)
            .with_places_of(self)
    }

    /// The offset before which a cluster is known to have no record.
    pub fn dropped_before(&self, cluster: ClusterId) -> i64 {
        self.spans()
            .iter()
            .rfind(|span| span.cluster == cluster && span.is_dropped)
            .map_or(0, |span| span.end)
    }

    /// Reads the marks of stored placements.
    pub(super) fn with_marks_read(&self) -> Self {
        self.mapped(
            |span| if span.since == DROPPED { Span { since: 0, is_dropped: true, ..*span } } else { *span },
        )
    }
}

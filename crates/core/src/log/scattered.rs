//! A *scattered* log has spans on a standby, from a switch that found no whole copy.
//!
//! Each standby gets all its records in order, also those that it has already. So the next switch to a whole copy puts the log on one cluster.
//! Until then readers wait for a standby with their next record.

use super::{ClusterId, Log, Places, Span};
use std::ops::Range;

impl Log {
    /// Whether a standby has a span.
    pub fn is_scattered(&self) -> bool {
        self.own_spans().any(|span| span.cluster != self.open().cluster)
    }

    /// The spans behind the last one of a standby.
    pub fn active_spans(&self) -> impl Iterator<Item = &Span> {
        let last = self.own_spans().filter(|span| span.cluster != self.open().cluster).last();
        self.own_spans().filter(move |span| last.is_none_or(|last| span.first > last.first))
    }

    /// The log without what a standby does not have: `offsets` are all that it has.
    #[must_use]
    pub fn trimmed(&self, standby: ClusterId, offsets: &Range<i64>) -> Self {
        if standby == self.open().cluster || self.end_on(standby).is_none() {
            return self.clone();
        }
        let trimmed = |span: &Span| match span.cluster == standby {
            true => Some(Span { end: span.end.min(offsets.end), ..*span })
                .filter(|span| span.end > span.real.max(offsets.start)),
            false => Some(*span),
        };
        let log = Self::of(self.spans().iter().filter_map(trimmed).collect()).map(Self::without_mark);
        log.and_then(|log| log.placed(self.all_places().to_vec())).unwrap_or_else(|| self.clone())
    }

    /// The spans of a standby with which the log begins. They need no copy.
    pub fn leading(&self, standby: ClusterId) -> Places {
        let spans =
            self.own_spans().filter(|span| !span.is_empty()).take_while(|span| span.cluster == standby);
        Places { spans: spans.copied().collect(), ..Places::none(standby) }
    }

    /// The spans of a standby behind one of another cluster. In a table, the copies of older values would replace their records.
    pub fn enclosed(&self, standby: ClusterId) -> impl Iterator<Item = &Span> {
        let spans = self.own_spans().filter(|span| !span.is_empty());
        spans.skip_while(move |span| span.cluster == standby).filter(move |span| span.cluster == standby)
    }
}

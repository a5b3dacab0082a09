//! What a migration does to the log of a partition.

use super::{ClusterId, Log, OPEN, Span};

impl Log {
    /// The log whose open span ends at `end`, and that continues on a cluster at offset `real`. `None`: `end` lies before that span.
    pub fn migrated(&self, end: i64, cluster: ClusterId, real: i64) -> Option<Self> {
        let mut spans = self.spans().to_vec();
        let open = spans.pop()?;
        if end < open.real {
            return None;
        }
        // No number is left out, so a position at the old end never lies before the start of the log. A span without records is replaced.
        let first = open.number(end);
        spans.extend((end != open.real).then_some(Span { end, ..open }));
        spans.push(Span { first, cluster, real, end: OPEN, since: 0 });
        Self::of(spans)
    }

    /// The log without spans on other clusters than that of the open one. The last of them stays as [`ClusterId::RETIRED`], because it is the
    /// end of the log while the open span has no record.
    #[must_use]
    pub fn retired(&self) -> Self {
        let is_former = |span: &&Span| span.cluster != self.open().cluster;
        let last = self.spans().iter().rfind(is_former);
        let kept = self.spans().iter().filter_map(|span| match is_former(&span) {
            true => (Some(span) == last).then_some(Span { cluster: ClusterId::RETIRED, ..*span }),
            false => Some(*span),
        });
        Self::of(kept.collect()).unwrap_or_else(|| self.clone())
    }

    /// The first offset of a cluster that a reader at this number has not read; `None`: the cluster has no span.
    pub fn unread_on(&self, cluster: ClusterId, number: i64) -> Option<i64> {
        self.ahead(self.place(number), cluster)
    }

    /// The lowest number of a reader that has read a cluster up to this offset.
    pub fn read_at_least(&self, cluster: ClusterId, offset: i64) -> i64 {
        let entered = self.spans().iter().rfind(|span| span.cluster == cluster && span.real < offset);
        entered.map_or(0, |span| span.number(offset))
    }
}

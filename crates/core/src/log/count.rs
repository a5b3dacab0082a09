//! Distances in records. The numbers between two spans have none, and a failover leaves millions of them.

use super::{ClusterId, Log, OPEN, Span};
use std::ops::Range;

impl Log {
    /// How many of these numbers stand for an offset of a cluster. `start` is where a cluster's log of this partition begins.
    pub fn records(&self, numbers: Range<i64>, start: impl Fn(ClusterId) -> i64) -> i64 {
        let shared = |span: Range<i64>| (span.end.min(numbers.end) - span.start.max(numbers.start)).max(0);
        self.numbers(start).map(shared).sum()
    }

    /// The number that lies so many [`records`](Self::records) after another one, or before it. It can be outside of the log.
    pub fn shifted(&self, number: i64, by: i64, start: impl Fn(ClusterId) -> i64) -> i64 {
        let mut left = self.records(0..number, &start).saturating_add(by);
        for span in self.numbers(&start).filter(|span| by != 0 && !span.is_empty()) {
            if left <= span.end - span.start {
                return span.start.saturating_add(left);
            }
            left -= span.end - span.start;
        }
        number.saturating_add(by)
    }

    fn numbers(&self, start: impl Fn(ClusterId) -> i64) -> impl Iterator<Item = Range<i64>> {
        let first =
            move |span: &Span| if span.end == OPEN { span.first } else { span.number(start(span.cluster)) };
        self.spans().iter().map(move |span| first(span)..span.number(span.end))
    }
}

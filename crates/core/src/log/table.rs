//! The logs of compacted topics, or *tables*. The last record of a key counts, so no record may move behind newer ones.
//!
//! What a cluster brings late gets the free numbers behind its own span. Readers that have gone on do not get it.

use super::{ChainSwitch, ClusterId, Clusters, Log, Logs, OPEN, Span, switch::ROOM};
use crate::cluster::LogOffsets;

/// No failover with a known end leaves a gap like this: it leaves two rooms at most, and each dropped span of an idle table adds one.
const GAP_OF_DOUBT: i64 = 20 * ROOM;
/// Each span takes one number more than it has records. So a few dropped spans without records leave a gap below this.
const GAP_OF_EMPTY_SPANS: i64 = 10;

impl ChainSwitch {
    /// Whether producers return to a cluster that has a span of a table. Its records behind the last poll would then follow newer ones.
    pub fn returns_tables(&self, logs: &Logs) -> bool {
        let mut tables = self.tables.iter().filter_map(|topic| logs.of(topic)).flatten();
        self.to != self.from && tables.any(|log| log.end_on(self.to).is_some())
    }

    /// Replaces the polled ends of the tables on `to` by those that were read for this switch.
    pub fn take_table_ends(&mut self, ends: &LogOffsets) {
        let Some(holding) = self.live.get_mut(&self.to) else { return };
        for topic in &self.tables {
            ends.of(topic).for_each(|(partition, end)| holding.ends.set(topic, partition, end));
        }
    }
}

impl Log {
    /// The log in which the last span of a standby ends at `end`, as far as the free numbers behind it allow.
    #[must_use]
    pub fn resized(&self, cluster: ClusterId, end: i64) -> Self {
        let mut spans = self.spans().to_vec();
        let last = spans.iter().rposition(|span| span.cluster == cluster);
        if let Some([span, next, ..]) = last.map(|last| &mut spans[last..]) {
            span.end = end.clamp(span.real, span.real.saturating_add(next.first - span.first));
        }
        Self::of(spans).unwrap_or_else(|| self.clone())
    }

    /// The log with free numbers before an open span that nobody has seen yet.
    pub(super) fn with_room_before_open(&self) -> Self {
        let mut spans = self.spans().to_vec();
        if let Some(open) = spans.last_mut() {
            open.first = open.first.saturating_add(ROOM);
        }
        Self::of(spans).unwrap_or_else(|| self.clone())
    }

    /// The spans that were closed before anything was known of their end. They are empty, but may stand for any number of records.
    pub fn unmeasured(&self) -> impl Iterator<Item = &Span> {
        let pairs = self.spans().iter().zip(&self.spans()[1..]);
        pairs
            .filter(|(span, next)| span.is_empty() && next.first - span.first > GAP_OF_DOUBT)
            .map(|(span, _)| span)
    }

    /// Where a reader starts for which the live clusters have found this number by time. If it follows lost records directly, any of them
    /// may be new enough too.
    pub fn including_lost(&self, number: i64, clusters: &Clusters) -> i64 {
        let Some(found) = self.spans().iter().position(|span| span.first == number) else { return number };
        let before = self.spans()[..found].iter().rev().filter(|span| !span.is_empty());
        before.take_while(|span| !clusters.is_live(span.cluster)).last().map_or(number, |span| span.first)
    }

    /// Whether late records stand behind those of another cluster. [`Log::late`] follows them with a span of a newer [`Span::since`].
    /// If that span was dropped, it has left a small gap, and the cluster's next span has its generation.
    pub fn is_reordered(&self) -> bool {
        let spans = self.spans();
        spans.iter().enumerate().filter(|(_, span)| span.end != OPEN && !span.is_empty()).any(|(at, span)| {
            let (next, is_own) = (&spans[at + 1], |other: &Span| other.cluster == span.cluster);
            let least = if is_own(next) { 1 } else { 2 };
            (least..GAP_OF_EMPTY_SPANS).contains(&(next.first - span.number(span.end)))
                && spans[at + 1..]
                    .iter()
                    .find(|later| is_own(later))
                    .is_some_and(|own| own.since > span.since)
                && spans[..at].last().is_some_and(|before| !is_own(before) && !before.is_empty())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_room_of_a_few_switches_is_no_sign_of_an_unknown_end() {
        let unmeasured = |text: &str| text.parse::<Log>().expect("a log").unmeasured().count();
        assert_eq!(["0:0:0:0;3000003:1:0:", "0:0:0:0;900000000:1:0:"].map(unmeasured), [0, 1]);
    }
}

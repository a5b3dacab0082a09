//! The logs of compacted topics, or *tables*. The last record of a key counts, so no record may move behind newer ones.
//!
//! What a cluster brings late gets the free numbers behind its own span. Readers that have gone on do not get it.

use super::{
    ChainSwitch, ClusterId, Clusters, Log, Logs, OPEN, Span, Switch,
    switch::{GapMark, ROOM, without_empty},
};
use crate::{cluster::LogOffsets, limits::TABLE_ROOM};
use std::ops::Range;

/// What each planned switch adds to the gap behind the last record. A failover continues at a multiple of [`ROOM`] instead.
const PLANNED_GAP: i64 = TABLE_ROOM + 1;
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
        self.table_ends = Some(ends.clone());
        let Some(holding) = self.live.get_mut(&self.to) else { return };
        for topic in &self.tables {
            ends.of(topic).for_each(|(partition, end)| holding.ends.set(topic, partition, end));
        }
    }

    /// Whether producers return to a partition of a table that has not reported its end, for example because it has no leader.
    pub(super) fn lacks_table_end(&self, log: &Log, topic: &str, partition: i32) -> bool {
        self.table_ends.as_ref().is_some_and(|ends| ends.get(topic, partition).is_none())
            && self.tables.contains(topic)
            && log.end_on(self.to).is_some()
            && self.in_doubt.is_empty()
            && self.live.values().all(|holding| !holding.deleted.contains(topic))
    }
}

impl Logs {
    /// Extends the unmeasured spans of a lost cluster to where its slowest readers stood. Returns whether there were any.
    pub fn measure(&mut self, cluster: ClusterId, passed: &LogOffsets) -> bool {
        let mut changed = false;
        for (topic, partition, offset) in passed.known() {
            let is_longer = |(span, _): (&Span, bool)| span.cluster == cluster && span.end < offset;
            if self.get(topic, partition).is_some_and(|log| log.unmeasured().any(is_longer)) {
                let logs = (0..).zip(self.of(topic).unwrap_or_default());
                let logs =
                    logs.map(
                        |(index, log)| {
                            if index == partition { log.resized(cluster, offset) } else { log.clone() }
                        },
                    );
                self.set(topic.clone(), logs.collect());
                changed = true;
            }
        }
        changed
    }
}

impl Log {
    /// Whether the open span may begin with late records of an earlier one. Nobody uses such a log until a switch has read its end.
    ///
    /// The mark is an empty span of the same cluster before the open one. [`Log::switched`] leaves no such span.
    pub fn awaits_end(&self) -> bool {
        matches!(self.spans(), [.., mark, open] if mark.is_empty() && mark.cluster == open.cluster)
    }

    /// A switch from or to a log that [awaits its end](Self::awaits_end). `real`: where the new span begins; `None`: that is not known.
    pub(super) fn continued(&self, switch: &Switch, real: Option<i64>) -> Self {
        let mut spans = self.spans().to_vec();
        if self.awaits_end() {
            spans.truncate(spans.len() - 2);
        } else if let Some(open) = spans.last_mut() {
            open.end = switch.end.0.max(open.real);
        }
        let known = spans.iter().rfind(|span| span.cluster == switch.to).map_or(0, |span| span.end);
        let open = Span::open(switch.first.0, switch.to, real.unwrap_or(known));
        if real.is_some() {
            spans.push(open);
            spans = without_empty(spans);
        } else {
            spans.extend([Span { end: known, ..open }, Span { first: open.first.saturating_add(1), ..open }]);
        }
        Self::of(spans).unwrap_or_else(|| self.clone())
    }

    /// A log that has [awaited](Self::awaits_end) this end. The records before it belong to the cluster's earlier span.
    pub(super) fn with_end(&self, end: i64) -> Self {
        let (open, mut spans) = (*self.open(), self.spans().to_vec());
        spans.truncate(spans.len() - 2);
        // Without a cluster, the open span is not taken for the earlier one.
        spans.push(Span { first: open.number(end), cluster: ClusterId::RETIRED, ..open });
        let Some(log) = Self::of(spans) else { return self.clone() };
        let log = log.resized(open.cluster, end);
        let log = log.repeated(open.cluster, OPEN..end, log.open().first);
        let own = |span: &Span| match span.cluster {
            _ if span.end == OPEN => Span { cluster: open.cluster, real: end, ..*span },
            on if on == open.cluster => Span { real: span.real.min(end), end: span.end.min(end), ..*span },
            _ => *span,
        };
        Self::of(without_empty(log.spans().iter().map(own).collect())).unwrap_or_else(|| self.clone())
    }

    /// The log in which these offsets of a standby, and all spans behind them, have new numbers from `first` on. Its order stays, and
    /// readers that had gone on read all that again. The offsets begin no later than at the end of the standby's last span.
    pub(super) fn repeated(&self, cluster: ClusterId, offsets: Range<i64>, mut first: i64) -> Self {
        let mut spans = self.spans().to_vec();
        let Some(last) = spans.iter().rposition(|span| span.cluster == cluster) else { return self.clone() };
        let at =
            spans.iter().position(|span| span.cluster == cluster && offsets.start < span.end).unwrap_or(last);
        let from = offsets.start.clamp(spans[at].real, spans[at].end);
        if from >= offsets.end {
            return self.clone();
        }
        spans[last].is_dropped = false;
        spans[last].end = offsets.end.max(spans[last].real);
        spans.insert(at + 1, Span { real: from, ..spans[at] });
        spans[at].end = from;
        for span in &mut spans[at + 1..] {
            span.first = first;
            first = span.number(span.end).saturating_add(PLANNED_GAP);
        }
        Self::of(spans).unwrap_or_else(|| self.clone())
    }

    /// The log in which the last span of a standby ends at `end`, as far as the free numbers behind it allow.
    #[must_use]
    pub fn resized(&self, cluster: ClusterId, end: i64) -> Self {
        let mut spans = self.spans().to_vec();
        let last = spans.iter().rposition(|span| span.cluster == cluster);
        if let Some([span, next, ..]) = last.map(|last| &mut spans[last..]) {
            span.is_dropped &= end <= span.end;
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

    /// The empty spans that may stand for records, because no planned switch has read their end. Each comes with whether a poll had found it
    /// empty shortly before. Otherwise it may hold any number of records.
    pub fn unmeasured(&self) -> impl Iterator<Item = (&Span, bool)> {
        self.spans().iter().zip(&self.spans()[1..]).filter_map(|(span, next)| {
            let gap = next.first - span.first;
            let is_exact = gap < ROOM || gap % PLANNED_GAP == 0;
            (span.is_empty() && !is_exact).then_some((span, gap <= GAP_OF_DOUBT))
        })
    }

    /// Whether this span has an unknown length, and nobody gets past it without a stored note.
    pub fn is_watched(&self, span: &Span) -> bool {
        let next = self.spans().iter().find(|next| next.first > span.first);
        self.unmeasured().any(|(of, was_polled)| of == span && !was_polled)
            && next.is_some_and(|next| GapMark::Watched.is_before(next))
    }

    /// Like [`Log::including_lost`], for a [watched](Self::is_watched) span.
    pub fn including_watched(&self, number: i64) -> i64 {
        let before = self.spans().windows(2).find(|two| two[1].first == number && self.is_watched(&two[0]));
        before.map_or(number, |two| two[0].first)
    }

    /// The [unmeasured](Self::unmeasured) spans whose rest a reader skips with these numbers, each with the first offset of that rest.
    pub fn unseen(&self, skipped: Range<i64>) -> impl Iterator<Item = (&Span, i64)> {
        let firsts = self.spans()[self.place(skipped.start).span].first..skipped.end;
        let spans = self.unmeasured().filter(move |(span, _)| firsts.contains(&span.first));
        spans.map(move |(span, _)| (span, Span { end: OPEN, ..*span }.offset(skipped.start)))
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

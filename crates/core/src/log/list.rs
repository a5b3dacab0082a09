//! ListOffsets, OffsetForLeaderEpoch, DeleteRecords and Produce: ends, beginnings and times of the whole log, and single records.

use super::{ClusterId, Log, Span, span::OPEN, switch::follows_failover};
use smallvec::SmallVec;

impl Log {
    /// The number of the next record. `end` is the end of the open span on its cluster. While that span has no record, this is the end of
    /// the last one that has: whoever has read everything is shown no lag. A bridged log ends behind its gap.
    pub fn latest(&self, end: i64) -> i64 {
        let open = self.open();
        // No number before the open span is known to be behind all records of a span of unknown length.
        if end > open.real
            || self.is_bridged()
            || matches!(self.spans(), [.., last, _] if last.is_empty() && self.is_watched(last))
        {
            return open.number(end);
        }
        self.last_filled().map_or(0, |span| span.number(span.end))
    }

    fn last_filled(&self) -> Option<&Span> {
        self.spans().iter().rfind(|span| span.end != OPEN && !span.is_empty())
    }

    /// Whether readers get a marker that takes them over the gap before the open span. Clients may have seen numbers in that gap,
    /// which the copy lacks, and for them the end must not go back. A migration leaves only one number free, which nobody has seen.
    pub(super) fn is_bridged(&self) -> bool {
        self.is_replicated()
            && self.last_filled().is_none_or(|last| self.open().first - last.number(last.end) > 1)
    }

    /// The start that clients see, if the first record has this number. The gap of a failover belongs to the log, as long as no record behind
    /// it is deleted. An engine that has stored the former end would report a loss otherwise. `start`: as for [`Self::earliest`].
    pub fn shown_start(&self, first: i64, start: impl Fn(ClusterId) -> i64) -> i64 {
        let at = self.spans().iter().position(|span| span.first == first);
        let Some(at) = at.filter(|_| self.is_replicated()) else { return first };
        match at.checked_sub(1).map(|before| self.spans()[before].number(self.spans()[before].end)) {
            // A migration leaves one number free.
            Some(end) if first - end > 1 => end,
            // The offsets that its cluster has deleted are all that is left of the former numbers. It can have hidden records behind them.
            None if follows_failover(first) => {
                self.spans()[at].real.min(start(self.spans()[at].cluster)).min(first)
            }
            _ => first,
        }
    }

    /// The number of the first record. `start` is where a cluster's log of this partition begins, as last known, also of one that is down.
    pub fn earliest(&self, start: impl Fn(ClusterId) -> i64) -> i64 {
        let first = self
            .spans()
            .iter()
            .find(|span| span.end == OPEN || start(span.cluster).max(span.real) < span.end);
        first.map_or(0, |span| self.start_before(span.number(start(span.cluster))))
    }

    /// The first number with a record at or after a time. `found` is what a cluster answers for its whole log. Late records are older than
    /// what stands before them, so there may be older records behind this number, but no newer one before it.
    pub fn at_time(&self, found: impl Fn(ClusterId) -> Option<i64>) -> Option<i64> {
        let of =
            |span: &super::Span| Some(span.number(found(span.cluster).filter(|offset| *offset < span.end)?));
        self.spans().iter().find_map(of)
    }

    /// The end of a leader epoch that a client asks for (OffsetForLeaderEpoch). `base` is the epoch base of the open span; `None`: its
    /// leader knows, and is asked. What was read before that span is never truncated, so no older epoch ends below any position.
    pub fn end_of_epoch(&self, epoch: i32, base: i32) -> Option<i64> {
        (epoch < base).then_some(i64::MAX)
    }

    /// The number of a record that a producer has just written.
    pub fn written(&self, cluster: ClusterId, offset: i64) -> i64 {
        let span = self.spans().iter().rfind(|span| span.cluster == cluster && span.real <= offset);
        span.unwrap_or(self.open()).number(offset)
    }

    /// Up to which offset records are deleted on which clusters, so that the log begins at a number; `None`: at its end, which is −1 on the
    /// cluster that producers write to. If there is nothing to delete, one cluster is asked to delete nothing: its answer says where the log begins.
    pub fn deletions(&self, number: Option<i64>) -> SmallVec<[(ClusterId, i64); 2]> {
        let place = self.place(number.unwrap_or(i64::MAX));
        let mut found: SmallVec<[(ClusterId, i64); 2]> = SmallVec::new();
        for span in self.spans()[..=place.span].iter().filter(|span| span.is_read()) {
            if number.is_some_and(|number| number <= span.first)
                || found.iter().any(|(c, _)| *c == span.cluster)
            {
                continue;
            }
            let all = number.is_none() && span.cluster == self.open().cluster;
            let before = if all { -1 } else { self.ahead(place, span.cluster).unwrap_or(0) };
            found.push((span.cluster, before));
        }
        if found.is_empty() {
            let first = self.spans()[place.span..].iter().find(|span| span.is_read());
            found.push((first.unwrap_or(self.open()).cluster, 0));
        }
        found
    }

    /// The number of the first record that a cluster has left, whose log begins at `start`; `None`: none of this log.
    pub fn first_on(&self, cluster: ClusterId, start: i64) -> Option<i64> {
        let left =
            self.spans().iter().find(|span| span.cluster == cluster && start.max(span.real) < span.end);
        left.map(|span| span.number(start))
    }

    /// The same, unless records of another chain directly precede that one. They may be left too, and a shared standby has both in one log.
    pub fn first_left(&self, cluster: ClusterId, start: i64) -> Option<i64> {
        let (deleted, first) = (self.read_at_least(cluster, start), self.first_on(cluster, start)?);
        let mut foreign = self.spans().iter().filter(|span| span.cluster.is_foreign() && span.has_records());
        Some(foreign.find(|span| (deleted..first).contains(&span.first)).map_or(first, |span| span.first))
    }
}

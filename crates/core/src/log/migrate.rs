//! What a migration does to the log of a partition.

use super::{ClusterId, Log, OPEN, Places, Span};

impl Places {
    /// The whole copy of spans that end at this number.
    #[must_use]
    pub fn closed(&self, end: i64) -> Self {
        Self { spans: self.within(0..end), is_whole: true, ..*self }
    }
}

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
        spans.push(Span::open(first, cluster, real));
        let closed = self.all_places().iter().filter(|of| of.is_whole).map(|of| of.closed(first));
        Self::of(spans)?.without_mark().placed(closed.filter(|of| !of.spans.is_empty()).collect())
    }

    /// Drops an empty span that has come to stand before the open one of its cluster. The log would seem to [await its end](Self::awaits_end).
    #[must_use]
    pub(super) fn without_mark(self) -> Self {
        let [before @ .., mark, open] = self.spans() else { return self };
        let spans = self
            .awaits_end()
            .then(|| [before, &[Span { since: mark.since.max(open.since), ..*open }]].concat());
        spans.and_then(Self::of).map_or(self, Self::without_mark)
    }

    /// Closes an open span that a switch has begun and that ends at `end` without a record, so that a migration does not replace it. It shows that
    /// its cluster has been active, and may have commits.
    #[must_use]
    pub(super) fn with_empty_span_kept(&self, end: i64) -> Self {
        let [.., before, open] = self.spans() else { return self.clone() };
        if end != open.real || self.is_replicated() || before.number(before.end) == open.first {
            return self.clone();
        }
        let last = [Span { end, ..*open }, Span::open(open.first.saturating_add(1), open.cluster, end)];
        Self::of([&self.spans()[..self.spans().len() - 1], &last].concat()).unwrap_or_else(|| self.clone())
    }

    /// The log without the spans of former clusters. The last one with offsets stays as [`ClusterId::RETIRED`], because it is the end of the log
    /// while the open span has no record.
    #[must_use]
    pub fn retired(&self, is_former: impl Fn(ClusterId) -> bool) -> Self {
        let last = self.spans().iter().rfind(|span| is_former(span.cluster) && !span.is_empty());
        let keeps_start = self.spans().get(1).is_some_and(|second| !is_former(second.cluster));
        let kept = self.spans().iter().filter_map(|span| match is_former(span.cluster) {
            true => (Some(span) == last || (span.is_gap() && keeps_start))
                .then_some(Span { cluster: ClusterId::RETIRED, ..*span }),
            false => Some(*span),
        });
        let log = Self::of(kept.collect()).unwrap_or_else(|| self.clone());
        let log = if self.awaits_end() { log } else { log.without_mark() };
        log.with_places_of(&self.without_places(|of| is_former(of.cluster)))
    }

    /// The log in which a standby of a former chain and the cluster that has served that chain's spans have changed roles.
    pub(super) fn served_from(
        &self,
        standby: ClusterId,
        is_of_chain: impl Fn(ClusterId) -> bool,
    ) -> Option<Self> {
        let (before, mut spans): (Vec<Span>, Vec<Span>) =
            self.spans().iter().partition(|span| is_of_chain(span.cluster));
        spans.extend(self.places(standby)?.within(before.first()?.first..OPEN));
        spans.sort_by_key(|span| span.first);
        let cluster = before.first()?.cluster;
        let left = Places { spans: before, is_whole: true, ..Places::none(cluster) };
        let others = self.all_places().iter().filter(|of| of.cluster != standby).cloned();
        Self::of(spans)?.placed(
            others
                .chain(Some(left).filter(|left| left.spans.iter().all(|span| span.cluster == left.cluster)))
                .collect(),
        )
    }

    /// For a topic that has left the chain: whether `holder`, whose log begins at `start`, has records of it and `other` has no copy.
    pub fn lacks_former_copy(&self, [holder, other]: [ClusterId; 2], start: i64) -> bool {
        self.places(other).is_none()
            && self.own_spans().any(|span| span.cluster == holder && span.end > span.real.max(start))
    }

    /// The log in which a `replica` replaces the spans of this chain. Those of other chains stay before it.
    #[must_use]
    pub(super) fn before_replica(&self, replica: Self) -> Self {
        let foreign = self
            .spans()
            .iter()
            .filter(|span| span.cluster.is_foreign() && span.cluster != ClusterId::RETIRED);
        Self::of(foreign.chain(replica.spans()).copied().collect()).unwrap_or(replica)
    }

    /// The number behind the records of the spans that begin before this one; 0: they have none.
    pub fn end_before(&self, number: i64) -> i64 {
        self.spans()
            .iter()
            .rfind(|span| span.first < number && span.has_records())
            .map_or(0, |span| span.number(span.end))
    }

    /// Whether a position is one of a cluster that a replica has replaced.
    pub fn is_before_replica(&self, number: i64) -> bool {
        let has = |span: &Span| (span.first..=span.number(span.end)).contains(&number);
        self.own_spans().next().is_some_and(|own| (1..own.first).contains(&number))
            && !self.spans().iter().any(has)
    }

    /// Whether the span with this number can have a siding. No entry can keep what is read on a foreign cluster. And where a migration has left no
    /// number free between two spans of this chain, the siding would lead on into the second one.
    pub fn allows_siding(&self, number: i64) -> bool {
        let at = self.place(number).span;
        let (span, next) = (&self.spans()[at], self.spans().get(at + 1));
        !span.cluster.is_foreign()
            && next.is_none_or(|next| {
                next.cluster.is_foreign()
                    || next.cluster == span.cluster
                    || span.number(span.end) < next.first
            })
    }

    /// Whether a number lies on a cluster of another chain.
    pub fn is_foreign_at(&self, number: i64) -> bool {
        self.spans()[self.place(number).span].cluster.is_foreign()
    }

    /// The clusters of the chain that a topic needs after it has left: those with records, and the first one, which alone has the oldest commits.
    pub fn holders(&self) -> impl Iterator<Item = ClusterId> {
        let filled = self.spans().iter().filter(|span| span.end != OPEN && !span.is_empty());
        let all = self.spans().first().into_iter().chain(filled).map(|span| span.cluster);
        all.filter(|cluster| !cluster.is_foreign())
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

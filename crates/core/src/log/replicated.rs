//! A log with [`Places`]: how they are added and dropped, and where records and commits are copied to.

use super::{ClusterId, Entry, Log, OPEN, Places, Span, Stamp};

impl Log {
    /// Whether standbys copy it.
    pub fn is_replicated(&self) -> bool {
        self.all_places().iter().any(|of| !of.cluster.is_foreign())
    }

    /// What a standby has of it.
    pub fn places(&self, cluster: ClusterId) -> Option<&Places> {
        self.all_places().iter().find(|of| of.cluster == cluster)
    }

    /// Its spans without those of other chains.
    pub fn own_spans(&self) -> impl Iterator<Item = &Span> {
        self.spans().iter().filter(|span| !span.cluster.is_foreign())
    }

    /// Whether a standby may have records that are still to be delivered.
    pub fn has_diverged(&self) -> bool {
        self.all_places().iter().any(|of| of.diverged().is_some())
    }

    /// Whether the rest of a span has late records of the active cluster, which took over from this standby before it had delivered them.
    /// In a table they keep their numbers, and so lie behind the running readers.
    pub fn is_passed_over(&self, places: &Places, rest: &Span) -> bool {
        (!places.is_void() && rest.cluster == self.open().cluster && rest.end != OPEN)
            && places.open().is_some_and(|open| rest.number(rest.end) < open.first)
            && places.within(rest.first..rest.number(rest.end)).is_empty()
    }

    /// Where the gap ends that was left for the late records of a standby. A tail that reaches beyond it has the numbers of other records.
    pub(super) fn late_limit(&self, places: &Places) -> i64 {
        let begin = places.diverged().max(places.open().map(|open| open.first)).unwrap_or(OPEN);
        let ends = std::iter::once(0).chain(self.spans().iter().map(|span| span.number(span.end)));
        let behind_gap = self.spans().iter().zip(ends).find(|(span, end)| span.first > begin.max(*end));
        behind_gap.map_or(self.open(), |(span, _)| span).first
    }

    /// The log with these places of a standby. `None`: it cannot have any now.
    pub fn with_places(&self, places: Places) -> Option<Self> {
        let standby = places.cluster;
        if self.awaits_end() || self.open().cluster.is_foreign() {
            return None;
        }
        let spans = self.spans().iter().filter(|span| span.cluster.is_foreign() || !span.is_empty());
        let others = self.all_places().iter().filter(|of| of.cluster != standby).cloned();
        Self::of(spans.copied().collect())?.placed(others.chain([places]).collect())
    }

    /// The log without the places of some standbys.
    #[must_use]
    pub fn without_places(&self, drops: impl Fn(&Places) -> bool) -> Self {
        let kept = self.all_places().iter().filter(|of| !drops(of)).cloned().collect();
        self.clone().placed(kept).unwrap_or_else(|| self.clone())
    }

    /// The log after a standby has deleted its topic.
    #[must_use]
    pub fn with_emptied(&self, cluster: ClusterId) -> Self {
        let log = if self.is_replicated() { self.trimmed(cluster, &(0..0)) } else { self.clone() };
        log.places(cluster).and_then(|_| log.with_places(Places::none(cluster))).unwrap_or(log)
    }

    /// The rest of the span with the first record at this number or later. `start`: where a cluster's log begins.
    pub fn rest_from(&self, number: i64, start: impl Fn(ClusterId) -> i64) -> Span {
        let rest = |span: &Span| {
            let real = span.offset(number).max(start(span.cluster));
            (real < span.end).then(|| Span { first: span.number(real), real, ..*span })
        };
        self.own_spans().find_map(rest).unwrap_or(*self.open())
    }

    /// The entry that a standby needs for a group's entry on the active cluster; `None`: it has that, or a newer one. `end`: of the copy.
    pub fn copied_entry(
        &self,
        source: Entry,
        (standby, found): (ClusterId, Option<Entry>),
        end: i64,
    ) -> Option<Entry> {
        // After a migration the open span lies on another chain.
        let stamp = self.last_stamp(&[(self.own_spans().last()?.cluster, source)])?;
        let age = |of: Stamp| (of.moves.unwrap_or(0), of.generation, of.home);
        let known = found.and_then(|found| self.last_stamp(&[(standby, found)]));
        let is_newer = known.is_some_and(|known| age(known) > age(stamp));
        let places = self.places(standby).filter(|of| !of.spans.is_empty())?;
        let offset = places.offset(stamp.at.number.min(places.diverged().unwrap_or(OPEN))).min(end);
        Some(Entry { offset, stamp: Some(Stamp { home: false, ..stamp }) })
            .filter(|entry| !is_newer && found != Some(*entry))
    }

    /// Where a reader goes on on a standby, if it has read another cluster up to an offset. That can lie behind the end of the copy.
    pub fn offset_on(&self, standby: ClusterId, (cluster, offset): (ClusterId, i64)) -> Option<i64> {
        let places = self.places(standby).filter(|of| !of.spans.is_empty())?;
        Some(places.offset(self.read_at_least(cluster, offset).min(places.diverged().unwrap_or(OPEN))))
    }

    /// The offset for a group's entry on a standby. Only closed places are known to have their records.
    pub(super) fn copied_offset(&self, cluster: ClusterId, number: i64) -> Option<i64> {
        let places = self.places(cluster)?;
        Some(places.offset(number).min(places.open().map_or(OPEN, |open| open.real)))
    }
}

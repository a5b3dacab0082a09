//! The log of one partition: its spans, in the order in which they are read.

use super::{ClusterId, Generation, Places, Position, Span, span::OPEN};
use std::sync::Arc;

/// The spans of one partition. Copies share them.
///
/// Always true: each record lies in one span; the spans of one cluster, taken together, have no gap in its offsets, unless a copy has
/// hidden some; the last span is open; no number stands for two records, ever.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Log {
    spans: Arc<[Span]>,
    /// By cluster; `None`: it is not replicated.
    places: Option<Arc<[Places]>>,
}

/// A place in the log: a span, and an offset from its first to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) span: usize,
    pub(super) offset: i64,
}

impl Log {
    /// A log that has always been on one cluster: numbers are its offsets.
    pub fn new(cluster: ClusterId) -> Self {
        Self { spans: Arc::new([Span::open(0, cluster, 0)]), places: None }
    }

    /// The log on a cluster that has copies of all records, from offset `start` on. Numbers below `first` lead to its first record.
    pub(super) fn replica(cluster: ClusterId, first: i64, start: i64) -> Self {
        // It must not look like a log that needs no translation.
        let first = first.saturating_add(i64::from(first == start));
        Self { spans: Arc::new([Span::open(first, cluster, start)]), places: None }
    }

    /// `None`: these are not the spans of a log.
    pub(super) fn of(spans: Vec<Span>) -> Option<Self> {
        let open = spans.last().is_some_and(|span| span.end == OPEN);
        (are_ordered(&spans) && open).then(|| Self { spans: spans.into(), places: None })
    }

    /// The log with these places; `None`: they are not those of a log.
    pub(super) fn placed(self, mut all: Vec<Places>) -> Option<Self> {
        all.sort_by_key(|of| of.cluster);
        self.fits(&all).then(|| Self { places: (!all.is_empty()).then(|| all.into()), ..self })
    }

    /// Whether its text can be read back.
    pub(super) fn is_well_formed(&self) -> bool {
        let has_sound_tail = |of: &Places| of.diverged().is_none_or(|number| number >= 0);
        are_ordered(&self.spans)
            && self.open().end == OPEN
            && self.fits(self.all_places())
            && self.all_places().iter().all(has_sound_tail)
    }

    fn fits(&self, all: &[Places]) -> bool {
        let lie_on = |spans: &[Span], cluster| {
            spans.iter().all(|span| span.cluster == cluster)
                && spans.windows(2).all(|two| two[0].end <= two[1].real)
        };
        let is_sound = |of: &Places| {
            of.cluster != self.open().cluster && are_ordered(of.spans()) && lie_on(of.spans(), of.cluster)
        };
        all.iter().all(is_sound) && all.windows(2).all(|two| two[0].cluster < two[1].cluster)
    }

    /// The log with the places of another one, as far as they still fit.
    #[must_use]
    pub(super) fn with_places_of(self, other: &Self) -> Self {
        if other.places.is_none() {
            return self;
        }
        let kept =
            other.all_places().iter().filter(|of| of.cluster != self.open().cluster).cloned().collect();
        self.clone().placed(kept).unwrap_or(self)
    }

    /// The log with other numbers for its clusters.
    #[must_use]
    pub(super) fn renumbered(&self, id: impl Fn(ClusterId) -> ClusterId) -> Self {
        let span = |span: &Span| Span { cluster: id(span.cluster), ..*span };
        let places = self.all_places().iter().map(|of| Places {
            cluster: id(of.cluster),
            spans: of.spans.iter().map(span).collect(),
            ..*of
        });
        let log = Self { places: None, ..self.mapped(span) };
        log.clone().placed(places.filter(|of| of.cluster != ClusterId::RETIRED).collect()).unwrap_or(log)
    }

    /// What each standby has of it, also those of its former chains.
    pub fn all_places(&self) -> &[Places] {
        self.places.as_deref().unwrap_or_default()
    }

    /// Its spans.
    pub fn spans(&self) -> &[Span] {
        &self.spans
    }

    /// The span that producers write to.
    pub fn open(&self) -> &Span {
        &self.spans[self.spans.len() - 1]
    }

    /// Where the last span of a cluster ends; `None`: it has none.
    pub fn end_on(&self, cluster: ClusterId) -> Option<i64> {
        self.spans.iter().rfind(|span| span.cluster == cluster).map(|span| span.end)
    }

    /// Whether numbers are offsets, so that nothing has to be translated.
    pub fn is_identity(&self) -> bool {
        self.spans.len() == 1 && self.open().first == self.open().real
    }

    /// Where a number is. The numbers between two spans mean the end of the lower one.
    pub(super) fn place(&self, number: i64) -> Place {
        let span = self.spans.partition_point(|span| span.first <= number).saturating_sub(1);
        Place { span, offset: self.spans[span].offset(number) }
    }

    /// Where a position is; `None`: it is on a siding of a span that is gone.
    pub(super) fn place_of(&self, at: Position) -> Option<Place> {
        let place = self.place(at.number);
        let span = &self.spans[place.span];
        let inside = (span.first..=span.number(span.end)).contains(&at.number);
        (inside || !at.siding).then_some(place)
    }

    /// A position on a siding of a member that was `before` on it. A batch can reach over the end of the span. Then the position behind the batch
    /// means that end, and no siding that is gone.
    pub fn on_siding(&self, at: Position, before: Position) -> Position {
        let place = self.place(at.number);
        let is_same = at.siding && before.siding && self.place(before.number).span == place.span;
        let number = self.spans[place.span].number(place.offset);
        if is_same { Position { number, ..at } } else { at }
    }

    /// Whether a member that has committed this position on a siding gets no further record there. `skip`: see
    /// [`Tails::skip`](super::Tails::skip).
    pub fn is_finished(&self, at: Position, skip: impl Fn(ClusterId, i64) -> i64) -> bool {
        self.place_of(at).filter(|_| at.siding).is_some_and(|place| {
            let span = &self.spans[place.span];
            place.offset < span.end && skip(span.cluster, place.offset) >= span.end
        })
    }

    /// Whether a position is the end of its siding.
    pub fn ends_siding(&self, at: Position) -> bool {
        at.siding && self.place_of(at).is_some_and(|place| place.offset >= self.spans[place.span].end)
    }

    /// The offset from which on a reader at this place has the records of a cluster still before it; `None`: the cluster has no span.
    pub(super) fn ahead(&self, place: Place, cluster: ClusterId) -> Option<i64> {
        if self.spans[place.span].cluster == cluster {
            return Some(place.offset);
        }
        let (passed, before) = self.spans.split_at(place.span);
        let next = before.iter().find(|span| span.cluster == cluster).map(|span| span.real);
        next.or_else(|| passed.iter().rfind(|span| span.cluster == cluster).map(|span| span.end))
    }

    /// The generation in which a cluster began to give offsets of this partition a second time, or 0. A foreign one gives none.
    pub fn anew(&self, cluster: ClusterId) -> Generation {
        let its = self.spans.iter().filter(|span| span.cluster == cluster && !cluster.is_foreign());
        its.map(|span| span.since).max().unwrap_or(0)
    }

    /// The same spans, changed one by one. `change` must keep their numbers.
    #[must_use]
    pub(super) fn mapped(&self, change: impl FnMut(&Span) -> Span) -> Self {
        Self { spans: self.spans.iter().map(change).collect(), places: self.places.clone() }
    }
}

fn are_ordered(spans: &[Span]) -> bool {
    // `Span::number` saturates at `OPEN`, so a span that begins there could overlap the one before it.
    spans
        .iter()
        .all(|span| (0..OPEN).contains(&span.first) && (0..=span.end.min(OPEN - 1)).contains(&span.real))
        && spans.windows(2).all(|two| {
            two[0].end < OPEN && two[0].first < two[1].first && two[0].number(two[0].end) <= two[1].first
        })
}

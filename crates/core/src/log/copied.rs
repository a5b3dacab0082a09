//! What a copy of its records does to the log of a partition: see `docs/decisions/0029-copied-topics.md`.

use super::{ClusterId, Generation, Log, OPEN, Places, Span};

/// [`Span::since`] of a retired span whose numbers are a gap that compaction has left. No records were deleted there.
const GAP: Generation = 1;

impl Places {
    /// Its places as text. The last one must be open.
    pub fn text(&self) -> String {
        Log::of(self.spans.clone()).map(|log| log.to_string()).unwrap_or_default()
    }

    /// The inverse of [`Places::text`].
    pub fn parse(text: &str) -> Option<Self> {
        let log: Log = text.parse().ok()?;
        Some(Self { spans: log.spans().to_vec(), ..Self::none(log.open().cluster) })
    }
}

impl Span {
    /// Whether it stands for a gap at the start of a copy.
    pub(super) fn is_gap(&self) -> bool {
        (self.cluster, self.since) == (ClusterId::RETIRED, GAP)
    }

    /// Numbers without a record; `None`: there are none.
    fn void(first: i64, end: i64, since: Generation) -> Option<Self> {
        (first < end).then(|| Self { end: end - first, since, ..Self::open(first, ClusterId::RETIRED, 0) })
    }
}

impl Log {
    /// The rest of the span with the first record at this number or later, on any cluster. `start`: where a cluster's log begins.
    pub fn first_records(&self, number: i64, start: impl Fn(ClusterId) -> i64) -> Span {
        let rest = |span: &Span| {
            let real = span.offset(number).max(start(span.cluster));
            (span.is_read() && real < span.end).then(|| Span { first: span.number(real), real, ..*span })
        };
        self.spans().iter().find_map(rest).unwrap_or(*self.open())
    }

    /// The log whose open span begins behind a copy, at offset `real`.
    #[must_use]
    pub(super) fn behind_copy(&self, real: i64) -> Self {
        self.mapped(|span| if span.end == OPEN { Span { real, ..*span } } else { *span })
    }

    /// The log in which a copy replaces the closed spans. It began at the number `start`, behind the closed spans of `kept`. Its spans are
    /// closed, because readers look for fillers only there. The start and the end of the log stay, also if the copy has a gap there.
    pub(super) fn on_places(&self, kept: Option<&Self>, start: i64, places: &Places) -> Option<Self> {
        let (open, latest) = (*self.open(), self.latest(0));
        let copied = places.within(0..places.end(open.real));
        let mut spans: Vec<Span> = match kept {
            Some(kept) => kept.spans().iter().copied().filter(|span| span.end != OPEN).collect(),
            None => {
                Span::void(start, copied.first().map_or(latest, |span| span.first), GAP).into_iter().collect()
            }
        };
        spans.extend(copied.iter().map(|span| Span { cluster: open.cluster, ..*span }));
        let end = spans.last().map_or(0, |last| last.number(last.end).max(start));
        spans.extend(Span::void(end, latest, 0));
        spans.push(open);
        Some(kept.into_iter().fold(Self::of(spans)?.without_mark(), Self::with_places_of))
    }

    /// The log without the closed spans and places before a number. `None`: it has none.
    pub(super) fn starting_at(&self, number: i64) -> Option<Self> {
        let rest = |span: &Span| {
            let real = if span.end == OPEN { span.real } else { span.offset(number) };
            Span { first: span.number(real), real, ..*span }
        };
        let left = |all: &[Span]| {
            let gone = all.iter().take_while(|span| span.first < number && span.number(span.end) <= number);
            // The last place says that the standby's records are copies.
            all[gone.count().min(all.len().saturating_sub(1))..].iter().map(rest).collect::<Vec<_>>()
        };
        let first = Some(self.spans()[0].first).filter(|first| *first < number)?;
        let mut spans = left(self.spans());
        if spans.len() == 1 {
            // The end of the log must not go back.
            spans.splice(..0, Span::void(first, self.latest(0), 0));
        }
        let places = self.all_places().iter().map(|of| Places { spans: left(&of.spans), ..*of });
        Self::of(spans)?.without_mark().placed(places.collect())
    }

    /// The log in which a renumbered copy before the open span replaces all other spans. Behind each of its records it has no more offsets than the log
    /// had numbers before the open span. So no record gets a lower number, and no reader skips one.
    #[must_use]
    pub fn on_copy(&self) -> Self {
        let open = *self.open();
        let copied = open.first.min(open.real);
        let whole = Span { first: open.first - copied, real: open.real - copied, ..open };
        let gap = Span { end: whole.first, since: GAP, ..Span::open(0, ClusterId::RETIRED, 0) };
        let spans = if whole.first > 0 { vec![gap, whole] } else { vec![whole] };
        Self::of(spans).unwrap_or_else(|| self.clone())
    }

    /// Where the log starts, if its first record has this number. A gap before a copy belongs to the log, because sarama resets a position
    /// that lies before the start.
    pub(super) fn start_before(&self, number: i64) -> i64 {
        match self.spans() {
            [gap, next, ..] if gap.is_gap() && next.first == number => gap.first,
            _ => number,
        }
    }
}

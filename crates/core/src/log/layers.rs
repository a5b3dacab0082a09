//! The log of a migrated topic over chains that have one log themselves: see `docs/decisions/0032-migration-with-one-log.md`.
//!
//! The *outer* log has a chain in the place of each cluster, and the numbers of that chain's *inner* log in the place of offsets.

use super::{ClusterId, Log, OPEN, Position, Span};
use std::{collections::BTreeSet, sync::Arc};

/// The migrated topics that have an inner log on a chain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MigratedTopics {
    /// All of them. Their commits are written on every live cluster.
    pub all: BTreeSet<Arc<str>>,
    /// Those that have left the chain. Their records keep their numbers, and nobody passes over them.
    pub sealed: BTreeSet<Arc<str>>,
}

impl Log {
    /// The same numbers, with all below this one in closed spans. A failover closes the open span at an end that may be too low.
    #[must_use]
    pub fn closed_before(&self, number: i64) -> Self {
        let open = self.open();
        let end = open.offset(number);
        let Some(closed) = self.migrated(end, open.cluster, end).filter(|_| number > open.first) else {
            return self.clone();
        };
        // Stays without a switch between them share a span, because spans are limited.
        let mut spans = closed.spans().to_vec();
        if let [.., earlier, later, _] = &mut spans[..]
            && (earlier.cluster, earlier.end, earlier.number(earlier.end))
                == (later.cluster, later.real, later.first)
            && later.since == 0
        {
            earlier.end = later.end;
            spans.remove(spans.len() - 2);
        }
        Self::of(spans).unwrap_or(closed)
    }

    /// The clusters without which a sealed log cannot be read: those with records, and the first one, which alone has the oldest commits.
    pub fn holders(&self) -> impl Iterator<Item = ClusterId> {
        let has_records = |span: &&Span| span.end != OPEN && !span.is_empty();
        self.spans()
            .first()
            .into_iter()
            .chain(self.spans().iter().filter(has_records))
            .map(|span| span.cluster)
    }

    /// What an outer log commits on a chain for a position; `None`: the chain has no span. Only the open span has sidings.
    pub fn committed_on(&self, chain: ClusterId, at: Position) -> Option<i64> {
        let siding = at.siding && chain == self.open().cluster && at.number >= self.open().first;
        Some(Position { number: self.unread_on(chain, at.number)?, siding }.to_client())
    }

    /// Where a group goes on in an outer log. `stamped` is the number that it has committed, and `inner` its position in a chain's log, which
    /// begins at `start`.
    ///
    /// In the open span the chain knows best. Before it, `inner` may have passed over a lost cluster, and with it the spans of other chains.
    pub fn resumed(&self, chain: ClusterId, (inner, start): (Position, i64), stamped: i64) -> Position {
        let unread = inner.number.max(start);
        match self
            .spans()
            .iter()
            .find(|span| span.cluster == chain && (unread < span.end || span.end == OPEN))
        {
            Some(span) if span.end == OPEN && stamped >= span.first => {
                Position { number: span.number(inner.number), ..inner }
            }
            Some(span) => Position::main(span.number(inner.number).min(stamped)),
            None => Position::main(stamped),
        }
    }

    /// The end of the last span of a chain in which a reader at this number of an outer log has no record left, or 0. `start` is where a
    /// cluster of the `inner` log begins. Each has its own retention, so the end of a span can be deleted before its beginning.
    pub fn exhausted(
        &self,
        chain: ClusterId,
        number: i64,
        inner: &Self,
        start: impl Fn(ClusterId) -> i64,
    ) -> i64 {
        let unread = self.unread_on(chain, number).unwrap_or(0);
        let next_in = |span: &Span| {
            let from = span.offset(unread).max(start(span.cluster));
            (from < span.end).then(|| span.number(from))
        };
        let next = inner.spans().iter().find_map(next_in).unwrap_or(0);
        self.spans().iter().rfind(|span| span.cluster == chain && span.end <= next).map_or(0, |span| span.end)
    }

    /// An outer log in the offsets of clusters, for operators. `inner` has the spans of a chain, if it has any.
    pub fn flattened(&self, inner: impl Fn(ClusterId) -> Option<Vec<Span>>) -> Option<Self> {
        let mut spans = Vec::new();
        for outer in self.spans() {
            let Some(parts) = inner(outer.cluster) else {
                spans.push(*outer);
                continue;
            };
            for part in parts {
                let is_open = outer.end == OPEN && part.end == OPEN;
                let real = part.offset(outer.real);
                let end = if outer.end == OPEN { part.end } else { part.offset(outer.end) };
                if real < end || is_open {
                    spans.push(Span { first: outer.number(part.number(real)), real, end, ..part });
                }
            }
        }
        Self::of(spans)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(text: &str) -> Log {
        text.parse().expect("a log")
    }

    #[test]
    fn closing_a_log_changes_no_number_and_can_be_repeated() {
        let closed = log("0:0:0:10;11:1:70:").closed_before(15);
        assert_eq!(closed, log("0:0:0:10;11:1:70:74;15:1:74:"));
        assert_eq!([10, 15].map(|number| closed.closed_before(number)), [closed.clone(), closed.clone()]);
    }

    #[test]
    fn migrations_without_a_switch_add_no_spans() {
        let closed = (1..=100).fold(log("0:0:0:"), |log, number| log.closed_before(number));
        assert_eq!(closed, log("0:0:0:100;100:0:100:"));
    }

    #[test]
    fn a_siding_passes_both_layers_only_in_the_open_span() {
        let (outer, chain) = (log("0:0:0:10;10:1:0:"), ClusterId(1));
        let siding = |number| Position { number, siding: true };
        assert_eq!(outer.committed_on(chain, siding(14)), Some(siding(4).to_client()));
        assert_eq!(outer.resumed(chain, (siding(4), 0), 30), siding(14));
        assert_eq!(outer.committed_on(chain, siding(3)), Some(0));
        assert_eq!(outer.resumed(ClusterId(0), (siding(3), 0), 3), Position::main(3));
    }

    #[test]
    fn a_span_is_exhausted_only_for_readers_that_have_no_record_left_in_it() {
        let (outer, inner) = (log("0:0:0:15;15:1:0:"), log("0:7:0:10;11:8:70:74;15:8:74:"));
        let exhausted = |number, on_last| {
            outer.exhausted(ClusterId(0), number, &inner, |on| if on == ClusterId(8) { on_last } else { 0 })
        };
        assert_eq!([9, 10, 14].map(|number| exhausted(number, 74)), [0, 15, 15]);
        assert_eq!([9, 10, 14].map(|number| exhausted(number, 73)), [0; 3]);
    }

    #[test]
    fn operators_see_the_offsets_of_clusters() {
        let outer = log("0:0:0:15;15:1:0:5;20:0:15:");
        let inner = log("0:7:0:10;11:8:70:74;15:8:74:");
        let flat = outer.flattened(|chain| (chain == ClusterId(0)).then(|| inner.spans().to_vec()));
        assert_eq!(flat, Some(log("0:7:0:10;11:8:70:74;15:1:0:5;20:8:74:")));
    }
}

//! Placements whose spans name chains: those of state formats 3 to 5, and those from before one log was turned on.
//!
//! Such a span lies over the numbers of its chain's own log. Flattening replaces it by the spans there, and keeps every offset that clients see.

use super::{Placement, Placements};
use crate::log::{ClusterId, Log, OPEN, SavedLogs, Span};
use std::{collections::BTreeMap, sync::Arc};

impl Placements {
    /// Makes all spans name clusters. `chains`: the logs of each holder's chain.
    pub fn flatten(&mut self, chains: &BTreeMap<ClusterId, SavedLogs>) {
        let mut ids = BTreeMap::new();
        for (holder, chain) in chains {
            ids.extend(chain.ids.iter().map(|(name, own)| ((*holder, *own), self.id(name))));
        }
        for (topic, placement) in self.topics.clone() {
            let inner = |holder: ClusterId, partition: i32| {
                let chain = chains.get(&holder)?;
                let unswitched = || Some(Log::new(chain.clusters.as_ref()?.home));
                let log = chain.logs.get(&topic, partition).cloned().or_else(unswitched)?;
                let stored = |own| ids.get(&(holder, own)).copied().unwrap_or(ClusterId::RETIRED);
                Some(log.mapped(|span| Span { cluster: stored(span.cluster), ..*span }))
            };
            let flat = |partition: i32| match self.logs.get(&topic, partition) {
                Some(outer) => Some(outer.flattened(|holder| inner(holder, partition))),
                // It was added after the migration, and a switch has followed.
                None => {
                    chains.get(&placement.on)?.logs.get(&topic, partition).and(inner(placement.on, partition))
                }
            };
            let logs: Arc<[Log]> = (0..).map_while(flat).collect();
            if !logs.is_empty() {
                self.logs.set(topic.clone(), logs);
            }
            for (holder, chain) in chains.iter().filter(|(holder, _)| placement.holders.contains_key(holder))
            {
                let is_live = |own: ClusterId| chain.clusters.as_ref().is_some_and(|all| all.is_live(own));
                let live: Vec<_> =
                    chain.ids.iter().filter(|of| is_live(*of.1)).map(|of| of.0.clone()).collect();
                self.set_chain(&topic, *holder, &live);
                self.add_standbys(&topic, *holder, chain.ids.keys());
            }
        }
        self.has_one_log = true;
    }

    /// A topic with a span on a standby. Only one log can read it.
    pub fn needs_one_log(&self) -> Option<&Arc<str>> {
        let is_spread = |(topic, placement): &(&Arc<str>, &Placement)| {
            let logs = [&self.logs, &self.originals].into_iter().filter_map(|all| all.of(topic));
            let mut spans = logs.flatten().flat_map(Log::spans);
            spans.any(|span| placement.standbys.contains_key(&span.cluster))
        };
        self.topics.iter().find(is_spread).map(|(topic, _)| topic)
    }

    /// Makes the spans name chains again. No topic may [need one log](Self::needs_one_log).
    pub fn leave_one_log(&mut self) {
        for placement in self.topics.values_mut() {
            placement.standbys.clear();
            placement.has_known_commits = false;
        }
        self.has_one_log = false;
    }
}

impl Log {
    /// `inner` has the log of a chain; `None`: its offsets are those of the cluster that stands for it.
    fn flattened(&self, inner: impl Fn(ClusterId) -> Option<Self>) -> Self {
        let mut spans: Vec<Span> = Vec::new();
        for (index, outer) in self.spans().iter().enumerate() {
            let Some(log) = inner(outer.cluster) else {
                spans.push(*outer);
                continue;
            };
            let next = self.spans().get(index + 1).map_or(OPEN, |next| next.first);
            for part in log.spans() {
                let real = part.offset(outer.real);
                let end = if outer.end == OPEN { part.end } else { part.offset(outer.end) };
                let first = outer.first.saturating_add(part.number(real) - outer.real);
                if real < end {
                    spans.push(Span { first, real, end, is_dropped: outer.is_dropped, ..*part });
                    continue;
                }
                // An empty span says where the late records of its cluster begin, and that it may have commits. It stays if a number is free.
                let free = spans.last().map_or(0, |last| last.number(last.end).max(last.first + 1));
                if part.first >= outer.real && first <= next && first.min(next - 1) >= free {
                    spans.push(Span { first: first.min(next - 1), real, end, ..*part });
                }
            }
        }
        // Each part lies within the numbers of its outer span, and the open span of the last chain comes last.
        let flat = Self::of(spans).unwrap_or_else(|| self.clone());
        if inner(self.open().cluster).is_some_and(|log| log.awaits_end()) {
            flat
        } else {
            flat.without_mark()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};

    /// A log with a span for each cluster, length and gap. The last one is open.
    fn log(shape: &[(u16, i64, i64)], first_cluster: u16) -> Log {
        let (mut first, mut ends) = (0, BTreeMap::new());
        let span = |(index, (cluster, length, gap)): (usize, &(u16, i64, i64))| {
            let real = ends.get(cluster).copied().unwrap_or(0);
            let end = if index + 1 == shape.len() { OPEN } else { real + length };
            let span = Span { end, ..Span::open(first, ClusterId(first_cluster + cluster), real) };
            ends.insert(*cluster, end);
            first += (length + gap).max(1);
            span
        };
        Log::of(shape.iter().enumerate().map(span).collect()).unwrap()
    }

    fn record(log: &Log, number: i64) -> Option<(ClusterId, i64)> {
        let span = log.spans().iter().find(|span| (span.first..span.number(span.end)).contains(&number))?;
        Some((span.cluster, span.offset(number)))
    }

    proptest! {
        #[test]
        fn flattening_keeps_the_record_of_every_offset(
            outer in vec((0..3_u16, 1..12_i64, 0..4_i64), 1..7),
            inner in vec(vec((0..3_u16, 0..6_i64, 0..4_i64), 1..8), 2),
        ) {
            // The third chain has no log of its own.
            let inner = |chain: ClusterId| Some(log(inner.get(usize::from(chain.0))?, 10 + 10 * chain.0));
            let outer = log(&outer, 0);

            let flat = outer.flattened(inner);

            for number in 0..200 {
                let layered = record(&outer, number)
                    .and_then(|(chain, at)| inner(chain).map_or(Some((chain, at)), |log| record(&log, at)));
                prop_assert_eq!(record(&flat, number), layered, "{} in {}", number, flat);
            }
        }
    }

    #[test]
    fn clusters_that_were_active_without_a_record_keep_an_empty_span() {
        let inner = ["0:2:0:10;11:3:0:", "0:4:0:0;2000000:5:0:"];
        let outer: Log = "0:0:0:10;11:1:0:".parse().unwrap();

        let flat = outer.flattened(|chain| inner[usize::from(chain.0)].parse().ok());

        assert_eq!(flat.to_string(), "0:2:0:10;10:3:0:0;11:4:0:0;2000011:5:0:");
    }
}

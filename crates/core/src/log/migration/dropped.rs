//! Spans that retention or DeleteRecords has emptied. Dropping one frees readers from its cluster. The commits there count until the topic
//! is retired.

use super::{Extent, Placements};
use crate::log::{ClusterId, Log, OPEN, Span};
use std::{collections::BTreeSet, sync::Arc};

impl Placements {
    /// The topics with a span that looks empty, each with its cluster. `start` is where a cluster's log of a partition begins, if known.
    pub fn emptied(
        &self,
        start: impl Fn(ClusterId, &str, i32) -> Option<i64>,
    ) -> BTreeSet<(Arc<str>, ClusterId)> {
        let mut found = BTreeSet::new();
        for (topic, logs) in self.logs.iter().filter(|(topic, _)| self.copied(topic).is_none()) {
            for (index, log) in (0..).zip(logs.iter()) {
                let closed = log.spans().iter().filter(|span| span.has_records() && span.end != OPEN);
                let emptied = closed
                    .filter(|span| start(span.cluster, topic, index).is_some_and(|at| span.is_emptied(at)));
                found.extend(emptied.map(|span| (topic.clone(), span.cluster)));
            }
        }
        found
    }

    /// Drops the spans of a cluster that end before what it has, and returns their number.
    ///
    /// Nothing is dropped before a renumbered copy, which replaces those spans, or if the cluster has another topic of this name. A log that is
    /// empty but ends before a span does is a replica that lacks records, so that span stays too.
    pub fn drop_emptied(&mut self, topic: &Arc<str>, cluster: ClusterId, found: &Extent) -> usize {
        let is_same = self.topics.get(topic).is_some_and(|of| {
            let holder = of.holder_of(cluster);
            // With one log the chain knows the ids on its other clusters, and the caller has compared them.
            let is_known = !self.has_one_log || self.id_read_on(of, holder) == self.name(cluster);
            of.copied.is_none()
                && of.holders.contains_key(&holder)
                && !(is_known && of.is_replaced(holder, found.id))
        });
        if !is_same || found.id.is_nil() {
            return 0;
        }
        let (mut count, mut logs) = (0, Vec::new());
        for (index, log) in self.logs_of(topic).enumerate() {
            let start = found.partitions.get(index).map_or(0, |offsets| offsets.start.min(offsets.end));
            count +=
                log.spans().iter().filter(|span| span.cluster == cluster && span.is_emptied(start)).count();
            logs.push(log.with_dropped(cluster, start));
        }
        if count > 0 {
            self.logs.set(topic.clone(), logs.into());
        }
        count
    }

    /// The number of a topic's partitions that have such a span on the chain of a holder.
    pub fn partitions_with(&self, topic: &str, holder: ClusterId, is_such: impl Fn(&Span) -> bool) -> usize {
        let Some(placement) = self.topics.get(topic) else { return 0 };
        let has = |log: &&Log| {
            log.spans().iter().any(|span| placement.holder_of(span.cluster) == holder && is_such(span))
        };
        self.logs_of(topic).filter(has).count()
    }

    fn logs_of(&self, topic: &str) -> impl Iterator<Item = &Log> {
        (0..).map_while(move |index| self.logs.get(topic, index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Logs;
    use std::ops::Range;
    use uuid::Uuid;

    const OLD: ClusterId = ClusterId(0);
    const NEW: ClusterId = ClusterId(1);

    fn topic() -> Arc<str> {
        "orders".into()
    }

    fn extent(cluster: &str, offsets: Range<i64>) -> Extent {
        let partitions = std::iter::once(offsets).collect();
        Extent { cluster: cluster.into(), chain: Vec::new(), id: Uuid::max(), epoch: 0, partitions }
    }

    /// The topic begins on `old`, and changes its cluster after every 10 records.
    fn moved(times: i64) -> Placements {
        let mut placements = Placements::default();
        for done in 0..times {
            let [from, to] = if done % 2 == 0 { ["old", "new"] } else { ["new", "old"] };
            let (from, to) = (extent(from, 0..done / 2 * 10 + 10), extent(to, 0..(done + 1) / 2 * 10));
            placements.migrate(&topic(), &from, &to).unwrap();
        }
        placements
    }

    fn text(logs: &Logs) -> String {
        logs.get("orders", 0).unwrap().to_string()
    }

    #[test]
    fn an_answer_that_is_not_certain_drops_nothing() {
        let mut placements = moved(1);
        let empty = extent("old", 10..10);
        for found in [
            extent("old", 9..10),
            extent("old", 0..0),
            extent("old", 7..7),
            Extent { id: Uuid::from_u128(7), ..empty.clone() },
            Extent { id: Uuid::nil(), ..empty.clone() },
            Extent { partitions: Vec::new(), ..empty },
        ] {
            assert_eq!(placements.drop_emptied(&topic(), OLD, &found), 0, "{found:?}");
        }
        assert_eq!(placements.drop_emptied(&topic(), NEW, &extent("new", 10..10)), 0, "it is open");
        assert!(placements.emptied(|_, _, _| None).is_empty());
        assert_eq!(placements, moved(1));
    }

    #[test]
    fn a_dropped_span_still_ends_the_log_and_tells_stray_records_from_others() {
        let mut placements = moved(1);
        assert_eq!(placements.emptied(|_, _, _| Some(10)), [(topic(), OLD)].into());

        assert_eq!(placements.drop_emptied(&topic(), OLD, &extent("old", 10..13)), 1);

        assert!(placements.emptied(|_, _, _| Some(10)).is_empty());
        let log = placements.logs.get("orders", 0).unwrap();
        assert_eq!((log.latest(0), log.dropped_before(OLD)), (10, 10));
        assert_eq!(placements.remains("orders", 0, OLD, &(10..13)), (0, 3));
        placements.migrate(&topic(), &extent("new", 0..5), &extent("old", 10..13)).unwrap();
        assert_eq!(text(&placements.logs), "0:0:0:10:2;10:1:0:5;15:0:10:");
    }

    #[test]
    fn a_topic_that_moves_often_keeps_one_dropped_span_of_each_cluster() {
        let mut placements = moved(20);

        assert_eq!(placements.drop_emptied(&topic(), NEW, &extent("new", 100..100)), 10);
        assert_eq!(placements.logs.get("orders", 0).unwrap().spans().len(), 21, "the first one is read");
        assert_eq!(placements.drop_emptied(&topic(), OLD, &extent("old", 100..100)), 10);

        assert_eq!(text(&placements.logs), "180:0:90:100:2;190:1:90:100:2;200:0:100:");
        let counts = [Span::is_read, |span: &Span| span.is_dropped]
            .map(|is| placements.partitions_with("orders", NEW, is));
        assert_eq!(counts, [0, 1]);
    }
}

//! A switch of a replicated log: the places of the target become its spans, and the spans become places.

use super::{ChainSwitch, Holding, Log, Logs, Places, Span, switch::ROOM};
use crate::cluster::LogOffsets;
use crate::limits::COPY_SHORT_HISTORY;

impl ChainSwitch {
    /// Replaces the polled ends on `to` by those that were read after its copy had ended.
    pub fn take_copied_ends(&mut self, logs: &Logs, ends: &LogOffsets) {
        let Some(holding) = self.live.get_mut(&self.to) else { return };
        let copied = ends
            .known()
            .filter(|(topic, partition, _)| logs.get(topic, *partition).is_some_and(Log::is_replicated));
        copied.for_each(|(topic, partition, end)| holding.ends.set(topic, partition, end));
    }

    /// The log after the switch. `None`: the target lacks its history, so that stays where it is, as without a replication.
    pub(super) fn promoted(&self, log: &Log, topic: &str, partition: i32) -> Option<Log> {
        let deleted = self.live.iter().filter(|(_, holding)| holding.deleted.contains(topic));
        let log = &deleted.fold(log.clone(), |log, (cluster, _)| log.with_emptied(*cluster));
        if self.is_in_place() {
            return log.is_replicated().then(|| log.clone());
        }
        let mut all = log.all_places().to_vec();
        all.push(Places {
            cluster: self.from,
            spans: log.own_spans().copied().collect(),
            is_whole: true,
            diverged: None,
        });
        let target =
            all.extract_if(.., |of| of.cluster == self.to).last().unwrap_or_else(|| Places::none(self.to));
        // Without places nobody would know of the late records.
        if !target.is_whole && !log.has_diverged() && !self.is_young(log, topic, partition) {
            return None;
        }
        let holding = self.live.get(&self.to).filter(|holding| !holding.deleted.contains(topic));
        let known = holding.and_then(|of| of.ends.get(topic, partition));
        let real = known.unwrap_or(0).max(target.open().map_or(0, |open| open.real));
        let end = target.end(real);
        let shared = target.diverged.map_or(end, |diverged| diverged.min(end));
        let mut first = self.first_after(log, (shared, end), topic, partition);
        let mut spans = target.within(0..shared);
        for late in target.within(shared..end) {
            // Readers have gone on, so these records need new numbers. In a table they must stay before those that `from` will deliver.
            if self.tables.contains(topic) {
                spans.push(late);
            } else {
                spans.push(Span { first, ..late });
                first = first.saturating_add(late.end - late.real);
            }
        }
        let start = holding.and_then(|of| of.starts.get(topic, partition)).unwrap_or(0);
        spans.retain(|span| span.end > start);
        spans.extend(log.spans().iter().filter(|span| span.cluster.is_foreign()));
        spans.sort_by_key(|span| span.first);
        spans.push(Span::open(first, self.to, real));
        for places in all.iter_mut().filter(|of| !of.spans.is_empty() && !of.cluster.is_foreign()) {
            places.diverged = Some(places.diverged.map_or(shared, |before| before.min(shared)));
        }
        Log::of(spans)?.placed(all)
    }

    /// Whether the switch has come before the copy of a short log could begin.
    fn is_young(&self, log: &Log, topic: &str, partition: i32) -> bool {
        let has_records =
            |of: &Holding| of.ends.get(topic, partition) > of.starts.get(topic, partition).or(Some(0));
        self.copied.contains(topic)
            && log.own_spans().all(|span| span.cluster == self.from)
            && self
                .polled
                .get(topic, partition)
                .map_or(self.topics.is_some(), |end| end <= COPY_SHORT_HISTORY)
            && !self.live.get(&self.to).is_some_and(has_records)
    }

    /// The first new number. The target has the log's records up to `shared`, and its own up to `end`.
    fn first_after(&self, log: &Log, (shared, end): (i64, i64), topic: &str, partition: i32) -> i64 {
        let (exact, open) = (self.exact.get(topic, partition), log.open());
        let above = match exact.or(self.polled.get(topic, partition)).filter(|_| self.in_doubt.is_empty()) {
            Some(known) if exact.is_some() && (shared, end) == (open.number(known), shared) => return end,
            Some(known) => log.with_room(known),
            None => log.in_doubt(open.real, self.seconds),
        };
        above.max((end / ROOM).saturating_add(2).saturating_mul(ROOM))
    }
}

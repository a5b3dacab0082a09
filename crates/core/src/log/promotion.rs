//! A switch of a replicated log: the places of the target become its spans, and the spans become places.

use super::{
    BrokerOffset, ChainSwitch, ClusterId, Holding, Log, Logs, OPEN, Places, Rule, Span, Stage, VirtualOffset,
    switch::GapMark,
};
use crate::cluster::LogOffsets;
use crate::limits::COPY_SHORT_HISTORY;
use std::ops::Range;

/// Numbers left free above a ceiling, for the markers of transactions that time out on the former cluster.
const MARKER_ROOM: i64 = 100;

impl ChainSwitch {
    /// Replaces the polled ends on `to` by those that were read after its copy had ended.
    pub fn take_copied_ends(&mut self, logs: &Logs, ends: &LogOffsets) {
        let Some(holding) = self.live.get_mut(&self.to) else { return };
        for (topic, _) in logs.iter() {
            if ends.row(topic) != holding.ends.row(topic) {
                let copied = ends
                    .of(topic)
                    .filter(|(index, _)| logs.get(topic, *index).is_some_and(Log::is_replicated));
                copied.for_each(|(index, end)| holding.ends.set(topic, index, end));
            }
        }
    }

    /// The log after the switch. `None`: the target lacks its history, so that stays where it is, as without a replication.
    pub(super) fn promoted(&self, log: &Log, topic: &str, partition: i32) -> Option<Log> {
        let deleted = self.live.iter().filter(|(_, holding)| holding.deleted.contains(topic));
        let log = &deleted.fold(log.clone(), |log, (cluster, _)| log.with_emptied(*cluster));
        if self.is_in_place() {
            return log.is_replicated().then(|| log.clone());
        }
        let start =
            |cluster| self.live.get(&cluster).and_then(|of| of.starts.get(topic, partition)).unwrap_or(0);
        let log = &self
            .live
            .keys()
            .filter(|_| log.is_replicated())
            .fold(log.clone(), |log, id| log.trimmed(*id, &(start(*id)..OPEN)));
        let is_scattered = log.is_replicated() && log.is_scattered();
        let tail = self.replayed.get(topic).and_then(|tails| tails.get(&partition));
        let tail =
            tail.filter(|tail| log.places(self.to).map(Places::stage) == Some(Stage::Void(tail.start)));
        let undecided = tail.and_then(|_| self.undecided.get(topic)?.get(&partition));
        let (mut target, standbys) = self.exchanged(log, is_scattered, tail.filter(|_| undecided.is_none()));
        if tail.is_some() {
            target = target.without_tail();
        }
        // Without places nobody would know of the late records.
        if !target.is_whole && !is_scattered && !log.has_diverged() && !self.is_young(log, topic, partition) {
            return None;
        }
        let holding = self.live.get(&self.to).filter(|holding| !holding.deleted.contains(topic));
        let known = holding.and_then(|of| of.ends.get(topic, partition));
        let least = target.open().map(|open| open.real).or(log.end_on(self.to).filter(|end| *end < OPEN));
        let real = BrokerOffset(known.max(least).max(tail.map(|tail| target.offset(tail.end))).unwrap_or(0));
        let (copied, end) = target.ends(real);
        let (mut spans, shared) = self.history(
            &log.trimmed(self.to, &(0..real.0)),
            (&target, copied, is_scattered && !target.is_whole),
            topic,
            partition,
        );
        let ends = (shared, end.max(shared));
        let above_ceiling = self.ceiling(topic, partition).filter(|_| target.is_whole && !is_scattered);
        let above_ceiling = above_ceiling.and_then(|ceiling| log.above(ceiling, ends, &spans, start));
        let mut first = self.first_after(log, ends, above_ceiling, topic, partition);
        // A standby in sync has no other void tail.
        let has_partial_replay = matches!(target.stage(), Stage::Void(_));
        // Without a place nothing was acknowledged yet.
        let is_new = log.places(self.to).is_none() && log.own_spans().count() == 1;
        let is_in_sync = self.protects(topic)
            && undecided.is_none()
            && (is_new || (target.is_whole && (target.diverged().is_none() || has_partial_replay)));
        for late in target.within(copied.0..end.0).into_iter().filter(|_| !target.is_void()) {
            // Readers have gone on, so these records need new numbers. In a table they must stay before those that `from` will deliver.
            if self.tables.contains(topic)
                && target.foreign_tail().is_none()
                && end.0 <= log.late_limit(&target)
            {
                spans.push(late);
            } else {
                spans.push(Span { first: first.0, ..late });
                first = first.saturating_add(late.end - late.real);
            }
        }
        let recovered =
            tail.filter(|_| is_in_sync && self.in_sync.as_ref().is_some_and(|copy| copy.has_journal()));
        let settled = self.settled.as_ref().map_or(known, |ends| ends.get(topic, partition));
        let fenced_end = self.fenced.get(topic, partition).map(|end| log.virtual_offset(BrokerOffset(end)));
        let has_all_copies = fenced_end.is_some_and(|end| end <= copied);
        let may_get_copies = (settled.is_none() || self.has_overdue_copies) && !has_all_copies;
        if (is_in_sync && (is_new || settled.is_some() || recovered.is_some())) || !Rule::Jump.holds() {
            first = shared.max(VirtualOffset(log.open().first));
        } else if may_get_copies && target.open().is_some() && first > shared {
            first = GapMark::Screened.put_on(first.rounded_up());
        }
        if is_scattered {
            // The standby's own spans may have kept it from deleting their copies.
            let earliest = log.rest_from(0, start).first;
            spans
                .iter_mut()
                .for_each(|span| (span.real, span.first) = (span.offset(earliest), span.first.max(earliest)));
        }
        spans.retain(|span| span.end > span.real.max(start(span.cluster)));
        let has_all = spans.iter().all(|span| span.cluster == self.to);
        spans.extend(log.spans().iter().filter(|span| span.cluster.is_foreign()));
        spans.sort_by_key(|span| span.first);
        spans.push(Span::open(first.0, self.to, real.0));
        // Other clusters may have an outcome that the journal lacked. If it was in sync, no client is owed what follows.
        let shared = recovered.or(undecided).map_or(shared.0, |tail| tail.start);
        let after_switch = |places: Places| {
            if places.spans.is_empty() || places.cluster.is_foreign() {
                return places;
            }
            let is_source = places.cluster == self.from;
            let places = if is_source && recovered.is_some() { places.voided() } else { places };
            let places = places.diverging(shared, is_in_sync);
            // What it lacks could not be delivered late.
            if has_all || is_source { places } else { places.partial() }
        };
        Log::of(spans)?.placed(standbys.into_iter().map(after_switch).collect())
    }

    /// Whether the target was in sync for a topic.
    pub(super) fn protects(&self, topic: &str) -> bool {
        self.in_sync.as_ref().is_some_and(|copy| copy.is_synchronous(topic))
            && !self.unprotected.contains(topic)
    }

    /// The offset on `from` from which on no client knows any. A journal can put records into the log that no answer has named, and that
    /// only a read after the fence covers.
    fn ceiling(&self, topic: &str, partition: i32) -> Option<BrokerOffset> {
        let is_replayed = self.replayed.get(topic).is_some_and(|tails| tails.contains_key(&partition));
        let is_covered = !is_replayed || self.fenced.get(topic, partition).is_some();
        let is_plain = self.in_doubt.is_empty() && !self.protects(topic) && is_covered;
        let ceiling = self.ceilings.get(topic, partition).filter(|_| is_plain)?;
        Some(BrokerOffset(
            ceiling.max(self.exact.get(topic, partition).max(self.polled.get(topic, partition)).unwrap_or(0)),
        ))
    }

    /// The places of the target, and those of the standbys afterwards. A replayed tail is hidden on the source,
    /// because its transactions will be aborted there.
    fn exchanged(
        &self,
        log: &Log,
        is_scattered: bool,
        replayed: Option<&Range<i64>>,
    ) -> (Places, Vec<Places>) {
        let spans = log.active_spans().copied().collect();
        let mut source = Places { spans, is_whole: !is_scattered, ..Places::none(self.from) };
        if let Some(tail) = replayed {
            source = source.hiding_replayed(tail, log.open().offset(tail.end));
        }
        let mut all = [log.all_places(), &[source]].concat();
        let target =
            all.extract_if(.., |of| of.cluster == self.to).last().unwrap_or_else(|| Places::none(self.to));
        (target, all)
    }

    /// The closed spans after the switch, and the number at which they end. What the target lacks of them stays where it is.
    /// With `stays` its copy is of no use.
    fn history(
        &self,
        log: &Log,
        (target, copied, stays): (&Places, VirtualOffset, bool),
        topic: &str,
        partition: i32,
    ) -> (Vec<Span>, VirtualOffset) {
        let before = |number| {
            log.own_spans()
                .map(move |span| Span { end: span.offset(number), ..*span })
                .filter(|span| !span.is_empty())
        };
        if stays {
            // A span of unknown length is trimmed when its cluster is back.
            let end = match self.exact_end(topic, partition).or(self.polled_end(topic, partition)) {
                Some(end) => log.virtual_offset(end),
                None => log.in_doubt(log.open_start(), self.seconds),
            };
            return (before(end.0).collect(), end);
        }
        let lacking = target.spans.first().filter(|_| !target.is_whole && target.diverged().is_some());
        (before(lacking.map_or(0, |span| span.first)).chain(target.within(0..copied.0)).collect(), copied)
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
    fn first_after(
        &self,
        log: &Log,
        (shared, end): (VirtualOffset, VirtualOffset),
        above_ceiling: Option<VirtualOffset>,
        topic: &str,
        partition: i32,
    ) -> VirtualOffset {
        let exact = self.exact_end(topic, partition);
        let above = match exact.or(self.polled_end(topic, partition)).filter(|_| self.in_doubt.is_empty()) {
            Some(known) if exact.is_some() && (shared, end) == (log.virtual_offset(known), shared) => {
                return end;
            }
            Some(known) => log.with_room(known),
            None => log.in_doubt(log.open_start(), self.seconds),
        };
        above_ceiling.unwrap_or(above.max(end.with_room()))
    }
}

impl Log {
    /// The first new number if the ceiling is known. The target has the log's records up to `shared` in the spans `kept`, and its own up to `end`.
    /// `None`: no span would say where the gap begins, so [its end has to](Self::shown_start).
    fn above(
        &self,
        ceiling: BrokerOffset,
        (shared, end): (VirtualOffset, VirtualOffset),
        kept: &[Span],
        start: impl Fn(ClusterId) -> i64,
    ) -> Option<VirtualOffset> {
        let known = self.virtual_offset(ceiling).max(end);
        let has_records = kept.iter().any(|span| span.end > span.real.max(start(span.cluster)));
        // After a switch to a third cluster, only a gap shows that the numbers of the former one's tail are taken.
        if known == shared && (self.all_places().len() == 1 || !has_records) {
            return Some(shared);
        }
        has_records.then(|| known.saturating_add(MARKER_ROOM))
    }
}

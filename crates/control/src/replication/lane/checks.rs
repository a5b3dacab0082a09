//! Whether a lane may keep its partitions. It gives back those that have other leaders, topics or places now, or that somebody else has written to.

use super::{Copying, Lane, copying, roster::Kind};
use crate::replication::{
    grounds::Grounds,
    link::{Event, Link, Partition, RETRY_STOPPED, Side, View},
    partition::LaneEvent,
};
use pointsman_core::{
    Now, TopicPartition, fleet::Duty, limits::OFFSETS_INTERVAL, log::Places, snapshot::OneLog,
};
use std::{
    mem::{replace, take},
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};
use uuid::Uuid;

/// Time between two checks of all idle partitions, unless a topology changes. Each one is also checked as soon as a poll finds other
/// offsets, and in a synchronous lane as soon as the outcome can differ.
const IDLE_CHECK: Duration = Duration::from_secs(10);
/// In a first copy the grounds change all the time. So such checks are apart by so long for each partition of the copy, unless one is urgent.
const IDLE_PAUSE_PER_PARTITION: Duration = Duration::from_micros(100);

/// What was so at the last check.
#[derive(Default)]
pub(super) struct Checks {
    /// The next one is not left out.
    pub(super) is_requested: bool,
    /// From then on neither.
    due: Now,
    /// Revisions, of both clusters.
    topologies: [u64; 2],
    /// Grows when even idle partitions have to be checked at once.
    urgency: u64,
    /// The logs. A migration closes a place without a change of any topology.
    published: Weak<OneLog>,
    pub(super) idle: IdleChecks,
}

/// The same for the idle partitions.
#[derive(Default)]
pub(super) struct IdleChecks {
    /// When all of them were last checked.
    at: Now,
    /// Something has changed since.
    pub(super) are_outdated: bool,
    /// Only in a synchronous lane.
    grounds: Option<Grounds>,
    start_changes: u64,
    /// The standby's last poll.
    polled: Option<Now>,
}

/// One check of a lane's partitions, in the order of their names.
struct Pass<'a> {
    link: &'a Link,
    view: &'a View,
    holder: &'a Side,
    nodes: [i32; 2],
    kind: Kind,
    /// That of the last partition.
    topic: Option<Topic>,
}

/// What is the same for all partitions of a topic.
struct Topic {
    name: Arc<str>,
    ids: Option<[Uuid; 2]>,
    belongs_to_lane: bool,
}

impl Lane {
    pub(super) fn check(&mut self) {
        let Some(has_all_idle) = self.begin_check() else { return };
        let (link, view) = (&*self.link, self.link.view());
        let mut pass =
            Pass { link, view: &view, holder: &self.source, nodes: self.nodes, kind: self.kind, topic: None };
        self.partitions.retain(|log, copying| pass.keeps(log, copying));
        let (starts, mut count) = (copying::start_changes(link, &view), 0);
        let has_same_starts = replace(&mut self.checks.idle.start_changes, starts) == starts;
        self.idle.retain(|log, copying| {
            if !has_all_idle && copying.is_as_checked(link, &view, log, has_same_starts) {
                return true;
            }
            count += 1;
            copying.note_check(link, &view, log);
            pass.keeps(log, copying)
        });
        if count > 0 {
            tracing::trace!(cluster = &*link.target.cluster.name, "{count} idle partitions were checked");
        }
    }

    /// Returns whether the check covers all idle partitions; `None`: none is due.
    fn begin_check(&mut self) -> Option<bool> {
        let (link, last, now) = (&self.link, &mut self.checks, self.link.now());
        let urgency = link.around.transactional.revision() + link.urgent_checks.load(Ordering::Relaxed);
        let topologies = [&self.source, &link.target].map(|side| side.cluster.topology.load().revision);
        let published = Arc::downgrade(&link.view().published);
        let polled = if self.idle.is_empty() { last.idle.polled } else { link.target.cluster.ends.polled() };
        let is_urgent = replace(&mut last.urgency, urgency) != urgency;
        let has_moves = replace(&mut last.topologies, topologies) != topologies;
        let has_new_logs = !replace(&mut last.published, published).ptr_eq(&last.published);
        let is_polled = replace(&mut last.idle.polled, polled) != polled;
        let is_due = take(&mut last.is_requested) || now >= last.due || self.source.id != link.source.id;
        if !(is_urgent || has_moves || has_new_logs || is_polled || is_due) {
            return None;
        }
        last.due = now + OFFSETS_INTERVAL;
        let grounds = (self.kind.is_synchronous && !self.idle.is_empty()).then(|| Grounds::of(link));
        last.idle.are_outdated |= has_moves || grounds != last.idle.grounds;
        last.idle.grounds = grounds;
        let pause = link.for_all_partitions(IDLE_PAUSE_PER_PARTITION).saturating_sub(OFFSETS_INTERVAL);
        let pause = if last.idle.are_outdated { pause.min(IDLE_CHECK) } else { IDLE_CHECK };
        let has_all_idle = is_urgent || now >= last.idle.at + pause;
        if has_all_idle {
            (last.idle.at, last.idle.are_outdated) = (now, false);
        }
        Some(has_all_idle)
    }
}

impl Pass<'_> {
    /// Otherwise it has given the partition back.
    fn keeps(&mut self, log @ (name, index): &TopicPartition, copying: &Copying) -> bool {
        let Self { link, holder, .. } = *self;
        let (&Topic { ids, belongs_to_lane, .. }, spans) = (self.topic(name), link.log(log));
        let places = spans.places(link.target.id).filter(|places| places.diverged().is_none());
        let is_same =
            ids == Some(copying.ids) && places.and_then(Places::shift) == Some(copying.cursor.shift);
        let copies = &link.target.cluster.ends;
        let stays = is_same
            && belongs_to_lane
            && link.partitions().get(log).is_some_and(|known| self.is_to_copy(log, known, copying))
            && copying.checked.holds(link, log, &spans)
            && (holder.id == link.source.id
                || spans.own_spans().any(|span| (span.cluster, span.end) == (holder.id, copying.rest.end)))
            && spans.end_on(link.target.id).is_none_or(|end| copies.start(name, *index) < Some(end))
            && [holder.leader(log), link.target.leader(log)] == self.nodes.map(Ok)
            // A poll may be older than the last write.
            && copies.end_since(name, *index, copying.active_at).is_none_or(|end| end == copying.cursor.offset);
        if !is_same {
            link.send(log, Event::Lane(LaneEvent::Continues(None)));
        }
        if !stays {
            link.give_back(log, Ok(()));
        }
        stays
    }

    fn topic(&mut self, name: &Arc<str>) -> &Topic {
        self.topic.take_if(|last| last.name != *name);
        self.topic.get_or_insert_with(|| Topic {
            name: name.clone(),
            ids: self.link.topic_ids(name),
            belongs_to_lane: self.link.is_transactional(name) == self.kind.is_transactional
                && (self.view.wants)(name),
        })
    }

    fn is_to_copy(&self, log: &TopicPartition, known: &Partition, copying: &Copying) -> bool {
        let now = self.link.now();
        self.link.duty(self.view, log, known) == Duty::Copy
            && !known.is_replayed
            && !known.is_cut
            && !known.memory.has_lagged(copying.longest_lag, now)
            && (known.alarm.is_none() || now < copying.checked.at + RETRY_STOPPED / 2)
    }
}

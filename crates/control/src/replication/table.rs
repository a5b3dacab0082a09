//! The owner of the state of all partitions of one copier. Its tasks send [events](Event), and get the state only to read.
//!
//! An event takes effect at once, on the thread of its sender. So a lane has recorded its progress before it releases an answer, and no
//! synchronous write waits for a further task (`docs/decisions/0065-custody.md`).

use super::partition::{Event, FleetEvent, Owner, Partition};
use pointsman_core::{
    Now, TopicPartition,
    fleet::{CopyReport, Others, PartitionSet, Remark},
    limits::{MANY_PARTITIONS, OFFSETS_INTERVAL, READINESS_PROBLEM, REPORTED_TOPICS},
    log::ClusterId,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Deref, Range, RangeBounds},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};
use tokio::{runtime::Handle, sync::Notify, time::sleep};

pub(super) type Revisions = BTreeMap<Arc<str>, u64>;

pub(super) struct Partitions {
    standby: ClusterId,
    table: Mutex<Table>,
    /// Whether one of them has ever needed an operator, or was found cut. Until then the reconcile loop needs no lock.
    has_had_alarm: AtomicBool,
    /// Grows after each event that is not [routine](Event::is_routine).
    revision: AtomicU64,
    /// For each topic with a partition: the revision after its last such event, apart from measurements. Locked after `table`.
    revisions: Mutex<Revisions>,
    /// Wakes the report.
    pub(super) news: Notify,
}

#[derive(Default)]
struct Table {
    partitions: BTreeMap<TopicPartition, Partition>,
    /// They were listed while both clusters answered.
    is_listed: bool,
    /// See [`CopyReport::has_tried_all`]. It stays true.
    has_tried_all: bool,
    /// What each partition has last heard.
    others: Others,
    leads: bool,
    /// [`CopyReport::taken`] if that is not exact, and else empty. Followers leave all of it to the leader.
    overflow: PartitionSet,
    /// The partitions have not heard of that yet.
    has_new_overflow: bool,
    /// See [`CopyReport::unaudited`]. Empty on the leader.
    unaudited: BTreeSet<Arc<str>>,
    /// On the leader: the topics that others list there, and whose audits it has begun.
    auditing: BTreeSet<Arc<str>>,
}

/// All partitions. It holds a lock, so its holder must send no event.
pub(super) struct Reading<'a>(MutexGuard<'a, Table>);

/// What a report or an alarm depends on.
#[derive(PartialEq, Eq)]
struct Summary {
    is_troubled: bool,
    is_taken: bool,
    is_tried: bool,
    needs_audit: bool,
    needs_operator: bool,
    is_cut: bool,
}

impl Partitions {
    pub(super) fn new(standby: ClusterId, others: Others, leads: bool) -> Self {
        let table = Mutex::new(Table { others, leads, ..Table::default() });
        let (has_had_alarm, revision, revisions, news) = Default::default();
        Self { standby, table, has_had_alarm, revision, revisions, news }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn read(&self) -> Reading<'_> {
        Reading(self.lock())
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    pub(super) fn revisions(&self) -> MutexGuard<'_, Revisions> {
        self.revisions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Raises the revisions. Call it after the change.
    pub(super) fn note_change(&self, topic: &Arc<str>) {
        let mut revisions = self.revisions();
        revisions.insert(topic.clone(), self.revision.fetch_add(1, Ordering::Release) + 1);
    }

    /// `None`: none of them has an alarm.
    pub(super) fn read_alarms(&self) -> Option<Reading<'_>> {
        self.has_had_alarm.load(Ordering::Relaxed).then(|| self.read())
    }

    /// An event of a partition that is not listed has no effect.
    pub(super) fn send(&self, log: &TopicPartition, event: Event, now: Now) {
        if let Some(partition) = self.lock().partitions.get_mut(log) {
            self.apply(&log.0, partition, event, now);
        }
    }

    /// Sends each partition the event that `review` has for it.
    pub(super) fn review(&self, now: Now, review: impl FnMut(&TopicPartition, &Partition) -> Option<Event>) {
        self.review_range(.., now, review);
    }

    /// The same for the partitions of one topic.
    pub(super) fn review_topic(
        &self,
        topic: &Arc<str>,
        now: Now,
        review: impl FnMut(&TopicPartition, &Partition) -> Option<Event>,
    ) {
        self.review_range(keys(topic, i32::MAX), now, review);
    }

    fn review_range(
        &self,
        range: impl RangeBounds<TopicPartition>,
        now: Now,
        mut review: impl FnMut(&TopicPartition, &Partition) -> Option<Event>,
    ) {
        for (log, partition) in self.lock().partitions.range_mut(range) {
            if let Some(event) = review(log, partition) {
                self.apply(&log.0, partition, event, now);
            }
        }
    }

    fn apply(&self, topic: &Arc<str>, partition: &mut Partition, event: Event, now: Now) {
        let before = Summary::of(partition);
        let is_measurement = matches!(event, Event::Measured(..));
        let may_reword = matches!(event, Event::Returned(Err(_)));
        let (is_routine, custody) = (event.is_routine(partition), partition.custody.clone());
        partition.apply(event, self.standby, now);
        if is_measurement && !is_routine {
            self.revision.fetch_add(1, Ordering::Release);
        } else if !is_routine || partition.custody != custody {
            self.note_change(topic);
        }
        let after = Summary::of(partition);
        if after.needs_operator || after.is_cut {
            self.has_had_alarm.store(true, Ordering::Relaxed);
        }
        if after != before || (may_reword && after.needs_operator) {
            self.news.notify_one();
        }
    }

    /// Keeps an entry for so many partitions of each of these topics, and for those that a task still has. `is_up`: both clusters answer.
    pub(super) fn list<'a>(
        &self,
        topics: impl Iterator<Item = &'a Arc<str>>,
        count: impl Fn(&str) -> i32,
        is_up: bool,
        now: Now,
    ) {
        let table = &mut *self.lock();
        let before = (table.partitions.len(), table.is_listed);
        let is_busy = |partition: &Partition| !matches!(partition.owner, Owner::Survey | Owner::Peer);
        for topic in topics {
            let indexes = 0..count(topic);
            let surplus = (topic.clone(), indexes.end)..(topic.clone(), i32::MAX);
            if table.partitions.extract_if(surplus, |_, partition| !is_busy(partition)).count() > 0 {
                self.note_change(topic);
            }
            if table.partitions.range(keys(topic, i32::MAX)).next().is_none() {
                self.revisions().remove(topic);
            }
            if table.partitions.range(keys(topic, indexes.end)).count() == indexes.len() {
                continue;
            }
            for index in indexes {
                table.partitions.entry((topic.clone(), index)).or_insert_with(|| {
                    let (mut partition, remark) =
                        (Partition::default(), remark(&table.others, &table.overflow, topic, index));
                    self.apply(
                        topic,
                        &mut partition,
                        Event::Fleet(FleetEvent::Heard(remark, table.leads)),
                        now,
                    );
                    partition
                });
            }
            self.note_change(topic);
        }
        table.unaudited.retain(|topic| count(topic) > 0);
        table.is_listed |= is_up;
        if (table.partitions.len(), table.is_listed) != before {
            self.news.notify_one();
        }
    }

    /// The standby may have compacted a topic by a wrong policy.
    pub(super) fn doubt(&self, topic: &Arc<str>, now: Now) {
        let table = &mut *self.lock();
        table.unaudited.insert(topic.clone());
        self.settle_audits(table, now);
        self.news.notify_one();
    }

    /// Takes the reports of the others. Returns whether a partition may have to move.
    pub(super) fn hear(&self, others: &Others, leads: bool, now: Now) -> bool {
        let (table, mut has_moves) = (&mut *self.lock(), false);
        if std::mem::take(&mut table.has_new_overflow) || (&table.others, table.leads) != (others, leads) {
            let has_new_role = table.leads != leads;
            (table.others, table.leads) = (others.clone(), leads);
            if !leads {
                table.overflow = PartitionSet::default();
            }
            for ((topic, index), partition) in &mut table.partitions {
                let before = partition.custody.clone();
                self.apply(
                    topic,
                    partition,
                    Event::Fleet(FleetEvent::Heard(remark(others, &table.overflow, topic, *index), leads)),
                    now,
                );
                has_moves |= partition.custody != before;
                if has_new_role && !leads && partition.memory.is_in_doubt() {
                    table.unaudited.insert(topic.clone());
                    self.apply(topic, partition, Event::AuditDue(false), now);
                }
            }
        }
        self.settle_audits(table, now) || has_moves
    }

    /// The leader begins each audit that is asked for, and a follower drops those that have ended. Returns whether one begins.
    fn settle_audits(&self, table: &mut Table, now: Now) -> bool {
        let Table { partitions, others, unaudited, auditing, .. } = table;
        if !table.leads {
            auditing.clear();
            unaudited.retain(|topic| !others.is_audited(topic));
            return false;
        }
        let is_listed = |topic: &&Arc<str>| partitions.range(keys(topic, i32::MAX)).next().is_some();
        let asked = BTreeSet::from_iter(others.unaudited().filter(is_listed).cloned());
        let due = Vec::from_iter(asked.difference(auditing).cloned().chain(std::mem::take(unaudited)));
        *auditing = asked;
        for topic in &due {
            for (_, partition) in partitions.range_mut(keys(topic, i32::MAX)) {
                self.apply(topic, partition, Event::AuditDue(true), now);
            }
        }
        !due.is_empty()
    }

    pub(super) fn report(&self, term: u32) -> CopyReport {
        let table = &mut *self.lock();
        table.has_tried_all = table.has_tried_all || table.is_tried();
        let is_listed = |partition: &Partition| {
            partition.is_troubled() || partition.own_need().is_some() || partition.custody.is_taken()
        };
        let listed = Vec::from_iter(table.partitions.iter().filter(|(_, partition)| is_listed(partition)));
        let set = |is_in: fn(&Partition) -> bool| {
            let found = listed.iter().filter(|(_, partition)| is_in(partition));
            PartitionSet::of(found.map(|((topic, index), _)| (&**topic, *index)))
        };
        let is_audited = |topic: &&Arc<str>| {
            table.partitions.range(keys(topic, i32::MAX)).all(|(_, partition)| !partition.memory.needs_audit)
        };
        let report = CopyReport {
            term,
            has_tried_all: table.has_tried_all,
            troubled: set(Partition::is_troubled),
            stopped: set(|partition| partition.own_need().is_some()),
            reasons: reasons(&listed),
            taken: set(|partition| partition.custody.is_taken()),
            unaudited: table.unaudited.iter().take(REPORTED_TOPICS).cloned().collect(),
            audited: table.auditing.iter().filter(is_audited).cloned().collect(),
        };
        let overflow = if report.taken.is_exact() { PartitionSet::default() } else { report.taken.clone() };
        if overflow != table.overflow {
            (table.overflow, table.has_new_overflow) = (overflow, true);
            self.news.notify_one();
        }
        report
    }
}

impl Table {
    /// Whether this copier has tried each partition that is its work.
    fn is_tried(&self) -> bool {
        let is_tried = |partition: &Partition| match partition.owner {
            Owner::Peer => !(self.leads && partition.custody.remark().is_troubled),
            _ => partition.is_tried,
        };
        self.is_listed && self.partitions.values().all(is_tried)
    }
}

impl Reading<'_> {
    /// Whether each partition was tried by some instance, so that every lasting fault is known here.
    pub(super) fn are_all_tried(&self) -> bool {
        self.0.others.have_tried_all() && self.0.is_tried()
    }

    /// Whether this instance waits for the leader's audit of a topic.
    pub(super) fn is_unaudited(&self, topic: &str) -> bool {
        self.0.unaudited.contains(topic)
    }
}

impl Deref for Reading<'_> {
    type Target = BTreeMap<TopicPartition, Partition>;

    fn deref(&self) -> &Self::Target {
        &self.0.partitions
    }
}

impl Summary {
    fn of(partition: &Partition) -> Self {
        Self {
            is_troubled: partition.is_troubled(),
            is_taken: partition.custody.is_taken(),
            is_tried: partition.is_tried || partition.owner == Owner::Peer,
            needs_audit: partition.memory.needs_audit,
            needs_operator: partition.need().is_some(),
            is_cut: partition.is_cut,
        }
    }
}

impl Drop for Partitions {
    fn drop(&mut self) {
        free_later(&mut self.lock().partitions);
    }
}

/// What an operator has to do, for the first topics.
fn reasons(partitions: &[(&TopicPartition, &Partition)]) -> BTreeMap<Arc<str>, Arc<str>> {
    let mut reasons = BTreeMap::new();
    let needs = partitions.iter().filter_map(|((topic, _), partition)| Some((topic, partition.own_need()?)));
    for (topic, why) in needs {
        if reasons.len() < REPORTED_TOPICS && !reasons.contains_key(topic) {
            let words = String::from_iter(why.to_string().chars().take(READINESS_PROBLEM));
            reasons.insert(topic.clone(), words.into());
        }
    }
    reasons
}

fn remark(others: &Others, overflow: &PartitionSet, topic: &str, index: i32) -> Remark {
    let remark = others.remark(topic, index);
    Remark { is_taken: remark.is_taken || overflow.has(topic, index), ..remark }
}

/// Those of the first partitions of a topic.
fn keys(topic: &Arc<str>, count: i32) -> Range<TopicPartition> {
    (topic.clone(), 0)..(topic.clone(), count)
}

/// Frees a large table when clients have gone on.
pub(super) fn free_later<T: Send + 'static>(table: &mut BTreeMap<TopicPartition, T>) {
    if table.len() > MANY_PARTITIONS
        && let Ok(runtime) = Handle::try_current()
    {
        let table = std::mem::take(table);
        runtime.spawn(async move {
            sleep(OFFSETS_INTERVAL).await;
            drop(table);
        });
    }
}

#[cfg(test)]
mod tests;

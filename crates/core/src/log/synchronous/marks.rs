//! How far a standby has each log, and what answers are waiting for. A copier raises the marks, which wakes the sessions.

use crate::{
    TopicPartition,
    log::journal::{GroupOffsets, Note},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeBounds, RangeInclusive},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    task::Waker,
};
use uuid::Uuid;

/// With the topic's [identity](crate::log::Topics::identity), because a topic that is created again begins at 0. Nil while the topic is unknown.
pub type PartitionId = (TopicPartition, Uuid);

/// A standby has to have a partition, with all records before a number.
#[derive(Debug, Clone)]
pub struct Need {
    /// The partition.
    pub of: PartitionId,
    /// The number.
    pub number: i64,
    /// A writer waits. Readers wait out an open transaction, so for them that is no reason to go on without the standby.
    pub is_write: bool,
}

/// The place of an unmet need in one list, and the [losses](Marks::losses) when all of that list were last noted.
#[derive(Debug, Default)]
pub struct Obstacle(Mutex<Option<(usize, u64)>>);

/// The highest numbers that answers have waited for; −1: none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    /// By anybody.
    pub number: i64,
    /// By a writer.
    pub written: i64,
}

/// What a copier has to bring to its standby, apart from known records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Job {
    /// The offsets of a group for these partitions.
    Commit(Arc<str>, Vec<TopicPartition>),
    /// What the producer with this id on the active cluster has just committed, if no journal names its offsets.
    Transaction(i64),
    /// The present records with their markers, and then only these offsets. A write of others could undo a newer commit.
    Records {
        /// The producer whose transaction has to end first.
        producer: Option<i64>,
        /// By group.
        offsets: BTreeMap<Arc<str>, BTreeSet<TopicPartition>>,
    },
    /// All partitions with their stable records, and all offsets.
    Stable,
    /// Also the records behind open transactions.
    Everything,
    /// For its journal.
    Note(Box<Note>),
}

/// What the journal of a standby has of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Journaled {
    /// They count once the copy has reached the first.
    pub numbers: Range<i64>,
    /// The last leader epoch in which the active cluster is known to have had them.
    pub epoch: i32,
}

/// A job for one standby. Dropping it cancels it.
#[derive(Debug)]
pub struct Errand {
    /// What is to be done.
    pub job: Job,
    done: Mutex<(bool, Option<Waker>)>,
}

/// The marks of one standby in one term. Partitions and in-flight requests bound its size.
#[derive(Debug, Default)]
pub struct Marks(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    copied: BTreeMap<PartitionId, Mark>,
    journaled: BTreeMap<PartitionId, Journaled>,
    waiting: BTreeMap<PartitionId, Waiting>,
    epochs: BTreeMap<PartitionId, Epochs>,
    /// Without those that a [helper](super::Delegation) has.
    errands: Vec<Weak<Errand>>,
    /// How many of them were left when the dropped ones were last removed.
    errands_kept: usize,
    /// Only while a helper waits in place of this instance: the number and the leader epoch that it has vouched for.
    vouched: Option<BTreeMap<PartitionId, (i64, i32)>>,
    /// Grows with each request that a task of the copier has to act on.
    news: u64,
    /// Grows each time that marks or needs are forgotten.
    losses: u64,
    listeners: Vec<Waker>,
}

#[derive(Debug, Clone, Copy)]
struct Mark {
    number: i64,
    /// A lane of this instance raises it without being asked.
    is_local: bool,
}

/// Leader epochs of the active cluster. After an unclean election new records get offsets that the mark covers, so it counts only after a check.
#[derive(Debug, Clone, Copy)]
struct Epochs {
    /// `None`: this instance has not checked the copy, and may have missed any election.
    checked: Option<i32>,
    seen: i32,
}

#[derive(Debug)]
struct Waiting {
    wanted: Wanted,
    tasks: Vec<(i64, Waker)>,
}

impl Job {
    /// [`Job::Records`] for the offsets that a journal names.
    pub fn records<'a>(producer: Option<i64>, noted: impl IntoIterator<Item = &'a GroupOffsets>) -> Self {
        let mut offsets = BTreeMap::<Arc<str>, BTreeSet<TopicPartition>>::new();
        for (group, commits) in noted.into_iter().flatten() {
            offsets.entry(group.clone()).or_default().extend(commits.iter().map(|(log, ..)| log.clone()));
        }
        Self::Records { producer, offsets }
    }

    /// The producer that waits for a barrier.
    pub fn producer(&self) -> Option<i64> {
        match self {
            Self::Transaction(id) => Some(*id),
            Self::Records { producer, .. } => *producer,
            Self::Commit(..) | Self::Stable | Self::Everything | Self::Note(_) => None,
        }
    }
}

impl Marks {
    /// Whether all needs are [met](Self::meets) that count. While the `obstacle` of the last call stands, the others are not visited:
    /// each arriving mark wakes the task, so the time would grow with the square of their number.
    pub fn meets_all(
        &self,
        needs: &[Need],
        counts: impl Fn(&Need) -> bool,
        obstacle: &Obstacle,
        waker: Option<&Waker>,
    ) -> bool {
        let is_unmet = |at: &usize| counts(&needs[*at]) && !self.meets(&needs[*at], waker);
        let (losses, mut known) = (self.losses(), lock(&obstacle.0));
        if known.is_some_and(|(at, losses_then)| losses_then == losses && is_unmet(&at)) {
            return false;
        }
        // Each unmet one has to be noted.
        let last = (0..needs.len()).filter(is_unmet).max();
        // Without a waker, nobody would learn that one of the others is forgotten.
        *known = last.filter(|_| waker.is_some()).map(|at| (at, losses));
        last.is_none()
    }

    /// Whether a need is met. Otherwise it is noted, and `waker` is woken when it may be.
    pub fn meets(&self, need: &Need, waker: Option<&Waker>) -> bool {
        let mut table = lock(&self.0);
        let mark = table.mark(&need.of);
        if mark.is_some_and(|mark| mark.number >= need.number) {
            return true;
        }
        let nobody = Waiting { wanted: Wanted { number: -1, written: -1 }, tasks: Vec::new() };
        let Waiting { wanted, tasks } = table.waiting.entry(need.of.clone()).or_insert(nobody);
        let (is_new, before) = (wanted.number < 0, *wanted);
        wanted.number = wanted.number.max(need.number);
        if need.is_write {
            wanted.written = wanted.written.max(need.number);
        }
        if let Some(waker) = waker {
            match tasks.iter_mut().find(|(_, known)| known.will_wake(waker)) {
                Some((number, _)) => *number = need.number.min(*number),
                None => tasks.push((need.number, waker.clone())),
            }
        }
        let has_risen = *wanted != before;
        if (is_new && !mark.is_some_and(|mark| mark.is_local)) || (has_risen && table.vouched.is_some()) {
            table.announce();
        }
        false
    }

    /// The number before which the standby is known to have all records; −1: it may lack the partition.
    pub fn copied(&self, of: &PartitionId) -> i64 {
        lock(&self.0).mark(of).map_or(-1, |mark| mark.number)
    }

    /// The same for the copy without the journal, also while it waits for a check.
    pub fn relied_on(&self, of: &PartitionId) -> i64 {
        lock(&self.0).copied.get(of).map_or(-1, |mark| mark.number)
    }

    /// Sets that number. `is_local`: this instance copies the partition.
    pub fn set(&self, of: &PartitionId, number: i64, is_local: bool) {
        let mut table = lock(&self.0);
        table.copied.insert(of.clone(), Mark { number, is_local });
        wake_met(table, of);
    }

    /// Replaces what is known of the journal.
    pub fn set_journaled(&self, all: BTreeMap<PartitionId, Journaled>) {
        let mut table = lock(&self.0);
        let awaited =
            Vec::from_iter(table.waiting.keys().filter(|partition| all.contains_key(partition)).cloned());
        table.journaled = all;
        drop(table);
        awaited.iter().for_each(|partition| wake_met(lock(&self.0), partition));
    }

    /// Takes a leader epoch of the active cluster, and returns whether the copy has to be checked. A first check is due only while somebody waits.
    pub fn note_epoch(&self, of: &PartitionId, epoch: i32) -> bool {
        let mut table = lock(&self.0);
        // Epoch 0 follows no election.
        let first = Epochs { checked: (epoch <= 0).then_some(epoch), seen: epoch };
        let epochs = match table.epochs.get_mut(of) {
            Some(epochs) => epochs,
            None => table.epochs.entry(of.clone()).or_insert(first),
        };
        epochs.seen = epochs.seen.max(epoch);
        let epochs = *epochs;
        let is_due = epochs.checked.is_some() || table.waiting.contains_key(of);
        is_due && !epochs.allow(table.copied.get(of)) && table.vouched_mark(of).is_none()
    }

    /// The newest leader epoch that was noted; −1: none.
    pub(super) fn newest_epoch(&self, of: &PartitionId) -> i32 {
        lock(&self.0).epochs.get(of).map_or(-1, |epochs| epochs.seen)
    }

    /// The leader of this epoch has all that the copy has.
    pub fn note_check(&self, of: &PartitionId, epoch: i32) {
        let mut table = lock(&self.0);
        // Without topic ids, the epochs of a topic that was created again begin anew.
        let known = table.epochs.get(of).filter(|known| known.checked <= Some(epoch));
        let seen = known.map_or(epoch, |known| known.seen.max(epoch));
        table.epochs.insert(of.clone(), Epochs { checked: Some(epoch), seen });
        wake_met(table, of);
    }

    /// Forgets the epochs of partitions that are gone.
    pub fn forget_epochs(&self, mut is_gone: impl FnMut(&PartitionId) -> bool) {
        lock(&self.0).epochs.retain(|of, _| !is_gone(of));
    }

    /// No lane of this instance has the partition any more.
    pub fn release(&self, partition: &TopicPartition) {
        let mut table = lock(&self.0);
        table.copied.range_mut(with_any_id(partition)).for_each(|(_, mark)| mark.is_local = false);
        table.announce();
    }

    /// The needs that are not met.
    pub fn wanted(&self) -> BTreeMap<PartitionId, Wanted> {
        lock(&self.0).waiting.iter().map(|(of, waiting)| (of.clone(), waiting.wanted)).collect()
    }

    /// Forgets the marks and the needs of some partitions. Whoever still waits is woken, and asks again.
    pub fn forget(&self, is_stale: impl FnMut(&PartitionId) -> bool) {
        lock(&self.0).forget(.., is_stale);
    }

    /// The same for one partition, without a visit of the others. `id`: only for this identity of its topic.
    pub fn forget_partition(&self, partition: &TopicPartition, id: Option<Uuid>) {
        lock(&self.0).forget(with_any_id(partition), |of| id.is_none_or(|id| of.1 == id));
    }

    /// Grows each time that a mark or a need is [forgotten](Self::forget).
    pub fn losses(&self) -> u64 {
        lock(&self.0).losses
    }

    /// Gives the copier a job.
    pub fn ask(&self, job: Job) -> Arc<Errand> {
        let (errand, mut table) = (Arc::new(Errand { job, done: Mutex::default() }), lock(&self.0));
        table.add_errand(&errand);
        errand
    }

    /// The errands that somebody waits for, and that this instance has to do.
    pub fn errands(&self) -> Vec<Arc<Errand>> {
        let mut table = lock(&self.0);
        if table.vouched.is_some() {
            return Vec::new();
        }
        table.prune_errands();
        open_errands(&table.errands)
    }

    /// Sets whether a helper waits in place of this instance.
    pub(super) fn set_delegated(&self, is_delegated: bool) {
        let mut table = lock(&self.0);
        if table.vouched.is_some() != is_delegated {
            table.vouched = is_delegated.then(BTreeMap::new);
            table.announce();
        }
    }

    /// Takes the errands out for a helper.
    pub(super) fn give_away(&self) -> Vec<Arc<Errand>> {
        open_errands(&std::mem::take(&mut lock(&self.0).errands))
    }

    /// Takes one of them back.
    pub(super) fn recall(&self, errand: &Arc<Errand>) {
        lock(&self.0).add_errand(errand);
    }

    /// Takes a helper's word for the records before a number, as the leader of this epoch has them.
    pub(super) fn set_vouched(&self, of: &PartitionId, number: i64, epoch: i32) {
        let mut table = lock(&self.0);
        let Some(all) = &mut table.vouched else { return };
        let known = all.entry(of.clone()).or_insert((number, epoch));
        if (known.1, known.0) < (epoch, number) {
            *known = (number, epoch);
        }
        wake_met(table, of);
    }

    /// Whether an errand has come since `seen`, or a need that no lane serves. Otherwise the next one wakes the task.
    pub fn has_news(&self, seen: &mut u64, waker: &Waker) -> bool {
        let mut table = lock(&self.0);
        if !table.listeners.iter().any(|known| known.will_wake(waker)) {
            table.listeners.push(waker.clone());
        }
        std::mem::replace(seen, table.news) != table.news
    }
}

impl Table {
    /// `None` also while it waits for a check.
    fn mark(&self, of: &PartitionId) -> Option<Mark> {
        self.own_mark(of).into_iter().chain(self.vouched_mark(of)).max_by_key(|mark| mark.number)
    }

    fn vouched_mark(&self, of: &PartitionId) -> Option<Mark> {
        let (number, epoch) = *self.vouched.as_ref()?.get(of)?;
        let is_current = self.epochs.get(of).is_none_or(|epochs| epochs.seen <= epoch);
        is_current.then_some(Mark { number, is_local: false })
    }

    fn own_mark(&self, of: &PartitionId) -> Option<Mark> {
        let epochs = self.epochs.get(of);
        let copy =
            *self.copied.get(of).filter(|mark| epochs.is_none_or(|epochs| epochs.allow(Some(mark))))?;
        let rest = self.journaled.get(of).filter(|rest| {
            rest.numbers.contains(&copy.number) && epochs.is_none_or(|epochs| epochs.seen <= rest.epoch)
        });
        Some(Mark { number: rest.map_or(copy.number, |rest| rest.numbers.end), ..copy })
    }

    fn forget(
        &mut self,
        range: impl RangeBounds<PartitionId> + Clone,
        mut is_stale: impl FnMut(&PartitionId) -> bool,
    ) {
        let marks = self.copied.extract_if(range.clone(), |of, _| is_stale(of)).count();
        if let Some(vouched) = &mut self.vouched {
            vouched.extract_if(range.clone(), |of, _| is_stale(of)).for_each(drop);
        }
        let ended = Vec::from_iter(self.waiting.extract_if(range, |of, _| is_stale(of)));
        self.losses += u64::from(marks + ended.len() > 0);
        ended.into_iter().flat_map(|(_, waiting)| waiting.tasks).for_each(|(_, task)| task.wake());
    }

    /// Prunes only a list that has doubled. Otherwise the time for errands that wait together would grow with their square.
    fn add_errand(&mut self, errand: &Arc<Errand>) {
        if self.errands.len() >= 2 * self.errands_kept {
            self.prune_errands();
        }
        self.errands.push(Arc::downgrade(errand));
        self.announce();
    }

    fn prune_errands(&mut self) {
        self.errands.retain(|errand| errand.strong_count() > 0);
        self.errands_kept = self.errands.len();
    }

    fn announce(&mut self) {
        self.news += 1;
        self.listeners.drain(..).for_each(Waker::wake);
    }
}

impl Epochs {
    /// Whether a mark counts. A lane gets only a copy that was checked.
    fn allow(self, mark: Option<&Mark>) -> bool {
        match self.checked {
            Some(checked) => self.seen <= checked,
            None => mark.is_some_and(|mark| mark.is_local),
        }
    }
}

impl Errand {
    /// Whether the standby has it. Otherwise `waker` is woken when it has.
    pub fn is_done(&self, waker: Option<&Waker>) -> bool {
        let mut done = lock(&self.done);
        if waker.is_some() {
            done.1 = waker.cloned();
        }
        done.0
    }

    /// The standby has it.
    pub fn finish(&self) {
        let (_, task) = std::mem::replace(&mut *lock(&self.done), (true, None));
        task.into_iter().for_each(Waker::wake);
    }
}

fn with_any_id(partition: &TopicPartition) -> RangeInclusive<PartitionId> {
    (partition.clone(), Uuid::nil())..=(partition.clone(), Uuid::max())
}

fn open_errands(all: &[Weak<Errand>]) -> Vec<Arc<Errand>> {
    all.iter().filter_map(Weak::upgrade).filter(|errand| !errand.is_done(None)).collect()
}

fn wake_met(mut table: MutexGuard<'_, Table>, of: &PartitionId) {
    let Some(Mark { number, .. }) = table.mark(of) else { return };
    let Some(waiting) = table.waiting.get_mut(of) else { return };
    let woken = Vec::from_iter(waiting.tasks.extract_if(.., |(wanted, _)| *wanted <= number));
    if waiting.wanted.number <= number {
        table.waiting.remove(of);
    }
    drop(table);
    woken.into_iter().for_each(|(_, task)| task.wake());
}

pub(super) fn lock<T>(cell: &Mutex<T>) -> MutexGuard<'_, T> {
    cell.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errands_that_wait_together_are_visited_a_constant_number_of_times() {
        let (marks, mut waiting, mut visits) = (Marks::default(), Vec::new(), 0);
        let listed = || lock(&marks.0).errands.len();

        for _ in 0..5_000 {
            // A cancelled errand shows whether the list was walked.
            drop(marks.ask(Job::Stable));
            let before = listed();
            waiting.push(marks.ask(Job::Everything));
            visits += if listed() <= before { before } else { 0 };
        }

        assert!(visits <= 4 * waiting.len(), "{visits}");
        assert!(marks.errands().iter().map(Arc::as_ptr).eq(waiting.iter().map(Arc::as_ptr)));
    }

    fn needs(count: i32) -> Vec<Need> {
        let need = |index| Need { of: (("orders".into(), index), Uuid::nil()), number: 1, is_write: true };
        (0..count).map(need).collect()
    }

    #[test]
    fn needs_that_wait_together_are_visited_a_constant_number_of_times() {
        let (marks, needs, obstacle) = (Marks::default(), needs(1_000), Obstacle::default());
        let visits = std::cell::Cell::new(0);
        let counts = |_: &Need| visits.replace(visits.get() + 1) < usize::MAX;

        for need in &needs {
            assert!(!marks.meets_all(&needs, counts, &obstacle, Some(Waker::noop())));
            marks.set(&need.of, 1, true);
        }

        assert!(marks.meets_all(&needs, counts, &obstacle, None));
        assert_eq!(visits.get(), 3 * needs.len());
    }

    #[test]
    fn a_need_that_is_forgotten_while_another_holds_up_its_list_is_noted_again() {
        let (marks, needs, obstacle) = (Marks::default(), needs(3), Obstacle::default());
        let wanted = || {
            assert!(!marks.meets_all(&needs, |_| true, &obstacle, Some(Waker::noop())));
            Vec::from_iter(marks.wanted().into_keys().map(|((_, index), _)| index))
        };
        marks.set(&needs[0].of, 1, true);
        assert_eq!(wanted(), [1, 2]);

        marks.forget_partition(&needs[1].of.0, None);
        assert_eq!(wanted(), [1, 2]);
        marks.forget_partition(&needs[0].of.0, Some(Uuid::max()));
        assert_eq!(wanted(), [1, 2]);
        marks.forget_partition(&needs[0].of.0, Some(Uuid::nil()));
        assert_eq!(wanted(), [0, 1, 2]);
    }

    #[test]
    fn cancelled_errands_do_not_pile_up() {
        let marks = Marks::default();
        let waiting = Vec::from_iter((0..10).map(|_| marks.ask(Job::Everything)));

        (0..1_000).for_each(|_| drop(marks.ask(Job::Stable)));

        assert!(lock(&marks.0).errands.len() <= 2 * waiting.len());
    }
}

//! Where the logs of one cluster begin and end, as last polled.

use super::{CleanupPolicies, Growth, LogOffsets, growth::Notes, topology::is_cluster_local};
use crate::{Now, limits};
use std::{
    collections::{BTreeSet, VecDeque},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

/// Enough for two usual periods of [`Growth`].
const ROUNDS: usize = 64;

/// Where the logs of one cluster begin and end. The control plane polls it, the standby's too; snapshots share it.
#[derive(Debug, Default)]
pub struct LogEndOffsets {
    known: Mutex<Known>,
    tracks_all: AtomicBool,
    /// Each copier that writes to the cluster has a clone.
    copiers: Arc<()>,
}

/// A cluster [has copies](LogEndOffsets::has_copies) for as long as this is kept.
#[derive(Debug)]
#[must_use]
pub struct CopyTarget {
    _count: Arc<()>,
}

#[derive(Debug, Default)]
struct Known {
    ends: LogOffsets,
    /// How often ends were taken in, and that count at the time of each end.
    reads: i64,
    read_in: LogOffsets,
    starts: LogOffsets,
    start_changes: u64,
    polled: Option<Now>,
    policies: Arc<CleanupPolicies>,
    /// When the last rounds of polls began that have read any end, each with `reads` before it.
    rounds: VecDeque<(Now, i64)>,
    /// See [`LogEndOffsets::set_sweep`].
    sweep: usize,
    growth: Notes,
    /// See [`LogEndOffsets::note_lively`].
    lively: BTreeSet<Arc<str>>,
    /// See [`LogEndOffsets::note_awaited`].
    is_awaited: bool,
}

impl Known {
    fn ends_after<'a>(&self, topics: impl Iterator<Item = &'a Arc<str>>, reads: i64) -> LogOffsets {
        let mut ends = LogOffsets::default();
        for topic in topics {
            let read_in = self.read_in.in_topic(topic);
            ends.set_all(topic, self.ends.of(topic).filter(|(index, _)| read_in(*index) > Some(reads)));
        }
        ends
    }
}

impl LogEndOffsets {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the offsets of a topic are polled, so that it can have a log.
    pub fn tracks(&self, topic: &str) -> bool {
        !topic.starts_with("__") || (self.tracks_all() && !is_cluster_local(topic))
    }

    /// Whether that includes the topics of clients that begin with `__`. So it is with replication, which also needs their [`Growth`].
    #[inline]
    pub fn tracks_all(&self) -> bool {
        self.tracks_all.load(Relaxed)
    }

    /// From now on it does.
    pub fn track_all(&self) {
        self.tracks_all.store(true, Relaxed);
    }

    /// Whether a copier of this instance writes to the cluster. A new first offset may then be a loss of copies.
    pub fn has_copies(&self) -> bool {
        Arc::strong_count(&self.copiers) > 1
    }

    /// From now on one does.
    pub fn add_copier(&self) -> CopyTarget {
        CopyTarget { _count: self.copiers.clone() }
    }

    /// Takes end offsets in. An offset below 0 is none.
    pub fn take_ends<'a>(&self, polled: impl Iterator<Item = (&'a Arc<str>, i32, i64)>) {
        let mut known = self.known();
        known.reads += 1;
        let read = known.reads;
        for (topic, partition, end) in polled.filter(|p| p.2 >= 0) {
            if self.tracks_all() && end > known.ends.get(topic, partition).unwrap_or(0) {
                known.growth.note_end(topic, partition, end);
            }
            known.ends.set(topic, partition, end);
            known.read_in.set(topic, partition, read);
        }
    }

    /// A round of polls has ended. It `began` at a time, and with this value of [`reads`](Self::reads).
    pub fn end_round(&self, began: (Now, i64), now: Now) {
        let Known { ends, reads, rounds, sweep, growth, .. } = &mut *self.known();
        if self.tracks_all() && *reads > began.1 {
            // The leader's rounds may be slower than those of this instance.
            let period = *sweep + *sweep / 4;
            rounds.push_back(began);
            rounds.drain(..rounds.len().saturating_sub(ROUNDS.max(3 * period)));
            growth.rotate(ends, period, now);
        }
    }

    /// It takes so many rounds to poll all ends. The [`Growth`] goes back at least that far.
    pub fn set_sweep(&self, rounds: usize) {
        self.known().sweep = rounds;
    }

    /// An answer says that a log is at least so long. The caller vouches for the index.
    pub fn note_end(&self, topic: &Arc<str>, partition: i32, end: i64) {
        let mut known = self.known();
        if end > known.ends.get(topic, partition).unwrap_or(0) {
            known.growth.note_end(topic, partition, end);
        }
    }

    /// The same for a partition that the topology lacks.
    pub fn note_unknown_end(&self) {
        self.known().growth.note_unknown_end();
    }

    /// The same for a committed offset, which a direct consumer may have chosen freely.
    pub fn note_commit(&self, topic: &Arc<str>, partition: i32, offset: i64) {
        if let Some(end) = self.end(topic, partition) {
            self.note_end(topic, partition, offset.min(end.saturating_add(limits::GROWTH_UNKNOWN)));
        }
    }

    /// A batch is about to be sent. `place`: `None` if the topology lacks its partition.
    pub fn note_batch(&self, place: Option<(&Arc<str>, i32)>, records: i64) {
        self.known().growth.note_batch(place, records);
    }

    /// The logs of a topic are about to grow, because its copy is behind.
    pub fn note_lively(&self, topic: &Arc<str>) {
        self.known().lively.insert(topic.clone());
    }

    /// The topics that the next poll must not leave out: those noted since the last call, and those that have grown lately.
    pub fn take_lively(&self) -> BTreeSet<Arc<str>> {
        let known = &mut *self.known();
        let mut lively = std::mem::take(&mut known.lively);
        lively.extend(known.growth.topics().cloned());
        lively
    }

    /// Only the next poll can show that a quiet partition has new records to copy.
    pub fn note_awaited(&self) {
        self.known().is_awaited = true;
    }

    /// Whether that was noted since the last call.
    pub fn take_awaited(&self) -> bool {
        std::mem::take(&mut self.known().is_awaited)
    }

    /// What this instance has noted; `None`: it has not polled since the notes began, or they are incomplete.
    pub fn growth(&self, now: Now) -> Option<Growth> {
        self.known().growth.growth(now)
    }

    /// The ends from polls that have begun at this time or later.
    pub fn ends_since(&self, since: Now) -> LogOffsets {
        let known = self.known();
        let Some(&(_, reads)) = known.rounds.iter().find(|(began, _)| *began >= since) else {
            return LogOffsets::default();
        };
        known.ends_after(known.ends.topics(), reads)
    }

    /// Every broker has answered a poll that began at `begun`.
    pub fn set_polled(&self, begun: Now) {
        self.known().polled = Some(begun);
    }

    /// Takes first offsets in.
    pub fn take_starts<'a>(&self, polled: impl Iterator<Item = (&'a Arc<str>, i32, i64)>) {
        let mut known = self.known();
        for (topic, partition, start) in polled.filter(|p| p.2 >= 0) {
            if known.starts.get(topic, partition) != Some(start) {
                known.starts.set(topic, partition, start);
                known.start_changes += 1;
            }
        }
    }

    /// Which of the logs are compacted.
    pub fn policies(&self) -> Arc<CleanupPolicies> {
        self.known().policies.clone()
    }

    /// Replaces [`policies`](Self::policies).
    pub fn set_policies(&self, policies: CleanupPolicies) {
        self.known().policies = Arc::new(policies);
    }

    /// Forgets topics that are gone.
    pub fn retain(&self, keep: impl Fn(&str) -> bool) {
        let mut known = self.known();
        known.ends.retain(&keep);
        known.read_in.retain(&keep);
        known.starts.retain(&keep);
        known.start_changes += 1;
        known.growth.retain(&keep);
    }

    /// The first offset of a partition's log.
    pub fn start(&self, topic: &str, partition: i32) -> Option<i64> {
        self.known().starts.get(topic, partition)
    }

    /// The end offset of a partition's log: of the next record that is written.
    pub fn end(&self, topic: &str, partition: i32) -> Option<i64> {
        self.known().ends.get(topic, partition)
    }

    /// Grows each time that ends are taken in.
    pub fn reads(&self) -> i64 {
        self.known().reads
    }

    /// Like [`end`](Self::end), if it was read after [`reads`](Self::reads) had this value. A partition without a leader keeps its last end.
    pub fn end_after(&self, topic: &str, partition: i32, reads: i64) -> Option<i64> {
        let known = self.known();
        known.ends.get(topic, partition).filter(|_| known.read_in.get(topic, partition) > Some(reads))
    }

    /// Like [`end`](Self::end), if a round of polls has read it that began after this time. A round covers only a part of a large broker.
    pub fn end_since(&self, topic: &str, partition: i32, since: Now) -> Option<i64> {
        let known = self.known();
        let (_, reads) = known.rounds.get(known.rounds.partition_point(|(began, _)| *began <= since))?;
        known.ends.get(topic, partition).filter(|_| known.read_in.get(topic, partition) > Some(*reads))
    }

    /// [`end_after`](Self::end_after) for all partitions of these topics.
    pub fn ends_after<'a>(&self, topics: impl Iterator<Item = &'a Arc<str>>, reads: i64) -> LogOffsets {
        self.known().ends_after(topics, reads)
    }

    /// Whether a topic holds records, as far as is known: a partition that was not polled yet may.
    pub fn holds_records(&self, topic: &str, partitions: usize) -> bool {
        let known = self.known();
        let holds = |partition| {
            let start = known.starts.get(topic, partition).unwrap_or(0);
            known.ends.get(topic, partition).is_none_or(|end| end > start)
        };
        (0..).take(partitions).any(holds)
    }

    /// When the last poll began that every broker has answered.
    pub fn polled(&self) -> Option<Now> {
        self.known().polled
    }

    /// All end offsets as of now.
    pub fn all(&self) -> LogOffsets {
        self.known().ends.clone()
    }

    /// All first offsets as of now.
    pub fn starts(&self) -> LogOffsets {
        self.known().starts.clone()
    }

    /// Grows each time that a first offset changes, which is rare.
    pub fn start_changes(&self) -> u64 {
        self.known().start_changes
    }

    /// All end offsets as of now, bounded by [`limits::SWITCH_POINT`].
    pub fn freeze(&self) -> LogOffsets {
        self.known().ends.first(limits::SWITCH_POINT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_vouches_only_for_the_ends_that_it_has_read() {
        let (ends, topic) = (LogEndOffsets::default(), Arc::from("a"));
        ends.track_all();
        for (second, partition) in [(1, 0), (3, 1)] {
            let began = (Now::from_secs(second), ends.reads());
            ends.take_ends([(&topic, partition, 5)].into_iter());
            ends.end_round(began, began.0);
        }

        let since = |second| [0, 1].map(|partition| ends.end_since("a", partition, Now::from_secs(second)));

        assert_eq!([0, 2, 3].map(since), [[Some(5); 2], [None, Some(5)], [None; 2]]);
    }

    #[test]
    fn only_a_new_first_offset_counts_as_a_change() {
        let (ends, topic) = (LogEndOffsets::default(), Arc::from("a"));

        let changes = [0, 0, 7, 7].map(|start| {
            ends.take_starts([(&topic, 0, start)].into_iter());
            ends.start_changes()
        });

        assert_eq!(changes, [1, 1, 2, 2]);
    }

    #[test]
    fn an_end_that_a_later_poll_has_missed_is_not_recent() {
        let (ends, [a, b]) = (LogEndOffsets::default(), ["a".into(), "b".into()]);
        ends.take_ends([(&a, 0, 5), (&a, 1, 6)].into_iter());
        let reads = ends.reads();
        ends.take_ends([(&a, 1, 6), (&b, 0, 7)].into_iter());

        assert_eq!(Vec::from_iter(ends.ends_after([&a].into_iter(), reads).known()), [(&a, 1, 6)]);
    }
}

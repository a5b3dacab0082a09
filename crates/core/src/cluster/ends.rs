//! Where the logs of one cluster begin and end, as last polled.

use super::{CleanupPolicies, LogOffsets, topology::is_cluster_local};
use crate::{Now, limits};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Where the logs of one cluster begin and end. The control plane polls it, the standby's too; snapshots share it.
#[derive(Debug, Default)]
pub struct LogEndOffsets(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    ends: LogOffsets,
    /// How often ends were taken in, and that count at the time of each end.
    reads: i64,
    read_in: LogOffsets,
    starts: LogOffsets,
    polled: Option<Now>,
    policies: Arc<CleanupPolicies>,
    tracks_all: bool,
}

impl LogEndOffsets {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the offsets of a topic are polled, so that it can have a log.
    pub fn tracks(&self, topic: &str) -> bool {
        !topic.starts_with("__") || (self.tracks_all() && !is_cluster_local(topic))
    }

    /// Whether that includes the topics of clients that begin with `__`.
    pub fn tracks_all(&self) -> bool {
        self.known().tracks_all
    }

    /// From now on it does.
    pub fn track_all(&self) {
        self.known().tracks_all = true;
    }

    /// Takes end offsets in. An offset below 0 is none.
    pub fn take_ends<'a>(&self, polled: impl Iterator<Item = (&'a Arc<str>, i32, i64)>) {
        let mut known = self.known();
        known.reads += 1;
        let read = known.reads;
        for (topic, partition, end) in polled.filter(|p| p.2 >= 0) {
            known.ends.set(topic, partition, end);
            known.read_in.set(topic, partition, read);
        }
    }

    /// Every broker has answered a poll that began at `begun`.
    pub fn set_polled(&self, begun: Now) {
        self.known().polled = Some(begun);
    }

    /// Takes first offsets in.
    pub fn take_starts<'a>(&self, polled: impl Iterator<Item = (&'a Arc<str>, i32, i64)>) {
        let mut known = self.known();
        polled.filter(|p| p.2 >= 0).for_each(|(topic, partition, at)| known.starts.set(topic, partition, at));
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

    /// [`end_after`](Self::end_after) for all partitions of these topics.
    pub fn ends_after<'a>(&self, topics: impl Iterator<Item = &'a Arc<str>>, reads: i64) -> LogOffsets {
        let (known, mut ends) = (self.known(), LogOffsets::default());
        for topic in topics {
            let read_in = known.read_in.in_topic(topic);
            ends.set_all(topic, known.ends.of(topic).filter(|(index, _)| read_in(*index) > Some(reads)));
        }
        ends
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

    /// All end offsets as of now, bounded by [`limits::SWITCH_POINT`].
    pub fn freeze(&self) -> LogOffsets {
        self.known().ends.first(limits::SWITCH_POINT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_that_a_later_poll_has_missed_is_not_recent() {
        let (ends, [a, b]) = (LogEndOffsets::default(), ["a".into(), "b".into()]);
        ends.take_ends([(&a, 0, 5), (&a, 1, 6)].into_iter());
        let reads = ends.reads();
        ends.take_ends([(&a, 1, 6), (&b, 0, 7)].into_iter());

        assert_eq!(Vec::from_iter(ends.ends_after([&a].into_iter(), reads).known()), [(&a, 1, 6)]);
    }
}

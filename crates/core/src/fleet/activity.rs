//! Which topics of a standby may have grown lately. A failover reads only their ends again (`docs/decisions/0045-prepared-failover.md`).

use crate::{Now, cluster::LogOffsets, limits::ENDS_WAIT};
use pointsman_wire::crc::crc32c;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// How long a topic stays in use after its last copy has shown. The leader has to poll all ends within that time.
const IN_USE: Duration = Duration::from_secs(10);
/// A report names no more topics for one standby: some 20 KB.
const REPORTED: usize = 2_000;

/// Of all topics but these, the standby has long shown every copy that was sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InUse {
    /// Checksums of their names. A collision only costs a read.
    topics: BTreeSet<u32>,
    /// For how long at least. Instances share no clock.
    quiet: Duration,
}

/// What one copier has sent, and what the polls of its standby have shown.
#[derive(Debug)]
pub struct Activity {
    begun: Now,
    /// Where copies will end that no poll has shown yet.
    sent: LogOffsets,
    polled: LogOffsets,
    used_at: BTreeMap<Arc<str>, Now>,
}

/// The other instances that copy a chain. One that has gone reports nothing.
#[derive(Debug, Default)]
pub struct Copying {
    present: BTreeSet<Arc<str>>,
    left_at: Option<Now>,
    first_seen: Option<Now>,
}

impl InUse {
    /// No topic, with no writer that has ended.
    const NONE: Self = Self { topics: BTreeSet::new(), quiet: IN_USE };

    /// An unknown writer has ended at this time, and may have had copies in flight.
    fn after(ended: Now, now: Now) -> Self {
        Self { quiet: now.saturating_sub(ended + ENDS_WAIT).min(IN_USE), topics: BTreeSet::new() }
    }

    /// What holds for the writers of both.
    #[must_use]
    pub fn with(mut self, other: &Self) -> Self {
        self.topics.extend(&other.topics);
        Self { quiet: self.quiet.min(other.quiet), ..self }
    }

    /// Whether the ends of a topic have to be read again.
    pub fn has(&self, topic: &str) -> bool {
        self.topics.contains(&crc32c(topic.as_bytes()))
    }

    /// A poll that has begun since this time has the final ends of all other topics.
    pub fn quiet_since(&self, now: Now) -> Now {
        now.saturating_sub(self.quiet)
    }

    /// Whether it is small enough for etcd.
    pub fn fits_report(&self) -> bool {
        self.topics.len() <= REPORTED
    }
}

impl Activity {
    /// For a copier that begins now.
    pub fn new(polled: LogOffsets, begun: Now) -> Self {
        Self { begun, sent: LogOffsets::default(), polled, used_at: BTreeMap::new() }
    }

    /// Call it before a write that will end at this offset.
    pub fn note_sent(&mut self, topic: &Arc<str>, partition: i32, end: i64) {
        self.sent.set(topic, partition, end.max(self.sent.get(topic, partition).unwrap_or(0)));
    }

    /// Call it before an answer relies on this end. Its writer may have gone.
    pub fn note_seen(&mut self, topic: &Arc<str>, partition: i32, end: i64) {
        if end > self.polled.get(topic, partition).unwrap_or(0) {
            self.note_sent(topic, partition, end);
        }
    }

    /// Takes the standby's polled ends in, and returns the number of topics in use. `exists`: whether it still has a topic.
    pub fn note_poll(&mut self, polled: LogOffsets, exists: impl Fn(&str) -> bool, now: Now) -> usize {
        let moved = polled.topics().filter(|topic| polled.row(topic) != self.polled.row(topic));
        self.used_at.extend(moved.chain(self.sent.topics()).map(|topic| (topic.clone(), now)));
        self.used_at.retain(|_, at| now < *at + IN_USE);
        let sent = std::mem::take(&mut self.sent);
        for topic in sent.topics().filter(|topic| exists(topic)) {
            let shown = polled.in_topic(topic);
            self.sent.set_all(topic, sent.of(topic).filter(|(index, end)| shown(*index) < Some(*end)));
        }
        self.polled = polled;
        self.used_at.len()
    }

    /// The names of those topics. Some may be there twice.
    pub fn topics_in_use(&self) -> Vec<Arc<str>> {
        self.used_at.keys().chain(self.sent.topics()).cloned().collect()
    }

    /// It stays true until the next write.
    pub fn in_use(&self, now: Now) -> InUse {
        let topics = self.topics_in_use().into_iter().map(|topic| crc32c(topic.as_bytes()));
        InUse { topics: topics.collect(), ..InUse::after(self.begun, now) }
    }
}

impl Copying {
    /// Takes the instances of a view in. All others have lost their permit.
    pub fn note(&mut self, present: BTreeSet<Arc<str>>, now: Now) {
        if !self.present.is_subset(&present) {
            self.left_at = Some(now);
        }
        self.present = present;
        self.first_seen.get_or_insert(now);
    }

    /// Since when no other instance has had a permit; `None`: there was no view yet.
    pub fn complete_since(&self) -> Option<Now> {
        self.left_at.max(self.first_seen)
    }

    /// What holds for those that have gone.
    pub fn of_former(&self, now: Now) -> InUse {
        self.left_at.map_or(InUse::NONE, |at| InUse::after(at, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn ends(end: i64) -> LogOffsets {
        let mut ends = LogOffsets::default();
        ends.set(&"t".into(), 1, end);
        ends
    }

    fn is_in_use(activity: &mut Activity, polled: i64, second: u64) -> bool {
        activity.note_poll(ends(polled), |_| true, Now::from_secs(second));
        activity.in_use(Now::from_secs(second)).has("t")
    }

    #[test]
    fn a_topic_is_in_use_until_ten_seconds_after_its_last_copy_or_foreign_record_has_shown() {
        let mut activity = Activity::new(ends(5), Now::ZERO);
        assert!(!is_in_use(&mut activity, 5, 1));
        [7, 6].into_iter().for_each(|end| activity.note_sent(&"t".into(), 1, end));

        let polls = [(6, 2), (6, 50), (7, 60), (7, 69), (7, 70), (8, 71)];

        let found = polls.map(|(end, second)| is_in_use(&mut activity, end, second));
        assert_eq!(found, [true, true, true, true, false, true]);
    }

    #[test]
    fn copies_to_a_deleted_topic_are_forgotten() {
        let mut activity = Activity::new(ends(5), Now::ZERO);
        activity.note_sent(&"t".into(), 1, 7);
        let poll = |second| activity.note_poll(LogOffsets::default(), |_| false, Now::from_secs(second));
        assert_eq!([1, 11].map(poll), [1, 0]);
    }

    #[test]
    fn no_poll_counts_from_before_a_copier_began_or_an_instance_left() {
        let (mut copying, at) = (Copying::default(), Now::from_secs);
        let own = Activity::new(ends(0), at(92)).in_use(at(100));
        let since = |(present, second): (&str, u64)| {
            copying.note(present.split(' ').map(Into::into).collect(), at(second));
            copying.of_former(at(100)).with(&own).quiet_since(at(100)).as_secs()
        };
        assert_eq!([("a b", 94), ("b c", 95), ("a b c", 98)].map(since), [93, 96, 96]);
    }

    #[test]
    fn a_copy_of_a_former_writer_counts_as_soon_as_it_is_seen() {
        let mut activity = Activity::new(ends(5), Now::ZERO);
        let is_in_use = |end| {
            activity.note_seen(&"t".into(), 1, end);
            activity.in_use(Now::ZERO).has("t")
        };
        assert_eq!([5, 6].map(is_in_use), [false, true]);
    }

    proptest! {
        /// In each step a copy is sent, one arrives, its sender polls, or time passes.
        #[test]
        fn any_poll_that_counts_for_an_idle_topic_has_all_copies(steps in prop::collection::vec(0..5_u8, 0..80)) {
            let (mut activity, mut now, mut sent, mut arrivals) = (Activity::new(ends(0), Now::ZERO), Now::ZERO, 0, Vec::new());
            for step in steps {
                let end = i64::try_from(arrivals.len()).expect("few");
                match step {
                    0 => {
                        sent += 1;
                        activity.note_sent(&"t".into(), 1, sent);
                    }
                    1 | 2 if end < sent => arrivals.push(now),
                    3 => _ = activity.note_poll(ends(end), |_| true, now),
                    _ => now += Duration::from_secs(4),
                }
                let in_use = activity.in_use(now);
                let shown = arrivals.iter().filter(|at| **at <= in_use.quiet_since(now)).count();
                prop_assert!(in_use.has("t") || i64::try_from(shown) == Ok(sent));
            }
        }
    }
}

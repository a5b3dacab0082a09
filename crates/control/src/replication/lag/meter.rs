//! The measurement of all copies, each second. It visits the partitions only of topics that have changed or are behind.

use super::{Common, Standing};
use crate::replication::{
    journal::Kept,
    link::{Event, Link},
    partition::Measured,
    table::Revisions,
};
use pointsman_core::{
    Now, TopicPartition,
    cluster::LogOffsets,
    limits::{COPY_READY_COMMITS, COPY_READY_LAG, PARTITION_PAUSE},
    log::{Log, Logs, Stage, standby::Flaw},
    observe::replication::{CopyProgress, TopicCopy},
};
use std::{
    collections::{BTreeMap, VecDeque},
    mem::{replace, take},
    sync::Arc,
    time::Duration,
};

/// Former ends that are kept of a partition that is behind. Beyond that every second one is dropped, which overstates the lag.
const MARKS: usize = 32;

/// The last measurement.
#[derive(Default)]
pub(super) struct Meter {
    inputs: Inputs,
    topics: BTreeMap<Arc<str>, Reading>,
}

/// What was so before a measurement.
#[derive(Default)]
struct Inputs {
    revisions: Revisions,
    logs: Logs,
    /// On the active cluster, and on the standby.
    starts: [LogOffsets; 2],
    ends: [LogOffsets; 2],
    journaled: BTreeMap<TopicPartition, Kept>,
}

/// The result for one topic.
struct Reading {
    common: Common,
    copy: TopicCopy,
    is_ready: bool,
    /// By partition, for those that are behind.
    marks: BTreeMap<i32, Marks>,
    /// Only other inputs can change it: no partition is behind, needs an operator, or has a span on a third cluster.
    is_lasting: bool,
    /// When it was taken.
    at: Now,
}

/// The ends of a log that its copy has not reached, each with the time at which the first record after the former one was seen.
#[derive(Default)]
struct Marks(VecDeque<(i64, Now)>);

impl Meter {
    pub(super) fn measure(&mut self, link: &Link) -> CopyProgress {
        let (now, before) = (link.now(), replace(&mut self.inputs, Inputs::of(link)));
        let (mut readings, inputs) = (take(&mut self.topics), &self.inputs);
        // A topic that is far from ready is measured again only after this, unless its inputs change.
        let pause = link.for_all_partitions(PARTITION_PAUSE).saturating_sub(super::INTERVAL);
        for topic in inputs.revisions.keys() {
            let is_unaudited = link.partitions().is_unaudited(topic);
            let common = Common { is_unaudited, ..Common::of(link, topic) };
            let reading = match readings.remove(topic) {
                Some(last)
                    if last.holds(common, now.saturating_sub(pause)) && inputs.agree(&before, topic) =>
                {
                    last
                }
                last => {
                    let marks = last.map(|last| last.marks).unwrap_or_default();
                    Reading::new(link, inputs, (topic, common), marks)
                }
            };
            let has_place = |log: &Log| log.places(link.target.id).is_some();
            if reading.copy.lag_records > 0 && inputs.logs.of(topic).unwrap_or_default().iter().any(has_place)
            {
                link.target.cluster.ends.note_lively(topic);
            }
            if reading.copy.partitions > 0 {
                self.topics.insert(topic.clone(), reading);
            }
        }
        CopyProgress {
            is_ready: link.is_up() && self.topics.values().all(|reading| reading.is_ready),
            commits_age_seconds: link.commits_copied.borrow().map(|at| now.saturating_sub(at).as_secs()),
            journal_bytes: link.journal.read(|journal| journal.bytes),
            journal_error: link.journal.error(),
            topics: self.topics.values().map(|reading| reading.copy.clone()).collect(),
        }
    }
}

impl Inputs {
    fn of(link: &Link) -> Self {
        let revisions = link.table.revisions().clone();
        let polled = [&link.source, &link.target].map(|side| &side.cluster.ends);
        Self {
            revisions,
            logs: link.view().logs.clone(),
            starts: polled.map(|offsets| offsets.starts()),
            ends: polled.map(|offsets| offsets.all()),
            journaled: link.unstable_in_journal(),
        }
    }

    fn agree(&self, other: &Self, topic: &Arc<str>) -> bool {
        let is_journaled = |inputs: &Self| {
            inputs.journaled.range((topic.clone(), 0)..(topic.clone(), i32::MAX)).next().is_some()
        };
        let mut offsets = self.starts.iter().zip(&other.starts).chain(self.ends.iter().zip(&other.ends));
        self.revisions.get(topic) == other.revisions.get(topic)
            && self.logs.agrees(&other.logs, topic)
            && offsets.all(|(own, other)| own.row(topic) == other.row(topic))
            && !is_journaled(self)
            && !is_journaled(other)
    }
}

impl Reading {
    /// `marks`: those of the last reading.
    fn new(
        link: &Link,
        inputs: &Inputs,
        (topic, common): (&Arc<str>, Common),
        marks: BTreeMap<i32, Marks>,
    ) -> Self {
        tracing::trace!(cluster = &*link.target.cluster.name, "the partitions of {topic} are measured");
        let (now, plain, logs) =
            (link.now(), Log::new(link.source.id), inputs.logs.of(topic).unwrap_or_default());
        let [start, start_of_copy] = inputs.starts.each_ref().map(|starts| starts.in_topic(topic));
        let end = inputs.ends[0].in_topic(topic);
        let copy = TopicCopy { topic: topic.clone(), ..TopicCopy::default() };
        let (mut reading, mut alarm) =
            (Self { common, copy, is_ready: true, marks, is_lasting: false, at: now }, None);
        link.table.review_topic(topic, now, |key @ &(_, index), partition| {
            let log = usize::try_from(index).ok().and_then(|at| logs.get(at)).unwrap_or(&plain);
            let mut standing =
                Standing::of(link, (key, log), (partition, common), [start(index), end(index)]);
            let longest_copy = partition.measured.longest_copy.max(standing.copied);
            // A copy that has begun anew needs a stored place for each span.
            let lacks_spans = standing.copied < longest_copy.min(log.open().first);
            let journaled = inputs.journaled.get(key).filter(|unstable| {
                unstable.stable >= standing.copied && unstable.follows(partition, standing.copied)
            });
            let journaled =
                journaled.map_or(0, |unstable| standing.missing.min(unstable.numbers.end - standing.copied));
            (standing.copied, standing.missing) = (standing.copied + journaled, standing.missing - journaled);
            let lag = reading.lag(index, &standing, now);
            let Measured { was_empty, start, .. } = partition.measured;
            // A short copy is whole from its start, and the records that it lacks may be old.
            let lacks_history =
                standing.missing > 0 && (lacks_spans || (!was_empty && standing.missing == standing.records));
            standing.evidence.lag = lag.max(if lacks_history { COPY_READY_LAG } else { Duration::ZERO });
            reading.is_ready &= standing.is_left_out(link, key) || standing.evidence.flaw().is_none();
            standing.add_to(&mut reading.copy, || {
                common.reason(partition).map(|why| format!("partition {index}: {why}"))
            });
            if alarm.is_none() {
                alarm = partition.alarm.clone().map(|why| (key.clone(), why));
            }
            let first = start_of_copy(index).unwrap_or(0);
            let start = if first == start.0 { start } else { (first, now) };
            let measured = Measured { was_empty: standing.records == 0, longest_copy, start };
            ((measured, lag) != (partition.measured, partition.memory.lag))
                .then_some(Event::Measured(measured, lag))
        });
        if let Some((key, why)) = alarm {
            // For an instance that has just started, or has had the partition itself.
            link.announce(&key, Some(&why));
        }
        // The topic may have been created again, with fewer partitions.
        reading.marks.retain(|index, _| index.unsigned_abs() < reading.copy.partitions);
        reading.is_lasting = reading.marks.is_empty()
            && reading.copy.stopped_partitions == 0
            && !logs.iter().any(Log::is_scattered);
        reading
    }

    fn lag(&mut self, index: i32, standing: &Standing, now: Now) -> Duration {
        if standing.missing > 0 {
            return self.marks.entry(index).or_default().lag(standing, now);
        }
        self.marks.remove(&index);
        Duration::ZERO
    }

    /// Whether the same inputs would give it again, or it is far from ready and was taken after `since`.
    fn holds(&self, common: Common, since: Now) -> bool {
        let essence = |Common { is_same_topic, unapplied, is_unaudited, commits_age }| {
            let has_commits = commits_age.is_some_and(|age| age <= COPY_READY_COMMITS);
            (is_same_topic, unapplied, is_unaudited, has_commits)
        };
        let is_far = matches!(self.copy.flaw, Some(Flaw::Rejoining | Flaw::FirstCopy));
        (self.is_lasting || (is_far && self.at > since)) && essence(self.common) == essence(common)
    }
}

impl Marks {
    /// For how long the first record that the copy lacks has been known. It has to lack one.
    fn lag(&mut self, standing: &Standing, now: Now) -> Duration {
        let Self(marks) = self;
        marks.retain(|(end, _)| *end > standing.copied);
        if marks.len() >= MARKS {
            *marks = marks.make_contiguous().chunks(2).map(|two| (two[two.len() - 1].0, two[0].1)).collect();
        }
        if marks.back().is_none_or(|(end, _)| *end < standing.end) {
            // Nobody knows the age of what a returning copy lacks.
            let is_following = standing.evidence.stage == Stage::Following;
            marks.push_back((
                standing.end,
                if is_following { now } else { now.saturating_sub(COPY_READY_LAG) },
            ));
        }
        marks.front().map_or(Duration::ZERO, |(_, seen)| now.saturating_sub(*seen))
    }
}

//! What the loss of a cluster explains. The evidence is where readers stood and what brokers held, not how long anything took.

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use super::promises::{COPIED_WITHIN, Effect, Event, Mode, Promise};
use super::{Copied, Incident, Reader, Topic, Write, Writer};

/// The end of a lost log is known from a poll each second. Nobody can wait for the records behind it.
const UNPOLLED: Duration = Duration::from_millis(1_100);
/// The time that a new reader has for joining its group and reading the copied history.
const READ_WITHIN: Duration = Duration::from_secs(5);

/// A record among those that one writer has sent to one partition.
#[derive(Clone, Copy)]
pub(super) struct Place {
    /// The writer's index, and the partition.
    pub(super) stream: (usize, u32),
    /// The index in the writer's records.
    pub(super) index: usize,
}

/// For each id the index of its writer, and its index in that writer's records.
pub(super) type Written<'a> = HashMap<&'a str, (usize, usize)>;

/// An outage of a topic, with the positions of its readers.
pub(super) struct Outage<'a> {
    pub(super) time: Range<Duration>,
    pub(super) promise: &'static Promise,
    /// From the loss until the standby was active.
    failover: Range<Duration>,
    is_final: bool,
    /// The last time at which the lost cluster's acknowledgement can reach an application.
    pub(super) last_answer: Duration,
    /// With replication: what the standby had at the loss.
    copied: Option<&'a Copied>,
    /// The switch of a scattered log has just hidden the standby's old spans. Brokers still hold those records, but they are no copy.
    is_copying_anew: bool,
    /// The readers that ran at the loss, as they were then.
    running: Vec<Progress<'a>>,
    /// The readers that started from the beginning during the outage, as they were at its end.
    starting: Vec<Progress<'a>>,
}

/// What a reader had got at some time.
struct Progress<'a> {
    reader: &'a Reader,
    /// The index of the last record of each stream.
    positions: HashMap<(usize, u32), usize>,
    /// For each record that it got during the day, whether it had it by then.
    had: HashMap<&'a str, bool>,
}

impl<'a> Outage<'a> {
    pub(super) fn of(incident: &Incident, delay: Duration, topic: &'a Topic, ids: &Written) -> Option<Self> {
        let loss = incident.loss?;
        let time = incident.time.start..loss.until;
        let running = topic.readers.iter().filter(|reader| reader.started < time.start);
        let starting = topic.readers.iter().filter(|r| time.contains(&r.started) && !r.starts_at_end);
        let is_recent_switch = |other: &Incident| {
            (other.event, other.mode) == (Event::Switch, Mode::FirstCopy)
                && (other.time.start..other.time.end + 2 * COPIED_WITHIN).contains(&time.start)
        };
        Some(Self {
            promise: incident.promise(),
            failover: incident.time.clone(),
            is_final: loss.is_final,
            copied: topic.copies.iter().rfind(|copied| copied.at <= time.start),
            is_copying_anew: topic.incidents.iter().any(is_recent_switch),
            last_answer: time.start + delay,
            running: running
                .map(|reader| Progress::new(reader, time.start, ids).rewound(time.start, ids))
                .collect(),
            starting: starting.map(|reader| Progress::new(reader, time.end, ids)).collect(),
            time,
        })
    }

    /// Whether a record that was read at `at` may stand behind newer ones. `is_tail`: its reader's log begins with an older one.
    ///
    /// A record moves if a running reader passes over it. So does the tail of a log, whose end nobody knew at the loss. History that a
    /// starting reader has skipped is no such tail.
    pub(super) fn explains_late(&self, write: &Write, place: Place, at: Duration, is_tail: bool) -> bool {
        let was_needed =
            |running: &Progress| running.had.contains_key(&*write.id) && running.is_before(place);
        let has_skipped =
            |starting: &Progress| !starting.is_before(place) && starting.had.get(&*write.id) != Some(&true);
        let is_unpolled = write.acknowledged().is_none_or(|at| at + UNPOLLED >= self.time.start);
        let may_move = is_unpolled
            || self.running.iter().any(was_needed)
            || (is_tail && !self.starting.iter().any(has_skipped));
        let is_unread = self.promise.allows(Effect::UnreadLate) && self.may_hold(write) && may_move;
        let is_uncopied = self.may_strand(write) || (self.is_copying_anew && self.may_hold(write));
        at >= self.time.start && (is_unread || (self.promise.allows(Effect::UncopiedLate) && is_uncopied))
    }

    /// How many further offsets a record may have got by this time. A moved one has others on each siding.
    pub(super) fn new_offsets(&self, write: &Write, at: Duration) -> usize {
        // The lost cluster may also have a record that it has not acknowledged.
        if at < self.time.start || !(self.may_hold(write) || self.has_interrupted(write, at)) {
            0
        } else if self.promise.allows(Effect::MovedAgain) {
            usize::MAX
        } else {
            (self.promise.allows(Effect::UncopiedAgain) && !self.is_copied(write)).into()
        }
    }

    /// Whether a record that was read at this time had been in flight during the failover.
    pub(super) fn has_interrupted(&self, write: &Write, at: Duration) -> bool {
        write.sent <= self.failover.end && write.flight(at).end >= self.failover.start
    }

    /// Whether a record may be gone for good.
    pub(super) fn has_destroyed(&self, write: &Write) -> bool {
        self.is_final && self.promise.allows(Effect::UncopiedLost) && self.may_strand(write)
    }

    /// Whether readers may have to wait for a record until the cluster returns.
    pub(super) fn may_withhold(&self, write: &Write) -> bool {
        self.promise.allows(Effect::History)
            || (self.promise.allows(Effect::UncopiedLate) && self.may_strand(write))
    }

    /// Whether a reader that started during the outage passed over this record itself, after older ones. A group does so at a rejoin, once
    /// it has a commit. That excuses no other reader.
    pub(super) fn explains_own_skip(&self, reader: &Reader, write: &Write, place: Place) -> bool {
        let own = self.starting.iter().find(|starting| std::ptr::eq(starting.reader, reader));
        self.promise.allows(Effect::UnreadLate)
            && self.may_hold(write)
            && own.is_some_and(|own| !own.is_before(place) && own.had.get(&*write.id) == Some(&false))
    }

    /// Whether a reader of a table was running, and had not reached this record at the loss.
    pub(super) fn explains_miss(&self, reader: &Reader, write: &Write, place: Place) -> bool {
        let own = self.running.iter().find(|running| std::ptr::eq(running.reader, reader));
        self.may_hold(write) && own.is_some_and(|own| own.is_before(place))
    }

    /// Whether a writer's first fatal error since the loss, at `at`, can come from a commit that was in flight then.
    pub(super) fn explains_doubt(&self, writer: &Writer, at: Duration) -> bool {
        let since_loss = self.time.start..at;
        let is_first = !writer.errors.iter().any(|error| error.is_fatal && since_loss.contains(&error.at));
        let last =
            writer.writes.iter().rposition(|write| write.acknowledged().is_some_and(|time| time <= at));
        let next = writer.writes[last.map_or(0, |last| last + 1)..].iter().find(|write| !write.is_aborted());
        at >= self.time.start
            && self.promise.allows(Effect::Fenced)
            && is_first
            && last.is_none_or(|last| self.may_hold(&writer.writes[last]))
            && next.is_some_and(|write| write.transaction.is_some() && write.acknowledged().is_none())
    }

    /// Whether a reader that started during the outage had the time to get this record from the standby, but got it only at `at`.
    pub(super) fn withheld(&self, reader: &Reader, write: &Write, at: Duration, delay: Duration) -> bool {
        self.is_copied(write)
            && reader.started >= self.time.start
            && reader.started + READ_WITHIN + delay <= self.time.end
            && at >= self.time.end
    }

    /// Whether the lost cluster may have the only copy of a record.
    fn may_strand(&self, write: &Write) -> bool {
        self.may_hold(write) && !self.is_copied(write)
    }

    fn is_copied(&self, write: &Write) -> bool {
        self.copied.is_some_and(|copied| copied.ids.contains(&write.id))
    }

    /// Whether the lost cluster may have a record.
    fn may_hold(&self, write: &Write) -> bool {
        // Only its successor can acknowledge a commit that was sent after the loss.
        let is_continued = write.acknowledged().is_some() && write.commit_sent > Some(self.time.start);
        write.acknowledged().unwrap_or(write.sent) <= self.last_answer && !is_continued
    }
}

impl<'a> Progress<'a> {
    fn new(reader: &'a Reader, time: Duration, ids: &Written) -> Self {
        let (mut positions, mut had) = (HashMap::new(), HashMap::new());
        for read in &reader.reads {
            had.entry(&*read.id).or_insert(read.at < time);
            if let Some(&(writer, index)) = ids.get(&*read.id).filter(|_| read.at < time) {
                positions.insert((writer, read.partition), index);
            }
        }
        Self { reader, positions, had }
    }

    /// A group goes back to its last commit when it rejoins after the loss, and needs the records behind that again.
    fn rewound(mut self, lost: Duration, ids: &Written) -> Self {
        let Some(commits) = &self.reader.commits else { return self };
        let reset = self.reader.rewound.filter(|at| *at < lost).unwrap_or_default();
        self.positions.clear();
        for read in self.reader.reads.iter().filter(|read| read.at < lost) {
            let last = commits
                .iter()
                .rfind(|(at, partition, _)| (reset..lost).contains(at) && *partition == read.partition);
            if let Some(&(writer, index)) =
                ids.get(&*read.id).filter(|_| last.is_some_and(|last| read.offset < last.2))
            {
                self.positions.insert((writer, read.partition), index);
            }
        }
        self
    }

    fn is_before(&self, place: Place) -> bool {
        self.positions.get(&place.stream).is_none_or(|position| *position < place.index)
    }
}

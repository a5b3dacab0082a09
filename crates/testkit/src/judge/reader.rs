//! The rules for one reader.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use super::outage::Place;
use super::promises::Effect;
use super::{Evidence, Extent, Incident, Kind, Read, Reader, Verdict, Write, Writer};

/// What the readers of a topic have got so far. All have to agree.
#[derive(Default)]
pub(super) struct Offsets<'a> {
    /// The id at each partition, epoch and offset.
    ids: HashMap<(u32, i32, u64), &'a str>,
    /// The offsets of each id, with a time at which it had them.
    offsets: HashMap<&'a str, BTreeMap<u64, Duration>>,
}

/// A reader's state while its records are replayed.
struct Replay<'a> {
    evidence: &'a Evidence<'a>,
    reader: &'a Reader,
    /// For each [`Place::stream`] the index that came first.
    first: HashMap<(usize, u32), usize>,
    /// The last delivery of each id.
    seen: HashMap<&'a str, &'a Read>,
    /// The last delivery of each id at each of its offsets.
    offsets: HashMap<(&'a str, u64), &'a Read>,
    /// For each partition and key the highest index in its writer's records. Keys change their partition when a topic grows.
    newest: HashMap<(u32, &'a str), usize>,
    /// For each key the index that came last: the reader's table.
    last: HashMap<&'a str, usize>,
    verdict: Verdict,
}

pub(super) fn judge<'a>(evidence: &'a Evidence<'a>, reader: &'a Reader, all: &mut Offsets<'a>) -> Verdict {
    let verdict = Verdict::new(&reader.name, reader.reads.iter().map(|read| read.at).collect());
    let (first, seen, offsets, newest, last) = Default::default();
    let mut replay = Replay { evidence, reader, first, seen, offsets, newest, last, verdict };
    for read in &reader.reads {
        if evidence.topic.custody.is_deleted(reader, read) {
            replay.verdict.add(Kind::DeletedRead, || read.text());
        }
        if reader.is_queue {
            replay.take_from_queue(read);
            continue;
        }
        let other = *all.ids.entry((read.partition, read.epoch, read.offset)).or_insert(&read.id);
        let is_truncated = |id: &str| evidence.truncations(id, Effect::OffsetsAgain).next().is_some();
        if other != read.id && !is_truncated(other) && !is_truncated(&read.id) {
            replay.verdict.add(Kind::OffsetReused, || format!("{}, and {other}", read.text()));
        }
        match evidence.written.get(&*read.id) {
            Some(&(writer, index)) => {
                let place = Place { stream: (writer, read.partition), index };
                replay.check_repeat(read, place, all.offsets.entry(&read.id).or_default());
                replay.deliver(read, place);
            }
            None if replay.takes_deletion(read) => {}
            None => replay.verdict.add(Kind::NeverWritten, || read.text()),
        }
    }
    replay.finish()
}

impl<'a> Replay<'a> {
    /// `known`: the offsets that this record has had for any client.
    fn check_repeat(&mut self, read: &'a Read, place: Place, known: &mut BTreeMap<u64, Duration>) {
        let (evidence, writer) = (self.evidence, &self.evidence.topic.writers[place.stream.0]);
        let write = &writer.writes[place.index];
        known.extend(write.offset.zip(write.acknowledged()));
        let is_further = known.insert(read.offset, read.at).is_none() && known.len() > 1;
        let latest = known.values().copied().max().unwrap_or(read.at);
        match self.offsets.insert((&read.id, read.offset), read) {
            Some(earlier) if !evidence.explains_reread(self.reader, earlier, read) => {
                self.verdict.add(Kind::Reread, || format!("{}, and at {:.1?}", read.text(), earlier.at));
            }
            None if is_further && known.len() - 1 > evidence.allowed_duplicates(writer, write, latest) => {
                self.verdict
                    .add(Kind::Duplicate, || format!("{}, which has had {:?}", read.text(), known.keys()));
            }
            _ if self.has(write) => self.verdict.add(Kind::Repeated, || read.text()),
            _ => {}
        }
    }

    fn take_from_queue(&mut self, read: &'a Read) {
        if !self.evidence.written.contains_key(&*read.id) {
            self.verdict.add(Kind::NeverWritten, || read.text());
        } else if self.seen.insert(&read.id, read).is_some() {
            self.verdict.add(Kind::Repeated, || read.text());
        }
    }

    /// A [`Read::DELETION`] counts as the first tombstone of its key that was sent before an earlier failover, and is no older than the reader's value.
    fn takes_deletion(&mut self, read: &'a Read) -> bool {
        let Some(key) = read.id.strip_prefix(Read::DELETION) else { return false };
        let is_reread = self.offsets.insert((&read.id, read.offset), read).is_some();
        let from = self.last.get(key).copied().filter(|_| !is_reread).unwrap_or(0);
        let writers = self.evidence.topic.writers.iter();
        let mut writes = writers.flat_map(|writer| writer.writes.iter().enumerate().skip(from));
        let is_meant = |write: &Write| {
            let is_before_failover = |incident: &Incident| {
                incident.loss.is_some() && (write.sent..read.at).contains(&incident.time.end)
            };
            write.is_tombstone
                && !write.is_aborted()
                && write.key == key
                && self.evidence.topic.incidents.iter().any(is_before_failover)
        };
        let Some((index, _)) = writes.find(|(_, write)| is_meant(write)) else { return false };
        self.last.insert(key, index);
        true
    }

    fn deliver(&mut self, read: &'a Read, place: Place) {
        let (writer, index) = (&self.evidence.topic.writers[place.stream.0], place.index);
        let write = &writer.writes[index];
        if write.is_aborted() {
            return self.verdict.add(Kind::AbortedRead, || read.text());
        }
        if !self.seen.contains_key(&*read.id) && self.reader.extent != Extent::Sample {
            self.check_wait(read, writer, write);
        }
        self.first.entry(place.stream).or_insert(index);
        self.last.insert(&write.key, index);
        let newest = *self
            .newest
            .entry((read.partition, &write.key))
            .and_modify(|n| *n = index.max(*n))
            .or_insert(index);
        if self.seen.insert(&read.id, read).is_none() && index < newest {
            let example = || format!("{}, after {}", read.text(), writer.writes[newest].id);
            self.verdict.add(self.disorder(read, writer, (place, newest)), example);
        }
    }

    fn check_wait(&mut self, read: &Read, writer: &Writer, write: &Write) {
        let Evidence { outages, day, .. } = self.evidence;
        let Some(acknowledged) = write.acknowledged().filter(|_| !self.may_be_stranded(write)) else {
            return;
        };
        let wait = acknowledged.max(self.readable_from(writer, write, read.at))..read.at;
        if self.returned(write, read.at).is_none()
            && !self.reader.starts_at_end
            && outages.iter().any(|outage| outage.withheld(self.reader, write, read.at, day.delay))
        {
            self.verdict.add(Kind::Withheld, || read.text());
        } else if write.partition < self.reader.partitions && self.is_too_long(&wait) {
            self.verdict.add(Kind::Silence, || format!("{}, due since {:.1?}", read.text(), wait.start));
        }
    }

    /// The end of the outages up to this time that may withhold a record.
    fn returned(&self, write: &Write, at: Duration) -> Option<Duration> {
        let holding = self
            .evidence
            .outages
            .iter()
            .filter(|outage| outage.time.start <= at && outage.may_withhold(write));
        holding.map(|outage| self.evidence.rejoined(outage.time.end)).max()
    }

    /// From when on the reader runs, and no event up to this time keeps a record from it.
    fn readable_from(&self, writer: &Writer, write: &Write, at: Duration) -> Duration {
        let held = self.returned(write, at).max(self.evidence.held_until(writer, write, at));
        self.reader.started.max(held.unwrap_or_default())
    }

    fn is_too_long(&self, wait: &Range<Duration>) -> bool {
        self.evidence
            .is_too_long(wait, self.reader.group.map_or(Duration::ZERO, |group| group.session_timeout))
    }

    /// Whether a record was given up before the reader had to have it.
    fn has_expired(&self, writer: &Writer, write: &Write) -> bool {
        self.evidence.topic.custody.ended(write).is_some_and(|end| {
            let due = write.flight(end).end.max(self.reader.rewound.unwrap_or_default());
            !self.is_too_long(&(due.max(self.readable_from(writer, write, end))..end))
        })
    }

    /// A drain waits neither for a group that has not started, nor for one that has not learnt of a new partition.
    fn may_be_stranded(&self, write: &Write) -> bool {
        let was_unknown = write.partition >= self.reader.partitions
            || (self.reader.starts_at_end && write.acknowledged() < Some(self.reader.started));
        was_unknown && self.evidence.allows(Effect::Stranded, &(write.sent..Duration::MAX))
    }

    /// Whether no reset has undone a delivery.
    fn counts(&self, read: &Read) -> bool {
        let is_elsewhere = self.reader.rewound_over.as_ref().is_some_and(|ids| !ids.contains(&read.id));
        is_elsewhere || self.reader.rewound.is_none_or(|rewound| read.at >= rewound)
    }

    fn has(&self, write: &Write) -> bool {
        self.seen.get(&*write.id).is_some_and(|read| self.counts(read))
    }

    fn disorder(&self, read: &Read, writer: &Writer, (place, newest): (Place, usize)) -> Kind {
        let (write, is_tail) = (&writer.writes[place.index], self.first[&place.stream] < place.index);
        let Evidence { topic, outages, .. } = self.evidence;
        // A group that goes back to its commit gets old values and then the newer ones again, as from Kafka.
        let is_replayed = || {
            let mut later = self.reader.reads.iter().skip_while(|other| !std::ptr::eq(*other, read));
            later.any(|other| {
                writer.writes[newest..].iter().any(|new| new.id == other.id && new.key == write.key)
            })
        };
        let is_late = outages.iter().any(|outage| match topic.is_table {
            true => {
                let is_missed = outage.promise.allows(Effect::ValuesPassed)
                    && outage.explains_miss(self.reader, write, place);
                // A resent record may be on both clusters, and compaction may have removed the first one.
                (is_missed
                    || (outage.promise.allows(Effect::Resent) && outage.has_interrupted(write, read.at)))
                    && is_replayed()
            }
            false => {
                outage.explains_late(write, place, read.at, is_tail)
                    || (is_tail && outage.explains_own_skip(self.reader, write, place))
            }
        });
        let is_truncated =
            !topic.is_table && self.evidence.truncations(&write.id, Effect::TruncatedLate).next().is_some();
        // Its owner has deleted the first instance. Whether it may have a second one is judged apart.
        let is_second = !topic.is_table
            && write.offset.is_some_and(|first| first < read.offset)
            && !topic.custody.is_owed(write, read.at);
        // The same for a table, wherever a duplicate is allowed.
        let is_resent = || {
            topic.is_table
                && writer.is_idempotent
                && self.evidence.allowed_duplicates(writer, write, read.at) > 0
                && is_replayed()
        };
        let is_late = is_late || self.evidence.may_trail(self.reader, write, read.at);
        // A snapshot shows the log itself, where a retry can only fall behind records that were in flight with it.
        let flight = write.flight(read.at);
        let may_be_overtaken =
            self.reader.extent != Extent::Snapshot || writer.writes[newest].sent < flight.end;
        if is_late || is_truncated || is_second || is_resent() || self.may_be_stranded(write) {
            Kind::Late
        } else if !writer.is_idempotent && may_be_overtaken && self.evidence.allows(Effect::Retried, &flight)
        {
            Kind::RetryOutOfOrder
        } else {
            Kind::OutOfOrder
        }
    }

    fn finish(mut self) -> Verdict {
        let topic = self.evidence.topic;
        match self.reader.extent {
            Extent::Follows if topic.is_table => {
                topic
                    .writers
                    .iter()
                    .enumerate()
                    .for_each(|(number, writer)| self.check_table(writer, number));
            }
            Extent::Follows => topic.writers.iter().for_each(|writer| self.check_log(writer)),
            Extent::Snapshot => super::snapshot::judge(self.evidence, self.reader, &mut self.verdict),
            Extent::Sample => {}
        }
        for error in &self.reader.errors {
            self.verdict.add(self.evidence.kind_of(error, Effect::ConsumerError), || error.text());
        }
        if let Some(outage) =
            self.evidence.outages.iter().find(|outage| outage.time.contains(&self.reader.started))
            && let Some(first) = self.reader.reads.first().filter(|first| first.at >= outage.time.end)
        {
            self.verdict.add(Kind::Waited, || format!("for {:.1?}", first.at - self.reader.started));
        }
        self.verdict
    }

    fn check_log(&mut self, writer: &Writer) {
        let (read, unread): (Vec<&Write>, Vec<&Write>) = writer.writes.iter().partition(|w| self.has(w));
        let begun: HashSet<u64> = read.iter().filter_map(|write| write.transaction).collect();
        let after_first = self.reader.reads.first().map(|first| first.at + self.evidence.day.delay);
        let since = self.reader.positioned_at.or(after_first).filter(|_| self.reader.starts_at_end);
        let is_needed =
            |write: &&Write| write.partition < self.reader.partitions && write.acknowledged() >= since;
        for write in unread.into_iter().filter(is_needed) {
            if self.has_expired(writer, write) {
                continue;
            }
            if write.acknowledged().is_some() && self.evidence.may_miss(self.reader, write) {
                self.verdict.add(Kind::Stranded, || write.id.clone());
                continue;
            }
            let is_part = write.transaction.is_some_and(|number| begun.contains(&number));
            let is_lost = self.evidence.outages.iter().any(|outage| {
                // What the lost cluster has shown says nothing of the standby.
                let is_kept = |part: &&Write| {
                    part.transaction == write.transaction
                        && self.seen[&*part.id].at > outage.time.start + self.evidence.day.delay
                };
                outage.has_destroyed(write)
                    && (!is_part
                        || outage.promise.allows(Effect::HalfTransaction)
                        || !read.iter().any(is_kept))
            });
            if let Some(at) = write.acknowledged() {
                let kind = if is_lost { Kind::Lost } else { Kind::Unconsumed };
                self.verdict.add(kind, || format!("{}, acknowledged at {at:.1?}", write.id));
            } else if is_part && !is_lost {
                self.verdict.add(Kind::PartialTransaction, || write.id.clone());
            }
        }
    }

    fn check_table(&mut self, writer: &Writer, number: usize) {
        let mut keys = HashSet::new();
        for (index, write) in writer.writes.iter().enumerate().rev() {
            let Some(at) = write.acknowledged() else { continue };
            if write.partition >= self.reader.partitions || !keys.insert(&write.key) {
                continue;
            }
            let last = self.last.get(&*write.key).copied();
            let value = last.map(|last| &writer.writes[last]).filter(|held| !held.is_tombstone);
            // A later record with an unknown outcome is right too.
            if last >= Some(index)
                || (write.is_tombstone && value.is_none())
                || self.has_expired(writer, write)
            {
                continue;
            }
            if self.evidence.is_destroyed(write) {
                // The value before it counts.
                keys.remove(&write.key);
                self.verdict.add(Kind::Lost, || format!("{}, acknowledged at {at:.1?}", write.id));
                continue;
            }
            let place = Place { stream: (number, write.partition), index };
            // A group may have had the value, and then gone back to a commit before it.
            let had = self.seen.get(&*write.id).filter(|read| self.counts(read));
            let is_excused = self.evidence.outages.iter().any(|outage| {
                outage.promise.allows(Effect::ValuesPassed)
                    && outage.explains_miss(self.reader, write, place)
                    && had.is_none_or(|read| self.reader.commits.is_some() && read.at <= outage.last_answer)
            });
            let kind = if is_excused { Kind::PassedOver } else { Kind::WrongValue };
            let held = value.map_or("no value", |held| &held.id);
            let wanted = if write.is_tombstone { "the tombstone " } else { "" };
            let example =
                || format!("key {} has {held}, expected {wanted}{} of {at:.1?}", write.key, write.id);
            self.verdict.add(kind, example);
        }
    }
}

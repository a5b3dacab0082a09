//! The rules for one reader.

use std::collections::{HashMap, HashSet};

use super::outage::Place;
use super::{Evidence, Kind, Read, Reader, Verdict, Write, Writer};

/// A reader's state while its records are replayed.
struct Replay<'a> {
    evidence: &'a Evidence<'a>,
    reader: &'a Reader,
    /// For each [`Place::stream`] the index that came first.
    first: HashMap<(usize, u32), usize>,
    /// The last delivery of each id.
    seen: HashMap<&'a str, &'a Read>,
    /// For each partition and key the highest index in its writer's records. Keys change their partition when a topic grows.
    newest: HashMap<(u32, &'a str), usize>,
    /// For each key the index that came last: the reader's table.
    last: HashMap<&'a str, usize>,
    verdict: Verdict,
}

/// `offsets` has the id that any reader of the topic got at each partition and offset.
pub(super) fn judge<'a>(
    evidence: &'a Evidence<'a>,
    reader: &'a Reader,
    offsets: &mut HashMap<(u32, u64), &'a str>,
) -> Verdict {
    let verdict = Verdict::new(&reader.name, reader.reads.iter().map(|read| read.at).collect());
    let (first, seen, newest, last) = Default::default();
    let mut replay = Replay { evidence, reader, first, seen, newest, last, verdict };
    for read in &reader.reads {
        let other = *offsets.entry((read.partition, read.offset)).or_insert(&read.id);
        if other != read.id {
            replay.verdict.add(Kind::OffsetReused, || format!("{}, and {other}", describe(read)));
        }
        match evidence.written.get(&*read.id) {
            Some(&(writer, index)) => replay.deliver(read, Place { stream: (writer, read.partition), index }),
            None => replay.verdict.add(Kind::NeverWritten, || describe(read)),
        }
    }
    replay.finish()
}

impl<'a> Replay<'a> {
    fn deliver(&mut self, read: &'a Read, place: Place) {
        let (writer, index) = (&self.evidence.topic.writers[place.stream.0], place.index);
        let write = &writer.writes[index];
        if write.is_aborted() {
            return self.verdict.add(Kind::AbortedRead, || describe(read));
        }
        if self.was_withheld(read, write) {
            self.verdict.add(Kind::Withheld, || describe(read));
        }
        self.first.entry(place.stream).or_insert(index);
        self.last.insert(&write.key, index);
        let newest = *self
            .newest
            .entry((read.partition, &write.key))
            .and_modify(|n| *n = index.max(*n))
            .or_insert(index);
        match self.seen.insert(&read.id, read) {
            Some(earlier) if self.counts(earlier) => self.verdict.add(Kind::Repeated, || describe(read)),
            None if index < newest => {
                let example = || format!("{}, after {}", describe(read), writer.writes[newest].id);
                self.verdict.add(self.disorder(read, writer, (place, newest)), example);
            }
            _ => {}
        }
    }

    fn was_withheld(&self, read: &Read, write: &Write) -> bool {
        let Evidence { outages, delay, .. } = self.evidence;
        outages.iter().any(|outage| outage.withheld(self.reader, write, read.at, *delay))
            && !outages.iter().any(|outage| outage.may_strand(write))
            && !self.reader.starts_at_end
            && !self.seen.contains_key(&*read.id)
    }

    /// Whether no reset has undone a delivery.
    fn counts(&self, read: &Read) -> bool {
        self.reader.rewound.is_none_or(|rewound| read.at >= rewound)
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
                (outage.explains_miss(self.reader, write, place) || outage.explains_resend(write))
                    && is_replayed()
            }
            false => {
                outage.explains_late(write, place, read.at, is_tail)
                    || (is_tail && outage.explains_own_skip(self.reader, write, place))
            }
        });
        // A drain waits neither for a group that has not started, nor for one that has not learnt of a new partition.
        let was_unknown = write.partition >= self.reader.partitions
            || (self.reader.starts_at_end && write.acknowledged() < Some(self.reader.started));
        let was_stranded = topic.strands_records && was_unknown;
        if is_late || was_stranded {
            Kind::Late
        } else if writer.is_idempotent {
            Kind::OutOfOrder
        } else {
            Kind::RetryOutOfOrder
        }
    }

    fn finish(mut self) -> Verdict {
        let topic = self.evidence.topic;
        for (number, writer) in topic.writers.iter().enumerate() {
            if topic.is_table {
                self.check_table(writer, number);
            } else {
                self.check_log(writer);
            }
        }
        for error in &self.reader.errors {
            self.verdict.add(error.kind(), || error.text());
        }
        if let Some(outage) = topic.outages.iter().find(|outage| outage.contains(&self.reader.started))
            && let Some(first) = self.reader.reads.first().filter(|first| first.at >= outage.end)
        {
            self.verdict.add(Kind::Waited, || format!("for {:.1?}", first.at - self.reader.started));
        }
        self.verdict
    }

    fn check_log(&mut self, writer: &Writer) {
        let (read, unread): (Vec<&Write>, Vec<&Write>) = writer.writes.iter().partition(|w| self.has(w));
        let begun: HashSet<u64> = read.iter().filter_map(|write| write.transaction).collect();
        let since = self
            .reader
            .reads
            .first()
            .filter(|_| self.reader.starts_at_end)
            .map(|first| first.at + self.evidence.delay);
        let is_needed =
            |write: &&Write| write.partition < self.reader.partitions && write.acknowledged() >= since;
        for write in unread.into_iter().filter(is_needed) {
            if let Some(at) = write.acknowledged() {
                self.verdict.add(Kind::Unconsumed, || format!("{}, acknowledged at {at:.1?}", write.id));
            } else if write.transaction.is_some_and(|number| begun.contains(&number)) {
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
            if last >= Some(index) || (write.is_tombstone && value.is_none()) {
                continue;
            }
            let place = Place { stream: (number, write.partition), index };
            // A group may have had the value, and then gone back to a commit before it.
            let had = self.seen.get(&*write.id).filter(|read| self.counts(read));
            let is_excused = self.evidence.outages.iter().any(|outage| {
                !outage.has_copy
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

fn describe(read: &Read) -> String {
    format!("{} at {:.1?} (partition {}, offset {})", read.id, read.at, read.partition, read.offset)
}

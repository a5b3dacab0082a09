//! The rules for a reader that reads a topic without compaction once, from its beginning to its end.
//!
//! Such a snapshot shows the log itself. So each record has to stand once, and where earlier clients were told that it stands.

use std::collections::{HashMap, HashSet};

use super::outage::Outage;
use super::promises::{COPIED_WITHIN, Effect};
use super::{Evidence, Kind, Read, Reader, Verdict, Write, Writer};

/// How much of a topic a reader reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Extent {
    /// It runs until the end of the day.
    #[default]
    Follows,
    /// It fetches some records and stops. It is owed none.
    Sample,
    /// It reads all that is there when it starts, and stops. No transaction is open meanwhile.
    Snapshot,
}

struct Snapshot<'a> {
    evidence: &'a Evidence<'a>,
    reader: &'a Reader,
    /// The id at each partition and offset.
    ids: HashMap<(u32, u64), &'a str>,
    /// How many offsets each id has.
    counts: HashMap<&'a str, usize>,
}

/// Adds the findings of these rules.
pub(super) fn judge<'a>(evidence: &'a Evidence<'a>, reader: &'a Reader, verdict: &mut Verdict) {
    let mut snapshot = Snapshot { evidence, reader, ids: HashMap::new(), counts: HashMap::new() };
    for read in &reader.reads {
        if snapshot.ids.insert((read.partition, read.offset), &read.id).is_none() {
            *snapshot.counts.entry(&read.id).or_default() += 1;
        }
    }
    for writer in &evidence.topic.writers {
        snapshot.check_writes(writer, verdict);
    }
    let all_reads = evidence.topic.readers.iter().flat_map(|other| &other.reads);
    for read in all_reads.filter(|read| read.at < reader.started) {
        snapshot.check_earlier_read(read, verdict);
    }
    if evidence.topic.has_consecutive_offsets {
        snapshot.check_jumps(verdict);
    }
}

impl Snapshot<'_> {
    fn check_writes(&self, writer: &Writer, verdict: &mut Verdict) {
        let present = writer.writes.iter().filter(|write| self.has(write) && !write.is_aborted());
        let begun: HashSet<u64> = present.filter_map(|write| write.transaction).collect();
        for write in writer.writes.iter().filter(|write| self.is_owed(write)) {
            let acknowledged = write.acknowledged().filter(|at| *at <= self.reader.started);
            let is_part = write.transaction.is_some_and(|number| begun.contains(&number));
            if self.has(write) {
                self.check_count(writer, write, verdict);
            } else if is_part {
                let may_be_half =
                    self.hiding(write).any(|outage| outage.promise.allows(Effect::HalfTransaction));
                verdict.add(if may_be_half { Kind::Lost } else { Kind::PartialTransaction }, || {
                    write.id.clone()
                });
            } else if let Some(at) = acknowledged {
                let kind = if self.hiding(write).next().is_some() { Kind::Lost } else { Kind::Unconsumed };
                verdict.add(kind, || format!("{}, acknowledged at {at:.1?}", write.id));
            }
            if let Some(offset) = write.offset.filter(|_| acknowledged.is_some()) {
                self.check_acknowledged_offset(write, offset, verdict);
            }
        }
    }

    /// A late record leaves its former offset, so it explains two offsets in a day, but not in one log. The rules for all readers find the rest.
    fn check_count(&self, writer: &Writer, write: &Write, verdict: &mut Verdict) {
        let (evidence, at, further) = (self.evidence, self.reader.started, self.counts[&*write.id] - 1);
        let in_a_day = evidence.allowed_duplicates(writer, write, at);
        let is_unbounded = in_a_day == usize::MAX || self.is_truncated(&write.id);
        if !is_unbounded && further <= in_a_day && further > evidence.allowed_resends(writer, write, at) {
            verdict.add(Kind::Duplicate, || format!("{} stands {} times in the log", write.id, further + 1));
        }
    }

    fn check_acknowledged_offset(&self, write: &Write, offset: u64, verdict: &mut Verdict) {
        let found = self.ids.get(&(write.partition, offset)).copied();
        if found == Some(&*write.id) || self.is_truncated(&write.id) {
            return;
        }
        let place = format!("{} (partition {}, offset {offset})", write.id, write.partition);
        if self.has(write) && !self.may_move(write) {
            verdict.add(Kind::Displaced, || place.clone());
        }
        if let Some(other) = found {
            verdict.add(Kind::OffsetReused, || format!("{place}, and {other}"));
        }
    }

    fn check_earlier_read(&self, read: &Read, verdict: &mut Verdict) {
        let Some(&(writer, index)) = self.evidence.written.get(&*read.id) else { return };
        let write = &self.evidence.topic.writers[writer].writes[index];
        let is_in_place = self.ids.get(&(read.partition, read.offset)) == Some(&&*read.id);
        let is_explained =
            if self.has(write) { self.may_move(write) } else { self.hiding(write).next().is_some() };
        if !is_in_place && !is_explained && self.is_owed(write) && !self.is_truncated(&read.id) {
            verdict.add(Kind::Retracted, || read.text());
        }
    }

    /// Offsets jump only at a failover that may give records new ones.
    fn check_jumps(&self, verdict: &mut Verdict) {
        let renumbers = |outage: &Outage| {
            outage.promise.allows(Effect::UncopiedAgain) || outage.promise.allows(Effect::MovedAgain)
        };
        if self.earlier_outages().any(renumbers) {
            return;
        }
        let mut next = HashMap::new();
        for read in &self.reader.reads {
            if next.insert(read.partition, read.offset + 1).unwrap_or(0) != read.offset {
                verdict.add(Kind::Jump, || format!("before {}", read.text()));
            }
        }
    }

    /// The outages that explain why a record is absent. None does if the copier has had the time for it.
    fn hiding(&self, write: &Write) -> impl Iterator<Item = &Outage<'_>> {
        self.earlier_outages().filter(move |outage| {
            let is_waiting = outage.time.contains(&self.reader.started) && outage.may_withhold(write);
            let calm = write.acknowledged().map(|at| self.evidence.calm(&(at..outage.time.start)));
            let was_due = calm > Some(COPIED_WITHIN + self.evidence.day.delay)
                && !outage.promise.allows(Effect::History);
            (is_waiting || outage.has_destroyed(write)) && !was_due
        })
    }

    fn earlier_outages(&self) -> impl Iterator<Item = &Outage<'_>> {
        self.evidence.outages.iter().filter(|outage| outage.time.start <= self.reader.started)
    }

    fn may_move(&self, write: &Write) -> bool {
        self.evidence.outages.iter().any(|outage| outage.new_offsets(write, self.reader.started) > 0)
    }

    fn has(&self, write: &Write) -> bool {
        self.counts.contains_key(&*write.id)
    }

    fn is_owed(&self, write: &Write) -> bool {
        self.evidence.topic.custody.is_owed(write, self.reader.started)
    }

    fn is_truncated(&self, id: &str) -> bool {
        self.evidence.truncations(id, Effect::OffsetsAgain).next().is_some()
    }
}

//! The rule for the two ends of a log: for a client the end never goes back, the start moves only by retention or deletion, and a reader
//! that has everything stands at the end.
//!
//! Engines that store offsets report a loss if the first two parts fail. Readers that wait for the end of a log hang if the last one fails.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::promises::Effect;
use super::{Evidence, Kind, Read, Reader, Verdict};

/// What ListOffsets has told a reader of a partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lookup {
    /// When the answer came. The reader has asked after its previous answer.
    pub at: Duration,
    /// The partition.
    pub partition: u32,
    /// The earliest offset.
    pub start: u64,
    /// The latest offset.
    pub end: u64,
    /// The offset that the reader would have fetched next when it asked.
    pub position: u64,
}

pub(super) fn judge(evidence: &Evidence<'_>, reader: &Reader, verdict: &mut Verdict) {
    let mut partitions: BTreeMap<u32, Vec<Lookup>> = BTreeMap::new();
    for lookup in &reader.lookups {
        partitions.entry(lookup.partition).or_default().push(*lookup);
    }
    for lookups in partitions.values() {
        for (before, after) in lookups.iter().zip(&lookups[1..]) {
            check_end(evidence, before, after, verdict);
            check_start(evidence, reader, (before, after), verdict);
        }
        let stays_behind = |one: &Lookup, next: &Lookup| {
            one.position == next.position && one.is_behind() && next.is_behind()
        };
        for wait in lookups.chunk_by(stays_behind) {
            check_wait(evidence, reader, wait, verdict);
        }
    }
}

fn check_end(evidence: &Evidence<'_>, before: &Lookup, after: &Lookup, verdict: &mut Verdict) {
    // A Fetch can show records behind the last end.
    let fetched = if after.position > before.position { after.position } else { 0 };
    let (known, time) = (before.end.max(fetched), before.at..after.at);
    let is_allowed = || evidence.allows(Effect::EndBack, &time) || evidence.allows(Effect::OtherEnds, &time);
    if after.end < known && !is_allowed() {
        verdict.add(Kind::EndWentBack, || format!("{} from {known} to {}", after.place(), after.end));
    }
}

fn check_start(
    evidence: &Evidence<'_>,
    reader: &Reader,
    (before, after): (&Lookup, &Lookup),
    verdict: &mut Verdict,
) {
    if before.start == after.start || evidence.allows(Effect::OtherEnds, &(before.at..after.at)) {
        return;
    }
    let topic = evidence.topic;
    let writes = topic.writers.iter().flat_map(|writer| &writer.writes);
    let has_released = writes
        .filter(|write| write.partition == after.partition)
        .any(|write| !topic.custody.is_owed(write, after.at));
    let is_owed = |read: &Read| {
        let place = evidence.written.get(&*read.id);
        place.is_some_and(|&(writer, index)| {
            topic.custody.is_owed(&topic.writers[writer].writes[index], after.at)
        })
    };
    if !has_released || reads_in(reader, after.partition, before.start..after.start).any(is_owed) {
        verdict
            .add(Kind::StartMoved, || format!("{} from {} to {}", after.place(), before.start, after.start));
    }
}

/// `wait`: successive lookups of a reader that has not moved. If a record lies before it, the rules for records apply.
fn check_wait(evidence: &Evidence<'_>, reader: &Reader, wait: &[Lookup], verdict: &mut Verdict) {
    let [first, .., last] = wait else { return };
    let (time, rest) = (first.at..last.at, first.position..first.end);
    if !evidence.is_too_long(&time, Duration::ZERO) || evidence.allows(Effect::OtherEnds, &time) {
        return;
    }
    let writes = evidence.topic.writers.iter().flat_map(|writer| &writer.writes);
    let mut acknowledged =
        writes.filter(|write| write.partition == first.partition).filter_map(|write| write.offset);
    let has_everything = !acknowledged.any(|offset| rest.contains(&offset))
        && reads_in(reader, first.partition, rest).next().is_none();
    if has_everything {
        verdict.add(Kind::ShortOfEnd, || {
            format!(
                "{} ends at {}, and the reader stays at {} until {:.1?}",
                first.place(),
                first.end,
                first.position,
                last.at
            )
        });
    }
}

fn reads_in(reader: &Reader, partition: u32, offsets: Range<u64>) -> impl Iterator<Item = &Read> {
    reader.reads.iter().filter(move |read| read.partition == partition && offsets.contains(&read.offset))
}

impl Lookup {
    fn is_behind(&self) -> bool {
        self.position < self.end
    }

    fn place(&self) -> String {
        format!("partition {} at {:.1?}", self.partition, self.at)
    }
}

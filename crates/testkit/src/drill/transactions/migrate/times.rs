//! ListOffsets by time through Pointsman, against the merged logs of both clusters.

use std::collections::BTreeMap;

use crate::drill::bench::Bench;
use crate::log::TimedRecord;
use crate::rng::Rng;

const LOOKUPS: usize = 1_000;
/// Lookups reach so many milliseconds before the first record and behind the last one.
const MARGIN: i64 = 1_000;

/// The offset of each record of a partition, with the highest timestamp up to it.
#[derive(Default)]
struct Oracle(Vec<(i64, i64)>);

impl Oracle {
    fn push(&mut self, offset: i64, timestamp: i64) {
        let highest = self.0.last().map_or(timestamp, |(_, before)| timestamp.max(*before));
        self.0.push((offset, highest));
    }

    /// Fails with the offset of the first record at or after a time, or −1. A broker may also answer with a transaction marker before that
    /// record: markers have timestamps, but no consumer sees them.
    fn check(&self, time: i64, answer: i64) -> Result<(), i64> {
        let first =
            self.0.get(self.0.partition_point(|(_, highest)| *highest < time)).map(|(offset, _)| *offset);
        let is_record = self.0.binary_search_by_key(&answer, |(offset, _)| *offset).is_ok();
        let is_earlier_marker = !is_record && (0..first.unwrap_or(i64::MAX)).contains(&answer);
        let expected = first.unwrap_or(-1);
        if answer == expected || is_earlier_marker { Ok(()) } else { Err(expected) }
    }
}

/// Fails at the first wrong answer. Nobody may write to the topic.
pub(super) fn check(bench: &Bench, topic: &str, rng: &mut Rng) -> Result<(), String> {
    let (admin, bootstrap) = (bench.kafka.admin()?, bench.place.bootstrap());
    let merged = admin.read_timed(&bootstrap, topic)?;
    let mut held = admin.read_timed(&bench.primary.bootstrap(), topic)?;
    held.extend(admin.read_timed(&bench.secondary.bootstrap(), topic)?);
    if contents(&merged) != contents(&held) {
        return Err(format!(
            "the {} records through Pointsman differ from the {} of both clusters",
            merged.len(),
            held.len()
        ));
    }
    let mut oracles: BTreeMap<usize, Oracle> = BTreeMap::new();
    merged.iter().for_each(|record| {
        oracles.entry(record.partition).or_default().push(record.offset, record.timestamp);
    });
    let times = || merged.iter().map(|record| record.timestamp);
    let (first, last) = times().min().zip(times().max()).ok_or("the topic has no records")?;
    let range = usize::try_from(last - first + 2 * MARGIN).unwrap_or(0);
    for _ in 0..LOOKUPS {
        let time = first - MARGIN + i64::try_from(rng.below(range)).unwrap_or(0);
        let answers = admin.offsets_at(&bootstrap, topic, time)?;
        for (partition, oracle) in &oracles {
            let answer = answers.get(*partition).copied().unwrap_or(-1);
            oracle.check(time, answer).map_err(|expected| {
                format!("ListOffsets at {time} in partition {partition} gives {answer}, expected {expected}")
            })?;
        }
    }
    Ok(())
}

/// Everything but the offsets, which differ on the clusters.
fn contents(records: &[TimedRecord]) -> Vec<(usize, i64, &str)> {
    let mut all: Vec<_> = records.iter().map(|of| (of.partition, of.timestamp, of.value.as_str())).collect();
    all.sort_unstable();
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_is_the_first_record_at_a_time_or_a_marker_before_it() {
        let mut oracle = Oracle::default();
        [(0, 10), (2, 30), (3, 20), (5, 40)].into_iter().for_each(|(offset, time)| oracle.push(offset, time));
        let accepted =
            |time: i64| (-1..7).filter(|answer| oracle.check(time, *answer).is_ok()).collect::<Vec<i64>>();
        assert_eq!([5, 20, 41].map(accepted), [vec![0], vec![1, 2], vec![-1, 1, 4, 6]]);
    }
}

//! How far the logs of a cluster can have grown since a poll of their ends (`docs/decisions/0068-ceilings.md`).
//!
//! Clients learn offsets only from answers, and records get there only by requests. So the instances together know a *ceiling* for each log.

use super::LogOffsets;
use crate::{
    Now,
    limits::{GROWTH_BATCHES, GROWTH_PERIOD, GROWTH_REPORTED, GROWTH_UNKNOWN},
};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};

/// What instances have learnt of a cluster's logs lately. All that they learnt before shows in any poll that has begun since.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    /// How far back that goes. Instances share no clock.
    age: Duration,
    /// The highest offsets that brokers have named.
    ends: LogOffsets,
    /// How many offsets the records can take that were sent there.
    sent: LogOffsets,
}

/// The notes of one instance. It keeps two periods.
#[derive(Debug, Default)]
pub(super) struct Notes {
    older: Period,
    newer: Period,
    /// The older and the newer. An acknowledgement names only the first offset of a batch, and can come many periods later.
    widest: [Widest; 2],
}

/// The largest batches since a time.
#[derive(Debug, Default)]
struct Widest {
    since: Now,
    placed: LogOffsets,
    /// Of the partitions that were not known yet.
    unplaced: i64,
}

#[derive(Debug, Default)]
struct Period {
    /// `None`: the notes have only just begun.
    since: Option<Now>,
    /// The rounds of polls since then.
    rounds: usize,
    ends: LogOffsets,
    sent: LogOffsets,
    /// An answer has named an offset of a partition that this instance did not know.
    is_incomplete: bool,
}

impl Growth {
    /// What both have learnt.
    #[must_use]
    pub fn with(mut self, other: &Self) -> Self {
        self.ends.merge(&other.ends, i64::max);
        self.sent.merge(&other.sent, i64::saturating_add);
        Self { age: self.age.min(other.age), ..self }
    }

    /// A poll counts if it has begun at this time or later.
    pub fn since(&self, now: Now) -> Now {
        now.saturating_sub(self.age)
    }

    /// The partitions whose ends have moved.
    pub fn grown(&self) -> impl Iterator<Item = (&Arc<str>, i32)> {
        self.ends.known().map(|(topic, partition, _)| (topic, partition))
    }

    /// The highest ends that brokers have named. An acknowledgement counts only with the first record of its batch.
    pub fn named(&self) -> &LogOffsets {
        &self.ends
    }

    /// Whether it is small enough for etcd.
    pub fn fits_report(&self) -> bool {
        self.ends.len() + self.sent.len() <= GROWTH_REPORTED
    }

    /// For the ends of polls that count: offsets from which on no client knows any. Only direct producers write beyond them, as a rule.
    pub fn ceilings(&self, polled: &LogOffsets) -> LogOffsets {
        let mut ceilings = LogOffsets::default();
        for topic in polled.topics() {
            let [named, sent] = [&self.ends, &self.sent].map(|all| all.in_topic(topic));
            let ceiling = |(index, end): (i32, i64)| {
                let sent = sent(index).unwrap_or(0).min(GROWTH_UNKNOWN);
                (index, end.max(named(index).unwrap_or(0)).saturating_add(sent))
            };
            ceilings.set_all(topic, polled.of(topic).map(ceiling));
        }
        ceilings
    }
}

impl Notes {
    pub(super) fn note_end(&mut self, topic: &Arc<str>, partition: i32, end: i64) {
        self.newer.ends.combine(topic, partition, end, i64::max);
    }

    pub(super) fn note_unknown_end(&mut self) {
        self.newer.is_incomplete = true;
    }

    /// `place`: `None` if the partition is unknown.
    pub(super) fn note_batch(&mut self, place: Option<(&Arc<str>, i32)>, records: i64) {
        let records = records.clamp(1, GROWTH_UNKNOWN);
        let Some((topic, partition)) = place else {
            self.widest[1].unplaced = self.widest[1].unplaced.max(records);
            return;
        };
        // A marker can follow each batch.
        self.newer.sent.combine(topic, partition, records + 1, i64::saturating_add);
        self.widest[1].placed.combine(topic, partition, records, i64::max);
    }

    /// After a poll. A period has at least so many `rounds`. An offset stays until a poll has reached it: with `acks=1` the end can lag for long.
    pub(super) fn rotate(&mut self, polled: &LogOffsets, rounds: usize, now: Now) {
        self.newer.rounds += 1;
        if self.newer.since.is_some_and(|since| now < since + GROWTH_PERIOD || self.newer.rounds < rounds) {
            return;
        }
        if now >= self.widest[1].since + GROWTH_BATCHES {
            self.widest = [std::mem::take(&mut self.widest[1]), Widest { since: now, ..Widest::default() }];
        }
        let ended = std::mem::replace(&mut self.newer, Period { since: Some(now), ..Period::default() });
        let dropped = std::mem::replace(&mut self.older, ended);
        for (topic, partition, end) in dropped.ends.known() {
            if polled.get(topic, partition) < Some(end) {
                self.older.ends.combine(topic, partition, end, i64::max);
            }
        }
    }

    /// The topics with a new end or batch in either period. Some are there several times.
    pub(super) fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        [&self.older, &self.newer].into_iter().flat_map(|of| of.ends.topics().chain(of.sent.topics()))
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        let periods =
            [&mut self.older, &mut self.newer].into_iter().flat_map(|of| [&mut of.ends, &mut of.sent]);
        for offsets in periods.chain(self.widest.iter_mut().map(|of| &mut of.placed)) {
            offsets.retain(&keep);
        }
    }

    /// `None`: no poll has succeeded yet, or the notes are incomplete.
    pub(super) fn growth(&self, now: Now) -> Option<Growth> {
        if self.older.is_incomplete || self.newer.is_incomplete {
            return None;
        }
        let age = now.saturating_sub(self.older.since.or(self.newer.since)?);
        let of = |period: &Period| Growth { age, ends: period.ends.clone(), sent: period.sent.clone() };
        let Growth { ends, mut sent, .. } = of(&self.older).with(&of(&self.newer));
        for (topic, partition, _) in ends.known() {
            let of = |widest: &Widest| widest.placed.get(topic, partition).unwrap_or(0).max(widest.unplaced);
            let widest = of(&self.widest[0]).max(of(&self.widest[1]));
            if widest > 0 {
                sent.combine(topic, partition, widest, i64::max);
            }
        }
        Some(Growth { age, ends, sent })
    }
}

#[cfg(test)]
mod tests {
    use crate::{Now, cluster::LogEndOffsets};
    use proptest::prelude::*;
    use std::{collections::VecDeque, sync::Arc, time::Duration};

    fn instance() -> LogEndOffsets {
        let ends = LogEndOffsets::default();
        ends.track_all();
        ends
    }

    fn poll(ends: &LogEndOffsets, end: i64, now: Now) {
        let reads = ends.reads();
        ends.take_ends([(&"t".into(), 0, end)].into_iter());
        ends.end_round((now, reads), now);
    }

    fn ceiling([leader, follower]: &[LogEndOffsets; 2], now: Now) -> Option<i64> {
        let growth = leader.growth(now)?.with(&follower.growth(now)?);
        growth.ceilings(&leader.ends_since(growth.since(now))).get("t", 0)
    }

    #[test]
    fn the_ceiling_has_room_for_recent_batches_and_then_falls_to_the_end() {
        let fleet = [instance(), instance()];
        let after_polls = |end, seconds: std::ops::Range<u64>| {
            let now = Now::from_secs(seconds.end);
            seconds.for_each(|at| fleet.iter().for_each(|of| poll(of, end, Now::from_secs(at))));
            ceiling(&fleet, now)
        };
        assert_eq!([after_polls(7, 0..0), after_polls(7, 0..2)], [None, Some(7)]);

        fleet.iter().for_each(|of| of.note_batch(Some((&"t".into(), 0)), 4));

        assert_eq!([after_polls(15, 2..3), after_polls(15, 3..20)], [Some(25), Some(15)]);
    }

    #[test]
    fn a_leader_with_older_polls_than_a_follower_remembers_knows_no_ceiling() {
        let fleet = [instance(), instance()];
        (0..3).for_each(|at| poll(&fleet[0], 7, Now::from_secs(at)));
        (0..20).for_each(|at| poll(&fleet[1], 9, Now::from_secs(at)));
        assert_eq!(ceiling(&fleet, Now::from_secs(20)), None);
    }

    #[test]
    fn every_idle_partition_has_a_ceiling_although_a_sweep_of_the_polls_takes_many_rounds() {
        const SWEEP: u16 = 40;
        let (ends, topic) = (instance(), Arc::<str>::from("t"));
        ends.set_sweep(SWEEP.into());
        for round in 0..10 * SWEEP {
            let (now, reads) = (Now::from_secs(round.into()), ends.reads());
            ends.take_ends([(&topic, (round % SWEEP).into(), 7)].into_iter());
            ends.end_round((now, reads), now);

            let growth = ends.growth(now).expect("a poll has succeeded");
            let ceilings = growth.ceilings(&ends.ends_since(growth.since(now)));
            assert_eq!(ceilings.len(), usize::from(SWEEP.min(round + 1)), "round {round}");
        }
    }

    #[test]
    fn an_oversized_batch_or_an_unknown_partition_spoils_the_ceiling_only_for_a_while() {
        let fleet = [instance(), instance()];
        let after_polls = |seconds: std::ops::Range<i64>| {
            let time = |second: i64| Now::from_secs(second.unsigned_abs());
            seconds.clone().for_each(|at| fleet.iter().for_each(|of| poll(of, at, time(at))));
            ceiling(&fleet, time(seconds.end)).map(|ceiling| ceiling - (seconds.end - 1))
        };
        fleet[1].note_batch(None, i64::MAX);
        fleet[1].note_unknown_end();

        assert_eq!([0..3, 3..30, 30..700].map(after_polls), [None, Some(1_000_000), Some(0)]);
    }

    proptest! {
        /// In each step an instance sends a batch, gets an answer, reads or polls; a direct producer writes; replicas catch up; or time passes.
        #[test]
        fn no_client_knows_an_offset_from_the_ceiling_on(
            steps in prop::collection::vec((0..8_u8, 0..2_usize, 1..50_i64), 0..200),
        ) {
            let (fleet, topic) = ([instance(), instance()], Arc::<str>::from("t"));
            let (mut end, mut watermark, mut known, mut now) = (0, 0, 0, Now::ZERO);
            let mut in_flight = VecDeque::new();
            for (step, at, count) in steps {
                match step {
                    0 => {
                        fleet[at].note_batch(Some((&topic, 0)), count);
                        in_flight.push_back((at, count));
                    }
                    1 => if let Some((at, count)) = in_flight.pop_front() {
                        fleet[at].note_end(&topic, 0, end + 1);
                        end += count;
                        known = end;
                    },
                    2 => {
                        fleet[at].note_end(&topic, 0, watermark);
                        known = known.max(watermark);
                    }
                    3 | 4 => {
                        now += Duration::from_millis(1);
                        poll(&fleet[at], watermark, now);
                    }
                    5 => end += count,
                    6 => watermark = end,
                    _ => now += Duration::from_secs(3),
                }
                prop_assert!(ceiling(&fleet, now).is_none_or(|ceiling| ceiling >= known));
            }
        }
    }
}

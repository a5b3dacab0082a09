//! The decision of a switch: the new logs of a chain, from what was known at its fence and what was read afterwards.
//!
//! ```text
//!  gather: Situation ─▶ read what it asks for: Readings ─▶ decide: Outcome ─▶ store ─▶ publish
//! ```
//!
//! Nothing here waits or reads a clock, so a test can write any switch down. A failover is a switch here too.
//!
//! The *log* of a partition says which cluster has which of its records. It is a list of *spans*, which map the offsets that clients see (their
//! *numbers*) to those of a broker. A *table* is a compacted topic, and a *ledger* has the settings that Pointsman has changed for a topic.
//! Each [`Rule`] holds, unless the simulator has switched it off to prove that it is needed.

use super::{
    BrokenLog, ChainSwitch, Logs, Places, Prepared, Rule, Topics,
    settings::{APPEND_TIME, Ledger, TIMESTAMP_TYPE},
};
use crate::{
    TopicPartition,
    cluster::{Growth, LogOffsets},
    config::CopyConfig,
};
use std::{collections::BTreeSet, sync::Arc};

/// All that is known of a switch when its fence has passed. It does not change afterwards.
#[derive(Debug, Clone)]
pub struct Situation {
    /// The switch with the polled ends.
    pub planned: ChainSwitch,
    /// The logs before it.
    pub logs: Logs,
    /// Which topics the spans refer to after it.
    pub topics: Topics,
    /// How the chain leaves its cluster.
    pub departure: Departure,
    /// What this instance knows of that cluster.
    pub former: Former,
    /// What the instances have reported of it. `None`: it lacks quorum or an instance can miss the fence, so no read of its ends
    /// replaces a missing report.
    pub reported: Option<Growth>,
    /// The topics that get `LogAppendTime` back on the target, each with its ledger.
    pub append_time: Vec<(Arc<str>, Ledger)>,
    /// See [`ChainSwitch::has_overdue_copies`].
    pub has_overdue_copies: bool,
    /// Seconds of Unix time.
    pub now: u64,
}

/// How a chain leaves its cluster.
#[derive(Debug, Clone)]
pub enum Departure {
    /// A planned switch, or one in place.
    Orderly {
        /// The cluster has answered each Produce before the fence.
        is_settled: bool,
        /// The term that ends, if the target has all its acknowledged records and commits.
        handed_over: Option<u32>,
    },
    /// The cluster is lost, so writes may be in flight there.
    Failover {
        /// The settings under which the target was in sync; `None`: it was not.
        in_sync: Option<Arc<CopyConfig>>,
        /// If only a part of it has failed: its unavailable partitions. The others were copied to their ends.
        unavailable: Option<Vec<TopicPartition>>,
    },
}

/// What an instance knows of the cluster that a chain leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Former {
    /// It is not asked again. Its last poll has seen all but the last writes.
    Polled,
    /// In a fleet: this instance still reaches it, and others may have written since the last poll.
    Reached,
    /// In a fleet: this instance has missed it for long, and others may have used it meanwhile.
    Unseen,
}

/// What a further read of the former cluster's ends is worth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ends {
    /// Nothing can follow them, so numbers go on without a jump.
    Exact,
    /// Writes may follow them.
    Polled,
    /// The cluster is not asked.
    Unknown,
}

/// What the clusters have answered after the fence. Each read has a deadline.
#[derive(Debug, Clone, Default)]
pub struct Readings {
    /// Unless the ends are [unknown](Ends::Unknown).
    pub former: Option<FormerEnds>,
    /// The ends on the target, if compacted topics [return there](ChainSwitch::returns_tables).
    pub table_ends: Option<LogOffsets>,
    /// Where the copies on the target end.
    pub copied: LogOffsets,
    /// See [`ChainSwitch::settled`].
    pub settled: Option<LogOffsets>,
    /// The places on the target that an [intrusion](super::Intrusion) has changed.
    pub places: Vec<(TopicPartition, Places)>,
    /// For a target in sync: the topics that it lacks now. A new leader may only just have learnt of one that its predecessor has created there.
    pub deleted: Option<BTreeSet<Arc<str>>>,
}

/// The ends of the cluster that a chain leaves.
#[derive(Debug, Clone, Default)]
pub struct FormerEnds {
    /// Those that were read after its last answer, and in time.
    pub last: LogOffsets,
    /// The newest of all polls.
    pub polled: LogOffsets,
    /// If the switch [needs them](Situation::needs_appended): those with the records that are not replicated yet. With `acks=1` a producer
    /// knows offsets above the high watermark.
    pub appended: LogOffsets,
}

/// What has to be stored before any client sees it.
#[derive(Debug)]
pub struct Outcome {
    /// They have passed [`ChainSwitch::check`].
    pub logs: Logs,
    /// Which topics their spans refer to.
    pub topics: Topics,
    /// The compacted topics of which running readers may miss records, each with the most that they miss.
    pub passed_over: Vec<(Arc<str>, u64)>,
    /// The number of topics whose logs were prepared.
    pub prepared: usize,
}

impl Situation {
    /// Whether to read the former cluster's ends, and what they prove.
    pub fn ends(&self) -> Ends {
        match (&self.departure, self.former) {
            (Departure::Orderly { is_settled: true, .. }, _) => Ends::Exact,
            (Departure::Orderly { is_settled: false, .. }, _) => Ends::Polled,
            (Departure::Failover { unavailable: Some(_), .. }, _) => Ends::Exact,
            (Departure::Failover { .. }, Former::Reached) => Ends::Polled,
            (Departure::Failover { .. }, Former::Polled | Former::Unseen) => Ends::Unknown,
        }
    }

    /// Whether [`FormerEnds::appended`] can keep a gap small.
    pub fn needs_appended(&self) -> bool {
        self.reported.is_some() && self.ends() == Ends::Polled
    }

    /// The settings under which the target was in sync, at a failover.
    pub fn in_sync(&self) -> Option<&Arc<CopyConfig>> {
        match &self.departure {
            Departure::Failover { in_sync, .. } => in_sync.as_ref().filter(|_| Rule::Continuity.holds()),
            Departure::Orderly { .. } => None,
        }
    }

    /// Makes the new logs. `prepared` only saves time.
    ///
    /// # Errors
    /// They would break an invariant, so nothing may be stored. The chain then returns to its former cluster if that can serve, and otherwise tries again.
    pub fn decide(self, readings: Readings, prepared: &Prepared) -> Result<Outcome, BrokenLog> {
        let (ends, in_sync) = (self.ends(), self.in_sync().cloned());
        let Self {
            planned,
            logs: mut before,
            mut topics,
            departure,
            former,
            reported,
            append_time,
            has_overdue_copies,
            now,
        } = self;
        let mut switch = ChainSwitch { in_sync, has_overdue_copies, settled: readings.settled, ..planned };

        if let Some(FormerEnds { last, polled, appended }) = readings.former {
            if let Some(reported) = reported {
                switch.ceilings.merge(&reported.ceilings(&appended), i64::max);
                switch.fenced = appended;
            }
            switch.exact = if ends == Ends::Exact { last } else { LogOffsets::default() };
            switch.polled = polled;
            if let Departure::Failover { unavailable: Some(unavailable), .. } = &departure {
                switch.doubt_ends(unavailable.iter());
            }
        }
        if former == Former::Unseen {
            switch.forget_ends();
        }
        if let Some(table_ends) = &readings.table_ends {
            switch.take_table_ends(table_ends);
        }
        if let Some((deleted, target)) = readings.deleted.zip(switch.live.get_mut(&switch.to)) {
            target.deleted.retain(|topic| deleted.contains(topic));
        }
        readings.places.iter().for_each(|(key, places)| before.set_places(key, places));
        switch.take_copied_ends(&before, &readings.copied);

        note_departure(&mut topics, &switch, &departure);
        if switch.from != switch.to {
            topics.forget_repeats();
        }
        for (topic, ledger) in &append_time {
            let mut restored = ledger.clone();
            restored.note_write(switch.to, TIMESTAMP_TYPE, APPEND_TIME);
            topics.replace_ledger(topic, Some(ledger), &restored);
        }
        let missed = switch.tables.iter().map(|topic| (topic.clone(), switch.passed_over(&before, topic)));
        let passed_over = Vec::from_iter(missed.filter(|(_, records)| *records > 0));
        passed_over.iter().for_each(|(topic, records)| topics.add_passed_over(topic, *records, now));

        let (logs, prepared) = prepared.switched(&before, &switch);
        switch.check(&before, &logs)?;
        Ok(Outcome { logs, topics, passed_over, prepared })
    }
}

/// Notes what later terms have to know of this departure.
fn note_departure(topics: &mut Topics, switch: &ChainSwitch, departure: &Departure) {
    match departure {
        Departure::Orderly { handed_over, .. } => {
            handed_over.iter().for_each(|term| topics.note_handover(*term));
        }
        Departure::Failover { .. } if Rule::Continuity.holds() => {
            let is_clean = switch.in_sync.as_ref().is_some_and(|copy| !copy.synchronous.unclean_failover);
            if is_clean && Rule::Waiting.holds() {
                // Only the lost cluster has their last records, so they are not served until it is back.
                switch.unprotected.iter().for_each(|topic| topics.set_waiting(topic, Some(switch.from)));
            }
            topics.set_had_unprotected(!switch.unprotected.is_empty());
        }
        Departure::Failover { .. } => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Now,
        cluster::LogEndOffsets,
        log::{ClusterId, Holding, Log, switch::GapMark},
    };

    const SETTLED: Departure = Departure::Orderly { is_settled: true, handed_over: Some(3) };
    const LOST: Departure = Departure::Failover { in_sync: None, unavailable: None };

    fn end_at(end: i64) -> LogOffsets {
        let mut ends = LogOffsets::default();
        ends.set(&"orders".into(), 0, end);
        ends
    }

    /// One partition leaves cluster 0, where the last poll found 90 records.
    fn situation(departure: Departure, former: Former) -> Situation {
        let planned = ChainSwitch {
            generation: 5,
            to: ClusterId(1),
            topics: Some([("orders".into(), 1)].into()),
            polled: end_at(90),
            live: [(ClusterId(1), Holding { ends: end_at(0), ..Holding::default() })].into(),
            ..ChainSwitch::default()
        };
        let (logs, topics, reported, append_time, has_overdue_copies, now) = Default::default();
        Situation { planned, logs, topics, departure, former, reported, append_time, has_overdue_copies, now }
    }

    /// The cluster reports 100 records if it is asked.
    fn decide(situation: Situation) -> Outcome {
        decide_with(situation, 100)
    }

    /// The same with so many records on its leader.
    fn decide_with(situation: Situation, appended: i64) -> Outcome {
        let is_asked = situation.ends() != Ends::Unknown;
        let appended = if situation.needs_appended() { end_at(appended) } else { LogOffsets::default() };
        let former = is_asked.then(|| FormerEnds { last: end_at(100), polled: end_at(100), appended });
        situation
            .decide(Readings { former, ..Readings::default() }, &Prepared::default())
            .expect("sound logs")
    }

    fn next_number(outcome: &Outcome) -> i64 {
        outcome.logs.get("orders", 0).expect("a log").open().first
    }

    #[test]
    fn numbers_go_on_without_a_jump_only_after_exact_ends() {
        let rescue = |unavailable: &[i32]| Departure::Failover {
            in_sync: None,
            unavailable: Some(unavailable.iter().map(|index| ("orders".into(), *index)).collect()),
        };
        for (departure, former, has_jump) in [
            (SETTLED, Former::Polled, false),
            (rescue(&[]), Former::Polled, false),
            (rescue(&[0]), Former::Polled, true),
            (Departure::Orderly { is_settled: false, handed_over: None }, Former::Polled, true),
            (LOST, Former::Polled, true),
            (LOST, Former::Reached, true),
            (LOST, Former::Unseen, true),
        ] {
            let next = next_number(&decide(situation(departure.clone(), former)));
            // The number at the end itself stays free.
            assert!(next >= 101 && (next > 101) == has_jump, "{departure:?}, {former:?}: {next}");
        }
    }

    /// The same with a copy that ends at this offset. No instance has reported a ceiling, and none has ended the copy.
    fn inherited(departure: Departure, copied: i64, reported: Option<Growth>) -> Situation {
        let mut situation =
            Situation { reported, has_overdue_copies: true, ..situation(departure, Former::Reached) };
        situation.logs.set("orders".into(), ["0:0:0:|1/1//0:1:0:".parse().expect("a log")].into());
        situation.planned.live.values_mut().for_each(|target| target.ends = end_at(copied));
        situation
    }

    #[test]
    fn a_read_after_the_fence_replaces_the_reports_of_lost_instances() {
        let instance = LogEndOffsets::default();
        instance.track_all();
        instance.take_ends([(&"orders".into(), 0, 90)].into_iter());
        instance.end_round((Now::ZERO, 0), Now::ZERO);
        instance.note_batch(Some((&"orders".into(), 0)), 6);
        let unsettled = Departure::Orderly { is_settled: false, handed_over: None };

        for departure in [unsettled, LOST] {
            let next =
                |copied, reported| next_number(&decide(inherited(departure.clone(), copied, reported)));

            assert_eq!(next(100, Some(Growth::default())), 100, "an idle partition");
            assert_eq!(next(100, instance.growth(Now::ZERO)), 207, "room for a batch and for markers");
            assert!(next(100, None) > 1_000_000, "clients may know any offset");
            assert!(next(99, Some(Growth::default())) >= 1_000_000, "a copy may be in flight");
        }
    }

    #[test]
    fn new_records_begin_above_those_that_only_the_former_leader_has() {
        let situation = inherited(LOST, 100, Some(Growth::default()));

        assert!(next_number(&decide_with(situation, 5_000)) >= 5_000);
    }

    #[test]
    fn the_first_copy_of_a_scattered_log_may_still_get_fillers() {
        let mut situation = inherited(LOST, 1, Some(Growth::default()));
        let scattered = "0:1:0:1;1:0:0:".parse::<Log>().expect("a log");
        let places = Places::none(ClusterId(1)).continued(0, 0, &(0..1));
        situation.logs.set("orders".into(), [scattered.with_places(places).expect("sound places")].into());

        let outcome = decide(situation);

        let log = outcome.logs.get("orders", 0).expect("a log");
        assert!(GapMark::Screened.is_before(log.open()), "{log}");
    }

    #[test]
    fn a_planned_switch_notes_the_term_that_it_has_handed_over() {
        assert_eq!(decide(situation(SETTLED, Former::Polled)).topics.handed_over(), Some(3));
        assert_eq!(decide(situation(LOST, Former::Polled)).topics.handed_over(), None);
    }

    #[test]
    fn an_unprotected_topic_waits_for_its_cluster_unless_the_failover_may_be_unclean() {
        for (unclean_failover, waits) in [(false, true), (true, false)] {
            let mut copy = CopyConfig::default();
            copy.synchronous.unclean_failover = unclean_failover;
            let departure = Departure::Failover { in_sync: Some(copy.into()), unavailable: None };
            let mut situation = situation(departure, Former::Polled);
            situation.planned.unprotected = ["orders".into()].into();

            let topics = decide(situation).topics;

            assert_eq!((topics.is_waiting("orders"), topics.had_unprotected()), (waits, true));
        }
    }
}

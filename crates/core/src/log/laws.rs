//! Laws of the log over random histories of one partition on three clusters.

use super::*;
use crate::cluster::LogOffsets;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const TOPIC: &str = "t";

/// Producers write, and a switch follows. It takes in all clusters that were lost before.
#[derive(Debug, Clone)]
struct Step {
    written: usize,
    /// The last of these records, which the switch does not know of.
    late: usize,
    to: u16,
    is_failover: bool,
    /// How many known records the slowest running reader passes over.
    lag: i64,
}

struct History {
    logs: Logs,
    /// For each cluster and offset: how many records were written before.
    records: [Vec<usize>; 3],
    /// The lost cluster, and the first offset that a reader has passed over there.
    lost: Option<(ClusterId, i64)>,
    generation: u64,
    is_table: bool,
    /// For each cluster: the first offset that it has not deleted.
    starts: [i64; 3],
}

fn step() -> impl Strategy<Value = Step> {
    let step = (0..6_usize, 0..3_usize, 0..3_u16, any::<bool>(), 0..4_i64);
    step.prop_map(|(written, late, to, is_failover, lag)| Step { written, late, to, is_failover, lag })
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec(step(), 1..10)
}

fn offsets(offset: i64) -> LogOffsets {
    let mut offsets = LogOffsets::default();
    offsets.set(&TOPIC.into(), 0, offset);
    offsets
}

impl History {
    fn new(is_table: bool) -> Self {
        let (records, starts) = Default::default();
        Self { logs: Logs::default(), records, lost: None, generation: 1, is_table, starts }
    }

    /// Plays the steps, and takes the last lost cluster in. `check` sees each state.
    fn play(steps: &[Step], is_table: bool, mut check: impl FnMut(&Self)) -> Self {
        let mut history = Self::new(is_table);
        for step in steps {
            history.step(step);
            check(&history);
        }
        history.step(&Step {
            written: 0,
            late: 0,
            to: history.log().open().cluster.0,
            is_failover: false,
            lag: 0,
        });
        check(&history);
        history
    }

    fn log(&self) -> Log {
        self.logs.get(TOPIC, 0).cloned().unwrap_or_else(|| Log::new(ClusterId(0)))
    }

    fn end(&self, cluster: ClusterId) -> i64 {
        self.records[usize::from(cluster.0)].len().try_into().unwrap()
    }

    fn start(&self, cluster: ClusterId) -> i64 {
        self.starts[usize::from(cluster.0)]
    }

    fn written(&self) -> Vec<usize> {
        (0..self.records.iter().map(Vec::len).sum()).collect()
    }

    fn write(&mut self, cluster: ClusterId, count: usize) {
        let next = self.written().len();
        self.records[usize::from(cluster.0)].extend(next..next + count);
    }

    fn step(&mut self, step: &Step) {
        let (from, to) = (self.log().open().cluster, ClusterId(step.to));
        let is_failover = step.is_failover && from != to;
        self.write(from, step.written);
        self.generation += 1;
        let holding = |cluster| {
            let (ends, lost) = (offsets(self.end(cluster)), self.lost.filter(|(lost, _)| *lost == cluster));
            let returned = lost.map(|(_, passed)| Back { passed: offsets(passed), kept: ends.clone() });
            (cluster, Holding { starts: offsets(self.start(cluster)), ends, returned, ..Holding::default() })
        };
        self.logs = self.logs.switched(&ChainSwitch {
            generation: self.generation,
            from,
            to,
            topics: Some([(TOPIC.into(), 1)].into()),
            exact: if is_failover { LogOffsets::default() } else { offsets(self.end(from)) },
            polled: offsets(self.end(from)),
            live: (0..3).map(ClusterId).filter(|on| !is_failover || *on != from).map(holding).collect(),
            tables: self.is_table.then(|| TOPIC.into()).into_iter().collect(),
            ..ChainSwitch::default()
        });
        self.lost = is_failover.then(|| (from, (self.end(from) - step.lag).max(0)));
        self.write(from, step.late);
    }

    /// What a reader from the beginning gets if all clusters answer, by number.
    fn read(&self) -> BTreeMap<i64, usize> {
        let (log, mut read) = (self.log(), BTreeMap::new());
        let clusters = Clusters::new(log.open().cluster, (0..3).map(ClusterId));
        let mut next = log.earliest(|on| self.start(on));
        while let Some(section) = log.read(Position::main(next), &clusters, |on| self.start(on)).section
            && let Some(record) =
                self.records[usize::from(section.cluster().0)].get(usize::try_from(section.offset).unwrap())
        {
            let number = section.number(section.offset);
            assert!(number >= next, "{number} follows {next} in {log}");
            read.insert(number, *record);
            next = number + 1;
        }
        read
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: prop::test_runner::RngSeed::Fixed(15),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_log_has_each_record_once(steps in steps(), is_table: bool) {
        let history = History::play(&steps, is_table, |_| {});
        let mut read: Vec<usize> = history.read().into_values().collect();
        read.sort_unstable();
        prop_assert_eq!(read, history.written());
    }

    #[test]
    fn no_switch_makes_a_readable_record_unreachable(
        steps in prop::collection::vec((step(), 0..3_usize), 1..80),
        is_table: bool,
    ) {
        let mut history = History::new(is_table);
        for (step, deleted) in steps {
            // Retention deletes the oldest record of one cluster.
            let end = history.records[deleted].len().try_into().unwrap();
            history.starts[deleted] = (history.starts[deleted] + 1).min(end);
            let before = history.read();

            history.step(&step);

            let after: BTreeSet<usize> = history.read().into_values().collect();
            prop_assert!(before.values().all(|record| after.contains(record)), "{}", history.log());
        }
    }

    #[test]
    fn no_number_stands_for_two_records(steps in steps(), is_table: bool) {
        let mut meanings = BTreeMap::new();
        History::play(&steps, is_table, |history| {
            for (number, record) in history.read() {
                assert_eq!(*meanings.entry(number).or_insert(record), record, "{}", history.log());
            }
        });
    }

    #[test]
    fn distances_count_what_a_reader_gets(steps in steps(), is_table: bool, back in 0..9_i64) {
        let history = History::play(&steps, is_table, |_| {});
        let (log, read) = (history.log(), history.read());
        let end = log.latest(history.end(log.open().cluster));
        let count = |from: i64| i64::try_from(read.range(from..).count()).unwrap();
        let back = back.min(count(0));
        let target = log.shifted(end, -back, |_| 0);
        prop_assert_eq!((count(target), log.records(target..end, |_| 0)), (back, back));
        prop_assert_eq!(log.shifted(target, back, |_| 0), end);
    }

    #[test]
    fn a_log_is_read_back_from_its_text(steps in steps(), is_table: bool) {
        let log = History::play(&steps, is_table, |_| {}).log();
        prop_assert_eq!(log.to_string().parse::<Log>(), Ok(log));
    }

    #[test]
    fn a_table_has_its_records_in_the_order_of_their_writes(steps in steps()) {
        let history = History::play(&steps, true, |history| assert!(!history.log().is_reordered()));
        prop_assert_eq!(history.read().into_values().collect::<Vec<_>>(), history.written());
    }

    #[test]
    fn a_record_of_a_table_keeps_its_number(steps in steps()) {
        let mut before = BTreeMap::new();
        History::play(&steps, true, |history| {
            let after = history.read();
            assert!(before.iter().all(|(number, record)| after.get(number) == Some(record)), "{}", history.log());
            before = after;
        });
    }

    #[test]
    fn a_log_that_a_return_has_reordered_is_recognised(
        (late, lag, during) in (0..3_usize, 0..4_i64, 0..3_usize),
        moves in prop::collection::vec(0..2_u16, 0..4),
    ) {
        let planned = |to, written| Step { written, late: 0, to, is_failover: false, lag: 0 };
        let outage = [Step { written: 3, late, to: 1, is_failover: true, lag }, planned(1, during)];
        let steps: Vec<Step> = outage.into_iter().chain(moves.into_iter().map(|to| planned(to, 2))).collect();
        let history = History::play(&steps, false, |_| {});
        prop_assert_eq!(history.log().is_reordered(), !history.read().values().is_sorted(), "{}", history.log());
    }
}

#[test]
fn a_log_keeps_its_oldest_span_beyond_the_limit_of_planned_moves() {
    let steps: Vec<Step> =
        (1..=1_100).map(|to| Step { written: 1, late: 0, to: to % 2, is_failover: true, lag: 0 }).collect();
    for is_table in [false, true] {
        assert_eq!(History::play(&steps, is_table, |_| {}).read().len(), steps.len());
    }
}

#[test]
fn late_records_of_a_table_keep_their_order_also_beyond_its_room() {
    for late in [1_000_000, 1_000_005] {
        let step = |late| Step { written: 1, late, to: 1, is_failover: false, lag: 0 };
        let history = History::play(&[step(late), step(0)], true, |_| {});
        let log = history.log();
        let records = log.records(0..log.latest(history.end(ClusterId(1))), |_| 0);
        assert_eq!((usize::try_from(records), log.is_reordered()), (Ok(late + 2), false));
    }
}

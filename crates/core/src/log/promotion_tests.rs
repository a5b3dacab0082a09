//! Laws of a replicated log over random copies, switches, failovers and returns.

use super::*;
use crate::cluster::LogOffsets;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const TOPIC: &str = "t";

/// What happens to a standby.
#[derive(Debug, Clone, Copy)]
enum Step {
    Copy(usize),
    Return,
    Switch,
    /// With the number of records that the last poll has missed.
    Failover(i64),
}

struct History {
    log: Log,
    /// For each cluster and offset: how many records were written before.
    records: BTreeMap<ClusterId, Vec<usize>>,
    written: usize,
    /// The record of each number that was ever valid.
    numbers: BTreeMap<i64, usize>,
    is_table: bool,
}

impl History {
    fn new(clusters: u16, is_table: bool) -> Self {
        let records = (0..clusters).map(|id| (ClusterId(id), Vec::new())).collect();
        let mut history =
            Self { log: Log::new(ClusterId(0)), records, written: 0, numbers: BTreeMap::new(), is_table };
        for standby in history.standbys() {
            history.place(&Places { is_whole: true, ..Places::none(standby) }, 0);
        }
        history
    }

    fn active(&self) -> ClusterId {
        self.log.open().cluster
    }

    fn standbys(&self) -> Vec<ClusterId> {
        self.records.keys().copied().filter(|id| *id != self.active()).collect()
    }

    fn end(&self, cluster: ClusterId) -> i64 {
        self.records[&cluster].len().try_into().unwrap()
    }

    fn next_number(&self) -> i64 {
        self.log.open().number(self.end(self.active()))
    }

    /// Numbers and records.
    fn read(&self, spans: &[Span]) -> Vec<(i64, usize)> {
        let records = spans.iter().flat_map(|span| {
            (0..).zip(&self.records[&span.cluster]).map(move |(offset, record)| (span, offset, *record))
        });
        records
            .filter(|(span, offset, _)| (span.real..span.end).contains(offset))
            .map(|(span, offset, record)| (span.number(offset), record))
            .collect()
    }

    fn append(&mut self, cluster: ClusterId, records: impl IntoIterator<Item = usize>) {
        self.records.entry(cluster).or_default().extend(records);
        self.check();
    }

    fn write(&mut self, count: usize) {
        self.append(self.active(), self.written..self.written + count);
        self.written += count;
    }

    fn place(&mut self, places: &Places, valid: i64) {
        let places =
            places.continued(valid, self.log.rest_from(valid, |_| 0).first, &(0..self.end(places.cluster)));
        self.log = self.log.with_places(places).expect("sound places");
        self.check();
    }

    /// Each step copies a record or begins a place.
    fn copy(&mut self, standby: ClusterId, steps: usize) {
        for _ in 0..steps {
            let Some(places) = self.log.places(standby).filter(|of| of.diverged().is_none()).cloned() else {
                return;
            };
            let end = places.end(self.end(standby));
            let rest = self.log.rest_from(end, |_| 0);
            match self.read(&[rest]).first() {
                _ if rest.first != end => self.place(&places, end),
                Some((_, record)) => self.append(standby, [*record]),
                None => return,
            }
        }
    }

    fn rejoin(&mut self, standby: ClusterId) {
        let places = self.log.places(standby).expect("a standby keeps its places").clone();
        let (Some(diverged), end) = (places.diverged(), places.end(self.end(standby))) else { return };
        let late = self.read(&places.within(diverged..end));
        self.append(self.active(), late.into_iter().map(|(_, record)| record));
        self.place(&places, diverged.min(end));
    }

    fn catch_up(&mut self, standby: ClusterId) {
        self.rejoin(standby);
        self.copy(standby, 10_000);
    }

    /// `unpolled`: `None` for a planned switch.
    fn promote(&mut self, to: ClusterId, unpolled: Option<i64>) {
        let (from, mut logs) = (self.active(), Logs::default());
        let live = self.records.keys().filter(|id| unpolled.is_none() || **id != from);
        let switch = ChainSwitch {
            from,
            to,
            exact: if unpolled.is_none() { offsets(self.end(from)) } else { LogOffsets::default() },
            polled: offsets((self.end(from) - unpolled.unwrap_or(0)).max(0)),
            live: live
                .map(|id| (*id, Holding { ends: offsets(self.end(*id)), ..Holding::default() }))
                .collect(),
            tables: self.is_table.then(|| TOPIC.into()).into_iter().collect(),
            ..ChainSwitch::default()
        };
        logs.set(TOPIC.into(), [self.log.clone()].into());
        self.log = logs.switched(&switch).get(TOPIC, 0).unwrap().clone();
        self.check();
    }

    fn play(&mut self, step: Step, standby: ClusterId) {
        match step {
            Step::Copy(steps) => self.copy(standby, steps),
            Step::Return => self.rejoin(standby),
            Step::Switch => {
                self.catch_up(standby);
                let before = (self.read(self.log.spans()), self.next_number());
                self.promote(standby, None);
                assert_eq!(
                    (self.read(self.log.spans()), self.next_number()),
                    before,
                    "clients see the switch: {}",
                    self.log
                );
            }
            Step::Failover(unpolled) => {
                let (places, next) = (self.log.places(standby).unwrap(), self.next_number());
                let mut copied = self.read(places.spans());
                copied.retain(|(number, _)| *number < places.diverged().unwrap_or(OPEN));
                self.promote(standby, Some(unpolled));
                assert!(self.read(self.log.spans()).starts_with(&copied), "history is missing: {}", self.log);
                assert!(self.next_number() >= next, "a reader would skip new records: {}", self.log);
            }
        }
    }

    fn check(&mut self) {
        let log = &self.log;
        assert_eq!(log.to_string().parse::<Log>().as_ref(), Ok(log));
        for spans in log.all_places().iter().map(Places::spans).chain([log.spans()]) {
            for (number, record) in self.read(spans) {
                assert_eq!(
                    *self.numbers.entry(number).or_insert(record),
                    record,
                    "{number} stands for two records: {log}"
                );
            }
        }
    }
}

fn offsets(offset: i64) -> LogOffsets {
    let mut offsets = LogOffsets::default();
    offsets.set(&TOPIC.into(), 0, offset);
    offsets
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        (1..6_usize).prop_map(Step::Copy),
        Just(Step::Return),
        Just(Step::Switch),
        (0..4_i64).prop_map(Step::Failover)
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: prop::test_runner::RngSeed::Fixed(37),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn no_number_stands_for_two_records_and_all_clusters_end_with_all_records(
        clusters in 2..=3_u16,
        is_table in any::<bool>(),
        steps in prop::collection::vec((0..4_usize, step(), any::<prop::sample::Index>()), 1..20),
    ) {
        let mut history = History::new(clusters, is_table);

        for (written, step, standby) in steps {
            history.write(written);
            history.play(step, *standby.get(&history.standbys()));
        }
        // The late records of the second standby have to reach the first one.
        history.standbys().repeat(2).into_iter().for_each(|standby| history.catch_up(standby));

        let all = history.read(history.log.spans());
        prop_assert_eq!(BTreeSet::from_iter(all.iter().map(|(_, record)| record)).len(), history.written);
        prop_assert!(clusters > 2 || all.len() == history.written, "a record is repeated: {:?}", all);
        for places in history.log.all_places() {
            prop_assert_eq!(&history.read(places.spans()), &all);
        }
    }
}

/// Numbers 0 and 1 are on cluster 0, two more on cluster 1, and the open span on cluster 0 again. Cluster 1 has begun its first copy.
fn scattered(copied: usize) -> History {
    let mut history = History::new(2, false);
    history.log = Log::new(ClusterId(0));
    for to in [1, 0] {
        history.write(2);
        history.promote(ClusterId(to), None);
    }
    history.write(2);
    history.place(&Places::none(ClusterId(1)), 0);
    history.copy(ClusterId(1), copied);
    history
}

#[test]
fn a_scattered_log_keeps_every_number_over_a_failover_at_any_point_of_its_copy_and_back() {
    for copied in 0..=8 {
        let mut history = scattered(copied);
        let (before, places) =
            (history.read(history.log.spans()), history.log.places(ClusterId(1)).unwrap().clone());
        let is_whole = history.read(places.spans()) == before;
        assert_eq!(is_whole, copied == 8);
        history.log = history.log.with_places(Places { is_whole, ..places }).unwrap();

        for to in [1, 0] {
            history.promote(ClusterId(to), Some(0));
            assert_eq!(history.read(history.log.spans()), before, "{copied}: {}", history.log);
        }
    }
}

#[test]
fn a_scattered_log_keeps_its_open_span_at_a_failover_without_a_known_end() {
    let (mut history, to) = (scattered(3), ClusterId(1));
    let before = history.read(history.log.spans());
    let live = [(to, Holding { ends: offsets(history.end(to)), ..Holding::default() })].into();

    history.log =
        ChainSwitch { to, live, ..ChainSwitch::default() }.promoted(&history.log, TOPIC, 0).unwrap();
    assert_eq!(history.read(history.log.spans()), before);
    history.promote(ClusterId(0), Some(0));
    history.write(1);

    assert_eq!(history.read(history.log.spans()).split_last().map(|(_, old)| old), Some(&*before));
}

#[test]
fn a_scattered_log_keeps_its_places_when_former_clusters_are_retired() {
    let log = scattered(3).log;
    assert_eq!(log.retired(ClusterId::is_foreign), log);
}

#[test]
fn a_failover_jumps_and_the_return_hides_the_tail() {
    let mut history = History::new(2, false);
    history.write(5);
    history.copy(ClusterId(1), 3);

    history.promote(ClusterId(1), Some(0));
    history.catch_up(ClusterId(0));

    assert_eq!(history.log.to_string(), "0:1:0:3;2000000:1:3:|0/1//0:0:0:3;2000000:0:5:");
}

#[test]
fn a_failover_during_the_first_copy_leaves_the_records_on_their_cluster() {
    let mut history = History::new(2, false);
    history.place(&Places::none(ClusterId(1)), 0);
    history.write(5);
    history.copy(ClusterId(1), 3);

    history.promote(ClusterId(1), Some(0));

    assert_eq!(history.log.to_string(), "0:0:0:5;2000000:1:3:");
}

#[test]
fn planned_switches_do_not_pile_up_spans() {
    let mut history = History::new(2, false);
    for _ in 0..10 {
        history.write(1);
        history.play(Step::Switch, history.standbys()[0]);
    }
    assert!(history.log.spans().len() <= 2, "{}", history.log);
}

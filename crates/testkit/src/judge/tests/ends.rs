//! The rule for the two ends of a log, and its exceptions.

use super::*;

impl Day {
    /// The reader looks up partition 0 every 10 s from 100 s on. Each entry has the start, the end and its position.
    fn lookups(self, all: &[[u64; 3]]) -> Self {
        let lookup = |(&[start, end, position], n): (&[u64; 3], u64)| Lookup {
            at: s(100 + 10 * n),
            partition: 0,
            start,
            end,
            position,
        };
        self.reader(|reader| reader.lookups = all.iter().zip(0..).map(lookup).collect())
    }

    /// The owner deletes these records before the first lookup.
    fn released(mut self, digits: &str) -> Self {
        self.topics[0].custody.release(s(90), digits.chars().map(String::from));
        self
    }
}

fn three_records(lookups: &[[u64; 3]]) -> Day {
    log("abc", &[0, 1, 2]).lookups(lookups)
}

/// Pauses are judged, and no record is late.
fn empty(lookups: &[[u64; 3]]) -> Day {
    let mut day = Day { is_virtual: true, ..log("", &[]).lookups(lookups) };
    day.topics[0].writers.clear();
    day
}

#[test]
fn the_end_goes_back_behind_neither_an_earlier_end_nor_a_fetched_record() {
    assert_eq!(three_records(&[[0, 1, 0], [0, 3, 1], [0, 3, 3]]).found(), []);
    assert_eq!(three_records(&[[0, 3, 0], [0, 2, 0]]).found(), [EndWentBack]);
    assert_eq!(three_records(&[[0, 1, 0], [0, 2, 3], [0, 2, 3]]).found(), [EndWentBack]);
}

#[test]
fn each_partition_has_its_own_ends() {
    let day = three_records(&[[0, 3, 3], [1, 1, 1]]).reader(|reader| reader.lookups[1].partition = 1);
    assert_eq!(day.found(), []);
}

#[test]
fn the_end_may_go_back_at_an_unclean_election_but_not_at_a_failover_with_one_log() {
    let back = || three_records(&[[0, 3, 3], [0, 2, 3]]);
    assert_eq!(back().event(Event::UncleanElection, 105, 105).found(), []);
    assert_eq!(back().event(Event::UncleanElection, 50, 50).found(), [EndWentBack]);
    for mode in [Mode::Synchronous, Mode::Asynchronous, Mode::FirstCopy, Mode::OneLog] {
        assert_eq!(back().event(Event::Failover, 105, 105).mode(mode).found(), [EndWentBack]);
    }
}

#[test]
fn without_one_log_both_ends_may_move_with_the_chain() {
    let moved = || three_records(&[[0, 3, 3], [1, 2, 3]]).event(Event::Switch, 105, 105);
    assert_eq!(moved().found(), [EndWentBack, StartMoved]);
    assert_eq!(moved().mode(Mode::SwitchPoint).found(), []);
}

#[test]
fn the_start_passes_only_records_that_their_owner_has_given_up() {
    let moved = || three_records(&[[0, 3, 3], [2, 3, 3]]);
    assert_eq!(moved().found(), [StartMoved]);
    assert_eq!(moved().released("0").found(), [StartMoved]);
    assert_eq!(moved().released("01").found(), []);
}

#[test]
fn the_start_of_an_empty_partition_stays() {
    assert_eq!(empty(&[[0, 0, 0], [9, 9, 0]]).found(), [StartMoved]);
}

#[test]
fn a_reader_that_has_everything_reaches_the_end_within_the_pauses_of_the_events() {
    let stuck = || empty(&[[0, 9, 0], [0, 9, 0]]);
    assert_eq!(stuck().found(), [ShortOfEnd]);
    assert_eq!(stuck().event(Event::Failover, 100, 100).found(), []);
    assert_eq!(empty(&[[0, 9, 0], [0, 9, 9], [0, 9, 9]]).found(), []);
}

#[test]
fn a_reader_that_lacks_a_record_is_judged_by_that_record() {
    let day = Day { is_virtual: true, ..log("a", &[]).lookups(&[[0, 1, 0], [0, 1, 0]]) };
    assert_eq!(day.writer(|writer| writer.writes[0].offset = Some(0)).found(), [Unconsumed]);
}

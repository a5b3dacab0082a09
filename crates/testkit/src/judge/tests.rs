//! Each kind of finding, and the limits of each excuse.

mod commits;
mod custody;
mod ends;
mod refusal;
mod snapshot;
mod succession;

use super::Kind::*;
use super::*;

fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Record `n` has the `n`th letter as its key, and is acknowledged at `10 n` s. A capital letter is a tombstone. The reader starts at 0 s, and gets
/// a record each second from 100 s on.
fn log(keys: &str, reads: &[u64]) -> Day {
    let write = |(key, n): (char, u64)| Write {
        id: n.to_string(),
        key: key.to_lowercase().to_string(),
        is_tombstone: key.is_uppercase(),
        sent: s(10 * n),
        outcome: Outcome::Acknowledged(s(10 * n)),
        ..Write::default()
    };
    let read =
        |(n, at): (&u64, u64)| Read { at: s(at), id: n.to_string(), partition: 0, epoch: 0, offset: *n };
    let writes = keys.chars().zip(0..).map(write).collect();
    let reads = reads.iter().zip(100..).map(read).collect();
    let writers = vec![Writer { is_idempotent: true, writes, ..Writer::default() }];
    let readers = vec![Reader { partitions: 1, reads, ..Reader::default() }];
    Day {
        topics: vec![Topic { writers, readers, ..Topic::default() }],
        delay: s(1),
        settling: s(2),
        ..Day::default()
    }
}

fn table(keys: &str, reads: &[u64]) -> Day {
    let mut day = log(keys, reads);
    day.topics[0].is_table = true;
    day
}

fn error(at: u64, is_fatal: bool) -> Vec<Error> {
    vec![Error { at: s(at), is_fatal, message: String::new() }]
}

impl Day {
    fn event(mut self, event: Event, start: u64, end: u64) -> Self {
        self.topics[0].incidents.push(Incident {
            event,
            mode: Mode::OneLog,
            time: s(start)..s(end),
            loss: None,
        });
        self
    }

    /// The failover takes no time.
    fn outage(self, start: u64, end: u64) -> Self {
        let loss = Some(Loss { until: s(end), is_final: false });
        self.event(Event::Failover, start, start).last(|incident| incident.loss = loss)
    }

    fn for_good(self) -> Self {
        self.last(|incident| incident.loss.as_mut().unwrap().is_final = true)
    }

    fn mode(self, mode: Mode) -> Self {
        self.last(|incident| incident.mode = mode)
    }

    fn last(mut self, edit: impl FnOnce(&mut Incident)) -> Self {
        edit(self.topics[0].incidents.last_mut().unwrap());
        self
    }

    /// At the last event an asynchronous standby has so many records.
    fn replicated(self, count: u64) -> Self {
        let at = self.topics[0].incidents.last().unwrap().time.start.as_secs();
        self.copied(at, count).mode(Mode::Asynchronous)
    }

    fn copied(mut self, at: u64, count: u64) -> Self {
        self.topics[0].copies.push(Copied::new(s(at), (0..count).map(|n| n.to_string()).collect()));
        self
    }

    fn group(self) -> Self {
        self.reader(|r| r.group = Some(Group { commit_interval: s(5), session_timeout: s(45) }))
    }

    /// The reader is a group, and may go back while it reads.
    fn rejoining(self) -> Self {
        self.group().event(Event::Connections, 101, 101)
    }

    fn writer(mut self, edit: impl FnOnce(&mut Writer)) -> Self {
        edit(&mut self.topics[0].writers[0]);
        self
    }

    fn reader(mut self, edit: impl FnOnce(&mut Reader)) -> Self {
        edit(&mut self.topics[0].readers[0]);
        self
    }

    /// Adds a reader that starts at `started`, and gets records at the given times.
    fn other(mut self, started: u64, reads: &[(u64, u64)]) -> Self {
        let read =
            |&(n, at): &(u64, u64)| Read { at: s(at), id: n.to_string(), partition: 0, epoch: 0, offset: n };
        let reads = reads.iter().map(read).collect();
        self.topics[0].readers.push(Reader {
            started: s(started),
            partitions: 1,
            reads,
            ..Reader::default()
        });
        self
    }

    /// All records but the first are one transaction.
    fn transaction(mut self, outcome: Outcome) -> Self {
        for write in &mut self.topics[0].writers[0].writes[1..] {
            (write.transaction, write.outcome) = (Some(0), outcome);
        }
        self
    }

    fn found(&self) -> Vec<Kind> {
        let findings = self.judge().into_iter().flat_map(|verdict| verdict.findings);
        findings.flat_map(|(kind, finding)| vec![kind; finding.count]).collect()
    }
}

#[test]
fn every_acknowledged_record_must_be_consumed_even_after_an_outage() {
    assert_eq!(log("aaa", &[0, 1, 2]).found(), []);
    assert_eq!(log("aaa", &[1]).outage(25, 30).found(), [Unconsumed; 2]);
    assert_eq!(log("aa", &[0]).writer(|w| w.writes[1].outcome = Outcome::Unknown).found(), []);
    assert_eq!(log("ab", &[0]).writer(|w| w.writes[1].partition = 1).found(), []);
}

#[test]
fn a_reader_that_starts_at_the_end_may_skip_nothing_after_its_first_record() {
    let latest = |reads| log("aaaa", reads).reader(|r| r.starts_at_end = true);
    assert_eq!(latest(&[1, 3]).reader(|r| r.reads[0].at = s(10)).found(), [Unconsumed]);
    assert_eq!(latest(&[]).found(), [Unconsumed; 4]);
}

#[test]
fn order_counts_for_each_key_and_for_first_deliveries() {
    assert_eq!(log("ab", &[1, 0]).found(), []);
    assert_eq!(log("aa", &[1, 0]).reader(|r| r.reads[0].partition = 1).found(), []);
    assert_eq!(log("aaa", &[2, 0, 1]).found(), [OutOfOrder; 2]);
    assert_eq!(log("aa", &[0, 1, 0, 1]).rejoining().found(), [Repeated; 2]);
    let swapped = || log("aa", &[1, 0]).writer(|w| w.is_idempotent = false);
    assert_eq!(swapped().event(Event::Connections, 0, 0).found(), [RetryOutOfOrder]);
    assert_eq!(swapped().event(Event::Connections, 50, 50).found(), [OutOfOrder]);
}

#[test]
fn a_tombstone_without_an_id_has_to_stand_for_one_that_was_written() {
    let day = |keys, reads| {
        let anonymous = |r: &mut Reader| r.reads.last_mut().unwrap().id = format!("{}a", Read::DELETION);
        table(keys, reads).reader(anonymous)
    };
    assert_eq!(day("aA", &[0, 1]).found(), [WrongValue, NeverWritten]);
    let found = |keys, reads| day(keys, reads).outage(45, 50).replicated(9).found();
    assert_eq!(found("aA", &[0, 1]), []);
    assert_eq!(found("ab", &[0, 1]), [WrongValue, NeverWritten]);
    assert_eq!(found("aAab", &[0, 2, 3]), [WrongValue, NeverWritten]);
    assert_eq!(found("aAa", &[0, 1]), [WrongValue]);
}

#[test]
fn a_table_may_get_an_allowed_duplicate_whose_first_instance_is_compacted() {
    let resent = || {
        let day = table("aa", &[1, 0, 1]).reader(|r| (r.reads[1].offset, r.reads[2].offset) = (2, 3));
        day.event(Event::Switch, 0, 10)
    };
    assert_eq!(resent().event(Event::Connections, 0, 10).found(), [Late, Repeated]);
    assert_eq!(resent().found(), [OutOfOrder, Duplicate]);
}

#[test]
fn a_record_is_late_only_if_an_outage_began_between_its_write_and_its_read() {
    let swapped = || log("aaa", &[0, 2, 1]);
    assert_eq!(swapped().outage(15, 50).found(), [Late]);
    assert_eq!(swapped().outage(9, 50).found(), [Late], "the acknowledgement was in flight");
    assert_eq!(swapped().outage(5, 50).found(), [OutOfOrder]);
    assert_eq!(swapped().outage(200, 210).found(), [OutOfOrder]);
}

/// Records 0 to 3 are written before an outage, and 4 during it. The reader starts after it.
fn after_outage(reads: &[u64]) -> Day {
    log("aaaaa", reads).outage(35, 50).reader(|r| r.started = s(90))
}

/// A reader that has every record before the next is written.
const PROMPT: [(u64, u64); 5] = [(0, 1), (1, 11), (2, 21), (3, 31), (4, 41)];

#[test]
fn a_reader_that_starts_in_lost_history_may_move_none_of_it() {
    let whole = after_outage(&[4, 0, 1, 2, 3]).other(0, &PROMPT);
    assert_eq!(whole.found(), [OutOfOrder; 4]);
    let culprit = [(0, 40), (4, 41), (1, 60), (2, 61), (3, 62)];
    let rest = after_outage(&[0, 4, 1, 2, 3]).other(0, &PROMPT).other(40, &culprit);
    assert_eq!(rest.found(), [OutOfOrder, OutOfOrder, OutOfOrder, Late, Late, Late]);
}

#[test]
fn a_group_that_starts_during_an_outage_may_pass_over_records_once_it_has_read_some() {
    let found = |reads| after_outage(&[0, 1, 2, 3, 4]).other(0, &PROMPT).other(40, reads).found();
    assert_eq!(found(&[(0, 40), (4, 41), (1, 60), (2, 61), (3, 62)]), [Late; 3]);
    assert_eq!(found(&[(4, 41), (0, 59), (1, 60), (2, 61), (3, 62)]), [OutOfOrder; 4]);
}

#[test]
fn only_what_a_running_reader_had_not_reached_moves_to_the_end() {
    let behind = [(0, 1), (1, 11), (4, 41), (2, 60), (3, 61)];
    let found = after_outage(&[4, 0, 1, 2, 3]).other(0, &behind).found();
    assert_eq!(found, [OutOfOrder, OutOfOrder, Late, Late, Late, Late]);
    let mut latest = after_outage(&[4, 0, 1, 2, 3]).other(0, &[(4, 41)]);
    latest.topics[0].readers[1].starts_at_end = true;
    assert_eq!(latest.found(), [OutOfOrder; 4], "it never needed them");
}

#[test]
fn the_tail_of_a_lost_log_may_move_although_it_was_read() {
    let waiting = [(0, 60), (1, 61), (2, 62), (4, 63), (3, 64)];
    let day = after_outage(&[0, 1, 2, 4, 3]).other(0, &PROMPT).other(40, &waiting);
    assert_eq!(day.found(), [Late, Late, Waited]);
}

#[test]
fn an_outage_excuses_nothing_in_other_topics() {
    let mut day = log("aaa", &[0, 2, 1]).outage(15, 50);
    day.topics.extend(log("aaa", &[0, 2, 1]).topics.into_iter().chain(table("aab", &[0, 2]).topics));
    assert_eq!(day.found(), [Late, OutOfOrder, WrongValue]);
}

#[test]
fn a_table_needs_only_the_last_value_of_each_key() {
    assert_eq!(table("abaB", &[2]).found(), []);
    assert_eq!(table("abaB", &[0, 1, 2, 3]).found(), []);
    assert_eq!(table("abaB", &[0, 1]).found(), [WrongValue; 2]);
    assert_eq!(table("ab", &[1]).found(), [WrongValue]);
    for reads in [&[0][..], &[0, 1]] {
        assert_eq!(table("aa", reads).writer(|w| w.writes[1].outcome = Outcome::Unknown).found(), []);
    }
}

#[test]
fn no_outage_excuses_an_old_value_after_a_new_one() {
    let found = table("abaB", &[2, 3, 0, 1]).outage(15, 50).found();
    assert_eq!(found, [WrongValue, WrongValue, OutOfOrder, OutOfOrder]);
    assert_eq!(table("aa", &[0, 1, 0]).rejoining().outage(15, 50).found(), [WrongValue, Repeated]);
}

#[test]
fn only_a_running_follower_may_pass_over_a_value() {
    let started = |at| table("aab", &[0, 2]).outage(15, 50).reader(|r| r.started = s(at)).found();
    assert_eq!(started(0), [PassedOver]);
    assert_eq!(started(20), [WrongValue, Waited]);
    assert_eq!(started(60), [WrongValue]);
    assert_eq!(table("aab", &[0, 1]).outage(15, 50).found(), [WrongValue]);
    let skipped = table("aab", &[0, 2]).outage(150, 160);
    assert_eq!(skipped.found(), [WrongValue], "it had skipped the value before the loss");
}

#[test]
fn a_reader_has_waited_if_it_got_nothing_during_its_outage() {
    let until = |end| log("a", &[0]).outage(15, end).reader(|r| r.started = s(20)).found();
    assert_eq!((until(50), until(150)), (vec![Waited], vec![]));
}

#[test]
fn a_transaction_is_read_whole_or_not_at_all() {
    assert_eq!(log("abc", &[0]).transaction(Outcome::Aborted).found(), []);
    assert_eq!(log("abc", &[0, 1]).transaction(Outcome::Aborted).found(), [AbortedRead]);
    assert_eq!(log("abc", &[0]).transaction(Outcome::Unknown).found(), []);
    assert_eq!(log("abc", &[0, 1, 2]).transaction(Outcome::Unknown).found(), []);
    assert_eq!(log("abc", &[0, 2]).transaction(Outcome::Unknown).found(), [PartialTransaction]);
}

#[test]
fn a_foreign_record_is_found() {
    assert_eq!(log("a", &[0, 7]).found(), [NeverWritten]);
}

#[test]
fn readers_must_agree_on_the_record_at_an_offset() {
    let mut day = log("ab", &[0, 1]);
    let shifted = day.clone().reader(|r| r.reads.iter_mut().for_each(|read| read.offset += 1));
    day.topics[0].readers.push(shifted.topics[0].readers[0].clone());
    assert_eq!(day.found(), [OffsetReused, Duplicate, Duplicate]);
}

#[test]
fn a_reset_must_bring_every_record_again() {
    let rewound = |reads| {
        log("aa", reads).group().event(Event::Reset, 102, 102).reader(|r| r.rewound = Some(s(102))).found()
    };
    assert_eq!(rewound(&[0, 1, 0, 1]), []);
    assert_eq!(rewound(&[0, 1, 1]), [Unconsumed]);
}

#[test]
fn with_switch_points_a_reset_brings_only_the_records_of_the_active_cluster() {
    let rewound = |reads| {
        let reset = |r: &mut Reader| (r.rewound, r.rewound_over) = (Some(s(102)), Some(["1".into()].into()));
        log("aa", reads).group().event(Event::Reset, 102, 102).reader(reset).found()
    };
    assert_eq!(rewound(&[0, 1, 1]), []);
    assert_eq!(rewound(&[0, 1]), [Unconsumed]);
}

#[test]
fn a_client_is_dead_after_a_fatal_error_or_without_acknowledgements() {
    let day = || log("aa", &[0, 1]).outage(15, 50);
    assert_eq!(day().reader(|r| r.errors = error(16, false)).found(), [ApplicationError]);
    assert_eq!(day().reader(|r| r.errors = error(20, true)).found(), [Dead]);
    assert_eq!(day().writer(|w| w.errors = error(20, true)).found(), [Dead]);
    assert_eq!(day().writer(|w| w.alive_at = s(11)).found(), [Dead]);
    assert_eq!(log("", &[]).found(), [Dead]);
}

#[test]
fn an_outage_puts_only_the_commit_in_doubt_that_was_in_flight_at_the_loss() {
    let fenced = |outcome, times: &[u64]| {
        let errors = times.iter().flat_map(|at| error(*at, true)).collect();
        log("aa", &[0, 1]).outage(5, 50).transaction(outcome).writer(|w| w.errors = errors)
    };
    assert_eq!(fenced(Outcome::Unknown, &[20]).found(), [CommitInDoubt]);
    assert_eq!(fenced(Outcome::Unknown, &[4]).found(), [Dead]);
    assert_eq!(fenced(Outcome::Unknown, &[20, 30]).found(), [Dead, CommitInDoubt]);
    assert_eq!(fenced(Outcome::Acknowledged(s(30)), &[20]).found(), [Dead], "no outcome is unknown");
    let on_standby = |w: &mut Writer| w.writes[0].outcome = Outcome::Acknowledged(s(15));
    assert_eq!(fenced(Outcome::Unknown, &[20]).writer(on_standby).found(), [Dead]);
}

#[test]
fn the_longest_silence_is_measured() {
    let day = log("aaaa", &[0, 1, 3]).writer(|w| w.writes[2].outcome = Outcome::Unknown);
    let verdicts = day.reader(|r| r.reads[0].at = s(94)).judge();
    let silences: Vec<_> = verdicts.into_iter().map(|verdict| verdict.silence).collect();
    assert_eq!(silences, [s(10)..s(30), s(94)..s(101)]);
}

#[test]
fn only_the_last_second_of_a_lost_log_may_move_without_a_reader() {
    let lost_at = |start| log("aa", &[1, 0]).outage(start, 50).reader(|r| r.started = s(90)).found();
    assert_eq!((lost_at(1), lost_at(2)), (vec![Late], vec![OutOfOrder]));
}

#[test]
fn a_follower_may_get_a_value_that_it_has_passed_over_only_before_the_newer_one_again() {
    assert_eq!(table("aa", &[1, 0, 1]).rejoining().outage(5, 50).found(), [Late, Repeated]);
    assert_eq!(table("aa", &[1, 0, 1]).rejoining().found(), [OutOfOrder, Repeated]);
    assert_eq!(table("aa", &[1, 0]).outage(5, 50).found(), [WrongValue, OutOfOrder]);
}

#[test]
fn only_records_from_before_its_start_can_be_stranded_for_a_reader() {
    let found = |mode, started| {
        let day = log("aaa", &[2, 1]).reader(|r| (r.starts_at_end, r.started) = (true, s(started)));
        day.event(Event::Switch, 16, 16).mode(mode).found()
    };
    assert_eq!(found(Mode::SwitchPoint, 15), [Late]);
    assert_eq!([found(Mode::SwitchPoint, 5), found(Mode::OneLog, 15)], [[OutOfOrder]; 2]);
}

#[test]
fn what_a_running_group_has_not_committed_moves_to_the_end() {
    let mut day = after_outage(&[4, 0, 1, 2, 3]).other(0, &PROMPT);
    day.topics[0].readers[1].commits = Some(vec![(s(2), 0, 1), (s(45), 0, 5)]);
    assert_eq!(day.found(), [OutOfOrder, Late, Late, Late]);
}

#[test]
fn with_a_copy_only_records_that_the_standby_lacked_may_be_late() {
    let day = |copied| log("aaa", &[0, 2, 1]).outage(11, 50).replicated(copied);
    assert_eq!(day(1).found(), [Late]);
    assert_eq!(day(2).found(), [OutOfOrder]);
    assert_eq!(day(1).mode(Mode::Synchronous).found(), [OutOfOrder]);
}

#[test]
fn with_a_copy_a_running_reader_must_end_with_the_right_table() {
    let day = || table("aa", &[0]).outage(11, 50);
    assert_eq!(day().found(), [PassedOver]);
    assert_eq!(day().replicated(1).found(), [WrongValue]);
}

#[test]
fn with_a_copy_a_reader_that_starts_during_an_outage_must_not_wait_for_history() {
    let day = || log("abc", &[0, 1, 2]).outage(21, 50).replicated(2);
    assert_eq!(day().other(30, &[(0, 31), (1, 31), (2, 60)]).found(), []);
    assert_eq!(day().other(30, &[(0, 31), (1, 60), (2, 60)]).found(), [Withheld]);
    assert_eq!(day().other(30, &[(0, 60), (1, 60), (2, 60)]).found(), [Withheld, Withheld, Waited]);
    assert_eq!(day().other(49, &[(0, 51), (1, 51), (2, 60)]).found(), [Waited], "it had no time");
}

#[test]
fn a_copier_may_be_behind_only_for_a_moment_or_because_of_an_event() {
    let day = |at| log("aa", &[0, 1]).copied(at, 1);
    assert_eq!(day(13).found(), []);
    assert_eq!(day(14).found(), [Uncopied]);
    assert_eq!(day(35).event(Event::Standby, 9, 30).found(), []);
    let shrunk = log("aa", &[0, 1]).copied(11, 2).event(Event::Return, 12, 13).copied(13, 1);
    assert_eq!(shrunk.found(), [Uncopied], "no event excuses that");
    assert_eq!(day(36).event(Event::Standby, 9, 30).found(), [Uncopied]);
}

#[test]
fn a_cluster_that_never_returns_takes_only_uncopied_records_with_it() {
    let day = |reads| log("aaa", reads).outage(11, 50).replicated(1);
    assert_eq!(day(&[0, 2]).for_good().found(), [Lost]);
    assert_eq!(day(&[]).for_good().found(), [Unconsumed, Unconsumed, Lost]);
    assert_eq!(day(&[0, 2]).found(), [Unconsumed]);
    assert_eq!(day(&[0, 2]).for_good().mode(Mode::Synchronous).found(), [Unconsumed]);
}

#[test]
fn a_key_whose_last_value_is_lost_needs_the_one_before() {
    let found = |reads| table("aa", reads).outage(11, 50).replicated(1).for_good().found();
    assert_eq!((found(&[0]), found(&[])), (vec![Lost], vec![WrongValue, Lost]));
}

#[test]
fn a_record_may_be_written_twice_only_if_its_row_says_so_and_it_was_in_flight() {
    let twice = || log("aa", &[0, 1, 1]).reader(|r| r.reads[2].offset = 2);
    let failover = |at| twice().outage(at, 50).replicated(2);
    assert_eq!(twice().found(), [Duplicate]);
    assert_eq!(twice().event(Event::Connections, 10, 10).found(), [Duplicate]);
    assert_eq!(
        twice().event(Event::Connections, 10, 10).writer(|w| w.is_idempotent = false).found(),
        [Repeated]
    );
    let with_crash = |at| failover(at).event(Event::Instance, 10, 10).found();
    assert_eq!([8, 10, 11].map(with_crash), [[Duplicate], [Repeated], [Duplicate]]);
    assert_eq!(failover(10).found(), [Duplicate]);
    assert_eq!(failover(10).mode(Mode::Synchronous).found(), [Duplicate]);
    assert_eq!(failover(10).mode(Mode::Synchronous).event(Event::Instance, 10, 10).found(), [Repeated]);
}

#[test]
fn a_group_may_go_back_only_to_its_commit_and_only_at_an_event() {
    let again = || log("a", &[0, 0]).reader(|r| r.reads[1].at = s(120));
    let committed = |at| again().group().reader(|r| r.commits = Some(vec![(s(at), 0, 1)]));
    assert_eq!(again().group().found(), [Reread]);
    assert_eq!(again().event(Event::Instance, 101, 101).found(), [Reread], "it has no group");
    assert_eq!(
        [106, 107].map(|at| again().group().event(Event::Instance, at, at).found()),
        [[Repeated], [Reread]]
    );
    assert_eq!(
        [121, 109].map(|at| committed(at).event(Event::Instance, 110, 110).found()),
        [[Repeated], [Reread]]
    );
    assert_eq!(
        [108, 107].map(|at| committed(at).outage(110, 130).replicated(1).found()),
        [[Repeated], [Reread]]
    );
    assert_eq!(
        committed(999).event(Event::Instance, 110, 110).reader(|r| r.reads[1].at = s(900)).found(),
        [Reread]
    );
    assert_eq!(committed(121).event(Event::Switch, 110, 110).found(), [Reread]);
}

#[test]
fn an_error_needs_the_window_of_an_event_that_allows_it() {
    let found =
        |event, at| log("a", &[0]).event(event, 10, 20).writer(|w| w.errors = error(at, false)).found();
    assert_eq!([10, 24].map(|at| found(Event::Instance, at)), [[ApplicationError]; 2]);
    assert_eq!([9, 25].map(|at| found(Event::Instance, at)), [[UnexpectedError]; 2]);
    assert_eq!(found(Event::Switch, 15), [UnexpectedError]);
}

#[test]
fn on_a_virtual_clock_a_pause_may_be_only_as_long_as_its_events_allow() {
    let read_at = |at| Day { is_virtual: true, ..log("a", &[0]) }.reader(|r| r.reads[0].at = s(at));
    assert_eq!((read_at(2).found(), read_at(3).found()), (vec![], vec![Silence]));
    assert_eq!(read_at(12).event(Event::Stall, 0, 10).found(), []);
    assert_eq!(read_at(60).event(Event::Switch, 0, 60).found(), [Silence], "a slow switch is no excuse");
    assert_eq!(read_at(3).writer(|w| w.writes[0].outcome = Outcome::Acknowledged(s(3))).found(), [Silence]);
}

#[test]
fn a_stray_write_may_repeat_its_retry_only_if_a_failover_has_met_the_compaction_of_that() {
    let found = |compacted_at| {
        let mut day = table("aa", &[0, 1, 1]).reader(|r| r.reads[2].offset = 2).outage(30, 50).replicated(2);
        day.topics[0].supplanted.insert("1".into(), s(compacted_at));
        day.found()
    };
    assert_eq!([27, 29, 31].map(found), [[Duplicate], [Repeated], [Duplicate]]);
}

#[test]
fn a_late_record_gets_one_new_offset() {
    let day = |reads| log("a", reads).outage(2, 50).replicated(0).writer(|w| w.writes[0].offset = Some(7));
    assert_eq!(day(&[0]).found(), []);
    assert_eq!(day(&[0, 0]).reader(|r| r.reads[1].offset = 1).found(), [Duplicate]);
}

#[test]
fn a_queue_may_repeat_and_reorder_records_but_skips_none() {
    let kinds = |reads: &[u64]| {
        let mut day = log("aaa", reads);
        day.topics[0].readers[0].is_queue = true;
        Vec::from_iter(day.judge().into_iter().flat_map(|verdict| verdict.findings.into_keys()))
    };

    assert_eq!([kinds(&[2, 0, 1, 0]), kinds(&[0, 2])], [[Repeated], [Unconsumed]]);
}

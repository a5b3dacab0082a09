//! Written logs of drivers, with one planted fault each.

use super::*;
use crate::history::log_of;
use promises::Event::{Instance, Switch};

const SECOND: u64 = 1_000_000_000;
const ALL_EFFECTS: &[Kind] =
    &[Kind::Repeated, Kind::Late, Kind::Lost, Kind::Stranded, Kind::ApplicationError];

/// The second, the offset and the number of each record.
type Reads<'a> = &'a [(u64, u64, u64)];

const IN_ORDER: Reads = &[(10, 0, 0), (20, 1, 1), (30, 2, 2)];

/// Three records, acknowledged at 10, 20 and 30 s, and an event from 21 to 22 s.
fn trial(mode: Mode, event: Option<promises::Event>) -> Trial {
    let mut trial = Trial { clock: Clock::since(0), ..Trial::new(mode) };
    let ack = |seq| Event::Ack { t: (seq + 1) * 10 * SECOND, p: 0, o: seq, seq, sent: None };
    trial.add_producer("a", true, &[0, 1, 2].map(ack));
    match event {
        Some(promises::Event::Failover) => trial.note_failover(Duration::ZERO),
        Some(event) => trial.note(event, Duration::ZERO),
        None => {}
    }
    for incident in &mut trial.topic.incidents {
        incident.time = Duration::from_secs(21)..Duration::from_secs(22);
    }
    trial
}

fn events(reads: Reads) -> Vec<Event> {
    reads.iter().map(|&(at, o, seq)| Event::Rec { t: at * SECOND, p: 0, o, v: format!("a-{seq}") }).collect()
}

/// The faults of a group, if the drill accepts all that the table allows.
fn faults(trial: &Trial, reads: Reads) -> String {
    let mut trial = trial.clone();
    trial.add_group("g", &events(reads));
    trial.judge(ALL_EFFECTS).faults.join("\n")
}

fn failover(mode: Mode) -> Trial {
    trial(mode, Some(promises::Event::Failover))
}

#[test]
fn each_planted_fault_is_found_also_during_a_synchronous_failover() {
    let trial = failover(Mode::Synchronous);
    assert_eq!(faults(&trial, IN_ORDER), "");
    let planted: [(Reads, Kind); 5] = [
        (&[(10, 0, 0), (30, 1, 2)], Kind::Unconsumed),
        (&[(10, 0, 0), (20, 1, 1), (23, 2, 1), (30, 3, 2)], Kind::Duplicate),
        (&[(10, 0, 0), (30, 1, 2), (31, 2, 1)], Kind::OutOfOrder),
        (&[(10, 0, 0), (20, 1, 1), (23, 0, 0), (30, 2, 2)], Kind::Reread),
        (&[(10, 0, 0), (20, 1, 1), (30, 2, 2), (31, 3, 99_999)], Kind::NeverWritten),
    ];
    for (reads, kind) in planted {
        assert!(faults(&trial, reads).contains(kind.title()), "{kind:?}: {}", faults(&trial, reads));
    }
}

#[test]
fn a_drill_can_refuse_an_effect_but_cannot_accept_a_fault() {
    let judged = |event, accepted| {
        let mut trial = trial(Mode::OneLog, Some(event));
        trial.add_group("g", &events(&[(10, 0, 0), (20, 1, 1), (23, 1, 1), (30, 2, 2)]));
        trial.judge(accepted).into_result()
    };
    assert_eq!(judged(Instance, &[Kind::Repeated]), Ok("allowed: group g: 1 records read again".into()));
    assert!(judged(Instance, EXACT).is_err());
    assert!(judged(Switch, &[Kind::Repeated, Kind::Reread]).is_err());
}

#[test]
fn an_error_needs_an_event_that_allows_it() {
    let is_allowed = |mut trial: Trial, at: u64, fatal| {
        trial.add_errors("c", &[Event::Err { t: at * SECOND, fatal, msg: "gone".into() }]);
        trial.judge(ALL_EFFECTS).faults.is_empty()
    };
    assert!(is_allowed(failover(Mode::Synchronous), 23, false));
    assert!(!is_allowed(failover(Mode::Synchronous), 23, true));
    assert!(!is_allowed(failover(Mode::Synchronous), 60, false));
    assert!(!is_allowed(trial(Mode::Synchronous, Some(Switch)), 22, false));
    assert!(is_allowed(failover(Mode::Passthrough), 23, true));
    assert!(!is_allowed(failover(Mode::Passthrough), 20, false));
}

#[test]
fn only_what_the_standby_has_lacked_may_be_lost() {
    let with_copies = |ids: &[&str]| {
        let mut trial = failover(Mode::Asynchronous);
        trial.note_copies(Duration::from_secs(21), ids.iter().map(|id| (*id).to_owned()).collect());
        faults(&trial, &[(10, 0, 0), (30, 2, 2)])
    };
    assert_eq!(with_copies(&["a-0"]), "");
    assert!(with_copies(&["a-0", "a-1"]).contains(Kind::Unconsumed.title()));
    assert!(with_copies(&[]).contains(Kind::Uncopied.title()));
}

#[test]
fn only_what_a_former_cluster_has_acknowledged_may_be_left_on_it() {
    for mode in [Mode::SwitchPoint, Mode::MirrorMaker] {
        let with_last = |ids: &[&str], reads| {
            let mut trial = failover(mode);
            trial.topic.on_last_cluster = Some(ids.iter().map(|id| (*id).to_owned()).collect());
            faults(&trial, reads)
        };
        assert_eq!(with_last(&["a-2"], &[(10, 0, 0), (30, 2, 2)]), "");
        assert!(with_last(&["a-1", "a-2"], &[(10, 0, 0), (30, 2, 2)]).contains(Kind::Unconsumed.title()));
        assert!(with_last(&[], &IN_ORDER[..2]).contains(Kind::Unconsumed.title()));
    }
}

#[test]
fn mirrormaker_gives_an_older_record_one_further_offset_and_may_bring_it_late() {
    let trial = trial(Mode::MirrorMaker, Some(Switch));
    assert_eq!(faults(&trial, &[(10, 0, 0), (23, 10, 0), (30, 11, 2), (31, 12, 1)]), "");
    for further in [&[(31, 10, 0), (32, 11, 0)][..], &[(31, 10, 2)]] {
        assert!(faults(&trial, &[IN_ORDER, further].concat()).contains(Kind::Duplicate.title()));
    }
}

#[test]
fn in_passthrough_a_running_consumer_may_get_anything_but_the_logs_must_be_whole() {
    let mut trial = failover(Mode::Passthrough);
    assert_eq!(faults(&trial, &[(30, 2, 2), (90, 0, 0), (91, 0, 0)]), "");
    trial.add_output("logs", &["a-0", "a-2"]);
    assert_eq!(trial.judge(ALL_EFFECTS).most(Kind::Unconsumed), 1);
}

#[test]
fn an_output_needs_each_input_once_in_any_order() {
    let judged = |values: &[&str]| {
        let mut trial = trial(Mode::Synchronous, None);
        trial.add_output("out", values);
        let judgement = trial.judge(EXACT);
        let counts = [Kind::Unconsumed, Kind::Reread, Kind::NeverWritten].map(|kind| judgement.most(kind));
        (counts, judgement.faults.is_empty())
    };
    assert_eq!(judged(&["a-2", "a-0", "a-1"]), ([0, 0, 0], true));
    assert_eq!(judged(&["a-2", "a-0", "a-0", "b-0"]), ([1, 1, 1], false));
}

#[test]
fn no_event_excuses_a_step_behind_a_known_commit_or_a_record_that_has_moved() {
    let mut trial = trial(Mode::Synchronous, Some(Instance));
    let reads = events(&[(10, 0, 0), (20, 1, 1), (24, 1, 1), (30, 2, 2)]);
    trial.add_group("g", &reads).commits = Some(vec![(Duration::from_secs(23), 0, 2)]);
    assert!(trial.judge(ALL_EFFECTS).faults.concat().contains("went behind its commit 2"));
    trial.add_consumer("log", &events(&[(40, 0, 0), (40, 1, 1), (40, 3, 2)]));
    assert_eq!(trial.displaced(), [r#"group g: the log lacks (0, 2, "a-2")"#]);
}

#[test]
fn two_clusters_may_use_one_offset_and_together_must_hold_each_record() {
    let mut trial = failover(Mode::SwitchPoint);
    trial.add_group("g", &events(&[(10, 0, 0), (20, 1, 1), (30, 0, 2)]));
    assert_eq!(trial.judge(ALL_EFFECTS).count("group g", Kind::OffsetReused), 1);
    trial.note_second_cluster(&log_of(&["a-2"]));
    trial.note_last_cluster(&log_of(&["a-2"]));
    assert!(trial.judge(EXACT).faults.is_empty());
    assert!(trial.judge_logs(&[log_of(&["a-0", "a-1"]), log_of(&["a-1", "a-2"])]).is_empty());
    assert!(trial.judge_logs(&[log_of(&["a-0"]), log_of(&["a-2"])]).concat().contains("first a-1"));
}

#[test]
fn a_group_that_starts_at_the_end_needs_all_records_from_when_it_had_its_positions() {
    for (positioned_at, unread) in [(21, 0), (19, 1)] {
        let mut trial = failover(Mode::OneLog);
        let group = trial.add_group("g", &events(&[(30, 2, 2)]));
        (group.starts_at_end, group.positioned_at) = (true, Some(Duration::from_secs(positioned_at)));
        assert_eq!(trial.judge(ALL_EFFECTS).most(Kind::Unconsumed), unread);
    }
}

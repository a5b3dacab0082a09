//! The rules for `without_standby: refuse`, and the pause for a cluster that hangs.

use super::*;

/// The second record is sent at 10 s. Its reader gets it at once.
fn acknowledged_at(at: u64) -> Day {
    let day = log("aa", &[0, 1]).writer(|w| w.writes[1].outcome = Outcome::Acknowledged(s(at)));
    Day { is_virtual: true, ..day.reader(|r| (r.reads[0].at, r.reads[1].at) = (s(0), s(at))) }
}

#[test]
fn no_write_is_acknowledged_while_no_standby_runs() {
    assert_eq!(acknowledged_at(11).event(Event::Refusal, 5, 30).found(), [Unrefused]);
    assert_eq!(acknowledged_at(12).event(Event::Refusal, 11, 30).found(), [], "it was in flight");
}

#[test]
fn a_writer_waits_until_a_standby_has_had_the_time_to_catch_up() {
    assert_eq!(acknowledged_at(37).event(Event::Refusal, 5, 30).found(), []);
    assert_eq!(acknowledged_at(38).event(Event::Refusal, 5, 30).found(), [Silence]);
    assert_eq!(acknowledged_at(20).event(Event::Refusal, 25, 30).found(), [Silence]);
}

#[test]
fn a_refusal_excuses_nothing_for_readers() {
    let refused = || acknowledged_at(10).event(Event::Refusal, 11, 30);
    assert_eq!(refused().reader(|r| r.reads[1].at = s(20)).found(), [Silence]);
    assert_eq!(refused().reader(|r| r.errors = error(20, false)).found(), [UnexpectedError]);
    assert_eq!(refused().writer(|w| w.errors = error(35, false)).found(), [ApplicationError]);
}

#[test]
fn a_cluster_that_hangs_adds_9_s_to_a_failover() {
    let failover = |at| acknowledged_at(at).event(Event::Failover, 10, 20);
    assert_eq!(failover(29).found(), [Silence]);
    assert_eq!(failover(29).event(Event::Hang, 10, 20).found(), []);
    assert_eq!(failover(30).event(Event::Hang, 10, 20).found(), [Silence]);
}

//! The rules for two things that only Pointsman's status tells: that a synchronous chain stays closed, and when a failback was made.
//!
//! Each would excuse a pause. So each needs a reason among the other events, and the clusters have to confirm a failback.

use std::collections::HashSet;
use std::ops::Range;
use std::time::Duration;

use super::promises::{Event, SERVED_WITHIN};
use super::{Incident, Topic};

/// An automatic failback, as the status gives it.
#[derive(Clone, Debug)]
pub struct Failback {
    /// When it has held clients.
    pub time: Range<Duration>,
    /// Its target. `None`: it was cancelled, which leaves no trace on the clusters.
    pub to: Option<&'static str>,
}

/// Whether a chain may stay closed after a loss. `closed`: from the loss until that was seen.
///
/// A standby is in sync again [`SERVED_WITHIN`] after an event. A stall is shorter than its timeout.
pub fn may_be_out_of_sync(closed: &Range<Duration>, incidents: &[Incident]) -> bool {
    incidents.iter().any(|incident| {
        let is_harmless = matches!(incident.event, Event::Stall | Event::Reset | Event::HomeChain);
        let is_its_effect = matches!(incident.event, Event::Unavailable | Event::Refusal)
            && incident.time.start >= closed.start;
        !is_harmless
            && !is_its_effect
            && incident.time.start < closed.end
            && closed.start <= incident.time.end + SERVED_WITHIN
    })
}

/// A chain fails back only if an event has moved it since its last failback to its `first` cluster. `failbacks`: in the order of time.
pub fn check_reasons(failbacks: &[Failback], incidents: &[Incident], first: &str) -> Result<(), String> {
    let mut since = Duration::ZERO;
    for Failback { time, to } in failbacks {
        let is_reason = |incident: &Incident| {
            may_move(incident) && incident.time.start <= time.end && since <= incident.time.end
        };
        if !incidents.iter().any(is_reason) {
            return Err(format!("the failback at {:.1?} has no reason", time.end));
        } else if *to == Some(first) {
            since = time.end;
        }
    }
    Ok(())
}

/// Between the moves around a failback, its target has taken all writes after it, and none before it.
///
/// `produced`: the records that a cluster has from their producers. `delay`: see [`Day::delay`](super::Day::delay).
pub fn check_origins(
    failbacks: &[Failback],
    topic: &Topic,
    (cluster, produced): (&str, &HashSet<String>),
    delay: Duration,
) -> Result<(), String> {
    let moves = topic.incidents.iter().filter(|incident| may_move(incident)).map(|incident| &incident.time);
    let moves = Vec::from_iter(moves.chain(failbacks.iter().map(|failback| &failback.time)));
    let writes = topic.writers.iter().filter(|writer| !writer.is_direct).flat_map(|writer| &writer.writes);
    for write in writes.filter(|write| produced.contains(&write.id)) {
        let Some(acknowledged) = write.acknowledged() else { continue };
        let flight = write.sent.saturating_sub(delay)..acknowledged + delay;
        if let Some(refuted) = failbacks.iter().find(|failback| refutes(failback, (cluster, &flight), &moves))
        {
            let (at, id) = (refuted.time.end, &write.id);
            return Err(format!(
                "the status has a failback at {at:.1?}, but {cluster} took {id} at {acknowledged:.1?}"
            ));
        }
    }
    Ok(())
}

/// A single instance can come back with an older state.
fn may_move(incident: &Incident) -> bool {
    use Event::{Failover, LoneInstance, PartialOutage, Switch, Unavailable};
    matches!(incident.event, Switch | Failover | Unavailable | PartialOutage | LoneInstance)
}

/// Whether a cluster has taken a write on the wrong side of a failback. `moves`: all times in which the chain may have moved.
fn refutes(
    failback: &Failback,
    (cluster, flight): (&str, &Range<Duration>),
    moves: &[&Range<Duration>],
) -> bool {
    let Failback { time, to: Some(to) } = failback else { return false };
    let between = time.start.min(flight.start)..time.end.max(flight.end);
    let is_undisturbed =
        moves.iter().all(|other| *other == time || other.end < between.start || between.end < other.start);
    is_undisturbed && if cluster == *to { flight.end < time.start } else { time.end < flight.start }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::promises::Mode;

    fn time(start: u64, end: u64) -> Range<Duration> {
        Duration::from_secs(start)..Duration::from_secs(end)
    }

    fn incident(event: Event, start: u64, end: u64) -> Incident {
        Incident { event, mode: Mode::Synchronous, time: time(start, end), loss: None }
    }

    fn failback(at: u64) -> Failback {
        Failback { time: time(at, at), to: Some("a1") }
    }

    #[test]
    fn a_chain_may_stay_closed_only_soon_after_another_event() {
        let own = [
            incident(Event::Stall, 28, 30),
            incident(Event::Unavailable, 30, 40),
            incident(Event::Instance, 35, 36),
        ];
        let with = |other| may_be_out_of_sync(&time(30, 32), &[&own[..], &[other]].concat());
        assert!(with(incident(Event::Switch, 9, 10)) && with(incident(Event::Instance, 31, 32)));
        assert!(!with(incident(Event::Switch, 8, 9)));
    }

    #[test]
    fn each_failback_needs_a_move_of_its_own() {
        let failover = [incident(Event::Failover, 10, 11)];
        let is_accepted = |failbacks: &[Failback]| check_reasons(failbacks, &failover, "a1").is_ok();
        assert!(is_accepted(&[Failback { to: None, ..failback(15) }, failback(20)]));
        assert!(!is_accepted(&[failback(5)]) && !is_accepted(&[failback(20), failback(30)]));
    }

    #[test]
    fn a_write_on_the_wrong_side_refutes_a_failback() {
        let (failback, failover) = (failback(20), time(10, 11));
        let is_refuted =
            |cluster, at| refutes(&failback, (cluster, &time(at, at + 1)), &[&failover, &failback.time]);
        assert!(is_refuted("a1", 15) && is_refuted("a2", 25));
        assert!(!is_refuted("a1", 5) && !is_refuted("a2", 15) && !is_refuted("a1", 25));
    }
}

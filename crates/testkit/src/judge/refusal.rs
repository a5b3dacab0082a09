//! The rules for `without_standby: refuse`: no write is acknowledged while no standby runs, and only writers wait for that.

use std::ops::Range;
use std::time::Duration;

use super::promises::Effect;
use super::{Evidence, Incident, Kind, Verdict, Writer};

impl Evidence<'_> {
    /// The part of a write's flight that follows all refusals in it.
    pub(super) fn unrefused(&self, flight: &Range<Duration>) -> Range<Duration> {
        let met = self.refusals().filter(|(incident, _)| incident.time.start <= flight.end);
        met.map(|(_, end)| end).fold(flight.start, Duration::max).min(flight.end)..flight.end
    }

    /// Whether a refusal allows an error at this time.
    pub(super) fn is_refusal(&self, effect: Effect, at: Duration) -> bool {
        self.refusals().any(|(incident, end)| {
            incident.promise().allows(effect) && (incident.time.start..end + self.day.settling).contains(&at)
        })
    }

    /// Each with the time at which a standby has to be in sync again. An open transaction of any topic can delay that.
    fn refusals(&self) -> impl Iterator<Item = (&Incident, Duration)> {
        self.topic.incidents.iter().filter_map(move |incident| {
            let catch_up = incident.promise().effects().find_map(|effect| match effect {
                Effect::Refused(seconds) => Some(Duration::from_secs(seconds)),
                _ => None,
            })?;
            let open = self.day.topics.iter().map(|topic| topic.transaction_timeout).max();
            Some((incident, incident.time.end + catch_up + open.unwrap_or_default()))
        })
    }
}

/// Adds a finding for each write that was sent and acknowledged while no standby ran.
pub(super) fn judge(evidence: &Evidence<'_>, writer: &Writer, verdict: &mut Verdict) {
    for (Incident { time, .. }, _) in evidence.refusals().filter(|_| !writer.is_direct) {
        for write in writer.writes.iter().filter(|write| time.contains(&write.sent)) {
            if let Some(at) = write.acknowledged().filter(|at| time.contains(at)) {
                verdict.add(Kind::Unrefused, || format!("{} at {at:.1?}", write.id));
            }
        }
    }
}

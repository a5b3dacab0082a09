//! What is prepared of the next failover, and when that is renewed.

use crate::state::Expected;
use pointsman_core::{
    Now,
    log::{Logs, Prepared},
};
use std::{sync::Arc, time::Duration};

/// The least time between two rounds. A topic whose ends have not changed between them is idle.
const INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a round is so many times its length, up to [`LONGEST_PAUSE`].
const REST: u32 = 100;
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// The pause between two forecasts doubles up to this, because etcd keeps every version until it is compacted.
const FORECAST_PAUSE: Duration = Duration::from_secs(900);
/// A forecast is renewed if it lacks more than one in so many of the prepared partitions.
const LACKING: usize = 16;

/// The result of the last round.
#[derive(Default)]
pub(crate) struct Preparation {
    pub(crate) logs: Arc<Prepared>,
    /// Whether the next round has begun.
    pub(crate) is_renewing: bool,
    generation: u64,
    ended: Now,
    pause: Duration,
}

impl Preparation {
    pub(crate) fn new(logs: Prepared, generation: u64, [begun, ended]: [Now; 2]) -> Self {
        let pause = (ended.saturating_sub(begun) * REST).clamp(INTERVAL, LONGEST_PAUSE);
        Self { logs: logs.into(), is_renewing: false, generation, ended, pause }
    }

    /// A new generation shortens the pause, because it may have changed all logs.
    pub(crate) fn is_due(&self, generation: u64, now: Now) -> bool {
        let pause = if generation == self.generation { self.pause } else { INTERVAL };
        !self.is_renewing && now >= self.ended + pause
    }
}

/// The prepared logs that are stored beside the state. Each switch begins a new one.
#[derive(Clone, Default)]
pub(crate) struct Forecast {
    pub(crate) expected: Option<Arc<Expected>>,
    kept_until: Now,
    pause: Duration,
}

impl Forecast {
    /// Whether these prepared logs are to replace it. This compares all of them.
    pub(crate) fn is_outdated(&self, prepared: &Logs, now: Now) -> bool {
        let has =
            |topic: &str| self.expected.as_ref().is_some_and(|of| of.tables.logs.agrees(prepared, topic));
        let all = prepared.iter().map(|(_, logs)| logs.len());
        let lacking = prepared.iter().filter(|(topic, _)| !has(topic)).map(|(_, logs)| logs.len());
        now >= self.kept_until && lacking.sum::<usize>() * LACKING > all.sum()
    }

    pub(crate) fn renew(&mut self, expected: Arc<Expected>, now: Now) {
        let pause = (2 * self.pause).clamp(INTERVAL, FORECAST_PAUSE);
        *self = Self { expected: Some(expected), kept_until: now + pause, pause };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forecast_is_stored_only_after_a_change_and_less_and_less_often() {
        let writes = |changes_every: u64| {
            let mut forecast = Forecast::default();
            let stored = (0..3_600).filter(|second| {
                let (mut logs, now) = (Logs::default(), Now::from_secs(*second));
                logs.set(
                    "t".into(),
                    [format!("{}:0:0:", second / changes_every).parse().expect("a log")].into(),
                );
                let is_outdated = forecast.is_outdated(&logs, now);
                is_outdated
                    .then(|| forecast.renew(Expected::new(logs, Default::default()).into(), now))
                    .is_some()
            });
            stored.count()
        };
        assert_eq!([3_600, 1_800, 1].map(writes), [1, 2, 13]);
    }

    #[test]
    fn a_long_round_is_repeated_soon_only_after_a_decision() {
        let mut last = Preparation::new(Prepared::default(), 7, [0, 1].map(Now::from_secs));
        let due =
            |last: &Preparation, generation| (0..60).find(|at| last.is_due(generation, Now::from_secs(*at)));
        assert_eq!([due(&last, 7), due(&last, 8)], [Some(11), Some(2)]);

        last.is_renewing = true;
        assert_eq!(due(&last, 8), None);
    }
}

//! What the events of a driver say about its records and errors. Times are those of the wall clock.

use super::DEADLINE;
use crate::{
    clients::{Driver, Event},
    drill::trial,
    process::wait_for,
};
use std::{
    ops::Range,
    thread,
    time::{Duration, SystemTime},
};

/// Which records of a producer count. Those of a consumer always do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Records {
    All,
    /// Those for the first of two topics.
    First,
    /// Those for `other_topic`.
    Other,
}

impl Records {
    /// When each was acknowledged or read.
    pub(super) fn times(self, driver: &Driver) -> Vec<Duration> {
        let is_wanted = |seq: u64| self == Self::All || (self == Self::Other) == (seq % 2 == 1);
        let time = |event: &Event| match event {
            Event::Ack { t, seq, .. } if is_wanted(*seq) => Some(Duration::from_nanos(*t)),
            Event::Rec { t, .. } => Some(Duration::from_nanos(*t)),
            _ => None,
        };
        driver.look(|events| events.iter().filter_map(time).collect())
    }

    pub(super) fn count(self, driver: &Driver) -> usize {
        self.times(driver).len()
    }

    /// Records per second.
    pub(super) fn rate(self, driver: &Driver, window: &Range<Duration>) -> f64 {
        let count = self.times(driver).into_iter().filter(|time| window.contains(time)).count();
        count as f64 / window.end.saturating_sub(window.start).as_secs_f64()
    }

    /// Waits until a client has so many.
    pub(super) fn wait_for(self, driver: &Driver, count: usize) -> Result<(), String> {
        wait_for(DEADLINE, || (self.count(driver) >= count).then_some(()).ok_or_else(|| stuck(driver)))
    }

    /// Waits for the first record after a moment, and returns how much later it came.
    pub(super) fn delay_after(self, driver: &Driver, moment: Duration) -> Result<Duration, String> {
        let first = || self.times(driver).into_iter().find_map(|time| time.checked_sub(moment));
        wait_for(DEADLINE, || first().ok_or_else(|| stuck(driver)))
    }
}

fn stuck(driver: &Driver) -> String {
    format!("{} {:?} is stuck; last error: {:?}", driver.client(), driver.mode(), errors(driver).pop())
}

/// What the library has reported to the application.
pub(super) fn errors(driver: &Driver) -> Vec<String> {
    driver.look(trial::errors)
}

/// Lets a producer flush and end.
pub(super) fn flush(producer: &mut Driver) -> Result<(), String> {
    producer.stop();
    producer.wait(DEADLINE, |events| events.iter().any(|event| matches!(event, Event::Done { .. })))
}

pub(super) fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Lets this time pass, and returns its beginning and end.
pub(super) fn window(length: Duration) -> Range<Duration> {
    let start = now();
    thread::sleep(length);
    start..now()
}

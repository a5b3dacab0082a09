//! With `--producers`: the producers of each library beyond the first. They have no consumer of their own.

use super::{super::bench::Bench, Options, producer_settings};
use crate::{
    clients::{Driver, DriverSpec, Event, Mode},
    history::{ClientHistory, of_events},
};
use std::time::Duration;

const FLUSH_MS: u64 = 15_000;
const LIMIT: Duration = Duration::from_secs(180);

pub(super) struct Producers(Vec<(String, Driver)>);

impl Producers {
    /// Returns when each has got an acknowledgement.
    pub(super) fn start(bench: &Bench, topic: &str, options: &Options) -> Result<Self, String> {
        let mut all = Vec::new();
        for (kind, program) in &bench.programs {
            for number in 2..=options.producers {
                let name = format!("{}{number}", kind.name());
                let spec = DriverSpec::new(Mode::Produce, &name, &bench.place.bootstrap(), topic);
                let spec = DriverSpec {
                    rate: options.rate,
                    settings: producer_settings(*kind, options),
                    flush_ms: FLUSH_MS,
                    ..spec
                };
                all.push((name, Driver::start(program, &spec)?));
            }
        }
        for (_, driver) in &all {
            driver.wait(LIMIT, |events: &[Event]| events.iter().any(|e| matches!(e, Event::Ack { .. })))?;
        }
        Ok(Self(all))
    }

    /// Stops them, and returns what each saw. An error names one that did not deliver everything.
    pub(super) fn finish(mut self) -> Result<Vec<ClientHistory>, String> {
        self.0.iter_mut().for_each(|(_, driver)| driver.stop());
        let history = |(name, driver): (String, Driver)| {
            let events = driver.finish(LIMIT);
            let is_done = events.iter().any(|e| matches!(e, Event::Done { .. }));
            is_done
                .then(|| of_events(&name, &events, &[]))
                .ok_or_else(|| format!("producer {name} did not end"))
        };
        self.0.into_iter().map(history).collect()
    }
}

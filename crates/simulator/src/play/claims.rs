//! The evidence against which the judge checks the [`claims`] of the status.

use super::{Play, Scope};
use pointsman_testkit::judge::{
    Incident,
    claims::{self, Failback},
    promises::Event,
};
use std::{ops::Range, time::Duration};

/// A loss after which no standby has taken over, although the chain has one.
pub(super) struct Closure {
    pub(super) chain: usize,
    /// From the loss until the chain was seen closed.
    pub(super) time: Range<Duration>,
}

impl Play {
    /// Automatic failbacks are planned switches. All are checked first, so that none is the reason for another.
    pub(super) fn note_failbacks(&mut self) -> Result<(), String> {
        let mut checked = Vec::new();
        for chain in 0..self.stage.setup.chains.len() {
            let failbacks = self.stage.failbacks(chain)?;
            claims::check_reasons(&failbacks, &self.incidents_of(chain), self.stage.setup.chains[chain][0])?;
            self.check_origins(chain, &failbacks)?;
            checked.extend(failbacks.into_iter().map(|failback| (chain, failback.time)));
        }
        for (chain, time) in checked {
            self.note_during(Event::Switch, Scope::Chain(chain), time, None);
        }
        Ok(())
    }

    /// Fails if a standby has not taken over although it had to be in sync.
    pub(super) fn check_closures(&self) -> Result<(), String> {
        for Closure { chain, time } in &self.closures {
            if !claims::may_be_out_of_sync(time, &self.incidents_of(*chain)) {
                return Err(format!("a standby in sync has not taken over at {:.1?}", time.start));
            }
        }
        Ok(())
    }

    fn check_origins(&self, chain: usize, failbacks: &[Failback]) -> Result<(), String> {
        let day = self.applications.day();
        for (index, (topic, name)) in day.topics.iter().zip(self.applications.names()).enumerate() {
            let has_migrated = index == self.orders.index && self.migrations > 0;
            if has_migrated || !self.concerns(Scope::Chain(chain), index) {
                continue;
            }
            for cluster in self.stage.setup.chains[chain] {
                claims::check_origins(
                    failbacks,
                    topic,
                    (cluster, &self.stage.produced(cluster, name)),
                    day.delay,
                )?;
            }
        }
        Ok(())
    }

    /// `prices` stays on the first chain, and the topic behind it on the last.
    fn incidents_of(&self, chain: usize) -> Vec<Incident> {
        self.applications.day().topics[self.prices.index + chain].incidents.clone()
    }
}

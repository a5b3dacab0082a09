//! The changes on the clusters of the first chain, and what these hold under each verdict.

use std::thread::sleep;
use std::time::Duration;

use super::super::applications::{DELAY, DIRECT};
use super::super::{direct, plan::Change, poll};
use super::{DriverSpec, Event, Java, Mode, ORDERS, PARTITIONS, PAYMENTS, PRICES, Play};
use crate::drill::copies::Copies;
use crate::judge::promises::{self, NOTICED_WITHIN, SETTINGS_WITHIN};
use crate::judge::{Claim, Holding};

/// Retention deletes only whole segments.
const SHORT_DEFAULTS: [(&str, &str); 2] = [("log.roll.ms", "1000"), ("log.retention.ms", "1000")];
/// Bytes a second: less than the copier needs.
const FETCH_RATE: f64 = 1_000.0;
const QUOTA: Duration = Duration::from_secs(12);
const DIRECT_WRITES: Duration = Duration::from_secs(3);

impl Change {
    pub(super) fn promised(self) -> promises::Event {
        match self {
            Self::DirectWriter => promises::Event::DirectWrite,
            Self::ShortDefault | Self::TrimCopy | Self::DeleteCopy => promises::Event::StandbyDamage,
            Self::Quota => promises::Event::Quota,
        }
    }
}

impl Play<'_> {
    /// Returns when the standby is ready again.
    pub(super) fn change(&mut self, change: Change) -> Result<(), String> {
        self.observe_until_ready()?;
        let at = self.stage.active(0)?;
        let (active, standby) = (&self.stage.chains[0][at], &self.stage.chains[0][1 - at]);
        match change {
            Change::DirectWriter => self.write_directly(standby.bootstrap())?,
            Change::ShortDefault => {
                SHORT_DEFAULTS
                    .iter()
                    .try_for_each(|(name, value)| direct::set(standby, None, name, Some(value)))?;
                sleep(SETTINGS_WITHIN + DELAY);
                SHORT_DEFAULTS.iter().try_for_each(|(name, _)| direct::set(standby, None, name, None))?;
            }
            Change::TrimCopy => direct::delete_records(standby, |topic| topic == ORDERS)?,
            Change::DeleteCopy => self.change_directly((0, 1 - at), "delete", ORDERS)?,
            Change::Quota => {
                direct::limit_fetches(active, Some(FETCH_RATE))?;
                sleep(QUOTA);
                direct::limit_fetches(active, None)?;
            }
        }
        sleep(NOTICED_WITHIN + DELAY);
        self.observe_until_ready()
    }

    pub(super) fn return_cut(&mut self) -> Result<(), String> {
        let lost = self.lost.as_mut().ok_or("no cluster is lost")?;
        lost.is_cut = true;
        let (chain, index) = (lost.chain, lost.index);
        let cluster = &self.stage.chains[chain][index];
        for topic in [ORDERS, PAYMENTS, PRICES] {
            (0..PARTITIONS).try_for_each(|partition| direct::cut_tail(cluster, topic, partition))?;
        }
        self.apply(Event::Return)?;
        // A transaction whose marker was cut off hangs, with or without Pointsman. The coordinator ends the others first.
        sleep(NOTICED_WITHIN);
        poll(self.options.patience, || {
            direct::abort_transactions(&self.stage.chains[chain][index], PAYMENTS)
        })?;
        self.observe_until_ready()
    }

    /// On a day with the world: waits for a green verdict, and gives the judge what the clusters hold under it.
    pub(super) fn observe_until_ready(&mut self) -> Result<(), String> {
        if !self.options.has_world() {
            return Ok(());
        }
        poll(self.options.patience, || {
            self.check_ready()?;
            let at = self.journal.clock.now();
            let holdings =
                (0..self.stage.chains[0].len()).map(|index| self.holding(index)).collect::<Result<_, _>>()?;
            // The verdict has to outlast the reading.
            self.check_ready()?;
            self.applications.custody.observe(at, holdings);
            Ok(())
        })
    }

    fn check_ready(&self) -> Result<(), String> {
        let copies = Copies::read(&self.stage.instances[self.stage.chosen])?;
        copies.check(|_| true)?;
        copies
            .standbys
            .iter()
            .all(|standby| standby.ready)
            .then_some(())
            .ok_or_else(|| format!("the standby is not ready: {copies:?}"))
    }

    fn holding(&mut self, index: usize) -> Result<Holding, String> {
        let cluster = &self.stage.chains[0][index];
        let spec = DriverSpec {
            bootstrap: cluster.bootstrap(),
            credentials: None,
            ..self.spec(Java, Mode::Administer, "")
        };
        let ids = self.applications.jvm.inventory(spec)?.into_iter().collect();
        Ok(Holding { cluster: cluster.name().to_owned(), is_up: true, claim: Claim::Ready, ids })
    }

    fn write_directly(&mut self, bootstrap: String) -> Result<(), String> {
        let name = format!("{ORDERS}{DIRECT}{}_{}", self.step, self.round);
        let spec = DriverSpec {
            client: name.clone(),
            bootstrap,
            credentials: None,
            ..self.spec(Java, Mode::Produce, ORDERS)
        };
        self.applications.start(Java, spec)?;
        self.applications.wait_started()?;
        sleep(DIRECT_WRITES);
        self.applications.stop_writer(&name)
    }
}

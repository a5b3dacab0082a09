//! What the judge learns beside the clients' lines: when each event happened, and which records the standbys had.

use std::ops::Range;
use std::time::Duration;

use super::{DriverSpec, Event, Java, Mode, PAYMENTS, PRICES, Play, SEASONAL};
use crate::judge::{Copied, Incident, Loss, promises};

impl Play<'_> {
    /// Carries out an event, and waits until Pointsman serves.
    pub(super) fn perform(&mut self, event: Event) -> Result<(), String> {
        super::super::readiness::before(event, &self.stage, self.options, self.journal)?;
        let (since, lost) = (self.journal.clock.now(), self.lost.as_ref().map(|lost| lost.chain));
        let done = self.apply(event).and_then(|()| self.stage.wait_serving());
        self.note_moves();
        let instance =
            if self.setup.has_peers { promises::Event::Instance } else { promises::Event::LoneInstance };
        let (promised, chain) = match event {
            Event::Switch(chain) => (promises::Event::Switch, Some(chain)),
            Event::World(change) => (change.promised(), None),
            Event::Return | Event::ReturnCut => (promises::Event::Return, lost),
            Event::Migrate | Event::Evacuate => (promises::Event::Migration, Some(0)),
            Event::Reset => (promises::Event::Reset, Some(0)),
            Event::Restart | Event::Crash | Event::Takeover | Event::Roll => (instance, None),
            Event::KillLeader | Event::PauseInstance => (instance, None),
            Event::CrashBlank | Event::CrashStale | Event::KillInstance => (instance, None),
            Event::Busy | Event::SlowBroker | Event::KillMember => (promises::Event::Stall, None),
            // These excuse nothing. A command and its fault have noted themselves.
            Event::Seek | Event::Idle | Event::Rehearse | Event::During(..) => return done,
            // The judge derives their incidents from the links.
            Event::Cuts(_) => return done,
            Event::LoseEtcd | Event::StopEtcd => (promises::Event::Etcd, None),
            // An outage is noted at its end.
            Event::Lose(_) | Event::Delete | Event::Create | Event::Grow => return done,
        };
        self.note(promised, chain, since..self.journal.clock.now(), None);
        done
    }

    /// Notes an event for the topics of a chain, or for all.
    pub(super) fn note(
        &mut self,
        event: promises::Event,
        chain: Option<usize>,
        time: Range<Duration>,
        loss: Option<Loss>,
    ) {
        let (last, has_migrated) = (self.stage.chains.len() - 1, self.has_migrated);
        let incident = Incident { event, mode: self.mode(), time, loss };
        let has_topic = |topic: &str| {
            chain.is_none_or(|chain| match topic {
                SEASONAL => chain == last,
                PAYMENTS | PRICES => chain == 0,
                _ => chain == 0 || has_migrated,
            })
        };
        self.applications.add_incident(&incident, has_topic);
        if let Some(other) = incident.for_other_chains().filter(|_| chain == Some(0)) {
            self.applications.add_incident(&other, |topic| !has_topic(topic));
        }
    }

    /// The addresses of each standby that has copies.
    pub(super) fn standbys(&self) -> Result<Vec<String>, String> {
        let chains = self.stage.chains.iter().enumerate().filter(|_| self.setup.is_replicated);
        chains.map(|(chain, clusters)| Ok(clusters[1 - self.stage.active(chain)?].bootstrap())).collect()
    }

    /// Reads the standbys directly. What they lack now, they have lacked `at` that time.
    pub(super) fn note_copies(&mut self, standbys: Vec<String>, at: Duration) -> Result<(), String> {
        let mut copied = Copied::new(at, Default::default());
        for bootstrap in standbys {
            copied.ids.extend(self.inventory(bootstrap)?);
        }
        self.applications.copies.extend(self.setup.is_replicated.then_some(copied));
        Ok(())
    }

    /// The ids of all records of the cluster at these addresses.
    pub(super) fn inventory(&mut self, bootstrap: String) -> Result<Vec<String>, String> {
        let spec = DriverSpec { bootstrap, credentials: None, ..self.spec(Java, Mode::Administer, "") };
        self.applications.jvm.inventory(spec)
    }

    pub(super) fn mode(&self) -> promises::Mode {
        let is_synchronous =
            self.options.keys.iter().any(|(key, value)| key == "replication" && value == "synchronous");
        match self.setup.is_replicated {
            true if is_synchronous => promises::Mode::Synchronous,
            true => promises::Mode::Asynchronous,
            false => promises::Mode::OneLog,
        }
    }
}

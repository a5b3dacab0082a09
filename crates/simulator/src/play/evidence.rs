//! What the judge learns beside the applications' notes: when each event happened, and which records the brokers had a copy of.

use super::Play;
use crate::{setup::Synchronous, sys};
use pointsman_testkit::judge::{
    Copied, Incident, Loss,
    promises::{Event, Mode},
};
use std::{collections::BTreeMap, ops::Range, time::Duration};

/// The topics that an event concerns.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    All,
    Chain(usize),
    /// Those whose writes go to this chain now.
    Writes(usize),
    Cluster(&'static str),
    Orders,
    Payments,
}

impl Play {
    /// Notes an event that ends now.
    pub(super) fn note(&self, event: Event, scope: Scope, since: Duration) {
        self.note_during(event, scope, since..sys::now(), None);
    }

    pub(super) fn note_during(&self, event: Event, scope: Scope, time: Range<Duration>, loss: Option<Loss>) {
        let incident = Incident { event, mode: self.mode(), time, loss };
        crate::log::note(&format!("{incident:?}"));
        let other =
            incident.for_other_chains().filter(|_| self.has_chain(scope, self.stage.setup.home_chain()));
        for (index, topic) in self.applications.day().topics.iter_mut().enumerate() {
            topic.incidents.extend(if self.concerns(scope, index) {
                Some(incident.clone())
            } else {
                other.clone()
            });
        }
    }

    /// Looks into the logs of the brokers. Every cluster has to be up, except in a chain of three.
    pub(super) fn note_copies(&self) {
        if self.stage.setup.is_replicated && !self.stage.setup.excludes_orders {
            for (topic, name) in self.applications.day().topics.iter_mut().zip(self.applications.names()) {
                let left_out = self.left_out(&self.stage.live(0));
                topic.copies.push(Copied { at: sys::now(), ids: self.stage.copied(name), left_out });
            }
        }
    }

    /// In a chain of three: its clusters other than these. With two, both are always compared.
    fn left_out(&self, compared: &[&str]) -> Vec<&'static str> {
        let setup = &self.stage.setup;
        let all = setup.chains[0].iter().copied();
        all.filter(|name| setup.has_three() && !compared.contains(name)).collect()
    }

    /// In a chain of three: what each standby has of each topic, before it is known which one takes over.
    pub(super) fn copies_of_standbys(&self, active: &str) -> BTreeMap<&'static str, Vec<Copied>> {
        let standbys =
            self.stage.live(0).into_iter().filter(|name| self.stage.setup.has_three() && *name != active);
        let copies = |standby: &str| {
            let common =
                self.applications.names().iter().map(|topic| self.stage.common(topic, &[active, standby]));
            let left_out = self.left_out(&[active, standby]);
            Vec::from_iter(common.map(|ids| Copied { at: sys::now(), ids, left_out: left_out.clone() }))
        };
        standbys.map(|standby| (standby, copies(standby))).collect()
    }

    /// A failover may lose only what the new active cluster has lacked.
    pub(super) fn note_copies_of_successor(&self, copies: Vec<Copied>) {
        self.applications
            .day()
            .topics
            .iter_mut()
            .zip(copies)
            .for_each(|(topic, copied)| topic.copies.push(copied));
    }

    /// The day has `orders`, `prices`, and then the topics of the last chain.
    pub(super) fn concerns(&self, scope: Scope, topic: usize) -> bool {
        let last = self.stage.setup.chains.len() - 1;
        match (scope, topic) {
            (Scope::Orders, _) => topic == 0,
            (Scope::Payments, _) => topic == 3,
            (Scope::Writes(chain), 0) => chain == self.migrations % 2,
            (_, 0) => self.has_chain(scope, 0) || (self.migrations > 0 && self.has_chain(scope, last)),
            (_, 1) => self.has_chain(scope, 0),
            _ => self.has_chain(scope, last),
        }
    }

    fn has_chain(&self, scope: Scope, chain: usize) -> bool {
        match scope {
            Scope::All => true,
            Scope::Chain(meant) | Scope::Writes(meant) => meant == chain,
            Scope::Cluster(name) => self.stage.setup.chains[chain].contains(&name),
            Scope::Orders | Scope::Payments => false,
        }
    }

    pub(super) fn mode(&self) -> Mode {
        let setup = &self.stage.setup;
        match (setup.is_replicated, setup.is_one_log) {
            (true, _) if setup.turns_replication_on => Mode::FirstCopy,
            (true, _) if setup.synchronous == Some(Synchronous::Clean) => Mode::Synchronous,
            (true, _) => Mode::Asynchronous,
            (false, true) => Mode::OneLog,
            (false, false) => Mode::SwitchPoint,
        }
    }
}

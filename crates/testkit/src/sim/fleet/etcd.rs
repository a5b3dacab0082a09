//! The model of etcd: leases, the leader's key, and the state and the roster with their compare-and-swap.

use pointsman_core::{
    Now,
    failover::Saved,
    fleet::{Basis, Leader, PeerId, Report, RosterChange, View},
    limits::ETCD_LEASE,
};
use std::{collections::BTreeMap, sync::Arc};

/// A generation with its decisions.
pub(super) type State = (u64, Saved);

#[derive(Default)]
pub(super) struct Etcd {
    pub(super) down_until: Now,
    /// Grows with each change, as a watch shows.
    pub(super) revision: u64,
    /// Writes of the state that are on their way.
    pub(super) writes: Vec<Write>,
    /// Changes of the roster that are on their way, with their arrival and their instance.
    pub(super) changes: Vec<(Now, Arc<str>, RosterChange)>,
    /// The length of leases.
    lease: Now,
    view: View,
    saved: Saved,
    /// By the name of its instance: the process that has a lease, its end, and the revision of the registration.
    leases: BTreeMap<Arc<str>, (usize, Now, u64)>,
}

pub(super) struct Write {
    pub(super) arrives: Now,
    pub(super) election: u64,
    /// The generation that it replaces.
    pub(super) after: u64,
    pub(super) state: State,
}

impl Etcd {
    pub(super) fn new(has_long_leases: bool) -> Self {
        Self { lease: if has_long_leases { 3 * ETCD_LEASE } else { ETCD_LEASE }, ..Self::default() }
    }

    /// Loses all keys and leases.
    pub(super) fn clear(&mut self) {
        *self = Self { lease: self.lease, ..Self::default() };
    }

    pub(super) fn change_rosters(&mut self, now: Now, compares: bool) {
        for (_, name, change) in self.changes.extract_if(.., |(at, ..)| *at <= now).collect::<Vec<_>>() {
            if now >= self.down_until && (!compares || change.basis == self.basis(&name)) {
                self.revision += 1;
                (self.view.roster, self.view.basis.roster) = (change.roster, self.revision);
            }
        }
    }

    /// Removes a process that has stopped.
    pub(super) fn leave(&mut self, process: usize) {
        self.leases.values_mut().filter(|lease| lease.0 == process).for_each(|lease| lease.1 = Now::ZERO);
        self.view.roster.members.retain(|member| member.id != PeerId(process as u64));
        self.revision += 1;
        self.view.basis.roster = self.revision;
    }

    fn basis(&self, name: &str) -> Basis {
        Basis { registration: self.leases.get(name).map_or(0, |lease| lease.2), ..self.view.basis }
    }

    pub(super) fn advance(&mut self, now: Now, compares: bool) {
        for (name, _) in self.leases.extract_if(.., |_, (_, until, _)| *until <= now) {
            self.view.instances.remove(&name);
            self.view.leader.take_if(|leader| leader.instance == name);
            self.revision += 1;
        }
        for write in self.writes.extract_if(.., |write| write.arrives <= now) {
            let leads = self.view.leader.as_ref().is_some_and(|leader| leader.election == write.election);
            if now >= self.down_until && (!compares || (leads && write.after == self.view.generation)) {
                (self.view.generation, self.saved) = write.state;
                self.revision += 1;
            }
        }
    }

    /// Renews a lease and writes a report. Returns false if a former process still has the name.
    pub(super) fn report(
        &mut self,
        name: &Arc<str>,
        process: usize,
        report: Report,
        campaigns: bool,
        now: Now,
    ) -> bool {
        let lease = self.leases.entry(name.clone()).or_insert((process, now, self.revision + 1));
        if lease.0 != process {
            return false;
        }
        lease.1 = now + self.lease;
        self.revision += u64::from(self.view.instances.get(name) != Some(&report));
        self.view.instances.insert(name.clone(), report);
        if campaigns && self.view.leader.is_none() {
            self.revision += 1;
            self.view.leader = Some(Leader { instance: name.clone(), election: self.revision });
        }
        self.revision +=
            u64::from(self.view.leader.take_if(|of| !campaigns && of.instance == *name).is_some());
        true
    }

    pub(super) fn read(&self, name: &str) -> (View, Saved) {
        (View { basis: self.basis(name), ..self.view.clone() }, self.saved.clone())
    }
}

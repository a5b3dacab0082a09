//! The model of etcd: leases, the leader's key, and the state with its compare-and-swap.

use pointsman_core::{
    Now,
    failover::Saved,
    fleet::{Leader, Report, View},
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
    view: View,
    saved: Saved,
    /// By the name of its instance: the process that has a lease, and its end.
    leases: BTreeMap<Arc<str>, (usize, Now)>,
}

pub(super) struct Write {
    pub(super) arrives: Now,
    pub(super) election: u64,
    /// The generation that it replaces.
    pub(super) after: u64,
    pub(super) state: State,
}

impl Etcd {
    pub(super) fn advance(&mut self, now: Now, compares: bool) {
        for (name, _) in self.leases.extract_if(.., |_, (_, until)| *until <= now) {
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
        let lease = self.leases.entry(name.clone()).or_insert((process, now));
        if lease.0 != process {
            return false;
        }
        lease.1 = now + ETCD_LEASE;
        self.revision += u64::from(self.view.instances.get(name) != Some(&report));
        self.view.instances.insert(name.clone(), report);
        if campaigns && self.view.leader.is_none() {
            self.revision += 1;
            self.view.leader = Some(Leader { instance: name.clone(), election: self.revision });
        }
        true
    }

    pub(super) fn read(&self) -> (View, Saved) {
        (self.view.clone(), self.saved.clone())
    }
}

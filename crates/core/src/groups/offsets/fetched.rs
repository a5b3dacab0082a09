//! The partitions that clients of peers fetch during a drain. A running group is awaited in those that nobody fetches.

use crate::{
    Now,
    cluster::LogOffsets,
    fleet::lockstep::{Outlet, Replica},
    limits::LOCKSTEP_PARTITIONS,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The generation in which the drained cluster became active, and the partitions; `None`: they are too many for an update.
type Report = (u64, Option<BTreeSet<(Arc<str>, u16)>>);

/// The last report of each instance on one chain.
#[derive(Debug, Default)]
pub struct Fetched(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    reports: BTreeMap<u64, Report>,
    outlet: Option<Outlet>,
}

impl Fetched {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells the peers of these partitions, and adds theirs. Returns whether that covers the whole fleet.
    pub fn unite(&self, since: u64, fetched: &mut LogOffsets) -> bool {
        let Table { reports, outlet: Some(outlet) } = &mut *self.table() else { return false };
        let own: Option<BTreeSet<_>> = fetched
            .known()
            .map(|(topic, index, _)| Some((topic.clone(), u16::try_from(index).ok()?)))
            .collect();
        let report = (since, own.filter(|own| own.len() <= LOCKSTEP_PARTITIONS));
        if reports.get(&outlet.process) != Some(&report) {
            outlet.announce(&report);
            reports.insert(outlet.process, report);
        }
        let present = || reports.values().filter(|(of, _)| *of == since).map(|(_, partitions)| partitions);
        present().flatten().flatten().for_each(|(topic, index)| fetched.set(topic, i32::from(*index), 0));
        !outlet.is_out_of_step() && present().all(Option::is_some)
    }
}

impl Replica for Fetched {
    fn connect(&self, outlet: Outlet) {
        self.table().outlet = Some(outlet);
    }

    fn merge(&self, change: &str, from: u64, _: Now) {
        self.table().reports.extend(serde_json::from_str(change).map(|report: Report| (from, report)));
    }

    /// The next check of a drain reports again.
    fn announce_all(&self, _: Now) {
        if let Table { reports, outlet: Some(outlet) } = &mut *self.table() {
            reports.remove(&outlet.process);
        }
    }

    fn release(&self, process: u64) {
        self.table().reports.remove(&process);
    }
}

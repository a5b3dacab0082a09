//! Commits in flight that no coordinator would refuse: in a mesh a member's offsets go to other chains without its id.
//!
//! The member is checked before. A reset that removes it afterwards has to wait for the commit, or be overwritten by it.
//! Peers tell of their commits only when a reset asks. Their answers arrive before the confirmation of the question.

use crate::{
    Now,
    fleet::lockstep::{Outlet, Replica},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The commits of one virtual cluster.
#[derive(Debug, Default)]
pub struct UnfencedCommits(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    last: u64,
    /// In the order of their start: the group, and whether peers were told.
    own: BTreeMap<u64, (Box<str>, bool)>,
    /// By process and number.
    of_peers: BTreeMap<(u64, u64), Box<str>>,
    outlet: Option<Outlet>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    Asked(Box<str>),
    InFlight(u64, Box<str>),
    Ended(u64),
}

/// A commit is in flight until this is dropped.
pub(crate) struct UnfencedCommit(Arc<UnfencedCommits>, u64);

impl UnfencedCommits {
    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(self: &Arc<Self>, group: &str) -> UnfencedCommit {
        let Table { last, own, .. } = &mut *self.lock();
        *last += 1;
        own.insert(*last, (group.into(), false));
        UnfencedCommit(self.clone(), *last)
    }

    /// Returns a check of whether any of the group's present commits is still in flight, here or on a peer.
    pub fn watch<'a>(self: &Arc<Self>, group: &'a str) -> impl Fn() -> bool + use<'a> {
        let mut table = self.lock();
        table.of_peers.retain(|_, of| **of != *group);
        let asked = table.outlet.as_ref().map_or(0, |outlet| outlet.announce(&Change::Asked(group.into())));
        let (all, last) = (self.clone(), table.last);
        move || {
            let table = all.lock();
            let own = table.own.range(..=last).map(|(_, (of, _))| of);
            table.outlet.as_ref().is_some_and(|outlet| !outlet.is_confirmed(asked))
                || own.chain(table.of_peers.values()).any(|of| **of == *group)
        }
    }
}

impl Replica for UnfencedCommits {
    fn connect(&self, outlet: Outlet) {
        self.lock().outlet = Some(outlet);
    }

    fn merge(&self, change: &str, from: u64, _: Now) {
        let Table { own, of_peers, outlet: Some(outlet), .. } = &mut *self.lock() else { return };
        match serde_json::from_str(change) {
            Ok(Change::Asked(group)) => {
                for (number, (_, is_told)) in own.iter_mut().filter(|(_, (of, _))| *of == group) {
                    *is_told = true;
                    outlet.announce(&Change::InFlight(*number, group.clone()));
                }
            }
            Ok(Change::InFlight(number, group)) => _ = of_peers.insert((from, number), group),
            Ok(Change::Ended(number)) => _ = of_peers.remove(&(from, number)),
            Err(_) => {}
        }
    }

    fn release(&self, process: u64) {
        self.lock().of_peers.retain(|(of, _), _| *of != process);
    }
}

impl Drop for UnfencedCommit {
    fn drop(&mut self) {
        let mut table = self.0.lock();
        if let (Some((_, true)), Some(outlet)) = (table.own.remove(&self.1), &table.outlet) {
            outlet.announce(&Change::Ended(self.1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_earlier_commits_of_the_same_group_are_awaited() {
        let all = Arc::<UnfencedCommits>::default();
        let (earlier, _other) = (all.begin("billing"), all.begin("audit"));
        let (is_in_flight, _later) = (all.watch("billing"), all.begin("billing"));
        assert!(is_in_flight());
        drop(earlier);
        assert!(!is_in_flight());
    }
}

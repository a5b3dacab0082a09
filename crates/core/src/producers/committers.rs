//! The group members that may finish a transaction on a cluster that they have not joined.
//!
//! A coordinator checks the member of a TxnOffsetCommit, because another one may have begun at the last commit (KIP-447). After a move it knows
//! no member. But none has begun if nobody has fetched the group's offsets since a coordinator last accepted this one. Whoever fetches them
//! later waits for the transaction.

use crate::{
    Now,
    fleet::lockstep::{Outlet, Replica, Scope},
    limits::COMMITTERS_BYTES,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// What an entry takes beside its names.
const ENTRY_BYTES: usize = 100;

/// Its id and generation.
type Member = (Arc<str>, i32);

/// Those of one virtual cluster.
#[derive(Debug, Default)]
pub struct Committers(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    /// By group, member and generation: the term in which it was accepted; `None`: the answer is due.
    groups: BTreeMap<Arc<str>, BTreeMap<Member, Option<i64>>>,
    /// Of all that was added since it was empty.
    bytes: usize,
    outlet: Option<Outlet>,
}

/// Whom a TxnOffsetCommit names.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Claim {
    pub(crate) group: Arc<str>,
    pub(crate) member: Member,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    /// Fetches of this group have to be announced.
    Watched(Arc<str>),
    Asked(Claim),
    Accepted(Claim, i64),
    Refused(Claim),
    Fetched(Arc<str>),
    Cleared,
}

impl Committers {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The term in which it was accepted, if nobody has fetched since.
    pub(crate) fn accepted_in(&self, claim: &Claim) -> Option<i64> {
        self.table().entry(claim).and_then(|term| *term)
    }

    /// It goes to a coordinator. A fetch from now on makes the answer void.
    pub(crate) fn asked(&self, claim: &Claim) {
        let mut table = self.table();
        if table.entry(claim).is_none() {
            if table.bytes > COMMITTERS_BYTES {
                table.change(Change::Cleared);
            }
            table.change(Change::Asked(claim.clone()));
        }
    }

    pub(crate) fn accepted(&self, claim: &Claim, term: i64) {
        let mut table = self.table();
        if table.entry(claim).is_some_and(|known| *known != Some(term)) {
            table.change(Change::Accepted(claim.clone(), term));
        }
    }

    pub(crate) fn refused(&self, claim: &Claim) {
        self.table().change(Change::Refused(claim.clone()));
    }

    /// Fetches may pass unseen.
    pub fn doubt(&self) {
        self.table().groups.values_mut().for_each(BTreeMap::clear);
    }

    /// A group commits in a transaction.
    pub(crate) fn watch(&self, group: &Arc<str>) {
        let mut table = self.table();
        if !table.groups.contains_key(group) {
            if table.bytes > COMMITTERS_BYTES {
                table.change(Change::Cleared);
            }
            table.bytes += ENTRY_BYTES + group.len();
            table.change(Change::Watched(group.clone()));
        }
    }

    /// Whether a group has committed in transactions.
    pub(crate) fn watches(&self, group: &str) -> bool {
        self.table().groups.contains_key(group)
    }

    /// Somebody reads or resets the offsets of a group. Returns the update that this request waits for.
    pub(crate) fn fetched(&self, group: &str) -> Option<u64> {
        self.table().change(Change::Fetched(group.into()))
    }
}

impl Table {
    fn entry(&mut self, claim: &Claim) -> Option<&mut Option<i64>> {
        self.groups.get_mut(&claim.group)?.get_mut(&claim.member)
    }

    fn change(&mut self, change: Change) -> Option<u64> {
        let update = self.outlet.as_ref().map(|outlet| outlet.announce(&change));
        self.apply(change);
        update
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::Watched(group) => _ = self.groups.entry(group).or_default(),
            Change::Asked(Claim { group, member }) => {
                self.bytes += ENTRY_BYTES + group.len() + member.0.len();
                self.groups.entry(group).or_default().entry(member).or_default();
            }
            Change::Accepted(Claim { group, member }, term) => {
                // Another instance may have got its question before a clearing, and this one after.
                self.groups.entry(group).or_default().entry(member).and_modify(|known| *known = Some(term));
            }
            Change::Fetched(group) => self.groups.get_mut(&group).into_iter().for_each(BTreeMap::clear),
            Change::Refused(Claim { group, member }) => {
                _ = self.groups.entry(group).or_default().remove(&member);
            }
            Change::Cleared => (self.groups, self.bytes) = Default::default(),
        }
    }
}

impl Replica for Committers {
    fn connect(&self, outlet: Outlet) {
        self.table().outlet = Some(outlet);
    }

    fn merge(&self, change: &str, _: u64, _: Now) {
        serde_json::from_str(change).into_iter().for_each(|change| self.table().apply(change));
    }

    fn announce_all(&self, _: Now) {
        let Table { groups, outlet: Some(outlet), .. } = &*self.table() else { return };
        groups.keys().for_each(|group| _ = outlet.announce(&Change::Watched(group.clone())));
    }

    fn forget(&self, _: Scope) {
        self.doubt();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetch_ends_a_claim_also_if_it_overtakes_the_answer() {
        let (committers, claim) =
            (Committers::default(), Claim { group: "g".into(), member: ("m".into(), 3) });
        committers.asked(&claim);
        committers.fetched("g");
        committers.accepted(&claim, 1);
        assert_eq!(committers.accepted_in(&claim), None);

        committers.asked(&claim);
        committers.accepted(&claim, 1);
        let zombie = Claim { member: ("m".into(), 2), ..claim.clone() };
        assert_eq!([&claim, &zombie].map(|claim| committers.accepted_in(claim)), [Some(1), None]);

        committers.fetched("g");
        assert_eq!(committers.accepted_in(&claim), None);
    }
}

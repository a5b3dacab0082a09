//! The roster as one instance knows it: whether it may lead, whom it waits for, and which roster it proposes.
//!
//! Instances without `peer_listen` follow these rules too, as newcomers.

use super::{
    report::Report,
    roster::{Basis, Peer, PeerId, Roster, RosterChange},
};
use crate::{
    Now,
    limits::{ETCD_LEASE, FAILSAFE_GRACE},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// Clocks differ by up to 5 %, so a wait on another clock is longer by one part of so many.
const DRIFT: u32 = 16;

#[derive(Debug, Clone, Default)]
pub(super) struct Admission {
    pub(super) own: Option<Peer>,
    /// The newest roster that this instance has read.
    pub(super) roster: Roster,
    /// It may be in flight until a view has another basis.
    pub(super) change: Option<RosterChange>,
    /// The peers that have said goodbye.
    pub(super) departed: BTreeSet<PeerId>,
    /// The peers with a lease in the last view.
    registered: Vec<Peer>,
    /// All instances of that view can be members.
    is_uniform: bool,
    basis: Basis,
    /// etcd has an older roster, because it was emptied or restored.
    is_lost: bool,
    /// That happened while this instance had no permit, so its own roster and state may be old too.
    pub(super) is_unsure: bool,
    /// When the members that this instance waits for can serve no longer.
    waits_until: Option<Now>,
    /// One of them has answered, and counts as running until then.
    alive_until: Now,
}

impl Admission {
    pub(super) fn on_view<'a>(
        &mut self,
        (stored, basis): (&Roster, Basis),
        reports: impl ExactSizeIterator<Item = &'a Report>,
        has_permit: bool,
        now: Now,
    ) {
        let instances = reports.len();
        self.registered = reports.filter_map(|report| report.peer.clone()).collect();
        self.is_uniform =
            self.registered.iter().filter(|peer| peer.failsafe_timeout.is_some()).count() == instances;
        let is_lost = stored.version < self.roster.version && !self.roster.is_empty();
        // Another etcd uses the same revisions again.
        let is_replaced = is_lost != self.is_lost || (!is_lost && *stored != self.roster);
        if is_replaced || basis.registration != self.basis.registration || (is_lost && basis != self.basis) {
            self.waits_until = None;
        }
        if is_replaced || basis != self.basis {
            (self.basis, self.change) = (basis, None);
        }
        self.is_unsure = is_lost && (self.is_unsure || !has_permit && !self.is_lost);
        self.is_lost = is_lost;
        if !is_lost {
            self.roster.clone_from(stored);
        }
        self.departed.retain(|id| self.roster.has(*id) || self.registered.iter().any(|peer| peer.id == *id));
        self.update_wait(now);
    }

    fn update_wait(&mut self, now: Now) {
        let is_anybody_missing = self.roster.unknown.is_some() || self.missing().next().is_some();
        let waits = is_anybody_missing && (self.is_unsure || !self.has_registered_member());
        let timeout = self.roster.timeout();
        let end = (now + ETCD_LEASE).saturating_add(timeout).saturating_add(timeout / DRIFT);
        self.waits_until = waits.then(|| self.waits_until.unwrap_or(end));
        self.is_unsure &= self.remaining_wait(now).is_some();
    }

    /// The members without a lease that may still run.
    fn missing(&self) -> impl Iterator<Item = &Peer> {
        self.roster.members.iter().filter(|member| {
            let replaces =
                |peer: &Peer| peer.id == member.id || (peer.seat.is_some() && peer.seat == member.seat);
            !self.departed.contains(&member.id) && !self.registered.iter().any(replaces)
        })
    }

    fn running(&self) -> impl Iterator<Item = &Peer> {
        self.registered.iter().filter(|peer| !self.departed.contains(&peer.id))
    }

    fn has_registered_member(&self) -> bool {
        self.running().any(|peer| self.roster.has(peer.id))
    }

    pub(super) fn is_registered(&self, id: PeerId) -> bool {
        self.registered.iter().any(|peer| peer.id == id)
    }

    pub(super) fn is_own(&self, id: PeerId) -> bool {
        self.own.as_ref().is_some_and(|own| own.id == id)
    }

    fn is_member(&self) -> bool {
        self.own.as_ref().is_some_and(|own| self.roster.has(own.id)) && !self.is_unsure
    }

    pub(super) fn may_lead(&self) -> bool {
        self.roster.is_empty() || self.is_member()
    }

    /// Beside a member that runs without etcd, this instance would not get the facts of its clients.
    pub(super) fn may_serve(&self, now: Now) -> bool {
        !self.is_unsure && (now >= self.alive_until || self.remaining_wait(now).is_none())
    }

    /// Whether this is a member, and only members can have led since the last view. A registered newcomer may be about to end its wait.
    pub(super) fn is_closed(&self) -> bool {
        self.is_member() && self.is_uniform && self.running().all(|peer| self.roster.has(peer.id))
    }

    /// Whether all members have a lease, or have stopped.
    pub(super) fn are_all_present(&self) -> bool {
        self.missing().next().is_none()
    }

    pub(super) fn remaining_wait(&self, now: Now) -> Option<Duration> {
        self.waits_until.filter(|until| now < *until).map(|until| until - now)
    }

    pub(super) fn awaited(&self, now: Now) -> Vec<Arc<str>> {
        let unknown = self.roster.unknown.map(|_| "(unknown)".into());
        let all = self.missing().map(|member| member.name.clone()).chain(unknown);
        all.filter(|_| self.remaining_wait(now).is_some()).collect()
    }

    pub(super) fn on_alive(&mut self, id: PeerId, now: Now) {
        if self.missing().any(|member| member.id == id) {
            self.alive_until = now + FAILSAFE_GRACE;
        }
    }

    pub(super) fn end_wait(&mut self) {
        self.waits_until = self.waits_until.map(|_| Now::ZERO);
    }

    /// Proposes a lost roster again, or else the registered instances. `may_change`: no permit rests on the present roster.
    pub(super) fn propose(&mut self, may_change: bool, now: Now) {
        let is_vacant = !self.has_registered_member() && self.remaining_wait(now).is_none();
        if self.change.is_some() || !(self.is_member() || is_vacant) {
            return;
        }
        let members: Vec<Peer> = self.running().filter(|_| self.is_uniform).cloned().collect();
        let roster = if self.is_lost && !is_vacant {
            self.roster.clone()
        } else if may_change && (members != self.roster.members || self.roster.unknown.is_some()) {
            Roster { version: self.roster.version.saturating_add(1), members, unknown: None }
        } else {
            return;
        };
        self.change = Some(RosterChange { roster, basis: self.basis });
    }
}

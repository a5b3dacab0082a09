//! Failsafe serving: without etcd, the members of the roster grant each other the lease (docs/decisions/0038-peers.md).
//!
//! ```text
//!  member        renewal is late ─▶ ask all members ───────────────────────▶ all have vouched: permit from the time of asking
//!                                        │                                        ▲
//!  each other    has gone on without it? ─ no ─▶ promise, for a lease: no fence passes without it, and the roster stays
//! ```
//!
//! Only members lead, so no fence passes while such a permit lasts. Nothing is decided here.

use super::{
    admission::Admission,
    channel::{Ask, Versions},
    report::Report,
    roster::{Peer, PeerId, Roster, RosterChange},
};
use crate::{
    Now,
    limits::{ETCD_LEASE, ETCD_RENEWAL, FAILSAFE_DOUBT, FAILSAFE_GRACE, FLEET_PERMIT},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Time after which an ask is repeated while the permit runs out.
const RETRY: Duration = Duration::from_millis(75);

/// One instance's side of it. The time is that of the member's last tick.
#[derive(Debug, Clone, Default)]
pub struct Failsafe {
    pub(super) admission: Admission,
    /// As in the last view.
    pub(super) admits_old_releases: bool,
    now: Now,
    /// The renewal before the last view, with the generation in use since; `None`: that view gave no permit.
    renewed: Option<(Now, u64)>,
    /// Until then this instance vouches although it reaches etcd.
    grace_until: Now,
    /// The newest generation that this instance, as the leader, may have taken for passed.
    passed: u64,
    /// The end of each promise, by peer and generation. Asking is a promise to oneself.
    promises: BTreeMap<(PeerId, u64), Now>,
    asked: Now,
    /// The last ask that each member has vouched for.
    vouches: BTreeMap<PeerId, Ask>,
    goodbyes: BTreeMap<PeerId, Versions>,
    /// When the permit that rests on vouches ends.
    pub(super) until: Now,
}

impl Failsafe {
    /// The newest roster that this instance has read.
    pub fn roster(&self) -> &Roster {
        &self.admission.roster
    }

    /// The change of the roster that the caller has to store.
    pub fn change(&self) -> Option<&RosterChange> {
        self.admission.change.as_ref()
    }

    /// Whether this instance would serve without etcd if all members vouched.
    pub fn is_armed(&self) -> bool {
        self.admission.is_closed()
            && !self.admits_old_releases
            && self.needed().roster == self.roster().version
            && self.now < self.deadline()
    }

    /// The other members that have not said goodbye.
    pub fn others(&self) -> impl Iterator<Item = &Peer> {
        let is_other = |member: &&Peer| !self.admission.is_own(member.id) && !self.has_departed(member.id);
        self.roster().members.iter().filter(is_other)
    }

    /// Whether a peer has said goodbye.
    pub fn has_departed(&self, id: PeerId) -> bool {
        self.admission.departed.contains(&id)
    }

    /// Whether facts of this peer cannot be expected through etcd.
    pub fn is_apart_from(&self, id: PeerId) -> bool {
        self.is_late(FAILSAFE_DOUBT) || !self.admission.is_registered(id)
    }

    /// The members that may serve without etcd, and keep this instance from leading.
    pub fn awaited(&self) -> Vec<Arc<str>> {
        self.admission.awaited(self.now)
    }

    /// How long it waits for them, or else how long it may go on without etcd.
    pub fn remaining(&self) -> Option<Duration> {
        let serves = self.is_late(FLEET_PERMIT) && self.now < self.until;
        self.admission.remaining_wait(self.now).or(serves.then(|| self.deadline().saturating_sub(self.now)))
    }

    /// An operator knows that the awaited members have ended.
    pub fn forget(&mut self) {
        self.admission.end_wait();
    }

    /// A peer has proved that it runs.
    pub fn on_alive(&mut self, id: PeerId) {
        self.admission.on_alive(id, self.now);
    }

    /// A member has stopped, and its goodbye has not arrived.
    pub fn on_ended(&mut self, id: PeerId) {
        self.admission.departed.insert(id);
    }

    /// The ask for all [`others`](Self::others), if one is due.
    pub fn ask(&mut self) -> Option<Ask> {
        let (own, (renewed, generation)) = (self.admission.own.as_ref()?.id, self.renewed?);
        let left = self.until.max(renewed + FLEET_PERMIT).saturating_sub(self.now);
        let pause = if left.is_zero() || left > FLEET_PERMIT - ETCD_RENEWAL { ETCD_RENEWAL } else { RETRY };
        if !self.is_late(FAILSAFE_DOUBT) || self.now < self.asked + pause || !self.is_armed() {
            return None;
        }
        let ask = Ask { sent: self.now, versions: Versions { roster: self.roster().version, generation } };
        self.vouch(own, ask).then(|| {
            self.asked = self.now;
            self.on_vouch(own, ask);
            ask
        })
    }

    /// Returns whether this instance vouches for a peer. Tick first: the promise counts from then.
    pub fn vouch(&mut self, id: PeerId, ask: Ask) -> bool {
        // Otherwise one instance without etcd would keep all from deciding, and a slow etcd would freeze the roster.
        let is_steady = self.admission.is_closed() && self.admission.are_all_present();
        let misses_etcd = self.now < self.grace_until || (self.is_late(FAILSAFE_DOUBT) && is_steady);
        let vouches = misses_etcd && ask.versions.cover(self.needed());
        if vouches {
            self.promises.insert((id, ask.versions.generation), self.now + ETCD_LEASE);
        }
        vouches
    }

    /// A peer has vouched for an ask of this instance.
    pub fn on_vouch(&mut self, id: PeerId, ask: Ask) {
        if self.roster().has(id) && self.vouches.get(&id).is_none_or(|last| last.sent <= ask.sent) {
            self.vouches.insert(id, ask);
            self.extend();
        }
    }

    /// What a peer must have for this instance to vouch. An instance that has stopped for good says goodbye with it.
    pub fn needed(&self) -> Versions {
        let roster = self.change().map_or(self.roster(), |change| &change.roster).version;
        Versions { roster: if self.admission.is_unsure { u64::MAX } else { roster }, generation: self.passed }
    }

    /// A peer has stopped.
    pub fn on_goodbye(&mut self, id: PeerId, needed: Versions) {
        self.admission.departed.insert(id);
        self.goodbyes.insert(id, needed);
        self.extend();
    }

    fn extend(&mut self) {
        let Some((_, generation)) = self.renewed.filter(|_| self.is_armed()) else { return };
        let own = Versions { roster: self.roster().version, generation };
        let vouched = |member: &Peer| match (self.goodbyes.get(&member.id), self.vouches.get(&member.id)) {
            (Some(needed), _) if own.cover(*needed) => Some(self.now),
            (_, Some(ask)) if ask.versions.roster == own.roster => Some(ask.sent.min(self.now)),
            _ => None,
        };
        if let Some(oldest) = self.roster().members.iter().map(vouched).min().flatten() {
            self.until = self.until.max(self.deadline().min(oldest + FLEET_PERMIT));
        }
    }

    /// No permit lasts beyond this time, so that newcomers need not wait for ever.
    fn deadline(&self) -> Now {
        let timeout = self.admission.own.as_ref().and_then(|own| own.failsafe_timeout);
        self.renewed.zip(timeout).map_or(Now::ZERO, |((renewed, _), timeout)| renewed + timeout)
    }

    fn is_late(&self, by: Duration) -> bool {
        self.renewed.is_some_and(|(renewed, _)| self.now >= renewed + by)
    }

    pub(super) fn tick(&mut self, now: Now) {
        self.now = now;
        self.promises.retain(|_, until| now < *until);
        if self.is_late(FLEET_PERMIT) {
            self.grace_until = now + FAILSAFE_GRACE;
        }
    }

    /// Follows a view that the admission has taken in. `may_admit`: other instances have had time to register.
    pub(super) fn on_view(&mut self, renewed: Option<(Now, u64)>, may_admit: bool) {
        self.renewed = renewed;
        self.vouches.retain(|id, _| self.admission.roster.has(*id));
        self.goodbyes.retain(|id, _| self.admission.departed.contains(id));
        self.admission.propose(may_admit && self.promises.is_empty(), self.now);
    }

    /// This instance serves without etcd only after another view.
    pub(super) fn disarm(&mut self) {
        self.renewed = None;
    }

    /// As the leader: notes what it may act on. It waits for no member without a lease, so such a one needs all that is `stored`.
    pub(super) fn note_passed(&mut self, passed: u64, stored: u64) {
        self.passed = self.passed.max(if self.admission.are_all_present() { passed } else { stored });
    }

    /// The promises whose peers may still serve.
    fn binding(&self) -> impl Iterator<Item = (PeerId, u64)> {
        self.promises.keys().copied().filter(|(id, _)| !self.has_departed(*id))
    }

    /// Whether the instance with this report may serve on a promise of this one.
    pub fn has_promised(&self, report: &Report) -> bool {
        self.binding().any(|(id, _)| report.is_of(id))
    }

    /// Whether a peer may serve whose reports do not reach the leader.
    pub(super) fn has_promised_absent(&self) -> bool {
        self.binding().any(|(id, _)| !self.admission.is_registered(id))
    }

    /// The oldest generation with which a peer may serve on a promise.
    pub(super) fn oldest_promised(&self, reports: &BTreeMap<Arc<str>, Report>) -> Option<u64> {
        let confirmed = |id| reports.values().find(|report| report.is_of(id)).map_or(0, |of| of.confirmed);
        self.binding().map(|(id, generation)| generation.max(confirmed(id))).min()
    }
}

#[cfg(test)]
mod tests;

//! The fleet protocol: how several instances on one etcd decide as one (docs/decisions/0021-fleet.md).
//!
//! ```text
//!  leader      decide ─▶ store the fence ──────────▶ all have confirmed, or a lease has passed ─▶ store the activation
//!                              │                            ▲                                            │
//!  instances   renew the lease, read ─▶ publish ─▶ connections have left: confirm             read ─▶ publish
//! ```
//!
//! No instance publishes a decision before it is stored, not even the leader. An instance serves clients only for
//! [`FLEET_PERMIT`] after it sent a renewal, and only with a state that it read after that. So [`ETCD_LEASE`] after a state was
//! stored, nobody serves with an older one, unless the leader has [vouched](Failsafe) for it.
//!
//! Times in this module are boot times, which go on while a machine is suspended.

mod activity;
mod admission;
pub mod channel;
mod copy_report;
mod decider;
mod digests;
pub mod facts;
mod failsafe;
pub mod lockstep;
mod permit;
mod relay;
mod report;
mod roster;
mod slots;
#[cfg(test)]
mod tests;

pub use activity::{Activity, Copying, InUse};
pub use copy_report::{CopyReport, PartitionSet};
pub use decider::{
    Assignment, Case, Checker, CopyId, Custody, Duty, Inquiry, Others, Reach, Remark, Situation, Verdict,
};
pub use digests::{DifferingPart, Digests, FileDigests};
pub use failsafe::Failsafe;
pub use permit::{Permission, Permit};
pub use relay::{Addressee, Inbox, Relayed};
pub use report::{
    Answer, AvailabilityVote, ChainReport, ChainVerdict, Contact, Copiers, Finding, Forwarded, Outcome,
    Progress, Report, RoutingReport, Tenure, Vote,
};
pub use roster::{Basis, Peer, PeerId, PeerSet, Roster, RosterChange};
pub use slots::deal;

use crate::{
    Now,
    cluster::health::Standing,
    config::{Decide, OnStateLoss},
    limits::{ETCD_LEASE, FLEET_PAUSE, FLEET_PERMIT},
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

/// Failed attempts in a row after which etcd counts as lost. One failure may be the fault of this process.
const FAILURES: u32 = 2;

/// The keys of the fleet, as one linearizable read found them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct View {
    /// Who has the leader's key.
    pub leader: Option<Leader>,
    /// The generation of the stored state; 0: there is none.
    pub generation: u64,
    /// The reports of all instances whose lease has not ended, by name. A [`Member`] also keeps the last reports of those that it vouches for.
    pub instances: BTreeMap<Arc<str>, Report>,
    /// Who may serve without etcd.
    pub roster: Roster,
    /// The revisions that a change of it depends on.
    pub basis: Basis,
    /// A release that ignores the roster could start on the stored state, and lead.
    pub admits_old_releases: bool,
}

/// The holder of the leader's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// The name of the instance.
    pub instance: Arc<str>,
    /// Differs each time that somebody takes the key.
    pub election: u64,
}

/// The lease of an instance, and what it means for clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Lease {
    /// Clients are served.
    Held,
    /// Clients wait until etcd answers or counts as lost.
    Expired,
    /// etcd is lost, and clients are served with the last decisions: `on_state_loss: serve`.
    ServingWithout,
    /// etcd is lost, and clients are refused: `on_state_loss: fence`, or the others have switched.
    Fenced,
    /// etcd does not answer, and clients are served because all instances vouch for this one. Failover is suspended.
    Failsafe,
}

/// One instance's side of the protocol.
#[derive(Debug, Clone)]
pub struct Member {
    /// Its side of serving without etcd.
    pub failsafe: Failsafe,
    name: Arc<str>,
    decide: Decide,
    on_state_loss: OnStateLoss,
    view: View,
    /// The newest generation that this instance has read. A restored etcd may have an older one.
    newest: u64,
    /// When the permit of the last renewal ends.
    until: Now,
    /// Failed attempts in a row since `awake`.
    failures: u32,
    /// The last tick, and since when ticks have come without a pause.
    ticked: Now,
    awake: Now,
    /// After a loss of etcd nothing is decided before this time: other instances may serve, and not be registered yet.
    quiet_until: Now,
    /// An instance that finds no leader at its start serves nobody before this time: etcd may have lost what others serve with.
    serves_from: Option<Now>,
    /// Generations with the time at which they were first read, as long as somebody may serve with an older one.
    recent: VecDeque<(u64, Now)>,
    /// No permit for an older generation is valid any more.
    settled: u64,
    /// The others have switched since the last view.
    has_missed_switch: bool,
    /// The clusters that each peer has lost, and until when that counts without its report.
    early_votes: BTreeMap<PeerId, (Vec<Arc<str>>, Now)>,
}

impl Lease {
    /// Whether the instance serves, and no switch can go on without it.
    pub fn is_current(self) -> bool {
        matches!(self, Self::Held | Self::Failsafe)
    }
}

impl View {
    /// The parts in which the configuration of an instance differs from the leader's. Without a leader there are none.
    pub fn differences(&self, report: &Report) -> Vec<DifferingPart> {
        let leader = self.leader.as_ref().and_then(|leader| self.instances.get(&leader.instance));
        leader.map(|leader| report.digests.differences(&leader.digests)).unwrap_or_default()
    }

    /// The same for all parts of their files, including those that only one has. There are none unless both have reported their files.
    pub fn file_differences(&self, report: &Report) -> Vec<Arc<str>> {
        let leader = self.leader.as_ref().and_then(|leader| self.instances.get(&leader.instance));
        let leader = leader.filter(|leader| !leader.file.is_empty() && !report.file.is_empty());
        let Some(Report { file, .. }) = leader else { return Vec::new() };
        let changed = report.file.iter().filter(|(part, digest)| file.get(*part) != Some(*digest));
        let missing = file.iter().filter(|(part, _)| !report.file.contains_key(*part));
        changed.chain(missing).map(|(part, _)| part.clone()).collect()
    }
}

impl Member {
    /// An instance that has read nothing yet.
    pub fn new(name: Arc<str>, decide: Decide, on_state_loss: OnStateLoss, now: Now) -> Self {
        Self {
            failsafe: Failsafe::default(),
            name,
            decide,
            on_state_loss,
            view: View::default(),
            newest: 0,
            until: Now::ZERO,
            failures: 0,
            ticked: now,
            awake: now,
            quiet_until: Now::ZERO,
            serves_from: None,
            recent: VecDeque::new(),
            settled: 0,
            has_missed_switch: false,
            early_votes: BTreeMap::new(),
        }
    }

    /// Makes it a peer, before the first view.
    #[must_use]
    pub fn with_peer(mut self, own: Option<Peer>) -> Self {
        self.failsafe.admission.own = own;
        self
    }

    /// The peers in the last view.
    pub fn peers(&self) -> PeerSet {
        let mut all: Vec<Peer> =
            self.view.instances.values().filter_map(|report| report.peer.clone()).collect();
        let is_complete = all.len() == self.view.instances.len();
        all.retain(|peer| !self.failsafe.has_departed(peer.id));
        PeerSet { all, is_complete }
    }

    /// The name of this instance.
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// The last view.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// Who reaches which cluster by that view; `None`: an instance runs a release without a decider.
    pub fn reach(&self) -> Option<Reach<'_>> {
        let leader = self.view.leader.as_ref().map(|leader| &*leader.instance);
        Reach::of(&self.view.instances, leader, self.decide)
    }

    /// Notes the time. A gap of more than [`FLEET_PAUSE`] between two calls means that the process was paused: etcd may have been well
    /// meanwhile, so earlier failures no longer count.
    pub fn tick(&mut self, now: Now) {
        if now > self.ticked + FLEET_PAUSE {
            (self.awake, self.failures) = (now, 0);
        }
        self.ticked = now;
        while let Some((generation, _)) = self.recent.pop_front_if(|(_, read)| *read + ETCD_LEASE <= now) {
            self.settled = generation;
        }
        self.failsafe.tick(now);
        self.early_votes.retain(|_, (_, until)| now < *until);
        // With etcd a stopped peer stays until it has written its last facts, which a fence waits for.
        if now >= self.until {
            let has_departed = |peer: &Peer| self.failsafe.has_departed(peer.id);
            self.view.instances.retain(|_, report| !report.peer.as_ref().is_some_and(has_departed));
        }
        self.note_passed();
    }

    fn note_passed(&mut self) {
        if self.leads().is_some() {
            self.failsafe.note_passed(self.passed(), self.view.generation);
        }
    }

    /// Takes a view in. `renewed`: when the last successful renewal before that read was sent. The caller publishes the view's state before it
    /// passes [`serves_until`](Self::serves_until) on.
    pub fn on_view(&mut self, mut view: View, renewed: Now, now: Now) {
        if self.failures >= FAILURES && now >= self.until {
            self.quiet_until = now + ETCD_LEASE;
        }
        self.tick(now);
        if view.generation > self.newest {
            self.newest = view.generation;
            self.recent.push_back((view.generation, now));
        }
        let serves_from =
            *self.serves_from.get_or_insert(if view.leader.is_some() { now } else { now + ETCD_LEASE });
        let (has_permit, admission) = (self.lease().is_current(), &mut self.failsafe.admission);
        admission.on_view((&view.roster, view.basis), view.instances.values(), has_permit, now);
        let is_admitted = now >= serves_from && admission.may_serve(now);
        let serves = is_admitted && view.instances.values().all(|report| report.confirmed <= self.newest);
        if serves {
            self.until = renewed + FLEET_PERMIT;
        }
        // An instance with an older state admits others too: only a member can store the newer one.
        self.failsafe
            .on_view(serves.then_some((renewed, self.newest)), is_admitted && now >= self.quiet_until);
        self.failsafe.admits_old_releases = view.admits_old_releases;
        // So slots and partitions stay where they are while the instances register again one by one.
        for (name, report) in std::mem::take(&mut self.view.instances) {
            if self.failsafe.has_promised(&report) {
                view.instances.entry(name).or_insert(report);
            }
        }
        (self.view, self.failures, self.has_missed_switch) = (view, 0, false);
        self.note_passed();
    }

    /// The others have switched without this instance. It no longer serves without etcd, until it has read the state again.
    pub fn on_missed_switch(&mut self) {
        self.has_missed_switch = true;
    }

    fn serves_without(&self) -> bool {
        self.on_state_loss == OnStateLoss::Serve && self.failures >= FAILURES && !self.has_missed_switch
    }

    /// etcd answers, but another process has the state or this instance's name. That is no loss of etcd.
    pub fn on_contested(&mut self) {
        self.failures = 0;
        self.failsafe.disarm();
        self.note_passed();
    }

    /// An attempt to reach etcd that began at `begun` has failed.
    pub fn on_failure(&mut self, begun: Now, now: Now) {
        self.tick(now);
        if begun >= self.awake {
            // In so long an attempt several members have failed.
            let count = if now >= begun + ETCD_LEASE { FAILURES } else { 1 };
            self.failures = self.failures.saturating_add(count);
        }
    }

    /// The lease at the last tick.
    pub fn lease(&self) -> Lease {
        match self.on_state_loss {
            _ if self.ticked < self.until => Lease::Held,
            _ if self.ticked < self.failsafe.until => Lease::Failsafe,
            _ if self.failures < FAILURES => Lease::Expired,
            // A peer may only be late.
            _ if self.failsafe.until > self.until && self.ticked < self.failsafe.until + ETCD_LEASE => {
                Lease::Expired
            }
            OnStateLoss::Serve if !self.has_missed_switch => Lease::ServingWithout,
            _ => Lease::Fenced,
        }
    }

    /// Whether etcd counts as lost.
    pub fn is_cut_off(&self) -> bool {
        self.ticked >= self.until && self.failures >= FAILURES
    }

    /// Until when clients may be served if there is no further tick.
    pub fn serves_until(&self) -> Now {
        self.until.max(if self.serves_without() { self.ticked + FLEET_PAUSE } else { self.failsafe.until })
    }

    /// The leader, as far as this instance can know.
    pub fn leader(&self) -> Option<&Leader> {
        self.view.leader.as_ref().filter(|_| self.lease() == Lease::Held)
    }

    /// The election by which this instance decides now; `None`: it follows.
    pub fn leads(&self) -> Option<u64> {
        let own = self.leader().filter(|leader| leader.instance == self.name)?;
        let knows_all = self.ticked >= self.quiet_until && !self.failsafe.has_promised_absent();
        (self.failures == 0 && knows_all && self.is_eligible()).then_some(own.election)
    }

    /// Whether this instance should lead if nobody does. It should not if another one knows a newer state than etcd, as after a restore of
    /// etcd, or has more chains, as during the rollout of a new virtual cluster, or reaches more of the clusters. It must not if the roster
    /// excludes it.
    pub fn is_eligible(&self) -> bool {
        // Others can report a chain that the leader has just added before the leader does.
        let is_outdated = self.view.leader.as_ref().is_some_and(|leader| leader.instance == self.name)
            && self.view.instances.get(&self.name).is_some_and(|own| own.confirmed < self.view.generation);
        let rank = |report: &Report| {
            (report.confirmed.max(self.view.generation), if is_outdated { 0 } else { report.chains.len() })
        };
        let own = self.view.instances.get(&self.name).map(rank);
        let roster = self.failsafe.roster();
        let chains = self.view.instances.get(&self.name).map_or(0, |own| own.chains.len());
        let may_lead = |other: &Report| {
            let is_admitted =
                roster.is_empty() || other.peer.as_ref().is_some_and(|peer| roster.has(peer.id));
            is_admitted && Some(rank(other)) == own && other.chains.len() >= chains
        };
        self.failsafe.admission.may_lead()
            && own.is_some()
            && own == self.view.instances.values().map(rank).max()
            && !self.reach().is_some_and(|reach| reach.has_better_leader(&self.name, may_lead))
    }

    /// Whether no instance with a permit serves with a generation older than this one any more.
    pub fn has_passed(&self, generation: u64) -> bool {
        self.passed() >= generation
    }

    fn passed(&self) -> u64 {
        let confirmed = self.view.instances.values().map(|report| report.confirmed).min().unwrap_or(u64::MAX);
        let promised = self.failsafe.oldest_promised(&self.view.instances).unwrap_or(u64::MAX);
        self.settled.max(confirmed).min(promised).min(self.view.generation)
    }

    /// The instances that have not confirmed this generation.
    pub fn behind(&self, generation: u64) -> impl Iterator<Item = &Arc<str>> {
        self.view
            .instances
            .iter()
            .filter(move |(_, report)| report.confirmed < generation)
            .map(|(name, _)| name)
    }

    /// The reports of the other instances.
    pub fn others(&self) -> impl Iterator<Item = &Report> {
        self.view.instances.iter().filter(|(name, _)| **name != self.name).map(|(_, report)| report)
    }

    /// The standing of a cluster for the fleet. `own`: by this instance's probes. `before`: the last result, which stays without a majority.
    pub fn standing(&self, cluster: &str, own: Standing, before: Standing) -> Standing {
        let vote = |report: &Report| {
            // A message may be old, so it only supports what this instance sees now.
            let early = report.peer.as_ref().and_then(|peer| self.early_votes.get(&peer.id));
            let agrees = own == Standing::Lost
                && early.is_some_and(|(lost, _)| lost.iter().any(|name| **name == *cluster));
            if agrees { Some(own) } else { Some(report.clusters.get(cluster)?.standing) }
        };
        self.count_votes(vote, own, before)
    }

    /// A peer has lost these clusters, and no others. Counting that at once saves a failover two requests to etcd.
    pub fn on_lost(&mut self, id: PeerId, clusters: Vec<Arc<str>>) {
        self.early_votes.insert(id, (clusters, self.ticked + FLEET_PERMIT));
    }

    /// As [`standing`](Self::standing), for the broker that a slot has in a cluster.
    pub fn slot_standing(&self, cluster: &str, slot: usize, own: Standing, before: Standing) -> Standing {
        self.count_votes(|report| report.brokers.get(cluster)?.get(slot).copied(), own, before)
    }

    fn count_votes(
        &self,
        vote: impl Fn(&Report) -> Option<Standing>,
        own: Standing,
        before: Standing,
    ) -> Standing {
        let vote = |report: &Report| vote(report).unwrap_or(Standing::Unknown);
        if self.decide == Decide::Leader {
            let other = self.view.leader.as_ref().filter(|leader| leader.instance != self.name);
            return other.and_then(|leader| self.view.instances.get(&leader.instance)).map_or(own, vote);
        }
        let count = |standing| self.others().map(vote).chain([own]).filter(|vote| *vote == standing).count();
        let (all, quorum) = (self.others().count() + 1, count(Standing::Quorum));
        if 2 * count(Standing::Lost) > all {
            Standing::Lost
        } else if 2 * quorum > all || (2 * quorum == all && before == Standing::Unknown) {
            Standing::Quorum
        } else {
            before
        }
    }
}

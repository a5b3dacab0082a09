//! One instance: its rounds with etcd, its control plane, and one client connection that is acknowledged all the time.

use super::{
    CLUSTERS, Guard, STEP, Scene, World,
    etcd::{State, Write},
    peers,
};
use pointsman_core::{
    Now,
    cluster::health::Standing,
    config::{Decide, Failback, FailoverConfig},
    failover::{Command, Input, Machine, Moment, Saved},
    fleet::{Lease, Member, Peer, PeerId, Permission, Permit, Report, View, Vote, channel::Message},
    limits::{ETCD_LEASE, ETCD_RENEWAL, ETCD_TIMEOUT, FLEET_PERMIT},
};
use std::{sync::Arc, time::Duration};

/// The term that an acknowledgement belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Served {
    pub(super) cluster: Arc<str>,
    pub(super) since: u64,
    pub(super) term: u32,
    pub(super) epoch_base: i32,
}

/// A generation with its active cluster.
type Snapshot = (u64, Option<Served>);

enum Round {
    /// The next one begins when etcd is past this revision, or a renewal is due.
    Idle(u64),
    Sent(Box<Report>),
    Answered(u64, Box<View>, Saved),
    Failed,
}

pub(super) struct Instance {
    pub(super) suspended_until: Now,
    pub(super) cut_off_until: Now,
    /// When it will next be cut off, and until when.
    pub(super) next_cut: Option<(Now, Now)>,
    /// Its name and its seat.
    pub(super) place: (usize, usize),
    /// As its report has it.
    peer: Option<Peer>,
    /// When a request last did not reach etcd, and for how long the instance has run without reaching it.
    pub(super) failed_at: Option<Now>,
    pub(super) alone_for: Duration,
    process: usize,
    is_blind: bool,
    serves_without: bool,
    clock: Now,
    /// What the clock adds in each step.
    rate: Duration,
    member: Member,
    permit: Permit,
    machine: Machine,
    stored: State,
    generation: u64,
    leading: Option<u64>,
    /// The last proposed generation, and the deadline of its write while that is in flight.
    proposed: (u64, Option<Now>),
    /// The round, when it began by this clock, and when it goes on in the world.
    round: (Round, Now, Now),
    confirmed: u64,
    published: Snapshot,
    /// What the connection uses, in which period of the permit, and when it has sent its old responses.
    connection: (Snapshot, u64, Now),
}

impl Instance {
    pub(super) fn start(number: usize, world: &mut World) -> Self {
        Self::start_at((number, number), world)
    }

    pub(super) fn start_at(place @ (number, seat): (usize, usize), world: &mut World) -> Self {
        let (now, clock) = (world.now, world.rng.ms(1, 10_000));
        let decide = if world.has(Guard::Majority) { Decide::Majority } else { Decide::Leader };
        let rules = FailoverConfig {
            failback: Failback::Manual,
            consumer_drain: Duration::ZERO,
            transaction_wait: Duration::ZERO,
            ..FailoverConfig::default()
        };
        let process = world.rng.below(usize::MAX);
        let own = (world.scene != Scene::WithoutPeers).then(|| peers::process(number, seat, process, world));
        Self {
            suspended_until: now,
            cut_off_until: now,
            next_cut: None,
            place,
            peer: own.clone().map(|own| Peer { failsafe_timeout: Some(peers::TIMEOUT), ..own }),
            failed_at: None,
            alone_for: Duration::ZERO,
            process,
            is_blind: world.has_blind_instance && number == 0,
            serves_without: false,
            clock,
            rate: STEP * [95, 98, 100][world.rng.below(3)] / 100,
            member: Member::new(number.to_string().into(), decide, world.on_state_loss, clock).with_peer(own),
            permit: Permit::default(),
            machine: Machine::new(CLUSTERS.map(Arc::from).into(), rules),
            stored: State::default(),
            generation: 0,
            leading: None,
            proposed: (0, None),
            round: (Round::Idle(0), clock, now),
            confirmed: 0,
            published: (0, None),
            connection: ((0, None), 0, now),
        }
    }

    pub(super) fn id(&self) -> PeerId {
        PeerId(self.process as u64)
    }

    pub(super) fn leads(&self) -> bool {
        self.leading.is_some()
    }

    /// Ends in order.
    pub(super) fn stop(self, others: &[Self], world: &mut World) {
        for other in others {
            peers::send(self.id(), other.id(), Message::Goodbye(self.member.failsafe.needed()), world);
        }
        if self.reaches_etcd(world) {
            world.etcd.leave(self.process);
        }
    }

    /// Whether the last state that it has read has an active cluster, or a switch from one to another.
    pub(super) fn has_cluster(&self) -> bool {
        self.published.1.is_some() || self.machine.planned().is_some()
    }

    /// Lets time pass, and returns the acknowledgement that the connection delivers.
    pub(super) fn acknowledge(&mut self, world: &World) -> Option<Served> {
        let is_suspended = world.now < self.suspended_until;
        if !is_suspended || world.has(Guard::BootTime) {
            self.clock += self.rate;
        }
        self.alone_for =
            if is_suspended || self.reaches_etcd(world) { Duration::ZERO } else { self.alone_for + STEP };
        let period = match self.permit.at(self.clock) {
            _ if is_suspended => return None,
            Permission::Serve(period) => period,
            _ if world.has(Guard::Permit) => return None,
            _ => self.connection.1,
        };
        if period != self.connection.1 || world.now >= self.connection.2 {
            self.connection = (self.published.clone(), period, Now::MAX);
        }
        self.connection.0.1.clone()
    }

    fn reaches_etcd(&self, world: &World) -> bool {
        world.now >= self.cut_off_until.max(world.etcd.down_until)
    }

    pub(super) fn step(&mut self, world: &mut World) -> Result<(), String> {
        let is_suspended = world.now < self.suspended_until;
        if !is_suspended || !world.has(Guard::NoticePause) {
            self.member.tick(self.clock);
        }
        if is_suspended {
            return Ok(());
        }
        if let Some((_, until)) = self.next_cut.take_if(|(from, _)| *from <= world.now) {
            self.cut_off_until = until;
        }
        (0..3).for_each(|_| self.advance_round(world));
        if self.peer.is_some() {
            peers::exchange(self.id(), &mut self.member.failsafe, self.clock, world);
        }
        let has_failed = self.proposed.1.is_some_and(|deadline| deadline <= world.now);
        if self.leading.is_some() && (self.leading != self.member.leads() || has_failed) {
            self.follow(world);
        }
        let serves_without = self.member.lease() == Lease::ServingWithout;
        if std::mem::replace(&mut self.serves_without, serves_without) != serves_without {
            self.follow(world);
        }
        let margin = if world.has(Guard::Margin) { Duration::ZERO } else { ETCD_LEASE - FLEET_PERMIT };
        self.permit.set(self.member.serves_until() + margin, false, || self.clock);
        self.count_votes(world)?;
        if let Some(election) = self.member.leads() {
            self.lead(election, world);
        }
        Ok(())
    }

    fn vote(&self, cluster: usize, world: &World) -> Standing {
        if self.is_blind || world.now < world.lost_until[cluster] { Standing::Lost } else { Standing::Quorum }
    }

    fn count_votes(&mut self, world: &World) -> Result<(), String> {
        for (number, name) in CLUSTERS.into_iter().enumerate() {
            let before = self.machine.standing(name);
            let standing = self.member.standing(name, self.vote(number, world), before);
            if standing != before {
                if world.has_blind_instance && standing == Standing::Lost && self.member.others().count() > 0
                {
                    return Err(format!(
                        "{name} counts as lost, though only one of several instances misses it"
                    ));
                }
                self.machine.observe(name.into(), standing, self.clock);
            }
        }
        Ok(())
    }

    fn advance_round(&mut self, world: &mut World) {
        let confirmed = if world.has(Guard::LeaveFirst) { self.connection.0.0 } else { self.published.0 };
        let (round, begun, due) = &mut self.round;
        let is_woken =
            matches!(round, Round::Idle(seen) if *seen < world.etcd.revision || confirmed != self.confirmed);
        if world.now < *due && !is_woken {
            return;
        }
        let (begun, next) = (*begun, world.now + ETCD_RENEWAL);
        self.round = match std::mem::replace(round, Round::Failed) {
            Round::Idle(_) => {
                let vote = |number: usize| {
                    (CLUSTERS[number].into(), Vote { standing: self.vote(number, world), max_epoch: 0 })
                };
                let report = Report {
                    confirmed,
                    peer: self.peer.clone(),
                    clusters: [0, 1].map(vote).into(),
                    ..Report::default()
                };
                self.confirmed = confirmed;
                (Round::Sent(report.into()), self.clock, world.arrival(300))
            }
            Round::Sent(_) if !self.reaches_etcd(world) => {
                self.failed_at = Some(world.now);
                (Round::Failed, begun, world.now + world.rng.ms(0, 700))
            }
            Round::Sent(report) => {
                let (name, campaigns) = (self.member.name(), self.member.is_eligible());
                if world.etcd.report(name, self.process, *report, campaigns, world.now)
                    || !world.has(Guard::Register)
                {
                    let (view, saved) = world.etcd.read(name);
                    (Round::Answered(world.etcd.revision, view.into(), saved), begun, world.arrival(700))
                } else {
                    (Round::Idle(world.etcd.revision), begun, next)
                }
            }
            Round::Answered(revision, view, saved) => {
                self.on_view(*view, saved, begun, world);
                (Round::Idle(revision), begun, next)
            }
            Round::Failed => {
                self.member.on_failure(begun, self.clock);
                (Round::Idle(u64::MAX), begun, world.now + 4 * STEP)
            }
        };
    }

    fn on_view(&mut self, view: View, saved: Saved, begun: Now, world: &mut World) {
        let (generation, election) = (view.generation, view.leader.as_ref().map(|leader| leader.election));
        let renewed = if world.has(Guard::CountFromSending) { begun } else { self.clock };
        self.member.on_view(view, renewed, self.clock);
        if let Some(change) = self.member.failsafe.change().filter(|_| self.reaches_etcd(world)) {
            // These writes are rare, so more of them are late.
            let arrives = (0..6).map(|_| world.arrival(6_000)).fold(Now::ZERO, Now::max);
            world.etcd.changes.push((arrives, self.member.name().clone(), change.clone()));
        }
        if generation <= self.stored.0 {
            return;
        }
        self.stored = (generation, saved);
        if self.leading == election && self.proposed.0 == generation && self.proposed.1.take().is_some() {
            self.publish(self.stored.clone(), world);
        } else {
            self.follow(world);
        }
    }

    fn follow(&mut self, world: &mut World) {
        (self.leading, self.proposed.1) = (None, None);
        let (generation, saved) = self.stored.clone();
        let saved = if self.member.lease() == Lease::ServingWithout { saved.without_etcd() } else { saved };
        self.machine.adopt(&saved, self.clock);
        self.publish((generation, saved), world);
    }

    fn publish(
        &mut self,
        (generation, Saved { active, since, term, epoch_base, .. }): State,
        world: &mut World,
    ) {
        self.published = (generation, active.map(|cluster| Served { cluster, since, term, epoch_base }));
        self.connection.2 = self.connection.2.min(world.now + world.rng.ms(0, 200));
    }

    fn lead(&mut self, election: u64, world: &mut World) {
        if self.leading.replace(election).is_none() {
            self.generation = self.stored.0.max(self.proposed.0);
        }
        let has_passed = |fence: &u64| {
            if world.has(Guard::WaitForAll) {
                self.member.has_passed(*fence)
            } else {
                self.confirmed >= *fence
            }
        };
        let input = self
            .machine
            .fence()
            .filter(has_passed)
            .map_or(Input::Timer, |generation| Input::Fenced { generation });
        self.machine
            .step(input, &mut Moment { now: self.clock, generation: &mut self.generation, max_epoch: 0 });
        self.machine.hold_fence();
        let saved = self.machine.saved_for_fleet();
        let after = self.member.view().generation;
        if self.proposed.1.is_none() && (saved != self.stored.1 || after < self.stored.0) {
            self.generation = self.generation.max(self.stored.0.max(self.proposed.0) + 1);
            self.proposed = (self.generation, Some(world.now + ETCD_TIMEOUT));
            let (state, arrives) = ((self.generation, saved), world.arrival(6_000));
            if !world.has(Guard::StoreFirst) {
                self.publish(state.clone(), world);
            }
            if self.reaches_etcd(world) {
                world.etcd.writes.push(Write { arrives, election, after, state });
            }
        }
    }

    /// An operator's command, which only a leader carries out.
    pub(super) fn switch(&mut self, world: &mut World) {
        if self.leading.is_some() && world.now >= self.suspended_until {
            let command =
                Command::Switch { to: CLUSTERS[world.rng.below(2)].into(), seen: None, force: false };
            let moment = &mut Moment { now: self.clock, generation: &mut self.generation, max_epoch: 0 };
            drop(self.machine.command(command, moment));
            self.machine.hold_fence();
        }
    }
}

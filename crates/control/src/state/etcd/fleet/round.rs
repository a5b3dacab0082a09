//! One round of an instance: renew the lease, write the report, read the fleet, and take the leader's key if it is free.

use super::{
    super::{
        EtcdProblem,
        chunks::Chunks,
        claim::{self, Holder},
        codec::Decoder,
        space::{Space, keep_chunks},
        wire::{
            ABSENT, Entry, Fault, Found, Txn, TxnAnswer, created, delete, get, get_below, leased, put_leased,
        },
    },
    Journals, Outbox, Reading, Stored,
    facts::Facts,
    roster,
};
use crate::{clock::Clock, state::text::is_guarded, tasks::spawn_blocking};
use pointsman_core::{
    Now,
    fleet::{Basis, Leader, Peer, Report, RosterChange, View},
    limits::ETCD_RENEWAL,
};
use serde_json::Value;
use std::{collections::BTreeSet, convert::Infallible, sync::Arc, time::Duration};
use tokio::time::sleep;

/// Deadline of a request to one member. The next member is asked before the permit ends.
const PATIENCE: Duration = Duration::from_secs(1);
/// How often a round reads again because the state was replaced meanwhile, or more facts wait.
const READS: usize = 100;
/// A state of at most so many chunks (700 KiB in base64) comes with the read that finds it. That saves a request at each step of a switch.
/// Larger ones do not, because etcd loads all keys of a range before it filters them.
const FEW_CHUNKS: usize = 8;

/// What an instance keeps from one round to the next.
pub(super) struct Rounds {
    pub(super) space: Arc<Space>,
    pub(super) name: Arc<str>,
    peer: Option<Peer>,
    /// The revision of etcd at the last read.
    pub(super) revision: u64,
    /// The id of the lease; empty: there is none.
    lease: String,
    /// When the last successful renewal was sent.
    renewed: Now,
    /// This instance's report, as etcd has it.
    written: Report,
    stored: Stored,
    chunks: Chunks,
    decoder: Decoder,
    pub(super) facts: Facts,
    /// The leases of the instances at the last reading.
    leases: BTreeSet<String>,
}

impl Rounds {
    pub(super) fn new(space: Arc<Space>, name: Arc<str>, peer: Option<Peer>) -> Self {
        let facts = Facts::new(&space.prefix, &name, peer.as_ref().map(|peer| peer.id));
        let written = Report { peer: peer.clone(), reads_amendments: true, ..Report::default() };
        let (lease, renewed, revision, stored, chunks) = Default::default();
        Self {
            space,
            name,
            peer,
            revision,
            lease,
            renewed,
            written,
            stored,
            chunks,
            decoder: Decoder::default(),
            facts,
            leases: BTreeSet::new(),
        }
    }

    fn key(&self) -> String {
        format!("{}{}", self.space.instances(), self.name)
    }

    pub(super) fn until_renewal(&self) -> Duration {
        (self.renewed + ETCD_RENEWAL).saturating_sub(Clock::boot_time())
    }

    async fn txn(&self, conditions: Vec<Value>, then: Vec<Value>) -> Result<TxnAnswer, Fault> {
        self.space.client.call_within(&(&Txn { conditions, then }).into(), PATIENCE).await
    }

    pub(super) async fn run(&mut self, outbox: &Outbox, journals: &Journals) -> Result<Reading, EtcdProblem> {
        for _ in 0..READS {
            self.renew().await?;
            let Some([leader, root, instances, facts, roster]) =
                self.exchange(&outbox.report, journals).await?
            else {
                self.register().await?;
                continue;
            };
            let leader = leader.kvs.first();
            let own = instances.kvs.iter().find(|entry| entry.lease == self.lease);
            let registration = own.and_then(|entry| entry.create_revision.parse().ok()).unwrap_or(0);
            let keeping = Box::pin(keep_lease(self.space.clone(), self.lease.clone()));
            let is_loaded = tokio::select! {
                biased;
                loaded = self.load(leader, root.kvs.first()) => loaded?,
                never = keeping => match never {},
            };
            if !is_loaded || !self.facts.receive(&facts, registration) {
                continue;
            }
            let view = self.view(leader, &instances.kvs, roster.kvs.first());
            self.written = view.instances.get(&self.name).cloned().unwrap_or_default();
            if let Some(change) = outbox.roster.as_ref().filter(|change| change.basis == view.basis) {
                self.change_roster(change).await?;
                continue;
            }
            if self.campaign(leader, outbox.is_eligible).await? {
                continue;
            }
            let (renewed, stored, facts) = (self.renewed, self.stored.clone(), self.facts.take());
            let before = std::mem::replace(
                &mut self.leases,
                instances.kvs.iter().map(|entry| entry.lease.clone()).collect(),
            );
            return Ok(Reading {
                view,
                renewed,
                revision: self.revision,
                stored,
                facts,
                has_newcomer: !self.leases.is_subset(&before),
            });
        }
        Err(EtcdProblem::Unreadable("the fleet changed each time while it was read".into()))
    }

    /// Renews the lease if that is due, or gets a new one.
    async fn renew(&mut self) -> Result<(), Fault> {
        if !self.lease.is_empty() && !self.until_renewal().is_zero() {
            return Ok(());
        }
        let (client, sent) = (&self.space.client, Clock::boot_time());
        if self.lease.is_empty() || !claim::keep_alive(client, &self.lease, PATIENCE).await? {
            self.lease = claim::grant(client).await?;
        }
        self.renewed = sent;
        Ok(())
    }

    /// Writes and reads in one transaction. `None`: this instance is not registered, so a leader would not wait for it.
    async fn exchange(&mut self, report: &Report, journals: &Journals) -> Result<Option<[Found; 5]>, Fault> {
        let report = Report { peer: self.peer.clone(), reads_amendments: true, ..report.clone() };
        let (mut then, is_complete) = self.facts.writes(journals, &self.lease, report != self.written);
        // Whoever sees a fence confirmed must have the facts from before it.
        let confirmed = if is_complete { report.confirmed } else { self.written.confirmed };
        let report = Report { confirmed, ..report };
        if report != self.written {
            then.push(self.put(&report));
        }
        let space = &self.space;
        then.extend([
            get(&space.leader()),
            get(&space.state()),
            get_below(&space.instances()),
            self.facts.read(),
            get(&roster::key(space)),
        ]);
        let known: Option<u64> =
            self.stored.revision.parse().ok().filter(|_| self.chunks.len() <= FEW_CHUNKS);
        then.extend(known.map(|revision| space.chunks_after(revision, FEW_CHUNKS)));
        let answer = self.txn(vec![leased(&self.key(), &self.lease)], then).await?;
        self.facts.check_revision(&answer.header.revision);
        if !answer.succeeded {
            return Ok(None);
        }
        self.facts.written();
        self.revision = answer.header.revision.parse().unwrap_or(0);
        self.written = report;
        let mut found: Vec<Found> = answer.ranges().collect();
        if let Some(new) = found.pop_if(|_| known.is_some()) {
            keep_chunks(&new, &mut self.chunks);
        }
        let found = <[Found; 5]>::try_from(found);
        found.map(Some).map_err(|_| Fault::Refused("its answer lacks keys that were asked for".into()))
    }

    fn put(&self, report: &Report) -> Value {
        put_leased(&self.key(), &serde_json::to_string(report).unwrap_or_default(), &self.lease)
    }

    /// Registers this instance, unless the state is not one that it can use.
    async fn register(&mut self) -> Result<(), EtcdProblem> {
        // etcd may have been restored, and use the same revisions again.
        self.stored.revision.clear();
        let mut found =
            self.txn(Vec::new(), vec![get(&self.space.leader()), get(&self.space.state())]).await?.found();
        let (leader, root) = (found.next().flatten(), found.next().flatten());
        self.load(leader.as_ref(), root.as_ref()).await?;
        self.renew().await?;
        let answer = self.txn(vec![created(&self.key(), ABSENT)], vec![self.put(&self.written)]).await?;
        if answer.succeeded { Ok(()) } else { Err(EtcdProblem::NameTaken(self.name.to_string())) }
    }

    /// Reads the state if it has changed. Returns false if it was replaced again meanwhile.
    async fn load(&mut self, leader: Option<&Entry>, root: Option<&Entry>) -> Result<bool, EtcdProblem> {
        if let Some(alone) = leader.map(Holder::of).transpose()?.filter(|holder| !holder.in_fleet) {
            return Err(EtcdProblem::InUse(alone.instance));
        }
        let Some(root) = root else {
            self.stored = Stored { revision: ABSENT.into(), ..Stored::default() };
            return Ok(true);
        };
        if root.mod_revision != self.stored.revision {
            let Some(text) = self.space.text(root, &mut self.chunks).await? else { return Ok(false) };
            let admits_old_releases = !text.first().is_some_and(|first| is_guarded(&first.text));
            let mut decoder = self.decoder.clone();
            let decoded = spawn_blocking(move || decoder.decode(&text).map(|state| (state, decoder))).await;
            let (state, decoder) = decoded.map_err(|error| EtcdProblem::Unreadable(error.to_string()))??;
            self.decoder = decoder;
            self.stored =
                Stored { state: Arc::new(state), revision: root.mod_revision.clone(), admits_old_releases };
        }
        Ok(true)
    }

    fn view(&self, leader: Option<&Entry>, instances: &[Entry], roster: Option<&Entry>) -> View {
        let above = self.space.instances();
        let mut view = View { generation: self.stored.state.generation, ..View::default() };
        view.admits_old_releases = self.stored.admits_old_releases;
        (view.roster, view.basis.roster) = roster::parse(roster);
        for entry in instances.iter().filter(|entry| !entry.lease.is_empty()) {
            let key = entry.key().unwrap_or_default();
            let name: Arc<str> =
                key.strip_prefix(&above).unwrap_or_default().replace(char::is_control, "?").into();
            if let Some(leader) = leader.filter(|leader| leader.lease == entry.lease) {
                let election = leader.create_revision.parse().unwrap_or(0);
                view.leader = Some(Leader { instance: name.clone(), election });
            }
            if entry.lease == self.lease {
                view.basis.registration = entry.create_revision.parse().unwrap_or(0);
            }
            // A report that cannot be read confirms nothing, and has no vote.
            let report = entry.value().ok().and_then(|text| serde_json::from_str(&text).ok());
            view.instances.insert(name, report.unwrap_or_default());
        }
        view
    }

    async fn change_roster(&self, change: &RosterChange) -> Result<(), Fault> {
        let Basis { roster: revision, registration } = change.basis;
        let Txn { mut conditions, then } = roster::replace(&self.space, revision, &change.roster);
        conditions.push(created(&self.key(), &registration.to_string()));
        self.txn(conditions, then).await.map(drop)
    }

    /// If there is no roster, notes that a fleet like this instance has had one.
    pub(super) async fn mark_roster_lost(&self) -> Result<(), Fault> {
        let Some(timeout) = self.peer.as_ref().and_then(|peer| peer.failsafe_timeout) else { return Ok(()) };
        roster::mark_lost(&self.space, timeout).await
    }

    /// Takes the leader's key or gives it back. Returns whether it has tried either.
    async fn campaign(&self, leader: Option<&Entry>, is_eligible: bool) -> Result<bool, Fault> {
        let key = self.space.leader();
        match leader {
            None if is_eligible => {
                let holder = serde_json::to_string(&self.space.own).unwrap_or_default();
                self.txn(vec![created(&key, ABSENT)], vec![put_leased(&key, &holder, &self.lease)]).await?;
            }
            Some(leader) if leader.lease == self.lease && !is_eligible => {
                tracing::info!(
                    "this instance stops leading: another one has a newer state, more chains or more clusters in reach, or the roster excludes it"
                );
                self.delete_own(&key).await?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    async fn delete_own(&self, key: &str) -> Result<(), Fault> {
        self.txn(vec![leased(key, &self.lease)], vec![delete(key)]).await.map(drop)
    }

    /// Gives the leader's key back if renewals succeed but rounds do not. Otherwise nobody would decide.
    pub(super) async fn resign(&self) {
        if Clock::boot_time() < self.renewed + self.space.client.lease() {
            drop(self.delete_own(&self.space.leader()).await);
        }
    }

    /// Leaves the fleet. The lease is not revoked, so that the others can still read the last facts. If this fails, the lease ends the keys.
    /// Returns whether etcd has confirmed everything.
    pub(super) async fn leave(&self) -> bool {
        if self.lease.is_empty() || self.delete_own(&self.space.leader()).await.is_err() {
            return false;
        }
        let is_deleted = self.delete_own(&self.key()).await.is_ok();
        match &self.peer {
            Some(peer) => roster::leave(&self.space, peer.id).await.is_ok() && is_deleted,
            None => is_deleted,
        }
    }
}

/// Runs while a large state is loaded. Otherwise the lead would move, and the next leader's whole state would end the leases again.
/// These renewals extend no permit, because no read follows them.
async fn keep_lease(space: Arc<Space>, lease: String) -> Infallible {
    loop {
        sleep(ETCD_RENEWAL).await;
        drop(claim::keep_alive(&space.client, &lease, PATIENCE).await);
    }
}

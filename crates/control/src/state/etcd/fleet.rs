//! The link of one instance to its fleet. It reads and writes etcd, and decides nothing.
//!
//! ```text
//! PREFIX/leader                     the instance that may replace the state
//! PREFIX/fleet/instances/NAME       the report of an instance
//! PREFIX/fleet/facts/NAME/NUMBER    a batch of its facts, for some seconds; PROCESS-NUMBER for a peer
//! PREFIX/fleet/roster               the processes that may serve without etcd
//! ```
//!
//! All keys but the roster end with the lease of their instance. One task makes rounds: it renews the lease, and then writes the report and reads
//! everything in one transaction. A watch only starts the next round early, so a broken watch costs time but hides nothing.

mod batches;
mod facts;
pub(super) mod roster;
mod round;

pub(crate) use batches::{Batch, Batches, Journals};

use super::{
    EtcdError, EtcdProblem, LOOK,
    claim::{Claim, Holder},
    client::Client,
    root::Owner,
    space::Space,
    wire,
};
use crate::{
    clock::Clock,
    peers::Peers,
    state::{State, StateError, lock},
    tasks::{Tasks, spawn_blocking},
};
use pointsman_core::{
    Now,
    config::{Config, EtcdConfig},
    fleet::{Report, RosterChange, View, facts::Journal},
    limits::{COPY_START_WAIT, ETCD_LEASE, ETCD_RENEWAL, ETCD_TIMEOUT},
};
use round::Rounds;
use std::{future::pending, sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};

/// A watch is opened again after this time, because its member may have gone silent.
const WATCH: Duration = Duration::from_secs(10);
/// Failed rounds in a row after which a leader resigns.
const RESIGNS_AFTER: u32 = 3;
/// How long a start waits for an etcd that does not answer.
const START: Duration = Duration::from_secs(15);
/// An election is the revision that created the leader's key. With this one a write succeeds only while there is no such key.
const NO_ELECTION: u64 = 0;
/// How long the watch may take to report what a peer has announced. Without this wait most changes would start two rounds.
const WATCH_DELAY: Duration = Duration::from_millis(20);

/// What the link reports.
#[derive(Debug)]
pub(crate) enum News {
    Read(Reading),
    /// The round that began at this boot time has failed.
    Failed(Now, String),
    /// Another process has the state, or the name of this instance.
    Contested,
    /// The state of this generation may not have been stored.
    NotStored(u64, String),
}

/// The result of a round.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) view: View,
    /// The boot time at which the last successful renewal before the read was sent.
    pub(crate) renewed: Now,
    /// The revision of etcd at the read.
    pub(crate) revision: u64,
    pub(crate) stored: Stored,
    /// New facts of other instances, oldest first.
    pub(crate) facts: Vec<Batch>,
    /// An instance has registered since the last reading, perhaps this one. Facts have not reached it, or were lost with its lease.
    pub(crate) has_newcomer: bool,
}

/// The state in etcd. Without one it is the default.
#[derive(Debug, Clone, Default)]
pub(crate) struct Stored {
    pub(crate) state: Arc<State>,
    pub(crate) revision: String,
    /// As [`View::admits_old_releases`].
    admits_old_releases: bool,
}

/// A state that the leader wants to store. That succeeds only if it still leads, and the state of `after` is still there.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) state: State,
    pub(crate) after: String,
    pub(crate) election: u64,
    /// The roster has members, so releases that ignore it must refuse the state.
    pub(crate) is_guarded: bool,
}

/// What the next round writes.
#[derive(Debug, Clone, Default, PartialEq)]
struct Outbox {
    report: Report,
    /// Whether to take the leader's key if it is free, or else to give it back.
    is_eligible: bool,
    roster: Option<RosterChange>,
}

/// An instance that is registered, and has read the fleet once.
pub(crate) struct Joined {
    rounds: Rounds,
    pub(crate) first: Reading,
    pub(crate) peers: Option<Peers>,
    pub(crate) lost: watch::Sender<Option<String>>,
}

/// The running link. The instance leaves the fleet when this is dropped.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) batches: Batches,
    /// Becomes true when etcd knows that this process has stopped.
    pub(crate) left: watch::Receiver<bool>,
    announced: watch::Sender<u64>,
    journals: watch::Sender<Journals>,
    outbox: watch::Sender<Outbox>,
    proposals: watch::Sender<Option<Arc<Proposal>>>,
    wake: Arc<Notify>,
}

impl Joined {
    /// Registers this instance. Waits for the lease of a process with the same name that may have crashed.
    pub(crate) async fn new(
        etcd: &EtcdConfig,
        config: &Config,
        peers: Option<Peers>,
    ) -> Result<Self, StateError> {
        let name = instance_name(config);
        tracing::info!(instance = &*name, "the state is in {etcd}");
        let space =
            Space::new(Client::new(etcd), etcd.prefix.clone(), Owner::of(config), Holder::of_fleet(&name));
        let mut rounds = Rounds::new(Arc::new(space), name, peers.as_ref().map(|peers| peers.own().clone()));
        let first = first_reading(&mut rounds).await?;
        Ok(Self { rounds, first, peers, lost: watch::channel(None).0 })
    }

    /// Whether etcd has no state, and no running instance is about to store one.
    pub(crate) fn is_empty(&self) -> bool {
        let View { leader, generation, instances, .. } = &self.first.view;
        *generation == 0 && leader.is_none() && instances.values().all(|report| report.confirmed == 0)
    }

    /// While etcd has no state, waits for the running instance that is about to store one. If that dies first, etcd counts as empty.
    pub(crate) async fn await_state(&mut self) -> Result<(), StateError> {
        let is_due = |joined: &Self| joined.first.view.generation == 0 && !joined.is_empty();
        if is_due(self) {
            tracing::info!("etcd has no state yet; waiting for the running instances to store it");
        }
        let begun = Instant::now();
        while is_due(self) {
            if begun.elapsed() >= COPY_START_WAIT {
                self.rounds.leave().await;
                let why = format!(
                    "there is none, and the running instances have stored none within {COPY_START_WAIT:?}"
                );
                return Err(start_error(&self.rounds, EtcdProblem::Unreadable(why)));
            }
            sleep(LOOK).await;
            self.read_again().await?;
        }
        Ok(())
    }

    /// Replaces the first reading, and keeps its facts: they are delivered only once.
    pub(crate) async fn read_again(&mut self) -> Result<(), StateError> {
        let mut next = first_reading(&mut self.rounds).await?;
        self.first.facts.append(&mut next.facts);
        self.first = Reading { facts: std::mem::take(&mut self.first.facts), ..next };
        Ok(())
    }

    /// Stores a state in an empty etcd, and reads the fleet again. Whoever leads or stores a state first wins over this one.
    pub(crate) async fn seed(&mut self, state: State) -> Result<(), StateError> {
        // Instances that have outlived etcd's data register meanwhile. They know more.
        sleep(ETCD_LEASE).await;
        self.read_again().await?;
        self.await_state().await?;
        if self.is_empty() {
            // The instances that wrote the copy may still serve, and not reach this etcd.
            self.rounds.mark_roster_lost().await.map_err(|fault| start_error(&self.rounds, fault.into()))?;
            let is_guarded = self.peers.as_ref().is_some_and(|peers| peers.own().failsafe_timeout.is_some());
            let proposal = Proposal { state, after: wire::ABSENT.into(), election: NO_ELECTION, is_guarded };
            let stored = write(&self.rounds.space, Arc::new(proposal)).await;
            self.read_again().await?;
            let Err(why) = stored else { return Ok(()) };
            self.await_state().await?;
            if self.is_empty() {
                let why = format!("there is none, and its copy from the clusters cannot be stored: {why}");
                return Err(start_error(&self.rounds, EtcdProblem::Unreadable(why)));
            }
        }
        tracing::info!("another instance stores the state; the copy that this one has read is not used");
        Ok(())
    }

    /// Leaves the fleet, and returns the error of the start.
    pub(crate) async fn refuse(&self, problem: EtcdProblem) -> StateError {
        self.rounds.leave().await;
        start_error(&self.rounds, problem)
    }

    pub(crate) fn name(&self) -> &Arc<str> {
        &self.rounds.name
    }

    /// Starts the tasks of the link. Returns it with the first reading.
    pub(crate) fn start(self, tasks: &Tasks, report: Arc<dyn Fn(News) + Send + Sync>) -> (Link, Reading) {
        let Self { mut rounds, first, lost, .. } = self;
        let (outbox, wanted) = watch::channel(Outbox::default());
        let (journals, shared) = watch::channel(Journals::new());
        let (proposals, proposed) = watch::channel(None);
        let wake = Arc::new(Notify::new());
        tasks.spawn(watch_keys(rounds.space.clone(), wake.clone()));
        let ((announced, revisions), batches) = (watch::channel(0), rounds.facts.batches.clone());
        let (has_left, left) = watch::channel(false);
        let link = Link { batches, left, announced, journals, outbox, proposals, wake: wake.clone() };
        // Not ended by the token: the last state and the last facts are written before the instance leaves.
        let writer = tasks.spawn_to_end(store(rounds.space.clone(), proposed, wake.clone(), report.clone()));
        tasks.spawn_to_end(async move {
            if let Some(by) = make_rounds(&mut rounds, wanted, &shared, (&wake, revisions), &*report).await {
                lost.send_replace(Some(by));
            }
            drop(writer.await);
            has_left.send_replace(timeout(ETCD_TIMEOUT, rounds.leave()).await == Ok(true));
        });
        (link, first)
    }
}

impl Link {
    /// Sets what the next round writes, and starts it if that is new.
    pub(crate) fn report(&self, report: Report, is_eligible: bool, roster: Option<RosterChange>) {
        let new = Outbox { report, is_eligible, roster };
        if *self.outbox.borrow() != new {
            self.outbox.send_replace(new);
        }
    }

    /// Sends the facts of a further chain too.
    pub(crate) fn add_journal(&self, chain: Arc<str>, journal: Arc<Journal>) {
        self.journals.send_modify(|all| drop(all.insert(chain, journal)));
    }

    /// Starts a round, because facts wait.
    pub(crate) fn wake(&self) {
        self.wake.notify_one();
    }

    /// Starts a round soon, unless one has read this revision by then.
    pub(crate) fn announce(&self, revision: u64) {
        self.announced.send_replace(revision);
    }

    /// Stores a state. A later reading has it, or [`News::NotStored`] follows.
    pub(crate) fn propose(&self, proposal: Proposal) {
        self.proposals.send_replace(Some(Arc::new(proposal)));
    }
}

/// The name of this instance in its fleet.
pub(crate) fn instance_name(config: &Config) -> Arc<str> {
    let name = config.fleet().and_then(|fleet| fleet.instance.clone());
    name.unwrap_or_else(|| format!("{}:{}", lock::host(), config.admin.listen.port()).into())
}

/// Makes rounds at a start until one succeeds.
async fn first_reading(rounds: &mut Rounds) -> Result<Reading, StateError> {
    let begun = Instant::now();
    loop {
        let problem = match rounds.run(&Outbox::default(), &Journals::new()).await {
            Ok(first) => return Ok(first),
            Err(problem) => problem,
        };
        let patience = match problem {
            EtcdProblem::InUse(_) | EtcdProblem::NameTaken(_) => rounds.space.client.crash_wait(),
            EtcdProblem::Unreadable(_) => START,
            _ => Duration::ZERO,
        };
        if begun.elapsed() >= patience {
            rounds.leave().await;
            return Err(start_error(rounds, problem));
        }
        sleep(LOOK).await;
    }
}

fn start_error(rounds: &Rounds, problem: EtcdProblem) -> StateError {
    StateError::Etcd(EtcdError { prefix: rounds.space.prefix.clone(), problem })
}

/// Makes rounds until the link is dropped. Returns who has taken the state over, if that ends them.
async fn make_rounds(
    rounds: &mut Rounds,
    mut wanted: watch::Receiver<Outbox>,
    journals: &watch::Receiver<Journals>,
    (wake, mut announced): (&Notify, watch::Receiver<u64>),
    report: &(dyn Fn(News) + Send + Sync),
) -> Option<String> {
    let (mut contested, mut failures, mut is_last) = (None, 0_u32, false);
    while !is_last {
        tokio::select! {
            changed = wanted.changed() => is_last = changed.is_err(),
            () = wake.notified() => {}
            () = unread(&mut announced, rounds.revision) => {}
            () = sleep(rounds.until_renewal()) => {}
        }
        let (outbox, begun) = (wanted.borrow_and_update().clone(), Clock::boot_time());
        let journals = journals.borrow().clone();
        match rounds.run(&outbox, &journals).await {
            Ok(reading) => {
                (contested, failures) = (None, 0);
                report(News::Read(reading));
                continue;
            }
            Err(EtcdProblem::Unreadable(why)) => {
                report(News::Failed(begun, why));
                (contested, failures) = (None, failures.saturating_add(1));
                if failures >= RESIGNS_AFTER {
                    rounds.resign().await;
                }
            }
            Err(EtcdProblem::Damaged(what)) => {
                report(News::Failed(begun, format!("the state is damaged: {what}")));
            }
            Err(EtcdProblem::Newer(format)) => return Some(format!("a newer version with format {format}")),
            Err(EtcdProblem::OtherFleet(difference)) => return Some(format!("another fleet ({difference})")),
            // The key may belong to a lease that is about to end. Clients wait meanwhile.
            Err(_) if begun < *contested.get_or_insert(begun) + rounds.space.client.crash_wait() => {
                report(News::Contested);
            }
            Err(EtcdProblem::InUse(holder) | EtcdProblem::Outdated(holder)) => return Some(holder),
            Err(EtcdProblem::NameTaken(name)) => {
                return Some(format!("another instance with the name {name}"));
            }
        }
        sleep(LOOK).await;
    }
    None
}

/// Waits until a peer has announced a revision after the one that was `read`, and the watch has had its time.
async fn unread(announced: &mut watch::Receiver<u64>, read: u64) {
    while announced.changed().await.is_ok() {
        if *announced.borrow() > read {
            return sleep(WATCH_DELAY).await;
        }
    }
    pending::<()>().await;
}

/// Stores proposals, apart from the rounds: a large state must not delay a renewal.
async fn store(
    space: Arc<Space>,
    mut proposed: watch::Receiver<Option<Arc<Proposal>>>,
    wake: Arc<Notify>,
    report: Arc<dyn Fn(News) + Send + Sync>,
) {
    while proposed.changed().await.is_ok() {
        let Some(proposal) = proposed.borrow_and_update().clone() else { continue };
        let generation = proposal.state.generation;
        if let Err(why) = write(&space, proposal).await {
            report(News::NotStored(generation, why));
        }
        wake.notify_one();
    }
}

async fn write(space: &Arc<Space>, proposal: Arc<Proposal>) -> Result<(), String> {
    proposal.state.check()?;
    let (encoder, copy) = (space.clone(), proposal.clone());
    let chunks = spawn_blocking(move || encoder.encode(&copy.state, copy.is_guarded)).await;
    let chunks = chunks.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
    let claim = Claim::of_election(proposal.election);
    space.resume(claim, &proposal.after).await.map_err(|fault| fault.to_string())?;
    space.store(&proposal.state, chunks).await
}

/// Starts a round whenever a key changes, except for chunks.
async fn watch_keys(space: Arc<Space>, wake: Arc<Notify>) {
    let request = wire::watch(&format!("{}/fleet/", space.prefix), &space.state());
    loop {
        if timeout(WATCH, space.client.follow(&request, &|| wake.notify_one())).await.is_ok() {
            sleep(ETCD_RENEWAL).await;
        }
    }
}

#[cfg(test)]
impl Link {
    /// A link without tasks, which reaches nobody.
    pub(crate) fn detached() -> Self {
        let (batches, announced, journals, outbox, proposals, wake) = Default::default();
        Self { batches, left: watch::channel(false).1, announced, journals, outbox, proposals, wake }
    }
}

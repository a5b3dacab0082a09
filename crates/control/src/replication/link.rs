//! What the tasks of one copier share with each other, and with the reconcile loop.

pub(super) use super::partition::{Event, Owner, Partition, RETRY, RETRY_STOPPED};
pub(super) use crate::kafka::{Fault, Side};

pub(crate) use super::requests::{Change, CommitNews, Cut, Hold, LedgerChange, Overdue, Request, Vote};
use super::{
    partition::{FleetEvent, LaneEvent},
    refusals::Refusals,
    table::{Partitions, Reading},
};
use crate::{clock::Clock, tasks::Tasks};
use pointsman_core::{
    Now, TopicPartition,
    fleet::{
        Activity, CopyReport, Duty, Others,
        facts::{Fact, Journal},
    },
    groups::{Groups, members::Members},
    limits::MANY_PARTITIONS,
    log::{
        self, ClusterId, Logs, Span, Stage, Topics,
        copy::Cursor,
        settings::CLEANUP_POLICY,
        standby::Policy,
        synchronous::{Marks, Synchronous, TransactionalTopics},
    },
    observe::{
        replication::{CopyProgress, Discarded},
        status::Interrupted,
    },
    producers::{commits::Commits, producer_ids::ProducerIds},
};
use std::{
    collections::BTreeMap,
    future::pending,
    num::NonZero,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, AtomicU64},
    },
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    time::sleep_until,
};
use tokio_util::task::{TaskTracker, task_tracker::TaskTrackerToken};

/// What a copier gets from its chain.
pub(crate) struct Around {
    /// Read it with [`Link::view`], which keeps no lock: a second borrow behind a waiting sender blocks both for ever.
    pub(crate) view: watch::Receiver<Arc<View>>,
    pub(crate) ask: Box<dyn Fn(Request) + Send + Sync>,
    /// False for good once the permit of this instance has had a gap.
    pub(crate) has_permit: Box<dyn Fn() -> bool + Send + Sync>,
    /// Only in a fleet.
    pub(crate) facts: Option<Arc<Journal>>,
    /// Where a standby has its journal of transactions.
    pub(crate) journal_topic: Arc<str>,
    /// And where it has the origins of its batches.
    pub(crate) origins_topic: Arc<str>,
    pub(crate) transactional: Arc<TransactionalTopics>,
    pub(crate) recent: Arc<pointsman_core::log::synchronous::RecentBatches>,
    /// Those of the present term.
    pub(crate) producers: Option<Producers>,
    pub(crate) groups: Arc<Groups>,
    pub(crate) members: Arc<Members>,
    pub(crate) in_flight: Arc<super::CopiesInFlight>,
    /// Two standbys may have the same late records, so only one delivers at a time.
    pub(crate) delivering: Arc<tokio::sync::Mutex<()>>,
    /// The last reports of all copiers of the chain.
    pub(crate) discarded: watch::Sender<Vec<Discarded>>,
    /// What their deliveries have read, until the reports of failovers take it.
    pub(crate) found: watch::Sender<Vec<crate::state::reports::facts::Found>>,
    pub(crate) clock: Clock,
    /// The copier's own group.
    pub(crate) tasks: Tasks,
}

/// The transactional producers of one term.
pub(crate) struct Producers {
    pub(crate) commits: Arc<Commits>,
    pub(crate) term: u32,
    pub(crate) ids: ProducerIds,
}

type GroupTest = dyn Fn(&str) -> bool + Send + Sync;

/// What the reconcile loop has decided.
#[derive(Clone)]
pub(crate) struct View {
    pub(crate) share: super::Share,
    /// By standby. Empty without a fleet.
    pub(crate) others: BTreeMap<ClusterId, Others>,
    /// No cluster is active, and followers copy nothing.
    pub(crate) is_fenced: bool,
    pub(crate) clusters: log::Clusters,
    /// All clusters of the chain.
    pub(crate) sides: Arc<[Side]>,
    pub(crate) logs: Logs,
    pub(crate) topics: Arc<Topics>,
    /// Whether the ledgers in `topics` would outlast a crash.
    pub(crate) has_stored_ledgers: bool,
    /// The clusters that have quorum and have listed their topics.
    pub(crate) up: Vec<ClusterId>,
    /// The unavailable partitions of the active cluster.
    pub(crate) troubles: Arc<BTreeMap<TopicPartition, pointsman_core::cluster::availability::Trouble>>,
    /// They may soon cause a rescue.
    pub(crate) expects_rescue: bool,
    /// When clients last left each cluster, in milliseconds of Unix time.
    pub(crate) left_ms: Vec<(ClusterId, u64)>,
    /// What the switches in the history have left open.
    pub(crate) interrupted: Arc<[Interrupted]>,
    /// Whether a topic is to be copied.
    pub(crate) wants: Arc<dyn Fn(&str) -> bool + Send + Sync>,
    pub(crate) copy: Arc<pointsman_core::config::CopyConfig>,
    /// With `copy.access`: the logins and principals of each cluster.
    pub(crate) access: Arc<[(ClusterId, pointsman_core::config::ClusterAccess)]>,
    /// Bytes per second for each standby.
    pub(crate) rate: Option<NonZero<u64>>,
    pub(crate) synchronous: Option<Arc<Synchronous>>,
    /// Whether the chain is asynchronous, and all instances have `copy.journal`.
    pub(crate) has_manifests: bool,
    /// With `synchronous`: the clusters that another chain has too.
    pub(crate) shared: Vec<ClusterId>,
    /// The clusters that no other chain has, under any name.
    pub(crate) exclusive: Vec<ClusterId>,
    pub(crate) sharers: Vec<super::Sharer>,
    /// Whether the members of a classic group join on this chain; `None`: it is the only one of its virtual cluster.
    pub(crate) hosts: Option<Arc<GroupTest>>,
    /// The clusters on which groups of another chain may be running.
    pub(crate) serving: Vec<ClusterId>,
    /// What sessions see.
    pub(crate) published: Arc<pointsman_core::snapshot::OneLog>,
}

impl View {
    pub(super) fn has_settings_copied(&self, topic: &str) -> bool {
        (self.wants)(topic) && !self.logs.has_left(topic)
    }

    pub(super) fn sharers(&self, cluster: ClusterId) -> impl Iterator<Item = &super::Sharer> {
        self.sharers.iter().filter(move |sharer| sharer.cluster == cluster)
    }

    pub(super) fn others(&self, standby: ClusterId) -> Others {
        self.others.get(&standby).cloned().unwrap_or_default()
    }

    fn marks(&self, standby: ClusterId) -> Option<&Arc<Marks>> {
        self.synchronous.as_ref().filter(|of| of.scope.is_some())?.marks.get(&standby)
    }
}

pub(super) struct Link {
    pub(super) source: Side,
    pub(super) target: Side,
    pub(super) around: Around,
    pub(super) started: Now,
    /// A measurement has followed the first attempt at each partition, on all instances.
    pub(super) is_informed: AtomicBool,
    /// When it rises, the lanes check all their partitions at once.
    pub(super) urgent_checks: AtomicU64,
    /// With `replication: synchronous`: its term and scope, and the standby's marks.
    pub(super) synchronous: Option<(Arc<Synchronous>, Arc<Marks>)>,
    pub(super) journal: super::journal::shared::Shared,
    /// See [`View::has_manifests`].
    pub(super) has_manifests: bool,
    /// It has ended with a write in flight.
    pub(super) has_cut_write: AtomicBool,
    pub(super) table: Partitions,
    /// For the other instances.
    pub(super) report: watch::Sender<Arc<CopyReport>>,
    activity: Mutex<Activity>,
    /// What the last comparison of each topic's settings has found.
    policies: Mutex<BTreeMap<Arc<str>, Policy>>,
    pub(super) refusals: Refusals,
    /// The topics that have left the chain, and whose records here have failed to get a copy.
    pub(super) unrefilled: watch::Sender<std::collections::BTreeSet<Arc<str>>>,
    /// Held to use transactional ids on the standby, so that no abort fences a replay.
    pub(super) transactional_ids: Arc<tokio::sync::Mutex<()>>,
    /// Wakes the survey.
    pub(super) due: Notify,
    /// The survey has checked a partition that another instance copies.
    pub(super) checked: Notify,
    /// Wakes it after [`RETRY`].
    pub(super) failed: Notify,
    /// Wakes the delivery of late records.
    pub(super) late: Notify,
    /// Wakes the comparison of first copies.
    pub(super) audits: Notify,
    /// Wakes the verdict, when a copy no longer protects.
    pub(super) verdict_due: Notify,
    /// Wakes the search for cut logs.
    pub(super) cuts_due: Notify,
    /// Wakes the creation of the topic for origins.
    pub(super) origins_due: Notify,
    /// Wakes the copy of commits.
    pub(super) commits_due: Notify,
    /// When the last round began that has left no group behind; `None`: not all have had a turn since the standby's return.
    pub(super) commits_copied: watch::Sender<Option<Now>>,
    /// Wakes the copy of share groups.
    pub(super) shares_due: Notify,
    /// When its last round began that has missed no group.
    pub(super) shares_copied: watch::Sender<Option<Now>>,
    /// The writes in flight. Once it is closed, no other begins.
    pub(super) writes: TaskTracker,
    pub(super) progress: watch::Sender<CopyProgress>,
    /// After a panic: when another copier replaces this one.
    pub(super) restart_at: OnceLock<Now>,
    /// Until when the bytes so far have used up the rate.
    paced: Mutex<Now>,
    _polls: pointsman_core::cluster::CopyTarget,
}

impl Link {
    pub(super) fn new(source: Side, target: Side, around: Around) -> Self {
        let (report, due, late, commits_due, commits_copied, writes, progress, paced) = Default::default();
        let view = around.view.borrow().clone();
        Self {
            synchronous: view.synchronous.clone().zip(view.marks(target.id).cloned()),
            started: around.clock.now(),
            journal: Default::default(),
            has_manifests: view.has_manifests,
            has_cut_write: false.into(),
            is_informed: false.into(),
            urgent_checks: 0.into(),
            table: Partitions::new(target.id, view.others(target.id), view.share.leads),
            activity: Activity::new(target.cluster.ends.all(), around.clock.now()).into(),
            refusals: Refusals::default(),
            unrefilled: watch::Sender::default(),
            transactional_ids: Arc::default(),
            checked: Notify::new(),
            failed: Notify::new(),
            audits: Notify::new(),
            verdict_due: Notify::new(),
            cuts_due: Notify::new(),
            origins_due: Notify::new(),
            shares_due: Notify::new(),
            shares_copied: watch::Sender::default(),
            policies: Mutex::default(),
            restart_at: OnceLock::new(),
            _polls: target.cluster.ends.add_copier(),
            source,
            target,
            around,
            report,
            due,
            late,
            commits_due,
            commits_copied,
            writes,
            progress,
            paced,
        }
    }

    pub(super) fn now(&self) -> Now {
        self.around.clock.now()
    }

    pub(super) fn view(&self) -> Arc<View> {
        self.around.view.borrow().clone()
    }

    pub(super) fn has_current_marks(&self) -> bool {
        self.view().marks(self.target.id).map(Arc::as_ptr)
            == self.synchronous.as_ref().map(|of| Arc::as_ptr(&of.1))
    }

    /// Whether a topic has synchronous replication.
    pub(super) fn covers(&self, topic: &str) -> bool {
        self.synchronous.as_ref().is_some_and(|(of, _)| of.has_in_scope(topic))
    }

    /// The term in which it copies.
    pub(super) fn term(&self) -> u32 {
        self.around.producers.as_ref().map_or(0, |producers| producers.term)
    }

    /// Notes batches whose producers may resend them after a failover. Returns whether they may be copied.
    pub(super) fn note_copied(
        &self,
        log: &TopicPartition,
        span: &Span,
        fetched: &log::copy::Fetched,
    ) -> bool {
        self.around.recent.note((self.term(), log), span, fetched, self.now())
    }

    /// `copy.synchronous.timeout`.
    pub(super) fn timeout(&self) -> Duration {
        self.view().copy.synchronous.timeout
    }

    /// It has no effect on an asynchronous chain.
    pub(super) fn vote(&self, vote: Vote) {
        if let Some((first, _)) = &self.synchronous {
            (self.around.ask)(Request::Vote(first.term, self.target.id, vote));
        }
    }

    /// Reports a wait.
    pub(super) fn complain(&self, overdue: Overdue) {
        self.vote(Vote::Overdue(overdue));
    }

    pub(super) fn is_in_sync(&self) -> bool {
        self.view().synchronous.as_ref().is_some_and(|present| present.in_sync.contains(&self.target.id))
    }

    /// Whether answers wait for the standby.
    pub(super) fn is_awaited(&self) -> bool {
        self.view().synchronous.as_ref().is_some_and(|of| of.awaited.contains(&self.target.id))
    }

    /// The open place of a partition, if a failover would serve the copy.
    pub(super) fn whole_place(&self, log: &TopicPartition) -> Option<Span> {
        self.log(log)
            .places(self.target.id)
            .filter(|places| places.stage() == Stage::Following)?
            .open()
            .copied()
    }

    /// The active cluster has cut a log. A synchronous copy protects again only after this copier has compared it.
    pub(super) fn note_cut(&self, log: &TopicPartition) {
        if self.covers(&log.0) {
            self.send(log, Event::Cut);
        }
    }

    /// Whether both clusters answer.
    /// Ends when other instances take over the partitions of this one.
    pub(super) async fn cut_off(&self) {
        let mut views = self.around.view.clone();
        // The instance that copies the commits may have to write although it is cut off.
        let may_go_on = self.view().share.has_commits();
        for is_cut_off in may_go_on.then_some(false).into_iter().chain([true]) {
            if views.wait_for(|view| view.share.is_cut_off(self.target.id) == is_cut_off).await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    pub(super) fn is_up(&self) -> bool {
        [self.source.id, self.target.id].iter().all(|id| self.view().up.contains(id))
    }

    pub(super) fn log(&self, (topic, index): &TopicPartition) -> log::Log {
        self.view().logs.get(topic, *index).cloned().unwrap_or_else(|| log::Log::new(self.source.id))
    }

    /// A cluster of the chain.
    pub(super) fn side(&self, id: ClusterId) -> Result<Side, Fault> {
        let found = self.view().sides.iter().find(|of| of.id == id).cloned();
        found.ok_or_else(|| Fault::transient("a cluster has left the chain"))
    }

    /// Where a partition begins on each cluster: at `start` on the active one, and elsewhere as last polled. One that has left the chain has nothing.
    pub(super) fn starts(
        &self,
        (topic, index): &TopicPartition,
        start: i64,
    ) -> impl Fn(ClusterId) -> i64 + Copy {
        move |id| match id == self.source.id {
            true => start,
            false => self.side(id).map_or(log::OPEN, |of| of.cluster.ends.start(topic, *index).unwrap_or(0)),
        }
    }

    /// Whether the standby has deleted records since it began at `checked`, and the active cluster still has some of them.
    pub(super) fn has_lost_start(
        &self,
        key @ (topic, index): &TopicPartition,
        log: &log::Log,
        checked: i64,
    ) -> bool {
        let start = |side: &Side| side.cluster.ends.start(topic, *index).unwrap_or(0);
        let first = || log.rest_from(0, self.starts(key, start(&self.source))).first;
        let own = start(&self.target);
        own > checked && log.places(self.target.id).is_some_and(|places| places.end(own) > first())
    }

    /// The ids of a topic on both clusters; `None`: one lacks it, or has another topic than the log refers to.
    pub(super) fn topic_ids(&self, topic: &str) -> Option<[uuid::Uuid; 2]> {
        let id = |side: &Side| {
            let topology = side.cluster.topology.load();
            let is_replaced = self.view().topics.is_replaced(side.id, topic, &topology);
            topology.topics.get(topic).filter(|_| !is_replaced).map(|of| self.view().topics.identity(of))
        };
        Some([id(&self.source)?, id(&self.target)?])
    }

    pub(super) fn partitions(&self) -> Reading<'_> {
        self.table.read()
    }

    pub(super) fn send(&self, log: &TopicPartition, event: Event) {
        self.table.send(log, event, self.now());
    }

    pub(super) fn policies(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, Policy>> {
        self.policies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What the standby has compacted by another cleanup policy stays lost when that is corrected.
    pub(super) fn set_policy(&self, topic: &Arc<str>, policy: Policy) {
        let before = self.policies().insert(topic.clone(), policy);
        if before != Some(policy) {
            self.table.note_change(topic);
        }
        let before = before.and_then(|before| before.unapplied);
        if before == Some(CLEANUP_POLICY) && policy.unapplied != before {
            self.table.doubt(topic, self.now());
        }
    }

    pub(super) fn activity(&self) -> MutexGuard<'_, Activity> {
        self.activity.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_large(&self) -> bool {
        self.partitions().len() > MANY_PARTITIONS
    }

    /// So much time for each of its partitions.
    pub(super) fn for_all_partitions(&self, each: Duration) -> Duration {
        each * u32::try_from(self.partitions().len()).unwrap_or(u32::MAX)
    }

    /// The topics with a partition that needs an operator.
    pub(super) fn stopped_topics(&self) -> Vec<Arc<str>> {
        let Some(all) = self.table.read_alarms() else { return Vec::new() };
        all.iter()
            .filter(|(_, partition)| partition.is_stopped())
            .map(|((topic, _), _)| topic.clone())
            .collect()
    }

    /// Whether a synchronous partition needs an operator now, or may have a copy that differs. The verdict shows neither at once.
    pub(super) fn has_covered_alarm(&self) -> bool {
        let is_alarming = |partition: &Partition| partition.need().is_some() || partition.is_cut;
        let Some(all) = self.table.read_alarms() else { return false };
        all.iter().any(|((topic, _), partition)| is_alarming(partition) && self.covers(topic))
    }

    /// What this instance does for a partition.
    pub(super) fn duty(&self, view: &View, log: &TopicPartition, partition: &Partition) -> Duty {
        let places = || view.logs.get(&log.0, log.1)?.places(self.target.id);
        let is_steady = || {
            places().is_some_and(|places| matches!(places.stage(), Stage::FirstCopy | Stage::Following))
                && (view.wants)(&log.0)
        };
        // One process has to have all of a transaction.
        let is_own = if self.is_transactional(&log.0) {
            view.share.has_commits()
        } else {
            view.share.has(self.target.id, log)
        };
        let is_taken = partition.custody.is_taken() || partition.custody.remark().is_taken;
        let duty = match view.share.leads {
            true if is_own || is_taken || partition.memory.is_in_doubt() || !is_steady() => Duty::Copy,
            false if is_own && is_steady() => {
                partition.custody.duty_of_follower(partition.own_need().is_some())
            }
            _ => Duty::Leave,
        };
        match duty {
            Duty::Leave if partition.is_cut && is_steady() => Duty::Survey,
            duty => duty,
        }
    }

    /// Whether answers wait until this instance has compared a copy with a new leader, whoever writes that copy.
    pub(super) fn needs_check(&self, log: &TopicPartition) -> bool {
        self.needs_check_in(&log.0)(log)
    }

    /// The same for several partitions of a topic.
    pub(super) fn needs_check_in(&self, topic: &str) -> impl Fn(&TopicPartition) -> bool + use<'_> {
        let marks = self.synchronous.as_ref().filter(|_| self.covers(topic));
        let known = marks.and_then(|(_, marks)| Some((marks, self.topic_ids(topic)?[0])));
        move |log| {
            known.is_some_and(|(marks, id)| {
                marks.note_epoch(&(log.clone(), id), self.source.leader_epoch(log))
            }) && self.whole_place(log).is_some()
        }
    }

    /// The offset at which a partition ends on the standby, as last known.
    pub(super) fn end_of_copy(&self, (topic, index): &TopicPartition, of: Option<&Partition>) -> Option<i64> {
        of.and_then(|of| Some(of.cursor?.offset)).or_else(|| self.target.cluster.ends.end(topic, *index))
    }

    /// On the leader: checks a partition itself, whoever has it in its share.
    pub(super) fn take_over(&self, log: &TopicPartition) {
        self.send(log, Event::Fleet(FleetEvent::Taken));
        self.due.notify_one();
    }

    /// The copy does not get further here. The leader takes it from a follower.
    pub(super) fn note_stuck(&self, log: &TopicPartition) {
        self.send(log, Event::Fleet(FleetEvent::Stuck));
        if !self.view().share.leads {
            self.announce(log, None);
        }
    }

    /// See [`Fact::CopyWaits`].
    pub(super) fn announce(&self, (topic, index): &TopicPartition, why: Option<&str>) {
        let is_needed = || self.view().others.get(&self.target.id).is_some_and(Others::need_facts);
        if let Some(facts) = self.around.facts.as_ref().filter(|_| is_needed()) {
            facts.note(Fact::CopyWaits((self.target.id.0, topic.clone(), *index), why.map(Into::into)));
        }
    }

    /// This instance's part of the bytes per second.
    pub(super) fn rate(&self) -> Option<u64> {
        let view = self.view();
        view.rate.map(|rate| rate.get().div_ceil(view.share.instances(self.target.id)))
    }

    /// The copy of a partition has got this far without a fault.
    pub(super) fn advance(&self, log: &TopicPartition, cursor: Cursor) {
        self.send(log, Event::Lane(LaneEvent::Advanced(cursor)));
    }

    /// Gives a partition to the survey: at once, or after a fault with a pause.
    pub(super) fn give_back(&self, log: &TopicPartition, outcome: Result<(), Fault>) {
        let survey = match &outcome {
            Ok(()) => &self.due,
            Err(fault) => {
                self.report_fault(log, fault);
                &self.failed
            }
        };
        self.send(log, Event::Returned(outcome));
        self.synchronous.iter().for_each(|(_, marks)| marks.release(log));
        survey.notify_one();
    }

    fn report_fault(&self, log: &TopicPartition, why: &Fault) {
        let (cluster, (topic, partition)) = (&*self.target.cluster.name, log);
        let before = |known: &Partition| (known.keeps_failing(), why.repeats(known.fault.as_ref()));
        let Some((keeps_failing, is_repeated)) = self.partitions().get(log).map(before) else { return };
        if why.is_lasting() {
            if !is_repeated {
                tracing::error!(cluster, %topic, partition, "the copy has stopped: {why}");
            }
            return self.announce(log, Some(&why.to_string()));
        }
        tracing::debug!(cluster, %topic, partition, "the copy is retried: {why}");
        [&self.source, &self.target].iter().for_each(|side| (side.look_up)(std::slice::from_ref(topic)));
        if keeps_failing {
            self.note_stuck(log);
        }
    }

    /// Has to be held during a write. It never comes once a switch has begun to read the ends.
    pub(super) async fn begin_write(&self) -> TaskTrackerToken {
        let token = self.writes.token();
        let may_write = !self.writes.is_closed() && (self.around.has_permit)();
        match may_write.then_some(token) {
            Some(token) => token,
            None => pending().await,
        }
    }

    /// Waits until the rate allows these bytes.
    pub(super) async fn pace(&self, bytes: usize) {
        let Some(rate) = self.rate().filter(|_| bytes > 0) else { return };
        let until = {
            let mut paced = self.paced.lock().unwrap_or_else(PoisonError::into_inner);
            let until = self.now().max(*paced);
            *paced = until + Duration::from_secs_f64(bytes as f64 / rate as f64);
            until
        };
        sleep_until(self.around.clock.instant(until)).await;
    }
}

pub(super) fn denied(link: &Link, name: &str) -> Fault {
    Fault::lasting(format!(
        "give Pointsman's user Write on the transactional id {name:?} on {}",
        link.target.cluster.name
    ))
}

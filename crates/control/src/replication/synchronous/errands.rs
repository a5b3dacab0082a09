//! Copies the offsets that answers wait for. All errands that are due share one round of requests.

use super::{
    Standby,
    barrier::{Barrier, writers_of},
    until,
};
use crate::{
    kafka::{
        ByGroup, Call, CallError, Coordinators,
        admin::groups::{Commit, Commits},
    },
    replication::{
        commits::{Plan, entry},
        link::{Fault, Overdue, Side, Vote},
        offsets::position,
    },
};
use pointsman_core::{
    Now, TopicPartition,
    limits::COPY_REQUEST,
    log::synchronous::{Errand, Job, Need, Obstacle},
    support::error::UNKNOWN_MEMBER_ID,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::{Arc, Weak},
    task::Waker,
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// The pause after a fault, at least and at most.
const RETRY: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(250)];
/// After a planned switch, members have so long to commit on the cluster that they have joined.
const MEMBERS_STAY: Duration = Duration::from_secs(5);
/// Faults count as one while no more time lies between them: a client retries sooner.
const SAME_FAULT: Duration = Duration::from_secs(2);

/// Each kind has a task, so that no errand waits for a slower kind.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Without a barrier.
    Commits,
    /// With a barrier for the offsets that it names.
    Records,
    AllGroups,
}

struct Runner {
    standby: Standby,
    kind: Kind,
    started: Now,
    source: Coordinators,
    target: Coordinators,
    /// Oldest first.
    pending: Vec<Pending>,
    /// The offsets of the last barrier that was written.
    written: Arc<ByGroup<Commits>>,
    /// Those of the last refresh.
    refreshed: Arc<ByGroup<Commits>>,
}

struct Pending {
    errand: Weak<Errand>,
    needs: Vec<Need>,
    obstacle: Obstacle,
    offsets: Arc<ByGroup<Commits>>,
    /// The producer of a commit.
    committer: Option<i64>,
    /// With `without_standby: refuse`: whether that has written to each topic that was not in sync.
    has_written: BTreeMap<Arc<str>, bool>,
}

/// The offsets to copy; `None`: the present one.
type Due<'a> = ByGroup<BTreeMap<TopicPartition, Option<&'a Commit>>>;

/// A fault, and whether the standby is to blame.
struct Failure(Fault, bool);

pub(super) async fn run(standby: Standby, kind: Kind) {
    let (Standby { link, marks, .. }, mut seen) = (&standby, 0);
    let [source, target] = [&link.source, &link.target].map(Coordinators::new);
    let mut runner = Runner {
        standby: standby.clone(),
        kind,
        started: link.now(),
        source,
        target,
        pending: Vec::new(),
        written: Arc::default(),
        refreshed: Arc::default(),
    };
    // The first and the last fault in a row, and whose they are.
    let mut failing: Option<(Now, Now, bool)> = None;
    'rounds: loop {
        let begun = link.now();
        match runner.round().await {
            Ok(has_finished) => {
                failing = failing.filter(|_| !has_finished);
                let news = until(|waker| {
                    marks.has_news(&mut seen, waker)
                        || runner.pending.iter().any(|of| of.is_ready(&standby, Some(waker)))
                });
                let is_refused = || runner.pending.iter().any(|of| of.is_refused(&standby));
                let (mut news, mut views) = (pin!(news), link.around.view.clone());
                while !is_refused() {
                    tokio::select! {
                        biased;
                        () = &mut news => continue 'rounds,
                        Ok(()) = views.changed(), if !runner.pending.is_empty() => {}
                    }
                }
                _ = timeout(RETRY[1], news).await;
            }
            Err(Failure(fault, is_standbys)) => {
                let since = failing
                    .filter(|of| begun < of.1 + SAME_FAULT && of.2 == is_standbys)
                    .map_or(begun, |of| of.0);
                failing = Some((since, link.now(), is_standbys));
                let lasted = link.now().saturating_sub(since);
                runner.report(fault, is_standbys, lasted);
                sleep((lasted / 2).clamp(RETRY[0], RETRY[1])).await;
            }
        }
    }
}

impl Kind {
    fn of(job: &Job) -> Option<Self> {
        match job {
            Job::Commit(..) => Some(Self::Commits),
            Job::Records { .. } => Some(Self::Records),
            Job::Transaction(_) | Job::Stable | Job::Everything => Some(Self::AllGroups),
            Job::Note(_) => None,
        }
    }

    /// For each step after a barrier. Answers must not wait longer for a standby that hangs, but none waits for a refresh or a join.
    fn deadline(self, standby: &Standby) -> Duration {
        let is_awaited = self != Self::AllGroups
            || standby.marks.errands().iter().any(|errand| matches!(errand.job, Job::Transaction(_)));
        if is_awaited { standby.timeout() } else { standby.patience() }
    }

    /// Ends at that deadline, which becomes shorter when an answer begins to wait.
    async fn overdue(self, standby: &Standby) {
        let mut lasted = Duration::ZERO;
        while lasted.is_zero() || lasted < self.deadline(standby) {
            sleep(standby.timeout()).await;
            lasted += standby.timeout();
        }
    }
}

impl Pending {
    /// Whether it is a commit that may concern a refused topic.
    fn is_refused(&self, standby: &Standby) -> bool {
        self.committer.is_some()
            && standby.present().refused_topics().any(|topic| self.has_written.get(topic) != Some(&false))
    }

    fn is_ready(&self, standby: &Standby, waker: Option<&Waker>) -> bool {
        let counts = |need: &Need| standby.is_current(&need.of) && !standby.link.is_excepted(&need.of.0.0);
        self.errand.strong_count() == 0
            || (standby.marks.meets_all(&self.needs, counts, &self.obstacle, waker)
                && !self.is_refused(standby))
    }
}

impl Runner {
    /// A failing active cluster must not cost the standby its place, so that gets the time for a failover first.
    fn report(&self, fault: Fault, is_standbys: bool, lasted: Duration) {
        let link = &self.standby.link;
        tracing::debug!(%fault, "offsets are copied later");
        (if is_standbys { &link.target } else { &link.source }.look_up)(&[]);
        let (is_refused, timeout) = (fault.is_lasting(), self.standby.timeout());
        let why = format!("offsets cannot be copied: {}", fault.words());
        match (is_refused, is_standbys) {
            (true, false) if link.view().expects_rescue => {}
            (true, _) => link.vote(Vote::Behind(why)),
            (false, true) if lasted >= self.kind.deadline(&self.standby) => {
                link.complain(Overdue::Standby(why));
            }
            (false, false) if lasted >= timeout + COPY_REQUEST && self.has_client() => {
                self.standby.complain_unless_rescued(Overdue::Standby(why));
            }
            (false, _) => {}
        }
    }

    /// Whether the answer to a commit waits for any errand.
    fn has_client(&self) -> bool {
        let errands = self.standby.marks.errands();
        errands.iter().any(|of| matches!(of.job, Job::Commit(..)) || of.job.producer().is_some())
    }

    /// Returns whether it has finished an errand.
    async fn round(&mut self) -> Result<bool, Failure> {
        self.take_new().await?;
        self.pending.retain(|of| of.errand.strong_count() > 0);
        self.find_refused_topics().await;
        let ready = self.pending.iter().filter(|of| of.is_ready(&self.standby, None));
        let ready = Vec::from_iter(ready.filter_map(|of| Some((of.errand.upgrade()?, of.offsets.clone()))));
        let Some((_, newest)) = ready.last() else { return Ok(false) };
        let mut due = Due::new();
        for (errand, offsets) in &ready {
            match &errand.job {
                Job::Records { .. } => add_noted(&mut due, offsets.iter()),
                Job::Commit(group, logs) => {
                    due.entry(group.clone()).or_default().extend(logs.iter().map(|log| (log.clone(), None)));
                }
                // Its group may have been rewound since it last had these offsets.
                Job::Transaction(_) if !self.standby.link.has_journal() => self.written = Arc::default(),
                Job::Transaction(_) | Job::Note(_) => {}
                // Entries may have expired or been lost there.
                Job::Stable | Job::Everything => self.written = Arc::default(),
            }
        }
        if self.kind == Kind::AllGroups {
            add_noted(&mut due, newest.iter().filter(|(group, of)| self.written.get(*group) != Some(of)));
        }
        // A refresh leaves it to the copy of commits to tell a reset from a loss.
        let may_lower = ready.iter().any(|(errand, _)| errand.job != Job::Stable);
        self.copy(due, may_lower).await?;
        // A refresh has left some of them out.
        *(if may_lower { &mut self.written } else { &mut self.refreshed }) = newest.clone();
        // After a failover, a correction would overrule the commits that are copied from now on.
        let (link, mut outcome) = (&self.standby.link, Ok(true));
        for (errand, _) in &ready {
            if matches!(errand.job, Job::Everything)
                && link.view().topics.uncorrected(link.target.id).next().is_some()
            {
                outcome = Err(Failure(link.target.transient("it has missed a deletion or a reset"), true));
            } else {
                errand.finish();
            }
        }
        outcome
    }

    async fn take_new(&mut self) -> Result<(), Failure> {
        let mut new = self.standby.marks.errands();
        // The others are done, or have gone to a helper. A weak reference keeps its address from being used again.
        keep_open_and_new(
            &mut self.pending,
            |known| known.errand.as_ptr().addr(),
            &mut new,
            |errand| Arc::as_ptr(errand).addr(),
        );
        new.retain(|errand| Kind::of(&errand.job) == Some(self.kind));
        let mut barrier = None;
        if self.kind != Kind::Commits && !new.is_empty() {
            let jobs = Vec::from_iter(new.iter().map(|errand| &errand.job));
            let reading = Barrier::read(&self.standby, &mut self.source, &jobs);
            barrier = Some(
                on(&self.standby, sleep(self.standby.patience()), &self.standby.link.source, reading).await?,
            );
        }
        self.pending.extend(new.iter().map(|errand| {
            let (needs, offsets) = barrier
                .as_ref()
                .map(|of| (of.needs(&errand.job), of.offsets(&errand.job)))
                .unwrap_or_default();
            Pending {
                errand: Arc::downgrade(errand),
                needs,
                obstacle: Obstacle::default(),
                offsets,
                committer: errand.job.producer(),
                has_written: BTreeMap::new(),
            }
        }));
        Ok(())
    }

    /// Asks which commits concern a refused topic. If the active cluster does not say, only they wait.
    async fn find_refused_topics(&mut self) {
        let (standby, present) = (&self.standby, self.standby.present());
        let commits = || self.pending.iter().filter(|of| of.committer.is_some());
        let is_open = |topic: &&Arc<str>| commits().any(|of| !of.has_written.contains_key(*topic));
        let topics = Vec::from_iter(present.refused_topics().filter(is_open));
        if topics.is_empty() {
            return;
        }
        let writers = match on(
            standby,
            self.kind.overdue(standby),
            &standby.link.source,
            writers_of(&mut self.source.brokers, &topics),
        )
        .await
        {
            Ok(writers) => writers,
            Err(Failure(fault, _)) => return tracing::debug!(%fault, "commits of transactions wait"),
        };
        for Pending { committer, has_written, .. } in &mut self.pending {
            let Some(producer) = *committer else { continue };
            let verdict =
                |topic: &&Arc<str>| ((*topic).clone(), writers.contains(&((*topic).clone(), producer)));
            has_written.extend(topics.iter().map(verdict));
        }
    }

    async fn copy(&mut self, due: Due<'_>, may_lower: bool) -> Result<(), Failure> {
        let (standby, link, groups) =
            (&self.standby, &self.standby.link, Vec::from_iter(due.keys().cloned()));
        // Every commit reaches the active cluster first, so in this order none is undone.
        let found =
            on(standby, self.kind.overdue(standby), &link.target, self.target.read(&groups, false)).await?;
        let present =
            on(standby, self.kind.overdue(standby), &link.source, self.source.read(&groups, false)).await?;
        let mut changed = ByGroup::<Commits>::new();
        for (group, logs) in due {
            let plan = Plan::new(link, &group);
            for (log, noted) in logs {
                let [present, found] = [&present, &found].map(|all| all.get(&group)?.get(&log));
                let Some(present) = present.filter(|_| link.awaits_commits(&log)) else { continue };
                if !may_lower && self.has_own_errand((&group, &log), present) {
                    continue;
                }
                let is_current = noted.is_none_or(|noted| noted == present);
                // A reset since the barrier has reached the standby too, and the noted commit would undo it there.
                let number = |commit| position(&link.log(&log), &link.source, commit);
                let wanted =
                    noted.filter(|noted| is_current || number(noted) <= number(present)).unwrap_or(present);
                if let Some(commit) = self.change(&plan, &log, (wanted, found), may_lower && is_current)? {
                    changed.entry(group.clone()).or_default().insert(log, commit);
                }
            }
        }
        let _writing = link.begin_write().await;
        let mut outcome = Ok(());
        for (group, mut answer) in on(
            standby,
            self.kind.overdue(standby),
            &link.target,
            self.target.call(Call::Write, changed.clone()),
        )
        .await?
        {
            let members = &link.around.members;
            if let Some(placeholder) =
                members.placeholder(&link.target.cluster.name, &group).filter(|_| answer.is_err())
            {
                on(
                    standby,
                    self.kind.overdue(standby),
                    &link.target,
                    self.target.write_as(placeholder, &group, &changed[&group]),
                )
                .await?;
                answer = Ok(Commits::new());
            }
            // A placeholder that is joining gets its name in a moment.
            if matches!(answer, Err(CallError::Code { code: UNKNOWN_MEMBER_ID, .. })) && !members.is_forming()
            {
                let (plan, view, found) = (Plan::new(link, &group), link.view(), &found[&group]);
                // On a shared cluster, sessions commit in the name of those members.
                let is_signed =
                    view.shared.contains(&link.target.id) && plan.has_positions(&changed[&group], found);
                // A direct reader raises an alarm, and must not take the protection of all records.
                if is_signed || plan.has_direct_reader(found) {
                    continue;
                } else if view.serving.contains(&link.target.id) {
                    let why = format!("group {group} has members there, so only they can commit");
                    outcome = outcome.and(Err(link.target.transient(&why)));
                } else if link.now() >= self.started + MEMBERS_STAY || link.is_awaited() {
                    on(standby, self.kind.overdue(standby), &link.target, self.target.remove_members(&group))
                        .await?;
                }
            }
            outcome = outcome.and(link.target.part(Some(answer)).map(drop));
        }
        outcome.map_err(|fault| Failure(fault, true))
    }

    /// Whether a session may still wait for the copy of this commit. A second writer could overtake that, and then undo the next one.
    fn has_own_errand(&self, (group, log): (&str, &TopicPartition), present: &Commit) -> bool {
        self.standby.link.is_awaited()
            && self.refreshed.get(group).and_then(|commits| commits.get(log)) != Some(present)
            && entry(present.clone()).is_some_and(|(entry, _)| entry.stamp.is_some())
    }

    /// What the standby needs for the `wanted` commit. An outdated one may only replace a lower one.
    fn change(
        &self,
        plan: &Plan<'_>,
        key: &TopicPartition,
        (wanted, found): (&Commit, Option<&Commit>),
        may_lower: bool,
    ) -> Result<Option<Commit>, Failure> {
        let (link, log) = (&self.standby.link, self.standby.link.log(key));
        let is_copied = || {
            link.source.leader(key).is_ok() && (link.view().wants)(&key.0) && !log.open().cluster.is_foreign()
        };
        if link.whole_place(key).is_none() && is_copied() {
            return Err(Failure(
                link.target.transient(&format!("it has no copy of topic {} yet", key.0)),
                true,
            ));
        }
        if !may_lower
            && found.and_then(|found| position(&log, &link.target, found))
                >= position(&log, &link.source, wanted)
        {
            return Ok(None);
        }
        Ok(plan.copy(key, wanted, found))
    }
}

fn add_noted<'a>(due: &mut Due<'a>, offsets: impl Iterator<Item = (&'a Arc<str>, &'a Commits)>) {
    for (group, commits) in offsets.filter(|(_, commits)| !commits.is_empty()) {
        let noted = commits.iter().map(|(log, commit)| (log.clone(), Some(commit)));
        due.entry(group.clone()).or_default().extend(noted);
    }
}

/// Leaves in `known` what is also in `all`, and in `all` what is not in `known`. Both keep their order.
fn keep_open_and_new<K, A>(
    known: &mut Vec<K>,
    known_key: impl Fn(&K) -> usize,
    all: &mut Vec<A>,
    key: impl Fn(&A) -> usize,
) {
    let (mut known_keys, mut all_keys) = (BTreeSet::new(), BTreeSet::new());
    known_keys.extend(known.iter().map(&known_key));
    all_keys.extend(all.iter().map(&key));
    known.retain(|item| all_keys.contains(&known_key(item)));
    all.retain(|item| !known_keys.contains(&key(item)));
}

/// Gives the requests to one cluster their deadline.
fn on<T>(
    standby: &Standby,
    deadline: impl Future<Output = ()>,
    side: &Side,
    work: impl Future<Output = Result<T, Fault>>,
) -> impl Future<Output = Result<T, Failure>> {
    let work = Box::pin(work);
    async move {
        let why = "no result in time: a transaction with offsets has not ended, or a broker is slow";
        let outcome = tokio::select! {
            biased;
            outcome = work => outcome,
            () = deadline => Err(side.transient(why)),
        };
        outcome.map_err(|fault| Failure(fault, side.id == standby.link.target.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn new_errands_are_told_from_pending_ones_in_two_steps_each() {
        let (mut known, mut all) = (Vec::from_iter((0..5_000).rev()), Vec::from_iter((1_000..6_000).rev()));
        let steps = Cell::new(0);
        let key = |errand: &usize| {
            steps.set(steps.get() + 1);
            *errand
        };

        keep_open_and_new(&mut known, key, &mut all, key);

        assert!(known.into_iter().eq((1_000..5_000).rev()));
        assert!(all.into_iter().eq((5_000..6_000).rev()));
        assert_eq!(steps.get(), 2 * 10_000);
    }
}

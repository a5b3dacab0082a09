//! Copies committed offsets to a standby: those of running groups each second, and those of all groups now and then
//! (`docs/decisions/0049-commits.md`).
//!
//! They are read from the coordinators, so only those of committed transactions follow. The stamp of a copy has the exact position, and its offset
//! never lies behind the copied records.

mod losses;
mod plan;
mod turn;
mod write;

pub(super) use plan::{Plan, entry};

use super::link::{CommitNews, Fault, Link, Request, View};
use crate::kafka::{ByGroup, Coordinators, PIPELINED};
use losses::Readings;
use pointsman_core::{
    Now, TopicPartition,
    fleet::facts::Fact,
    log::{ClusterId, Entry, Log, Logs},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    ops::Bound,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::timeout;
use turn::{Blockers, Group, Turn};
use write::{Writers, write_each};

const INTERVAL: Duration = Duration::from_secs(1);
/// Time between two lists of all groups. That also renews entries which have expired on the standby.
const LIST_INTERVAL: Duration = Duration::from_secs(30);
/// Time between two reports to the other instances, which only show the age.
const SHARE_INTERVAL: Duration = Duration::from_secs(5);
/// Idle groups in one round, so that running ones do not wait for all of them.
const IDLE_ROUND: usize = 200;
/// A group with new positions gets each round for so long. That outlasts a list, so the turns go on although no session has seen the group.
const MOVING: Duration = Duration::from_secs(45);

struct Follower {
    link: Arc<Link>,
    source: Coordinators,
    target: Coordinators,
    writers: Writers,
    groups: BTreeMap<Box<str>, Group>,
    pass: Pass,
    readings: Readings,
}

/// The rounds that give every group of both clusters a turn. They begin anew when the standby returns.
#[derive(Default)]
struct Pass {
    /// The groups of the last list that have had no turn since.
    listed: Vec<Box<str>>,
    list_at: Now,
    /// Whether all brokers of both clusters have answered for that list.
    is_list_whole: bool,
    /// How many partitions had a copy then. Further ones need the commits of idle groups too.
    copies: usize,
    /// The topics that had a copy then, and are not settled.
    unsettled: Vec<Arc<str>>,
    /// Whether each group has had a successful turn. Until then the copy has no age.
    has_all: bool,
    /// The last group that was retried, so that all get their turn.
    retried: Box<str>,
    share_at: Now,
    /// The end of the journal at the last round.
    owed_before: i64,
}

pub(super) async fn run(link: Arc<Link>) {
    let [source, target] = [&link.source, &link.target].map(Coordinators::new);
    let (groups, pass, readings) = (BTreeMap::new(), Pass::default(), Readings::new(&link.source));
    let writers = Writers::new(&link.target);
    let follower = Follower { link: link.clone(), source, target, writers, groups, pass, readings };
    let has_returned = AtomicBool::new(false);
    tokio::join!(Box::pin(follower.run(&has_returned)), watch_returns(&link, &has_returned));
}

/// A cluster that was away may have lost or missed any commit.
async fn watch_returns(link: &Link, has_returned: &AtomicBool) {
    let (mut views, mut was_up) = (link.around.view.clone(), link.is_up());
    while views.changed().await.is_ok() {
        if !std::mem::replace(&mut was_up, link.is_up()) && was_up {
            has_returned.store(true, Ordering::Relaxed);
            link.commits_copied.send_replace(None);
        }
    }
}

impl Follower {
    async fn run(mut self, has_returned: &AtomicBool) {
        let (link, mut retries) = (self.link.clone(), 0_u64);
        loop {
            let hurries = !self.pass.has_all && !self.pass.listed.is_empty() && link.is_up();
            // A new standby creates its log of offsets at the first question.
            let is_retried =
                !self.pass.has_all && link.is_up() && self.groups.values().any(|group| group.fault.is_some());
            retries = if is_retried { retries + 1 } else { 0 };
            let pause = if (1..=4).contains(&retries) { INTERVAL / 4 } else { INTERVAL };
            let is_awaited = !hurries && timeout(pause, link.commits_due.notified()).await.is_ok();
            let (begun, view) = (link.now(), link.view());
            if has_returned.swap(false, Ordering::Relaxed) {
                self.pass = Pass::default();
                self.groups.values_mut().for_each(|group| group.members = Blockers::None);
            }
            let term = view.published.taken_over().filter(|_| view.share.has_commits());
            let Some(term) = term.filter(|_| view.up.contains(&link.source.id)) else {
                self.pass = Pass::default();
                self.groups.retain(|_, _| term.is_some());
                self.groups.values_mut().for_each(Group::note_outage);
                continue;
            };
            let mut news =
                CommitNews { standby: link.target.id, term, settled: Vec::new(), corrected: Vec::new() };
            let (owed, before) =
                if link.has_manifests { link.journal.owed_groups() } else { Default::default() };
            // The marker of the offsets can follow those of the records, so the first round does not count.
            let before = std::mem::replace(&mut self.pass.owed_before, before);
            let mut due = self.due(&view, is_awaited).await;
            due.extend(owed.iter().map(|group| Box::from(&**group)));
            // So their writes leave at once, under one check of the permit.
            for groups in Vec::from_iter(due).chunks(PIPELINED) {
                let done = self.plain_turns(groups).await;
                for group in groups {
                    let is_up = link.view().up.contains(&link.source.id);
                    if (done.contains(&**group) || (is_up && self.turn(group, &mut news).await))
                        && let Some(group) = owed.get(&**group)
                    {
                        link.journal.note_paid(group.clone(), before);
                    }
                }
            }
            if link.is_up() && self.pass.is_list_whole && !has_returned.load(Ordering::Relaxed) {
                news.settled = self.settled();
                self.report(begun);
            }
            if !news.settled.is_empty() || !news.corrected.is_empty() {
                (link.around.ask)(Request::Commits(news));
            }
            let whole =
                self.groups.iter_mut().filter_map(|(name, group)| take(&mut group.is_whole).then_some(name));
            let whole = Vec::from_iter(whole.cloned());
            if Box::pin(self.readings.renew(whole)).await {
                // An idle group must get its lost commits back before it starts.
                self.pass.list_at = Now::ZERO;
            }
        }
    }

    /// The groups of the next round. `is_awaited`: a planned switch waits for it.
    async fn due(&mut self, view: &View, is_awaited: bool) -> BTreeSet<Box<str>> {
        let (link, copies) = (self.link.clone(), self.copied_partitions());
        let mut due = BTreeSet::from_iter(link.around.groups.alive());
        let is_moving = |group: &Group| group.moved_at.is_some_and(|at| link.now() < at + MOVING);
        due.extend(self.groups.iter().filter(|(_, group)| is_moving(group)).map(|(name, _)| name.clone()));
        self.pass.copies = self.pass.copies.min(copies);
        if self.pass.listed.is_empty() && (link.now() >= self.pass.list_at || copies > self.pass.copies) {
            self.list(copies).await;
        } else if is_awaited && self.source.refresh().await.is_ok() {
            // After the switch, nothing would show that these were deleted.
            let gone =
                self.groups.iter().filter(|(name, group)| !group.is_empty() && !self.source.knows(name));
            due.extend(gone.map(|(name, _)| name.clone()));
        }
        let Pass { listed, retried, .. } = &mut self.pass;
        listed.retain(|group| !due.contains(group));
        due.extend(listed.drain(listed.len().saturating_sub(IDLE_ROUND)..));
        if link.is_up() {
            due.extend(
                view.topics.uncorrected(link.target.id).take(IDLE_ROUND).map(|group| Box::from(&**group)),
            );
            let rest = self.groups.range::<str, _>((Bound::Excluded(&**retried), Bound::Unbounded));
            let unfinished = rest.chain(&self.groups).filter(|(_, group)| {
                group.fault.is_some() || group.unsettled.as_ref().is_none_or(|topics| !topics.is_empty())
            });
            let unfinished = Vec::from_iter(unfinished.take(IDLE_ROUND).map(|(name, _)| name.clone()));
            *retried = unfinished.last().cloned().unwrap_or_default();
            due.extend(unfinished);
            due.extend(self.left_out(&view.logs));
        }
        due
    }

    /// The groups with a commit that was left out, and whose partition has a copy now. Such a commit can have any age, so the copy has
    /// none if they take more than this round.
    fn left_out(&mut self, logs: &Logs) -> Vec<Box<str>> {
        let has_copy = |log| is_copied(logs, log, self.link.target.id);
        let mut all = self.groups.iter().filter(|(_, group)| group.uncopied.iter().any(has_copy));
        let first = Vec::from_iter(all.by_ref().take(IDLE_ROUND).map(|(name, _)| name.clone()));
        if all.next().is_some() {
            self.pass.has_all = false;
            self.link.commits_copied.send_replace(None);
        }
        first
    }

    async fn list(&mut self, copies: usize) {
        let (link, published) = (self.link.clone(), self.link.view().published.clone());
        let copied = published.logs.iter().filter(|(topic, logs)| {
            !published.logs.has_left(topic) && logs.iter().all(|log| has_copy(log, link.target.id))
        });
        self.pass.unsettled = copied.map(|(topic, _)| topic.clone()).collect();
        let (on_source, is_up) = (self.source.refresh().await.is_ok(), link.is_up());
        let on_target = is_up && self.target.refresh().await.is_ok();
        let mut all =
            BTreeSet::from_iter(self.source.known().chain(self.target.known()).map(Box::<str>::from));
        all.extend(published.topics.uncorrected(link.source.id).map(|group| Box::from(&**group)));
        self.groups.retain(|name, group| all.contains(name) || !group.is_empty());
        all.extend(self.groups.keys().cloned());
        if on_source && on_target {
            self.readings.note_list(&all);
        }
        let pause = if on_source && on_target == is_up { LIST_INTERVAL } else { INTERVAL };
        let pass = &mut self.pass;
        (pass.listed, pass.copies) = (Vec::from_iter(all), copies);
        (pass.is_list_whole, pass.list_at) = (on_source && on_target, link.now() + pause);
    }

    /// The turns that only copy commits, with shared requests. Returns their groups. After any fault the others get a turn of their own.
    async fn plain_turns(&mut self, names: &[Box<str>]) -> BTreeSet<Arc<str>> {
        let Self { link, source, target, writers, groups, .. } = self;
        let is_sound = |name: &str| groups.get(name).is_none_or(|known| known.fault.is_none());
        let sound = names.iter().filter(|name| link.is_up() && is_sound(name));
        let plans = Vec::from_iter(sound.map(|name| Plan::new(link, name)));
        // In the order of `Turn::run`.
        let found = target.committed_each(plans.iter().map(|plan| plan.group.into())).await;
        let present = source.committed_each(found.keys().cloned()).await;
        let (mut writes, mut done, corrected) = (ByGroup::new(), BTreeSet::new(), &mut Vec::new());
        for plan in &plans {
            let Some((name, present)) = present.get_key_value(plan.group) else { continue };
            let known = groups.entry(plan.group.into()).or_default();
            let mut turn = Turn { plan, known, source, target, corrected, postponed: BTreeMap::new() };
            match turn.plain_writes(present, &found[name]) {
                Some(commits) if commits.is_empty() => drop(done.insert(name.clone())),
                Some(commits) => drop(writes.insert(name.clone(), commits)),
                None => {}
            }
        }
        done.extend(write_each(target, writers, || link.begin_write(), writes).await);
        for plan in plans.iter().filter(|plan| done.contains(plan.group)) {
            let known = groups.entry(plan.group.into()).or_default();
            Turn { plan, known, source, target, corrected, postponed: BTreeMap::new() }
                .end_plain(&present[plan.group]);
        }
        done
    }

    /// Returns whether it has succeeded.
    async fn turn(&mut self, group: &str, news: &mut CommitNews) -> bool {
        let Self { link, source, target, groups, readings, .. } = self;
        let (plan, known) = (&Plan::new(link, group), groups.entry(group.into()).or_default());
        let fault = Box::pin(
            Turn { plan, known, source, target, corrected: &mut news.corrected, postponed: BTreeMap::new() }
                .run(&readings.of(group)),
        )
        .await
        .err();
        let cluster = &*link.target.cluster.name;
        match &fault {
            Some(why) if why.is_lasting() && !why.repeats(known.fault.as_ref()) => {
                tracing::warn!(cluster, %group, "the commits cannot be copied: {why}");
            }
            Some(why) if why.is_transient() => {
                tracing::debug!(cluster, %group, "the commits are copied later: {why}");
                source.forget(group);
                target.forget(group);
            }
            _ => {}
        }
        known.fault = fault;
        known.fault.is_none()
    }

    /// The topics for which the active cluster now has all that the standby knew.
    fn settled(&mut self) -> Vec<Arc<str>> {
        let published = self.link.view().published.clone();
        self.pass.unsettled.retain(|topic| !published.is_settled(topic, self.link.target.id));
        if !self.pass.listed.is_empty() || self.groups.values().any(|group| group.unsettled.is_none()) {
            return Vec::new();
        }
        let needed =
            BTreeSet::from_iter(self.groups.values().flat_map(|group| group.unsettled.iter().flatten()));
        self.pass.unsettled.iter().filter(|topic| !needed.contains(topic)).cloned().collect()
    }

    /// Gives the copy a new age if the last turn of every group has succeeded, and none waits for its first one.
    fn report(&mut self, begun: Now) {
        let link = &self.link;
        if self.groups.values().any(|group| group.fault.is_some())
            || link.view().topics.uncorrected(link.target.id).next().is_some()
        {
            return;
        }
        self.pass.has_all |= self.pass.listed.is_empty() && self.copied_partitions() <= self.pass.copies;
        if !self.pass.has_all {
            return link.commits_due.notify_one();
        }
        link.commits_copied.send_replace(Some(begun));
        if let Some(journal) = link.around.facts.as_ref().filter(|_| begun >= self.pass.share_at) {
            journal.note(Fact::CommitsCopied(link.target.id.0, link.now().saturating_sub(begun).as_secs()));
            self.pass.share_at = begun + SHARE_INTERVAL;
        }
    }

    fn copied_partitions(&self) -> usize {
        let logs = self.link.view().logs.clone();
        logs.iter().flat_map(|(_, logs)| logs.iter()).filter(|log| has_copy(log, self.link.target.id)).count()
    }
}

fn has_copy(log: &Log, standby: ClusterId) -> bool {
    log.places(standby).is_some_and(|places| !places.spans().is_empty())
}

fn is_copied(logs: &Logs, (topic, index): &TopicPartition, standby: ClusterId) -> bool {
    logs.get(topic, *index).is_some_and(|log| has_copy(log, standby))
}

/// The entries of all groups on all clusters of the chain, by partition and group.
pub(super) type Entries = BTreeMap<TopicPartition, BTreeMap<String, Vec<(ClusterId, Entry)>>>;

/// Reads them for the logs that are scattered.
pub(super) async fn of_scattered_logs(link: &Link) -> Result<Entries, Fault> {
    let mut found = Entries::new();
    for side in &*link.view().sides {
        let mut coordinators = Coordinators::new(side);
        coordinators.refresh().await?;
        let groups = Vec::from_iter(coordinators.known().map(Box::<str>::from));
        for group in groups {
            let commits = coordinators.committed(&group).await?;
            for (log, commit) in commits.into_iter().filter(|(log, _)| link.log(log).is_scattered()) {
                let entries = found.entry(log).or_default().entry(group.to_string()).or_default();
                entries.extend(entry(commit).map(|(entry, _)| (side.id, entry)));
            }
        }
    }
    Ok(found)
}

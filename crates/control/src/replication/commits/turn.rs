//! The turn of one group: reads its commits on both clusters, and carries out their steps.

mod restore;

use super::{
    is_copied,
    losses::Reading,
    plan::{Plan, read, stamped},
    write::{DELETED, write},
};
use crate::{
    kafka::{
        CallError, Coordinators,
        admin::groups::{Commits, Protocol},
    },
    replication::{journal::gate, link::Fault},
};
use pointsman_core::{
    Now, TopicPartition,
    access::reserved::COPY_GROUP,
    log::{ClusterId, CommitStep, Missed, Rule},
    support::error::UNKNOWN_MEMBER_ID,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    sync::Arc,
    time::Duration,
};

/// For so long members on the standby may block the commits of their group. A placeholder has its name or has expired by then.
const BLOCKED: Duration = Duration::from_secs(10);
/// The same for members that may have joined through Pointsman. After a planned switch they may commit there until their sessions end.
const BLOCKED_BY_CLIENTS: Duration = Duration::from_secs(60);
/// Partitions of a group that shares its write. The answers for all such groups have to fit into the buffers of a connection.
const PLAIN_PARTITIONS: usize = 200;
const DIRECT_READER: &str = "the group seems to read this standby directly; give those consumers another group id, and delete the group there";

/// What is remembered of a group between its turns.
#[derive(Default)]
pub(super) struct Group {
    /// Its numbers on the active cluster at the last turn, in order.
    positions: Vec<(TopicPartition, i64)>,
    /// The partitions that were deleted, reset or committed directly there, until the standby has followed.
    outdated: BTreeSet<TopicPartition>,
    /// The topics that it keeps from being settled; `None`: its commits on the standby were not read.
    pub(super) unsettled: Option<BTreeSet<Arc<str>>>,
    /// The partitions whose commits its last turn has left out, because they had no copy.
    pub(super) uncopied: Vec<TopicPartition>,
    /// Its offsets without a stamp on the standby, as first seen. One that has changed since belongs to a consumer that reads there.
    unstamped: BTreeMap<TopicPartition, i64>,
    pub(super) members: Blockers,
    /// When a turn has last found new positions. No session of this instance may have seen its commits.
    pub(super) moved_at: Option<Now>,
    /// A turn of this round has found that the active cluster has lost none of its commits.
    pub(super) is_whole: bool,
    losses: restore::Losses,
    /// Why its last turn has failed.
    pub(super) fault: Option<Fault>,
}

/// The members that a group has on the standby.
#[derive(Clone, Copy, Default)]
pub(super) enum Blockers {
    #[default]
    None,
    Since(Now),
    /// Further ones are alive, so they stay.
    Removed,
}

pub(super) struct Turn<'a> {
    pub(super) plan: &'a Plan<'a>,
    pub(super) known: &'a mut Group,
    pub(super) source: &'a mut Coordinators,
    pub(super) target: &'a mut Coordinators,
    /// Gets the corrections that were carried out.
    pub(super) corrected: &'a mut Vec<(Arc<str>, ClusterId, Missed)>,
    /// The vanished commits of partitions without a leader, with their numbers.
    pub(super) postponed: BTreeMap<TopicPartition, i64>,
}

#[derive(Default)]
struct Writes {
    standby: Commits,
    active: Commits,
    /// For the standby, if the active cluster refuses its part.
    originals: Commits,
    has_conflict: bool,
}

impl Blockers {
    /// No member has kept the standby from taking a write.
    fn note_write(&mut self) {
        if let Self::Since(_) = self {
            *self = Self::None;
        }
    }
}

impl Group {
    /// Whether a further turn would find nothing to do for a group that no cluster lists.
    pub(super) fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    /// The active cluster is down. Only these facts can tell what it has lost when it is back.
    pub(super) fn note_outage(&mut self) {
        *self =
            Self { positions: take(&mut self.positions), losses: take(&mut self.losses), ..Self::default() };
    }

    fn reads_standby(&mut self, found: &Commits) -> bool {
        let is_unstamped = |commit| read(commit).is_some_and(|entry| entry.stamp.is_none());
        let all = found.iter().filter(|(_, commit)| is_unstamped(*commit));
        self.unstamped = all
            .map(|(log, commit)| (log.clone(), *self.unstamped.get(log).unwrap_or(&commit.offset)))
            .collect();
        self.unstamped.iter().any(|(log, first)| found[log].offset != *first)
    }

    fn position(&self, log: &TopicPartition) -> Option<i64> {
        self.positions.binary_search_by(|(known, _)| known.cmp(log)).ok().map(|at| self.positions[at].1)
    }
}

impl Turn<'_> {
    /// While the standby is down, this only notes what it misses.
    pub(super) async fn run(mut self, reading: &Reading) -> Result<(), Fault> {
        let Plan { link, group, .. } = *self.plan;
        self.known.unsettled = None;
        // A reset reaches the active cluster first, so in this order it is not undone.
        let mut found = match link.is_up() {
            true => self.target.committed(group).await,
            false => Err(link.target.transient("it is down")),
        };
        let present = self.source.committed(group).await?;
        Box::pin(self.restore(reading, &present, found.as_mut().ok())).await?;
        let missed = self.observe(&present).await;
        self.correct_source(&present).await;
        let outcome = match found {
            Ok(found) => self.follow(&present, &found).await,
            Err(fault) => Err(fault),
        };
        for (log, number) in missed.into_iter().filter(|(log, _)| self.known.outdated.contains(log)) {
            self.plan.published.note_missed(link.target.id, group, Some(log), number);
        }
        self.note_positions(&present);
        if self.postponed.is_empty() {
            return outcome;
        }
        (link.source.look_up)(&[]);
        self.known.positions.extend(self.postponed);
        self.known.positions.sort();
        outcome.and(Err(link.source.transient("a partition with a deleted commit has no leader")))
    }

    /// The commits for the standby, if writing them is all that this turn has to do. Otherwise it has to [run](Self::run).
    pub(super) fn plain_writes(&mut self, present: &Commits, found: &Commits) -> Option<Commits> {
        let Plan { link, group, .. } = *self.plan;
        if !self.plan.corrections.is_empty()
            || !self.known.positions.iter().all(|(log, _)| present.contains_key(log))
            || self.shortfalls(present, Some(found)).next().is_some()
            || !self.resets(present).is_empty()
            || gate::has_offsets(link, group)
            || link.around.members.placeholder(&link.target.cluster.name, group).is_some()
        {
            return None;
        }
        let Writes { standby, active, has_conflict, .. } = self.steps(present, found);
        let is_plain = standby.len() <= PLAIN_PARTITIONS && standby.values().all(|commit| commit.offset >= 0);
        (is_plain && active.is_empty() && !has_conflict && Rule::Offsets.holds()).then_some(standby)
    }

    /// The standby has taken the [plain writes](Self::plain_writes).
    pub(super) fn end_plain(mut self, present: &Commits) {
        self.known.members.note_write();
        self.known.outdated.clear();
        self.known.is_whole = true;
        self.note_positions(present);
    }

    fn note_positions(&mut self, present: &Commits) {
        let link = self.plan.link;
        let position = |log: &TopicPartition| {
            Some((log.clone(), self.plan.position(log, link.source.id, present.get(log))?))
        };
        let positions = Vec::from_iter(present.keys().filter_map(position));
        if !self.known.is_empty() && positions != self.known.positions {
            self.known.moved_at = Some(link.now());
        }
        self.known.positions = positions;
    }

    /// The deletions and resets on the active cluster since the last turn. No session has seen direct ones, or an expiry.
    async fn observe(&mut self, present: &Commits) -> Vec<(TopicPartition, Option<i64>)> {
        let Plan { link, group, .. } = *self.plan;
        let gone = self.known.positions.iter().filter(|(log, _)| !present.contains_key(log));
        let (gone, mut missed) = (gone.cloned().collect(), Vec::new());
        for log in self.deleted(gone).await {
            link.around.groups.forget_partition(group, &log.0, log.1);
            self.known.outdated.insert(log.clone());
            missed.push((log, None));
        }
        missed.extend(self.resets(present).into_iter().map(|(log, number)| (log, Some(number))));
        missed
    }

    /// The commits that have gone back since the last turn, with their numbers. They and direct commits outdate those of the standby.
    fn resets(&mut self, present: &Commits) -> Vec<(TopicPartition, i64)> {
        let (link, mut resets) = (self.plan.link, Vec::new());
        for (log, before) in &self.known.positions {
            let commit = present.get(log);
            let Some((entry, number)) =
                commit.and_then(read).zip(self.plan.position(log, link.source.id, commit))
            else {
                continue;
            };
            if number < *before && entry.stamp.is_none_or(|stamp| stamp.home) {
                resets.push((log.clone(), number));
            } else if number > *before && entry.stamp.is_none() {
                self.known.outdated.insert(log.clone());
            }
        }
        self.known.outdated.extend(resets.iter().map(|(log, _)| log.clone()));
        resets
    }

    /// The partitions whose commit at this number was deleted. Commits also vanish with their topic or its disks, and a cluster that has lost its
    /// data must empty no copy.
    async fn deleted(&mut self, mut gone: BTreeMap<TopicPartition, i64>) -> Vec<TopicPartition> {
        let link = self.plan.link;
        gone.retain(|log, _| self.plan.has_partition(log));
        let offsets = self.source.brokers.offsets(&Vec::from_iter(gone.keys().cloned())).await;
        self.postponed.extend(gone.extract_if(.., |log, _| !offsets.contains_key(log)));
        gone.retain(|log, number| link.log(log).open().offset(*number) <= offsets[log].end);
        gone.into_keys().collect()
    }

    /// Repeats on the active cluster what it has missed as a standby. A running group could commit at the same moment, so it is left alone.
    async fn correct_source(&mut self, present: &Commits) {
        let Plan { link, group, .. } = *self.plan;
        if !self.plan.corrections.contains_key(&link.source.id) {
            return;
        }
        let writes = Commits::from_iter(present.iter().filter_map(|(log, commit)| {
            let entry = read(commit)?;
            let right = self.plan.corrected(log, link.source.id, entry);
            (right != Some(entry))
                .then(|| (log.clone(), right.map_or(DELETED, |right| stamped(right, Some(commit)))))
        }));
        if writes.is_empty() || (!link.around.groups.is_running(group) && self.write_source(writes).await) {
            self.end_correction(link.source.id);
        }
    }

    /// Returns whether the active cluster has taken them. It refuses while the group has members.
    async fn write_source(&mut self, writes: Commits) -> bool {
        matches!(write(self.source, self.plan.link, self.plan.group, writes).await, Ok(Ok(())))
    }

    fn end_correction(&mut self, on: ClusterId) {
        self.corrected
            .extend(self.plan.corrections.get(&on).map(|done| (self.plan.group.into(), on, done.clone())));
    }

    async fn follow(&mut self, present: &Commits, found: &Commits) -> Result<(), Fault> {
        let link = self.plan.link;
        let Writes { mut standby, active, originals, has_conflict } = self.steps(present, found);
        if !Rule::Offsets.holds() {
            return Ok(());
        }
        let position = |log: &TopicPartition| {
            self.plan.position(log, link.source.id, present.get(log)).filter(|_| standby.contains_key(log))
        };
        if !gate::await_offsets(link, self.plan.group, position).await {
            return Err(link.target.transient("the journal lacks a part of the last transaction"));
        }
        // A correction would overrule the new entries too.
        let is_overruled = self.plan.corrections.contains_key(&link.source.id);
        if !active.is_empty() && (is_overruled || !self.write_source(active).await) {
            standby.extend(originals);
        }
        let is_unproved = |log: &TopicPartition| !self.plan.is_overruled(log, found.get(log).and_then(read));
        let gone = standby.extract_if(.., |log, commit| commit.offset < 0 && is_unproved(log));
        let gone = gone
            .filter_map(|(log, _)| {
                Some((log.clone(), self.plan.position(&log, link.target.id, found.get(&log))?))
            })
            .collect();
        standby.extend(self.deleted(gone).await.into_iter().map(|log| (log, DELETED)));
        for (log, _) in standby.iter().filter(|(_, commit)| commit.offset < 0) {
            // The stored state may still know the group, which would then begin at the start of the log.
            link.around.groups.forget_partition(self.plan.group, &log.0, log.1);
        }
        self.write_target(&standby, found).await?;
        self.known.outdated.clear();
        self.end_correction(link.target.id);
        if has_conflict { Err(Fault::lasting(DIRECT_READER)) } else { Ok(()) }
    }

    fn steps(&mut self, present: &Commits, found: &Commits) -> Writes {
        let Plan { link, group, .. } = *self.plan;
        let (mut writes, mut unsettled) = (Writes::default(), BTreeSet::new());
        let is_running = link.around.groups.is_running(group);
        let reads_standby =
            self.known.reads_standby(found) && Rule::DirectReader.holds() && group != COPY_GROUP;
        let only_found =
            found.keys().filter(|log| !present.contains_key(*log) && !self.postponed.contains_key(*log));
        for log in present.keys().chain(only_found) {
            let (present, found, is_outdated) =
                (present.get(log), found.get(log), self.known.outdated.contains(log));
            let (step, entry) = (self.plan.step(log, [present, found], is_outdated), found.and_then(read));
            let is_original = entry.is_some_and(|entry| entry.is_original());
            let is_settled = self.plan.published.is_settled(&log.0, link.target.id);
            // Such a consumer would never let the standby settle.
            if reads_standby && !is_settled && self.known.unstamped.contains_key(log) {
                writes.has_conflict |= matches!(step, CommitStep::Copy(_));
                if let CommitStep::HandOver { copy, .. } = step {
                    writes.active.insert(log.clone(), stamped(copy, found));
                }
                continue;
            }
            let is_needed = match step {
                CommitStep::Keep => false,
                CommitStep::HandOver { .. } => !is_original,
                _ => entry.is_some_and(|entry| entry.stamp.is_none()),
            };
            unsettled.extend((is_needed && !is_settled).then(|| log.0.clone()));
            // Errands copy these, each after the records of its transaction.
            let has_errands = || link.is_awaited() && link.awaits_commits(log);
            let is_urgent = || {
                let is_ahead = self.plan.position(log, link.target.id, found)
                    > self.plan.position(log, link.source.id, present);
                self.plan.is_overruled(log, entry) || (is_outdated && (is_ahead || is_original))
            };
            match step {
                CommitStep::Keep => {}
                CommitStep::Conflict => writes.has_conflict = true,
                CommitStep::Copy(_) if has_errands() && !is_urgent() => {}
                CommitStep::Copy(copy) => drop(writes.standby.insert(log.clone(), stamped(copy, present))),
                CommitStep::Delete => drop(writes.standby.insert(log.clone(), DELETED)),
                // An original counts where it is, so nothing has to race with the group's next commit.
                CommitStep::Release(_) | CommitStep::HandOver { .. } if is_original && is_running => {}
                CommitStep::Release(copy) => drop(writes.standby.insert(log.clone(), stamped(copy, found))),
                CommitStep::HandOver { copy, original } => {
                    writes.active.insert(log.clone(), stamped(copy, found));
                    writes
                        .originals
                        .extend((is_needed && !is_settled).then(|| (log.clone(), stamped(original, found))));
                }
            }
        }
        self.known.unsettled = Some(unsettled);
        let uncopied =
            present.keys().filter(|log| !is_copied(&self.plan.published.logs, log, link.target.id));
        self.known.uncopied = uncopied.cloned().collect();
        writes
    }

    async fn write_target(&mut self, writes: &Commits, found: &Commits) -> Result<(), Fault> {
        let Plan { link, group, .. } = *self.plan;
        let answer =
            if writes.is_empty() { Ok(()) } else { write(self.target, link, group, writes.clone()).await? };
        if !matches!(answer, Err(CallError::Code { code: UNKNOWN_MEMBER_ID, .. })) {
            self.known.members.note_write();
            return link.target.part(Some(answer));
        }
        let is_own = link.view().exclusive.contains(&link.target.id) || self.has_own_members().await?;
        if !is_own && link.view().serving.contains(&link.target.id) {
            let why = "the group has members there, and only their next commit can bring its position";
            return if self.follows_alone(writes, found) { Ok(()) } else { Err(link.target.transient(why)) };
        }
        let mut replaced = writes.keys().filter_map(|log| read(found.get(log)?));
        let may_be_direct = replaced.any(|entry| entry.stamp.is_none()) || self.plan.has_direct_reader(found);
        let unblocked = self.unblock(may_be_direct, is_own).await;
        if self.plan.has_positions(writes, found) {
            Ok(())
        } else {
            unblocked.and(link.target.part(Some(answer)))
        }
    }

    /// Whether the members on a shared standby cannot have joined through another chain.
    async fn has_own_members(&mut self) -> Result<bool, Fault> {
        let Plan { link, group, .. } = *self.plan;
        let ((side, mut admin), view) = (self.target.of(group).await?, link.view());
        let Some(found) = side.members(&mut admin, group).await? else { return Ok(false) };
        let is_in_mesh = view.sharers(side.id).all(|sharer| sharer.logs.is_some());
        let is_replicated = |topic: &String| view.has_settings_copied(topic) && view.logs.of(topic).is_some();
        let has_own_topics = found.topics().next().is_some() && found.topics().all(is_replicated);
        Ok(match view.hosts.as_ref().filter(|_| found.protocol == Protocol::Classic) {
            Some(hosts) => hosts(group) && (is_in_mesh || has_own_topics),
            None => has_own_topics,
        })
    }

    /// Whether the standby has at least the positions of the last turn. Sessions write there in the name of the group's members.
    fn follows_alone(&self, writes: &Commits, found: &Commits) -> bool {
        writes.iter().all(|(log, commit)| {
            let [has, wanted] = [found.get(log), Some(commit)]
                .map(|commit| self.plan.position(log, self.plan.link.target.id, commit));
            has == wanted
                || (has < wanted && self.known.position(log).is_some_and(|before| Some(before) <= has))
        })
    }

    /// Removes members that the standby does not expire. After a failover they would keep their partitions.
    ///
    /// `may_be_direct`: a commit there has no stamp. A consumer that bypasses Pointsman would rejoin at the copied position, and skip records.
    /// `is_own`: no other chain has sent them there.
    async fn unblock(&mut self, may_be_direct: bool, is_own: bool) -> Result<(), Fault> {
        let Plan { link, group, .. } = *self.plan;
        let (members, standby) = (&link.around.members, &link.target.cluster.name);
        let since = match self.known.members {
            Blockers::Removed => return Ok(()),
            _ if members.is_forming() || members.placeholder(standby, group).is_some() => {
                self.known.members = Blockers::None;
                return Ok(());
            }
            Blockers::Since(since) => since,
            Blockers::None => link.now(),
        };
        self.known.members = Blockers::Since(since);
        let (side, mut admin) = self.target.of(group).await?;
        let Some(found) = side.members(&mut admin, group).await? else { return Ok(()) };
        let mut has_moved = async || {
            let (active, mut coordinator) = self.source.of(group).await?;
            let present = active.members(&mut coordinator, group).await?;
            Ok::<_, Fault>(present.is_some_and(|present| present.has_all_of(&found)))
        };
        let may_commit = |id| members.has_stayed(standby, &link.source.cluster.name, group, id);
        let has_clients = !is_own || found.members.iter().any(|member| may_commit(&member.id));
        let is_early = link.now() < since + if has_clients { BLOCKED_BY_CLIENTS } else { BLOCKED };
        // Those of a former process need no time to show that they are gone, if they have joined on the active cluster.
        if is_early && (has_clients || may_be_direct || !has_moved().await?) {
            return Ok(());
        } else if may_be_direct && Rule::DirectReader.holds() {
            return Err(Fault::lasting(DIRECT_READER));
        }
        let _writing = link.begin_write().await;
        side.ask(admin.remove_from_standby(standby, &found)).await?;
        self.known.members = Blockers::Removed;
        Ok(())
    }
}

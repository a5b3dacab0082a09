//! Copies committed offsets to a standby: those of running groups each second, and those of all groups now and then.
//!
//! They are read from the coordinators, so only those of committed transactions follow. The stamp of a copy has the exact position, and its offset
//! never lies behind the copied records.

use super::{
    brokers::Brokers,
    link::{Fault, Link, Side},
};
use crate::kafka::{
    Admin, CallError,
    admin::groups::{Commit, Commits},
};
use pointsman_core::{
    Now,
    fleet::facts::Fact,
    log::{ClusterId, Entry, Rule, Stamp},
    support::error::UNKNOWN_MEMBER_ID,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::timeout;

const INTERVAL: Duration = Duration::from_secs(1);
/// Time between two lists of all groups. That also renews entries which have expired on the standby.
const LIST_INTERVAL: Duration = Duration::from_secs(30);
/// Time between two reports to the other instances, which only show the age.
const SHARE_INTERVAL: Duration = Duration::from_secs(5);
/// Idle groups in one round, so that running ones do not wait for all of them.
const IDLE_ROUND: usize = 200;
/// For so long members on the standby may block the commits of their group. A placeholder has its name or has expired by then.
const BLOCKED: Duration = Duration::from_secs(10);
/// The same for members that have joined through Pointsman. After a planned switch they may commit there until their sessions end.
const BLOCKED_BY_CLIENTS: Duration = Duration::from_secs(60);

/// The coordinators of one cluster.
struct Coordinators {
    brokers: Brokers,
    nodes: BTreeMap<Box<str>, i32>,
}

struct Follower {
    link: Arc<Link>,
    source: Coordinators,
    target: Coordinators,
    /// The groups of the last list that were not copied since.
    listed: Vec<Box<str>>,
    list_at: Now,
    /// Whether all brokers have answered for that list.
    is_list_whole: bool,
    /// The groups whose last turn has not succeeded. The copy ages while there is one.
    uncopied: BTreeSet<Box<str>>,
    /// How many partitions had a copy at the last list. Further ones need the commits of idle groups too.
    copies: usize,
    /// Whether each group has had its turn once. Until then the copy has no age, and rounds follow without a pause.
    has_all: bool,
    /// Since when members on the standby have blocked the commits of a group.
    blocked: BTreeMap<Box<str>, Now>,
    /// The groups whose members were removed there, or spared. Further ones are alive, so they stay.
    decided: BTreeSet<Box<str>>,
}

pub(super) async fn run(link: Arc<Link>) {
    let [source, target] = [&link.source, &link.target].map(Coordinators::new);
    let mut follower = Follower {
        link: link.clone(),
        source,
        target,
        listed: Vec::new(),
        list_at: Now::ZERO,
        is_list_whole: false,
        uncopied: BTreeSet::new(),
        copies: 0,
        has_all: false,
        blocked: BTreeMap::new(),
        decided: BTreeSet::new(),
    };
    let mut share_at = Now::ZERO;
    loop {
        let _ = timeout(INTERVAL, link.commits_due.notified()).await;
        let begun = link.now();
        if link.view().share.has_commits() && link.is_up() && follower.round().await {
            link.commits_copied.send_replace(Some(begun));
            if let Some(journal) = link.around.journal.as_ref().filter(|_| begun >= share_at) {
                journal
                    .note(Fact::CommitsCopied(link.target.id.0, link.now().saturating_sub(begun).as_secs()));
                share_at = begun + SHARE_INTERVAL;
            }
        }
    }
}

impl Follower {
    /// Returns whether the last turn of every group has succeeded, and none waits for its first one.
    async fn round(&mut self) -> bool {
        self.list().await;
        let mut groups = BTreeSet::from_iter(self.link.around.groups.alive());
        groups.extend(self.listed.drain(self.listed.len().saturating_sub(IDLE_ROUND)..));
        groups.extend(self.uncopied.iter().take(IDLE_ROUND).cloned());
        self.uncopied.extend(groups.iter().cloned());
        for group in groups {
            let Err(fault) = self.copy(&group).await else {
                self.uncopied.remove(&group);
                continue;
            };
            let cluster = &*self.link.target.cluster.name;
            match fault {
                Fault::Transient(why) => {
                    tracing::debug!(cluster, %group, "the commits are copied later: {why}");
                }
                Fault::Lasting(why) => tracing::warn!(cluster, %group, "the commits cannot be copied: {why}"),
            }
            self.source.nodes.remove(&group);
            self.target.nodes.remove(&group);
            self.list_at = self.list_at.min(self.link.now() + 5 * INTERVAL);
            if !self.link.is_up() {
                break;
            }
        }
        let is_whole = self.is_list_whole && self.uncopied.is_empty();
        self.has_all |= is_whole && self.listed.is_empty() && self.copied_partitions() <= self.copies;
        if is_whole && !self.has_all {
            self.link.commits_due.notify_one();
        }
        is_whole && self.has_all
    }

    fn copied_partitions(&self) -> usize {
        self.link
            .partitions()
            .values()
            .filter(|of| of.cursor.is_some() || of.owner == super::link::Owner::Peer)
            .count()
    }

    /// Lists all groups if it is time.
    async fn list(&mut self) {
        let copies = self.copied_partitions();
        if !self.listed.is_empty() || (self.link.now() < self.list_at && copies <= self.copies) {
            return;
        }
        let (mut nodes, mut is_whole) = (BTreeMap::new(), true);
        for node in self.link.source.nodes() {
            match self.source.groups(node).await {
                Ok(groups) => nodes.extend(
                    groups
                        .into_iter()
                        .filter(|(_, kind)| kind != "share")
                        .map(|(group, _)| (group.into(), node)),
                ),
                Err(_) => is_whole = false,
            }
        }
        self.listed = nodes.keys().cloned().collect();
        self.target.nodes.retain(|group, _| nodes.contains_key(group));
        if is_whole {
            self.blocked.retain(|group, _| nodes.contains_key(group));
            self.uncopied.retain(|group| nodes.contains_key(group));
            self.decided.retain(|group| nodes.contains_key(group));
        }
        (self.source.nodes, self.copies) = (nodes, copies);
        self.list_at = self.link.now() + if is_whole { LIST_INTERVAL } else { INTERVAL };
        self.is_list_whole = is_whole;
    }

    async fn copy(&mut self, group: &str) -> Result<(), Fault> {
        let blocked = self.blocked.remove(group);
        // A reset reaches the active cluster first, so in this order it is not undone.
        let (found, all) = (self.target.committed(group).await?, self.source.committed(group).await?);
        let (link, mut changed) = (&self.link, Commits::new());
        // Errands copy the others, each after the records of its transaction.
        for (log, commit) in all.into_iter().filter(|(log, _)| !(link.covers(&log.0) && link.is_awaited())) {
            changed.extend(
                copied_commit(link, &log, commit, found.get(&log).cloned()).map(|commit| (log, commit)),
            );
        }
        if changed.is_empty() || !Rule::Offsets.holds() {
            return Ok(());
        }
        let (side, mut admin) = self.target.of(group).await?;
        let writing = link.begin_write().await;
        let placeholder = link.around.members.placeholder(&side.cluster.name, group);
        let is_alone = placeholder.is_none();
        let answer =
            side.ask(async { Ok(admin.commit_in_parts(placeholder, group, &changed).await) }).await?;
        drop(writing);
        if is_alone && matches!(answer, Err(CallError::Code { code: UNKNOWN_MEMBER_ID, .. })) {
            let mut replaced = changed.keys().filter_map(|log| entry(found.get(log)?.clone()));
            let may_be_direct = replaced.any(|(entry, _)| entry.stamp.is_none());
            self.unblock(group, blocked.unwrap_or(self.link.now()), may_be_direct).await?;
        }
        self.link.target.part(Some(answer))
    }

    /// Removes members that the standby does not expire. After a failover they would keep their partitions.
    ///
    /// `may_be_direct`: a commit there has no stamp. A consumer that bypasses Pointsman would rejoin at the copied position, and skip records.
    async fn unblock(&mut self, group: &str, since: Now, may_be_direct: bool) -> Result<(), Fault> {
        let (link, members) = (&self.link, &self.link.around.members);
        if self.decided.contains(group)
            || members.is_forming()
            || !link.view().exclusive.contains(&link.target.id)
        {
            return Ok(());
        }
        self.blocked.insert(group.into(), since);
        let (side, mut admin) = self.target.of(group).await?;
        let Some(found) = side.members(&mut admin, group).await? else { return Ok(()) };
        let has_clients =
            found.members.iter().any(|of| members.has_joined(&side.cluster.name, group, &of.id));
        if link.now() >= since + if has_clients { BLOCKED_BY_CLIENTS } else { BLOCKED } {
            if may_be_direct && Rule::DirectReader.holds() {
                tracing::warn!(
                    cluster = &*side.cluster.name,
                    ?group,
                    "the commits cannot be copied: the group seems to read this standby directly; give those consumers another group id"
                );
            } else {
                let _writing = link.begin_write().await;
                side.ask(admin.remove_from_standby(&side.cluster.name, &found)).await?;
            }
            self.decided.insert(group.into());
        }
        Ok(())
    }
}

/// The entries of all groups on all clusters of the chain, by partition and group.
pub(super) type Entries = BTreeMap<crate::kafka::Log, BTreeMap<String, Vec<(ClusterId, Entry)>>>;

/// Reads them for the logs that are scattered.
pub(super) async fn of_scattered_logs(link: &Link) -> Result<Entries, Fault> {
    let mut found = Entries::new();
    for side in &*link.view().sides {
        let mut coordinators = Coordinators::new(side);
        for node in side.nodes() {
            for (group, _) in coordinators.groups(node).await?.into_iter().filter(|(_, kind)| kind != "share")
            {
                let commits = coordinators.committed(&group).await?;
                for (log, commit) in commits.into_iter().filter(|(log, _)| link.log(log).is_scattered()) {
                    found
                        .entry(log)
                        .or_default()
                        .entry(group.clone())
                        .or_default()
                        .extend(entry(commit).map(|(entry, _)| (side.id, entry)));
                }
            }
        }
    }
    Ok(found)
}

impl Coordinators {
    fn new(side: &Side) -> Self {
        Self { brokers: Brokers::new(side), nodes: BTreeMap::new() }
    }

    async fn of(&mut self, group: &str) -> Result<(&Side, Admin<'_>), Fault> {
        if !self.nodes.contains_key(group) {
            let (side, mut admin) = self.brokers.controller().await?;
            self.nodes.insert(group.into(), side.ask(admin.coordinator(group)).await?);
        }
        self.brokers.admin(self.nodes[group]).await
    }

    async fn committed(&mut self, group: &str) -> Result<Commits, Fault> {
        let (side, mut admin) = self.of(group).await?;
        side.ask(admin.committed(group)).await
    }

    async fn groups(&mut self, node: i32) -> Result<Vec<(String, String)>, Fault> {
        let (side, mut admin) = self.brokers.admin(node).await?;
        side.ask(admin.groups()).await
    }
}

/// What the standby needs for a commit on the active cluster; `None`: what was `found` there is the same, or newer.
pub(super) fn copied_commit(
    link: &Link,
    log: &crate::kafka::Log,
    commit: Commit,
    found: Option<Commit>,
) -> Option<Commit> {
    let (source, mut metadata) = entry(commit)?;
    let end = link.end_of_copy(log, link.partitions().get(log)).unwrap_or(0);
    let known = found.and_then(entry).map(|(entry, _)| entry);
    let Entry { offset, stamp } = link.log(log).copied_entry(source, (link.target.id, known), end)?;
    stamp?.write(&mut metadata);
    Some(Commit { offset, metadata })
}

/// An entry, and the metadata that its client wrote.
pub(super) fn entry(Commit { offset, mut metadata }: Commit) -> Option<(Entry, String)> {
    let stamp = Stamp::take(&mut metadata);
    (offset >= 0).then_some((Entry { offset, stamp }, metadata))
}

//! Copies the start offsets of share groups to a standby, and the settings of groups. Without them a share group would begin at the end there.
//!
//! A start offset on the standby never lies behind the one on the active cluster, so records can repeat after a switch, but none is skipped.
//! Until a group has finished a record in a partition, it gets the end that the log had before the partition was listed for it.

use super::link::{Fault, Link};
use crate::kafka::{
    CallError, Coordinators,
    admin::{
        Admin,
        shares::{GroupSettings, Starts},
    },
};
use pointsman_core::{
    Now,
    cluster::{LogOffsets, complaints::SHARE_LOG},
    support::error::GROUP_ID_NOT_FOUND,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::{sleep, timeout};

const INTERVAL: Duration = Duration::from_secs(1);
/// Time between two comparisons of the settings.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(5);
/// After this time unchanged offsets are written again. The standby may have lost them.
const RENEWAL: Duration = Duration::from_secs(30);
const NON_EMPTY_GROUP: i16 = 68;
const HAS_MEMBERS: &str = "the standby lists members that the active cluster does not; if they read it directly, give them another group id";

struct Follower {
    link: Arc<Link>,
    source: Coordinators,
    target: Coordinators,
    /// What the standby has taken for each group. Only that is deleted there when the active cluster no longer has it.
    written: BTreeMap<String, Starts>,
    renew_at: Now,
    /// For each group: where it has begun at the earliest in its unfinished partitions. A negative offset: the standby needs none.
    begun: BTreeMap<String, Starts>,
    /// The active cluster's ends before the last round that has seen all groups.
    ends: LogOffsets,
    /// A request of this round has failed, and may succeed in the next.
    has_missed: bool,
    /// As the active cluster had them at the last comparison.
    settings: GroupSettings,
    settings_at: Now,
    /// The warnings that were logged.
    warned: BTreeSet<String>,
}

pub(super) async fn run(link: Arc<Link>) {
    let mut follower = Follower {
        link: link.clone(),
        source: Coordinators::new(&link.source),
        target: Coordinators::new(&link.target),
        written: BTreeMap::new(),
        renew_at: Now::ZERO,
        begun: BTreeMap::new(),
        ends: LogOffsets::default(),
        has_missed: false,
        settings: GroupSettings::new(),
        settings_at: Now::ZERO,
        warned: BTreeSet::new(),
    };
    while link.source.cluster.ends.polled().is_none() {
        sleep(INTERVAL).await;
    }
    follower.ends = link.source.cluster.ends.all();
    loop {
        _ = timeout(INTERVAL, link.shares_due.notified()).await;
        let (begun, is_own, ends) = (link.now(), has_own_groups(&link), link.source.cluster.ends.all());
        follower.has_missed = is_own && !link.is_up();
        if is_own && link.is_up() {
            Box::pin(follower.round()).await;
        } else {
            follower.renew_at = Now::ZERO;
        }
        if !follower.has_missed {
            follower.ends = ends;
            link.shares_copied.send_replace(Some(begun));
        }
    }
}

/// For a planned switch whose records are copied: ends when the standby has the present start offsets.
pub(super) async fn copy_now(link: &Link) {
    if has_own_groups(link) {
        let (asked, mut copied) = (link.now(), link.shares_copied.subscribe());
        link.shares_due.notify_one();
        drop(copied.wait_for(|begun| *begun >= Some(asked)).await);
    }
}

/// Whether there are share groups, and this instance copies them.
fn has_own_groups(link: &Link) -> bool {
    link.source.cluster.topology.load().topics.contains_key(SHARE_LOG) && link.view().share.has_commits()
}

impl Follower {
    async fn round(&mut self) {
        let link = self.link.clone();
        // On a shared cluster the settings of a group may be another chain's.
        if link.now() >= self.settings_at && link.view().exclusive.contains(&link.target.id) {
            self.settings_at = link.now() + SETTINGS_INTERVAL;
            let outcome = self.copy_settings().await;
            self.report("the settings of groups", outcome);
        }
        if link.now() >= self.renew_at {
            self.renew_at = link.now() + RENEWAL;
            self.written.values_mut().flat_map(Starts::values_mut).for_each(|offset| *offset = -1);
        }
        let mut unlisted = BTreeSet::from_iter(self.written.keys().chain(self.begun.keys()).cloned());
        for node in link.source.nodes() {
            let listed = self.list(node).await;
            for group in self.report("the start offsets of share groups", listed).unwrap_or_default() {
                unlisted.remove(&group);
                let outcome = self.copy_starts(node, &group).await;
                self.end_turn(&group, outcome);
            }
        }
        for group in unlisted {
            let outcome = self.delete_if_gone(&group).await;
            self.end_turn(&group, outcome);
        }
    }

    fn end_turn(&mut self, group: &str, outcome: Result<(), Fault>) {
        let has_failed =
            self.report(&format!("the start offsets of share group {group:?}"), outcome).is_none();
        if has_failed || !self.written.contains_key(group) {
            self.source.forget(group);
            self.target.forget(group);
        }
    }

    /// No broker lists a group whose coordinator is moving or lost, so only a coordinator's own answer shows that it is gone.
    async fn delete_if_gone(&mut self, group: &str) -> Result<(), Fault> {
        let (side, mut coordinator) = self.source.of(group).await?;
        if !side.ask(starts_or_none(&mut coordinator, group)).await?.is_empty() {
            return Ok(());
        }
        self.begun.remove(group);
        if self.written.contains_key(group) { self.delete(group, None).await } else { Ok(()) }
    }

    /// Some topics of a group, or with `None` the group. Its name may be used for another kind of group next.
    async fn delete(&mut self, group: &str, topics: Option<&[&str]>) -> Result<(), Fault> {
        let (side, mut coordinator) = self.target.of(group).await?;
        let _writing = self.link.begin_write().await;
        side.ask(coordinator.delete_share_starts(group, topics)).await?;
        match topics.zip(self.written.get_mut(group)) {
            Some((topics, written)) => written.retain(|(topic, _), _| !topics.contains(&&**topic)),
            None => drop(self.written.remove(group)),
        }
        Ok(())
    }

    async fn list(&mut self, node: i32) -> Result<Vec<String>, Fault> {
        let (side, mut admin) = self.source.brokers.admin(node).await?;
        side.ask(admin.share_groups()).await
    }

    async fn copy_starts(&mut self, node: i32, group: &str) -> Result<(), Fault> {
        let link = self.link.clone();
        let (side, mut admin) = self.source.brokers.admin(node).await?;
        let mut present = side.ask(admin.share_starts(group)).await?;
        let beginnings = self.note_beginnings(group, &present).await;
        if self.report(&format!("the beginnings of share group {group:?}"), beginnings).is_some() {
            present.extend(self.begun.get(group).cloned().unwrap_or_default());
        }
        let known = self.written.get(group).cloned().unwrap_or_default();
        let mut gone = BTreeSet::from_iter(known.keys().map(|(topic, _)| &**topic));
        present.keys().for_each(|(topic, _)| _ = gone.remove(&**topic));
        // A deleted topic takes its offsets along.
        gone.retain(|topic| link.topic_ids(topic).is_some());
        let copied = present.iter().filter(|(_, offset)| **offset >= 0).filter_map(|(key, offset)| {
            let end = link.end_of_copy(key, link.partitions().get(key))?;
            let offset = link.log(key).offset_on(link.target.id, (link.source.id, *offset))?;
            Some((key.clone(), offset.min(end)))
        });
        let changed = Starts::from_iter(copied.filter(|(key, offset)| known.get(key) != Some(offset)));
        self.write(group, changed).await?;
        if gone.is_empty() { Ok(()) } else { self.delete(group, Some(&Vec::from_iter(gone))).await }
    }

    /// A group that begins elsewhere than at the end does the same on the standby. So does one that has an offset there already.
    async fn note_beginnings(&mut self, group: &str, present: &Starts) -> Result<(), Fault> {
        let begun = self.begun.entry(group.into()).or_default();
        begun.retain(|key, _| present.get(key).is_some_and(|offset| *offset < 0));
        let is_new = |(key, offset): &(&_, &i64)| **offset < 0 && !begun.contains_key(*key);
        let new = Vec::from_iter(present.iter().filter(is_new).map(|(key, _)| key.clone()));
        if new.is_empty() {
            return Ok(());
        }
        let (side, mut coordinator) = self.source.of(group).await?;
        let begins_at_end = side.ask(coordinator.share_begins_at_end(group)).await?;
        let (side, mut coordinator) = self.target.of(group).await?;
        let found = side.ask(starts_or_none(&mut coordinator, group)).await?;
        for key in new {
            let is_needed = begins_at_end && found.get(&key).is_none_or(|offset| *offset < 0);
            // A partition without an end is newer than that round.
            let offset = if is_needed { self.ends.get(&key.0, key.1).unwrap_or(0) } else { -1 };
            if let Some(offset) = found.get(&key).filter(|offset| **offset >= 0) {
                // A former leader may have written it, and it has to go with its group.
                self.written.entry(group.into()).or_default().insert(key.clone(), *offset);
            }
            begun.insert(key, offset);
        }
        Ok(())
    }

    async fn write(&mut self, group: &str, changed: Starts) -> Result<(), Fault> {
        if changed.is_empty() {
            return Ok(());
        }
        let is_written = self.set_starts(group, &changed).await?
            || (self.remove_stale_members(group).await? && self.set_starts(group, &changed).await?);
        if is_written {
            self.written.entry(group.into()).or_default().extend(changed);
        } else if self.link.view().exclusive.contains(&self.link.target.id) {
            return Err(Fault::lasting(HAS_MEMBERS));
        }
        Ok(())
    }

    /// Returns false if the group has members on the standby. Its own start offsets stay then.
    async fn set_starts(&mut self, group: &str, starts: &Starts) -> Result<bool, Fault> {
        let (side, mut coordinator) = self.target.of(group).await?;
        let _writing = self.link.begin_write().await;
        let written = side.ask(async {
            match coordinator.set_share_starts(group, starts).await {
                Err(CallError::Code { code: NON_EMPTY_GROUP, .. }) => Ok(false),
                outcome => outcome.map(|()| true),
            }
        });
        written.await
    }

    /// A former active cluster lists them until their sessions end. A member keeps its id for life, so one that both clusters list has moved.
    /// Any other may read the standby directly, and would skip records from a copied offset. Returns whether some were removed.
    async fn remove_stale_members(&mut self, group: &str) -> Result<bool, Fault> {
        if !self.link.view().exclusive.contains(&self.link.target.id) {
            return Ok(false);
        }
        let (active, mut coordinator) = self.source.of(group).await?;
        let present = active.ask(coordinator.share_members(group)).await?;
        let (side, mut coordinator) = self.target.of(group).await?;
        let mut members = side.ask(coordinator.share_members(group)).await?;
        members.retain(|member| present.contains(member));
        if members.is_empty() {
            return Ok(false);
        }
        let _writing = self.link.begin_write().await;
        side.ask(coordinator.remove_share_members(group, &members)).await?;
        let (cluster, members) = (&*side.cluster.name, members.len());
        tracing::info!(cluster, ?group, members, "members are removed from a standby");
        Ok(true)
    }

    /// One that the standby refuses holds back no other. A setting is removed there only if this task has seen it go.
    async fn copy_settings(&mut self) -> Result<(), Fault> {
        let (side, mut admin) = self.source.brokers.controller().await?;
        let wanted = side.ask(admin.group_settings()).await?;
        let (side, mut admin) = self.target.brokers.controller().await?;
        let found = side.ask(admin.group_settings()).await?;
        let mut outcome = Ok(());
        for key @ (group, name) in BTreeSet::from_iter(wanted.keys().chain(self.settings.keys())) {
            if wanted.get(key) != found.get(key) {
                let _writing = self.link.begin_write().await;
                let value = wanted.get(key).map(String::as_str);
                outcome = outcome.and(side.ask(admin.set_on_group(group, name, value)).await);
            }
        }
        self.settings.retain(|key, _| outcome.is_err() && found.contains_key(key));
        self.settings.extend(wanted);
        outcome
    }

    /// A lasting fault gets one warning.
    fn report<T>(&mut self, what: &str, outcome: Result<T, Fault>) -> Option<T> {
        let cluster = &*self.link.target.cluster.name;
        self.has_missed |= outcome.as_ref().is_err_and(Fault::is_transient);
        match &outcome {
            Ok(_) => drop(self.warned.remove(what)),
            Err(why) if why.is_lasting() && self.warned.insert(what.into()) => {
                tracing::warn!(cluster, "{what} cannot be copied: {why}");
            }
            Err(why) => tracing::debug!(cluster, "{what} are copied later: {why}"),
        }
        outcome.ok()
    }
}

async fn starts_or_none(coordinator: &mut Admin<'_>, group: &str) -> Result<Starts, CallError> {
    match coordinator.share_starts(group).await {
        Err(CallError::Code { code: GROUP_ID_NOT_FOUND, .. }) => Ok(Starts::new()),
        outcome => outcome,
    }
}

//! Deleted topics of a replicated chain (`docs/decisions/0050-topic-identity.md`).
//!
//! What clients delete through Pointsman becomes due on the standbys. Any other copy that outlives its topic is an orphan, and is kept.

use super::{super::cluster::ClusterMonitor, ChainLogs};
use pointsman_core::{
    Now,
    fleet::facts::Fact,
    log::{ClusterId, Deletion, SeenDeletion, Topics},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Time between two reminders of the deletions that are not stored.
const REMINDER_INTERVAL: Duration = Duration::from_secs(1);
/// Deletions in one reminder. More would push other facts out while nothing can be stored.
const REMINDED: usize = 100;

impl ChainLogs {
    /// Makes the deletions of clients due on the standbys. Returns whether anything has changed. `generation`: the next one.
    pub(in super::super) fn take_deletions(&mut self, generation: u64) -> bool {
        let Some(home) = self.steady_home() else { return false };
        let standbys: Vec<ClusterId> =
            self.chain.iter().filter_map(|name| self.id(name)).filter(|id| *id != home).collect();
        let (mut due, mut has_changed) = (self.topics.deletions.clone(), false);
        for (topic, (deletion, _)) in due.get(&home).into_iter().flatten() {
            tracing::warn!(%topic, "a deletion had not reached the cluster that is active now; repeat it");
            if let Some((cluster, _)) =
                self.topics.last_deletion(topic).filter(|_| *deletion == Deletion::Topic)
            {
                Arc::make_mut(&mut self.topics).set_orphan(topic, Some(cluster));
            }
        }
        due.retain(|cluster, topics| standbys.contains(cluster) && !topics.is_empty());
        for (topic, deleted) in self.copiers.pending_deletions.missing_in(&self.logs, &self.topics, home) {
            self.copiers.reported.note(&topic, Deletion::Topic, Some(deleted));
        }
        let seen = self.copiers.deleted.take().into_iter().chain(self.copiers.reported.take());
        for (topic, SeenDeletion { deletion, origin }) in seen {
            if self.logs.of(&topic).is_none() && !self.topics.has_restarted(&topic) {
                continue;
            } else if let Some(origin) = origin.as_ref().filter(|origin| origin.cluster != home.0) {
                // A switch has overtaken it, and clients may be writing to the copy.
                Arc::make_mut(&mut self.topics).set_orphan(&topic, Some(ClusterId(origin.cluster)));
                has_changed = true;
                continue;
            }
            let origin = origin.filter(|origin| origin.incarnation == self.topics.incarnation(&topic));
            let mut copies = self.logs.copies(&topic);
            copies.extend(origin.iter().flat_map(|origin| &origin.copies).map(|standby| ClusterId(*standby)));
            for standby in standbys.iter().filter(|standby| copies.contains(standby)) {
                let known =
                    due.entry(*standby).or_default().entry(topic.clone()).or_insert((deletion, generation));
                *known = (deletion.max(known.0), generation);
            }
            if origin.is_some() {
                self.end_incarnation(&topic, home, generation);
                has_changed = true;
            }
        }
        if due != self.topics.deletions {
            Arc::make_mut(&mut self.topics).deletions = due;
            has_changed = true;
        }
        has_changed
    }

    /// Without an id nothing will show that the topic was created again, so its logs end now.
    fn end_incarnation(&mut self, topic: &Arc<str>, home: ClusterId, generation: u64) {
        if self.topics.id(home, topic).is_nil() && !self.is_shared(topic) {
            self.restart(topic, home, generation);
        }
        Arc::make_mut(&mut self.topics).note_deletion(topic, home, generation);
    }

    /// On a follower: passes the deletions of clients on to the leader.
    pub(in super::super) fn share_deletions(&self) {
        drop(self.copiers.reported.take());
        let Some(journal) = self.journal() else { return };
        for (topic, SeenDeletion { deletion, origin }) in self.copiers.deleted.take() {
            // A leader of an older release knows only this one.
            journal.note(Fact::Deleted(topic.clone(), deletion));
            if let Some(origin) = origin {
                journal.note(Fact::TopicDeleted(topic, origin));
            }
        }
    }

    /// On each instance: repeats the deletions that the published state lacks, so that they reach whoever leads next.
    pub(in super::super) fn remind_of_deletions(&mut self, now: Now) {
        let pending = &self.copiers.pending_deletions;
        let Some(view) = self.copiers.views.as_ref().map(|views| views.borrow().clone()) else {
            return pending.clear();
        };
        pending.forget_followed(&view.logs, &view.topics, view.clusters.home);
        let Some(journal) = self.journal().filter(|_| now >= self.copiers.remind_at) else { return };
        let missing = pending.missing_in(&view.logs, &view.topics, view.clusters.home);
        for (topic, deleted) in missing.into_iter().take(REMINDED) {
            journal.note(Fact::DeletionPending(topic, deleted));
            self.copiers.remind_at = now + REMINDER_INTERVAL;
        }
        for topic in pending.missing_records().into_iter().take(REMINDED) {
            self.copiers.deleted.note(&topic, Deletion::Records, None);
            self.copiers.remind_at = now + REMINDER_INTERVAL;
        }
    }

    /// A standby has followed these deletions, each with its generation.
    pub(in super::super) fn end_deletions(&mut self, standby: ClusterId, done: &BTreeMap<Arc<str>, u64>) {
        if let Some(due) = Arc::make_mut(&mut self.topics).deletions.get_mut(&standby) {
            due.retain(|topic, (_, generation)| done.get(topic) != Some(generation));
        }
    }

    /// On each instance: drops what it has observed of the topics that clients have deleted between two published states.
    pub(in super::super) fn forget_deleted(
        &self,
        clusters: &[ClusterMonitor],
        [before, after]: [&Arc<Topics>; 2],
    ) {
        let deleted = if Arc::ptr_eq(before, after) { Vec::new() } else { after.deleted_since(before) };
        for (id, cluster) in self.members(clusters).filter(|_| !deleted.is_empty()) {
            for topic in
                deleted.iter().filter(|topic| after.last_deletion(topic).is_some_and(|(on, _)| on == id))
            {
                cluster.shared.topology.forget_topic(topic);
                cluster.shared.ends.retain(|other| *other != **topic);
            }
            cluster.refresher.refresh();
        }
    }

    /// Notes new [orphans](Topics::orphans), and forgets those that an operator has decided about. Returns whether there were any.
    pub(in super::super) fn compare_orphans(&mut self, clusters: &[ClusterMonitor], generation: u64) -> bool {
        let Some(home) = self.steady_home() else { return false };
        let members = BTreeMap::from_iter(self.members(clusters));
        let is_listed =
            |topic: &str, on: ClusterId| members.get(&on).map_or(Some(true), |cluster| lists(cluster, topic));
        let decided = self.topics.orphans().filter(|(topic, by)| {
            is_listed(topic, *by) == Some(true) || !self.has_copy(topic, *by, &members)
        });
        let decided = Vec::from_iter(decided.filter_map(|(topic, by)| {
            let is_back = by == home && is_listed(topic, home) == Some(true);
            Some((topic.clone(), is_back && self.is_new_topic(topic, home, &members)?))
        }));
        let found = self.new_orphans(clusters, home, self.copiers.lacking.get(&home).into_iter().flatten());
        for topic in &found {
            tracing::info!(
                cluster = &*self.name(home),
                "topic {topic} is gone, and a standby still has its copy"
            );
            Arc::make_mut(&mut self.topics).set_orphan(topic, Some(home));
        }
        for (topic, is_new) in &decided {
            Arc::make_mut(&mut self.topics).set_orphan(topic, None);
            if *is_new && !self.is_shared(topic) {
                tracing::warn!(
                    cluster = &*self.name(home),
                    "topic {topic} was created again: its offsets begin at 0"
                );
                self.restart(topic, home, generation);
                Arc::make_mut(&mut self.topics).note_deletion(topic, home, generation);
            }
        }
        !found.is_empty() || !decided.is_empty()
    }

    /// The orphans among the topics that the active cluster is `lacking`, unless they are known.
    pub(in super::super) fn new_orphans<'a>(
        &self,
        clusters: &[ClusterMonitor],
        home: ClusterId,
        lacking: impl Iterator<Item = &'a Arc<str>>,
    ) -> Vec<Arc<str>> {
        let members = BTreeMap::from_iter(self.members(clusters));
        let is_copied = |topic: &str| {
            let logs = self.logs.of(topic).unwrap_or_default();
            members.iter().any(|(id, cluster)| {
                cluster.shared.topology.load().topics.contains_key(topic)
                    && logs.iter().any(|log| log.places(*id).is_some())
            })
        };
        let found = lacking.filter(|topic| {
            is_copied(topic)
                && self.topics.orphaned_by(topic).is_none()
                && !self.logs.has_left(topic)
                && members.get(&home).is_some_and(|active| lists(active, topic) == Some(false))
                && self.has_copy(topic, home, &members)
        });
        found.cloned().collect()
    }

    /// Whether another cluster than this one may have a topic, and will keep it.
    fn has_copy(
        &self,
        topic: &str,
        beside: ClusterId,
        members: &BTreeMap<ClusterId, &ClusterMonitor>,
    ) -> bool {
        members.iter().any(|(id, cluster)| {
            *id != beside && lists(cluster, topic) != Some(false) && !self.topics.awaits_deletion(*id, topic)
        })
    }

    /// Whether the active cluster has another topic than an orphan, where no id says so. It may only have hidden that one. `None`: its ends are not
    /// polled yet.
    fn is_new_topic(
        &self,
        topic: &str,
        home: ClusterId,
        members: &BTreeMap<ClusterId, &ClusterMonitor>,
    ) -> Option<bool> {
        let (logs, active) = (self.logs.of(topic).unwrap_or_default(), &members.get(&home)?.shared);
        let found = active.topology.load().topics.get(topic)?.clone();
        // Clients have left and come back. The spans of that time are no part of this topic.
        if logs.iter().any(|log| log.is_scattered() && !log.is_replicated()) {
            return Some(true);
        } else if !found.id.is_nil() {
            return Some(false);
        }
        let mut is_shorter = false;
        for (index, log) in (0..).zip(logs).take(found.partitions.len()) {
            let end = active.ends.end(topic, index)?;
            is_shorter |= members.iter().any(|(id, standby)| {
                let copy = log
                    .places(*id)
                    .filter(|places| places.diverged().is_none())
                    .zip(standby.shared.ends.end(topic, index));
                copy.is_some_and(|(places, copied)| end < log.open().offset(places.end(copied)))
            });
        }
        Some(is_shorter)
    }

    /// The active cluster, unless a switch is about to replace the logs.
    fn steady_home(&self) -> Option<ClusterId> {
        self.clusters.as_ref().filter(|_| !self.is_switching()).map(|clusters| clusters.home)
    }

    fn members<'a>(
        &self,
        clusters: &'a [ClusterMonitor],
    ) -> impl Iterator<Item = (ClusterId, &'a ClusterMonitor)> {
        let own = clusters.iter().filter(|cluster| self.chain.contains(&cluster.config.name));
        own.filter_map(|cluster| Some((self.id(&cluster.config.name)?, cluster)))
    }
}

/// Whether a cluster has a topic; `None`: it is down, or has not listed its topics since it was.
fn lists(cluster: &ClusterMonitor, topic: &str) -> Option<bool> {
    let verdict = cluster.health.verdict();
    (cluster.has_topics && verdict.quorum() && cluster.listed_at >= verdict.since)
        .then(|| cluster.shared.topology.load().topics.contains_key(topic))
}

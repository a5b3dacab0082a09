//! Topics that are deleted and created again, which gives their offsets a second meaning.

mod commits;

use super::{ClusterId, Deletion, Entry, Generation, Log, Logs, Replay, ReplayStage, settings::Ledger};
use crate::{
    cluster::{
        CleanupPolicies, LogOffsets,
        topology::{Topic, Topology},
    },
    limits::PASSED_OVER_REPORTED,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    iter::repeat,
    sync::Arc,
};
use uuid::Uuid;

/// Compacted topics are stored as the topics of this cluster, which no chain has, so that every release reads the state. In the place of
/// its id, a topic has nothing or `records@seconds`: see [`Topics::passed_over`].
const COMPACTED: ClusterId = ClusterId::RETIRED;
/// The [`Ledger`] of each copied topic is stored in the same way, as JSON. A release that does not know it keeps it with its topic.
const LEDGERS: ClusterId = ClusterId(0x7fff);
/// The same for [`Topics::last_deletion`], as `cluster@generation`.
const LAST_DELETIONS: ClusterId = ClusterId(0x7ffe);
/// The same for [`Topics::orphans`].
const ORPHANS: ClusterId = ClusterId(0x7ffd);
/// The same for [`Topics::handed_over`], under an empty name.
const HANDOVER: ClusterId = ClusterId(0x7ffc);
/// The key of [`Topics::had_unprotected`] there. No topic has this name.
const UNPROTECTED: &str = "!unprotected";
/// The same for [`Topics::waiting`].
const WAITING: ClusterId = ClusterId(0x7fe1);
/// The same for [`Topics::replay`], as JSON under names that no topic can have.
const REPLAYS: ClusterId = ClusterId(0x7fe0);

/// Which topic of each cluster the spans refer to, and which topics are compacted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topics {
    /// The id of each topic that has a log. Kafka before 2.8 reports the nil id.
    ids: BTreeMap<ClusterId, BTreeMap<Arc<str>, String>>,
    /// Topics whose logs began again at 0: on which cluster, and when.
    restarted: BTreeMap<Arc<str>, (ClusterId, Generation)>,
    /// Only with `replication: asynchronous`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deletions: super::DueDeletions,
}

impl Topics {
    /// Whether nothing is known.
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty() && self.restarted.is_empty() && self.deletions.is_empty()
    }

    /// Whether a topic is compacted.
    pub fn is_table(&self, topic: &str) -> bool {
        self.ids.get(&COMPACTED).is_some_and(|tables| tables.contains_key(topic))
    }

    /// The compacted topics.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<str>> {
        self.ids.get(&COMPACTED).into_iter().flat_map(BTreeMap::keys)
    }

    /// Sets whether a topic is compacted.
    pub fn set_table(&mut self, topic: &Arc<str>, is_table: bool) {
        if is_table {
            self.ids.entry(COMPACTED).or_default().entry(topic.clone()).or_default();
        } else {
            self.forget_id(COMPACTED, topic);
        }
    }

    /// Takes in which topics the clusters of the chain compact. Returns whether that has changed. Topics without a log count too: the only
    /// cluster that compacts one may be down from the next start until the first switch.
    pub fn learn_policies(self: &mut Arc<Self>, policies: &[Arc<CleanupPolicies>], logs: &Logs) -> bool {
        let compacted = policies.iter().flat_map(|of| of.topics(Some(true)));
        let topics: BTreeSet<Arc<str>> = compacted.chain(self.tables()).cloned().collect();
        let mut changed = false;
        for topic in &topics {
            let is_gone = logs.of(topic).is_none()
                && policies.iter().all(|of| of.revision > 0 && !of.compacted.contains_key(topic));
            let found = CleanupPolicies::is_table(policies, topic).or(is_gone.then_some(false));
            if let Some(is_table) = found.filter(|found| *found != self.is_table(topic)) {
                Arc::make_mut(self).set_table(topic, is_table);
                changed = true;
            }
        }
        changed
    }

    /// Notes the spans of which a cluster has deleted all records, by its polled `starts`. Returns whether that has changed.
    pub fn learn_starts(self: &mut Arc<Self>, cluster: ClusterId, starts: &LogOffsets, logs: &Logs) -> bool {
        let mut changed = false;
        for (topic, logs) in logs.iter() {
            let known: Vec<i64> = self.emptied(cluster, topic).chain(repeat(0)).take(logs.len()).collect();
            let found = (0..).zip(logs.iter()).zip(&known).map(|((partition, log), known)| {
                let Some(start) = starts.get(topic, partition) else { return *known };
                let mut own = log.spans().iter().filter(|span| span.cluster == cluster && !span.is_empty());
                own.rfind(|span| span.end <= start).map_or(0, |span| span.number(span.end))
            });
            let found: Vec<i64> = found.collect();
            if found != known {
                let text = found.iter().map(i64::to_string).collect::<Vec<_>>().join(",");
                Arc::make_mut(self).ids.entry(emptied_key(cluster)).or_default().insert(topic.clone(), text);
                changed = true;
            }
        }
        changed
    }

    /// The offset before which a cluster has no record of a log, by [`Topics::learn_starts`].
    pub fn start(&self, cluster: ClusterId, (topic, partition): (&str, i32), log: &Log) -> Option<i64> {
        let number = self.emptied(cluster, topic).nth(usize::try_from(partition).ok()?)?;
        let mut own = log.spans().iter().filter(|span| span.cluster == cluster);
        own.rfind(|span| span.number(span.end) <= number).map(|span| span.end)
    }

    fn emptied(&self, cluster: ClusterId, topic: &str) -> impl Iterator<Item = i64> {
        let text = self.ids.get(&emptied_key(cluster)).and_then(|topics| topics.get(topic));
        text.into_iter().flat_map(|text| text.split(',')).map(|number| number.parse().unwrap_or(0))
    }

    /// How many records of a compacted topic its readers may have passed over lately. `now`: seconds of Unix time.
    pub fn passed_over(&self, topic: &str, now: u64) -> u64 {
        let read = || {
            let (records, at) = self.ids.get(&COMPACTED)?.get(topic)?.split_once('@')?;
            let is_recent = now.saturating_sub(at.parse().ok()?) < PASSED_OVER_REPORTED.as_secs();
            records.parse().ok().filter(|_| is_recent)
        };
        read().unwrap_or(0)
    }

    /// Adds to [`Topics::passed_over`].
    pub fn add_passed_over(&mut self, topic: &Arc<str>, records: u64, now: u64) {
        let records = self.passed_over(topic, now).saturating_add(records);
        self.ids.entry(COMPACTED).or_default().insert(topic.clone(), format!("{records}@{now}"));
    }

    /// Whether anything is known of a topic's settings.
    pub fn has_ledger(&self, topic: &str) -> bool {
        self.ids.get(&LEDGERS).is_some_and(|ledgers| ledgers.contains_key(topic))
    }

    /// What is known of a topic's settings.
    ///
    /// # Errors
    /// The stored text is no ledger of this release.
    pub fn ledger(&self, topic: &str) -> Result<Option<Ledger>, serde_json::Error> {
        self.ids
            .get(&LEDGERS)
            .and_then(|ledgers| ledgers.get(topic))
            .map(|text| serde_json::from_str(text))
            .transpose()
    }

    /// The ledgers that have this word. The others are not parsed.
    pub fn ledgers_with(&self, word: &str) -> Vec<(Arc<str>, Ledger)> {
        let all = self.ids.get(&LEDGERS).into_iter().flatten().filter(|(_, text)| text.contains(word));
        all.filter_map(|(topic, text)| Some((topic.clone(), serde_json::from_str(text).ok()?))).collect()
    }

    /// Replaces the ledger of a topic, if that is still `before`. Returns whether it was.
    pub fn replace_ledger(&mut self, topic: &Arc<str>, before: Option<&Ledger>, after: &Ledger) -> bool {
        let is_current = self.ledger(topic).is_ok_and(|stored| stored.as_ref() == before);
        let Some(text) = serde_json::to_string(after).ok().filter(|_| is_current) else { return false };
        self.ids.entry(LEDGERS).or_default().insert(topic.clone(), text);
        true
    }

    /// Adds the ids that are not known yet. Returns whether there were any.
    pub fn learn(self: &mut Arc<Self>, cluster: ClusterId, topology: &Topology, logs: &Logs) -> bool {
        let mut is_new = false;
        for topic in logs.iter().filter_map(|(topic, _)| topology.topics.get(topic)) {
            if self.ids.get(&cluster).is_none_or(|ids| !ids.contains_key(&topic.name)) {
                let ids = Arc::make_mut(self).ids.entry(cluster).or_default();
                ids.insert(topic.name.clone(), topic.id.simple().to_string());
                is_new = true;
            }
        }
        is_new
    }

    /// The topics that a cluster has deleted, and perhaps created again. `topology` must list all its topics.
    pub fn deleted(&self, cluster: ClusterId, topology: &Topology) -> BTreeSet<Arc<str>> {
        let known = self.ids.get(&cluster).into_iter().flatten();
        let deleted =
            known.filter(|(topic, id)| topology.topics.get(*topic).is_none_or(|t| is_other(id, t.id)));
        deleted.map(|(topic, _)| topic.clone()).collect()
    }

    /// The id of the topic that the spans and places on a cluster refer to; nil: unknown.
    pub fn id(&self, cluster: ClusterId, topic: &str) -> Uuid {
        self.ids.get(&cluster).and_then(|ids| Uuid::try_parse(ids.get(topic)?).ok()).unwrap_or_default()
    }

    /// Whether a cluster has another topic of this name than the spans refer to.
    pub fn is_replaced(&self, cluster: ClusterId, topic: &str, topology: &Topology) -> bool {
        let known = self.ids.get(&cluster).and_then(|ids| ids.get(topic));
        known.zip(topology.topics.get(topic)).is_some_and(|(known, found)| is_other(known, found.id))
    }

    /// No span refers to the former topic of a cluster any more.
    pub fn forget_id(&mut self, cluster: ClusterId, topic: &str) {
        if let Some(ids) = self.ids.get_mut(&cluster) {
            ids.remove(topic);
        }
    }

    /// Forgets the topics that are not among these.
    pub fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.ids
            .iter_mut()
            .filter(|(key, _)| ![commits::CORRECTIONS, REPLAYS].contains(key))
            .for_each(|(_, ids)| ids.retain(|topic, _| **topic == *UNPROTECTED || keep(topic)));
        self.restarted.retain(|topic, _| keep(topic));
    }

    /// The logs of a topic begin again at 0, on the active cluster.
    pub fn restart(&mut self, topic: &Arc<str>, cluster: ClusterId, generation: Generation) {
        self.ids
            .iter_mut()
            .filter(|(key, _)| ![LAST_DELETIONS, commits::CORRECTIONS].contains(key))
            .for_each(|(_, ids)| drop(ids.remove(topic)));
        self.restarted.insert(topic.clone(), (cluster, generation));
    }

    /// On which cluster a topic of this name was last known to be deleted, and when that was decided.
    pub fn last_deletion(&self, topic: &str) -> Option<(ClusterId, Generation)> {
        let (cluster, generation) = self.ids.get(&LAST_DELETIONS)?.get(topic)?.split_once('@')?;
        Some((ClusterId(cluster.parse().ok()?), generation.parse().ok()?))
    }

    /// The generation of that deletion, or 0.
    pub fn incarnation(&self, topic: &str) -> Generation {
        self.last_deletion(topic).map_or(0, |(_, generation)| generation)
    }

    /// Sets [`Topics::last_deletion`].
    pub fn note_deletion(&mut self, topic: &Arc<str>, cluster: ClusterId, generation: Generation) {
        self.ids
            .entry(LAST_DELETIONS)
            .or_default()
            .insert(topic.clone(), format!("{}@{generation}", cluster.0));
        self.set_orphan(topic, None);
    }

    /// The topics that clients have deleted since an earlier state.
    pub fn deleted_since(&self, earlier: &Self) -> Vec<Arc<str>> {
        let all = self.ids.get(&LAST_DELETIONS).into_iter().flat_map(BTreeMap::keys);
        all.filter(|topic| self.incarnation(topic) > earlier.incarnation(topic)).cloned().collect()
    }

    /// Tells a topic from former ones of its name. On a cluster without ids it changes with each [known deletion](Self::last_deletion).
    #[inline]
    pub fn identity(&self, topic: &Topic) -> Uuid {
        topic.real_id().unwrap_or_else(|| Uuid::from_u64_pair(0, self.incarnation(&topic.name)))
    }

    /// Whether a standby has yet to delete a topic.
    pub fn awaits_deletion(&self, standby: ClusterId, topic: &str) -> bool {
        self.deletions
            .get(&standby)
            .and_then(|due| due.get(topic))
            .is_some_and(|due| due.0 == Deletion::Topic)
    }

    /// The topics whose copy has outlived them, each with the cluster that has deleted or lost it while it was active.
    pub fn orphans(&self) -> impl Iterator<Item = (&Arc<str>, ClusterId)> {
        let all = self.ids.get(&ORPHANS).into_iter().flat_map(BTreeMap::keys);
        all.filter_map(|topic| Some((topic, self.orphaned_by(topic)?)))
    }

    /// That cluster, for one of the [`Topics::orphans`].
    pub fn orphaned_by(&self, topic: &str) -> Option<ClusterId> {
        self.ids.get(&ORPHANS)?.get(topic)?.parse().ok().map(ClusterId)
    }

    /// Sets [`Topics::orphaned_by`].
    pub fn set_orphan(&mut self, topic: &Arc<str>, by: Option<ClusterId>) {
        match by {
            Some(cluster) => {
                drop(self.ids.entry(ORPHANS).or_default().insert(topic.clone(), cluster.0.to_string()));
            }
            None => self.forget_id(ORPHANS, topic),
        }
    }

    /// The synchronous topics that were unprotected at a failover, each with the cluster that has their last records. They are not served.
    pub fn waiting(&self) -> impl Iterator<Item = (&Arc<str>, ClusterId)> {
        let all = self.ids.get(&WAITING).into_iter().flatten();
        all.filter_map(|(topic, cluster)| Some((topic, ClusterId(cluster.parse().ok()?))))
    }

    /// Whether a topic is one of those.
    #[inline]
    pub fn is_waiting(&self, topic: &str) -> bool {
        self.ids.get(&WAITING).is_some_and(|all| all.contains_key(topic))
    }

    /// Adds a topic to those, or with `None` removes it.
    pub fn set_waiting(&mut self, topic: &Arc<str>, cluster: Option<ClusterId>) {
        match cluster {
            Some(cluster) => {
                self.ids.entry(WAITING).or_default().entry(topic.clone()).or_insert(cluster.0.to_string());
            }
            None => self.forget_id(WAITING, topic),
        }
    }

    /// The last term that a planned switch has ended with all acknowledged records and commits on its target.
    pub fn handed_over(&self) -> Option<u32> {
        self.ids.get(&HANDOVER)?.get("")?.parse().ok()
    }

    /// Sets [`Topics::handed_over`].
    pub fn note_handover(&mut self, term: u32) {
        self.ids.insert(HANDOVER, [("".into(), term.to_string())].into());
    }

    /// Whether some synchronous topic was not in sync at the last failover.
    pub fn had_unprotected(&self) -> bool {
        self.ids.get(&HANDOVER).is_some_and(|all| all.contains_key(UNPROTECTED))
    }

    /// Sets [`Topics::had_unprotected`].
    pub fn set_had_unprotected(&mut self, had: bool) {
        match had {
            true => drop(self.ids.entry(HANDOVER).or_default().insert(UNPROTECTED.into(), String::new())),
            false => self.forget_id(HANDOVER, UNPROTECTED),
        }
    }

    /// The last replay that has reached a stage.
    pub fn replay(&self, stage: ReplayStage) -> Option<Replay> {
        serde_json::from_str(self.ids.get(&REPLAYS)?.get(stage.key())?).ok()
    }

    /// Whether the last switch has had a replay.
    pub(crate) fn has_accepted_replay(&self) -> bool {
        self.ids.get(&REPLAYS).is_some_and(|all| all.contains_key(ReplayStage::Accepted.key()))
    }

    /// Sets [`Topics::replay`].
    pub fn set_replay(&mut self, stage: ReplayStage, replay: Option<&Replay>) {
        match replay.and_then(|replay| serde_json::to_string(replay).ok()) {
            Some(text) => drop(self.ids.entry(REPLAYS).or_default().insert(stage.key().into(), text)),
            None => self.forget_id(REPLAYS, stage.key()),
        }
    }

    /// Whether standbys may still have the former topic of this name.
    pub fn has_restarted(&self, topic: &str) -> bool {
        self.restarted.contains_key(topic)
    }

    /// No standby has the former topic any more, nor its commits.
    pub fn end_restart(&mut self, topic: &str) {
        self.restarted.remove(topic);
    }

    /// Whether a committed offset refers to the former topic of this name. Only the cluster that deleted the topic has deleted its offsets.
    pub fn is_stale(&self, topic: &str, cluster: ClusterId, entry: &Entry) -> bool {
        let generation = entry.stamp.map_or(0, |stamp| stamp.generation);
        self.restarted.get(topic).is_some_and(|(on, since)| *on != cluster && generation < *since)
    }
}

/// The spans that a cluster has emptied are stored like [`COMPACTED`], under this id. A topic has the number at which they end for each
/// partition. Unlike an offset, a number never stands for another record.
fn emptied_key(cluster: ClusterId) -> ClusterId {
    ClusterId((COMPACTED.0 - 1).saturating_sub(cluster.0))
}

fn is_other(known: &str, id: Uuid) -> bool {
    Uuid::try_parse(known).is_ok_and(|known| known != id && !known.is_nil() && !id.is_nil())
}

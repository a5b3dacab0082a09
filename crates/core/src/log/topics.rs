//! What the state keeps about the topics of a chain, beside their logs.
//!
//! Above all it tells apart topics that are deleted and created again, which gives their offsets a second meaning.

mod commits;
mod stored;
#[cfg(test)]
mod tests;
mod values;

use super::{
    ClusterId, Corrections, Deletion, Entry, Generation, Log, Logs, Repeat, Replay, ReplayStage,
    settings::Ledger,
};
use crate::{
    cluster::{
        CleanupPolicies, LogOffsets,
        topology::{Topic, Topology},
    },
    limits::PASSED_OVER_REPORTED,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    iter::repeat,
    sync::Arc,
};
use uuid::Uuid;
use values::{ByName, Handover, Json, LazyLedger, PassedOver, Replays, Settled, Unknown};

/// For each standby and topic, the deletion that has yet to follow, and when it was decided.
pub type DueDeletions = BTreeMap<ClusterId, BTreeMap<Arc<str>, (Deletion, Generation)>>;

/// Which topic of each cluster the spans refer to, and what else is stored of topics. The module `stored` has the format.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topics {
    /// The id of each topic that has a log. Kafka before 2.8 reports the nil id.
    ids: BTreeMap<ClusterId, BTreeMap<Arc<str>, Uuid>>,
    /// Topics whose logs began again at 0: on which cluster, and when.
    restarted: BTreeMap<Arc<str>, (ClusterId, Generation)>,
    /// Only with `replication: asynchronous`.
    pub deletions: DueDeletions,
    /// The compacted topics.
    tables: ByName<Option<PassedOver>>,
    /// Where the spans end that a cluster has emptied.
    emptied: BTreeMap<ClusterId, BTreeMap<Arc<str>, EmptiedEnds>>,
    /// The settings of each copied topic.
    ledgers: ByName<LazyLedger>,
    /// See [`Topics::last_deletion`].
    last_deletions: ByName<(ClusterId, Generation)>,
    /// See [`Topics::orphans`].
    orphans: ByName<ClusterId>,
    /// See [`Topics::waiting`].
    waiting: ByName<ClusterId>,
    /// The last one of each partition and standby, until the next switch.
    repeats: BTreeMap<Arc<str>, Json<Vec<Repeat>>>,
    /// `None` until something is noted.
    handover: Option<Handover>,
    /// `None` until the first replay.
    replays: Option<Replays>,
    /// By group. With the names of the groups, their texts take at most [`COPY_CORRECTION_BYTES`](crate::limits::COPY_CORRECTION_BYTES).
    corrections: ByName<Json<Corrections>>,
    /// See [`Topics::is_settled`].
    settled: ByName<Settled>,
    /// The sections of a later release, by their stored id. Each entry ends with the topic of its name.
    unknown: BTreeMap<u16, Unknown>,
}

/// A client's offset for each partition of a topic. Unlike a broker's offset, it never stands for another record.
type EmptiedEnds = Arc<[i64]>;

impl Topics {
    /// Whether nothing is known.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a topic is compacted.
    pub fn is_table(&self, topic: &str) -> bool {
        self.tables.get(topic).is_some()
    }

    /// The compacted topics.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<str>> {
        self.tables.iter().map(|(topic, _)| topic)
    }

    /// Sets whether a topic is compacted.
    pub fn set_table(&mut self, topic: &Arc<str>, is_table: bool) {
        if is_table {
            self.tables.edit().entry(topic.clone()).or_default();
        } else {
            self.tables.remove(topic);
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
                Arc::make_mut(self).emptied.entry(cluster).or_default().insert(topic.clone(), found.into());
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
        let ends = self.emptied.get(&cluster).and_then(|topics| topics.get(topic));
        ends.into_iter().flat_map(|ends| ends.iter().copied())
    }

    /// How many records of a compacted topic its readers may have passed over lately. `now`: seconds of Unix time.
    pub fn passed_over(&self, topic: &str, now: u64) -> u64 {
        match self.tables.get(topic) {
            Some(Some(last)) if now.saturating_sub(last.at) < PASSED_OVER_REPORTED.as_secs() => last.records,
            _ => 0,
        }
    }

    /// Adds to [`Topics::passed_over`].
    pub fn add_passed_over(&mut self, topic: &Arc<str>, records: u64, now: u64) {
        let records = self.passed_over(topic, now).saturating_add(records);
        self.tables.insert(topic, Some(PassedOver { records, at: now }));
    }

    /// Whether anything is known of a topic's settings.
    pub fn has_ledger(&self, topic: &str) -> bool {
        self.ledgers.get(topic).is_some()
    }

    /// What is known of a topic's settings.
    ///
    /// # Errors
    /// The stored text is no ledger of this release.
    pub fn ledger(&self, topic: &str) -> Result<Option<Ledger>, serde_json::Error> {
        self.ledgers.get(topic).map(LazyLedger::parse).transpose()
    }

    /// The ledgers that have this word. The others are not parsed.
    pub fn ledgers_with(&self, word: &str) -> Vec<(Arc<str>, Ledger)> {
        let all = self.ledgers.iter().filter(|(_, ledger)| ledger.mentions(word));
        all.filter_map(|(topic, ledger)| Some((topic.clone(), ledger.parse().ok()?))).collect()
    }

    /// Replaces the ledger of a topic, if that is still `before`. Returns whether it was.
    pub fn replace_ledger(&mut self, topic: &Arc<str>, before: Option<&Ledger>, after: &Ledger) -> bool {
        let is_current = self.ledger(topic).is_ok_and(|stored| stored.as_ref() == before);
        let Some(after) = LazyLedger::new(after).ok().filter(|_| is_current) else { return false };
        self.ledgers.insert(topic, after);
        true
    }

    /// Adds the ids that are not known yet. Returns whether there were any.
    pub fn learn(self: &mut Arc<Self>, cluster: ClusterId, topology: &Topology, logs: &Logs) -> bool {
        let mut is_new = false;
        for topic in logs.iter().filter_map(|(topic, _)| topology.topics.get(topic)) {
            if self.ids.get(&cluster).is_none_or(|ids| !ids.contains_key(&topic.name)) {
                let ids = Arc::make_mut(self).ids.entry(cluster).or_default();
                ids.insert(topic.name.clone(), topic.id);
                is_new = true;
            }
        }
        is_new
    }

    /// The topics that a cluster has deleted, and perhaps created again. `topology` must list all its topics.
    pub fn deleted(&self, cluster: ClusterId, topology: &Topology) -> BTreeSet<Arc<str>> {
        let known = self.ids.get(&cluster).into_iter().flatten();
        let deleted =
            known.filter(|(topic, id)| topology.topics.get(*topic).is_none_or(|t| is_other(**id, t.id)));
        deleted.map(|(topic, _)| topic.clone()).collect()
    }

    /// The id of the topic that the spans and places on a cluster refer to; nil: unknown.
    pub fn id(&self, cluster: ClusterId, topic: &str) -> Uuid {
        self.ids.get(&cluster).and_then(|ids| ids.get(topic)).copied().unwrap_or_default()
    }

    /// Whether a cluster has another topic of this name than the spans refer to.
    pub fn is_replaced(&self, cluster: ClusterId, topic: &str, topology: &Topology) -> bool {
        let known = self.ids.get(&cluster).and_then(|ids| ids.get(topic));
        known.zip(topology.topics.get(topic)).is_some_and(|(known, found)| is_other(*known, found.id))
    }

    /// No span refers to the former topic of a cluster any more.
    pub fn forget_id(&mut self, cluster: ClusterId, topic: &str) {
        if let Some(ids) = self.ids.get_mut(&cluster) {
            ids.remove(topic);
        }
    }

    /// Forgets the topics that are not among these. [`Topics::handed_over`] counts as a topic with an empty name.
    pub fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.ids.values_mut().for_each(|ids| ids.retain(|topic, _| keep(topic)));
        self.emptied.values_mut().for_each(|ends| ends.retain(|topic, _| keep(topic)));
        self.unknown.values_mut().for_each(|entries| entries.retain(|topic, _| keep(topic)));
        self.tables.retain(&keep);
        self.ledgers.retain(&keep);
        self.orphans.retain(&keep);
        self.waiting.retain(&keep);
        self.repeats.retain(|topic, _| keep(topic));
        self.settled.retain(&keep);
        self.last_deletions.retain(&keep);
        self.restarted.retain(|topic, _| keep(topic));
        if let Some(handover) = &mut self.handover {
            handover.term = handover.term.filter(|_| keep(""));
            handover.unknown.retain(|name, _| keep(name));
        }
    }

    /// The logs of a topic begin again at 0, on the active cluster.
    pub fn restart(&mut self, topic: &Arc<str>, cluster: ClusterId, generation: Generation) {
        for ids in self.ids.values_mut() {
            ids.remove(topic);
        }
        for ends in self.emptied.values_mut() {
            ends.remove(topic);
        }
        for entries in self.unknown.values_mut() {
            entries.remove(topic);
        }
        self.tables.remove(topic);
        self.ledgers.remove(topic);
        self.orphans.remove(topic);
        self.waiting.remove(topic);
        self.repeats.remove(topic);
        self.settled.remove(topic);
        self.restarted.insert(topic.clone(), (cluster, generation));
    }

    /// On which cluster a topic of this name was last known to be deleted, and when that was decided.
    pub fn last_deletion(&self, topic: &str) -> Option<(ClusterId, Generation)> {
        self.last_deletions.get(topic).copied()
    }

    /// The generation of that deletion, or 0.
    pub fn incarnation(&self, topic: &str) -> Generation {
        self.last_deletion(topic).map_or(0, |(_, generation)| generation)
    }

    /// Sets [`Topics::last_deletion`].
    pub fn note_deletion(&mut self, topic: &Arc<str>, cluster: ClusterId, generation: Generation) {
        self.last_deletions.insert(topic, (cluster, generation));
        self.set_orphan(topic, None);
    }

    /// The topics that clients have deleted since an earlier state.
    pub fn deleted_since(&self, earlier: &Self) -> Vec<Arc<str>> {
        let all = self.last_deletions.iter().map(|(topic, _)| topic);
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
        self.orphans.iter().map(|(topic, cluster)| (topic, *cluster))
    }

    /// That cluster, for one of the [`Topics::orphans`].
    pub fn orphaned_by(&self, topic: &str) -> Option<ClusterId> {
        self.orphans.get(topic).copied()
    }

    /// Sets [`Topics::orphaned_by`].
    pub fn set_orphan(&mut self, topic: &Arc<str>, by: Option<ClusterId>) {
        match by {
            Some(cluster) => self.orphans.insert(topic, cluster),
            None => self.orphans.remove(topic),
        }
    }

    /// The synchronous topics that were unprotected at a failover, each with the cluster that has their last records. They are not served.
    pub fn waiting(&self) -> impl Iterator<Item = (&Arc<str>, ClusterId)> {
        self.waiting.iter().map(|(topic, cluster)| (topic, *cluster))
    }

    /// Whether a topic is one of those.
    #[inline]
    pub fn is_waiting(&self, topic: &str) -> bool {
        self.waiting.get(topic).is_some()
    }

    /// Adds a topic to those, or with `None` removes it.
    pub fn set_waiting(&mut self, topic: &Arc<str>, cluster: Option<ClusterId>) {
        match cluster {
            Some(cluster) => {
                self.waiting.edit().entry(topic.clone()).or_insert(cluster);
            }
            None => self.waiting.remove(topic),
        }
    }

    /// The copies that may be repeating records.
    pub fn repeats(&self) -> impl Iterator<Item = (&Arc<str>, &Repeat)> {
        self.repeats.iter().flat_map(|(topic, all)| all.value().iter().map(move |repeat| (topic, repeat)))
    }

    /// Adds one to those, in place of the last one of its partition and standby.
    pub fn note_repeat(&mut self, topic: &Arc<str>, repeat: &Repeat) {
        let known = self.repeats.get(topic).into_iter().flat_map(Json::value);
        let all = known.filter(|known| !known.concerns(repeat)).chain([repeat]).cloned().collect();
        self.repeats.extend(Json::new(all).ok().map(|all| (topic.clone(), all)));
    }

    /// A switch ends them.
    pub(super) fn forget_repeats(&mut self) {
        self.repeats.clear();
    }

    /// The last term that a switch or a failover in sync has ended with all acknowledged records and commits on its target.
    pub fn handed_over(&self) -> Option<u32> {
        self.handover.as_ref()?.term
    }

    /// Sets [`Topics::handed_over`], and clears [`Topics::had_unprotected`].
    pub fn note_handover(&mut self, term: u32) {
        self.handover = Some(Handover { term: Some(term), ..Handover::default() });
    }

    /// Whether some synchronous topic was not in sync at the last failover.
    pub fn had_unprotected(&self) -> bool {
        self.handover.as_ref().is_some_and(|handover| handover.had_unprotected)
    }

    /// Sets [`Topics::had_unprotected`].
    pub fn set_had_unprotected(&mut self, had: bool) {
        if had || self.handover.is_some() {
            self.handover.get_or_insert_default().had_unprotected = had;
        }
    }

    /// The last replay that has reached a stage.
    pub fn replay(&self, stage: ReplayStage) -> Option<Replay> {
        self.replays.as_ref()?.get(stage).cloned()
    }

    /// Whether the last switch has had a replay.
    pub(crate) fn has_accepted_replay(&self) -> bool {
        self.replays.as_ref().is_some_and(|replays| replays.accepted.is_some())
    }

    /// Sets [`Topics::replay`].
    pub fn set_replay(&mut self, stage: ReplayStage, replay: Option<&Replay>) {
        let replay = replay.and_then(|replay| Json::new(replay.clone()).ok());
        if replay.is_some() || self.replays.is_some() {
            self.replays.get_or_insert_default().set(stage, replay);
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

fn is_other(known: Uuid, id: Uuid) -> bool {
    known != id && !known.is_nil() && !id.is_nil()
}

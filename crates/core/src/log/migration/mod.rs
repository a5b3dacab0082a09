//! Topics that were migrated between the chains of a mesh: the rules of `docs/decisions/0027-migration.md`.
//!
//! A migration ends the open span of each partition, and begins one on another cluster. The logs are those of [`one_log`](crate::log).
//! Nothing here sends a request.

mod chains;
mod commit;
mod copied;
mod dropped;
mod layered;
mod renumbered;
mod shared;
mod standbys;

pub use commit::{ChainCommits, Offsets};
pub use renumbered::Copied;
pub use standbys::{chain_named, holder_name, is_of_chain, named_chain};

use crate::{
    limits::EPOCH_MARGIN,
    log::{ClusterId, Log, Logs},
};
use serde::{Deserialize, Deserializer, Serialize};
use std::{collections::BTreeMap, ops::Range, sync::Arc};
use uuid::Uuid;

/// The migrated topics of a virtual cluster, as the state stores them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Placements {
    /// The name of each cluster that a topic is or was on. A holder stands for its chain: see [`chain_named`]. A further
    /// number for the same name is an [alias](Self::alias).
    pub clusters: BTreeMap<ClusterId, Arc<str>>,
    /// By topic.
    pub topics: BTreeMap<Arc<str>, Placement>,
    /// A partition without a log has all its records on the topic's present cluster.
    #[serde(deserialize_with = "with_marks_read")]
    pub logs: Logs,
    /// For copied topics that are not retired: the logs as they would be without the copy. Commits on the former chain, stray records and a
    /// return refer to them.
    #[serde(default, skip_serializing_if = "Logs::is_empty", deserialize_with = "with_marks_read")]
    pub originals: Logs,
    /// Whether the chains have one log. Otherwise spans name only holders, and have the same records on all clusters of their chains.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_one_log: bool,
}

/// Where a topic is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Placement {
    /// The cluster that gets new records and commits.
    pub on: ClusterId,
    /// The cluster that it came from last.
    pub before: ClusterId,
    /// The cluster on which commits without a stamp count: they are older than the first migration.
    pub origin: ClusterId,
    /// The number of its migrations.
    pub moves: u32,
    /// Added to the leader epochs of its chain, so that they never go back for clients.
    pub epoch_shift: i32,
    /// Its present cluster and the former ones that are not retired, each with the topic's id there.
    pub holders: BTreeMap<ClusterId, String>,
    /// For holders whose chain has switched: the standby on which the topic has that id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub id_read_on: BTreeMap<ClusterId, Arc<str>>,
    /// With one log: the other clusters of the holders' chains, each with its holder.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub standbys: BTreeMap<ClusterId, ClusterId>,
    /// If its chains share a cluster: the holders whose chains may have written the commits from each number of migrations on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub stays: BTreeMap<u32, Vec<ClusterId>>,
    /// Set: its last migration has left a renumbered copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied: Option<Copied>,
    /// It was copied at some time, so its closed spans may have fillers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_fillers: bool,
    /// With an [original](Placements::originals): the Unix time from which on that could miss a tombstone if the topic returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returns_until_ms: Option<u64>,
    /// Its last migration has read the commits of all groups, so that its chains remember them. Only with one log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_known_commits: bool,
}

/// A topic on one cluster, while nobody writes to it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extent {
    /// The cluster that stands for its chain.
    pub cluster: Arc<str>,
    /// With one log: the clusters of that chain. The first one is active, and has these offsets.
    pub chain: Vec<Arc<str>>,
    /// The topic's id there.
    pub id: Uuid,
    /// The highest leader epoch, with the epoch base of the chain.
    pub epoch: i32,
    /// The offsets of each partition.
    pub partitions: Vec<Range<i64>>,
}

impl Placement {
    /// A topic with this id before its first migration.
    fn unmoved(on: ClusterId, id: Uuid) -> Self {
        Self {
            on,
            before: on,
            origin: on,
            moves: 0,
            epoch_shift: 0,
            holders: [(on, id.simple().to_string())].into(),
            id_read_on: BTreeMap::new(),
            standbys: BTreeMap::new(),
            stays: BTreeMap::new(),
            copied: None,
            has_fillers: false,
            returns_until_ms: None,
            has_known_commits: false,
        }
    }

    /// The clusters that may still have records and committed offsets.
    pub fn former(&self) -> impl Iterator<Item = ClusterId> {
        self.holders.keys().copied().filter(|cluster| *cluster != self.on)
    }

    /// Whether a topic with this id is another one than the spans of that cluster refer to.
    pub fn is_replaced(&self, cluster: ClusterId, id: Uuid) -> bool {
        !id.is_nil() && self.holders.get(&cluster).is_some_and(|known| Uuid::try_parse(known) != Ok(id))
    }
}

impl Placements {
    /// Whether no topic was ever migrated.
    pub fn is_unused(&self) -> bool {
        self.clusters.is_empty() && self.is_empty()
    }

    /// Whether there is no migrated topic.
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    /// The name of a cluster.
    pub fn name(&self, cluster: ClusterId) -> Arc<str> {
        self.clusters.get(&cluster).cloned().unwrap_or_default()
    }

    /// Whether a cluster is the present one of a migrated topic, or a former one that is not retired.
    pub fn holds(&self, topic: &str, cluster: &str) -> bool {
        self.topics.get(topic).is_some_and(|of| of.holders.keys().any(|id| *self.name(*id) == *cluster))
    }

    fn id(&mut self, name: &Arc<str>) -> ClusterId {
        self.find(name).unwrap_or_else(|| self.add(name))
    }

    fn add(&mut self, name: &Arc<str>) -> ClusterId {
        let id = ClusterId(self.clusters.keys().last().map_or(0, |id| id.0 + 1));
        self.clusters.insert(id, name.clone());
        id
    }

    /// Continues a topic on another cluster. If a switch has given it logs, they must have been [taken](Self::take_logs).
    ///
    /// # Errors
    /// An offset could get a second meaning. The text says why, and the topic is unchanged.
    pub fn migrate(&mut self, topic: &Arc<str>, from: &Extent, to: &Extent) -> Result<(), String> {
        self.continue_on(topic, [from, to], false)
    }

    /// `is_copy`: the target has a copy of all records.
    fn continue_on(
        &mut self,
        topic: &Arc<str>,
        [from, to]: [&Extent; 2],
        is_copy: bool,
    ) -> Result<(), String> {
        let (source, target, name) = (self.id(&from.cluster), self.id(&to.cluster), &to.cluster);
        let (expected, found) = (from.partitions.len(), to.partitions.len());
        if found != expected {
            return Err(format!(
                "it has {found} partitions on {name}, expected {expected}: make the numbers equal"
            ));
        }
        let mut placement =
            self.topics.get(topic).cloned().unwrap_or_else(|| Placement::unmoved(source, from.id));
        // Just after a switch the id is still that on the cluster before. A chain with one log compares those of all its clusters itself.
        let is_replaced = |holder, found: &Extent| {
            let is_known =
                found.chain.first().is_none_or(|active| *active == self.id_read_on(&placement, holder));
            is_known && placement.is_replaced(holder, found.id)
        };
        if is_replaced(source, from) || is_replaced(target, to) {
            return Err(
                "it was deleted and created again on a cluster: run `pointsman migrate retire` first".into(),
            );
        }
        let is_shared =
            |active: &Arc<str>| from.chain.contains(active) || self.owner(topic, active).is_some();
        let is_new = !placement.holders.contains_key(&target) && !to.chain.first().is_some_and(is_shared);
        if is_new && to.partitions.iter().any(|offsets| !offsets.is_empty()) {
            return Err(format!("{name} has a topic of this name with records: delete it there"));
        }
        let [closes, opens] = [from, to].map(|of| self.id(of.chain.first().unwrap_or(&of.cluster)));
        let has_one_log = !to.chain.is_empty();
        let sharing = self.share((topic, &mut placement), [from, to], is_copy)?;
        let moved = |(index, (old, new)): (i32, (&Range<i64>, &Range<i64>))| {
            let log = self.logs.get(topic, index).cloned().unwrap_or_else(|| Log::new(closes));
            let log = if has_one_log { log.with_empty_span_kept(old.end) } else { log };
            // Records that appeared behind the target's last span become part of the log.
            // Those of a copy are hidden ones.
            let is_copied = log.all_places().iter().any(|of| to.chain.contains(&self.name(of.cluster)));
            let real = if is_copied { new.end } else { log.end_on(opens).unwrap_or(new.start) };
            sharing.migrated(&log, old.end, (opens, new), real).ok_or_else(|| {
                format!("partition {index} is shorter on a cluster than it was: records were lost there")
            })
        };
        let logs =
            (0..).zip(from.partitions.iter().zip(&to.partitions)).map(moved).collect::<Result<_, _>>()?;
        (placement.on, placement.before, placement.moves) = (target, source, placement.moves + 1);
        placement.epoch_shift = placement.epoch_shift.saturating_add(from.epoch).saturating_add(EPOCH_MARGIN);
        placement.has_known_commits = has_one_log;
        placement.holders.insert(target, to.id.simple().to_string());
        self.logs.set(topic.clone(), logs);
        self.topics.insert(topic.clone(), placement);
        self.has_one_log = has_one_log;
        self.set_chain(topic, target, &to.chain);
        Ok(())
    }

    /// Lets go of the former clusters of a topic. They must have no newest commit, and no records unless those were copied.
    pub fn retire(&mut self, topic: &Arc<str>) {
        self.serve_copy(topic);
        let Some(placement) = self.topics.get_mut(topic) else { return };
        (placement.copied, placement.returns_until_ms) = (None, None);
        self.originals.remove(topic);
        placement.holders.retain(|cluster, _| *cluster == placement.on);
        placement.id_read_on.retain(|cluster, _| *cluster == placement.on);
        placement.standbys.retain(|_, holder| *holder == placement.on);
        placement.stays.clear();
        if placement.origin != placement.on {
            placement.origin = ClusterId::RETIRED;
        }
        let retired = |log: &Log| log.retired(|cluster| placement.holder_of(cluster) != placement.on);
        let logs: Arc<[Log]> = self.logs.of(topic).unwrap_or_default().iter().map(retired).collect();
        if !logs.is_empty() {
            self.logs.set(topic.clone(), logs);
        }
    }

    /// A topic was created again on its present cluster. It stays there, and begins at offset 0.
    pub fn restart(&mut self, topic: &str, id: Uuid) {
        if let Some(placement) = self.topics.get_mut(topic) {
            placement.holders = [(placement.on, id.simple().to_string())].into();
            (placement.origin, placement.has_fillers) = (placement.on, false);
            self.logs.remove(topic);
        }
    }

    /// How many offsets of a former cluster are in spans, and how many were written behind the last one.
    pub fn remains(
        &self,
        topic: &str,
        partition: i32,
        cluster: ClusterId,
        offsets: &Range<i64>,
    ) -> (i64, i64) {
        let end = self.former_end(topic, partition, cluster).max(offsets.start).min(offsets.end);
        let is_read = !self.has_copy(topic) || self.has_hidden_copy(topic);
        let stray = if self.aliased(cluster).is_some() { 0 } else { offsets.end - end };
        (if is_read { (end - offsets.start).max(0) } else { 0 }, stray)
    }
}

fn with_marks_read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Logs, D::Error> {
    let mut read = Logs::default();
    for (topic, logs) in Logs::deserialize(deserializer)?.iter() {
        read.set(topic.clone(), logs.iter().map(Log::with_marks_read).collect());
    }
    Ok(read)
}

#[cfg(test)]
mod chain_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod transaction_tests;

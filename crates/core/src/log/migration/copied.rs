//! Compacted topics, whose records are copied to the cluster that they move to: the rules of `docs/decisions/0029-copied-topics.md`.
//!
//! At the cut the places of the copy become the spans of the log. The former chain keeps the *original*: the log as it would be without a copy.

use super::{Extent, Placements};
use crate::log::{ClusterId, Log, OPEN, Places};
use std::sync::Arc;

impl Placements {
    /// Whether the present chain of a topic has the records of a former one that is not retired.
    pub fn has_copy(&self, topic: &str) -> bool {
        self.originals.of(topic).is_some() || self.copied(topic).is_some()
    }

    /// Whether any topic may have fillers.
    pub fn has_fillers(&self) -> bool {
        self.topics.values().any(|of| of.has_fillers)
    }

    /// The logs of a topic as its former chains know them.
    pub fn former_logs(&self, topic: &str) -> Option<&[Log]> {
        self.originals.of(topic).or_else(|| self.logs.of(topic))
    }

    /// One of [`Placements::former_logs`].
    pub fn former_log(&self, topic: &str, partition: i32) -> Option<&Log> {
        self.former_logs(topic)?.get(usize::try_from(partition).ok()?)
    }

    /// The offset behind the records that a topic has left on a cluster.
    pub fn former_end(&self, topic: &str, partition: i32, cluster: ClusterId) -> i64 {
        let end = || self.former_log(topic, partition).and_then(|log| log.end_on(cluster)).unwrap_or(0);
        self.copied(topic).map_or_else(end, |copied| copied.end(partition))
    }

    /// The cluster on which an extent was read, if a topic is or was there.
    pub fn cluster_of(&self, extent: &Extent) -> Option<ClusterId> {
        let active = extent.chain.first().unwrap_or(&extent.cluster);
        self.find(active)
    }

    /// The Unix time at which a copy back to the chain of `target` must be complete. `None`: the topic has no former chain, and is copied in full.
    ///
    /// # Errors
    /// The topic has to be retired first. The text says so.
    pub fn return_deadline(&self, topic: &str, target: &str, unix_ms: u64) -> Result<Option<u64>, String> {
        let Some(of) = self.topics.get(topic).filter(|of| of.former().next().is_some()) else {
            return Ok(None);
        };
        let former = self.name(of.before);
        let hidden = of.copied.as_ref().filter(|copied| !copied.serves).map(|copied| copied.until_ms);
        let mut spans = self.former_logs(topic).unwrap_or_default().iter().flat_map(Log::spans);
        let has_all = spans.all(|span| span.end == OPEN || of.holder_of(span.cluster) != of.on);
        // On a shared cluster, compaction removes the original's records for their copies.
        let is_shared = |log: &Log| of.standbys.keys().any(|id| self.aliased(*id).is_some() && log.uses(*id));
        let has_all = has_all && !self.former_logs(topic).unwrap_or_default().iter().any(is_shared);
        let there =
            if of.shares_clusters() { "on the clusters that only its former chains have" } else { "there" };
        let deadline =
            of.returns_until_ms.or(hidden).filter(|until| has_all && *former == *target && unix_ms < *until);
        deadline.map(Some).ok_or_else(|| {
            format!(
                "it cannot be copied before {former} is retired: run `pointsman migrate retire`, and delete the topic {there}"
            )
        })
    }

    /// For a partition that returns: the first number that the target lacks, and the offset at which its records end.
    pub fn return_start(&self, topic: &str, partition: i32, to: &Extent) -> Option<(i64, i64)> {
        let end = self.cluster_of(to).map_or(0, |cluster| self.former_end(topic, partition, cluster));
        Some((self.kept(topic, partition)?.open().first, end))
    }

    /// Hides the records of a copy that its source has deleted since. `starts`: by partition, the number at which the source begins.
    pub fn hide_deleted(&mut self, topic: &Arc<str>, starts: impl Iterator<Item = i64>) {
        let logs = self.logs.of(topic).unwrap_or_default().iter().zip(starts);
        let logs = logs.map(|(log, start)| log.starting_at(start).unwrap_or_else(|| log.clone())).collect();
        self.logs.set(topic.clone(), logs);
    }

    /// The log whose closed spans serve again if a partition returns.
    fn kept(&self, topic: &str, partition: i32) -> Option<&Log> {
        self.former_log(topic, partition).filter(|_| self.has_copy(topic))
    }

    /// Continues a topic on a cluster whose copy reaches to the end of `from`, and ends with `to`. `copies`: by partition, the number at which
    /// the copy began, and its places. The topic must have passed [`Placements::return_deadline`].
    ///
    /// # Errors
    /// As [`Placements::migrate`]. The topic is unchanged.
    pub fn migrate_copied(
        &mut self,
        topic: &Arc<str>,
        [from, to]: [&Extent; 2],
        copies: &[(i64, &Places)],
        returns_until_ms: u64,
    ) -> Result<(), String> {
        let (mut next, mut logs, mut originals) = (self.clone(), Vec::new(), Vec::new());
        next.continue_on(topic, [from, &to.emptied()], true)?;
        let mut copies = copies.iter();
        for (index, offsets) in (0..).zip(&to.partitions) {
            let invalid = || format!("partition {index} has invalid offsets on {}", to.cluster);
            let original = next.logs.get(topic, index).ok_or_else(invalid)?.behind_copy(offsets.end);
            let (start, places) = copies.next().ok_or_else(invalid)?;
            logs.push(original.on_places(self.kept(topic, index), *start, places).ok_or_else(invalid)?);
            originals.push(original);
        }
        next.logs.set(topic.clone(), logs.into());
        next.originals.set(topic.clone(), originals.into());
        if let Some(of) = next.topics.get_mut(topic) {
            (of.copied, of.has_fillers, of.returns_until_ms) = (None, true, Some(returns_until_ms));
        }
        *self = next;
        Ok(())
    }
}

impl Extent {
    /// The same ends without any record.
    #[must_use]
    pub fn emptied(&self) -> Self {
        Self {
            partitions: self.partitions.iter().map(|offsets| offsets.end..offsets.end).collect(),
            ..self.clone()
        }
    }
}

#[cfg(test)]
mod tests;

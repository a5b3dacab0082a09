//! What sessions need of a chain with `positions: one_log` or with migrated topics: its logs, and the clusters that hold them.

use super::{Term, foreign::Holder};
use crate::{
    Now,
    groups::Groups,
    limits::MAX_GENERATION,
    log::{
        Blocked, ClusterId, Clusters, Generation, Log, Logs, OPEN, Outage, Passed, Position, Reading, Rule,
        Span, Tails, Topics, migration::ChainCommits, mirror::Mirror,
    },
};
use std::{collections::BTreeMap, ops::Range, sync::Arc};

/// One log per partition over the clusters of a chain, at one moment. The rules are in [`one_log`](crate::log).
#[derive(Debug, Clone, Default)]
pub struct OneLog {
    /// The clusters that readers are sent to and commits are written on.
    pub clusters: Clusters,
    /// The logs that a switch or a migration has changed. All others are on [`Clusters::home`], and their numbers are its offsets.
    pub logs: Logs,
    /// Which topics their spans refer to.
    pub topics: Arc<Topics>,
    /// The topics whose clean copy is unfinished. Clients wait for them.
    pub closed: Vec<Arc<str>>,
    /// What readers leave behind on clusters that cannot be read. Shared between snapshots.
    pub passed: Arc<Passed>,
    /// The clusters that are left out and can come back. Nobody waits for one that was removed from the chain.
    pub outages: BTreeMap<ClusterId, Arc<Outage>>,
    /// Ends of spans without a record for clients. Shared between snapshots with the same logs.
    pub tails: Arc<Tails>,
    /// Only used with `replication: mirrormaker2`. Shared between snapshots.
    pub mirror: Arc<Mirror>,
    /// With that replication: the standbys that are up, if a topic has left the chain. They are not live, but may have its old records.
    pub readable: Vec<ClusterId>,
    /// Only used with `replication: asynchronous`. Shared between snapshots.
    pub deletions: Arc<crate::log::SeenDeletions>,
    /// The same for those of whole topics, until the standbys have followed.
    pub pending_deletions: Arc<crate::log::PendingDeletions>,
    /// The same for the deletions and resets of offsets that standbys have missed.
    pub missed: Arc<crate::log::SeenCorrections>,
    /// Only with `replication: synchronous`.
    pub synchronous: Option<Arc<crate::log::synchronous::Synchronous>>,
    /// With replication, after a switch: the chain's former term, and the last batches that were copied.
    pub resent: Option<(u32, Arc<crate::log::synchronous::RecentBatches>)>,
    /// A term for each cluster of the chain, live or not. That of the active cluster is [`Chain::active`](super::Chain::active). The others
    /// serve no produces; each [`Term::since`] stands for one cluster, so it tells their connections apart.
    pub terms: Vec<(ClusterId, Term)>,
    /// The migrated topics among the logs of a chain.
    pub migrated: Arc<Holder>,
}

impl OneLog {
    /// The terms of the chain's own clusters, and then those of foreign ones.
    pub fn all_terms(&self) -> impl Iterator<Item = (ClusterId, &Term)> {
        let own = self.terms.iter().map(|(id, term)| (*id, term));
        own.chain(self.migrated.foreign.iter().map(|of| (of.id, &of.term)))
    }

    /// The clusters that requests can be sent to, besides the active one.
    pub fn others(&self) -> impl Iterator<Item = (ClusterId, &Term)> {
        self.all_terms().filter(|(id, _)| *id != self.clusters.home && self.is_reachable(*id))
    }

    /// Whether requests can be sent to a cluster.
    pub fn is_reachable(&self, cluster: ClusterId) -> bool {
        match cluster.is_foreign() {
            true => self.migrated.foreign(cluster).is_some_and(|of| of.is_reachable),
            false => self.clusters.is_live(cluster),
        }
    }

    /// The rules for the commits of a partition, if its topic was migrated.
    pub fn commits(&self, topic: &str, partition: i32) -> Option<ChainCommits<'_>> {
        let (placement, log) = (self.migrated.get(topic)?, self.logs.get(topic, partition));
        Some(ChainCommits { placement, holder: self.migrated.id, offsets: self.migrated.offsets, log })
    }

    /// The term of a cluster; `None`: the chain does not have it any more.
    pub fn term(&self, cluster: ClusterId) -> Option<&Term> {
        self.all_terms().find(|(id, _)| *id == cluster).map(|(_, term)| term)
    }

    /// The cluster of a term or of a broker connection, by its [`Term::since`].
    pub fn cluster(&self, since: u64) -> Option<ClusterId> {
        self.all_terms().find(|(_, term)| term.since == since).map(|(id, _)| id)
    }

    /// The chain's own cluster of this name in the configuration.
    pub fn named(&self, name: &str) -> Option<ClusterId> {
        self.terms.iter().find(|(_, term)| *term.cluster.name == *name).map(|(id, _)| *id)
    }

    /// Generation of the newest switch that made a cluster active or took one in.
    pub fn generation(&self) -> Generation {
        let active = self.term(self.clusters.home).map_or(0, |term| term.since);
        self.clusters.live().filter_map(|cluster| self.clusters.since(cluster)).fold(active, Generation::max)
    }

    /// Whether no cluster of the chain is left out.
    pub fn is_whole(&self) -> bool {
        self.terms.iter().all(|(cluster, _)| self.clusters.is_live(*cluster))
    }

    /// The outage that a Fetch has to wait for. See [`Blocked`] for `since` and `was_here`.
    pub fn awaited(
        &self,
        (topic, partition): (&str, i32),
        (log, at): (&Log, Position),
        reading: &Reading,
        (since, was_here): (Now, bool),
    ) -> Option<&Outage> {
        if self.outages.is_empty() {
            return None;
        }
        let holds = |record: &(ClusterId, i64)| {
            let outage = &**self.outages.get(&record.0)?;
            let depth = log
                .depth(*record, |on| outage.start(on, (topic, partition), self.start(on, topic, partition)));
            let (is_table, is_passed) =
                (self.topics.is_table(topic), self.passed.has(topic, partition, *record));
            ((log.is_replicated() && Rule::ScatteredReaders.holds())
                || !outage.lets_pass(Blocked { depth, since, was_here, is_table, is_passed }))
            .then_some(outage)
        };
        reading.passed.iter().find_map(holds).or_else(|| {
            let skipped = reading.skipped(at.number);
            let mut spans = log.unmeasured().filter(|(span, _)| skipped.contains(&span.first));
            spans.find_map(|(span, was_polled)| {
                let outage = &**self.outages.get(&span.cluster)?;
                let is_passed = |offset| self.passed.has(topic, partition, (span.cluster, offset));
                let waits = match self.topics.is_table(topic) {
                    true => !was_polled || !outage.follows(since),
                    false if is_passed(span.real) => false,
                    // A running group starts again at the first record if its commit is not known.
                    false if log.is_watched(span) => {
                        !outage.follows(since) || span.first <= self.earliest(log, topic, partition)
                    }
                    // Most others are those of idle partitions. Only the positions of other readers show records.
                    false => is_passed(OPEN) && !outage.follows(since),
                };
                waits.then_some(outage)
            })
        })
    }

    /// [`Log::unseen`] on the clusters that are left out and can come back.
    pub fn unseen<'a>(&'a self, log: &'a Log, skipped: Range<i64>) -> impl Iterator<Item = (&'a Span, i64)> {
        let spans = (!self.outages.is_empty()).then(|| log.unseen(skipped));
        spans.into_iter().flatten().filter(|(span, _)| self.outages.contains_key(&span.cluster))
    }

    /// Whether a group goes on behind the records of a cluster that is left out.
    pub fn lets_group_pass(&self, group: &str, cluster: ClusterId) -> bool {
        self.outages.get(&cluster).is_none_or(|outage| outage.has_interrupted(group))
    }

    /// Notes the offset that a group has committed on a cluster.
    pub fn note(
        &self,
        groups: &Groups,
        group: &str,
        (topic, partition): (&str, i32),
        on: ClusterId,
        offset: i64,
    ) {
        let Some(term) = self.term(on) else { return };
        // A cluster that this process has not activated has a placeholder, which must not get into the stored state.
        let known = || {
            groups.committed_on((group, topic, partition), &term.cluster.name).map_or(0, |(_, since)| since)
        };
        let since = if term.since > MAX_GENERATION { known().max(1) } else { term.since };
        groups.saw(group, topic, partition, &term.cluster.name, since, offset);
    }

    /// Where a cluster's log of a partition begins, as last polled. For one that was not polled, the stored state says it.
    pub fn start(&self, cluster: ClusterId, topic: &str, partition: i32) -> i64 {
        if cluster == ClusterId::RETIRED {
            return i64::MAX;
        }
        let migrated = self.migrated.get(topic).and_then(|_| self.logs.get(topic, partition));
        let stored = || self.topics.start(cluster, (topic, partition), self.logs.get(topic, partition)?);
        self.term(cluster)
            .and_then(|term| term.cluster.ends.start(topic, partition))
            .or_else(stored)
            .unwrap_or(0)
            .max(migrated.map_or(0, |log| log.dropped_before(cluster)))
    }

    /// The [`FirstUnread`](crate::groups::FirstUnread) of a cluster.
    pub fn first_unread(&self, cluster: ClusterId) -> impl Fn(&str, i32, i64) -> i64 {
        move |topic: &str, partition, number| {
            let unread = self.logs.get(topic, partition).and_then(|log| log.unread_on(cluster, number));
            unread.unwrap_or(number).max(self.start(cluster, topic, partition))
        }
    }

    /// Whether a cluster has spans of a topic, as in [`Log::holders`].
    pub fn holds(&self, cluster: ClusterId, topic: &str) -> bool {
        let mut logs = (0..).map_while(|partition| self.logs.get(topic, partition));
        logs.any(|log| log.holders().any(|holder| holder == cluster))
    }

    /// Whether a cluster has another topic of this name than its spans refer to.
    pub fn is_replaced(&self, cluster: ClusterId, topic: &str) -> bool {
        let topology = self.term(cluster).map(|term| term.cluster.topology.load());
        topology.is_some_and(|topology| self.topics.is_replaced(cluster, topic, &topology))
    }

    /// Whether a member has nothing left to commit on its siding, where it waits.
    pub fn is_finished(&self, topic: &str, partition: i32, at: Position) -> bool {
        let skip = |cluster, offset| self.tails.skip(topic, partition, cluster, offset);
        self.logs.get(topic, partition).is_some_and(|log| log.is_finished(at, skip))
    }

    /// The number of the first record of a log. A lost span may have records although it looks empty.
    pub fn earliest(&self, log: &Log, topic: &str, partition: i32) -> i64 {
        let known = log.earliest(|cluster| self.start(cluster, topic, partition));
        self.unseen(log, 0..known).next().map_or(known, |(span, _)| span.first)
    }

    /// The number of the next record of a log, as last polled.
    pub fn latest(&self, log: &Log, topic: &str, partition: i32) -> i64 {
        let open = self.term(log.open().cluster);
        log.latest(open.and_then(|term| term.cluster.ends.end(topic, partition)).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Cluster;

    #[test]
    fn the_placeholder_of_a_term_is_not_stored_as_a_generation() {
        let terms = vec![(ClusterId(0), Term { since: u64::MAX, ..Term::default() })];
        let groups = Groups::default();
        OneLog { terms, ..OneLog::default() }.note(&groups, "g", ("orders", 0), ClusterId(0), 7);
        assert!(groups.knows("g"));
        assert_eq!(groups.saved().newest_generation(), 1, "a start refuses a state with a later generation");
    }

    #[test]
    fn a_cluster_is_found_by_its_id_its_name_and_its_connections() {
        let term = |name: &str, since| {
            let cluster = Arc::new(Cluster { name: name.into(), ..Cluster::default() });
            Term { cluster, since, ..Term::default() }
        };
        let (a, b) = (ClusterId(3), ClusterId(7));
        let terms = vec![(a, term("a", 5)), (b, term("b", 9))];
        let one_log = OneLog { terms, ..OneLog::default() };
        assert_eq!((one_log.named("b"), one_log.cluster(9), one_log.cluster(6)), (Some(b), Some(b), None));
        assert_eq!(one_log.term(a).map(|term| &*term.cluster.name), Some("a"));
        assert!(one_log.term(ClusterId(0)).is_none());
    }
}

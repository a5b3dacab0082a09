//! Offsets and groups that outlive a switch of a chain: where the logs of the active cluster ended when it took over,
//! on which cluster each group was seen, and which records it has not read.

use super::switch_points::Drained;
use crate::state::ChainState;
use pointsman_core::{
    Now,
    cluster::{Cluster, LogOffsets},
    failover::SwitchPoint,
    fleet::{
        facts::{Fact, Journal},
        lockstep::Lockstep,
    },
    groups::{Backlog, Fetched, FirstUnread, Groups, SavedGroups, members::Members},
    observe::status::{AbsentGroups, Stranded, StrandedTopic},
    producers::{commits::Commits, openings::Openings, order_guard::OrderGuard},
    snapshot::OneLog,
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Least time between two writes of the state because of new groups. After a crash, groups that were first seen since
/// then count as new.
const GROUPS_INTERVAL: Duration = Duration::from_secs(10);
/// The same for new beginnings of groups without a commit. If a crash loses one, its group can skip records at the next switch.
const BEGINNINGS_INTERVAL: Duration = Duration::from_secs(1);
/// That interval counts once for so many bytes of the table of groups, because the reconcile loop copies the table for each write.
const BYTES_PER_INTERVAL: u64 = 1 << 20;
/// Longest list of topics with stranded records, and of absent groups.
const LISTED: usize = 20;
pub(crate) struct Handover {
    pub(crate) groups: Arc<Groups>,
    pub(crate) commits: Arc<Commits>,
    pub(crate) order_guard: Arc<OrderGuard>,
    pub(crate) openings: Arc<Openings>,
    pub(crate) members: Arc<Members>,
    saved_groups: Arc<SavedGroups>,
    /// When `saved_groups` was copied, and the number of sightings at that time.
    saved_at: (Now, u64),
    /// The number of beginnings at that time.
    pub(crate) saved_beginnings: u64,
    pub(crate) point: Arc<SwitchPoint>,
    /// The end offsets of each cluster that traffic has left.
    left: BTreeMap<Arc<str>, Arc<LogOffsets>>,
    pub(super) drained: Option<Drained>,
    pub(super) fetched: Arc<Fetched>,
    /// Groups that have to come back after the last move of consumers, and the time of that move.
    expected: (Vec<Box<str>>, Now),
}

impl Handover {
    pub(crate) fn new(state: Option<&ChainState>) -> Self {
        let mut point = state.and_then(|s| s.switch_point.clone()).unwrap_or_default();
        if let Some(trailing) = state.map(|s| &s.failover).filter(|failover| failover.trailing) {
            // A restart ends a drain. Epochs below the base that was reserved for this moment are those of the old
            // cluster.
            point.epoch_base = trailing.epoch_base;
        }
        let saved_groups = state.map(|s| s.groups.clone()).unwrap_or_default();
        let groups = Groups::restore(&saved_groups);
        if point.generation > 0 {
            // The former process may have ended before it did this.
            groups.keep(&point);
        }
        Self {
            groups: Arc::new(groups),
            commits: Arc::new(state.map(|s| Commits::restore(&s.commits_in_doubt)).unwrap_or_default()),
            order_guard: Arc::default(),
            openings: Arc::default(),
            members: Arc::default(),
            saved_groups,
            saved_at: (Now::ZERO, 0),
            saved_beginnings: 0,
            point: Arc::new(point),
            left: BTreeMap::new(),
            drained: None,
            fetched: Arc::default(),
            expected: (Vec::new(), Now::ZERO),
        }
    }

    /// Shares the tables with a fleet. Returns the journal in which they note what other instances need.
    pub(crate) fn share(&self) -> Arc<Journal> {
        let journal = Arc::<Journal>::default();
        self.groups.share(journal.clone());
        self.members.share(journal.clone());
        self.commits.holders.share();
        self.order_guard.share(journal.clone());
        journal
    }

    /// Keeps the tables of the chain with this name alike on all peers.
    pub(crate) fn share_with_peers(&self, chain: &str, lockstep: &mut Lockstep) {
        lockstep.add(&format!("producers {chain}"), &(self.commits.clone() as _));
        lockstep.add(&format!("offsets {chain}"), &(self.commits.offsets.clone() as _));
        lockstep.add(&format!("committers {chain}"), &(self.commits.committers.clone() as _));
        lockstep.add(&format!("members {chain}"), &(self.members.clone() as _));
        lockstep.add(&format!("seeks {chain}"), &(self.members.seeks.clone() as _));
        lockstep.add(&format!("resets {chain}"), &(self.members.resets.clone() as _));
        lockstep.add(&format!("fetched {chain}"), &(self.fetched.clone() as _));
    }

    /// Applies a fact of another instance.
    pub(crate) fn learn(&self, fact: &Fact, now: Now) {
        match fact {
            Fact::Traffic(_) | Fact::UsageAsked(..) | Fact::UsageAnswered(..) => {}
            Fact::ReloadOrdered { .. } | Fact::Reloaded { .. } => {}
            // The logs take these in.
            Fact::Passed(..)
            | Fact::Tail(..)
            | Fact::GroupBlocked(_)
            | Fact::TopicReplaced(..)
            | Fact::Deleted(..)
            | Fact::TopicDeleted(..)
            | Fact::DeletionPending(..)
            | Fact::TopicGrown(..)
            | Fact::CopyWaits(..)
            | Fact::Cut(..)
            | Fact::CommitsCopied(..)
            | Fact::Missed(_)
            | Fact::Overdue(..)
            | Fact::TopicOverdue(..)
            | Fact::Waited(..)
            | Fact::Letter { .. }
            | Fact::Client(..)
            | Fact::Copied(..) => {}
            Fact::Failed(_) | Fact::Superseded(_) => self.order_guard.learn(fact, now),
            Fact::InDoubt(producer) => self.commits.asked(*producer),
            Fact::Open { .. } => self.commits.holders.learn_open(fact, now),
            Fact::Joined((_, group, _), ..) | Fact::Joining((_, group, _), _) => {
                self.groups.mark_seen(group, None);
                self.members.learn(fact, now);
            }
            Fact::JoinedEarlier(..)
            | Fact::Owns(..)
            | Fact::Disowned(_)
            | Fact::Placeholder(..)
            | Fact::BeforeReset(..)
            | Fact::Left(_)
            | Fact::Reset(_)
            | Fact::Reported(..) => {
                self.members.learn(fact, now);
            }
            Fact::Committed(..)
            | Fact::Rewound(..)
            | Fact::Began(..)
            | Fact::NoCommit(..)
            | Fact::OffsetDeleted(_)
            | Fact::Running(_)
            | Fact::GroupDeleted(_) => {
                self.groups.learn(fact);
            }
        }
    }

    /// Counts the records that groups have not read on a cluster that traffic has left.
    pub(crate) fn left(&mut self, cluster: &Cluster) -> Stranded {
        let ends = self.final_ends(cluster);
        let stranded = count(&self.groups, &cluster.name, &ends, None);
        self.left.insert(cluster.name.clone(), ends);
        stranded
    }

    /// Counts the stranded records on each cluster. The count reads all groups, so it must not run on the reconcile
    /// loop.
    pub(crate) fn stranded(&self, one_log: Option<OneLog>) -> impl FnOnce() -> Vec<Stranded> + Send + use<> {
        let (groups, left) = (self.groups.clone(), self.left.clone());
        move || match one_log {
            Some(one_log) => count_in_logs(&groups, &one_log),
            None => left.iter().map(|(cluster, ends)| count(&groups, cluster, ends, None)).collect(),
        }
    }

    /// Consumers have moved: groups with members have to come back.
    pub(crate) fn expect_groups(&mut self, now: Now) {
        let mut expected = self.missing();
        expected.extend(self.groups.alive());
        expected.sort_unstable();
        expected.dedup();
        self.expected = (expected, now);
    }

    /// Groups that have not come back since consumers moved.
    fn missing(&self) -> Vec<Box<str>> {
        let (groups, since) = &self.expected;
        self.groups.silent_since(groups, *since)
    }

    pub(crate) fn absent_groups(&self) -> AbsentGroups {
        let missing = self.missing();
        let groups = missing.iter().take(LISTED).map(ToString::to_string).collect();
        AbsentGroups { total: missing.len(), groups }
    }

    /// Copies the positions of groups for the state store.
    pub(crate) fn refresh_groups(&mut self, now: Now) {
        self.saved_at = (now, self.groups.sightings());
        self.saved_beginnings = self.groups.beginnings();
        self.saved_groups = Arc::new(self.groups.saved());
    }

    /// Whether there are groups that the stored state lacks, and it is time to store them.
    pub(crate) fn has_new_groups(&self, now: Now) -> bool {
        let (at, sightings) = self.saved_at;
        (now >= at + GROUPS_INTERVAL && self.groups.sightings() != sightings)
            || (self.has_new_beginnings() && now >= at + self.beginnings_interval())
    }

    fn beginnings_interval(&self) -> Duration {
        let [table, ..] = self.groups.usages();
        let times = u32::try_from(table.bytes.value().div_ceil(BYTES_PER_INTERVAL)).unwrap_or(u32::MAX);
        BEGINNINGS_INTERVAL.saturating_mul(times).clamp(BEGINNINGS_INTERVAL, GROUPS_INTERVAL)
    }

    /// Whether the last copy lacks where a group without a commit began.
    pub(crate) fn has_new_beginnings(&self) -> bool {
        self.groups.beginnings() != self.saved_beginnings
    }

    /// The last copy of the positions of groups.
    pub(crate) fn saved_groups(&self) -> Arc<SavedGroups> {
        self.saved_groups.clone()
    }
}

/// The spans say what each standby holds, also after a restart.
fn count_in_logs(groups: &Groups, one_log: &OneLog) -> Vec<Stranded> {
    let standbys = one_log.terms.iter().filter(|(id, _)| *id != one_log.clusters.home);
    let each = standbys.filter_map(|(id, term)| {
        let mut ends = LogOffsets::default();
        for (topic, logs) in one_log.logs.iter() {
            let held = (0..).zip(logs.iter()).filter_map(|(index, log)| Some((index, log.end_on(*id)?)));
            held.for_each(|(index, end)| ends.set(topic, index, end));
        }
        (!ends.is_empty()).then(|| count(groups, &term.cluster.name, &ends, Some(&one_log.first_unread(*id))))
    });
    each.collect()
}

fn count(groups: &Groups, cluster: &Arc<str>, ends: &LogOffsets, log: Option<FirstUnread<'_>>) -> Stranded {
    let mut backlog = groups.backlog(cluster, ends, log);
    backlog.retain(|b| b.records > 0);
    backlog.sort_by(|a, b| b.records.cmp(&a.records).then_with(|| a.topic.cmp(&b.topic)));
    let topic = |b: &Backlog| StrandedTopic {
        topic: b.topic.to_string(),
        records: b.records,
        group: b.group.to_string(),
    };
    Stranded {
        cluster: cluster.to_string(),
        records: backlog.iter().map(|b| b.records).sum(),
        topics: backlog.iter().take(LISTED).map(topic).collect(),
        topics_total: backlog.len(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_beginning_is_stored_sooner_than_a_new_group_unless_a_fleet_shares_it() {
        let began = Fact::Began(("new".into(), "orders".into(), 0), "log #0".into(), 40);
        let (mut alone, shared) = (Handover::new(None), Handover::new(None));
        shared.share();
        for handover in [&alone, &shared] {
            handover.groups.saw("committed", "orders", 0, &"primary".into(), 1, 7);
            assert!(!handover.has_new_groups(BEGINNINGS_INTERVAL));
            handover.learn(&began, Now::ZERO);
        }
        assert!(alone.has_new_groups(BEGINNINGS_INTERVAL) && !shared.has_new_groups(BEGINNINGS_INTERVAL));
        alone.refresh_groups(BEGINNINGS_INTERVAL);
        assert!(!alone.has_new_beginnings());
    }

    #[test]
    fn a_large_table_of_groups_is_not_copied_every_second() {
        let handover = Handover::new(None);
        for group in 0..200 {
            let pair = (format!("group-{group}").into(), "orders".into(), 999);
            handover.learn(&Fact::Began(pair, "log #0".into(), 40), Now::ZERO);
        }
        assert!(!handover.has_new_groups(2 * BEGINNINGS_INTERVAL));
        assert!(handover.has_new_groups(GROUPS_INTERVAL));
    }
}

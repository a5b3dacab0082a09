//! The decider: who copies, leads and serves when instances differ in the clusters that they reach (docs/decisions/0062-decider.md).
//!
//! ```text
//!  each instance   probes ─▶ contact in its report ─────────────▶ probes again ─▶ answer ───────┐
//!                                   │                                  ▲                        ▼
//!  the leader      the contacts contradict the finding ─▶ asks a numbered check       all have answered ─▶ finding
//!                                                                                                             │
//!  each instance   assignment, leadership and stepping aside follow from the findings  ◀──────────────────────┘
//! ```
//!
//! A *chain* is a list of clusters, of which one is active. Each instance writes a *report* to etcd, and a *view* is one reading of all reports.
//! For each cluster a report has a *contact*, which is the result of the last probes, and a *vote*, which turns to "lost" only when probes have
//! failed for longer than `health` allows. Votes cause a failover. Contacts change sooner, so they predict it and decide who works.
//! An instance *misses* a cluster if its probes fail. It is *cut off* if another instance reaches that cluster. A cluster that fails for all
//! cuts nobody off. An instance *steps aside* by closing the connections of its clients. One that lacks only a synchronous standby need
//! not, because a *helper* waits for that in its place (`log/synchronous/delegation.rs`). Without a helper it steps aside too, if another
//! instance lacks neither cluster.
//!
//! This file has what follows from a view, so all instances compute the same. Only the leader makes findings (`check.rs`), and only it takes a
//! standby out of sync for a wait (`inquiry.rs`). It also takes over any partition whose copier is stuck (`custody.rs`, `copies.rs`).
//! A standby's states are in `log/synchronous/membership.rs`, and the steps of a failover in `failover/moves.rs`.

mod assignment;
mod check;
mod copies;
mod custody;
mod inquiry;
#[cfg(test)]
mod tests;

pub use assignment::Assignment;
pub use check::Checker;
pub use copies::{CopyId, Others, Remark};
pub use custody::{Custody, Duty, Situation};
pub use inquiry::{Case, Inquiry, Verdict};

use super::report::{Contact, Finding, Report, Tenure};
use crate::{cluster::health::Standing, config::Decide};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Names of instances or of clusters.
type Names<'a> = BTreeSet<&'a Arc<str>>;

/// Who reaches what, by the reports of one view.
#[derive(Debug, Clone, Copy)]
pub struct Reach<'a> {
    reports: &'a BTreeMap<Arc<str>, Report>,
    leader: Option<&'a str>,
    /// Whose votes cause a failover.
    decide: Decide,
}

/// The numbers of clusters that an instance lacks. Earlier fields weigh more, and the least is best.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Handicap {
    /// Active clusters that no failover is about to leave.
    active: usize,
    /// Clusters that most instances reach, so that a failover could go there.
    reached_by_most: usize,
    all: usize,
}

impl<'a> Reach<'a> {
    /// `None`: an instance that copies runs an older release, which follows no finding. Then all work as that release does.
    pub fn of(
        reports: &'a BTreeMap<Arc<str>, Report>,
        leader: Option<&'a str>,
        decide: Decide,
    ) -> Option<Self> {
        let is_earlier = |report: &Report| report.copies.is_some() && report.contacts.is_none();
        (!reports.values().any(is_earlier)).then_some(Self { reports, leader, decide })
    }

    /// The instances that have probed a cluster, each with its contact.
    fn contacts(self, cluster: &str) -> impl Iterator<Item = (&'a Arc<str>, &'a Contact)> {
        let reports = self.reports.iter();
        reports.filter_map(move |(name, report)| Some((name, report.contacts.as_ref()?.get(cluster)?)))
    }

    /// The clusters that an instance has probed, each with its contact.
    fn contacts_of(self, instance: &str) -> impl Iterator<Item = (&'a Arc<str>, &'a Contact)> + use<'a> {
        self.reports.get(instance).into_iter().flat_map(|report| report.contacts.iter().flatten())
    }

    /// The newest one. All instances repeat it, so it outlasts the leader that has made it.
    fn finding(self, cluster: &str) -> Option<&'a Finding> {
        self.contacts(cluster).map(|(_, contact)| &contact.finding).max()
    }

    /// The instances that the leader has found cut off from a cluster, without those that have left since.
    fn found(self, cluster: &str) -> Names<'a> {
        let named = self.finding(cluster).into_iter().flat_map(|finding| &finding.cut_off);
        named.filter(|name| self.reports.contains_key(*name)).collect()
    }

    /// The instances that seem cut off from a cluster by the last probes. That is no finding: some notice an outage sooner than others.
    fn suspects(self, cluster: &str) -> Names<'a> {
        if self.count(cluster, true) == 0 {
            return Names::new();
        }
        self.contacts(cluster).filter(|(_, contact)| !contact.reaches).map(|(name, _)| name).collect()
    }

    /// Whether the last probes agree with the finding, so that no work is about to move.
    fn is_settled(self, cluster: &str) -> bool {
        self.suspects(cluster) == self.found(cluster)
    }

    fn has_answered(self, cluster: &str, check: u64) -> bool {
        self.contacts(cluster).all(|(_, contact)| contact.answered >= check)
    }

    /// The number of instances that reach a cluster, or that miss it.
    fn count(self, cluster: &str, reaches: bool) -> usize {
        self.contacts(cluster).filter(|(_, contact)| contact.reaches == reaches).count()
    }

    fn is_majority(self, cluster: &str, reaches: bool) -> bool {
        self.count(cluster, reaches) > self.count(cluster, !reaches)
    }

    fn is_active(self, cluster: &str) -> bool {
        self.contacts(cluster).any(|(_, contact)| contact.is_active)
    }

    /// Whether the instances whose votes count miss a cluster by their contacts. Their votes will follow if that lasts.
    fn is_given_up(self, cluster: &str) -> bool {
        match self.leader.filter(|_| self.decide == Decide::Leader) {
            Some(leader) => {
                self.contacts(cluster).any(|(name, contact)| **name == *leader && !contact.reaches)
            }
            None => self.is_majority(cluster, false),
        }
    }

    /// Whether a failover is likely to leave an active cluster.
    pub fn is_about_to_be_left(self, cluster: &str) -> bool {
        self.is_active(cluster) && self.is_given_up(cluster)
    }

    /// Whether the leader has found exactly half of the instances cut off from a cluster. Their votes cannot give it up.
    pub fn is_missed_by_half(self, cluster: &str) -> bool {
        let found = self.found(cluster).len();
        self.decide == Decide::Majority && found > 0 && 2 * found == self.contacts(cluster).count()
    }

    /// Whether the chain should move to a standby: exactly half of the instances have voted the active cluster lost, and most reach the standby.
    /// The leader reaches both, so it completes the copy first, and cancels the move if it cannot. Until then that half steps aside.
    pub fn breaks_tie(self, [active, standby]: [&str; 2]) -> bool {
        let has_lost = |name: &Arc<str>| {
            self.reports[name].clusters.get(active).is_some_and(|vote| vote.standing == Standing::Lost)
        };
        self.is_missed_by_half(active)
            && self.found(active).into_iter().all(has_lost)
            && self.is_settled(active)
            && self.is_majority(standby, true)
            && self.leader.is_some_and(|leader| self.reaches(leader, active) && self.reaches(leader, standby))
    }

    /// Whether the last probes of an instance have reached a cluster.
    pub fn reaches(self, instance: &str, cluster: &str) -> bool {
        self.contacts(cluster).any(|(name, contact)| **name == *instance && contact.reaches)
    }

    /// Whether the leader has found that an instance misses a cluster which others reach.
    pub fn is_cut_off(self, instance: &str, cluster: &str) -> bool {
        self.finding(cluster).is_some_and(|finding| finding.cut_off.contains(instance))
    }

    /// Whether such a finding is likely to follow.
    pub fn is_in_doubt(self, instance: &str, cluster: &str) -> bool {
        !self.is_cut_off(instance, cluster) && self.suspects(cluster).iter().any(|name| ***name == *instance)
    }

    /// The clusters from which an instance is cut off.
    pub fn cut_off_from(self, instance: &str) -> Names<'a> {
        let clusters = self.contacts_of(instance).map(|(cluster, _)| cluster);
        clusters.filter(|cluster| self.is_cut_off(instance, cluster)).collect()
    }

    fn handicap(self, lacking: &Names<'_>) -> Handicap {
        let stays_active = |cluster: &str| self.is_active(cluster) && !self.is_about_to_be_left(cluster);
        Handicap {
            active: lacking.iter().filter(|cluster| stays_active(cluster)).count(),
            reached_by_most: lacking.iter().filter(|cluster| self.is_majority(cluster, true)).count(),
            all: lacking.len(),
        }
    }

    /// Whether an instance should leave the lead to another one. `may_lead`: whether the one with this report could take it.
    ///
    /// This instance is judged by findings alone, and the others by their last probes too. So it cannot happen that all give way to each other.
    pub(super) fn has_better_leader(self, own: &str, may_lead: impl Fn(&Report) -> bool) -> bool {
        let mut lacking = self.cut_off_from(own);
        if self.decide == Decide::Leader {
            // With `decide: leader`, one that misses the active cluster keeps the lead, so that it can fail over.
            lacking.retain(|cluster| !self.is_active(cluster));
        }
        let handicap = self.handicap(&lacking);
        let is_better = |other: &Arc<str>| {
            let clusters = self.contacts_of(other).map(|(cluster, _)| cluster);
            let lacks =
                |cluster: &&Arc<str>| self.is_cut_off(other, cluster) || self.is_in_doubt(other, cluster);
            self.handicap(&clusters.filter(lacks).collect()) < handicap
        };
        let mut candidates = self.reports.iter().filter(|(name, report)| ***name != *own && may_lead(report));
        handicap != Handicap::default() && candidates.any(|(name, _)| is_better(name))
    }

    /// The instances that copy nothing between two clusters, because they lack one of them that the best instance has.
    ///
    /// At least one instance that has probed those clusters is not among them. Of equals the leader counts as the best.
    pub fn idle(self, clusters: [&Arc<str>; 2]) -> Names<'a> {
        let lacking = |instance: &str| -> Names<'_> {
            clusters.into_iter().filter(|cluster| self.is_cut_off(instance, cluster)).collect()
        };
        let has_probed =
            |name: &&Arc<str>| self.contacts_of(name).any(|(cluster, _)| clusters.contains(&cluster));
        let rank = |name: &&Arc<str>| (self.handicap(&lacking(name)), Some(&***name) != self.leader);
        let best = self.reports.keys().filter(has_probed).min_by_key(rank);
        let lacked_by_best = best.map(|best| lacking(best)).unwrap_or_default();
        self.reports.keys().filter(|name| !lacking(name).is_subset(&lacked_by_best)).collect()
    }

    /// The instance that waits for a chain's synchronous standby in place of `own`, which lacks only that: the leader, if it has both clusters.
    pub fn helper(
        self,
        own: &str,
        chain: &str,
        [active, standby]: [&str; 2],
    ) -> Option<(&'a Arc<str>, Tenure)> {
        let (leader, report) = self.reports.get_key_value(self.leader?)?;
        let is_needed = self.is_cut_off(own, standby) && !self.is_cut_off(own, active);
        let has_both = !self.is_cut_off(leader, standby) && !self.is_cut_off(leader, active);
        (is_needed && has_both && report.copies_chain(chain)).then_some((leader, report.tenure?))
    }

    /// Whether another instance can take all clients of `own`. That one has the same chains, and reaches the `needed` clusters and all that `own` reaches.
    pub fn has_substitute(self, own: &str, needed: &[&Arc<str>]) -> bool {
        let Some(mine) = self.reports.get(own) else { return false };
        let is_lost = |report: &Report, cluster: &str| {
            report.clusters.get(cluster).is_none_or(|vote| vote.standing == Standing::Lost)
        };
        // Of chains without replication, only the votes tell.
        let has_contact = |cluster: &str| self.contacts_of(own).any(|(name, _)| **name == *cluster);
        let others_reached =
            Vec::from_iter(mine.clusters.keys().filter(|name| !has_contact(name) && !is_lost(mine, name)));
        self.reports.iter().filter(|(name, _)| ***name != *own).any(|(name, report)| {
            mine.chains.keys().all(|chain| report.chains.contains_key(chain))
                && needed.iter().all(|cluster| !self.is_cut_off(name, cluster))
                && others_reached.iter().all(|cluster| !is_lost(report, cluster))
        })
    }
}

//! The checks of one cluster: the leader asks, each instance answers with probes that began after the question, and the leader makes a finding.
//!
//! A finding changes only for an instance that was in the same state when the check began and when it ended. A cluster that stalls for all
//! is missed by some sooner than by others. But all miss it in their answers to the check, so nobody is found cut off.

use super::Reach;
use crate::{
    Now,
    fleet::report::{Contact, Finding},
    limits::CHECK_WAIT,
};
use std::{collections::BTreeSet, sync::Arc};

/// One instance's part in the checks of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Checker {
    cluster: Arc<str>,
    /// Whether the last probes have reached it; `None`: they have said nothing yet.
    reaches: Option<bool>,
    /// No probe has ended within [`CHECK_WAIT`] of a question. That counts as a miss, so that no check stays open.
    is_overdue: bool,
    /// The highest check that this instance knows. It never falls.
    asked: u64,
    /// When it learnt of that one.
    asked_at: Now,
    /// At most `asked`.
    answered: u64,
    /// The newest one that it has read or made. Its check is at most `asked`.
    finding: Finding,
    /// Only on the leader, while it waits for the answers to `asked`: the suspects at the time of the question.
    open: Option<BTreeSet<Arc<str>>>,
}

impl Checker {
    /// Nothing is known of the cluster yet.
    pub fn new(cluster: Arc<str>) -> Self {
        let (reaches, asked, asked_at, answered, finding, open) = Default::default();
        Self { cluster, reaches, is_overdue: false, asked, asked_at, answered, finding, open }
    }

    /// The number of the first check that begins after now.
    pub fn next_check(&self) -> u64 {
        self.asked.saturating_add(1)
    }

    /// The instances that are cut off, by the newest finding.
    pub fn cut_off(&self) -> &BTreeSet<Arc<str>> {
        &self.finding.cut_off
    }

    /// On a follower: takes in the checks and findings of a view. Returns whether to probe now.
    pub fn follow(&mut self, reach: Reach<'_>, now: Now) -> bool {
        self.open = None;
        self.read(reach, now)
    }

    /// On the leader: the same, and it ends and begins checks. `wanted`: the highest check that an inquiry waits for.
    pub fn lead(&mut self, reach: Reach<'_>, wanted: u64, now: Now) -> bool {
        let is_asked_elsewhere = self.read(reach, now);
        if is_asked_elsewhere {
            // A former leader has asked. Its check begins anew, because nobody knows its suspects.
            self.open = None;
        }
        let suspects = BTreeSet::from_iter(reach.suspects(&self.cluster).into_iter().cloned());
        if reach.has_answered(&self.cluster, self.asked)
            && let Some(before) = self.open.take()
        {
            self.conclude(&before, &suspects);
        }
        let is_due = suspects != self.finding.cut_off || wanted > self.asked;
        if self.open.is_some() || !is_due {
            return is_asked_elsewhere;
        }
        (self.asked, self.asked_at, self.open) = (self.next_check(), now, Some(suspects));
        true
    }

    fn read(&mut self, reach: Reach<'_>, now: Now) -> bool {
        if let Some(newer) = reach.finding(&self.cluster).filter(|finding| **finding > self.finding) {
            self.finding = newer.clone();
        }
        let asked = reach.contacts(&self.cluster).map(|(_, contact)| contact.asked).max().unwrap_or(0);
        let highest = asked.max(self.finding.check);
        let is_new = highest > self.asked;
        if is_new {
            (self.asked, self.asked_at) = (highest, now);
        } else if self.answered < self.asked && now >= self.asked_at + CHECK_WAIT {
            (self.answered, self.is_overdue) = (self.asked, true);
        }
        is_new
    }

    fn conclude(&mut self, before: &BTreeSet<Arc<str>>, after: &BTreeSet<Arc<str>>) {
        let kept = self.finding.cut_off.iter().filter(|name| before.contains(*name) || after.contains(*name));
        let cut_off = before.intersection(after).chain(kept).cloned().collect();
        self.finding = Finding { check: self.asked, cut_off };
    }

    /// Takes in this instance's probes. `reached_since`: what those say that began at a time or later; `None`: too few have ended.
    pub fn note_probes(&mut self, reached_since: impl Fn(Now) -> Option<bool>) {
        self.reaches = reached_since(Now::ZERO).or(self.reaches);
        if reached_since(self.asked_at).is_some() {
            (self.answered, self.is_overdue) = (self.asked, false);
        }
    }

    /// For the report; `None`: the probes have said nothing yet.
    pub fn contact(&self, is_active: bool) -> Option<Contact> {
        let Self { asked, answered, .. } = *self;
        debug_assert!(answered <= asked && self.finding.check <= asked, "{self:?}");
        let reaches = self.reaches? && !self.is_overdue;
        Some(Contact { reaches, is_active, asked, answered, finding: self.finding.clone() })
    }
}

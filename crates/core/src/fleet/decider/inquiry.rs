//! Whether a synchronous standby falls out of sync because clients have waited too long for it.
//!
//! An instance *complains* to the leader when a client has waited for `copy.synchronous.timeout`. A wait does not show its cause: the standby,
//! the active cluster, or the links of one instance. So the leader has both clusters checked, and judges by the instances' answers.
//! A complaint comes again while the wait lasts. So it is not lost if the leader dismisses it, or dies.

use super::Reach;
use std::sync::Arc;

/// The checks that a complaint waits for. Both have begun after it arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inquiry {
    /// The active cluster, and the number of its check.
    pub active: (Arc<str>, u64),
    /// The same for the standby.
    pub standby: (Arc<str>, u64),
}

/// What the leader knows beside the answers.
#[derive(Debug, Clone, Copy)]
pub struct Case<'a> {
    /// The instances that copy the chain now.
    pub copiers: &'a [Arc<str>],
    /// They and the leader have been the same for `copy.synchronous.timeout`, so the wait was not spent on moving the work.
    pub had_time: bool,
}

/// The outcome of an [`Inquiry`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Some instance has not answered yet. It does so within [`CHECK_WAIT`](crate::limits::CHECK_WAIT), or its report expires in etcd.
    Open,
    /// The standby stays in sync, because a failover is about to need it.
    ActiveIsLost,
    /// It stays, because the copy is moving to instances that reach both clusters.
    WorkMoves,
    /// It leaves, because no copier reaches both clusters.
    Unreachable,
    /// It leaves, because the copiers reach both clusters and have had their time.
    TooSlow,
}

impl Verdict {
    /// Whether answers are to go on without the standby.
    pub fn is_upheld(self) -> bool {
        matches!(self, Self::Unreachable | Self::TooSlow)
    }
}

impl Inquiry {
    /// Judges by the reports of one view.
    pub fn verdict(&self, reach: Reach<'_>, case: Case<'_>) -> Verdict {
        let ((active, active_check), (standby, standby_check)) = (&self.active, &self.standby);
        // If all miss the standby already, waiting for its check would only delay clients.
        let is_missed_by_all = reach.count(standby, true) == 0;
        let knows_standby = is_missed_by_all || reach.has_answered(standby, *standby_check);
        if !knows_standby || !reach.has_answered(active, *active_check) {
            return Verdict::Open;
        }
        if reach.is_given_up(active) {
            return Verdict::ActiveIsLost;
        }
        let may_move = !reach.is_settled(active) || !reach.is_settled(standby);
        if may_move && !is_missed_by_all {
            // The next finding settles that, unless a link changes again meanwhile.
            return Verdict::WorkMoves;
        }
        match (reach.can_copy(case.copiers, [active, standby]), case.had_time) {
            (false, _) => Verdict::Unreachable,
            (true, false) => Verdict::WorkMoves,
            (true, true) => Verdict::TooSlow,
        }
    }
}

impl Reach<'_> {
    /// Whether one of these instances reaches both clusters.
    pub fn can_copy(self, copiers: &[Arc<str>], clusters: [&str; 2]) -> bool {
        copiers.iter().any(|copier| clusters.iter().all(|cluster| self.reaches(copier, cluster)))
    }
}

//! The time before a planned move: open transactions may end, for `transaction_wait` at most, and then the cluster *settles*.
//!
//! To settle is to answer the produces in flight while no other request begins, for [`SETTLE_WAIT`] at most. A produce without an answer
//! would be retried on the new cluster, although the old one may have written it. A cluster that loses quorum is left at once.

use super::{Action, Machine, Moment, Phase, Reason, next};
use crate::{Now, cluster::health::Standing, limits::SETTLE_WAIT};
use std::sync::Arc;

/// A planned move that has not begun.
#[derive(Debug, Clone)]
pub(super) struct Parting {
    pub(super) to: Arc<str>,
    pub(super) reason: Reason,
    pub(super) until: Now,
    /// As [`Machine::settling`].
    pub(super) settling: Option<u64>,
}

impl Machine {
    /// The cluster that a planned move leads to once open transactions and produces have ended.
    pub fn parting(&self) -> Option<&Arc<str>> {
        self.parting.as_ref().map(|parting| &parting.to)
    }

    /// The generation since which the active cluster settles.
    pub fn settling(&self) -> Option<u64> {
        self.parting.as_ref()?.settling
    }

    /// Sets whether the active cluster settles before a planned move. By default it does not.
    pub fn set_settles(&mut self, settles: bool) {
        self.settles = settles;
    }

    /// Leaves the active cluster as soon as its clients allow it.
    pub(super) fn part(&mut self, to: Arc<str>, reason: Reason, moment: &mut Moment<'_>) -> Vec<Action> {
        if !matches!(self.phase, Phase::Serving(_)) {
            return self.leave(Some(to), reason, None, moment);
        }
        self.parting =
            Some(Parting { to, reason, until: moment.now + self.rules.transaction_wait, settling: None });
        self.advance_parting(moment).unwrap_or_default()
    }

    /// Ends the wait for the produces of this generation, or (`None`) for transactions.
    pub(super) fn end_wait(&mut self, settling: Option<u64>, now: Now) {
        if let Some(parting) = self.parting.as_mut().filter(|parting| parting.settling == settling) {
            parting.until = now;
        }
    }

    /// The next step of a planned move that has waited long enough.
    pub(super) fn advance_parting(&mut self, moment: &mut Moment<'_>) -> Option<Vec<Action>> {
        let parting = self.parting.take_if(|parting| parting.until <= moment.now)?;
        let can_answer = self.active().is_some_and(|active| self.standing(active) == Standing::Quorum);
        if !self.settles || !can_answer || parting.settling.is_some() {
            return Some(self.leave(Some(parting.to), parting.reason, None, moment));
        }
        let generation = next(moment.generation);
        self.parting =
            Some(Parting { until: moment.now + SETTLE_WAIT, settling: Some(generation), ..parting });
        Some(vec![Action::Announce { generation }])
    }
}

//! The first steps of a planned switch, during which the old cluster still serves: groups are formed, open transactions end, and then it *settles*.
//!
//! To settle is to answer the produces in flight while no other request begins. A produce without an answer would be retried on the new
//! cluster, although the old one may have written it. A cluster that loses quorum is left at once.

use super::{
    Action, Machine, Moment, Phase, Reason,
    moves::{Kind, Move, Step, Turn},
    next,
};
use crate::{Now, cluster::health::Standing};
use std::sync::Arc;

/// A planned move that has not begun.
#[derive(Debug, Clone)]
pub(super) struct Parting {
    pub(super) to: Arc<str>,
    pub(super) reason: Reason,
    pub(super) moving: Move,
}

impl Machine {
    /// The cluster that a planned move leads to once open transactions and produces have ended.
    pub fn parting(&self) -> Option<&Arc<str>> {
        self.parting.as_ref().map(|parting| &parting.to)
    }

    /// Whether that move waits until groups are formed on its target.
    pub fn is_forming(&self) -> bool {
        self.parting.as_ref().is_some_and(|parting| parting.moving.step() == Step::Form)
    }

    /// Whether that move has come so far that no transaction may begin.
    pub fn holds_transactions(&self) -> bool {
        self.parting.is_some() && !self.is_forming()
    }

    /// Sets whether a planned move begins with forming groups. By default it does not.
    pub fn set_forms(&mut self, forms: bool) {
        self.forms = forms;
    }

    /// The generation since which the active cluster settles.
    pub fn settling(&self) -> Option<u64> {
        self.parting.as_ref()?.moving.at(Step::Hold)
    }

    /// Sets whether the active cluster settles before a planned move. By default it does not.
    pub fn set_settles(&mut self, settles: bool) {
        self.settles = settles;
    }

    /// Whether an automatic failback that does not hold produces yet would be cancelled in its fence.
    ///
    /// The lag of the copy does not count here: the open transactions that the move waits for can cause it.
    pub fn is_failback_futile(&self) -> bool {
        let Some((parting, active)) = self.parting.as_ref().zip(self.active()) else { return false };
        let can_arrive =
            self.standing(&parting.to) == Standing::Quorum && self.are_steady(active, &parting.to);
        parting.reason == Reason::Failback && parting.moving.step() < Step::Hold && !can_arrive
    }

    /// Ends that failback. The next one waits for `hold` again.
    pub(super) fn withdraw_failback(&mut self, moment: &mut Moment<'_>) -> Vec<Action> {
        (self.activated, self.parting) = (moment.now, None);
        vec![Action::Announce { generation: next(moment.generation) }]
    }

    /// Leaves the active cluster as soon as its clients allow it.
    pub(super) fn part(&mut self, to: Arc<str>, reason: Reason, moment: &mut Moment<'_>) -> Vec<Action> {
        if !matches!(self.phase, Phase::Serving(_)) {
            return self.leave(Some(to), reason, None, moment);
        }
        let forms = self.forms && !self.is_rescue(&to, reason);
        self.parting = Some(self.new_parting((to, reason), forms, None, moment.now));
        self.advance_parting(moment).unwrap_or_default()
    }

    /// A switch that holds produces since the generation `settling`, or (`None`) forms groups or waits for transactions.
    pub(super) fn new_parting(
        &self,
        (to, reason): (Arc<str>, Reason),
        forms: bool,
        settling: Option<u64>,
        now: Now,
    ) -> Parting {
        let moving = match settling {
            Some(generation) => Move::new(Kind::Switch, Step::Hold, generation, now),
            None if forms => Move::new(Kind::Switch, Step::Form, self.since, now),
            // Transactions on unavailable partitions do not end, so the usual wait would only stop the others.
            None if self.is_rescue(&to, reason) => Move::new(Kind::Switch, Step::Prepare, self.since, now),
            None => Move::new(Kind::Switch, Step::Prepare, self.since, now)
                .with_deadline(now + self.rules.transaction_wait),
        };
        Parting { to, reason, moving }
    }

    /// Hands over the planned move whose fence has just begun.
    pub fn take_move(&mut self) -> Option<Move> {
        self.fenced.take()
    }

    pub(super) fn complete(&mut self, step: Step, generation: u64, now: Now) {
        self.parting.iter_mut().for_each(|parting| parting.moving.complete(step, generation, now));
    }

    /// The next step of a planned move that has waited long enough.
    pub(super) fn advance_parting(&mut self, moment: &mut Moment<'_>) -> Option<Vec<Action>> {
        let turn = self.parting.as_ref()?.moving.turn(moment.now)?;
        let mut parting = self.parting.take()?;
        if turn == Turn::Enter(Step::Prepare) {
            self.parting = Some(self.new_parting((parting.to, parting.reason), false, None, moment.now));
            return self.advance_parting(moment);
        }
        let can_answer = self.active().is_some_and(|active| self.standing(active) == Standing::Quorum);
        if !self.settles || !can_answer || turn != Turn::Enter(Step::Hold) {
            let is_rescue = self.is_rescue(&parting.to, parting.reason);
            if parting.reason == Reason::QuorumLost && !is_rescue {
                // The cluster has recovered, or the standby is no longer in sync.
                return Some(vec![Action::Announce { generation: next(moment.generation) }]);
            }
            let actions = self.leave(Some(parting.to), parting.reason, None, moment);
            if let Phase::Closing(left, deadline) = &mut self.phase
                && is_rescue
            {
                (left.is_rescue, *deadline) =
                    (true, moment.now + self.rules.catch_up + 6 * crate::limits::FENCE_WAIT);
            }
            parting.moving.enter(Step::Fence, self.since, moment.now);
            self.fenced = Some(parting.moving);
            return Some(actions);
        }
        let generation = next(moment.generation);
        parting.moving.enter(Step::Hold, generation, moment.now);
        self.parting = Some(parting);
        Some(vec![Action::Announce { generation }])
    }
}

//! The time before a planned move: open transactions may end first, for `transaction_wait` at most.
//!
//! The cluster serves on meanwhile; only new transactions wait, which is for the control plane to see to. A cluster that loses quorum is
//! left at once.

use super::{Action, Machine, Moment, Phase, Reason};
use crate::Now;
use std::sync::Arc;

/// A planned move that has not begun.
#[derive(Debug, Clone)]
pub(super) struct Parting {
    pub(super) to: Arc<str>,
    pub(super) reason: Reason,
    pub(super) until: Now,
}

impl Machine {
    /// The cluster that a planned move leads to once open transactions have ended.
    pub fn parting(&self) -> Option<&Arc<str>> {
        self.parting.as_ref().map(|parting| &parting.to)
    }

    /// Leaves the active cluster as soon as its transactions allow it.
    pub(super) fn part(&mut self, to: Arc<str>, reason: Reason, moment: &mut Moment<'_>) -> Vec<Action> {
        let wait = self.rules.transaction_wait;
        if wait.is_zero() || !matches!(self.phase, Phase::Serving(_)) {
            return self.leave(Some(to), reason, None, moment);
        }
        self.parting = Some(Parting { to, reason, until: moment.now + wait });
        Vec::new()
    }

    /// No transaction is open any more, and none begins.
    pub(super) fn end_transactions(&mut self, now: Now) {
        if let Some(parting) = &mut self.parting {
            parting.until = now;
        }
    }

    /// The planned move that has waited long enough.
    pub(super) fn parted(&mut self, now: Now) -> Option<(Arc<str>, Reason)> {
        let parting = self.parting.take_if(|parting| parting.until <= now)?;
        Some((parting.to, parting.reason))
    }
}

//! When a large state is [amended](crate::state::amendment): while clients wait for it. Soon afterwards it is written whole, because older
//! releases read only that.

use super::{chain::Chain, chain_logs::ChainLogs};
use crate::state::Hints;
use pointsman_core::Now;
use std::time::Duration;

/// A whole write follows the last wait after this time, so that it delays no client that is going on.
const CALM: Duration = Duration::from_secs(1);
/// A process that is being stopped or replaced has ended after this time.
pub(super) const ENDING: Duration = Duration::from_secs(15);
/// An instance of an older release may come back for so long. It could not register while the state is amended.
pub(super) const OLDER_RELEASE: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Amending {
    until: Now,
    forbidden_until: Now,
    /// Those of the newest state.
    pub(super) hints: Hints,
}

impl Amending {
    /// Clients wait for the next write.
    pub(super) fn hurry(&mut self, now: Now) {
        self.until = now + CALM;
    }

    pub(super) fn forbid(&mut self, until: Now) {
        self.forbidden_until = until.max(self.forbidden_until);
    }

    pub(super) fn may_amend(&self, now: Now) -> bool {
        (self.forbidden_until..self.until).contains(&now)
    }

    pub(super) fn is_whole_due(&self, now: Now) -> bool {
        self.hints.may_amend && !self.may_amend(now)
    }
}

impl Chain {
    /// Whether clients wait for the steps of a move.
    pub(super) fn holds_clients(&self) -> bool {
        self.machine.switching()
            || self.machine.settling().is_some()
            || self.one_log.as_ref().is_some_and(ChainLogs::is_switching)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_write_follows_soon_and_at_once_for_an_older_release() {
        let (mut amending, now) = (Amending::default(), Now::from_secs(5));
        assert!(!amending.may_amend(now) && !amending.is_whole_due(now));
        amending.hurry(now);
        amending.hints.may_amend = amending.may_amend(now);
        assert_eq!([now, now + CALM].map(|at| amending.is_whole_due(at)), [false, true]);

        amending.forbid(now + OLDER_RELEASE);
        amending.forbid(now + ENDING);

        assert!(amending.is_whole_due(now));
        amending.hurry(now + OLDER_RELEASE);
        assert_eq!([ENDING, OLDER_RELEASE].map(|later| amending.may_amend(now + later)), [false, true]);
    }
}

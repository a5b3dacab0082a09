//! Who does the work that answers wait for, and whether they have had the time to do it.

use crate::Now;
use std::{sync::Arc, time::Duration};

/// An assignment *excuses* a wait if that gets the verdict [`WorkMoves`](super::Verdict::WorkMoves).
/// After so many assignments in a row that have each excused one, the next gets no time. A link that flaps would otherwise keep a
/// slow standby in sync, and clients waiting, for ever.
const EXCUSES: u32 = 3;

/// What the leader remembers of the copy to one standby. It is not stored, so a leader that dies takes its count of excuses with it.
#[derive(Debug, Clone, Default)]
pub struct Assignment {
    /// The number of the leader's election. The leader copies commits and transactions, so a new one is a new assignment.
    election: u64,
    copiers: Vec<Arc<str>>,
    /// When either of those last changed.
    since: Now,
    /// Whether a wait was put down to moving work since then.
    has_excused: bool,
    /// How many assignments in a row before this one have excused a wait.
    excuses: u32,
}

impl Assignment {
    /// Takes the present leader and copiers.
    pub fn update(&mut self, election: u64, copiers: Vec<Arc<str>>, now: Now) {
        if (election, &copiers) != (self.election, &self.copiers) {
            let excuses = if self.has_excused { self.excuses.saturating_add(1) } else { 0 };
            *self = Self { election, copiers, since: now, has_excused: false, excuses };
        }
    }

    /// The instances that copy.
    pub fn copiers(&self) -> &[Arc<str>] {
        &self.copiers
    }

    /// A wait was put down to moving work.
    pub fn note_excuse(&mut self) {
        self.has_excused = true;
    }

    /// See [`Case::had_time`](super::Case::had_time).
    pub fn had_time(&self, timeout: Duration, now: Now) -> bool {
        now >= self.since + timeout || self.excuses >= EXCUSES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_assignment_gets_its_time_until_several_in_a_row_have_excused_a_wait() {
        let (mut assignment, timeout) = (Assignment::default(), Duration::from_secs(5));

        let had_time = [1, 2, 3, 4, 5].map(|election| {
            let now = Now::from_secs(election);
            assignment.update(election, Vec::new(), now);
            assert!(assignment.had_time(timeout, now + timeout));
            let had_time = assignment.had_time(timeout, now);
            if !had_time {
                assignment.note_excuse();
            }
            had_time
        });

        assert_eq!(had_time, [false, false, false, true, false]);
    }
}

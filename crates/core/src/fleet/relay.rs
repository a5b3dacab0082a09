//! The way of a command to the leader, for switches and migrations alike.
//!
//! The instance that gets a command puts it into its report, and the leader answers in its own. So instances need no connection to each other.
//! A command is addressed to one election, and its leader remembers it. So it is carried out at most once.

use crate::{Now, failover::Refusal, limits::FLEET_COMMAND_WAIT};
use std::{collections::VecDeque, sync::Arc};

/// Ids of commands that a leader keeps. An instance that was paused may ask again.
const REMEMBERED: usize = 1_000;

/// The leader, as an instance has last read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Addressee {
    /// Its election; `None`: there is no leader.
    pub election: Option<u64>,
    /// The instance holds its lease, so this is recent.
    pub is_recent: bool,
    /// The instance itself decides by that election.
    pub is_self: bool,
}

/// A command that waits for the leader's answer, or a question that waits for those of all instances.
#[derive(Debug)]
pub struct Relayed {
    election: Option<u64>,
    until: Now,
}

/// The commands that an instance has taken as the leader.
#[derive(Debug, Default)]
pub struct Inbox(VecDeque<Arc<str>>);

impl Relayed {
    /// A command that is given now.
    pub fn new(now: Now) -> Self {
        Self::until(now + FLEET_COMMAND_WAIT)
    }

    /// A question with a deadline of its own.
    pub fn until(until: Now) -> Self {
        Self { election: None, until }
    }

    /// The election that it is addressed to; `None`: there was no leader yet, and it is in no report.
    pub fn election(&self) -> Option<u64> {
        self.election
    }

    /// Whether its time is over. Only that ends a question to all instances.
    pub fn is_overdue(&self, now: Now) -> bool {
        now >= self.until
    }

    /// Goes on waiting for an answer, and addresses the command to the first leader that is known.
    ///
    /// # Errors
    /// No answer will come. After [`Refusal::NoLeader`] nothing has changed; after [`Refusal::NoAnswer`] that is unknown.
    pub fn wait(&mut self, leader: Addressee, now: Now) -> Result<(), Refusal> {
        self.election = self.election.or(leader.election.filter(|_| leader.is_recent));
        match self.election {
            Some(_) if self.election != leader.election || self.is_overdue(now) => Err(Refusal::NoAnswer),
            None if self.is_overdue(now) => Err(Refusal::NoLeader),
            _ => Ok(()),
        }
    }
}

impl Inbox {
    /// Whether this instance has to carry out a command of a report now. That is so only once for each id.
    pub fn take(&mut self, id: &str, election: u64, leader: Addressee) -> bool {
        let is_new =
            leader.is_self && leader.election == Some(election) && self.0.iter().all(|of| **of != *id);
        if is_new {
            self.0.push_front(id.into());
            self.0.truncate(REMEMBERED);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(election: u64) -> Addressee {
        Addressee { election: Some(election), is_recent: true, is_self: true }
    }

    #[test]
    fn a_command_is_not_passed_on_to_the_next_leader() {
        let mut command = Relayed::new(Now::ZERO);
        let outcomes = [7, 7, 8].map(|election| command.wait(leader(election), Now::ZERO));
        assert_eq!((outcomes, command.election()), ([Ok(()), Ok(()), Err(Refusal::NoAnswer)], Some(7)));
    }

    #[test]
    fn a_command_without_a_recent_leader_is_known_to_have_changed_nothing() {
        let (mut command, stale) = (Relayed::new(Now::ZERO), Addressee { is_recent: false, ..leader(7) });
        let outcomes = [Now::ZERO, FLEET_COMMAND_WAIT].map(|now| command.wait(stale, now));
        assert_eq!((outcomes, command.election()), ([Ok(()), Err(Refusal::NoLeader)], None));
    }

    #[test]
    fn only_the_addressed_leader_takes_a_command_and_only_once() {
        let (mut inbox, follower) = (Inbox::default(), Addressee { is_self: false, ..leader(7) });
        let taken = [follower, leader(8), leader(7), leader(7)].map(|leader| inbox.take("id", 7, leader));
        assert_eq!(taken, [false, false, true, false]);
    }
}

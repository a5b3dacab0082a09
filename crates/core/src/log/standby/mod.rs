//! The copy of one partition on one standby, as a state machine (`docs/decisions/0048-the-copy-is-checked.md`).
//!
//! Its state is the stored [`Stage`] and a [`Memory`] that may be lost at any time. [`Facts::step`] returns the next [`Step`], or a
//! [`Question`] that the caller has to answer first. It takes nothing about a cluster's records from memory.
//!
//! ```text
//!  Absent ──▶ FirstCopy ◀── lacks history or tombstones ──┐
//!                 │                                       │
//!                 └── near the end ──▶ Following ─────────┘
//!                                       │  ▲  │
//!                              a switch │  │  │ other records than the active cluster has
//!                                       ▼  │  ▼
//!                              Late, Void ─┴─ Foreign          both end when their records are delivered
//! ```

mod begin;
mod comparison;
mod facts;
mod history;
mod memory;
mod probe;
mod rejoin;
mod resume;
mod step;
#[cfg(test)]
mod tests;
mod verdict;

pub use facts::{Answers, Condition, Facts, Policy, Question, Retention, Role};
pub use memory::{Delivered, Finding, Memory};
pub use probe::Probe;
pub use step::{Cause, Halt, Holes, Step};
pub use verdict::{Evidence, Flaw};

use super::Stage;
use facts::Asked;

impl Facts {
    /// Decides what follows for the copy.
    ///
    /// # Errors
    /// What has to be added to [`Facts::answers`] first.
    pub fn step(&self) -> Asked<Step> {
        let Some(places) = self.places() else {
            return if self.is_wanted { self.begin() } else { Ok(Step::Halt(Halt::Excluded)) };
        };
        let stage = places.stage();
        match stage {
            Stage::Late(from) | Stage::Void(from) | Stage::Foreign(from) => return self.rejoin(places, from),
            // The standby has deleted a span.
            Stage::FirstCopy | Stage::Following if self.kept() != self.log => {
                return Ok(self.store(places.clone(), None));
            }
            _ => {}
        }
        if !self.is_wanted {
            return Ok(self.stop(Halt::Excluded, None));
        }
        match stage {
            Stage::Absent => self.begin(),
            Stage::Closed => Ok(self.continued(places, places.end(self.target.end), None)),
            _ => self.resume(places),
        }
    }
}

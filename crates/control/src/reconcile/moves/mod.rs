//! Carries [moves](pointsman_core::failover::moves) out, on a single instance and on the leader of a fleet.
//!
//! | step | of a chain | of migrating topics (`topics.rs`) |
//! | --- | --- | --- |
//! | prepare | `prepare.rs` | the job, and a barrier for fetches |
//! | hold | `hold.rs` | `hold.rs` |
//! | fence | `fence.rs` | |
//! | measure | `one_log/switch.rs` | the job |
//! | store | `store.rs` | `store.rs` |
//!
//! The failover machine owns the move of a chain up to its fence, because a loss of quorum can replace it. Then the chain's logs own it.
//! `faults.rs` has what follows if the last two steps fail.

mod faults;
mod fence;
mod form;
mod hold;
mod prepare;
mod recovery;
mod rescue;
mod store;
mod topics;

use super::reconciler::Reconciler;
use pointsman_core::{
    Now,
    failover::{
        Input,
        moves::{Kind, Move, Step, Turn},
    },
    limits::SETTLE_WAIT,
};

impl Reconciler {
    /// Goes on with the move of a chain when all instances are ready for its next step.
    pub(super) fn advance_chain(&mut self, at: usize) {
        self.check_store_fault(at);
        self.check_outage(at);
        self.check_placeholders(at);
        self.check_transactions(at);
        self.await_answers(at);
        if let Some(generation) =
            self.chains[at].machine.settling().filter(|since| self.has_settled(at, *since))
        {
            self.step(at, Input::Settled { generation });
        }
        let Some(moving) = self.in_place(at).filter(|_| !self.follows()) else { return };
        let (step, generation) = (moving.step(), moving.generation());
        match step {
            Step::Hold if self.has_settled(at, generation) => self.complete_step(at, step, generation),
            Step::Fence if self.is_confirmed(generation) => self.complete_step(at, step, generation),
            _ => self.take_turn(at),
        }
    }

    /// Begins a move that takes clusters in, or corrects their spans.
    pub(super) fn move_in_place(&mut self, at: usize, now: Now) {
        let Some(logs) = &mut self.chains[at].one_log else { return };
        logs.moving = Some(Move::new(Kind::InPlace, Step::Hold, self.generation + 1, now));
        self.publish_next();
        self.await_answers(at);
    }

    /// When the moves that no failover machine times are overdue.
    pub(super) fn move_deadlines(&self) -> impl Iterator<Item = Now> {
        let migration = self.migration.step.as_ref().map(|step| step.moving);
        (0..self.chains.len()).filter_map(|at| self.in_place(at)).chain(migration).map(|of| of.deadline())
    }

    fn in_place(&self, at: usize) -> Option<Move> {
        self.chains[at].one_log.as_ref()?.in_place()
    }

    /// The work of a step is done for the logs of a chain.
    pub(super) fn complete_step(&mut self, at: usize, step: Step, generation: u64) {
        let moving = self.chains[at].one_log.as_mut().and_then(|logs| logs.moving.as_mut());
        if let Some(moving) = moving.filter(|of| of.at(step) == Some(generation)) {
            moving.complete(step, generation, self.around.clock.now());
            self.take_turn(at);
        }
    }

    fn take_turn(&mut self, at: usize) {
        let (chain, now) = (&mut self.chains[at], self.around.clock.now());
        let Some(logs) = &mut chain.one_log else { return };
        let Some(moving) = &mut logs.moving else { return };
        let generation = moving.generation();
        match moving.turn(now) {
            None | Some(Turn::Enter(Step::Form | Step::Prepare | Step::Hold)) => {}
            // Otherwise one instance could fetch by the old spans what another has produced by the new ones. A single one stays in its hold.
            // The fence also waits out an instance that does not confirm the hold, so a fleet need not give up.
            Some(Turn::Enter(Step::Fence) | Turn::GiveUp) if self.fleet.is_some() => {
                moving.enter(Step::Fence, self.generation + 1, now);
                self.publish_next();
            }
            Some(Turn::Enter(Step::Fence | Step::Measure)) => self.measure(at, generation),
            Some(Turn::Enter(Step::Store)) => {
                moving.enter(Step::Store, generation, now);
                self.store_logs(at, generation);
            }
            Some(Turn::Release) => self.release_logs(at, generation),
            Some(Turn::GiveUp) => {
                tracing::warn!(
                    virtual_cluster = chain.id.name(),
                    "produces are still in flight after {SETTLE_WAIT:?}; the switch in place is tried again later"
                );
                logs.interrupt();
                logs.retry_at = now + chain.rules.hold;
                logs.late.cancel();
                self.publish_next();
            }
        }
    }
}

//! A *move* takes the producers of some topics to another span or cluster. Switch, failover, migration and evacuation share its steps:
//!
//! | kind | form | prepare | hold | fence | measure | store |
//! | --- | --- | --- | --- | --- | --- | --- |
//! | [`Kind::Switch`] | goes on | goes on | goes on | gives up | waits | waits |
//! | [`Kind::Failover`] | | | | waits | waits | waits |
//! | [`Kind::InPlace`] | | | gives up, except in a fleet | waits | waits | waits |
//! | [`Kind::Migration`] | | gives up | gives up | | waits | waits |
//!
//! An empty cell is a step that the move does not have. "Goes on" and "gives up" say what follows if the step is overdue. Where it "waits",
//! the step has no deadline, but its reads and writes do. A move that gives up has changed no log.
//!
//! A *log* is the sequence of offsets that clients see for a partition. It consists of *spans*, each a range of offsets on one cluster.
//! A move ends the last span of each log, and opens one on the target. A chain whose clients see the brokers' own offsets has no logs, so
//! it has nothing to measure, and its clients go on after the fence.
//!
//! In a fleet the leader owns a move, and instances serve only by what etcd has. If the leader of a failover dies, the next one starts from that:
//!
//! | it dies | etcd has | clients | the next leader |
//! | --- | --- | --- | --- |
//! | before the fence | the old active cluster | use that | decides again, by what the probes of all instances say |
//! | in the fence, which ends with the choice of a target | the fence: no active cluster | wait | waits until all instances have confirmed the fence or lost their lease. It chooses a target, and measures |
//! | while it measures, or before its write to etcd | the target, with the old logs | wait | measures for that target. Its logs may differ from its predecessor's, but no client has seen those |
//! | after that write | the target with the new logs, which one transaction writes | go on, on each instance that has read them | copies the state to the clusters |

use crate::{
    Now,
    limits::{FENCED_ENDS_WAIT, FORM_WAIT, SETTLE_WAIT},
};

/// A move in progress. Its owner does the work of each step, reports the end of it, and asks what follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Move {
    kind: Kind,
    step: Step,
    /// The generation that began the step. A report about another one is void.
    generation: u64,
    until: Now,
    is_complete: bool,
    quiet_since: Option<Now>,
}

/// What moves, and why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// All topics of a chain leave a cluster that could go on serving.
    Switch,
    /// They leave a lost cluster, without waiting for its answers.
    Failover,
    /// They stay on their cluster, and the logs get further spans for records on another one, such as those that a returned cluster has kept.
    InPlace,
    /// Some topics go to another chain. An evacuation is a series of these.
    Migration,
}

/// The steps in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// Pointsman joins the groups on the target in the place of their members, so that those need no rebalance there. Clients notice nothing.
    Form,
    /// Work that must not cross the move ends: transactions, or fetches of a former span.
    Prepare,
    /// Produces in flight are answered, and no other begins.
    Hold,
    /// No cluster serves, and every connection learns that.
    Fence,
    /// The ends of the logs are read, and new logs are made of them.
    Measure,
    /// The new logs are stored and copied to the clusters.
    Store,
}

/// What follows a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// The owner [enters](Move::enter) this step.
    Enter(Step),
    /// Clients go on with the new logs.
    Release,
    /// Clients go on as before.
    GiveUp,
}

impl Move {
    /// A move that begins with this step, or that another instance has brought so far.
    pub fn new(kind: Kind, step: Step, generation: u64, now: Now) -> Self {
        let until = match (kind, step) {
            (_, Step::Form) => now + FORM_WAIT,
            (_, Step::Prepare | Step::Hold) => now + SETTLE_WAIT,
            _ => Now::MAX,
        };
        Self { kind, step, generation, until, is_complete: false, quiet_since: None }
    }

    /// The same move with another deadline for its step.
    #[must_use]
    pub fn with_deadline(self, until: Now) -> Self {
        Self { until, ..self }
    }

    /// Begins a later step.
    pub fn enter(&mut self, step: Step, generation: u64, now: Now) {
        debug_assert!(step > self.step, "{self:?} goes back to {step:?}");
        *self = Self { quiet_since: self.quiet_since, ..Self::new(self.kind, step, generation, now) };
    }

    /// The work of a step is done.
    pub fn complete(&mut self, step: Step, generation: u64, now: Now) {
        if self.at(step) == Some(generation) && !self.is_complete {
            self.is_complete = true;
            self.quiet_since = self.quiet_since.or((step == Step::Hold).then_some(now));
        }
    }

    /// The fence has passed, but the old cluster has not reported all end offsets. From the first such report on, the step has a deadline.
    pub fn miss_ends(&mut self, now: Now) {
        self.until = self.until.min(now + FENCED_ENDS_WAIT);
    }

    /// What follows now; `None`: the step goes on.
    pub fn turn(&self, now: Now) -> Option<Turn> {
        let next = match (self.kind, self.step) {
            (_, Step::Form) => Turn::Enter(Step::Prepare),
            (_, Step::Prepare) => Turn::Enter(Step::Hold),
            (Kind::Migration, Step::Hold) | (_, Step::Fence) => Turn::Enter(Step::Measure),
            (_, Step::Hold) => Turn::Enter(Step::Fence),
            (_, Step::Measure) => Turn::Enter(Step::Store),
            (_, Step::Store) => Turn::Release,
        };
        // An operator must be able to leave a slow cluster. Going on after an overdue step aborts transactions and repeats
        // records, but reorders none.
        let goes_on = self.is_complete || (self.kind == Kind::Switch && self.step <= Step::Hold);
        (self.is_complete || now >= self.until).then_some(if goes_on { next } else { Turn::GiveUp })
    }

    /// What moves.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// The present step.
    pub fn step(&self) -> Step {
        self.step
    }

    /// The generation that began the present step.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// That generation, if the move is at this step.
    pub fn at(&self, step: Step) -> Option<u64> {
        (self.step == step).then_some(self.generation)
    }

    /// When the present step is overdue.
    pub fn deadline(&self) -> Now {
        self.until
    }

    /// Since when no produce has been in flight. Only then are the ends of the old logs final.
    pub fn quiet_since(&self) -> Option<Now> {
        self.quiet_since
    }
}

#[cfg(test)]
mod tests {
    use super::{Step::*, *};

    #[test]
    fn each_kind_takes_the_steps_of_the_table() {
        let table: [(Kind, &[Step]); 4] = [
            (Kind::Switch, &[Prepare, Hold, Fence, Measure, Store]),
            (Kind::Failover, &[Fence, Measure, Store]),
            (Kind::InPlace, &[Hold, Fence, Measure, Store]),
            (Kind::Migration, &[Prepare, Hold, Measure, Store]),
        ];
        for (kind, steps) in table {
            let mut moving = Move::new(kind, steps[0], 1, Now::ZERO);
            for two in steps.windows(2) {
                moving.complete(two[0], 0, Now::ZERO);
                moving.complete(two[1], 1, Now::ZERO);
                assert_eq!(moving.turn(Now::ZERO), None, "reports about other steps are void");
                moving.complete(two[0], 1, Now::ZERO);
                assert_eq!(moving.turn(Now::ZERO), Some(Turn::Enter(two[1])));
                moving.enter(two[1], 1, Now::ZERO);
            }
            moving.complete(Store, 1, Now::ZERO);
            assert_eq!(moving.turn(Now::ZERO), Some(Turn::Release));
            assert_eq!(moving.quiet_since().is_some(), steps.contains(&Hold));
        }
    }

    #[test]
    fn only_a_switch_goes_on_with_produces_in_flight() {
        let overdue = |kind| Move::new(kind, Hold, 1, Now::ZERO).turn(SETTLE_WAIT);
        assert_eq!(overdue(Kind::Switch), Some(Turn::Enter(Fence)));
        assert_eq!([Kind::InPlace, Kind::Migration].map(overdue), [Some(Turn::GiveUp); 2]);
    }

    #[test]
    fn a_switch_gives_up_without_the_ends_of_the_old_logs() {
        let mut moving = Move::new(Kind::Switch, Fence, 1, Now::ZERO);
        moving.miss_ends(Now::ZERO);
        moving.miss_ends(FENCED_ENDS_WAIT / 2);
        assert_eq!(moving.turn(FENCED_ENDS_WAIT / 2), None);
        assert_eq!(moving.turn(FENCED_ENDS_WAIT), Some(Turn::GiveUp));
    }
}

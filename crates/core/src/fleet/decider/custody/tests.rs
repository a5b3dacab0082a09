//! All orders of the events of one partition in a fleet of three: the leader, the follower that has it in its share, and a bystander.

use super::*;
use crate::{
    fleet::{CopyReport, Others, PartitionSet},
    support::search::{Next, explore},
};
use std::sync::Arc;

const LEADER: usize = 0;
const OWNER: usize = 1;
const BYSTANDER: usize = 2;

/// What is wrong with the partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    None,
    /// It needs a new place, which only the leader stores.
    Place,
    /// The owner does not reach its broker.
    Link,
    /// The leader does not.
    LeadersLink,
    /// It needs an operator.
    Refusal,
}

/// What an instance has written to etcd.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Written {
    is_troubled: bool,
    is_stopped: bool,
    is_taken: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Instance {
    custody: Custody,
    needs_operator: bool,
    written: Written,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    cause: Cause,
    instances: [Instance; 3],
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Cause(Cause),
    Work(usize),
    Review(usize),
    Write(usize),
    Read(usize),
}

impl Written {
    fn report(self) -> Arc<CopyReport> {
        let set = |has: bool| PartitionSet::of(has.then_some(("orders", 0)));
        let [troubled, stopped, taken] = [self.is_troubled, self.is_stopped, self.is_taken].map(set);
        let reasons = self.is_stopped.then(|| ("orders".into(), "denied".into())).into_iter().collect();
        Arc::new(CopyReport { troubled, stopped, reasons, taken, ..CopyReport::default() })
    }
}

impl World {
    fn duty(&self, at: usize) -> Duty {
        let Instance { custody, needs_operator, .. } = &self.instances[at];
        match at {
            OWNER => custody.duty_of_follower(*needs_operator),
            _ if custody.is_taken() => Duty::Copy,
            _ => Duty::Leave,
        }
    }

    fn work(&mut self, at: usize) {
        let (duty, instance) = (self.duty(at), &mut self.instances[at]);
        instance.needs_operator = duty == Duty::Copy && self.cause == Cause::Refusal;
        match (duty, self.cause) {
            (Duty::Copy | Duty::Survey, Cause::Place | Cause::Link) if at == OWNER => {
                instance.custody.note_stuck();
            }
            (Duty::Copy, Cause::LeadersLink) if at == LEADER => instance.custody.note_stuck(),
            (Duty::Survey | Duty::Leave, _) => instance.custody.note_left(),
            (Duty::Copy, Cause::Refusal) => {}
            (Duty::Copy, Cause::None | Cause::Link | Cause::LeadersLink) => instance.custody.note_progress(),
            (Duty::Copy, Cause::Place) => {
                instance.custody.note_progress();
                self.cause = Cause::None;
            }
        }
    }

    fn apply(&mut self, event: Event) {
        match event {
            Event::Cause(cause) => self.cause = cause,
            Event::Work(at) => self.work(at),
            Event::Review(at) => {
                let Instance { custody, needs_operator, .. } = &mut self.instances[at];
                let situation = Situation { leads: at == LEADER, is_up: true, is_fenced: false };
                *custody = custody.next(situation, *needs_operator, false).unwrap_or_else(|| custody.clone());
            }
            Event::Write(at) => {
                let Instance { custody, needs_operator, written } = &mut self.instances[at];
                let (is_troubled, is_taken) = (custody.is_troubled(*needs_operator), custody.is_taken());
                *written = Written { is_troubled, is_stopped: *needs_operator, is_taken };
            }
            Event::Read(at) => {
                let report = |other: usize| self.instances[other].written.report();
                let others = Others {
                    leader: (at != LEADER).then(|| report(LEADER)),
                    reports: (0..3).filter(|other| *other != at).map(report).collect(),
                    ..Others::default()
                };
                self.instances[at].custody.hear(others.remark("orders", 0), at == LEADER);
            }
        }
    }

    fn after(&self, event: Event) -> (Event, Self) {
        let mut world = self.clone();
        world.apply(event);
        (event, world)
    }

    /// Whether exactly one instance that can copy has the partition, and the bystander knows its state.
    fn is_right(&self) -> bool {
        let duties = match self.cause {
            Cause::None | Cause::LeadersLink => [Duty::Leave, Duty::Copy],
            Cause::Link => [Duty::Copy, Duty::Survey],
            Cause::Refusal => [Duty::Copy, Duty::Leave],
            Cause::Place => return false,
        };
        let (remark, is_stopped) = (self.instances[BYSTANDER].custody.remark(), self.cause == Cause::Refusal);
        [LEADER, OWNER].map(|at| self.duty(at)) == duties
            && (remark.is_troubled, remark.stop.is_some()) == (is_stopped, is_stopped)
    }

    fn next(&self) -> Result<Next<Self, Event>, String> {
        let events =
            (0..3).flat_map(|at| [Event::Read(at), Event::Review(at), Event::Work(at), Event::Write(at)]);
        let steps = Vec::from_iter(events.map(|event| self.after(event)));
        let is_at_rest = steps.iter().all(|(_, world)| world == self);
        if is_at_rest && !self.is_right() {
            return Err("it rests in a wrong state".into());
        }
        let causes = [Cause::None, Cause::Place, Cause::Link, Cause::LeadersLink, Cause::Refusal];
        Ok(Next {
            is_goal: is_at_rest,
            steps,
            faults: causes.map(|cause| self.after(Event::Cause(cause))).into(),
        })
    }
}

#[test]
fn after_any_order_of_events_one_instance_that_can_copy_has_the_partition_and_all_know_its_state() {
    let first = World { cause: Cause::None, instances: Default::default() };

    let states = explore(first, World::next).unwrap_or_else(|why| panic!("{why}"));

    assert!(states > 1_000, "{states}");
}

#[test]
fn the_leader_keeps_what_it_has_taken_until_the_fence_ends() {
    let mut custody = Custody::default();
    custody.take();
    custody.note_progress();

    let next = |is_fenced| custody.next(Situation { leads: true, is_up: true, is_fenced }, false, false);

    assert_eq!([true, false].map(next), [None, Some(Custody::default())]);
}

#[test]
fn an_outage_of_a_cluster_ends_each_trouble_that_needs_no_operator() {
    let mut custody = Custody::default();
    custody.take();
    custody.note_stuck();

    let next = custody.next(Situation { leads: true, is_up: false, is_fenced: false }, false, false);

    assert_eq!(next, Some(Custody::default()));
}

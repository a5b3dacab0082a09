//! Marks, errands, recent batches, and the text of a void tail.

use super::*;
use crate::log::Log;
use proptest::prelude::*;
use std::task::{Wake, Waker};
use uuid::Uuid;

#[derive(Default)]
struct Wakes(AtomicU64);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Relaxed);
    }
}

fn need(id: u128, number: i64) -> Need {
    Need { of: (("orders".into(), 0), Uuid::from_u128(id)), number, is_write: true }
}

proptest! {
    #[test]
    fn a_mark_wakes_exactly_those_whose_need_it_meets(numbers in prop::collection::vec(0..20_i64, 1..8), mark in 0..20_i64) {
        let (marks, tasks) = (Marks::default(), Vec::from_iter(numbers.iter().map(|_| Arc::<Wakes>::default())));
        for (number, task) in numbers.iter().zip(&tasks) {
            prop_assert!(!marks.meets(&need(1, *number), Some(&Waker::from(task.clone()))));
        }
        marks.set(&need(1, 0).of, mark, true);
        prop_assert_eq!(marks.wanted().is_empty(), numbers.iter().all(|number| *number <= mark));
        for (number, task) in numbers.iter().zip(&tasks) {
            prop_assert_eq!(task.0.load(Relaxed), u64::from(*number <= mark));
        }
    }

    #[test]
    fn a_tail_is_read_as_it_was_written(tail in "(0|[1-9][0-9]?)?!{0,2}") {
        let text = format!("0:1:0:|0/1/{tail}/0:0:0:");
        let is_valid = !tail.starts_with('!') && !tail.ends_with("!!");
        prop_assert_eq!(text.parse::<Log>().ok().map(|log| log.to_string()), is_valid.then_some(text));
    }
}

#[test]
fn the_mark_of_a_former_topic_meets_no_need() {
    let marks = Marks::default();
    marks.set(&need(1, 0).of, 100, true);
    assert!(marks.meets(&need(1, 1), None) && !marks.meets(&need(2, 1), None));
}

#[test]
fn a_first_check_is_due_only_after_an_election_and_while_somebody_waits() {
    let (marks, of) = (Marks::default(), need(1, 0).of);
    assert!(!marks.note_epoch(&of, 3));

    [1, 2].into_iter().for_each(|id| _ = marks.meets(&need(id, 1), None));

    assert!(marks.note_epoch(&of, 3) && !marks.note_epoch(&need(2, 0).of, 0));
}

#[test]
fn an_errand_ends_when_it_is_finished_or_dropped() {
    let marks = Marks::default();
    let [finished, dropped, _open] = [1, 2, 3].map(|id| marks.ask(Job::Transaction(id)));
    finished.finish();
    drop(dropped);
    assert_eq!(Vec::from_iter(marks.errands().iter().map(|of| of.job.clone())), [Job::Transaction(3)]);
}

#[test]
fn only_the_last_five_batches_are_recognised_and_only_with_their_size() {
    let (recent, source) = (RecentBatches::default(), (0, 7, need(1, 0).of.0));
    recent.learn(&source, &Vec::from_iter((0..6_i32).rev().map(|at| (100 + i64::from(at), (0, at, 1)))));
    let found =
        [(0, 0, 1), (0, 1, 1), (0, 5, 1), (0, 5, 2), (1, 5, 1)].map(|batch| recent.find(&source, batch));
    assert_eq!(found, [None, Some(101), Some(105), None, None]);
}

#[test]
fn a_batch_is_superseded_by_a_later_epoch_or_by_five_later_batches() {
    let (recent, source) = (RecentBatches::default(), (0, 7, need(1, 0).of.0));
    recent.learn(&source, &Vec::from_iter((10..14_i32).map(|at| (i64::from(at), (1, at, 1)))));
    let superseded =
        || [(0, 50), (1, 9), (1, 10), (1, 15), (2, 0)].map(|batch| recent.is_superseded(&source, batch));
    assert_eq!(superseded(), [true, false, false, false, false]);

    recent.learn(&source, &[(14, (1, 14, 1))]);

    assert_eq!(superseded(), [true, true, false, false, false]);
}

#[test]
fn the_origins_of_a_term_that_has_come_again_are_unread() {
    let recent = RecentBatches::default();
    recent.note_read(4);
    assert_eq!([3, 4, 5].map(|term| recent.has_read(term)), [true, true, false]);

    recent.unread_from(4);

    assert_eq!([3, 4, 5].map(|term| recent.has_read(term)), [true, false, false]);
}

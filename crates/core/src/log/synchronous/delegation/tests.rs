//! A cut-off instance and its helper, with letters that the tests deliver, keep or lose.

use super::*;
use proptest::prelude::*;

struct Instance {
    name: Arc<str>,
    marks: Arc<Marks>,
    delegation: Delegation,
}

impl Instance {
    fn new(name: &str) -> Self {
        let marks = Arc::<Marks>::default();
        let mut delegation = Delegation::new(marks.clone(), 7);
        delegation.note_tenures(Some(Tenure::default()), |_| true);
        Self { name: name.into(), marks, delegation }
    }

    fn poll(&mut self, helper: Option<&Self>, now: Now) -> Vec<(Arc<str>, Letter)> {
        let helper = helper.map(|helper| Helper { name: helper.name.clone(), tenure: Tenure::default() });
        self.delegation.poll(helper.as_ref(), now, Waker::noop())
    }

    fn receive(&mut self, from: &Self, letters: &[(Arc<str>, Letter)], now: Now) {
        for (_, letter) in letters.iter().filter(|(to, _)| *to == self.name) {
            let text = serde_json::to_string(letter).expect("a text");
            self.delegation.receive(&from.name, serde_json::from_str(&text).expect("a letter"), now);
        }
    }
}

fn exchange(asker: &mut Instance, helper: &mut Instance, now: Now) {
    let questions = asker.poll(Some(helper), now);
    helper.receive(asker, &questions, now);
    let answers = helper.poll(None, now);
    asker.receive(helper, &answers, now);
}

fn pair() -> (Instance, Instance) {
    let (mut asker, mut helper) = (Instance::new("x"), Instance::new("y"));
    exchange(&mut asker, &mut helper, Now::ZERO);
    (asker, helper)
}

fn need(number: i64) -> Need {
    Need { of: (("orders".into(), 0), Uuid::from_u128(1)), number, is_write: true }
}

#[test]
fn an_answer_waits_until_the_helpers_standby_has_its_records() {
    let ((mut asker, mut helper), mut met) = (pair(), Vec::new());
    assert!(!asker.marks.meets(&need(3), None) && !asker.marks.meets(&need(5), None));

    for copied in [2, 4, 9] {
        helper.marks.set(&need(0).of, copied, true);
        exchange(&mut asker, &mut helper, Now::ZERO);
        met.push(asker.marks.copied(&need(0).of));
    }

    assert_eq!(met, [2, 4, 5]);
    // Nothing says that the copy itself has them, and not the journal.
    assert_eq!(asker.marks.relied_on(&need(0).of), -1);
}

#[test]
fn the_helper_times_the_wait_of_a_writer() {
    let (mut asker, mut helper) = pair();
    asker.marks.meets(&need(3), None);
    asker.marks.meets(&Need { is_write: false, ..need(8) }, None);

    exchange(&mut asker, &mut helper, Now::ZERO);

    assert_eq!(helper.marks.wanted()[&need(0).of], Wanted { number: 8, written: 3 });
}

#[test]
fn after_an_election_only_a_copy_that_the_helper_has_checked_counts() {
    let ((mut asker, mut helper), of) = (pair(), need(0).of);
    helper.marks.note_epoch(&of, 0);
    helper.marks.set(&of, 9, true);
    asker.marks.note_epoch(&of, 0);
    asker.marks.meets(&need(5), None);
    exchange(&mut asker, &mut helper, Now::ZERO);

    asker.marks.note_epoch(&of, 1);

    assert!(!asker.marks.meets(&need(4), None));
    exchange(&mut asker, &mut helper, Now::ZERO);
    assert!(!asker.marks.meets(&need(4), None));
    helper.marks.note_check(&of, 1);
    exchange(&mut asker, &mut helper, Now::ZERO);
    assert!(asker.marks.meets(&need(4), None));
}

#[test]
fn a_job_stays_with_its_helper_until_that_leaves_the_fleet() {
    let ((mut asker, mut helper), mut next) = (pair(), Instance::new("z"));
    let _errand = asker.marks.ask(Job::Stable);
    exchange(&mut asker, &mut helper, Now::ZERO);

    exchange(&mut asker, &mut next, DELEGATION_REPEAT);
    asker.poll(None, DELEGATION_REPEAT);

    assert_eq!([&asker, &helper, &next].map(|of| of.marks.errands().len()), [0, 1, 0]);
    asker.delegation.note_tenures(None, |helper| *helper.name != *"y");
    assert_eq!(asker.marks.errands().len(), 1);
}

#[test]
fn a_job_ends_when_its_client_has_gone_or_its_instance_is_silent() {
    let (mut asker, mut helper) = pair();
    let mut errands = vec![asker.marks.ask(Job::Stable), asker.marks.ask(Job::Transaction(1))];
    exchange(&mut asker, &mut helper, Now::ZERO);

    errands.pop();
    exchange(&mut asker, &mut helper, DELEGATION_REPEAT);

    assert_eq!(Vec::from_iter(helper.marks.errands().iter().map(|of| of.job.clone())), [Job::Stable]);
    helper.poll(None, DELEGATION_REPEAT + DELEGATION_SILENCE);
    assert!(helper.marks.errands().is_empty());
}

#[test]
fn a_helper_that_was_paused_beyond_its_permit_begins_no_job_from_before() {
    let (mut asker, mut helper) = pair();
    let _errand = asker.marks.ask(Job::Stable);
    let questions = asker.poll(Some(&helper), Now::ZERO);
    helper.receive(&asker, &questions, Now::ZERO);

    helper.delegation.note_tenures(Some(Tenure { period: 1, ..Tenure::default() }), |_| true);
    helper.receive(&asker, &questions, Now::ZERO);
    helper.poll(None, Now::ZERO);

    assert!(helper.marks.errands().is_empty());
}

proptest! {
    /// Any letter that was ever sent may come at any time, and any number of times.
    #[test]
    fn a_job_is_done_once_and_before_its_answer(steps in prop::collection::vec((0..6_u8, any::<usize>()), 0..80)) {
        let ((mut asker, mut helper), mut now) = (pair(), Now::ZERO);
        let (mut errands, mut done, mut questions, mut answers) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        let mut work = |helper: &Instance| {
            for errand in helper.marks.errands() {
                done.push(errand.job.clone());
                errand.finish();
            }
            done.clone()
        };
        let mut finished = Vec::new();
        for (step, at) in steps {
            match step {
                0 => errands.push(asker.marks.ask(Job::Transaction(errands.len().try_into()?))),
                1 => questions.extend(asker.poll(Some(&helper), now)),
                2 if !questions.is_empty() => helper.receive(&asker, &questions[at % questions.len()..][..1], now),
                3 if !answers.is_empty() => asker.receive(&helper, &answers[at % answers.len()..][..1], now),
                4 => finished = work(&helper),
                _ => now += [DELEGATION_REPEAT, DELEGATION_SILENCE][at % 2],
            }
            answers.extend(helper.poll(None, now));
            prop_assert!(errands.iter().all(|errand| !errand.is_done(None) || finished.contains(&errand.job)));
        }
        for _ in 0..2 {
            now += DELEGATION_REPEAT;
            exchange(&mut asker, &mut helper, now);
            finished = work(&helper);
        }
        prop_assert_eq!(finished.len(), errands.len());
        prop_assert!(errands.iter().all(|errand| errand.is_done(None)));
    }
}

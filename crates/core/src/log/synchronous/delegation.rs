//! An instance that is cut off from a standby has a *helper* wait for it (`docs/decisions/0067-delegation.md`).
//!
//! ```text
//!  session ─▶ marks ─▶ question ─▶ the helper's marks ─▶ its copier ─▶ standby
//!     ▲         │                        │
//!     └─────────┴◀──────── answer ◀──────┘
//! ```
//!
//! *Marks* say how far a standby has each partition. A session waits for a mark, or for a *job*: copying a commit, or noting a step of a
//! transaction in the journal. Questions and the helper's answers travel as *letters*, which may be lost, late or repeated. So a question lists
//! all that is open, and replaces those with lower numbers.
//!
//! A job never runs after it was answered, because a repeated step would change the producer's next transaction. So it stays with its first
//! helper for that one's *tenure*: the unbroken time in which an instance may serve. Only then is it taken back.

use super::{Errand, Job, Marks, Need, PartitionId, Wanted};
use crate::{
    Now, TopicPartition,
    fleet::Tenure,
    limits::{DELEGATION_REPEAT, DELEGATION_SILENCE},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    task::Waker,
};
use uuid::Uuid;

/// An instance that waits in place of others.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Helper {
    /// Its name.
    pub name: Arc<str>,
    /// The one in its report.
    pub tenure: Tenure,
}

/// What goes from one instance to another.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Letter {
    /// The id of the [`Delegation`] that asks.
    asker: u64,
    body: Body,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Body {
    Question(Question),
    Answer { marks: Vec<Vouched>, jobs: Vec<u64> },
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Question {
    number: u64,
    /// The helper's tenure, as the asker knows it.
    tenure: Tenure,
    needs: Vec<(Vouched, Wanted)>,
    jobs: Vec<(u64, Job)>,
}

/// The standby has the records of a partition before a number, as the leader of this epoch has them.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Vouched {
    partition: TopicPartition,
    topic: (u64, u64),
    number: i64,
    epoch: i32,
}

/// Both roles of one instance, for the marks of one standby in one term.
#[derive(Debug)]
pub struct Delegation {
    marks: Arc<Marks>,
    id: u64,
    /// The numbers of its last question and its last job.
    questions: u64,
    jobs: u64,
    /// The jobs that have no answer yet, each with its helper.
    given: BTreeMap<u64, (Helper, Weak<Errand>)>,
    /// The helpers whose last question was not empty.
    asked: BTreeSet<Helper>,
    news: u64,
    repeat_at: Now,
    /// By instance and id. An entry outlasts its questions, so that a late one is recognised.
    askers: BTreeMap<(Arc<str>, u64), Asker>,
    /// That of this instance; `None`: it may not serve.
    tenure: Option<Tenure>,
}

/// What a helper keeps of another instance.
#[derive(Debug, Default)]
struct Asker {
    /// The number of its newest question, and when that came.
    number: u64,
    heard: Now,
    /// The jobs of that question, until the next poll begins them. A further question may still withdraw them.
    listed: Option<Vec<(u64, Job)>>,
    /// For each partition: how far the asker knows it to be copied, and how far it wants it.
    needs: Vec<(Vouched, Wanted)>,
    /// Each with whether its end has been told since that question.
    errands: BTreeMap<u64, (Arc<Errand>, bool)>,
}

impl Delegation {
    /// `id`: differs from those that this instance has had before, also in a former process.
    pub fn new(marks: Arc<Marks>, id: u64) -> Self {
        let (questions, jobs, given, asked, news, repeat_at, askers, tenure) = Default::default();
        Self { marks, id, questions, jobs, given, asked, news, repeat_at, askers, tenure }
    }

    /// Whether it belongs to these marks.
    pub fn is_of(&self, marks: &Arc<Marks>) -> bool {
        Arc::ptr_eq(&self.marks, marks)
    }

    /// Takes a letter of an instance.
    pub fn receive(&mut self, from: &Arc<str>, letter: Letter, now: Now) {
        match letter.body {
            Body::Question(Question { tenure, .. }) if self.tenure != Some(tenure) => {}
            Body::Question(Question { number, needs, jobs, .. }) => {
                let asker = self.askers.entry((from.clone(), letter.asker)).or_default();
                if number > asker.number {
                    (asker.number, asker.heard, asker.needs, asker.listed) = (number, now, needs, Some(jobs));
                }
            }
            Body::Answer { .. } if letter.asker != self.id => {}
            Body::Answer { marks, jobs } => {
                marks.iter().for_each(|mark| self.marks.set_vouched(&mark.id(), mark.number, mark.epoch));
                let done = jobs.iter().filter_map(|job| self.given.remove(job)?.1.upgrade());
                done.for_each(|errand| errand.finish());
            }
        }
    }

    /// Before each poll. The jobs of a tenure that has ended are dropped by their helper, and taken back by their asker.
    ///
    /// `own`: the tenure of this instance. `is_current`: whether a helper still reports that one.
    pub fn note_tenures(&mut self, own: Option<Tenure>, is_current: impl Fn(&Helper) -> bool) {
        if std::mem::replace(&mut self.tenure, own) != own {
            self.askers.clear();
        }
        self.asked.retain(&is_current);
        let orphans = self.given.extract_if(.., |_, (helper, _)| !is_current(helper));
        orphans.filter_map(|(_, (_, errand))| errand.upgrade()).for_each(|errand| self.marks.recall(&errand));
    }

    /// The letters that are due, each with its receiver. `helper`: where new waits go; `None`: this instance serves them itself.
    ///
    /// `waker` is woken for the next ones. Repetitions need a poll without that.
    pub fn poll(&mut self, helper: Option<&Helper>, now: Now, waker: &Waker) -> Vec<(Arc<str>, Letter)> {
        let mut letters = self.ask(helper, now, waker);
        for ((name, id), asker) in &mut self.askers {
            let body = asker.answer(&self.marks, now, waker);
            letters.extend(body.map(|body| (name.clone(), Letter { asker: *id, body })));
        }
        letters
    }

    fn ask(&mut self, helper: Option<&Helper>, now: Now, waker: &Waker) -> Vec<(Arc<str>, Letter)> {
        self.marks.set_delegated(helper.is_some());
        let has_news = helper.is_some() && self.marks.has_news(&mut self.news, waker);
        if !has_news && now < self.repeat_at {
            return Vec::new();
        }
        self.repeat_at = now + DELEGATION_REPEAT;
        let mut questions = BTreeMap::<Helper, Question>::new();
        if let Some(helper) = helper {
            for errand in self.marks.give_away() {
                self.jobs += 1;
                self.given.insert(self.jobs, (helper.clone(), Arc::downgrade(&errand)));
            }
            let needs = self.open_needs();
            if !needs.is_empty() {
                questions.entry(helper.clone()).or_default().needs = needs;
            }
        }
        self.given.retain(|job, (helper, errand)| {
            let Some(errand) = errand.upgrade() else { return false };
            questions.entry(helper.clone()).or_default().jobs.push((*job, errand.job.clone()));
            true
        });
        // An empty question withdraws the last one.
        for former in std::mem::replace(&mut self.asked, questions.keys().cloned().collect()) {
            questions.entry(former).or_default();
        }
        self.questions += 1;
        let letter = |(Helper { name, tenure }, question)| {
            let body = Body::Question(Question { number: self.questions, tenure, ..question });
            (name, Letter { asker: self.id, body })
        };
        questions.into_iter().map(letter).collect()
    }

    fn open_needs(&self) -> Vec<(Vouched, Wanted)> {
        let known = |of: PartitionId| Vouched {
            number: self.marks.copied(&of),
            epoch: self.marks.newest_epoch(&of),
            topic: of.1.as_u64_pair(),
            partition: of.0,
        };
        self.marks.wanted().into_iter().map(|(of, wanted)| (known(of), wanted)).collect()
    }
}

impl Asker {
    /// Waits as the asker's sessions do; `None`: there is nothing new to tell.
    fn answer(&mut self, marks: &Marks, now: Now, waker: &Waker) -> Option<Body> {
        if let Some(listed) = self.listed.take() {
            let mut begun = std::mem::take(&mut self.errands);
            let mut errand = |id, job| begun.remove(&id).map_or_else(|| marks.ask(job), |(errand, _)| errand);
            self.errands = listed.into_iter().map(|(id, job)| (id, (errand(id, job), false))).collect();
        }
        if now >= self.heard + DELEGATION_SILENCE {
            self.needs.clear();
            self.errands.retain(|_, (errand, _)| errand.is_done(None));
        }
        let mut jobs = Vec::new();
        for (id, (errand, is_told)) in &mut self.errands {
            if !*is_told && errand.is_done(Some(waker)) {
                *is_told = true;
                jobs.push(*id);
            }
        }
        let mut raised = Vec::new();
        self.needs.retain_mut(|(known, wanted)| {
            let before = known.number;
            known.advance(marks, *wanted, waker);
            raised.extend((known.number > before).then(|| known.clone()));
            known.number < wanted.number
        });
        (!raised.is_empty() || !jobs.is_empty()).then_some(Body::Answer { marks: raised, jobs })
    }
}

impl Vouched {
    fn id(&self) -> PartitionId {
        (self.partition.clone(), Uuid::from_u64_pair(self.topic.0, self.topic.1))
    }

    /// Confirms the records that the helper's mark covers, but only those that were asked for. Those existed before the question. If
    /// the standby loses them, it leaves, and gets them again before it returns. It could lack newer ones when a late answer arrives.
    fn advance(&mut self, marks: &Marks, wanted: Wanted, waker: &Waker) {
        let of = self.id();
        let need = |number, is_write| Need { of: of.clone(), number, is_write };
        marks.note_epoch(&of, self.epoch);
        // Asking notes the needs, so that the helper's copier works on them.
        if wanted.written > self.number {
            marks.meets(&need(wanted.written, true), None);
        }
        marks.meets(&need(wanted.number, false), None);
        // Several answers may wait for lower numbers.
        while self.number < wanted.number && marks.meets(&need(self.number + 1, false), Some(waker)) {
            self.number = marks.copied(&of).clamp(self.number + 1, wanted.number);
        }
    }
}

#[cfg(test)]
mod tests;

//! What this instance has found against a standby in sync, until the decisions show that it has left.
//!
//! Meanwhile the instance does not call its clients protected. It repeats its votes, because a leader may die before it has stored one.

use crate::replication::Vote;
use pointsman_core::{
    Now,
    log::{ClusterId, synchronous::Membership},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const REPEAT: Duration = Duration::from_secs(1);

/// Those of one chain.
#[derive(Default)]
pub(crate) struct Objections(BTreeMap<ClusterId, Objection>);

struct Objection {
    /// It ends with this term, and with the standby's present time in sync, which began at this Unix time.
    against: (u32, u64),
    /// The reason, if it concerns the whole standby.
    whole: Option<String>,
    topics: BTreeMap<Arc<str>, String>,
    repeat_at: Now,
}

impl Objections {
    /// Keeps a vote against a standby. `against`: the term, and since when the standby is in sync.
    pub(crate) fn note(&mut self, standby: ClusterId, against: (u32, u64), vote: &Vote, now: Now) {
        let (whole, topics) = match vote {
            Vote::Behind(why) => (Some(why.clone()), BTreeMap::new()),
            Vote::TopicsBehind(topics) => (None, topics.clone()),
            _ => return,
        };
        let mut objection = Objection { against, whole, topics, repeat_at: now + REPEAT };
        if let Some(mut before) = self.0.remove(&standby).filter(|before| before.against == against) {
            objection.whole = objection.whole.or(before.whole);
            objection.topics.append(&mut before.topics);
            objection.repeat_at = before.repeat_at;
        }
        self.0.insert(standby, objection);
    }

    pub(crate) fn has(&self, standby: ClusterId) -> bool {
        self.0.contains_key(&standby)
    }

    /// Drops what is decided, and returns the votes that are to be repeated.
    pub(crate) fn review(&mut self, members: &Membership, term: u32, now: Now) -> Vec<(ClusterId, Vote)> {
        self.0.retain(|standby, objection| {
            objection.topics.retain(|topic, _| members.unprotected().all(|unprotected| unprotected != topic));
            let since = members.since(*standby, Some(members.scope()));
            since.map(|since| (term, since)) == Some(objection.against)
                && (objection.whole.is_some() || !objection.topics.is_empty())
        });
        let due = self.0.iter_mut().filter(|(_, objection)| objection.repeat_at <= now);
        due.map(|(standby, objection)| {
            objection.repeat_at = now + REPEAT;
            let topics = || Vote::TopicsBehind(objection.topics.clone());
            (*standby, objection.whole.clone().map_or_else(topics, Vote::Behind))
        })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::log::synchronous::{Input, TopicInput};

    const STANDBY: ClusterId = ClusterId(1);
    const TERM: u32 = 2;

    fn join(members: &mut Membership, now_ms: u64) {
        members.step(STANDBY, Input::Await { scope: 7 }, now_ms);
        members.step(STANDBY, Input::CaughtUp { generation: now_ms, now_ms }, now_ms + 1);
    }

    fn objected(vote: &Vote) -> (Objections, Membership) {
        let (mut objections, mut members) = (Objections::default(), Membership::default());
        join(&mut members, 10);
        objections.note(STANDBY, (TERM, 10), vote, Now::ZERO);
        (objections, members)
    }

    #[test]
    fn a_vote_that_no_leader_has_stored_stands_and_is_repeated() {
        let (mut objections, members) = objected(&Vote::Behind("it differs".into()));

        let repeated = [0, 60, 60, 61].map(|at| objections.review(&members, TERM, Now::from_secs(at)).len());

        assert_eq!((repeated, objections.has(STANDBY)), ([0, 1, 0, 1], true));
    }

    #[test]
    fn it_does_not_count_against_a_standby_that_has_left_and_returned() {
        let (mut objections, mut members) = objected(&Vote::Behind("it differs".into()));
        members.step(STANDBY, Input::Behind { publishes_first: false }, 19);
        join(&mut members, 20);

        let repeated = objections.review(&members, TERM, Now::from_secs(60));

        assert!(repeated.is_empty() && !objections.has(STANDBY));
    }

    #[test]
    fn one_against_a_topic_ends_when_that_is_out_of_sync() {
        let (mut objections, mut members) =
            objected(&Vote::TopicsBehind([("orders".into(), "it differs".into())].into()));
        members.step_topic(&"orders".into(), TopicInput::Behind { publishes_first: false }, 12);

        let repeated = objections.review(&members, TERM, Now::from_secs(60));

        assert!(repeated.is_empty() && !objections.has(STANDBY));
    }
}

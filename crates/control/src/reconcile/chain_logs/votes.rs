//! What the in-sync set makes of the votes of copiers. It sees only a [`Ballot`], and the chain carries out the [`VoteEffect`].

use super::in_sync::SyncSet;
use crate::replication::{Overdue, Vote};
use pointsman_core::{
    fleet::facts::Fact,
    log::{
        ClusterId,
        synchronous::{Input, TopicInput, Transition},
    },
};
use std::sync::Arc;
use tokio::sync::oneshot;

pub(crate) const DISAGREEMENT: &str =
    "the instances differ in their release, or in replication, copy or chain";

/// What the chain knows when a vote arrives.
pub(crate) struct Ballot<'a> {
    /// The names of the chain and of the standby, for the log.
    pub(crate) names: [&'a str; 2],
    pub(crate) standby: ClusterId,
    /// The term of the copier.
    pub(crate) term: u32,
    /// The generation that a decision would get.
    pub(crate) generation: u64,
    /// `None`: this vote cannot bring anything into sync.
    pub(crate) scope: Option<u32>,
    /// All instances have that scope.
    pub(crate) is_agreed: bool,
    /// All instances can except single topics.
    pub(crate) knows_partial_outages: bool,
    /// All instances let the leader look for the cause of a wait.
    pub(crate) has_decider: bool,
    /// Another instance decides.
    pub(crate) follows: bool,
    pub(crate) now_ms: u64,
}

/// What the chain has to do after a vote.
#[must_use]
pub(crate) enum VoteEffect {
    None,
    /// Pass these facts to the leader.
    Report(Vec<Fact>),
    /// Publish and store the ballot's generation.
    Decide,
    /// The same, and then keep the reply until all instances have that generation.
    DecideAndConfirm(oneshot::Sender<u64>),
}

impl SyncSet {
    /// A vote that is refused loses its reply.
    pub(crate) fn on_vote(&mut self, ballot: &Ballot<'_>, vote: Vote) -> VoteEffect {
        let &Ballot { standby, term, now_ms, .. } = ballot;
        let overdue = |why: String| Fact::Overdue(term, standby.0, why.into());
        match (vote, ballot.scope) {
            (Vote::Overdue(overdue), _) if !ballot.follows => {
                self.complaints.add(standby, term, overdue);
                VoteEffect::None
            }
            (Vote::Overdue(overdue), _) if ballot.has_decider => {
                let fact = |topic, why: String| Fact::Waited(term, standby.0, topic, why.into());
                VoteEffect::Report(match overdue {
                    Overdue::Standby(why) => vec![fact(None, why)],
                    Overdue::Topics(topics) => {
                        topics.into_iter().map(|(topic, why)| fact(Some(topic), why)).collect()
                    }
                })
            }
            (Vote::Overdue(Overdue::Standby(why)), _) => self.on_vote(ballot, Vote::Behind(why)),
            (Vote::Overdue(Overdue::Topics(topics)), _) => self.on_vote(ballot, Vote::TopicsBehind(topics)),
            (Vote::Behind(why), _) if ballot.follows => VoteEffect::Report(vec![overdue(why)]),
            (Vote::Behind(why), _) => {
                self.behind.insert((standby, term), why);
                VoteEffect::None
            }
            (Vote::TopicsBehind(topics), _) if ballot.follows => {
                let fact = |(topic, why): (Arc<str>, String)| match ballot.knows_partial_outages {
                    true => Fact::TopicOverdue(term, standby.0, topic, why.into()),
                    false => overdue(why),
                };
                VoteEffect::Report(topics.into_iter().map(fact).collect())
            }
            (Vote::TopicsBehind(topics), _) => {
                self.topics_behind.entry((standby, term)).or_default().extend(topics);
                VoteEffect::None
            }
            (Vote::Topics(topics, input, reply), Some(_)) => {
                self.include_topics(ballot, &topics, input, reply)
            }
            (Vote::Await(_), _) if !ballot.is_agreed => {
                self.reasons.insert(standby, DISAGREEMENT.into());
                VoteEffect::None
            }
            (Vote::Await(reply), Some(scope)) => self.include(ballot, Input::Await { scope }, reply),
            (Vote::InSync(generation, reply), Some(_)) => {
                self.include(ballot, Input::CaughtUp { generation, now_ms }, reply)
            }
            (_, None) => VoteEffect::None,
        }
    }

    /// A step of a standby into sync.
    fn include(&mut self, ballot: &Ballot<'_>, input: Input, reply: oneshot::Sender<u64>) -> VoteEffect {
        let Some(transition) = self.members.step(ballot.standby, input, ballot.generation) else {
            return VoteEffect::None;
        };
        if transition == Transition::Joined {
            let [virtual_cluster, cluster] = ballot.names;
            tracing::info!(virtual_cluster, cluster, "the standby is in sync");
            self.reasons.remove(&ballot.standby);
        }
        VoteEffect::DecideAndConfirm(reply)
    }

    /// A step of topics back into sync. The reply follows when all instances have it.
    fn include_topics(
        &mut self,
        ballot: &Ballot<'_>,
        topics: &[Arc<str>],
        input: TopicInput,
        reply: oneshot::Sender<u64>,
    ) -> VoteEffect {
        let mut has_changed = false;
        for topic in topics {
            let transition = self.members.step_topic(topic, input, ballot.generation);
            if transition == Some(Transition::Joined) {
                tracing::info!(virtual_cluster = ballot.names[0], "topic {topic} is in sync");
            }
            has_changed |= transition.is_some();
        }
        if !has_changed {
            return VoteEffect::None;
        }
        self.confirming.push((ballot.generation, reply));
        VoteEffect::Decide
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: Ballot<'_> = Ballot {
        names: ["main", "west"],
        standby: ClusterId(1),
        term: 2,
        generation: 5,
        scope: Some(7),
        is_agreed: true,
        knows_partial_outages: true,
        has_decider: true,
        follows: false,
        now_ms: 0,
    };

    #[test]
    fn a_standby_is_awaited_only_with_a_scope_that_all_instances_have() {
        for (scope, is_agreed, expected) in
            [(Some(7), true, true), (Some(7), false, false), (None, true, false)]
        {
            let mut set = SyncSet::default();
            let effect =
                set.on_vote(&Ballot { scope, is_agreed, ..LEADER }, Vote::Await(oneshot::channel().0));
            assert_eq!(matches!(effect, VoteEffect::DecideAndConfirm(_)), expected);
            assert_eq!(set.members.awaited().next().is_some(), expected);
        }
    }

    #[test]
    fn a_follower_reports_a_wait_in_the_words_that_its_leader_knows() {
        let report = |has_decider| {
            let ballot = Ballot { follows: true, scope: None, has_decider, ..LEADER };
            match SyncSet::default().on_vote(&ballot, Vote::Overdue(Overdue::Standby("slow".into()))) {
                VoteEffect::Report(facts) => facts,
                _ => Vec::new(),
            }
        };
        assert_eq!(report(true), [Fact::Waited(2, 1, None, "slow".into())]);
        assert_eq!(report(false), [Fact::Overdue(2, 1, "slow".into())]);
    }

    #[test]
    fn a_follower_reports_the_whole_standby_if_an_instance_cannot_except_topics() {
        let ballot = Ballot { follows: true, scope: None, knows_partial_outages: false, ..LEADER };
        let vote = Vote::TopicsBehind([("orders".into(), "it is slow".into())].into());
        let effect = SyncSet::default().on_vote(&ballot, vote);
        assert!(matches!(effect, VoteEffect::Report(facts) if matches!(facts[..], [Fact::Overdue(2, 1, _)])));
    }
}

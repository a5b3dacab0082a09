//! What an instance has asked its fleet, and who waits for the answer.
//!
//! A command and its answer travel in reports. A usage query travels as facts: its answers are too large for reports, which every instance
//! reads in every round.

use crate::handle::{CommandError, Decision, UsageAnswers};
use pointsman_core::{
    Now,
    failover::Refusal,
    fleet::{Addressee, Answer, Forwarded, Outcome, Relayed, View},
    limits::FLEET_COMMANDS,
};
use std::{collections::BTreeMap, mem::discriminant, sync::Arc};
use tokio::sync::oneshot::Sender;
use uuid::Uuid;

/// The open questions of this instance, by id.
#[derive(Default)]
pub(super) struct Relay(BTreeMap<Arc<str>, (Relayed, Question)>);

pub(super) enum Question {
    /// To the leader.
    Command(Forwarded, Sender<Result<Decision, CommandError>>),
    /// To these instances.
    Usage(BTreeMap<Arc<str>, Parts>, Sender<UsageAnswers>),
}

/// The answer of one instance, as far as it has come.
#[derive(Default)]
pub(super) struct Parts {
    count: Option<usize>,
    texts: BTreeMap<usize, Box<str>>,
}

impl Relay {
    /// Returns the id to send the question with. `None`: it cannot be sent or too many of its kind are open, and it has failed.
    pub(super) fn ask(&mut self, question: Question, can_send: bool, now: Now) -> Option<Arc<str>> {
        let alike = self.0.values().filter(|(_, open)| discriminant(open) == discriminant(&question));
        if !can_send || alike.count() >= FLEET_COMMANDS {
            question.end(Err(Refusal::NoLeader));
            return None;
        }
        let id: Arc<str> = Uuid::new_v4().to_string().into();
        self.0.insert(id.clone(), (Relayed::new(now), question));
        Some(id)
    }

    /// The commands for this instance's report.
    pub(super) fn commands(&self) -> impl Iterator<Item = (Arc<str>, Forwarded)> {
        self.0.iter().filter_map(|(id, (relayed, question))| {
            let Question::Command(command, _) = question else { return None };
            Some((id.clone(), Forwarded { election: relayed.election()?, ..command.clone() }))
        })
    }

    pub(super) fn add_part(
        &mut self,
        id: &str,
        instance: &str,
        (index, count): (usize, usize),
        text: Box<str>,
    ) {
        if let Some((_, Question::Usage(answers, _))) = self.0.get_mut(id)
            && let Some(parts) = answers.get_mut(instance)
        {
            parts.count = Some(count);
            parts.texts.insert(index, text);
        }
    }

    /// Addresses new commands to the leader, and ends the questions that are answered or never will be.
    pub(super) fn advance(&mut self, view: &View, leader: Addressee, now: Now) {
        for (id, (mut relayed, question)) in std::mem::take(&mut self.0) {
            let end = match &question {
                Question::Command(..) => {
                    let answer = view.instances.values().find_map(|report| report.answers.get(&id));
                    answer.cloned().or_else(|| relayed.wait(leader, now).err().map(Err))
                }
                Question::Usage(answers, _) => {
                    let has_ended = relayed.is_overdue(now) || answers.values().all(Parts::is_complete);
                    has_ended.then_some(Err(Refusal::NoAnswer))
                }
            };
            match end {
                Some(of_leader) => question.end(of_leader),
                None => drop(self.0.insert(id, (relayed, question))),
            }
        }
    }
}

impl Question {
    /// Replies with what has come. A usage query needs nothing of the leader.
    fn end(self, of_leader: Answer) {
        match self {
            Self::Command(command, reply) => {
                let chain = command.chain.split_once('/').map(|(_, name)| name.into());
                let decision = |Outcome { generation, from, to }| Decision {
                    generation,
                    chain,
                    from,
                    to,
                    warnings: Vec::new(),
                    preview: None,
                };
                drop(reply.send(of_leader.map(decision).map_err(CommandError::Refused)));
            }
            Self::Usage(answers, reply) => {
                let text = |parts: Parts| parts.is_complete().then(|| parts.texts.into_values().collect());
                drop(reply.send(answers.into_iter().map(|(name, parts)| (name, text(parts))).collect()));
            }
        }
    }
}

impl Parts {
    fn is_complete(&self) -> bool {
        self.count == Some(self.texts.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::{failover::Command, limits::FLEET_COMMAND_WAIT};
    use tokio::sync::oneshot::channel;

    fn usage(reply: Sender<UsageAnswers>) -> Question {
        Question::Usage(["a", "b"].map(|name| (name.into(), Parts::default())).into(), reply)
    }

    #[test]
    fn a_usage_query_outlasts_leaders_and_names_an_instance_whose_answer_is_incomplete() {
        let (mut relay, (reply, mut answers)) = (Relay::default(), channel());
        let id = relay.ask(usage(reply), true, Now::ZERO).unwrap();
        for (election, instance, index, text) in [(7, "a", 1, "ws"), (8, "b", 0, "ro"), (9, "a", 0, "ro")] {
            relay.add_part(&id, instance, (index, 2), text.into());
            let leader = Addressee { election: Some(election), is_recent: true, is_self: false };
            relay.advance(
                &View::default(),
                leader,
                if election < 9 { Now::ZERO } else { FLEET_COMMAND_WAIT },
            );
        }
        assert_eq!(answers.try_recv().unwrap(), [("a".into(), Some("rows".into())), ("b".into(), None)]);
    }

    #[test]
    fn usage_queries_are_limited_and_leave_room_for_commands() {
        let mut relay = Relay::default();
        let taken = (0..=FLEET_COMMANDS).filter_map(|_| relay.ask(usage(channel().0), true, Now::ZERO));
        assert_eq!(taken.count(), FLEET_COMMANDS);
        let failback = Forwarded {
            election: 0,
            chain: "main".into(),
            command: Command::Failback,
            reason: None,
            caller: None,
        };
        assert!(relay.ask(Question::Command(failback, channel().0), true, Now::ZERO).is_some());
    }
}

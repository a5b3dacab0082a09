//! What an instance has asked its fleet, and who waits for the answer.
//!
//! A command and its answer travel in reports. A usage query travels as facts: its answers are too large for reports, which every instance
//! reads in every round.
//!
//! A roll call finds an instance that has just stopped: it still has its lease, and is not behind until the next generation. The asking
//! instance raises a number in its report, and all others repeat the highest one that they read.

use crate::handle::{CommandError, Decision, UsageAnswers};
use pointsman_core::{
    Now,
    failover::Refusal,
    fleet::{Addressee, Answer, Forwarded, Outcome, Relayed, View},
    limits::FLEET_COMMANDS,
};
use std::{collections::BTreeMap, mem::discriminant, sync::Arc, time::Duration};
use tokio::sync::oneshot::Sender;
use uuid::Uuid;

/// How long a roll call waits for answers.
const ROLL_CALL_WAIT: Duration = Duration::from_secs(1);
/// How long roll calls name an instance after it has left or lost its lease.
const REMEMBERED: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Relay {
    /// The questions of this instance, by id.
    open: BTreeMap<Arc<str>, (Relayed, Question)>,
    /// The highest roll call that this instance has begun or read.
    roll_call: u64,
    /// The instances that have left lately, and until when they are named.
    left: BTreeMap<Arc<str>, Now>,
}

pub(super) enum Question {
    /// To the leader.
    Command(Forwarded, Sender<Result<Decision, CommandError>>),
    /// To these instances.
    Usage(BTreeMap<Arc<str>, Parts>, Sender<UsageAnswers>),
    /// To all instances but the caller.
    RollCall { number: u64, caller: Arc<str>, silent: Vec<Arc<str>>, reply: Sender<Vec<Arc<str>>> },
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
        let alike = self.open.values().filter(|(_, open)| discriminant(open) == discriminant(&question));
        if !can_send || alike.count() >= FLEET_COMMANDS {
            question.end(Err(Refusal::NoLeader));
            return None;
        }
        let id: Arc<str> = Uuid::new_v4().to_string().into();
        self.open.insert(id.clone(), (Relayed::new(now), question));
        Some(id)
    }

    /// Begins a roll call. Any number of them take the same room in a report, so none is refused.
    pub(super) fn call_roll(&mut self, caller: Arc<str>, reply: Sender<Vec<Arc<str>>>, now: Now) {
        self.roll_call = self.roll_call.saturating_add(1);
        let question = Question::RollCall { number: self.roll_call, caller, silent: Vec::new(), reply };
        self.open.insert(Uuid::new_v4().to_string().into(), (Relayed::until(now + ROLL_CALL_WAIT), question));
    }

    /// The roll call for this instance's report.
    pub(super) fn roll_call(&self) -> u64 {
        self.roll_call
    }

    /// Notes the roll calls in a new view, and who has left since the old one.
    pub(super) fn note_view(&mut self, old: &View, new: &View, now: Now) {
        let numbers = new.instances.values().filter_map(|report| report.roll_call);
        self.roll_call = numbers.fold(self.roll_call, u64::max);
        self.left.extend(old.instances.keys().map(|name| (name.clone(), now + REMEMBERED)));
        self.left.retain(|name, _| !new.instances.contains_key(name));
    }

    /// The instances that have left lately, or lost their lease.
    pub(super) fn left(&self) -> impl Iterator<Item = &Arc<str>> {
        self.left.keys()
    }

    /// The commands for this instance's report.
    pub(super) fn commands(&self) -> impl Iterator<Item = (Arc<str>, Forwarded)> {
        self.open.iter().filter_map(|(id, (relayed, question))| {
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
        if let Some((_, Question::Usage(answers, _))) = self.open.get_mut(id)
            && let Some(parts) = answers.get_mut(instance)
        {
            parts.count = Some(count);
            parts.texts.insert(index, text);
        }
    }

    /// Addresses new commands to the leader, and ends the questions that are answered or never will be.
    pub(super) fn advance(&mut self, view: &View, leader: Addressee, now: Now) {
        self.left.retain(|_, until| now < *until);
        for (id, (mut relayed, mut question)) in std::mem::take(&mut self.open) {
            let end = match &mut question {
                Question::Command(..) => {
                    let answer = view.instances.values().find_map(|report| report.answers.get(&id));
                    answer.cloned().or_else(|| relayed.wait(leader, now).err().map(Err))
                }
                Question::Usage(answers, _) => {
                    let mut awaited = answers.iter().filter(|(name, _)| !self.left.contains_key(*name));
                    let has_ended = relayed.is_overdue(now) || awaited.all(|(_, parts)| parts.is_complete());
                    has_ended.then_some(Err(Refusal::NoAnswer))
                }
                Question::RollCall { number, caller, silent, .. } => {
                    let behind = view.instances.iter().filter(|(name, report)| {
                        **name != *caller && report.roll_call.is_some_and(|read| read < *number)
                    });
                    *silent = behind.map(|(name, _)| name.clone()).collect();
                    let has_ended = relayed.is_overdue(now) || silent.is_empty();
                    silent.extend(self.left.keys().cloned());
                    has_ended.then_some(Err(Refusal::NoAnswer))
                }
            };
            match end {
                Some(of_leader) => question.end(of_leader),
                None => drop(self.open.insert(id, (relayed, question))),
            }
        }
    }
}

impl Question {
    /// Replies with what has come. Only a command needs the leader's answer.
    fn end(self, of_leader: Answer) {
        match self {
            Self::Command(command, reply) => {
                let chain = command.chain.split_once('/').map(|(_, name)| name.into());
                let decision = |Outcome { generation, from, to, warnings }| Decision {
                    generation,
                    chain,
                    from,
                    to,
                    warnings,
                    preview: None,
                };
                drop(reply.send(of_leader.map(decision).map_err(CommandError::Refused)));
            }
            Self::Usage(answers, reply) => {
                let text = |parts: Parts| parts.is_complete().then(|| parts.texts.into_values().collect());
                drop(reply.send(answers.into_iter().map(|(name, parts)| (name, text(parts))).collect()));
            }
            Self::RollCall { silent, reply, .. } => drop(reply.send(silent)),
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
    fn a_usage_query_does_not_wait_for_an_instance_that_has_lost_its_lease() {
        let (mut relay, (reply, mut answers)) = (Relay::default(), channel());
        let id = relay.ask(usage(reply), true, Now::ZERO).unwrap();
        relay.add_part(&id, "a", (0, 1), "rows".into());
        relay.left.insert("b".into(), REMEMBERED);

        let leader = Addressee { election: Some(1), is_recent: true, is_self: false };
        relay.advance(&View::default(), leader, Now::ZERO);

        assert_eq!(answers.try_recv().unwrap(), [("a".into(), Some("rows".into())), ("b".into(), None)]);
    }

    #[test]
    fn usage_queries_are_limited_and_leave_room_for_commands() {
        let mut relay = Relay::default();
        let taken = (0..=FLEET_COMMANDS).filter_map(|_| relay.ask(usage(channel().0), true, Now::ZERO));
        assert_eq!(taken.count(), FLEET_COMMANDS);
        let failback = Forwarded {
            give_up_waiting: false,
            election: 0,
            chain: "main".into(),
            command: Command::Failback,
            reason: None,
            caller: None,
        };
        assert!(relay.ask(Question::Command(failback, channel().0), true, Now::ZERO).is_some());
    }
}

//! Gives the machine its facts, and answers its questions. The probes of many partitions share their requests.

use super::Survey;
use crate::{
    clock::Clock,
    replication::{
        link::{Event, Fault, Link},
        partition::SurveyEvent,
    },
};
use pointsman_core::{
    Now, TopicPartition,
    log::standby::{Answers, Facts, Probe, Question, Role, Step},
};
use std::{collections::BTreeMap, ops::Range};
use uuid::Uuid;

/// A partition in one round.
pub(super) struct Subject {
    pub(super) key: TopicPartition,
    pub(super) facts: Facts,
    /// Of its topic on both clusters.
    pub(super) ids: [Uuid; 2],
    pub(super) before: Before,
}

/// What was known before anything was read in this round.
#[derive(Clone, Copy)]
pub(super) struct Before {
    /// The highest leader epoch on the active cluster.
    pub(super) epoch: i32,
    /// Answers have relied on the standby for the records before this number.
    pub(super) mark: i64,
}

pub(super) enum Next {
    Step(Step),
    Probe(Role, i64),
}

impl Before {
    pub(super) fn of(link: &Link, key: &TopicPartition) -> Self {
        let known = link.source.leader_epoch(key);
        link.send(key, Event::Survey(SurveyEvent::Began(known)));
        let epoch = link.partitions().get(key).map_or(known, |partition| partition.tried_epoch);
        let marks = link.synchronous.as_ref().zip(link.topic_ids(&key.0));
        Self { epoch, mark: marks.map_or(-1, |((_, marks), ids)| marks.relied_on(&(key.clone(), ids[0]))) }
    }
}

impl Subject {
    pub(super) fn new(
        link: &Link,
        key: &TopicPartition,
        before: Before,
        [source, target]: [Option<Range<i64>>; 2],
    ) -> Result<Self, Fault> {
        const SILENT: &str = "no leader reports the partition's offsets";
        let source = source.ok_or_else(|| link.source.transient(SILENT))?;
        let target = target.ok_or_else(|| link.target.transient(SILENT))?;
        let (topic, index) = key;
        let ids = link.topic_ids(topic).ok_or_else(|| Fault::transient("the topic was created again"))?;
        let log = link.log(key);
        link.send(key, Event::Survey(SurveyEvent::Read(log.clone())));
        let (view, known) = (link.view(), link.partitions().get(key).cloned().unwrap_or_default());
        let left = view.left_ms.iter().find(|(id, _)| *id == link.target.id);
        let facts = Facts {
            log,
            active: link.source.id,
            standby: link.target.id,
            source,
            target,
            starts: view
                .sides
                .iter()
                .map(|side| (side.id, side.cluster.ends.start(topic, *index).unwrap_or(0)))
                .collect(),
            is_wanted: (view.wants)(topic),
            is_synchronous: link.covers(topic),
            is_table: view.topics.is_table(topic),
            has_former_chain: view.sharers(link.target.id).any(|sharer| sharer.was_home(key)),
            has_ids: [&link.source, &link.target]
                .iter()
                .all(|side| side.topic_id(topic).is_some_and(|id| !id.is_nil())),
            left_ms: left.map(|(_, ms)| ms.cast_signed()),
            now_ms: Clock::unix_ms().cast_signed(),
            now: link.now(),
            cursor: known.cursor,
            memory: known.memory,
            answers: Answers::default(),
        };
        crate::replication::found::note_short_log(link, key, &facts);
        Ok(Self { key: key.clone(), facts, ids, before })
    }
}

impl Survey {
    /// Answers all questions up to the next probe.
    pub(super) async fn decide(&mut self, subject: &mut Subject) -> Result<Next, Fault> {
        loop {
            match subject.facts.step() {
                Ok(step) => return Ok(Next::Step(step)),
                Err(Question::Probe(role, offset)) => return Ok(Next::Probe(role, offset)),
                Err(Question::Policy) => {
                    subject.facts.answers.policy =
                        Some(self.configure(&subject.key.0, Now::ZERO).await?.policy());
                }
                Err(Question::Confirm(condition)) => {
                    self.confirm(subject, condition).await?;
                    subject.facts.answers.confirmed.push(condition);
                }
            }
        }
    }

    /// Returns those that have got their probe.
    pub(super) async fn probe(&mut self, asking: Vec<(Subject, (Role, i64))>) -> Vec<Subject> {
        let [on_source, on_target] = [Role::Active, Role::Standby].map(|wanted| {
            let own = asking.iter().filter(|(_, (role, _))| *role == wanted);
            Vec::from_iter(own.map(|(subject, (_, offset))| (subject.key.clone(), *offset)))
        });
        let both =
            tokio::join!(self.source.batches_at(&on_source, true), self.target.batches_at(&on_target, true));
        let (mut found, mut answered) = (BTreeMap::from_iter(both.0.into_iter().chain(both.1)), Vec::new());
        for (mut subject, (role, offset)) in asking {
            let fetched = match (found.remove(&subject.key), role) {
                (Some(fetched), _) => Ok(fetched),
                (None, Role::Active) => self.source.read(&subject.key, offset, 1, true).await,
                (None, Role::Standby) => self.target.read(&subject.key, offset, 1, true).await,
            };
            match fetched.and_then(|fetched| Ok(Probe::new(&fetched, offset)?)) {
                Ok(probe) => {
                    subject.facts.answers.probes.insert((role, offset), probe);
                    answered.push(subject);
                }
                Err(fault) => self.link.give_back(&subject.key, Err(fault)),
            }
            // Each probe opens a batch, and no task that decides may wait for all of them.
            tokio::task::coop::consume_budget().await;
        }
        answered
    }
}

//! Deletions that have to follow to the copies (`docs/decisions/0050-topic-identity.md`).
//!
//! The answer to DeleteTopics waits until they have, so that the client's next topic of that name finds nothing of the former one. So does
//! that to DeleteRecords, so that no crash undoes an acknowledged deletion.

use crate::{
    Now,
    fleet::facts::DeletedTopic,
    limits::COPY_DELETION_WAIT,
    log::{Deletion, Generation},
    observe::signal::Signal,
    session::{
        ExchangeId, Output, Session,
        pipeline::exchange::{Exchange, State},
    },
    snapshot::OneLog,
    support::error::REQUEST_TIMED_OUT,
};
use pointsman_wire::{
    ApiKey,
    value::{self, Struct},
};
use std::sync::Arc;

/// The first answer of the pipeline, after its deletions were noted.
#[derive(Debug)]
pub(super) struct HeldDeletion {
    id: ExchangeId,
    until: Now,
    /// The deleted topics that may have a copy, each with its incarnation.
    topics: Vec<(Arc<str>, Generation)>,
    /// The copied topics with deleted records.
    records: Vec<(Arc<str>, Following)>,
}

/// How far a deletion of records has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Following {
    /// With the generation of an earlier one that is due.
    Noted(Option<Generation>),
    Due,
}

impl Session {
    /// Notes what the first answer has deleted, and returns whether it has to wait.
    #[inline]
    pub(crate) fn holds_deletion(&mut self, now: Now, out: &mut Output) -> bool {
        let first = self.pipeline.iter().next().map(|exchange| exchange.rule.key);
        matches!(first, Some(ApiKey::DELETE_TOPICS | ApiKey::DELETE_RECORDS)) && self.check_deletion(now, out)
    }

    pub(crate) fn deletion_deadline(&self) -> Option<Now> {
        self.reads.deletion.as_ref().filter(|held| self.is_first(held.id)).map(|held| held.until)
    }

    #[cold]
    fn check_deletion(&mut self, now: Now, out: &mut Output) -> bool {
        let held = self.reads.deletion.take().filter(|held| self.is_first(held.id));
        let Some(logs) = self.virtual_cluster.home().one_log.clone().filter(|_| self.has_copies()) else {
            return false;
        };
        let mut held = held.or_else(|| self.note_deletions(&logs, now, out).map(Box::new));
        held.iter_mut().for_each(|held| held.drop_followed_records(&logs));
        // A switch would take a held answer for a request in flight.
        let may_wait = !self.awaiting.is_exempt && !self.is_settling() && !self.is_switching();
        match held.filter(|held| !held.has_followed(&logs)) {
            Some(held) if may_wait && now < held.until => self.reads.deletion = Some(held),
            Some(held) if !self.awaiting.is_exempt => _ = self.time_out_deletion(&held, &logs),
            _ => {}
        }
        self.reads.deletion.is_some()
    }

    /// Without an id, the next topic of a name passes for the former one until the deletion is stored. So that must not look complete.
    fn time_out_deletion(&mut self, held: &HeldDeletion, logs: &OneLog) -> Option<()> {
        let is_unstored = |topic: &str| {
            logs.topics.id(logs.clusters.home, topic).is_nil()
                && held.topics.contains(&(topic.into(), logs.topics.incarnation(topic)))
        };
        let exchange = self.exchange(held.id)?;
        let mut answer = decoded(exchange)?;
        for topic in answer.structs_mut("Responses").filter(|topic| is_unstored(topic.str("Name"))) {
            topic.set("ErrorCode", REQUEST_TIMED_OUT);
        }
        let frame =
            value::encode_response(exchange.rule.key.0, exchange.version, exchange.correlation, &answer)
                .ok()?;
        exchange.state = State::Ready(frame.into());
        Some(())
    }

    /// `None`: there is no answer yet.
    fn note_deletions(&self, logs: &OneLog, now: Now, out: &mut Output) -> Option<HeldDeletion> {
        let (id, home) = (self.pipeline.ids().start, logs.clusters.home);
        let answer = decoded(self.exchange_of(id)?)?;
        // After a timeout the deletion goes on.
        let is_accepted = |entry: &Struct| matches!(entry.i16("ErrorCode"), 0 | REQUEST_TIMED_OUT);
        let mut records = Vec::new();
        for topic in answer
            .structs("Topics")
            .filter(|topic| topic.structs("Partitions").any(is_accepted))
            .map(|topic| topic.str("Name"))
        {
            logs.deletions.note(topic, Deletion::Records, None);
            logs.pending_deletions.note_records(topic, &logs.topics, home);
            if logs.logs.copies(topic).iter().any(|standby| logs.term(*standby).is_some()) {
                records.push((topic.into(), Following::Noted(logs.topics.last_due(topic))));
            }
        }
        let mut topics = Vec::new();
        for topic in
            answer.structs("Responses").filter(|topic| is_accepted(topic)).map(|topic| topic.str("Name"))
        {
            let incarnation = logs.topics.incarnation(topic);
            let copies = logs.logs.copies(topic).iter().map(|standby| standby.0).collect();
            let deleted = DeletedTopic { incarnation, cluster: home.0, copies };
            logs.deletions.note(topic, Deletion::Topic, Some(deleted.clone()));
            logs.pending_deletions.note(topic, &deleted);
            if logs.logs.of(topic).is_some() || logs.topics.has_restarted(topic) {
                topics.push((topic.into(), incarnation));
            }
        }
        if let Some(term) = logs.term(home).filter(|_| !topics.is_empty()) {
            out.signals
                .push(Signal::TopologyStale { cluster: term.cluster.name.clone(), topics: Vec::new() });
        }
        Some(HeldDeletion { id, until: now + COPY_DELETION_WAIT, topics, records })
    }
}

impl HeldDeletion {
    fn drop_followed_records(&mut self, logs: &OneLog) {
        self.records.retain_mut(|(topic, following)| {
            if matches!(*following, Following::Noted(before) if logs.topics.last_due(topic) > before) {
                *following = Following::Due;
            }
            let is_due =
                |standby| logs.topics.deletions.get(&standby).is_some_and(|due| due.contains_key(topic));
            *following != Following::Due || logs.clusters.live().any(is_due)
        });
    }

    fn has_followed(&self, logs: &OneLog) -> bool {
        self.records.is_empty()
            && self.topics.iter().all(|(topic, incarnation)| {
                logs.topics.incarnation(topic) != *incarnation
                    && !logs.clusters.live().any(|standby| logs.topics.awaits_deletion(standby, topic))
            })
    }
}

fn decoded(exchange: &Exchange) -> Option<Struct> {
    let frame = match &exchange.state {
        State::Ready(frame) => frame.clone(),
        State::Gathered(pieces) => pieces.concat().into(),
        _ => return None,
    };
    let body = frame.slice(frame.len().min(4)..);
    Some(value::decode_response(exchange.rule.key.0, exchange.version, &body).ok()?.1)
}

//! Keeps a producer's first batch in a log ahead of those that follow it on the same connection.
//!
//! A log without state for a producer accepts any sequence, and then refuses earlier ones for ever. The order guard acts only once it knows
//! that a batch has failed. That leaves two cases:
//!
//! | the earlier batch | a later one |
//! | --- | --- |
//! | is in flight, and its leader may refuse it | waits for the answer |
//! | was refused before its topic or its chain was known, so no order guard has it | is refused once |
//!
//! Producers resend in order. So none of this has to outlive the connection, and the first resent batch ends the refusals.

use crate::{
    Now, limits,
    producers::order_guard::Producer,
    rules::request::{PartitionRef, TopicRef},
    session::{
        ExchangeId, Session,
        pipeline::exchange::{Asked, State},
        stages::{Form, Hold, Request},
    },
    support::{error, sequence::precedes},
};
use std::{collections::BTreeMap, num::NonZero, sync::Arc};
use uuid::Uuid;

/// Kafka's limit for the name of a topic, in bytes.
pub(super) const LONGEST_NAME: usize = 249;

/// Producer id and epoch, partition, and the topic's id or name, whichever the client has sent.
type Key = (i64, i16, i32, Uuid, Option<Arc<str>>);

/// The batches of a connection that must not be overtaken.
#[derive(Debug, Default)]
pub(crate) struct FirstBatches {
    /// Their sequences and requests. Some may have been answered.
    in_flight: BTreeMap<Key, (i32, ExchangeId)>,
    /// The newest request in `in_flight`.
    newest: ExchangeId,
    /// The highest sequence that was refused.
    refused: BTreeMap<Key, i32>,
    /// Producers have given all refused batches up by then.
    refused_until: Now,
}

impl FirstBatches {
    /// A request has a batch that may be the first of its producer in the log.
    pub(super) fn note_sent(&mut self, topic: &TopicRef, partition: &PartitionRef, id: ExchangeId) {
        if let Some((key, sequence)) = key(topic, partition) {
            insert(&mut self.in_flight, key, (sequence, id));
            self.newest = id;
        }
    }

    /// A batch will be resent, and no order guard knows that.
    pub(super) fn note_refused(&mut self, topic: &TopicRef, partition: &PartitionRef, now: Now) {
        if let Some((key, sequence)) = key(topic, partition) {
            insert(&mut self.refused, key, sequence);
            self.refused_until = now + limits::ORDER_GUARD.unused;
        }
    }

    /// Whether a refused batch may still be resent.
    #[inline]
    pub(crate) fn has_refused(&self, now: Now) -> bool {
        !self.refused.is_empty() && now < self.refused_until
    }

    /// Takes a batch. Returns whether it has to be refused, because it follows a refused one.
    #[inline]
    pub(crate) fn refuses(&mut self, topic: &TopicRef, partition: &PartitionRef, now: Now) -> bool {
        let follows = self.has_refused(now)
            && key(topic, partition).is_some_and(|(key, sequence)| {
                self.refused.remove(&key).is_some_and(|refused| precedes(refused, sequence))
            });
        if follows {
            self.note_refused(topic, partition, now);
        }
        follows
    }

    /// The request with the first batch that this one follows.
    fn request_before(&self, topic: &TopicRef, partition: &PartitionRef) -> Option<ExchangeId> {
        let (key, sequence) = key(topic, partition)?;
        self.in_flight.get(&key).filter(|(first, _)| precedes(*first, sequence)).map(|(_, id)| *id)
    }
}

impl Session {
    /// Holds a request that follows a first batch in flight, and marks the batches as refused that follow a refused one.
    #[inline]
    pub(crate) fn follow_first_batches(&mut self, request: &Request<'_, impl Form>) -> Result<(), Hold> {
        let (id, from, now) = (request.id, request.form.first(), request.now);
        if !self.writes.first_batches.in_flight.is_empty() && self.awaits_first_batch(id, from) {
            return Err(Hold { asked: Asked::Openings, until: now + limits::LOOKUP_WAIT });
        }
        let Some(exchange) = self.pipeline.get_mut(id) else { return Ok(()) };
        let (scan, batches) = (&mut *exchange.scan, &mut self.writes.first_batches);
        for partition in scan.partitions.iter_mut().skip(from).filter(|of| of.refused.is_none()) {
            let Some(batch) = partition.producer else { continue };
            let topic = &scan.topics[partition.topic];
            if batches.refuses(topic, partition, now) {
                partition.refused = NonZero::new(error::NOT_LEADER_OR_FOLLOWER);
            } else if is_first(batch) || topic.name.is_none() {
                batches.note_sent(topic, partition, id);
            }
        }
        Ok(())
    }

    /// Whether a batch from number `from` on follows a first batch in flight.
    fn awaits_first_batch(&mut self, id: ExchangeId, from: usize) -> bool {
        if self.writes.first_batches.newest < self.pipeline.ids().start {
            self.writes.first_batches.in_flight.clear();
            return false;
        }
        let Some(scan) = self.exchange_of(id).map(|exchange| &exchange.scan) else { return false };
        let before = |of: &PartitionRef| self.writes.first_batches.request_before(&scan.topics[of.topic], of);
        scan.partitions
            .iter()
            .skip(from)
            .filter_map(before)
            .any(|first| first < id && self.is_in_flight(first))
    }

    /// Whether a Produce has left, and the order guard has yet to learn of its answer.
    pub(super) fn is_in_flight(&self, id: ExchangeId) -> bool {
        self.exchange_of(id)
            .is_some_and(|of| matches!(of.state, State::Whole | State::Merging(_) | State::Held { .. }))
    }
}

/// Each transaction can begin at sequence 0, and must not pay a round trip for that.
fn is_first(batch: Producer) -> bool {
    batch.sequence == 0 && !batch.is_transactional
}

/// The key and the sequence of an idempotent producer's batch.
fn key(topic: &TopicRef, partition: &PartitionRef) -> Option<(Key, i32)> {
    let batch = partition.producer?;
    let name = topic.name.as_ref().filter(|name| topic.virtual_id.is_nil() && name.len() <= LONGEST_NAME);
    Some(((batch.id, batch.epoch, partition.index, topic.virtual_id, name.cloned()), batch.sequence))
}

fn insert<T>(batches: &mut BTreeMap<Key, T>, key: Key, value: T) {
    if batches.len() >= limits::FIRST_BATCHES {
        batches.pop_first();
    }
    batches.insert(key, value);
}

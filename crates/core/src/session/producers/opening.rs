//! Finds the [opening batches](crate::producers::openings) among those of a connection.
//!
//! After a switch or a migration a producer continues its sequence numbers under an id that the cluster has never seen. Its first batch for
//! each partition on a connection waits for a [`Lookup`] at the leader, and so does a resent one. Batches that follow it need none.
//!
//! A batch must never open a log that has earlier batches of its producer: the next one would meet a gap. And no batch may follow an
//! opening batch before its answer: they have different producer ids, so the broker would not keep their order.

mod lookup;

use crate::{
    Now, TopicPartition, limits,
    producers::{
        openings::opening_id,
        order_guard::{Producer, WATCH},
    },
    rules::Context,
    session::{
        ExchangeId, Output, Peer, Session,
        links::{Purpose, Question},
        pipeline::exchange::Asked,
        stages::{Form, Hold, Request},
    },
    snapshot::Chain,
    support::{error, sequence::precedes},
};
use bytes::Bytes;
use lookup::{Candidate, Lookup};
use pointsman_wire::{error::DecodeError, value};
use std::{collections::BTreeMap, num::NonZero, sync::Arc};

/// A batch, with its term and the number of its topic's migrations.
type LastBatch = (Producer, (i64, u32));

/// What a connection knows of the logs that its producers have moved to.
#[derive(Debug, Default)]
pub(super) struct Arrivals {
    /// By producer id, partition and topic.
    last: BTreeMap<(i64, i32, Arc<str>), LastBatch>,
    /// Until then partitions keep the slots that they had before a switch, so no batch of this connection has passed another instance.
    sole_until: Now,
    lookup: Option<Box<Lookup>>,
    /// The last request with an opening batch.
    opening: Option<ExchangeId>,
}

impl Arrivals {
    /// Notes when a new snapshot begins another term.
    pub(super) fn adopt(&mut self, before: &Chain, after: &Chain, now: Now) {
        let ids = |chain: &Chain| chain.last.as_ref().map(|term| term.producer_ids);
        // The first term that a process serves may have begun in another one.
        if before.last.is_some() && ids(before) != ids(after) {
            self.sole_until = now + WATCH;
        }
    }

    /// Notes a batch. Returns whether it follows an earlier one to the same log.
    fn follows(
        &mut self,
        batch: Producer,
        (topic, index): TopicPartition,
        moves: u32,
        cx: &Context<'_>,
    ) -> bool {
        let (key, log) = ((batch.id, index, topic), (cx.active.producer_ids.term(), moves));
        if let Some(last) = self.last.get_mut(&key) {
            let (before, log_before) = std::mem::replace(last, (batch, log));
            let is_same = (before.epoch, log_before) == (batch.epoch, log);
            return is_same && precedes(before.sequence, batch.sequence);
        }
        // Clients can invent any number of names.
        if cx.topic(&key.2).is_some() {
            if self.last.len() >= limits::ARRIVALS {
                self.last.pop_first();
            }
            self.last.insert(key, (batch, log));
        }
        false
    }
}

/// Whether a switch or a migration may have brought producers to the cluster.
#[inline]
fn has_arrivals(cx: &Context<'_>) -> bool {
    let ids = &cx.active.producer_ids;
    !ids.pass() && (!ids.is_first_term() || cx.virtual_cluster.migrated().is_some())
}

impl Session {
    /// Finds the opening batches, and gives them their ids. Batches whose leader did not answer are marked as refused.
    #[inline]
    pub(crate) fn check_openings(
        &mut self,
        request: &mut Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Result<(), Hold> {
        if has_arrivals(cx) && cx.chain.openings.is_some() {
            let opens = self.find_openings((request.id, request.form.first()), cx, request.now, request.out);
            let opens = opens.map_err(|until| Hold { asked: Asked::Openings, until })?;
            if !opens.is_empty() {
                request.form.open_logs(request.version, &opens);
            }
        }
        Ok(())
    }

    /// The ids of the opening batches from number `first` on, by their number in the scan. Or until when the request waits for leaders.
    fn find_openings(
        &mut self,
        (id, first): (ExchangeId, usize),
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) -> Result<BTreeMap<usize, i64>, Now> {
        if self.follows_opening(id) {
            return Err(now + limits::LOOKUP_WAIT);
        }
        let running = self.writes.arrivals.lookup.take().filter(|lookup| lookup.request == (id, first));
        let Some(lookup) = running.or_else(|| self.begin_lookup((id, first), cx, now, out)) else {
            return Ok(BTreeMap::new());
        };
        if now < lookup.until && self.links.keys().any(|peer| self.owes(*peer, &lookup)) {
            return Err(self.writes.arrivals.lookup.insert(lookup).until);
        }
        let opens = self.end_lookup(&lookup, cx, now, out);
        if !opens.is_empty() {
            // The order guard tracks them like resent batches, so that none overtakes them on another connection.
            self.note_part_failed(id, &opens.keys().copied().collect::<Vec<_>>(), now);
            self.writes.arrivals.opening = Some(id);
        }
        Ok(opens)
    }

    /// Whether an earlier request with an opening batch is in flight.
    fn follows_opening(&self, id: ExchangeId) -> bool {
        self.writes.arrivals.opening.is_some_and(|opening| opening < id && self.is_in_flight(opening))
    }

    /// Takes a leader's answer.
    pub(crate) fn opening_response(&mut self, question: Question, frame: &Bytes) -> Result<(), DecodeError> {
        if let Some(lookup) = self.writes.arrivals.lookup.as_mut().filter(|of| of.request == question.request)
        {
            lookup.read(question.api, frame)?;
        }
        Ok(())
    }

    fn begin_lookup(
        &mut self,
        request: (ExchangeId, usize),
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) -> Option<Box<Lookup>> {
        let candidates = self.candidates(request, cx, now).filter(|found| !found.is_empty())?;
        let mut lookup = Box::new(Lookup { request, until: now + limits::OPENING_WAIT, candidates });
        for (leader, (key, version), body) in lookup.questions(&cx.virtual_cluster.api_versions) {
            let purpose = Purpose::Opening(Question { request, api: (key, version) });
            let frame =
                |correlation| value::encode_request(key.0, version, correlation, Some("pointsman"), &body);
            self.ask(leader, purpose, frame, out);
        }
        Some(lookup)
    }

    /// The batches that may be the first of their producer in a log.
    fn candidates(
        &mut self,
        (id, first): (ExchangeId, usize),
        cx: &Context<'_>,
        now: Now,
    ) -> Option<BTreeMap<TopicPartition, Candidate>> {
        let (scan, ids) = (&self.pipeline.get(id)?.scan, &cx.active.producer_ids);
        let mut found = BTreeMap::new();
        for (number, partition) in scan.partitions.iter().enumerate().skip(first) {
            // A transactional producer gets a new id from the cluster, and begins at 0.
            let batch = partition.producer.filter(|of| !of.is_transactional && partition.refused.is_none());
            let Some((batch, topic)) = batch.zip(scan.topics[partition.topic].name.as_ref()) else {
                continue;
            };
            let moves = cx.virtual_cluster.migrated().and_then(|all| all.get(topic)).map(|of| of.moves);
            let has_moved = moves.is_some() || (!ids.is_first_term() && ids.is_of_another_term(batch.id));
            let index = partition.index;
            if !has_moved
                || self.writes.arrivals.follows(batch, (topic.clone(), index), moves.unwrap_or(0), cx)
            {
                continue;
            }
            self.writes.first_batches.note_sent(&scan.topics[partition.topic], partition, id);
            if batch.sequence == 0 || cx.chain.order_guard.has_earlier(batch, topic, index, now) {
                continue;
            }
            let leader = self.broker_of_batch(id, Some(topic), index, cx)?;
            let upstream = moves.map_or_else(|| ids.upstream(batch.id), |of| ids.after_moves(batch.id, of));
            let had_records = cx.active.switch_point.ends.get(topic, index).is_some_and(|end| end > 0);
            let is_sole = now < self.writes.arrivals.sole_until;
            found.entry((topic.clone(), index)).or_insert(Candidate {
                number,
                leader,
                upstream,
                opening: opening_id(upstream, batch, topic, index),
                needs_producers: moves.is_some() || !(had_records || is_sole),
                log: lookup::Log::default(),
            });
        }
        Some(found)
    }

    /// Whether a broker has yet to answer a question of a lookup.
    fn owes(&self, peer: Peer, lookup: &Lookup) -> bool {
        let is_question = |due: &Purpose| matches!(due, Purpose::Opening(of) if of.request == lookup.request);
        self.links.get(&peer).is_some_and(|link| link.due().any(is_question))
    }

    fn end_lookup(
        &mut self,
        lookup: &Lookup,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) -> BTreeMap<usize, i64> {
        let (id, mut opens, mut is_stale) = (lookup.request.0, BTreeMap::new(), false);
        let Some((used, exchange)) = cx.chain.openings.as_ref().zip(self.exchange(id)) else { return opens };
        for Candidate { number, opening, log, .. } in lookup.candidates.values() {
            if let Some(code) = log.error.or((log.due > 0).then_some(error::NOT_LEADER_OR_FOLLOWER)) {
                exchange.scan.partitions[*number].refused = NonZero::new(code);
                is_stale = true;
            } else if (log.is_empty && !log.has_producer) || log.has_opening || used.contains(*opening, now) {
                used.insert(*opening, now);
                opens.insert(*number, *opening);
            }
        }
        if is_stale {
            self.stale_topics(id, false, out);
        }
        opens
    }
}

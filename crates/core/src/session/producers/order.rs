//! Applies the [`OrderGuard`] to a connection: refuses the batches that must wait, and reports the answers to the others.

use crate::{
    Now, TopicPartition,
    cluster::topology::Topology,
    producers::{
        holders::Identity,
        order_guard::{OrderGuard, Producer, SENT_AGAIN, Way},
    },
    rules::{
        Context, Side,
        request::{PartitionRef, Scan, TopicRef},
        response::Translated,
    },
    session::{
        ExchangeId, Session,
        pipeline::exchange::{Exchange, State},
        split::{layout::Key, merge::Spots},
        stages::{Form, Hold, Request, Verdict},
    },
    support::error,
};
use bytes::Bytes;
use pointsman_wire::{ApiKey, error::DecodeError, value};
use std::{collections::BTreeMap, num::NonZero};
use uuid::Uuid;

impl Session {
    pub(crate) fn order_guard(&self) -> &OrderGuard {
        &self.virtual_cluster.home().order_guard
    }

    /// Tells the order guard in which term batches pass.
    #[inline]
    pub(crate) fn note_term(&self, request: &Request<'_, impl Form>, cx: &Context<'_>) -> Verdict {
        self.order_guard().serves(cx.active.since, request.now);
        Ok(())
    }

    /// Marks the batches as refused that must not overtake others. Their producers resend them.
    #[inline]
    pub(crate) fn keep_order(
        &mut self,
        request: &Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Result<(), Hold> {
        if self.order_guard().is_open() {
            return Ok(());
        }
        let count = self.exchange_of(request.id).map_or(0, |exchange| exchange.scan.partitions.len());
        for number in request.form.first()..count {
            if let Some(code) = self.order_refusal(request.id, number, cx, request.now)
                && let Some(exchange) = self.exchange(request.id)
            {
                exchange.scan.partitions[number].refused = NonZero::new(code);
            }
        }
        Ok(())
    }

    /// The error for a batch that must not go to its broker now.
    pub(super) fn order_refusal(
        &self,
        id: ExchangeId,
        number: usize,
        cx: &Context<'_>,
        now: Now,
    ) -> Option<i16> {
        let scan = &self.exchange_of(id)?.scan;
        let partition = scan.partitions.get(number).filter(|partition| partition.refused.is_none())?;
        let (producer, topic) = partition.producer.zip(scan.topics[partition.topic].name.as_ref())?;
        let peer = self.broker_of_batch(id, Some(topic), partition.index, cx)?;
        let way = Way { session: self.client.number, peer };
        self.order_guard().admit(producer, topic, partition.index, way, now).refusal()
    }

    /// A request has failed: its batches will be resent.
    pub(crate) fn note_failed(&mut self, scan: &Scan, now: Now) {
        for partition in scan.partitions.iter().filter(|of| of.producer.is_some()) {
            self.note_answer(&scan.topics[partition.topic], partition, error::NOT_LEADER_OR_FOLLOWER, now);
        }
    }

    /// The partitions with these numbers have failed.
    pub(crate) fn note_part_failed(&mut self, id: ExchangeId, chosen: &[usize], now: Now) {
        self.note_answers(id, chosen.iter().map(|number| (*number, error::NOT_LEADER_OR_FOLLOWER)), now);
    }

    /// Partitions of a request are answered with these errors, and go to no broker.
    pub(crate) fn note_refused(&mut self, scan: &Scan, refused: &BTreeMap<i16, Vec<usize>>, now: Now) {
        for (code, chosen) in refused {
            let partitions = chosen.iter().filter_map(|number| scan.partitions.get(*number));
            for partition in partitions.filter(|of| of.producer.is_some()) {
                self.note_answer(&scan.topics[partition.topic], partition, *code, now);
            }
        }
    }

    /// Takes the numbers of partitions with their error codes.
    fn note_answers(&mut self, id: ExchangeId, answers: impl IntoIterator<Item = (usize, i16)>, now: Now) {
        for (number, code) in answers {
            let Some(scan) = self.exchange_of(id).map(|exchange| &exchange.scan) else { return };
            if let Some(&partition) = scan.partitions.get(number).filter(|of| of.producer.is_some()) {
                self.note_answer(&scan.topics[partition.topic].clone(), &partition, code, now);
            }
        }
    }

    /// Reports the answer to a batch to the order guard. That of an unknown topic stays with the connection, because clients can invent any
    /// number of names. So does one in front of a mesh, where no chain has seen the batch.
    fn note_answer(&mut self, topic: &TopicRef, partition: &PartitionRef, code: i16, now: Now) {
        let known = topic.name.as_ref().filter(|name| self.mesh.is_none() && self.chain_has(name));
        if let Some((producer, name)) = partition.producer.zip(known) {
            self.order_guard().answered(producer, name, partition.index, code, now);
        } else if SENT_AGAIN.contains(&code) {
            self.writes.first_batches.note_refused(topic, partition, now);
        }
    }

    fn chain_has(&self, topic: &str) -> bool {
        let has = |topology: &Topology| topology.topics.contains_key(topic);
        let mut clusters = self.virtual_cluster.home().clusters.iter();
        has(self.topology(Side::Produce)) || clusters.any(|cluster| has(&cluster.topology.load()))
    }

    /// A Produce request whose answer the order guard must know: something waits for it, or will.
    pub(crate) fn awaited(&self, id: ExchangeId, seen: &Translated) -> Option<&Exchange> {
        if !seen.refusal && self.order_guard().is_open() {
            return None;
        }
        self.exchange_of(id).filter(|e| e.rule.key == ApiKey::PRODUCE && self.mesh.is_none())
    }

    /// What brokers answered to batches.
    pub(crate) fn note_written(
        &mut self,
        id: ExchangeId,
        body: &Bytes,
        seen: &Translated,
        now: Now,
    ) -> Result<(), DecodeError> {
        let Some(exchange) = self.awaited(id, seen) else { return Ok(()) };
        let mut body = value::decode(exchange.response()?, exchange.version, body)?;
        let codes = visit_answers(&exchange.scan, &mut body, |_, _| {});
        self.complain_of_batches(exchange, &codes);
        if let Some(exchange) = self.exchange(id) {
            exchange.scan.has_sequence_gap |= codes.contains(&Some(error::OUT_OF_ORDER_SEQUENCE_NUMBER));
        }
        self.note_answers(id, codes.into_iter().enumerate().filter_map(|(at, code)| Some((at, code?))), now);
        Ok(())
    }

    /// A batch can reach a new leader while the former one has yet to refuse the batch before it. A direct client sends both to the former
    /// leader, so both get its error. After a gap librdkafka would begin a new epoch, and write its unanswered batches twice.
    ///
    /// In a transaction a gap is fatal for librdkafka. If a guessed base has caused it, the producer is told to abort instead.
    #[cold]
    pub(crate) fn hide_sequence_gaps(&self, done: &mut Exchange, now: Now) {
        let (State::Ready(frame), scan, guard) = (&done.state, &done.scan, self.order_guard()) else {
            return;
        };
        let Ok((correlation, mut body)) =
            value::decode_response(ApiKey::PRODUCE.0, done.version, &frame.slice(4..))
        else {
            return;
        };
        visit_answers(scan, &mut body, |partition, answer| {
            let has_gap = answer.i16("ErrorCode") == error::OUT_OF_ORDER_SEQUENCE_NUMBER;
            let batch = partition.producer.filter(|_| has_gap);
            let Some((batch, topic)) = batch.zip(scan.topics[partition.topic].name.as_ref()) else { return };
            if guard.has_earlier(batch, topic, partition.index, now) {
                answer.set("ErrorCode", error::NOT_LEADER_OR_FOLLOWER);
                guard.answered(batch, topic, partition.index, error::NOT_LEADER_OR_FOLLOWER, now);
            } else if self.gives_up_alias(batch, &(topic.clone(), partition.index)) {
                answer.set("ErrorCode", self.client.quirks.lost_transaction(ApiKey::PRODUCE, done.version));
            }
        });
        if let Ok(frame) = value::encode_response(ApiKey::PRODUCE.0, done.version, correlation, &body) {
            done.state = State::Ready(frame.into());
        }
    }

    /// Takes a batch that has met a gap. Returns whether its transaction is lost, because the base of its partition is.
    fn gives_up_alias(&self, batch: Producer, partition: &TopicPartition) -> bool {
        let Some(view) = self.view(Side::Produce).filter(|_| batch.is_transactional) else { return false };
        let (cx, producer) = (view.context(), Identity { id: batch.id, epoch: batch.epoch });
        let term = cx.active.producer_ids.term();
        cx.is_foreign(batch.id) && cx.chain.commits.holders.give_up_guess(producer, partition, term)
    }
}

/// Visits the answer to each partition of a Produce. Returns their error codes, in the order of the request.
fn visit_answers(
    scan: &Scan,
    body: &mut value::Struct,
    mut visit: impl FnMut(&PartitionRef, &mut value::Struct),
) -> Vec<Option<i16>> {
    let (spots, mut codes) = (Spots::new(scan), vec![None; scan.partitions.len()]);
    for reported in body.structs_mut("Responses") {
        let id = Uuid::from_bytes(reported.uuid("TopicId"));
        let key = if id.is_nil() { Key::Name(reported.str("Name").as_bytes()) } else { Key::Id(id) };
        let Some(rank) = spots.rank(key) else { continue };
        for answer in reported.structs_mut("PartitionResponses") {
            let Some(number) = spots.next((rank, answer.i32("Index")), |number| codes[number].is_some())
            else {
                continue;
            };
            codes[number] = Some(answer.i16("ErrorCode"));
            visit(&scan.partitions[number], answer);
        }
    }
    codes
}

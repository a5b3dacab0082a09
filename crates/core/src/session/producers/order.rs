//! Applies the [`OrderGuard`] to a connection: refuses the batches that must wait, and reports the answers to the others.

use crate::{
    Now,
    cluster::topology::Topology,
    producers::order_guard::{OrderGuard, Producer, Way},
    rules::{Context, Side, request::Scan, response::Translated},
    session::{
        ExchangeId, Session,
        pipeline::exchange::Exchange,
        refuse::is_chosen,
        split::{layout::Key, merge::Spots},
        stages::{Form, Hold, Request, Verdict},
    },
    support::error,
};
use bytes::Bytes;
use pointsman_wire::{ApiKey, error::DecodeError, value};
use std::{collections::BTreeMap, num::NonZero, sync::Arc};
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
    fn order_refusal(&self, id: ExchangeId, number: usize, cx: &Context<'_>, now: Now) -> Option<i16> {
        let scan = &self.exchange_of(id)?.scan;
        let partition = scan.partitions.get(number).filter(|partition| partition.refused.is_none())?;
        let (producer, topic) = partition.producer.zip(scan.topics[partition.topic].name.as_ref())?;
        let peer = self.broker_of_batch(id, Some(topic), partition.index, cx)?;
        let way = Way { session: self.client.number, peer };
        self.order_guard().admit(producer, topic, partition.index, way, now).refusal()
    }

    /// `chosen` of the partitions failed, or all of them: their batches will come again.
    pub(crate) fn note_failed(&self, scan: &Scan, chosen: Option<&[usize]>, now: Now) {
        self.note_answers(scan, chosen, error::NOT_LEADER_OR_FOLLOWER, now);
    }

    /// Partitions of a request are answered with these errors, and go to no broker.
    pub(crate) fn note_refused(&self, scan: &Scan, refused: &BTreeMap<i16, Vec<usize>>, now: Now) {
        refused.iter().for_each(|(code, chosen)| self.note_answers(scan, Some(chosen), *code, now));
    }

    fn note_answers(&self, scan: &Scan, chosen: Option<&[usize]>, code: i16, now: Now) {
        let answered = scan.partitions.iter().enumerate().filter(|(i, _)| is_chosen(chosen, *i));
        for (_, partition) in answered {
            if let (Some(producer), Some(topic)) =
                (partition.producer, scan.topics[partition.topic].name.as_ref())
            {
                self.note_answer(producer, topic, partition.index, code, now);
            }
        }
    }

    /// Reports the answer to a batch to the order guard. Unknown topics are not tracked, because clients can invent any number of names.
    pub(crate) fn note_answer(&self, producer: Producer, topic: &Arc<str>, index: i32, code: i16, now: Now) {
        let has = |topology: &Topology| topology.topics.contains_key(topic);
        let mut clusters = self.virtual_cluster.home().clusters.iter();
        if has(self.topology(Side::Produce)) || clusters.any(|cluster| has(&cluster.topology.load())) {
            self.order_guard().answered(producer, topic, index, code, now);
        }
    }

    /// A Produce request whose answer the order guard must know: something waits for it, or will.
    pub(crate) fn awaited(&self, id: ExchangeId, seen: &Translated) -> Option<&Exchange> {
        if !seen.refusal && self.order_guard().is_open() {
            return None;
        }
        self.exchange_of(id).filter(|e| e.rule.key == ApiKey::PRODUCE)
    }

    /// What brokers answered to batches.
    pub(crate) fn note_written(
        &self,
        id: ExchangeId,
        body: &Bytes,
        seen: &Translated,
        now: Now,
    ) -> Result<(), DecodeError> {
        let Some(exchange) = self.awaited(id, seen) else { return Ok(()) };
        let scan = &exchange.scan;
        let body = value::decode(exchange.response()?, exchange.version, body)?;
        let (spots, mut is_answered) = (Spots::new(scan), vec![false; scan.partitions.len()]);
        for reported in body.structs("Responses") {
            let id = Uuid::from_bytes(reported.uuid("TopicId"));
            let key = if id.is_nil() { Key::Name(reported.str("Name").as_bytes()) } else { Key::Id(id) };
            let Some(rank) = spots.rank(key) else { continue };
            for partition in reported.structs("PartitionResponses") {
                let (index, code) = (partition.i32("Index"), partition.i16("ErrorCode"));
                let Some(number) = spots.next((rank, index), |number| is_answered[number]) else { continue };
                is_answered[number] = true;
                let asked = scan.partitions[number];
                let topic = scan.topics[asked.topic].name.as_ref();
                if let Some((producer, topic)) = asked.producer.zip(topic) {
                    self.note_answer(producer, topic, index, code, now);
                }
            }
        }
        Ok(())
    }
}

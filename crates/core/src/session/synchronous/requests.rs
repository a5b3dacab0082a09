//! The stage that notes the requests whose answers may have to wait, and keeps batches from the active cluster that it must not get.

use super::{Entry, REORDERING};
use crate::{
    TopicPartition,
    log::synchronous::Synchronous,
    observe::metrics::CloseReason,
    rules::{
        Context,
        request::{Scan, TopicRef},
    },
    session::{
        Close, ExchangeId, Session,
        stages::{Form, Request, Stop, Verdict, Whole},
    },
    support::error::NOT_ENOUGH_REPLICAS,
};
use bytes::BytesMut;
use pointsman_wire::{
    ApiKey,
    value::{self, Struct},
};
use std::num::NonZero;

pub(crate) const CREATE_PARTITIONS: ApiKey = ApiKey(37);
/// The APIs beside Produce whose answers say something that a standby has to have.
pub(crate) const APIS: &[ApiKey] = &[
    ApiKey::FETCH,
    ApiKey::SHARE_FETCH,
    ApiKey::LIST_OFFSETS,
    ApiKey::OFFSET_COMMIT,
    ApiKey::END_TXN,
    ApiKey::CREATE_TOPICS,
    CREATE_PARTITIONS,
];

/// Where `IsolationLevel` stands in a ListOffsets, from version 2 on.
const ISOLATION_AT: usize = 4;

impl Session {
    /// Notes a Produce with `acks=all`. Marks the batches as refused that need a standby while none is in sync.
    #[inline]
    pub(crate) fn protect_batches(
        &mut self,
        request: &mut Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Verdict {
        match super::of_chain(cx.virtual_cluster) {
            Some(_) if self.awaiting.is_closing => {
                return Err(Stop::Close(Close { reason: CloseReason::Switched, detail: REORDERING.into() }));
            }
            Some(synchronous) if !self.awaiting.is_exempt => {
                self.note_batches(request, synchronous, cx);
                let is_unordered =
                    self.awaiting.entries.get(&request.id).is_some_and(|entry| entry.is_unordered);
                self.awaiting.has_unordered = self.awaiting.has_unordered.max(Some(is_unordered));
                self.exchange(request.id)
                    .into_iter()
                    .for_each(|exchange| _ = exchange.original.take_if(|_| !is_unordered));
            }
            _ => {}
        }
        Ok(())
    }

    fn note_batches(
        &mut self,
        request: &mut Request<'_, impl Form>,
        synchronous: &Synchronous,
        cx: &Context<'_>,
    ) {
        let id = request.id;
        let Some(scan) = self.exchange_of(id).map(|exchange| &exchange.scan) else { return };
        // The journal has to know of a transaction's other topics too.
        if synchronous.has_journal() && scan.partitions.iter().any(|batch| batch.transactional.is_some()) {
            self.awaiting.entries.entry(id).or_default();
        }
        let Some(scan) = self.exchange_of(id).map(|exchange| &exchange.scan) else { return };
        if !scan.topics.iter().any(|topic| may_cover(synchronous, topic))
            || !request.form.acks(scan).starts_with(&[0xff; 2])
        {
            return;
        }
        let (first, Some(exchange)) = (request.form.first(), self.pipeline.get_mut(id)) else { return };
        let Scan { partitions, topics, .. } = &mut *exchange.scan;
        for batch in partitions[first..]
            .iter_mut()
            .filter(|batch| batch.refused.is_none() && may_cover(synchronous, &topics[batch.topic]))
        {
            let topic = topics[batch.topic].name.as_deref().unwrap_or_default();
            let is_spared = batch.transactional.is_some() && synchronous.spares_transactions_in(topic);
            if synchronous.refuses_topic(topic) && !is_spared {
                batch.refused = NonZero::new(NOT_ENOUGH_REPLICAS);
                super::resent::note_waiting(synchronous, topic, batch.producer, cx);
            }
            // The commit of a transaction waits for its batches.
            if batch.transactional.is_none() {
                self.awaiting.entries.entry(id).or_default().is_unordered |= batch.producer.is_none();
            }
        }
    }

    /// Notes a request of the other [`APIS`].
    #[inline]
    pub(crate) fn protect_answer(&mut self, request: &mut Request<'_, Whole>, cx: &Context<'_>) -> Verdict {
        let Some((synchronous, exchange)) =
            self.synchronous().and_then(|of| Some((of, self.exchange_of(request.id)?)))
        else {
            return Ok(());
        };
        let (scan, mut entry) = (&exchange.scan, Entry::default());
        let covered = scan.topics.iter().filter(|topic| may_cover(synchronous, topic)).count();
        let matters = match request.key {
            ApiKey::FETCH => covered > 0 || (scan.fetch.in_session() && self.awaiting.has_read),
            ApiKey::LIST_OFFSETS => {
                // The copy ends at the last stable offset, and so does the log for every reader.
                let ends_there = !synchronous.awaited.is_empty() && !synchronous.has_journal();
                if covered == scan.topics.len() && request.version >= 2 && ends_there {
                    request.form.body()[ISOLATION_AT] = 1;
                }
                covered > 0
            }
            ApiKey::END_TXN => {
                entry.committer = committer(scan, cx);
                entry.committer.is_some()
            }
            ApiKey::CREATE_TOPICS | CREATE_PARTITIONS => {
                entry.created = created(&exchange.decode(&request.form.frame).unwrap_or_default());
                true
            }
            _ => true,
        };
        if matters {
            self.awaiting.has_read |= request.key == ApiKey::FETCH;
            entry.note = self.awaiting.entries.remove(&request.id).and_then(|before| before.note);
            self.awaiting.entries.insert(request.id, Box::new(entry));
        }
        Ok(())
    }

    /// Takes a broker's answer. If that gives an idempotent producer its id, the producer is known as a client from now on.
    pub(crate) fn note_producer_id(&self, id: ExchangeId, frame: &BytesMut) {
        let exchange = self.exchange_of(id).filter(|exchange| exchange.rule.key == ApiKey::INIT_PRODUCER_ID);
        let Some((exchange, synchronous)) = exchange.zip(self.synchronous()) else { return };
        let is_transactional = exchange.scan.keys.first().is_some_and(|name| !name.is_empty());
        let answer =
            value::decode_response(exchange.rule.key.0, exchange.version, &frame.clone().freeze().slice(4..));
        if let Ok((_, answer)) = answer
            && answer.i16("ErrorCode") == 0
            && !is_transactional
        {
            synchronous.clients.note(synchronous.term, answer.int("ProducerId"));
        }
    }

    /// Other topics are covered from now on, so any request in flight may concern one.
    pub(super) fn note_in_flight(&mut self) {
        self.awaiting.has_read = true;
        for id in self.pipeline.ids() {
            let Some((exchange, view)) = self.exchange_of(id).zip(self.view_of(id)) else { continue };
            let is_plain = exchange.rule.key == ApiKey::PRODUCE
                && !exchange.scan.partitions.iter().any(|of| of.transactional.is_some());
            if is_plain || APIS.contains(&exchange.rule.key) {
                let committer = committer(&exchange.scan, &view.context());
                self.awaiting.entries.entry(id).or_default().committer = committer;
            }
        }
    }
}

/// The name behind an id may become known later.
fn may_cover(synchronous: &Synchronous, topic: &TopicRef) -> bool {
    topic.name.as_ref().is_none_or(|name| synchronous.has_in_scope(name))
}

fn committer(scan: &Scan, cx: &Context<'_>) -> Option<i64> {
    let id = scan.ends_for.filter(|_| scan.commits_transaction)?;
    Some(
        cx.renewed_for_commit(id)
            .map_or_else(|| cx.active.producer_ids.upstream(id), |renewed| renewed.here.id),
    )
}

/// The first partition stands for a new topic, because a standby gets all of them at once.
fn created(request: &Struct) -> Vec<TopicPartition> {
    let topics =
        request.structs("Topics").filter(|_| !request.bool("validateOnly") && !request.bool("ValidateOnly"));
    topics.map(|topic| (topic.str("Name").into(), topic.i32("Count").max(1) - 1)).collect()
}

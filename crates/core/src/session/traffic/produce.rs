//! Limits, breakers and usage for produced batches.
//!
//! An idempotent producer gets NOT_ENOUGH_REPLICAS for a batch above the limit of its topic. It resends the batch in order, and its other
//! topics go on. Other producers would reorder, duplicate or drop records after an error, so their connection waits instead.
//!
//! franz-go would wait for its next metadata refresh after that error. It gets NOT_LEADER_OR_FOLLOWER with its present leader (KIP-951).

use super::{
    controls::Controls,
    meter::{self, Batch, Sent},
    tally::Tally,
    topics::{Partition, Refused, Scope},
};
use crate::{
    Now,
    admission::{
        Amendment,
        error::{POLICY_VIOLATION, UNKNOWN_TOPIC_ID},
    },
    chain::order_guard::Producer,
    config::traffic::{Flow, Quantity},
    limits,
    metrics::CloseReason,
    rules::{error::NOT_LEADER_OR_FOLLOWER, request::Scan},
    session::{
        ExchangeId, Output, Session,
        groups::library::{LEADER_HINTS, Library},
        output::close,
        pipeline::exchange::{Asked, Exchange, State},
        stream::produce::{Body, Incoming},
    },
    traffic::usage::Measure,
};
use bytes::Buf;
use pointsman_wire::{ApiKey, batch::BatchHeader, cursor::Kind, edit::walk, header, tables::produce_request};
use smallvec::SmallVec;
use std::{collections::BTreeMap, num::NonZero, sync::Arc, time::Duration};
use uuid::Uuid;

/// Every library retries after it, and knows that nothing was written.
const NOT_ENOUGH_REPLICAS: i16 = 19;
/// Libraries resend a batch within a second, older franz-go within five. After this time it has probably taken another connection.
const RESEND: Duration = Duration::from_secs(8);

/// The judgement of one request.
struct Judge<'a> {
    scope: Scope<'a>,
    state: &'a mut meter::State,
    scan: &'a mut Scan,
    request: ExchangeId,
    /// Whether the client retries for long enough.
    retries: bool,
    /// The error that makes it resend a batch soon.
    resend: i16,
    now: Now,
}

impl Session {
    /// Judges a request before it is routed. Returns when to try again, if it is a Produce that has to wait.
    pub(crate) fn govern_produce(
        &mut self,
        id: ExchangeId,
        frame: &[u8],
        now: Now,
        out: &mut Output,
    ) -> Option<Now> {
        let version = self.exchange_of(id).filter(|exchange| exchange.rule.key == ApiKey::PRODUCE)?.version;
        self.bind(frame);
        let body = &frame[4 + header::request_header(&frame[4..]).ok()?.len..];
        self.client.meter.as_ref()?;
        let mut batches = SmallVec::<[Batch; 32]>::new();
        let (mut acks, mut timeout) = read_terms(&[]);
        let walked =
            walk(ApiKey::PRODUCE.request(version).ok()?, version, body, |event, _| match event.kind {
                Kind::Scalar if event.field.id == produce_request::ACKS => {
                    (acks, timeout) = read_terms(&body[event.at..]);
                }
                Kind::Blob { len } => {
                    let len = len.unwrap_or(0);
                    let header =
                        body[event.at + event.len..].get(..len as usize).and_then(BatchHeader::parse);
                    batches.push(Batch { number: batches.len(), bytes: len.into(), header, acks, timeout });
                }
                _ => {}
            });
        debug_assert!(walked.is_ok(), "it was walked before");
        self.judge_batches(id, &batches, now, out)
    }

    /// Applies limits and breakers to the next records of a streamed request, which begin with `first`.
    pub(crate) fn govern_batch(
        &mut self,
        body: &Body,
        first: &[u8],
        now: Now,
        out: &mut Output,
    ) -> Option<Now> {
        self.bind(&body.header);
        // The prelude ends with the acks and the time-out.
        let (acks, timeout) = read_terms(&body.prelude[body.prelude.len().saturating_sub(6)..]);
        let (number, bytes) = (self.last_partition(body.id), body.cursor.blob_left() as u64);
        self.judge_batches(
            body.id,
            &[Batch { number, bytes, header: BatchHeader::parse(first), acks, timeout }],
            now,
            out,
        )
    }

    /// Whether a request is held, and no broker has seen any of it.
    pub(crate) fn is_held_unsent(&self, exchange: &Exchange) -> bool {
        match &exchange.state {
            State::Waiting(waiting) => waiting.asked == Asked::Admission,
            State::Merging(merge) if merge.open && merge.outstanding.is_empty() && merge.parts.is_empty() => {
                self.incoming.as_ref().is_some_and(Incoming::is_held)
            }
            _ => false,
        }
    }

    /// A streamed request is complete. Its latency starts now, so that a slow client opens no breaker.
    pub(crate) fn note_received(&mut self, id: ExchangeId, now: Now) {
        let sent = self.client.meter.iter_mut().flat_map(|meter| &mut meter.state.sent);
        sent.filter(|sent| sent.request == id).for_each(|sent| sent.at = now);
    }

    fn judge_batches(
        &mut self,
        id: ExchangeId,
        batches: &[Batch],
        now: Now,
        out: &mut Output,
    ) -> Option<Now> {
        let gives_up = matches!(self.client.library, Library::Sarama | Library::Unnamed);
        // sarama gives brokers 10 s, but waits for 30 s itself.
        let timeout =
            if self.client.library == Library::Sarama { Duration::MAX } else { batches.first()?.timeout };
        let needs_hint = self.client.needs_leader_hint;
        let (scope, state, exchange) = self.metered(id)?;
        let last = Some((id, batches.last()?.number));
        if state.judged == last {
            return None;
        }
        let retries = !gives_up && !exchange.scan.no_response;
        let gets_hint = needs_hint && exchange.version >= LEADER_HINTS;
        let resend = if gets_hint { NOT_LEADER_OR_FOLLOWER } else { NOT_ENOUGH_REPLICAS };
        let mut judge = Judge { scope, state, scan: &mut exchange.scan, request: id, retries, resend, now };
        let is_blocked = batches.iter().any(|batch| judge.blocks(batch));
        if is_blocked && judge.may_wait(limits::HOLD_WAIT.min(timeout / 2)) {
            return Some(now + limits::HOLD_POLL);
        }
        (judge.state.judged, judge.state.held_since) = (last, None);
        for batch in batches {
            let refusal = if is_blocked && judge.blocks(batch) {
                Some(NOT_ENOUGH_REPLICAS)
            } else {
                judge.admit(batch)
            };
            let Some(code) = refusal else { continue };
            judge.scan.partitions[batch.number].refused = NonZero::new(code);
            if judge.scan.no_response {
                close(
                    CloseReason::Limited,
                    format!("a Produce request with acks=0 is refused with error {code}"),
                    out,
                );
            }
        }
        None
    }
}

/// `Acks` and `TimeoutMs`.
fn read_terms(mut bytes: &[u8]) -> (i16, Duration) {
    (bytes.try_get_i16().unwrap_or(-1), Duration::from_millis(bytes.try_get_u32().unwrap_or(0).into()))
}

/// Topic, partition and producer of a batch that nothing else has refused.
fn place<'a>(scan: &'a Scan, batch: &Batch) -> Option<(&'a Arc<str>, i32, Option<Producer>)> {
    let partition = scan.partitions.get(batch.number).filter(|partition| partition.refused.is_none())?;
    Some((scan.topics.get(partition.topic)?.name.as_ref()?, partition.index, partition.producer))
}

impl Judge<'_> {
    /// Whether the connection has to wait before this batch.
    fn blocks(&mut self, batch: &Batch) -> bool {
        let Some((name, _, producer)) = place(self.scan, batch) else { return false };
        if self.scope.binding.debt(Quantity::Produce, self.now) > limits::PRODUCE_MUTE {
            return true;
        }
        if self.retries && producer.is_some() {
            return false;
        }
        let controls = self.state.written.topic(&self.scope, Flow::Produce, name).controls.as_ref();
        controls.is_some_and(|controls| {
            controls.refusing().is_none()
                && (controls.holds(self.now) || controls.debt(self.now) > limits::PRODUCE_MUTE)
        })
    }

    /// A request is refused before its client times out: the client would resend it, and both copies would be written.
    fn may_wait(&mut self, longest: Duration) -> bool {
        if self.now >= *self.state.held_since.get_or_insert(self.now) + longest {
            self.state.expired_until = self.now + limits::MUTE;
        }
        self.scan.no_response || self.now >= self.state.expired_until
    }

    /// Charges a batch, or returns its error.
    fn admit(&mut self, batch: &Batch) -> Option<i16> {
        let (scope, now, bytes) = (&self.scope, self.now, batch.bytes);
        let Some((name, index, producer)) = place(self.scan, batch) else {
            // No rule could be applied to a topic without a name.
            return self.scan.partitions.get(batch.number)?.refused.is_none().then_some(UNKNOWN_TOPIC_ID);
        };
        let producer = producer.filter(|_| self.retries);
        let (topic, partition) = self.state.written.partition(scope, Flow::Produce, name, index);
        if let Some(controls) = &topic.controls {
            if controls.refusing().is_some() {
                return Some(POLICY_VIOLATION);
            }
            if producer.is_some_and(|batch| must_resend(controls, partition, batch, now)) {
                return Some(self.resend);
            }
            controls.charge(bytes, now);
            if producer.is_none() {
                self.state.mute.throttle(controls.debt(now).min(limits::PRODUCE_MUTE), now);
            }
        }
        let debt = scope.binding.charge(Quantity::Produce, bytes, now);
        self.state.mute.throttle(debt.min(limits::PRODUCE_MUTE), now);
        if let Some((header, mut observed)) = batch.header.as_ref().zip(scope.binding.observed()) {
            let window = observed.window(now);
            window.note_batch(header, bytes, batch.acks);
            window.note_partition(&topic.name, index, topic.partitions, bytes);
        }
        let series = scope.series(Flow::Produce, &topic.name, index, partition).cloned();
        let controls = topic.controls.as_ref().map(|controls| &controls.shared);
        let controls = controls.filter(|shared| !shared.breakers.is_empty()).cloned();
        if series.is_some() || controls.is_some() {
            let records =
                batch.header.and_then(|header| u64::try_from(header.records_count).ok()).unwrap_or(0);
            let (request, topic) = (self.request, name.clone());
            self.state.sent.push_back(Sent {
                request,
                topic,
                partition: index,
                bytes,
                records,
                at: now,
                series,
                controls,
            });
        }
        None
    }
}

/// Whether a batch of an idempotent producer is refused for now.
fn must_resend(controls: &Controls, partition: &mut Partition, batch: Producer, now: Now) -> bool {
    let first = partition.refused.as_deref().filter(|first| {
        (first.batch.id, first.batch.epoch) == (batch.id, batch.epoch) && now < first.last + RESEND
    });
    if first.is_some_and(|first| batch.sequence > first.batch.sequence) {
        // The order guard would refuse it after it has taken tokens.
        return true;
    }
    let holds = controls.holds(now);
    let since = first.map(|first| first.since).filter(|_| !holds);
    let waits = holds || !controls.wait(since, now).is_zero();
    partition.refused = waits.then(|| Box::new(Refused { batch, since: since.unwrap_or(now), last: now }));
    waits
}

impl meter::State {
    /// Counts the batches that a response acknowledges. With `acks=0` they count when they are sent.
    pub(super) fn count_produced(
        &mut self,
        scope: &Scope<'_>,
        id: ExchangeId,
        done: &mut Exchange,
        now: Now,
    ) {
        if self.sent.is_empty() && !self.written.is_restricted() {
            return;
        }
        let mut tally = Tally::default();
        let is_answered = tally.read(done);
        let mut errors: BTreeMap<Box<str>, BTreeMap<i32, i16>> = BTreeMap::new();
        tally.each(&scope.virtual_cluster.topic_ids, |topic, entry| {
            errors.entry(topic.into()).or_default().insert(entry.partition, entry.error);
        });
        while let Some(sent) = self.sent.pop_front_if(|sent| sent.request <= id) {
            let error =
                errors.get(&*sent.topic).and_then(|topic| topic.get(&sent.partition)).map_or(0, |code| *code);
            let is_written = if is_answered { error == 0 } else { matches!(done.state, State::Silent) };
            if let Some(series) = sent.series.filter(|_| is_written) {
                series.add(Measure::BytesIn, sent.bytes);
                series.add(Measure::RecordsIn, sent.records);
            }
            for breaker in
                sent.controls.iter().filter(|_| is_answered).flat_map(|controls| &controls.breakers)
            {
                breaker.note_response(error, now.saturating_sub(sent.at));
            }
        }
        if errors.values().flat_map(BTreeMap::values).any(|code| *code == POLICY_VIOLATION) {
            self.explain_refusals(scope, done);
        }
    }

    /// Names the breaker in the error message of each partition that it refuses.
    fn explain_refusals(&mut self, scope: &Scope<'_>, done: &mut Exchange) {
        let mut messages = BTreeMap::new();
        for topic in &done.scan.topics {
            let Some(name) = topic.name.as_deref() else { continue };
            let controls = self.written.topic(scope, Flow::Produce, name).controls.as_ref();
            let Some(breaker) = controls.and_then(|controls| controls.refusing()) else { continue };
            let (rule, reason) = (&breaker.rule.name, breaker.status().reason);
            let key = (topic.virtual_id, if topic.virtual_id.is_nil() { name } else { "" }.to_owned());
            messages.insert(
                key,
                format!("circuit breaker {rule} refuses records for topic {name:.249}: {reason}"),
            );
        }
        let explain = Amendment::new(move |response| {
            let mut room = limits::EXPLAINED_PARTITIONS;
            for topic in response.structs_mut("Responses") {
                let key = (Uuid::from_bytes(topic.uuid("TopicId")), topic.str("Name").to_owned());
                let Some(message) = messages.get(&key) else { continue };
                let partitions = topic.structs_mut("PartitionResponses");
                for partition in partitions.filter(|p| p.i16("ErrorCode") == POLICY_VIOLATION).take(room) {
                    partition.set("ErrorMessage", &**message);
                    room -= 1;
                }
            }
        });
        done.amendment = Some(explain.after(done.amendment.take()));
    }
}

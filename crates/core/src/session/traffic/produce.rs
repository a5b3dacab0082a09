//! Limits, breakers and usage for produced batches.
//!
//! An idempotent producer gets NOT_ENOUGH_REPLICAS for a batch above the limit of its topic. It resends the batch in order, and its other
//! topics go on. Other producers would reorder, duplicate or drop records after an error, so their connection waits instead.
//!
//! franz-go would wait for its next metadata refresh after that error. It gets NOT_LEADER_OR_FOLLOWER with its present leader (KIP-951).

use super::{
    controls::Controls,
    meter::{self, Sent},
    topics::{Partition, Refused, Scope},
};
use crate::{
    Now,
    config::traffic::{Flow, Quantity},
    limits,
    observe::metrics::CloseReason,
    producers::order_guard::Producer,
    rules::request::{PartitionRef, Scan},
    session::{
        ExchangeId, Output, Session,
        output::close,
        pipeline::exchange::{Asked, Exchange, State},
        stages::{Form, Hold, Request},
        stream::produce::Incoming,
    },
    support::error::{NOT_ENOUGH_REPLICAS, NOT_LEADER_OR_FOLLOWER, POLICY_VIOLATION, UNKNOWN_TOPIC_ID},
};
use bytes::Buf;
use std::{num::NonZero, ops::Range, sync::Arc, time::Duration};

/// Libraries resend a batch within a second, older franz-go within five. After this time it has probably taken another connection.
const RESEND: Duration = Duration::from_secs(8);
/// Most batches of a run. The cache of partitions can exceed its limit by so many.
const RUN: usize = 64;

/// The judgement of one request. It takes adjacent batches of a topic as one run, and updates what connections share once for each run.
struct Judge<'a> {
    scope: Scope<'a>,
    state: &'a mut meter::State,
    scan: &'a mut Scan,
    request: ExchangeId,
    acks: i16,
    /// Whether the client retries for long enough.
    retries: bool,
    /// The error that makes it resend a batch soon.
    resend: i16,
    /// The error of the first batch that it has refused.
    refusal: Option<i16>,
    now: Now,
}

impl Session {
    /// A request that a limit holds does not leave while its cluster settles, because the connection already counts as settled.
    #[inline]
    pub(crate) fn hold_while_settling(&self, request: &Request<'_, impl Form>) -> Result<(), Hold> {
        if request.hold.asked == Asked::Admission && self.is_settling() {
            return Err(Hold { until: request.now + limits::HOLD_POLL, ..request.hold });
        }
        Ok(())
    }

    /// Applies limits and breakers to batches.
    #[inline]
    pub(crate) fn limit_batches(&mut self, request: &mut Request<'_, impl Form>) -> Result<(), Hold> {
        let (id, now) = (request.id, request.now);
        // A request that came before the first rule is not subject to it.
        if self.is_governed()
            && let Some(exchange) = self.exchange_of(id).filter(|of| of.scan.is_governed)
        {
            let terms = read_terms(request.form.acks(&exchange.scan));
            self.bind(request.form.header());
            if let Some(until) = self.judge_batches(id, request.form.first(), terms, now, request.out) {
                return Err(Hold { asked: Asked::Admission, until });
            }
        }
        if request.hold.asked == Asked::Admission {
            request.hold = Hold::lookup(now);
        }
        Ok(())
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
        let sent = self.metering.meter.iter_mut().flat_map(|meter| &mut meter.state.sent);
        sent.filter(|sent| sent.request == id).for_each(|sent| sent.at = now);
    }

    /// Judges the partitions of the scan, beginning with the one at `from`.
    fn judge_batches(
        &mut self,
        id: ExchangeId,
        from: usize,
        (acks, timeout): (i16, Duration),
        now: Now,
        out: &mut Output,
    ) -> Option<Now> {
        let quirks = self.client.quirks.of_request(self.exchange_of(id)?.api());
        let timeout = if quirks.outwaits_timeout { Duration::MAX } else { timeout };
        let (scope, state, exchange) = self.metered(id)?;
        let last = Some((id, exchange.scan.partitions.len().checked_sub(1)?));
        if state.judged == last {
            return None;
        }
        let retries = !quirks.gives_up_batches && !exchange.scan.no_response;
        let gets_hint = quirks.needs_leader_hint(exchange.version);
        let resend = if gets_hint { NOT_LEADER_OR_FOLLOWER } else { NOT_ENOUGH_REPLICAS };
        let scan = &mut *exchange.scan;
        let mut judge = Judge { scope, state, scan, request: id, acks, retries, resend, refusal: None, now };
        if judge.is_blocked(from) {
            if judge.may_wait(limits::HOLD_WAIT.min(timeout / 2)) {
                return Some(now + limits::HOLD_POLL);
            }
            judge.refuse_blocked(from);
        }
        (judge.state.judged, judge.state.held_since) = (last, None);
        let mut next = from;
        while let Some(run) = run_at(judge.scan, next) {
            next = run.end;
            judge.admit_run(run);
        }
        if let Some(code) = judge.refusal.filter(|_| judge.scan.no_response) {
            let detail = format!("a Produce request with acks=0 is refused with error {code}");
            close(CloseReason::Limited, detail, out);
        }
        None
    }
}

/// `Acks` and `TimeoutMs`.
fn read_terms(mut bytes: &[u8]) -> (i16, Duration) {
    (bytes.try_get_i16().unwrap_or(-1), Duration::from_millis(bytes.try_get_u32().unwrap_or(0).into()))
}

/// The run that begins with a partition of the scan.
fn run_at(scan: &Scan, from: usize) -> Option<Range<usize>> {
    let topic = scan.partitions.get(from)?.topic;
    let len = scan.partitions[from..].iter().take(RUN).take_while(|next| next.topic == topic).count();
    Some(from..from + len)
}

/// The partitions of a run that nothing has refused.
fn passing(scan: &Scan, run: Range<usize>) -> impl Iterator<Item = usize> {
    run.filter(move |number| scan.partitions[*number].refused.is_none())
}

/// Topic and producer of a batch that nothing has refused.
fn place(scan: &Scan, number: usize) -> Option<(&str, Option<Producer>)> {
    let partition = scan.partitions.get(number).filter(|partition| partition.refused.is_none())?;
    Some((scan.topics.get(partition.topic)?.name.as_deref()?, partition.producer))
}

impl Judge<'_> {
    /// Whether the connection has to wait before one of the batches.
    fn is_blocked(&mut self, mut from: usize) -> bool {
        while let Some(run) = run_at(self.scan, from) {
            from = run.end;
            // If any batch of a run blocks, one without a producer id does.
            let has_id = |number: &usize| self.scan.partitions[*number].producer.is_some();
            let strictest = passing(self.scan, run).min_by_key(has_id);
            if strictest.is_some_and(|number| self.blocks(number)) {
                return true;
            }
        }
        false
    }

    fn refuse_blocked(&mut self, from: usize) {
        for number in from..self.scan.partitions.len() {
            if self.blocks(number) {
                self.refuse(number, NOT_ENOUGH_REPLICAS);
            }
        }
    }

    /// Whether the connection has to wait before this batch.
    fn blocks(&mut self, number: usize) -> bool {
        let Some((name, producer)) = place(self.scan, number) else { return false };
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

    /// An earlier error of the batch stays.
    fn refuse(&mut self, number: usize, code: i16) {
        let partition = &mut self.scan.partitions[number];
        if partition.refused.is_none() {
            partition.refused = NonZero::new(code);
            self.refusal = self.refusal.or(Some(code));
        }
    }

    /// Charges or refuses each batch of a run.
    fn admit_run(&mut self, run: Range<usize>) {
        let Some(first) = passing(self.scan, run.clone()).next() else { return };
        let Some((name, _)) = place(self.scan, first) else {
            // No rule could be applied to a topic without a name.
            return run.for_each(|number| self.refuse(number, UNKNOWN_TOPIC_ID));
        };
        let (at, now) = (self.state.written.find(&self.scope, Flow::Produce, name), self.now);
        let offered: u64 = run.clone().map(|number| u64::from(self.scan.batch(number).bytes)).sum();
        let controls = self.state.written.at(at).controls.as_ref();
        let has_room = controls.is_none_or(|controls| controls.has_room(offered, now));
        let mut admitted: Option<u64> = None;
        for number in run.clone() {
            if self.scan.partitions[number].refused.is_some() {
                continue;
            }
            match self.admit(at, number, has_room) {
                Some(code) => self.refuse(number, code),
                None => *admitted.get_or_insert(0) += u64::from(self.scan.batch(number).bytes),
            }
        }
        let Some(bytes) = admitted else { return };
        if let Some(controls) = self.state.written.at(at).controls.as_ref().filter(|_| has_room) {
            controls.charge(bytes, now);
        }
        let debt = self.scope.binding.charge(Quantity::Produce, bytes, now);
        self.state.mute.throttle(debt.min(limits::PRODUCE_MUTE), now);
        self.observe(at, run);
    }

    /// Notes a batch as sent, or returns its error. If its topic has no room for the whole run, each batch is charged before the next is judged.
    fn admit(&mut self, at: usize, number: usize, has_room: bool) -> Option<i16> {
        let (request, now) = (self.request, self.now);
        let PartitionRef { index, producer, .. } = self.scan.partitions[number];
        let producer = producer.filter(|_| self.retries);
        let (topic, partition) = self.state.written.partition_at(at, index);
        if let Some(controls) = topic.controls.as_ref().filter(|_| !has_room || partition.refused.is_some()) {
            if controls.refusing().is_some() {
                return Some(POLICY_VIOLATION);
            }
            if producer.is_some_and(|batch| must_resend(controls, partition, batch, now)) {
                return Some(self.resend);
            }
            if !has_room {
                controls.charge(self.scan.batch(number).bytes.into(), now);
            }
            if producer.is_none() {
                self.state.mute.throttle(controls.debt(now).min(limits::PRODUCE_MUTE), now);
            }
        }
        let series = self.scope.series(Flow::Produce, &topic.name, index, partition);
        let controls = topic.controls.as_ref().map(|controls| &controls.shared);
        let controls = controls.filter(|shared| !shared.breakers.is_empty());
        if let Some(last) = self.state.sent.back_mut()
            && (last.request, last.numbers.end) == (request, number)
            && last.series.as_ref().map(Arc::as_ptr) == series.map(Arc::as_ptr)
            && last.controls.as_ref().map(Arc::as_ptr) == controls.map(Arc::as_ptr)
        {
            last.numbers.end += 1;
        } else if series.is_some() || controls.is_some() {
            let (numbers, series, controls) = (number..number + 1, series.cloned(), controls.cloned());
            self.state.sent.push_back(Sent { request, numbers, at: now, series, controls });
        }
        None
    }

    /// Notes the admitted batches of a run for advice.
    fn observe(&self, at: usize, run: Range<usize>) {
        let Some(mut observed) = self.scope.binding.observed() else { return };
        let (topic, window) = (self.state.written.at(at), observed.window(self.now));
        for number in passing(self.scan, run) {
            let (batch, index) = (self.scan.batch(number), self.scan.partitions[number].index);
            if batch.has_header {
                window.note_batch(batch, self.acks);
                window.note_partition(&topic.name, index, topic.partitions, batch.bytes.into());
            }
        }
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

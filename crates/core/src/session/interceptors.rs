//! What looks at every request before it is sent, and at every answer, each in a fixed order.
//!
//! A large Produce request is sent while it arrives and does not pass here: `stream/produce_parts.rs` asks the same for each batch.

use super::{Close, ExchangeId, Output, Session, pipeline::exchange::State, refuse, split::merge::Answer};
use crate::{
    Now,
    metrics::CloseReason,
    rules::{Context, Route, error, k10_find_coordinator},
};
use bytes::BytesMut;
use pointsman_wire::{error::DecodeError, value::Struct};

/// What becomes of a request that is not sent.
#[derive(Debug)]
pub(crate) enum Intercepted {
    /// It is answered with this.
    Answer(Struct),
    /// It gets this answer, which is already encoded.
    Encoded(Answer),
    /// It is answered at the end of a switch.
    Hold,
    /// The connection ends.
    Close(Close),
}

impl From<Option<Answer>> for Intercepted {
    /// `None`: the answer cannot be encoded.
    fn from(answer: Option<Answer>) -> Self {
        let detail = || "an answer cannot be encoded".into();
        let close = || Self::Close(Close { reason: CloseReason::BadResponse, detail: detail() });
        answer.map_or_else(close, Self::Encoded)
    }
}

impl Session {
    /// Takes a translated request, whose body starts `at` in its frame, and makes of the frame what is to be sent.
    pub(crate) fn before_send(
        &mut self,
        id: ExchangeId,
        frame: &mut BytesMut,
        at: usize,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) -> Result<(), Intercepted> {
        self.refuse_brokers(id, frame, cx)?;
        // Before the next one, so that nothing is asked of a cluster for a transaction that is not the client's.
        self.authorize_partitions(id, &frame[at..])?;
        self.apply_produce_settings(id, &mut frame[at..]).map_err(Intercepted::Close)?;
        self.attend_transaction(id, frame, now, out)?;
        self.attend_member(id, frame, now)?;
        self.guard_reset(id, now)?;
        self.attend_drain(id, frame, cx)?;
        self.attend_logs(id, &mut frame[at..], cx, now);
        Ok(())
    }

    /// Takes the answer to a request that was sent whole. Returns the answer for the client where it is another one.
    pub(crate) fn after_answer(
        &mut self,
        id: ExchangeId,
        frame: &BytesMut,
        cx: &Context<'_>,
        now: Now,
    ) -> Result<Option<Struct>, DecodeError> {
        if self.exchange_of(id).is_some_and(|exchange| matches!(exchange.rule.route, Route::Leaders(_))) {
            // Leaders say nothing of other brokers, groups and transactions.
            return Ok(None);
        }
        self.learn(id, frame, cx, now)?;
        if let Some(answer) = self.recall_unassigned(id, frame) {
            return Ok(Some(answer));
        }
        self.note_member(id, frame, now);
        if let Some(answer) = self.inherit_refused(id, frame) {
            return Ok(Some(answer));
        }
        if let Some(answer) = self.mark_generation(id, frame).or_else(|| self.retry_id_request(id, frame)) {
            return Ok(Some(answer));
        }
        if let Some(answer) = self.note_heartbeat(id, frame)? {
            return Ok(Some(answer));
        }
        self.note_transaction(id, frame, now);
        Ok(self.hasten_heartbeat(id, frame))
    }

    pub(crate) fn intercepted(&mut self, id: ExchangeId, what: Intercepted, out: &mut Output) {
        match what {
            Intercepted::Answer(answer) => self.answer(id, &answer, out),
            Intercepted::Encoded(answer) => self.answer_with(id, &answer, out),
            Intercepted::Hold => {
                if let Some(exchange) = self.exchange(id) {
                    exchange.state = State::Parked;
                }
            }
            Intercepted::Close(why) => out.close_for(why),
        }
    }

    /// Only brokers ask for share coordinators, and fetch as replicas: with that they say how far they have copied a log. Others are
    /// refused, as by Kafka.
    fn refuse_brokers(&self, id: ExchangeId, frame: &[u8], cx: &Context<'_>) -> Result<(), Intercepted> {
        let Some(exchange) = self.exchange_of(id) else { return Ok(()) };
        if exchange.scan.share_coordinator {
            let request = exchange.decode(frame).unwrap_or_default();
            return Err(Intercepted::Answer(k10_find_coordinator::refusal(&request)));
        }
        match exchange.rule.route {
            Route::Leaders(shape) if exchange.scan.as_replica => {
                let (api, code) = ((exchange.rule.key, exchange.version), error::TOPIC_AUTHORIZATION_FAILED);
                Err(refuse::partitions(api, shape, &exchange.scan, None, code, Some(cx)).into())
            }
            _ => Ok(()),
        }
    }
}

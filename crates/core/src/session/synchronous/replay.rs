//! Replays a Produce without idempotence whose broker or cluster has failed.
//!
//! Its client would resend it too, but behind newer ones: no sequence number keeps the order. So the connection reads no further request until
//! this one has left again.

use crate::{
    Now,
    limits::{SYNC_DECISION, SYNC_REPLAY},
    session::{
        ExchangeId, Output, Session,
        pipeline::exchange::State,
        refuse::Cause,
        stages::{Form, Request, Verdict},
    },
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::header;

impl Session {
    /// Keeps a Produce as its client sent it, unless the connection has shown that it needs no replay.
    #[inline]
    pub(crate) fn keep_batches(&mut self, request: &mut Request<'_, impl Form>) -> Verdict {
        if self.synchronous().is_some()
            && self.awaiting.has_unordered != Some(false)
            && let Some(whole) = Form::whole(request)
            && let Some(exchange) = self.exchange(whole.id)
        {
            exchange.original = Some(Bytes::copy_from_slice(&whole.form.frame));
        }
        Ok(())
    }

    /// Takes a request that has failed. Returns whether it will be replayed.
    pub(crate) fn park_batches(&mut self, id: ExchangeId, cause: Cause, now: Now) -> bool {
        let Some(entry) = self.awaiting.entries.get_mut(&id).filter(|entry| entry.is_unordered) else {
            return false;
        };
        let Some(exchange) = self.pipeline.get_mut(id) else { return false };
        // Each attempt would write the parts for healthy brokers again.
        let is_alone = cause == Cause::Switch || matches!(exchange.state, State::Whole);
        let is_in_time = now < exchange.received + SYNC_DECISION;
        if !(is_alone && is_in_time && exchange.original.is_some() && self.incoming.is_none()) {
            exchange.original = None;
            return false;
        }
        (exchange.state, entry.is_parked) = (State::Parked, true);
        self.awaiting.replay_at = Some(if cause == Cause::Switch { now } else { now + SYNC_REPLAY });
        true
    }

    /// Sends the parked requests again, in order, if it is time.
    pub(crate) fn replay_batches(&mut self, now: Now, out: &mut Output) {
        if self.awaiting.replay_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        for id in self.pipeline.ids() {
            let is_settling = self.is_settling();
            let Some(exchange) = self.pipeline.get_mut(id) else { return };
            if is_settling || matches!(exchange.state, State::Waiting(_)) {
                self.awaiting.replay_at = Some(now + SYNC_REPLAY);
                return;
            }
            let is_parked =
                self.awaiting.entries.get_mut(&id).is_some_and(|entry| std::mem::take(&mut entry.is_parked));
            let Some(frame) = exchange.original.clone().filter(|_| is_parked) else { continue };
            let at = 4 + header::request_header(&frame[4..]).map_or(0, |header| header.len);
            exchange.state = State::Routing;
            exchange.tried.clear();
            exchange.scan.clear();
            self.dispatch(id, BytesMut::from(&frame[..]), at, now, out);
            if self.exchange_of(id).is_some_and(|exchange| matches!(exchange.state, State::Waiting(_))) {
                self.awaiting.replay_at = Some(now + SYNC_REPLAY);
                return;
            }
        }
    }
}

//! A planned switch or a migration waits for a KIP-848 member that is applying an assignment.
//!
//! The member commits before it releases partitions. Java omits the positions that it is validating (`SubscriptionState.allConsumed`), and
//! sends no commit if that leaves none. It validates all of them at a new leader epoch. So the two must not overlap:
//!
//! | first | then | where |
//! | --- | --- | --- |
//! | a new leader epoch | the member keeps its partitions for [`REJOIN_DELAY`](crate::limits::REJOIN_DELAY) | `heartbeats.rs`, `rules/mesh/members.rs` |
//! | an assignment | the member's connection does not settle, and serves its commit, until its next heartbeat | here |
//!
//! Members send that heartbeat as soon as they have applied the assignment. [`RECONCILIATION_WAIT`] limits the wait.
//!
//! Then they ask for the offsets of their new partitions. After a switch that is refused until they have joined again, which only a heartbeat
//! tells them. So one more heartbeat follows soon.

use super::heartbeats::SOON_MS;
use crate::{
    Now,
    limits::RECONCILIATION_WAIT,
    session::{
        ExchangeId, Session,
        pipeline::exchange::{Exchange, State},
        stages::{Request, Verdict, Whole},
    },
};
use bytes::Bytes;
use pointsman_wire::{
    ApiKey,
    value::{self, Struct},
};

/// How far the client is with its last assignment.
#[derive(Debug, Default)]
pub(super) struct Reconciliation {
    /// It may be applying it. The time is checked only while a cluster settles, or at a tick.
    until: Option<Now>,
    /// The coordinator's last answer to a KIP-848 heartbeat had an assignment.
    was_assigned: bool,
}

impl Session {
    /// Takes a heartbeat. The wait begins before the response is known. It never begins while a cluster settles, because the
    /// connection may already count as settled.
    pub(crate) fn begin_reconciliation(&mut self, request: &Request<'_, Whole>) -> Verdict {
        // Only a migration and a switch with one log keep positions valid.
        let keeps_positions = || self.mesh.is_some() || self.virtual_cluster.home().one_log.is_some();
        if keeps_positions() && !self.is_settling() {
            self.member.reconciliation.until = Some(request.now + RECONCILIATION_WAIT);
        }
        Ok(())
    }

    /// Takes a heartbeat whose answer leaves now.
    pub(crate) fn end_reconciliation(&mut self, done: &Exchange) {
        if self.is_reconciling() && !has_assignment(done) {
            self.member.reconciliation.until = None;
        }
    }

    /// Takes a coordinator's response. Returns one with a short heartbeat interval, if it is the first after an assignment.
    pub(crate) fn hasten_heartbeat(&mut self, id: ExchangeId, frame: &[u8]) -> Option<Struct> {
        let exchange = self.exchange_of(id).filter(|e| e.rule.key == ApiKey::CONSUMER_GROUP_HEARTBEAT)?;
        self.virtual_cluster.home().one_log.as_ref()?;
        let response = Bytes::copy_from_slice(&frame[4..]);
        let (_, body) = value::decode_response(exchange.rule.key.0, exchange.version, &response).ok()?;
        // An assignment has topic ids, which are still to be translated.
        let is_assigned = body.nested("Assignment").is_some();
        let follows =
            std::mem::replace(&mut self.member.reconciliation.was_assigned, is_assigned) && !is_assigned;
        let is_long = body.i32("HeartbeatIntervalMs") > SOON_MS;
        (follows && is_long && body.i16("ErrorCode") == 0).then(|| body.with("HeartbeatIntervalMs", SOON_MS))
    }

    pub(crate) fn expire_reconciliation(&mut self, now: Now) {
        self.member.reconciliation.until.take_if(|until| *until <= now);
    }

    /// Whether the client may be applying an assignment.
    pub(crate) fn is_reconciling(&self) -> bool {
        self.member.reconciliation.until.is_some()
    }

    /// When a switch or a migration stops waiting for the client.
    pub(crate) fn reconciliation_deadline(&self) -> Option<Now> {
        self.member.reconciliation.until.filter(|_| self.is_settling())
    }
}

fn has_assignment(done: &Exchange) -> bool {
    let State::Ready(frame) = &done.state else { return false };
    value::decode_response(done.rule.key.0, done.version, &frame.slice(4..))
        .is_ok_and(|(_, body)| body.nested("Assignment").is_some())
}

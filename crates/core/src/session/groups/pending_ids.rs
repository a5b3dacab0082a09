//! Member ids that a coordinator has handed out, and that no client has received.
//!
//! A JoinGroup without an id gets one (MEMBER_ID_REQUIRED, KIP-394). If that response is lost with its connection, the client asks for
//! another id. The coordinator keeps the first one *pending* for the session timeout of its request, and every rebalance waits for it, except
//! the first of an empty group. So a member that has to join twice (`rejoin.rs`) would wait without partitions, by default for 45 s.
//!
//! No request lists pending ids, so Pointsman cannot remove them. Instead it asks for the id with a short session timeout. The member's
//! session is not affected: it has the timeout of the next JoinGroup.

use super::same_member::asks_for_id;
use crate::{
    limits::PENDING_ID_MS,
    session::{ExchangeId, Session, refuse},
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{
    ApiKey,
    value::{self, Struct},
};

impl Session {
    /// Shortens the session timeout of a JoinGroup that only asks for an id. A static member joins at once, so it keeps its timeout.
    pub(super) fn shorten_pending(&self, id: ExchangeId, request: &mut Struct) {
        if self.may_shorten(id) && request.opt_str("GroupInstanceId").is_none() {
            let timeout = request.i32("SessionTimeoutMs").min(PENDING_ID_MS);
            request.set("SessionTimeoutMs", timeout);
        }
    }

    /// If the cluster has refused the short timeout: a response that makes the client ask again. That request keeps its own timeout.
    pub(crate) fn retry_id_request(&mut self, id: ExchangeId, frame: &BytesMut) -> Option<Struct> {
        let exchange = self.exchange_of(id).filter(|e| e.scan.without_claims && self.may_shorten(id))?;
        let response = frame.clone().freeze().slice(4..);
        let (_, body) = value::decode_response(ApiKey::JOIN_GROUP.0, exchange.version, &response).ok()?;
        if body.i16("ErrorCode") != error::INVALID_SESSION_TIMEOUT {
            return None;
        }
        self.member.needs_own_timeout = true;
        Some(refuse::no_member(Struct::new().with("ErrorCode", error::UNKNOWN_MEMBER_ID)))
    }

    fn may_shorten(&self, id: ExchangeId) -> bool {
        !self.member.needs_own_timeout && self.exchange_of(id).and_then(asks_for_id).is_some()
    }
}

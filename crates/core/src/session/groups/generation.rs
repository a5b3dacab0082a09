//! In a fleet: the generation of a member that still has positions of another cluster.
//!
//! franz-go sends JoinGroup and SyncGroup on one connection, and heartbeats and commits on another, so they may reach different instances.
//! It commits right after its empty assignment (`rejoin.rs`), before a fact of the journal could arrive. So the member carries the fact
//! itself: the response to a JoinGroup without its claims has the bitwise complement of the generation, which is below -1. Every instance
//! restores the generation in SyncGroup, and refuses heartbeats and commits that have it. The next JoinGroup returns a plain one.

use crate::{
    session::{
        ExchangeId, Session,
        stages::{Request, Verdict, Whole},
    },
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{
    ApiKey,
    value::{self, Struct},
};

/// The generation of a request that is not from a member. Marked generations are lower.
const NO_GENERATION: i32 = -1;

impl Session {
    /// Whether the requests of this client's member may reach several instances at the same time.
    pub(super) fn spans_instances(&self) -> bool {
        self.client.quirks.commits_on_other_connection && self.members().is_shared()
    }

    /// The response to a JoinGroup with its generation marked, if it needs that.
    pub(crate) fn mark_generation(&self, id: ExchangeId, frame: &BytesMut) -> Option<Struct> {
        let exchange = self.exchange_of(id).filter(|e| e.scan.without_claims && self.spans_instances())?;
        let response = frame.clone().freeze().slice(4..);
        let (_, mut body) = value::decode_response(ApiKey::JOIN_GROUP.0, exchange.version, &response).ok()?;
        let generation = body.i32("GenerationId");
        if body.i16("ErrorCode") != 0 || generation <= 0 {
            return None;
        }
        body.set("GenerationId", !generation);
        Some(body)
    }

    /// Restores a marked generation in a SyncGroup, and refuses a heartbeat or a commit that has one.
    pub(crate) fn restore_generation(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        let exchange = self.exchange_of(request.id).filter(|_| self.members().is_shared());
        let Some(mut body) = exchange.and_then(|of| of.decode(&request.form.frame)) else { return Ok(()) };
        let field =
            if request.key == ApiKey::OFFSET_COMMIT { "GenerationIdOrMemberEpoch" } else { "GenerationId" };
        let generation = body.i32(field);
        if generation >= NO_GENERATION {
            return Ok(());
        }
        if request.key != ApiKey::SYNC_GROUP {
            return Err(self.refuse_member(request.id, error::REBALANCE_IN_PROGRESS));
        }
        body.set(field, !generation);
        self.replace_request(request.id, &mut request.form.frame, &body);
        Ok(())
    }
}

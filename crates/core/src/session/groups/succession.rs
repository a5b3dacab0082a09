//! With one log: a cooperative member keeps its partitions and positions over a planned switch or a replicated failover, and only its member id changes.
//!
//! It does not commit before it joins again. If it lost its partitions, it would read again from its last commit. Java loses them at
//! UNKNOWN_MEMBER_ID, and librdkafka at MEMBER_ID_REQUIRED. So Pointsman gets the new id, and the client sees neither error:
//!
//! ```text
//!  client                     Pointsman                     new cluster
//!  JoinGroup, former id ────▶ JoinGroup without an id ────▶
//!                                                     ◀──── MEMBER_ID_REQUIRED, new id (not for a static member)
//!                             JoinGroup, new id ──────────▶
//!  joined, new id      ◀──── joined, new id          ◀────
//! ```
//!
//! A member that has missed a rebalance must not do this, because others may have its partitions. That is checked again at the response.

use crate::{
    Now,
    groups::members::Round,
    rules::{Side, k11_join_group, request::Scan},
    session::{
        ExchangeId, Output, Peer, Session,
        pipeline::exchange::Exchange,
        refuse::{self, Cause},
    },
    support::error,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    value::{self, Struct},
};

/// A JoinGroup that was forwarded without its former member id.
#[derive(Debug)]
pub(crate) struct Succession {
    id: ExchangeId,
    /// The request, until it is sent with the new id.
    request: Option<Bytes>,
}

impl Session {
    /// Whether a member of an earlier term has positions that are still right. `joins`: the round that it has just taken part in.
    fn may_keep(&self, group: &str, member: &str, joins: Option<Round>) -> bool {
        let one_log = self.virtual_cluster.home().one_log.as_ref().filter(|_| self.has_one_log());
        let (Some(one_log), Some(serving)) = (one_log, self.serving(Side::Consume)) else { return false };
        // Since it joined, no cluster has brought records back, and no other chain that its group reads has switched.
        let oldest = one_log.clusters.newest().max(self.virtual_cluster.moved_elsewhere(Some(group)));
        let since = self.members().owns_since(group, member, joins);
        since.is_some_and(|since| (oldest..self.joined_now(serving)).contains(&since))
            && (one_log.is_whole() || self.outlives_coordinator(group))
            && !self.members().resets.was_reset(group)
    }

    /// Whether a request that a switch has ended is a JoinGroup that its member should send again with the same id.
    pub(crate) fn retries_join(&self, key: ApiKey, scan: &Scan) -> bool {
        let member = scan.keys.first().zip(scan.member.as_deref());
        key == ApiKey::JOIN_GROUP && member.is_some_and(|(group, member)| self.may_keep(group, member, None))
    }

    /// Takes the JoinGroup of a member that has to join again under another id. Returns whether it goes to the cluster with its claims.
    pub(super) fn begin_succession(
        &mut self,
        id: ExchangeId,
        frame: &mut BytesMut,
        (group, member): (&str, &str),
    ) -> bool {
        let one_log = self.virtual_cluster.home().one_log.as_ref().filter(|_| self.has_one_log());
        let (Some(one_log), Some(serving)) = (one_log, self.serving(Side::Consume)) else { return false };
        let (cluster, generation) = (serving.cluster.name.clone(), one_log.generation());
        self.members().gave_up(&cluster, group, member);
        // An earlier attempt may have got one. The group would wait for a member that nobody is.
        let successor = self.members().successor(group, member, serving.since);
        let earlier = self.member.succession.as_ref().and_then(|earlier| self.exchange_of(earlier.id));
        // kafka-python keeps positions that it does not report.
        let reports_claims = !self.client.quirks.hides_positions;
        let keeps = earlier.is_none_or(Exchange::is_complete) && self.may_keep(group, member, None);
        let request = self.exchange_of(id).filter(|_| keeps).and_then(|exchange| exchange.decode(frame));
        let is_forwarded = request
            .filter(|request| {
                k11_join_group::has_positions(request, reports_claims, &one_log.logs, one_log.is_whole())
            })
            .is_some_and(|request| {
                self.replace_request(id, frame, &request.with("MemberId", successor.as_deref().unwrap_or("")))
            });
        if is_forwarded {
            // It will not fetch its offsets, and must not commit as a member of an earlier term.
            self.members().forget_reported_before(&cluster, group, generation);
            let request = successor.is_none().then(|| Bytes::copy_from_slice(frame));
            self.member.succession = Some(Box::new(Succession { id, request }));
        } else if let Some(successor) = successor {
            self.discard(group, &successor);
        }
        is_forwarded
    }

    /// Takes a broker's response. Returns false if it is for the client.
    pub(crate) fn continue_succession(
        &mut self,
        id: ExchangeId,
        peer: Peer,
        frame: &BytesMut,
        now: Now,
        out: &mut Output,
    ) -> Result<bool, DecodeError> {
        let Some(succession) = self.member.succession.take_if(|succession| succession.id == id) else {
            return Ok(false);
        };
        let (Some(exchange), Some(serving)) = (self.exchange_of(id), self.serving(Side::Consume)) else {
            return Ok(false);
        };
        let group = exchange.scan.keys.first().unwrap_or_default().to_owned();
        let former = exchange.scan.member.clone().unwrap_or_default();
        let response = frame.clone().freeze().slice(4..);
        let (_, body) = value::decode_response(ApiKey::JOIN_GROUP.0, exchange.version, &response)?;
        let (term, round) = (serving.since, (self.joins_in(serving), body.i32("GenerationId")));
        let successor = body.str("MemberId");
        match body.i16("ErrorCode") {
            error::MEMBER_ID_REQUIRED => {
                self.note_member(id, frame, now);
                self.members().set_successor(&group, &former, term, successor);
                let request = succession.request.filter(|_| !self.is_overtaken(id, peer));
                if let Some(request) =
                    request.and_then(|request| self.with_member_id(id, &request, successor))
                {
                    self.member.succession = Some(Box::new(Succession { id, request: None }));
                    self.send_whole(id, peer, request, out);
                } else {
                    self.refuse(id, Cause::Broker, now, out);
                }
            }
            0 if !self.may_keep(&group, &former, Some(round)) => {
                self.note_member(id, frame, now);
                self.discard(&group, successor);
                self.note_removed(ApiKey::JOIN_GROUP, &group);
                let unknown = Struct::new().with("ErrorCode", error::UNKNOWN_MEMBER_ID);
                self.answer(id, &refuse::no_member(unknown), out);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn with_member_id(&self, id: ExchangeId, frame: &[u8], member: &str) -> Option<BytesMut> {
        let request = self.exchange_of(id)?.decode(frame)?.with("MemberId", member);
        let mut frame = BytesMut::from(frame);
        self.replace_request(id, &mut frame, &request).then_some(frame)
    }

    /// The client will never learn this id. So the next JoinGroup removes it from the group, as a stale member.
    fn discard(&mut self, group: &str, successor: &str) {
        self.end_membership(successor);
        if let Some(serving) = self.serving(Side::Consume) {
            self.members().recall(&serving.cluster.name, group, successor);
        }
    }
}

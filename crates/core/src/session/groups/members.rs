//! Who is in which group on which cluster, from what passes. Whoever comes back to a cluster may still be listed there as who it was.

use super::heartbeats;
use crate::{
    Now,
    groups::members::{Join, Place, StaleMember},
    rules::{Side, request::Scan},
    session::{ExchangeId, Output, Peer, Session, links::Purpose, pipeline::exchange::Exchange},
    snapshot::Term,
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    value::{self, Struct},
};
use std::sync::Arc;

/// Requests of the members of classic groups.
const OF_MEMBERS: [ApiKey; 4] =
    [ApiKey::JOIN_GROUP, ApiKey::HEARTBEAT, ApiKey::LEAVE_GROUP, ApiKey::SYNC_GROUP];

impl Session {
    /// Takes a JoinGroup. Before a consumer joins again on a cluster it had left, its former self leaves.
    pub(crate) fn remove_stale_members(&mut self, id: ExchangeId, to: Peer, out: &mut Output) {
        let joins = self.exchange_of(id);
        let Some(group) = joins.and_then(|e| e.scan.keys.first().map(str::to_owned)) else { return };
        let Some(cluster) = self.serving(Side::Consume).map(|a| a.cluster.name.clone()) else { return };
        self.remove_stale(&cluster, &group, to, out);
    }

    /// Members of a group leave the cluster that they have left without a word. `to`: its coordinator there.
    pub(crate) fn remove_stale(&mut self, cluster: &Arc<str>, group: &str, to: Peer, out: &mut Output) {
        for stale in self.members().take_stale(cluster, group) {
            let api = stale.leaves_by();
            let Some(version) = self.virtual_cluster.api_versions.newest(api) else { continue };
            let member = Struct::new().with("MemberId", stale.id());
            let body = member.clone().with("GroupId", group);
            let body = if api == ApiKey::LEAVE_GROUP {
                body.with("Members", vec![member])
            } else {
                body.with("MemberEpoch", heartbeats::LEAVES)
            };
            let frame =
                |correlation| value::encode_request(api.0, version, correlation, Some("pointsman"), &body);
            self.ask(to, Purpose::Leave { member: stale, version }, frame, out);
        }
    }

    /// With identical offsets: whether a request is from a member that has joined on the cluster that serves, as after a switch that was
    /// given up. If it joined again under a new id, its group would wait for the old one.
    pub(crate) fn is_still_member(&self, scan: &Scan) -> bool {
        let (Some(member), Some(group)) = (scan.member.as_deref(), scan.keys.first()) else { return false };
        let Some(serving) = self.serving(Side::Consume) else { return false };
        self.virtual_cluster.home().replication.keeps_offsets()
            && matches!(self.members().place(&serving.cluster.name, group, member), Place::Here(_))
    }

    /// The generation of classic members that join now, after the last switch of any chain.
    pub(super) fn joins_in(&self, active: &Term) -> u64 {
        self.joined_now(active).max(self.last_move(active))
    }

    /// Takes note of the answer to a member.
    pub(crate) fn note_member(&mut self, id: ExchangeId, frame: &BytesMut, now: Now) {
        if self.exchange_of(id).is_some_and(|exchange| exchange.scan.member.is_some()) {
            self.members().set_time(now);
        }
        let concerned = |e: &&Exchange| OF_MEMBERS.contains(&e.rule.key);
        let Some(exchange) = self.exchange_of(id).filter(concerned) else { return };
        let (key, version) = (exchange.rule.key, exchange.version);
        let Some(group) = exchange.scan.keys.first().map(str::to_owned) else { return };
        let (member, unassigned) =
            (exchange.scan.member.clone().unwrap_or_default(), exchange.scan.unassigned);
        let join = match &*member {
            _ if exchange.scan.without_claims => Join::WithoutClaims,
            "" => Join::WithoutId,
            _ => Join::WithId,
        };
        let Some(active) = self.serving(Side::Consume) else { return };
        let (cluster, since) = (active.cluster.name.clone(), self.last_move(active));
        let joined = self.joins_in(active);
        let Ok((_, body)) = value::decode_response(key.0, version, &frame.clone().freeze().slice(4..)) else {
            return;
        };
        self.note_membership(key, &group, &member, &body, since);
        let code = body.i16("ErrorCode");
        let is_over = key == ApiKey::LEAVE_GROUP || (code == 0 && key == ApiKey::SYNC_GROUP);
        let joins = matches!(
            code,
            error::MEMBER_ID_REQUIRED | error::REBALANCE_IN_PROGRESS | error::UNKNOWN_MEMBER_ID
        ) || (code == 0 && key == ApiKey::JOIN_GROUP);
        if is_over || joins {
            self.virtual_cluster.home().groups.note_rebalance(&group, is_over, now);
        }
        let known = matches!(body.i16("ErrorCode"), 0 | error::REBALANCE_IN_PROGRESS);
        if known && matches!(key, ApiKey::HEARTBEAT | ApiKey::SYNC_GROUP) {
            self.virtual_cluster.home().groups.member_lives(&group, &member);
        }
        match body.i16("ErrorCode") {
            // A member that was only given its id is waited for by the group all the same.
            0 | error::MEMBER_ID_REQUIRED => {}
            error::UNKNOWN_MEMBER_ID => {
                self.member.was_removed |= matches!(key, ApiKey::JOIN_GROUP | ApiKey::SYNC_GROUP);
                if !unassigned {
                    self.note_removed(key, &group);
                }
                return;
            }
            error::REBALANCE_IN_PROGRESS if key == ApiKey::HEARTBEAT => return self.note_rebalance(),
            _ => return,
        }
        self.member.was_removed &= key != ApiKey::SYNC_GROUP;
        match key {
            ApiKey::JOIN_GROUP => {
                let given = body.str("MemberId");
                self.members().joined(&cluster, &group, given, joined, join);
                if body.i16("ErrorCode") == 0 && self.virtual_cluster.home().one_log.is_some() {
                    self.members().note_round(&cluster, &group, given, (joined, body.i32("GenerationId")));
                }
            }
            ApiKey::HEARTBEAT => {
                self.note_stable(&group);
                self.note_alive(&cluster, &group, &member, joined);
            }
            ApiKey::SYNC_GROUP => self.members().assigned(&cluster, &group, &member),
            ApiKey::LEAVE_GROUP => {
                body.structs("Members")
                    .for_each(|m| self.members().left(&cluster, &group, m.str("MemberId")));
            }
            _ => {}
        }
    }
}

/// A broker has answered whether a stale member is out of its group.
pub(crate) fn left(member: StaleMember, version: i16, frame: BytesMut) -> Result<(), DecodeError> {
    let (_, body) = value::decode_response(member.leaves_by().0, version, &frame.freeze().slice(4..))?;
    let is_out = |code| matches!(code, 0 | error::UNKNOWN_MEMBER_ID | error::GROUP_ID_NOT_FOUND);
    if is_out(body.i16("ErrorCode")) && body.structs("Members").all(|m| is_out(m.i16("ErrorCode"))) {
        member.forget();
    }
    Ok(())
}

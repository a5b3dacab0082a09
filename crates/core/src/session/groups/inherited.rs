//! With one log: members of a former process that the stored state does not list (`groups/members/inherited.rs`).
//!
//! A group would wait for each of them until its session times out. So for some time after a restart, sessions look for them:
//!
//! | what happens | conclusion |
//! | --- | --- |
//! | the active cluster does not know an unknown member | it is stale on the other clusters. It commits there, and joins again |
//! | an unknown member sends a JoinGroup | it is on the active cluster, even if a switch ends the request |
//! | a group that was moved gets a new member | unknown members with the same client id are stale: the crash lost their JoinGroup responses |
//!
//! Only the last rule can remove a live member: one that has sent no heartbeat since the restart. It joins again, and skips nothing.
//!
//! An unknown member of kafka-python may hold the empty assignment of `rejoin.rs`, and would keep it for ever. So it is asked to join again.

use super::heartbeats::{SOON_MS, code_for};
use crate::{
    groups::members::{Place, inherited::SavedMember},
    rules::Side,
    session::{
        ExchangeId, Output, Peer, Session,
        links::{Described, Purpose},
    },
    snapshot::Term,
    support::error,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    value::{self, Struct, Value},
};

const DESCRIBE_GROUPS: ApiKey = ApiKey(15);

impl Session {
    /// The term that serves groups, while members of a former process are expected.
    fn inheriting(&self) -> Option<&Term> {
        self.virtual_cluster.home().one_log.as_ref()?;
        self.serving(Side::Consume).filter(|_| self.members().may_inherit())
    }

    fn is_unknown(&self, serving: &Term, group: &str, member: &str) -> bool {
        !member.is_empty() && self.members().place(&serving.cluster.name, group, member) == Place::Unknown
    }

    /// Whether groups have to join again because a cluster was taken in.
    fn awaits_groups(&self) -> bool {
        self.virtual_cluster.home().one_log.as_ref().is_some_and(|logs| logs.clusters.joining.is_some())
    }

    /// Whether a member of a former process may not have joined again since a cluster was taken in. Its commits must then say nothing about
    /// that cluster, or its group would skip records there.
    pub(super) fn may_predate_return(&self, active: &Term, group: &str, member: &str) -> bool {
        self.awaits_groups() && self.inheriting().is_some() && self.is_unknown(active, group, member)
    }

    /// The error for an unknown member whose heartbeat the cluster has accepted, if the cluster may mean its former self (`heartbeats.rs`).
    pub(super) fn doubt_heartbeat(
        &self,
        active: &Term,
        (key, group, member): (ApiKey, &str, &str),
        has_assignment: bool,
    ) -> Option<i16> {
        // One log keeps its positions valid. In a mesh the member's own rule asks for its assignment.
        let is_in_step = has_assignment && self.virtual_cluster.home().one_log.is_some();
        if is_in_step || self.client.is_branch || !self.is_unknown(active, group, member) {
            None
        } else if self.members().has_left_former_cluster() {
            Some(error::UNKNOWN_MEMBER_ID)
        } else if !self.members().predates(active.since) {
            None
        } else if key == ApiKey::STREAMS_GROUP_HEARTBEAT {
            // It cannot ask for its tasks again.
            Some(error::UNKNOWN_MEMBER_ID)
        } else {
            Some(self.client.quirks.full_heartbeat_error)
        }
    }

    /// Takes a JoinGroup that is about to leave for its coordinator.
    pub(crate) fn inherit_at_join(&mut self, to: Peer, frame: &[u8], out: &mut Output) {
        let Some(serving) = self.inheriting() else { return };
        let Ok((.., client, request)) = value::decode_request(&Bytes::copy_from_slice(&frame[4..])) else {
            return;
        };
        let cluster = serving.cluster.name.clone();
        let (group, member) = (request.str("GroupId"), request.str("MemberId"));
        if self.is_unknown(serving, group, member) {
            let since = if self.awaits_groups() { 0 } else { self.joins_in(serving) };
            self.members().mark_seen(&cluster, group, member, since);
        }
        if !member.is_empty() || !self.members().needs_description(&cluster, group) {
            return;
        }
        let Some(version) = self.virtual_cluster.api_versions.newest(DESCRIBE_GROUPS) else { return };
        let body = Struct::new().with("Groups", vec![Value::from(group)]);
        let frame = |correlation| {
            value::encode_request(DESCRIBE_GROUPS.0, version, correlation, Some("pointsman"), &body)
        };
        let client = client.as_deref().unwrap_or_default().into();
        let described = Described { cluster, group: group.into(), client, version };
        self.ask(to, Purpose::Describe(Box::new(described)), frame, out);
    }

    /// Takes the members of a group. The response precedes the one that gives the client its id, so stale members leave before it joins.
    pub(crate) fn description_response(
        &mut self,
        peer: Peer,
        described: &Described,
        frame: BytesMut,
        out: &mut Output,
    ) -> Result<(), DecodeError> {
        let Described { cluster, group, client, version } = described;
        let (_, body) = value::decode_response(DESCRIBE_GROUPS.0, *version, &frame.freeze().slice(4..))?;
        let is_answered = |found: &&Struct| matches!(found.i16("ErrorCode"), 0 | error::GROUP_ID_NOT_FOUND);
        let Some(found) = body.structs("Groups").find(is_answered) else { return Ok(()) };
        self.members().note_description(cluster, group);
        for member in found.structs("Members") {
            // Static members replace themselves.
            if member.str("ClientId") == &**client && member.opt_str("GroupInstanceId").is_none() {
                let id = member.str("MemberId").to_owned();
                self.members().inherit(cluster, group, &SavedMember { id, since: 0, api: None, owns: false });
            }
        }
        self.remove_stale(cluster, group, peer, out);
        Ok(())
    }

    /// Takes the active cluster's response, before the member becomes known by it. Returns another one if the member may wait in vain for
    /// a former process to end its empty assignment.
    pub(crate) fn recall_unassigned(&self, id: ExchangeId, frame: &BytesMut) -> Option<Struct> {
        let waits = self.client.quirks.hides_positions && self.has_one_log();
        let exchange = self.exchange_of(id).filter(|e| waits && e.rule.key == ApiKey::HEARTBEAT)?;
        let (member, group) = (exchange.scan.member.as_deref()?, exchange.scan.keys.first()?);
        self.inheriting().filter(|serving| self.is_unknown(serving, group, member))?;
        let response = frame.clone().freeze().slice(4..);
        let (_, body) = value::decode_response(ApiKey::HEARTBEAT.0, exchange.version, &response).ok()?;
        (body.i16("ErrorCode") == 0).then(|| Struct::new().with("ErrorCode", error::REBALANCE_IN_PROGRESS))
    }

    /// Takes the active cluster's response to a member. Returns another one for a heartbeat, if the member can commit before it joins again.
    pub(crate) fn inherit_refused(&self, id: ExchangeId, frame: &BytesMut) -> Option<Struct> {
        let exchange = self.exchange_of(id)?;
        let (key, scan) = (exchange.rule.key, &exchange.scan);
        let (member, group) = (scan.member.as_deref().filter(|id| !id.is_empty())?, scan.keys.first()?);
        let serving = self.inheriting().filter(|_| self.has_one_log())?;
        let is_concerned = match key {
            ApiKey::JOIN_GROUP => true,
            ApiKey::HEARTBEAT | ApiKey::SYNC_GROUP => self.is_unknown(serving, group, member),
            ApiKey::CONSUMER_GROUP_HEARTBEAT => {
                scan.member_epoch > Some(0) && self.is_unknown(serving, group, member)
            }
            _ => false,
        };
        if !is_concerned {
            return None;
        }
        let (_, body) =
            value::decode_response(key.0, exchange.version, &frame.clone().freeze().slice(4..)).ok()?;
        if code_for(scan.member_epoch, body.i16("ErrorCode")) != error::UNKNOWN_MEMBER_ID {
            return None;
        }
        self.members().left(&serving.cluster.name, group, member);
        self.inherit_elsewhere(group, member, scan.member_epoch.map(|_| key));
        if self.awaits_groups() || !self.may_commit(group, member) {
            return None;
        }
        if let Some(epoch) = scan.member_epoch {
            // Its next heartbeat is one of a stale member.
            let known = Struct::new().with("MemberId", member).with("MemberEpoch", epoch);
            return Some(known.with("HeartbeatIntervalMs", SOON_MS));
        }
        (key == ApiKey::HEARTBEAT).then(|| Struct::new().with("ErrorCode", error::REBALANCE_IN_PROGRESS))
    }

    /// Takes the response to a call. A classic member whose commit is refused drops its id, and never names it again.
    pub(crate) fn inherit_at_commit(&self, id: ExchangeId, peer: Peer, key: ApiKey, answer: &Struct) {
        let Some(serving) = self.inheriting().filter(|serving| serving.since == peer.since) else { return };
        let Some(scan) = self.exchange_of(id).map(|exchange| &exchange.scan) else { return };
        let (Some(member), Some(group)) = (scan.member.as_deref(), scan.keys.first()) else { return };
        let is_refused = |partition: &Struct| {
            matches!(partition.i16("ErrorCode"), error::UNKNOWN_MEMBER_ID | error::GROUP_ID_NOT_FOUND)
        };
        let mut partitions = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        if key == ApiKey::OFFSET_COMMIT
            && partitions.any(is_refused)
            && self.is_unknown(serving, group, member)
        {
            self.inherit_elsewhere(group, member, None);
        }
    }

    /// Notes a member as stale on every other cluster. `api`: that of its heartbeats, unless its group is a classic one.
    fn inherit_elsewhere(&self, group: &str, member: &str, api: Option<ApiKey>) {
        let Some(one_log) = &self.virtual_cluster.home().one_log else { return };
        if self.members().may_be_removed(group) {
            // Its last commit would undo the reset.
            return;
        }
        // Its last commit replaces those of earlier terms, and yields to those of this term.
        let since = if self.awaits_groups() { 0 } else { one_log.generation().saturating_sub(1) };
        let member = SavedMember { id: member.to_owned(), since, api: api.map(|api| api.0), owns: true };
        for (_, term) in one_log.terms.iter().filter(|(cluster, _)| *cluster != one_log.clusters.home) {
            self.members().inherit(&term.cluster.name, group, &member);
        }
    }
}

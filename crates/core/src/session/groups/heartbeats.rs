//! Members that join their group by heartbeats: consumers with `group.protocol=consumer` (KIP-848), share consumers (KIP-932) and Streams
//! (KIP-1071).
//!
//! They keep one member id for life. A cluster that they left by a switch still lists them until their session times out, and would accept
//! the same id and epoch after the way back: the member would go on at its position in the other cluster's log. A cluster without their
//! group answers GROUP_ID_NOT_FOUND, which ends the application. So:
//!
//! | heartbeat | of a member that joined elsewhere | the cluster says 69 (no such group) | it says 25 (unknown member) |
//! | --------- | --------------------------------- | ----------------------------------- | --------------------------- |
//! | joins (epoch 0) | goes to the cluster         | passes: the group is of another type | passes                     |
//! | lives (above 0) | 25, without asking it       | 25                                  | passes                      |
//! | leaves (below 0) | goes to the cluster        | no error                            | no error                    |
//!
//! A member that receives error 25 gives its partitions up and rejoins, without notifying the application. It commits nothing before. So where
//! logs go on over a switch, consumers are first assigned nothing, as in any rebalance: they commit, give up what they had, and confirm that.
//! Only then do they receive error 25. They keep their partitions until they have validated their positions (`reconciliation.rs`).
//!
//! After a restart, a cluster can accept an unknown member as its former self, and never send it that one's assignment. So the member gets
//! error 25 if this process has switched. With one log and a failback shortly before the restart, it may well be valid. It then gets
//! one error after which its library sends a full heartbeat. The response to that has the assignment.
//!
//! franz-go takes a new id after error 25. A cluster that lists its former id would keep the partitions for that one until it times out. So
//! it gets 110 (FENCED_MEMBER_EPOCH) instead, after which it rejoins under the same id.
//!
//! A cluster that still lists a static member refuses its join with UNRELEASED_INSTANCE_ID, which ends the application. So each join of a
//! static member follows a leave under its own member id. That releases only its former self: another holder of the instance id stays.
//! Some coordinators refuse the join of any member that they list, with error 110, until its session times out. Then its next join follows a leave too.

use crate::{
    Now,
    groups::members::{Join, Place, Step},
    limits::REJOIN_DELAY,
    rules::{Side, request::Scan},
    session::{ExchangeId, Output, Peer, Session, links::Purpose, pipeline::exchange::Exchange},
    support::error,
};
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    value::{self, Struct, Value},
};

/// The member epoch of who leaves.
pub(crate) const LEAVES: i32 = -1;
/// That of a static member, whose partitions wait for its return.
const LEAVES_FOR_A_WHILE: i32 = -2;
/// When a member that has to join again is to send its next heartbeat.
pub(super) const SOON_MS: i32 = 500;
/// Kafka's default interval. librdkafka gets it while it gives up its partitions, which it confirms at once anyway. With [`SOON_MS`] it
/// would abandon each join that takes longer, together with its connection, and the next one would need a new login.
const DEFAULT_MS: i32 = 5_000;

/// The error that a member with this epoch receives instead of `code`.
pub(crate) fn code_for(member_epoch: Option<i32>, code: i16) -> i16 {
    match (member_epoch, code) {
        (Some(epoch), error::UNKNOWN_MEMBER_ID | error::GROUP_ID_NOT_FOUND) if epoch < 0 => 0,
        (Some(epoch), error::GROUP_ID_NOT_FOUND) if epoch > 0 => error::UNKNOWN_MEMBER_ID,
        _ => code,
    }
}

impl Session {
    /// Whether a request is the heartbeat of a consumer that commits before it joins again. If a switch has ended that request, the consumer
    /// must repeat it: error 25 would take its partitions at once.
    pub(crate) fn commits_first(&self, key: ApiKey, scan: &Scan) -> bool {
        let member = scan.keys.first().zip(scan.member.as_deref());
        key == ApiKey::CONSUMER_GROUP_HEARTBEAT
            && scan.member_epoch != Some(0)
            && member.is_some_and(|(group, member)| self.may_commit(group, member))
    }

    /// The answer to a translated heartbeat of a member that is at this place; `None`: the cluster gives it.
    pub(crate) fn answer_heartbeat(
        &self,
        exchange: &Exchange,
        frame: &[u8],
        place: Place,
        now: Now,
    ) -> Option<Struct> {
        let scan = &exchange.scan;
        let epoch = scan.member_epoch.filter(|epoch| *epoch != 0 && place == Place::Elsewhere)?;
        let (group, member) = (scan.keys.first()?, scan.member.as_deref()?);
        let known = Struct::new().with("MemberId", member).with("MemberEpoch", epoch);
        let step = if self.commits_first(exchange.rule.key, scan) {
            let owned = |request: Struct| match request.get("TopicPartitions") {
                Value::Array(owned) => Some(!owned.is_empty()),
                _ => None,
            };
            let owns = if epoch < 0 { Some(false) } else { exchange.decode(frame).and_then(owned) };
            let serving = &self.serving(Side::Consume)?.cluster.name;
            if let Some(ms) = self.validation_ms(now).filter(|_| owns != Some(false))
                && self.members().postpone(serving, group, member, now)
            {
                return Some(known.with("HeartbeatIntervalMs", ms));
            }
            self.members().revoke(serving, group, member, owns, now)
        } else {
            Step::Rejoin
        };
        let needs_time = self.client.quirks.times_out_at_interval && matches!(step, Step::Revoke { .. });
        let known = known.with("HeartbeatIntervalMs", if needs_time { DEFAULT_MS } else { SOON_MS });
        let nothing = || Struct::new().with("TopicPartitions", Vec::<Value>::new());
        let answer = match step {
            Step::Rejoin => Struct::new().with("ErrorCode", error::UNKNOWN_MEMBER_ID),
            Step::Revoke { is_repeated: false } => known.with("Assignment", nothing()),
            Step::Revoke { is_repeated: true } | Step::Wait => known,
        };
        (epoch > 0).then_some(answer)
    }

    /// Takes a heartbeat that is about to be sent. If a member joins with it that may be refused, its former self leaves first.
    pub(crate) fn release_former_self(&mut self, id: ExchangeId, to: Peer, frame: &[u8], out: &mut Output) {
        let Some(exchange) = self.exchange_of(id).filter(|of| of.scan.member_epoch == Some(0)) else {
            return;
        };
        let Some(join) = exchange.decode(frame) else { return };
        let mut leave = match join.str("InstanceId") {
            "" if self.member.is_listed => Struct::new().with("MemberEpoch", LEAVES),
            "" => return,
            instance => Struct::new().with("MemberEpoch", LEAVES_FOR_A_WHILE).with("InstanceId", instance),
        };
        for field in ["GroupId", "MemberId"] {
            match join.str(field) {
                "" => return,
                text => leave.set(field, text),
            }
        }
        let (key, version) = (exchange.rule.key.0, exchange.version);
        let frame = |correlation| value::encode_request(key, version, correlation, Some("pointsman"), &leave);
        self.ask(to, Purpose::Unawaited, frame, out);
    }

    /// For how many more milliseconds consumers may be validating their positions, after the last switch or one that has begun.
    fn validation_ms(&self, now: Now) -> Option<i32> {
        let switched = if self.is_settling() { now } else { self.members().switched_at(now) };
        let left = (switched + REJOIN_DELAY).saturating_sub(now);
        i32::try_from(left.as_millis()).ok().filter(|ms| *ms > 0)
    }

    /// Takes note of a cluster's answer to a heartbeat. Returns the answer for the client where it is another one.
    pub(crate) fn note_heartbeat(
        &mut self,
        id: ExchangeId,
        frame: &[u8],
    ) -> Result<Option<Struct>, DecodeError> {
        let Some(exchange) = self.exchange_of(id) else { return Ok(None) };
        let scan = &exchange.scan;
        let (Some(epoch), Some(group)) = (scan.member_epoch, scan.keys.first()) else { return Ok(None) };
        let Some(active) = self.serving(Side::Consume) else { return Ok(None) };
        let frame = bytes::Bytes::copy_from_slice(&frame[4..]);
        let (_, body) = value::decode_response(exchange.rule.key.0, exchange.version, &frame)?;
        let asked = scan.member.as_deref().unwrap_or_default();
        let member = if asked.is_empty() { body.str("MemberId") } else { asked };
        let code = body.i16("ErrorCode");
        let assignment = body.get("Assignment").as_struct();
        let owns = assignment.map(|assignment| !assignment.array("TopicPartitions").is_empty());
        let join = Join::Heartbeat { api: exchange.rule.key, owns };
        let cluster = &active.cluster.name;
        let mut other = code_for(Some(epoch), code);
        match other {
            0 if epoch < 0 => self.members().left(cluster, group, member),
            0 if epoch > 0 && self.may_predate_return(active, group, member) => {
                self.members().joined(cluster, group, member, 0, join);
                self.members().recall(cluster, group, member);
            }
            0 => {
                if epoch > 0 {
                    let sender = (exchange.rule.key, group, member);
                    other = self.doubt_heartbeat(active, sender, owns.is_some()).unwrap_or(0);
                }
                if other != error::UNKNOWN_MEMBER_ID {
                    self.members().joined(cluster, group, member, self.joined_now(active), join);
                }
            }
            _ => {}
        }
        let answer =
            Struct::new().with("ErrorCode", other).with("MemberId", member).with("MemberEpoch", epoch.min(0));
        // In a mesh the member's own rule repeats the join.
        self.member.is_listed = epoch == 0 && code == error::FENCED_MEMBER_EPOCH && !self.client.is_branch;
        Ok((other != code).then_some(answer))
    }
}

//! A connection is one member of a group: who joins again on it without an id gets the id that it has.
//!
//! After a switch kafkajs joins once for each slot whose Fetch was refused, all at the same time and without an id, and goes on with the id that it
//! was given last. Its group would wait for each of the others until their session times out: a broker reads nothing from a connection
//! whose JoinGroup waits, so what would end the wait lies unread behind it. For the same reason no client has two members of a group on one
//! connection. So those that join again meanwhile wait for the answer to the first one, and receive its id (MEMBER_ID_REQUIRED),
//! which makes one member of them.
//!
//! Before the first switch of a chain nothing of this happens, and never to static members: they replace themselves.

use crate::{
    rules::Side,
    session::{ExchangeId, Session, pipeline::exchange::Exchange, refuse, route::Target},
    snapshot::Term,
    support::error,
};
use pointsman_wire::{ApiKey, value::Struct};

/// From this version on JoinGroup without an id is answered with one (KIP-394).
const ID_REQUIRED_SINCE: i16 = 4;

/// What the connection's last JoinGroup was given.
#[derive(Debug)]
pub(crate) struct Membership {
    group: Box<str>,
    member: Box<str>,
    /// Generation of the last switch before it.
    since: u64,
}

impl Session {
    /// Where a JoinGroup goes that is not the connection's first one; `None`: where every other goes.
    pub(crate) fn joins_again(
        &self,
        id: ExchangeId,
        exchange: &Exchange,
        frame: &[u8],
        last_chance: bool,
    ) -> Option<Target> {
        let group = asks_for_id(exchange)?;
        let active = self.serving(Side::Consume)?;
        if active.epoch_base == 0 && self.virtual_cluster.moved_elsewhere(Some(group)) == 0 {
            return None;
        }
        let since = self.last_move(active);
        let same = |earlier: &Exchange| asks_for_id(earlier) == Some(group) && !earlier.is_complete();
        let under_way =
            self.pipeline.iter().zip(self.pipeline.ids()).any(|(e, number)| number < id && same(e));
        let own = self.member.membership.as_ref();
        let member = own.filter(|own| *own.group == *group && own.since == since && !under_way);
        let concerned = under_way || member.is_some();
        let is_static = || exchange.decode(frame).is_none_or(|r| r.opt_str("GroupInstanceId").is_some());
        if !concerned || is_static() {
            return None;
        }
        let Some(own) = member else { return (!last_chance).then_some(Target::EarlierJoin) };
        let answer =
            Struct::new().with("ErrorCode", error::MEMBER_ID_REQUIRED).with("MemberId", &*own.member);
        Some(Target::Answer(refuse::no_member(answer)))
    }

    /// The generation in which consumers were last moved to another cluster. `active`: that of the groups.
    pub(crate) fn last_move(&self, active: &Term) -> u64 {
        active.since.max(self.virtual_cluster.moved_elsewhere(None))
    }

    /// The member has to join again under another id, perhaps on the same cluster.
    pub(crate) fn end_membership(&mut self, member: &str) {
        self.member.membership = self.member.membership.take().filter(|own| *own.member != *member);
    }

    /// Takes note of what a member of the group was answered.
    pub(crate) fn note_membership(
        &mut self,
        key: ApiKey,
        group: &str,
        member: &str,
        answer: &Struct,
        since: u64,
    ) {
        let code = answer.i16("ErrorCode");
        if key == ApiKey::JOIN_GROUP && matches!(code, 0 | error::MEMBER_ID_REQUIRED) {
            let (group, member) = (group.into(), answer.str("MemberId").into());
            self.member.membership = Some(Membership { group, member, since });
            return;
        }
        let ends = match key {
            ApiKey::LEAVE_GROUP => code == 0,
            _ => {
                code == error::UNKNOWN_MEMBER_ID
                    && self.member.membership.as_ref().is_some_and(|own| *own.member == *member)
            }
        };
        if ends {
            self.member.membership = self.member.membership.take().filter(|own| *own.group != *group);
        }
    }
}

/// The group of a JoinGroup that comes without an id, and that the cluster would answer with one at once.
pub(super) fn asks_for_id(exchange: &Exchange) -> Option<&str> {
    let scan = &exchange.scan;
    let joins = exchange.rule.key == ApiKey::JOIN_GROUP && exchange.version >= ID_REQUIRED_SINCE;
    scan.keys.first().filter(|_| joins && scan.member.as_deref() == Some(""))
}

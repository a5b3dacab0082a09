//! The two checks that keep members from undoing an [offset reset](crate::groups::reset).

use crate::{
    Now, limits,
    rules::{Fail, Side},
    session::{
        Session, refuse,
        stages::{Request, Stop, Verdict, Whole},
    },
    support::error,
};
use pointsman_wire::{ApiKey, value::Struct};

/// The last request that a connection sent with a member id.
#[derive(Debug)]
pub(crate) struct LastAsMember {
    group: Box<str>,
    /// The term of the cluster that got it.
    since: u64,
    at: Now,
}

impl Session {
    /// Refuses joins while a group is reset, and commits of members that were removed from their group.
    ///
    /// aiokafka forgets its member id when the coordinator does not know it, and then commits its positions without one. An empty group
    /// accepts that. The check needs no knowledge of a reset, so it also works after a restart and on other instances.
    pub(crate) fn guard_reset(&mut self, request: &Request<'_, Whole>) -> Verdict {
        let Some(exchange) = self.pipeline.get(request.id) else { return Ok(()) };
        let (rule, scan, now) = (exchange.rule, &exchange.scan, request.now);
        if rule.key == ApiKey::LEAVE_GROUP {
            self.member.last = None;
            return Ok(());
        }
        let (Some(member), Some(group)) = (&scan.member, scan.keys.first()) else { return Ok(()) };
        let Some(since) = self.serving(Side::Consume).map(|term| term.since) else { return Ok(()) };
        let joins = rule.key == ApiKey::JOIN_GROUP || scan.member_epoch == Some(0);
        if joins && self.members().resets.is_held(group, now) {
            let retry = Struct::new().with("ErrorCode", error::COORDINATOR_LOAD_IN_PROGRESS);
            return Err(Stop::Answer(refuse::no_member(retry.with("MemberId", &**member))));
        }
        if scan.member_epoch.is_some_and(|epoch| epoch < 0) {
            self.member.last = None;
            return Ok(());
        }
        if !member.is_empty() {
            match self.member.last.as_deref_mut().filter(|last| *last.group == *group) {
                Some(last) => (last.since, last.at) = (since, now),
                None => {
                    self.member.last = Some(Box::new(LastAsMember { group: group.into(), since, at: now }));
                }
            }
            return Ok(());
        }
        // If offsets stay valid over a switch, such a commit only saves the group from reading records again.
        let stays_valid = self.has_one_log() || self.virtual_cluster.home().replication.keeps_offsets();
        let was_member = self.member.last.as_ref().is_some_and(|last| {
            *last.group == *group
                && now < last.at + limits::FORMER_MEMBER
                && (last.since == since || !stays_valid)
        });
        let was_member = was_member || (!stays_valid && self.may_be_arriving(group, now));
        match rule.fail {
            Fail::Partitions(shape, _) if was_member && rule.key == ApiKey::OFFSET_COMMIT => {
                let api = (rule.key, exchange.version);
                Err(refuse::partitions(api, shape, scan, None, error::UNKNOWN_MEMBER_ID, None).into())
            }
            _ => Ok(()),
        }
    }

    /// Whether the client may be a member of the former cluster that has found its coordinator on another slot.
    fn may_be_arriving(&self, group: &str, now: Now) -> bool {
        self.client.quirks.commits_without_id
            && self
                .serving(Side::Consume)
                .is_some_and(|term| self.members().is_arriving(&term.cluster.name, group))
            && now < self.members().switched_at(now) + limits::FORMER_MEMBER
    }
}

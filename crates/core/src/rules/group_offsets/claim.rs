//! Who checks the member of a TxnOffsetCommit: its coordinator, or after a move the table of [committers](crate::producers::committers).

use crate::{
    producers::committers::Claim,
    rules::{Context, commits},
    snapshot::OneLog,
    support::error,
};
use pointsman_wire::value::Struct;

#[derive(Debug)]
pub(super) enum Check {
    Coordinator(Claim),
    /// The request no longer names the member.
    Table(Claim),
}

impl Check {
    /// `None`: it names no member, or not all fetches are known here.
    pub(super) fn begin(request: &mut Struct, one_log: &OneLog, cx: &Context<'_>) -> Option<Self> {
        let (known, ids) = (&cx.chain.commits, cx.active.producer_ids);
        let member = (request.str("MemberId").into(), request.i32("GenerationIdOrMemberEpoch"));
        let claim = Claim { group: request.str("GroupId").into(), member };
        if cx.chain.replication == crate::config::Replication::Asynchronous {
            known.committers.watch(&claim.group);
        }
        if claim.member.0.is_empty() || !known.holders.is_journaled(ids.term()) || known.holders.is_partial()
        {
            return None;
        }
        let has_moved = known.committers.accepted_in(&claim).is_some_and(|term| ids.follows(term));
        if !(has_moved && has_lost_nothing(request, one_log, cx)) {
            known.committers.asked(&claim);
            return Some(Self::Coordinator(claim));
        }
        request.set("MemberId", "");
        request.set("GenerationIdOrMemberEpoch", -1);
        request.remove("GroupInstanceId");
        Some(Self::Table(claim))
    }

    /// Takes the coordinator's best code. Returns false if it has taken offsets that must not be committed.
    pub(super) fn end(&self, code: i16, cx: &Context<'_>) -> bool {
        let committers = &cx.chain.commits.committers;
        match (self, code) {
            (Self::Table(claim), 0) => return committers.accepted_in(claim).is_some(),
            (Self::Coordinator(claim), 0) => committers.accepted(claim, cx.active.producer_ids.term()),
            (
                Self::Coordinator(claim),
                error::ILLEGAL_GENERATION | error::UNKNOWN_MEMBER_ID | error::FENCED_INSTANCE_ID,
            ) => committers.refused(claim),
            _ => {}
        }
        true
    }
}

/// Otherwise these offsets could pass over records whose output is gone.
fn has_lost_nothing(request: &Struct, one_log: &OneLog, cx: &Context<'_>) -> bool {
    // Offsets also jump at a planned switch that leaves a Produce unanswered.
    let ids = cx.active.producer_ids;
    let was_planned = one_log.topics.handed_over().is_some_and(|left| ids.follows(ids.in_term(left).term()));
    let is_whole = |(topic, entry): (&str, &Struct)| {
        one_log.logs.get(topic, entry.i32("PartitionIndex")).is_some_and(|log| {
            let before = log.spans().iter().rev().nth(1).map_or(0, |span| span.number(span.end));
            log.is_replicated() && !log.is_scattered() && (was_planned || before == log.open().first)
        })
    };
    let copy = &cx.chain.copy;
    (one_log.is_whole()
        || (copy.synchronous.topics.is_empty()
            && copy.exclude.is_empty()
            && !one_log.topics.had_unprotected()))
        && commits::partitions(request).all(is_whole)
}

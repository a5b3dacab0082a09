//! Offsets in transactions. TxnOffsetCommit writes on the group's coordinator alone, where the offset is committed or aborted with the output.
//! What belongs on other clusters is written after the commit of the transaction, before its client gets the response.
//!
//! Not so in a fleet: EndTxn may pass another instance, and offsets that stayed pending after an abort would be written with a later commit.

use super::{Next, commit::Commit};
use crate::{
    Now,
    chain::{
        holders::Identity,
        pending::{Offset, Pending},
        reported::Reported,
    },
    rules::Context,
    snapshot::OneLog,
};
use bytes::Bytes;
use pointsman_wire::value::Struct;
use std::sync::Arc;

impl Commit {
    /// The coordinator has taken the offsets. They count when the transaction is committed.
    pub(super) fn pend(&self, producer: Identity, cx: &Context<'_>, now: Now) {
        let active = cx.active;
        let mut offsets = Vec::new();
        for part in self.accepted() {
            let (group, offset) = (self.group(), part.home.int("CommittedOffset"));
            let (cluster, since) = (&active.cluster.name, active.since);
            cx.chain.groups.saw_pending(group, &part.name, part.index, cluster, since, offset);
            let Some(plan) = &part.plan else { continue };
            // The last position on a siding says whether it is finished.
            let is_on_siding = plan.commit.home.stamp.is_some_and(|stamp| stamp.at.siding);
            if cx.chain.members.is_shared() {
                if is_on_siding {
                    // The end of the siding makes the group join again. After an abort it then gets the siding again.
                    let at = plan.commit.home.stamp.map(|stamp| stamp.at);
                    let reported = Reported { at, ..plan.reported };
                    cx.chain.members.set_reported(cluster, group, &part.name, part.index, reported);
                }
            } else if !plan.commit.others.is_empty() || is_on_siding {
                offsets.push(Offset {
                    topic: part.name.clone(),
                    partition: part.index,
                    metadata: part.metadata.clone(),
                    commit: plan.commit.clone(),
                    reported: plan.reported,
                });
            }
        }
        if !offsets.is_empty() {
            let (group, member) = (self.group().into(), self.member().map(Into::into));
            let generation = self.one_log.generation();
            let pending = Pending { group, member, generation, offsets };
            cx.chain.commits.offsets.add(producer, pending, now);
        }
    }
}

/// A transaction has been committed, and its offsets are written on other clusters.
#[derive(Debug)]
pub(crate) struct Committed {
    /// By group.
    commits: Vec<Commit>,
    /// The answer to EndTxn, for the client.
    reply: Bytes,
}

impl Committed {
    /// The transaction's commit on its own cluster is equivalent to what the other clusters will hold. So the client receives a success, whatever
    /// the calls return.
    pub(super) fn begin(
        pending: Vec<Pending>,
        one_log: &Arc<OneLog>,
        reply: Bytes,
        cx: &Context<'_>,
    ) -> (Self, Next) {
        let is_present = |pending: &Pending| pending.generation == one_log.generation();
        let pending = pending.into_iter().filter(is_present);
        let mut commits: Vec<Commit> = pending.map(|pending| Commit::after(pending, one_log, cx)).collect();
        let calls: Vec<_> = commits.iter_mut().flat_map(Commit::write_others).collect();
        (Self { commits, reply }, Next::Ask(calls))
    }

    pub(super) fn next(&mut self, answers: &[Option<Struct>], cx: &Context<'_>, now: Now) -> Next {
        let mut left = answers;
        for commit in &mut self.commits {
            let (own, others) = left.split_at(commit.calls().min(left.len()));
            left = others;
            commit.take_others(own);
            commit.remember(cx, now);
        }
        Next::Reply(self.reply.clone())
    }

    pub(super) fn reply(&self) -> &Bytes {
        &self.reply
    }
}

//! Offsets in transactions. TxnOffsetCommit writes on the group's coordinator alone, where the offset is committed or aborted with the output.
//! What belongs on other clusters is written after the commit of the transaction, before its client gets the response.
//!
//! Not so in a fleet without peers: after an abort through another instance, pending offsets would be written with a later commit.

use super::{Call, Next, Then, changed, commit::Commit, entries};
use crate::{
    Now, TopicPartition,
    groups::reported::Reported,
    limits::COMMITTED_WAIT,
    log::{ClusterId, Entry, Position, Stamp},
    producers::{
        holders::Identity,
        pending::{Offset, Pending},
    },
    rules::Context,
    snapshot::OneLog,
};
use bytes::Bytes;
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
            // With a journal or synchronous replication no offset may reach a standby before the records of its transaction.
            let is_journaled = cx.chain.commits.holders.is_journaled(active.producer_ids.term())
                && self
                    .one_log
                    .logs
                    .get(&part.name, part.index)
                    .is_some_and(|log| log.is_replicated() && !log.is_scattered());
            if is_journaled || cx.chain.commits.holders.is_partial() || self.one_log.synchronous.is_some() {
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

impl OneLog {
    /// The offset and metadata that a standby gets at a failover for what a client has sent in a transaction; `None`: it has no place for that.
    ///
    /// It is not older than the copy that was `found`. It is an original (`home`), unless the lost cluster may have a later commit.
    pub fn recovered_commit(
        &self,
        standby: ClusterId,
        ((topic, index), offset, metadata): &(TopicPartition, i64, String),
        (found, home): (Option<Stamp>, bool),
    ) -> Option<(i64, String)> {
        let places = changed(self, topic, *index).filter(|_| *offset >= 0)?.places(standby)?;
        let (generation, began) = found.map_or((0, 0), |found| (found.generation, found.began));
        let (generation, at) = (generation.max(self.generation()), Position::from_client(*offset));
        let stamp = Some(Stamp { generation, home, at, began, moves: None });
        let entry =
            entries::new(self, (topic, *index), &Entry { offset: places.offset(at.number), stamp }, metadata);
        Some((entry.int("CommittedOffset"), entry.str("CommittedMetadata").to_owned()))
    }
}

/// Writes the offsets of a committed transaction on other clusters. `reply`: the answer to its EndTxn.
///
/// The commit on the transaction's cluster is equivalent to what the others will hold. So the client receives a success, whatever the calls return.
pub(crate) fn committed(
    pending: Vec<Pending>,
    one_log: &Arc<OneLog>,
    reply: Bytes,
    cx: &Context<'_>,
) -> Next {
    let pending = pending.into_iter().filter(|pending| pending.generation == one_log.generation());
    let mut commits: Vec<Commit> = pending.map(|pending| Commit::after(pending, one_log, cx)).collect();
    let calls = commits.iter_mut().flat_map(|commit| commit.write_others(cx));
    let calls = calls.map(|call| Call { wait: Some(COMMITTED_WAIT), ..call }).collect();
    let then = Then::in_chain(move |mut answers, cx, now| {
        for commit in &mut commits {
            let (own, others) = answers.split_at(commit.calls().min(answers.len()));
            answers = others;
            commit.take_others(own);
            commit.remember(cx, now);
        }
        Next::Committed(reply)
    });
    Next::Ask(calls, then)
}

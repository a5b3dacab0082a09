//! Redirects producers to the slots of their partitions after a switch (docs/decisions/0030-redirects.md).
//!
//! A producer that got no error keeps a partition on the slot of its former leader. Responses of several leaders then wait for each other
//! on one connection. So one batch of the partition is refused with NOT_LEADER_OR_FOLLOWER, which names the slot (KIP-951).
//!
//! This must never reorder or fail records. Only batches whose order the order guard keeps are refused.

use crate::{
    Now, TopicPartition, limits,
    rules::{
        Context,
        request::{Leader, PartitionRef, Scan},
    },
    session::{
        Session,
        quirks::LEADER_HINTS,
        refuse::current_leader,
        stages::{Form, Hold, Request},
    },
    support::error,
};
use std::{collections::BTreeSet, num::NonZero};

/// The redirects of a connection in one term.
#[derive(Debug)]
pub(super) struct Redirects {
    /// The generation of the term.
    since: u64,
    /// Nothing is redirected before this time.
    from: Now,
    /// Partitions that were redirected. A client that ignores the hint is served where it is.
    done: BTreeSet<TopicPartition>,
}

impl Session {
    /// Marks the batches as refused that belong on another slot.
    #[inline]
    pub(crate) fn redirect(
        &mut self,
        request: &Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Result<(), Hold> {
        if !self.client.quirks.follows_leader_hint || cx.active.producer_ids.is_first_term() {
            return Ok(());
        }
        let Some(slot) = self.client.slot.and_then(|slot| i32::try_from(slot).ok()) else { return Ok(()) };
        let Some(exchange) = self.pipeline.get_mut(request.id) else { return Ok(()) };
        let gets_hint = exchange.version >= LEADER_HINTS;
        // In a fleet the retry may pass another instance, and this order guard would keep waiting for it.
        if !gets_hint || exchange.scan.no_response || cx.chain.order_guard.is_shared() {
            return Ok(());
        }
        let (since, first, now) = (cx.active.since, request.form.first(), request.now);
        self.writes.redirects.take_if(|redirects| redirects.since != since);
        let redirects = self.writes.redirects.get_or_insert_with(|| {
            Box::new(Redirects { since, from: now + limits::REDIRECT_DELAY, done: BTreeSet::new() })
        });
        let is_in_place = matches!(exchange.scan.leader, Leader::One(peer) if cx.slot(peer.node) == slot);
        if now >= redirects.from && !is_in_place {
            self.metrics.redirects.add(redirects.refuse(&mut exchange.scan, first, slot, cx));
        }
        Ok(())
    }
}

impl Redirects {
    /// Returns how many batches it has refused.
    fn refuse(&mut self, scan: &mut Scan, first: usize, slot: i32, cx: &Context<'_>) -> u64 {
        let mut refused = 0;
        for partition in scan.partitions.iter_mut().skip(first).filter(|p| may_refuse(p)) {
            if self.done.len() >= limits::REDIRECTS {
                break;
            }
            let Some(topic) = &scan.topics[partition.topic].name else { continue };
            let leader = current_leader(cx, topic, partition.index);
            if leader.is_some_and(|(at, _)| at != slot) && self.done.insert((topic.clone(), partition.index))
            {
                partition.refused = NonZero::new(error::NOT_LEADER_OR_FOLLOWER);
                refused += 1;
            }
        }
        refused
    }
}

/// Whether a batch is sure to be resent in order. That of a transaction is not, because the transaction may be aborted first.
fn may_refuse(partition: &PartitionRef) -> bool {
    partition.producer.is_some() && partition.transactional.is_none() && partition.refused.is_none()
}

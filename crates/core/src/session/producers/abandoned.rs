//! Keeps an abandoned batch of a transaction from deciding where the sequence numbers of a renewed producer begin
//! (`docs/decisions/0063-abandoned-writes.md`).
//!
//! A client's kernel can deliver a batch long after the client has closed that connection. The new cluster has no state of its producer, and
//! would take it into the next transaction. So a connection that is older than the renewal shows first that its client still reads it: the batch is
//! refused, and only a client can resend it there.

use crate::{
    Now, TopicPartition, limits,
    producers::holders::Identity,
    rules::{
        Context,
        request::{PartitionRef, Transactional},
        transactions,
    },
    session::{ExchangeId, Session},
    support::{error, sequence::precedes},
};
use pointsman_wire::ApiKey;
use std::{collections::BTreeMap, num::NonZero, sync::Arc};

/// What shows that the requests of a connection are younger than a renewal.
#[derive(Debug, Default, Clone)]
pub(crate) struct Liveness {
    /// They are younger than the renewals up to this [number](crate::producers::holders::Holders::renewals).
    follows: u64,
    /// The first and the last sequence that were refused, by the renewal's number, producer id and partition.
    refused: BTreeMap<(u64, i64, TopicPartition), (i32, i32)>,
    /// The producer and term of a transaction that could not begin yet. Clients have one such request in flight.
    deferred: Option<(Identity, i64)>,
}

impl Liveness {
    /// For a connection that opens when there have been so many renewals.
    pub(super) fn new(follows: u64) -> Self {
        Self { follows, ..Self::default() }
    }

    /// A request to a coordinator is refused until its transaction can begin.
    pub(super) fn note_deferred(&mut self, producer: Identity, term: i64) {
        self.deferred = Some((producer, term));
    }

    /// A request to a coordinator passes. If it is the retry of a refused one, all later batches belong to this term.
    pub(super) fn note_passed(&mut self, producer: Identity, term: i64, renewal: impl FnOnce() -> u64) {
        if self.deferred.take() == Some((producer, term)) {
            self.follows = self.follows.max(renewal());
        }
    }

    /// Takes a batch that may be older than a renewal. Returns whether it is known not to be.
    fn admits(&mut self, key: (u64, i64, TopicPartition), sequence: i32) -> bool {
        let renewal = key.0;
        let refused = match self.refused.remove(&key) {
            None if renewal <= self.follows => return true,
            // It must not overtake those that will be resent.
            Some((first, last)) if precedes(last, sequence) => (first, sequence),
            Some((first, _)) if !precedes(sequence, first) => {
                self.follows = self.follows.max(renewal);
                return true;
            }
            _ => (sequence, sequence),
        };
        if self.refused.len() >= limits::FIRST_BATCHES {
            self.refused.pop_first();
        }
        self.refused.insert(key, refused);
        false
    }
}

impl Session {
    /// Lets the batch of a renewed producer decide which sequence number is 0 in its partition, unless that is known.
    /// Marks it as refused, and returns false, if its client has to resend it first.
    pub(super) fn decide_base(&mut self, id: ExchangeId, number: usize, cx: &Context<'_>, now: Now) -> bool {
        let Some(exchange) = self.pipeline.get_mut(id) else { return true };
        let begins = transactions::begins(ApiKey::PRODUCE, exchange.version);
        let PartitionRef { topic, index, producer, transactional, .. } = exchange.scan.partitions[number];
        let assumes_base = transactional == Some(Transactional::AssumesBase);
        let Some((batch, topic)) = producer.zip(exchange.scan.topics[topic].name.as_ref()) else {
            return true;
        };
        let (holders, term) = (&cx.chain.commits.holders, cx.active.producer_ids.term());
        let (producer, topic) = (Identity { id: batch.id, epoch: batch.epoch }, Arc::clone(topic));
        let place = (Arc::clone(&topic), index);
        let doubt = holders.may_predate(producer, batch.sequence, &place, term);
        // With KIP-890 each transaction has its own epoch. Clients can invent names, and no broker takes one that is too long.
        let is_exempt = begins || topic.len() > super::first::LONGEST_NAME;
        let is_current = doubt.is_none_or(|renewal| {
            is_exempt || self.writes.liveness.admits((renewal, producer.id, place), batch.sequence)
        });
        if is_current && doubt.is_none() && !assumes_base {
            return true;
        }
        // A batch that was refused on another connection may still be resent.
        let decides =
            is_current && self.order_refusal(id, number, cx, now) != Some(error::NOT_LEADER_OR_FOLLOWER);
        // A streamed batch is translated later, and peers must have its first sequence number before.
        let sent = decides.then(|| holders.batch(producer, batch.sequence, begins, (&topic, index), term));
        // Another batch can have decided since this one was translated.
        if sent.is_some_and(|sent| !assumes_base || sent.is_some_and(|(_, sequence)| sequence == 0)) {
            return true;
        }
        if let Some(exchange) = self.exchange(id) {
            exchange.scan.partitions[number].refused = NonZero::new(error::NOT_LEADER_OR_FOLLOWER);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Which of these batches pass, each with its partition and sequence, on a connection that is older than their renewal.
    fn admitted<const N: usize>(batches: [(i32, i32); N]) -> [bool; N] {
        let mut liveness = Liveness::new(0);
        batches.map(|(index, sequence)| liveness.admits((1, 5, ("a".into(), index)), sequence))
    }

    #[test]
    fn no_batch_passes_that_a_client_can_have_sent_without_reading_a_refusal() {
        assert_eq!(admitted([(0, 7), (0, 8), (1, 7), (0, 9)]), [false; 4]);
        assert_eq!(admitted([(0, 8), (0, 7), (0, 9)]), [false; 3], "the retry after an earlier error");
    }

    #[test]
    fn one_resent_batch_speaks_for_all_partitions_but_nothing_overtakes_a_refused_one() {
        let batches = [(0, 7), (0, 8), (1, 3), (0, 7), (2, 9), (1, 4), (1, 3)];
        assert_eq!(admitted(batches), [false, false, false, true, true, false, true]);
    }

    #[test]
    fn a_batch_that_is_never_resent_holds_no_later_one_for_ever() {
        assert_eq!(admitted([(0, 7), (0, 12), (0, 12)]), [false, false, true]);
    }
}

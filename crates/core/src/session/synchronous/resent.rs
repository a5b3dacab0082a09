//! The stage that recognises a resent batch whose first attempt was copied before a switch, with either kind of replication.

use crate::{
    TopicPartition,
    log::{ClusterId, Rule, synchronous::RecentBatches},
    producers::{openings::opening_id, order_guard::Producer},
    rules::Context,
    session::{
        Session,
        stages::{Form, Request, Verdict},
    },
    support::error::DUPLICATE_SEQUENCE_NUMBER,
};
use pointsman_wire::BatchHeader;
use smallvec::SmallVec;
use std::num::NonZero;

impl Session {
    /// Marks such batches as refused. Only a failover cuts off asynchronous acknowledgements.
    #[inline]
    pub(crate) fn recognise_resent(
        &mut self,
        request: &mut Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Verdict {
        if let Some(logs) = &cx.chain.one_log
            && let Some((term, recent)) = &logs.resent
            && (logs.synchronous.is_some() || recent.expects_resends(request.now))
            && !self.awaiting.is_exempt
        {
            self.mark_resent(request, (*term, recent), cx);
        }
        Ok(())
    }

    fn mark_resent(
        &mut self,
        request: &mut Request<'_, impl Form>,
        copied: (u32, &RecentBatches),
        cx: &Context<'_>,
    ) {
        let (id, mut batches) = (request.id, SmallVec::<[(usize, i32); 8]>::new());
        request.form.each_batch(request.version, |number, records, _| {
            batches.push((number, BatchHeader::parse(records).map_or(0, |header| header.records_count)));
        });
        for (at, count) in batches {
            let duplicate = self.exchange_of(id).and_then(|exchange| {
                let batch = exchange.scan.partitions.get(at).filter(|batch| batch.refused.is_none())?;
                let (producer, partition) =
                    (batch.producer?, (exchange.scan.topics[batch.topic].name.clone()?, batch.index));
                let find = |key| noted_number(copied, key, &partition, (producer, count), cx);
                let copy = find(copied.0).and_then(|number| {
                    match self.has_kept(&partition, number + i64::from(count)) {
                        true => Some(number),
                        false => misplaced_number(
                            &partition,
                            count,
                            |standby| find(RecentBatches::misplaced(copied.0, standby)),
                            cx,
                        ),
                    }
                });
                let number = copy.or_else(|| find(RecentBatches::late(copied.0)))?;
                Some((partition, number))
            });
            if let Some((duplicate, exchange)) = duplicate.zip(self.pipeline.get_mut(id)) {
                // The answer replaces this by a success.
                exchange.scan.partitions[at].refused = NonZero::new(DUPLICATE_SEQUENCE_NUMBER);
                self.awaiting.entries.entry(id).or_default().duplicates.push(duplicate);
            }
        }
    }
}

/// The number at which the active cluster serves a misplaced copy of so many records. `offset`: where a cluster has got it.
fn misplaced_number(
    (topic, index): &TopicPartition,
    count: i32,
    offset: impl Fn(ClusterId) -> Option<i64>,
    cx: &Context<'_>,
) -> Option<i64> {
    let (open, closed) = cx.chain.one_log.as_ref()?.logs.get(topic, *index)?.spans().split_last()?;
    let (offset, mut own) =
        (offset(open.cluster)?, closed.iter().filter(|span| span.cluster == open.cluster));
    own.find(|span| span.real <= offset && offset + i64::from(count) <= span.end)
        .map(|span| span.number(offset))
}

/// What is noted of a batch with so many records that the cluster of a former term has got. `key`: that term, or what stands for it.
fn noted_number(
    (term, recent): (u32, &RecentBatches),
    key: u32,
    partition: &TopicPartition,
    (batch, count): (Producer, i32),
    cx: &Context<'_>,
) -> Option<i64> {
    let is_older = cx.active.producer_ids.is_of_another_term(batch.id) && !batch.is_transactional;
    let ids = (is_older && Rule::Resend.holds()).then(|| cx.active.producer_ids.in_term(term))?;
    let placement = cx.virtual_cluster.migrated().and_then(|all| all.get(&partition.0));
    let upstream = placement
        .map_or_else(|| ids.upstream(batch.id), |placement| ids.after_moves(batch.id, placement.moves));
    let find = |id, sequence| recent.find(&(key, id, partition.clone()), (batch.epoch, sequence, count));
    find(upstream, batch.sequence).or_else(|| find(opening_id(upstream, batch, &partition.0, partition.1), 0))
}

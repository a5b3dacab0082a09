//! The stage that recognises a resent batch whose first attempt was copied before a switch, with either kind of replication.

use crate::{
    log::{
        Rule,
        synchronous::{Partition, RecentBatches},
    },
    producers::{openings::opening_id, order_guard::Producer},
    rules::Context,
    session::{
        Session,
        stages::{Form, Request, Verdict},
    },
};
use pointsman_wire::BatchHeader;
use smallvec::SmallVec;
use std::num::NonZero;

/// Its answer replaces that by a success.
pub(super) const DUPLICATE_SEQUENCE_NUMBER: i16 = 46;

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
                let [copy, late] = copied_numbers(copied, &partition, (producer, count), cx)?;
                let number =
                    copy.filter(|number| self.has_kept(&partition, number + i64::from(count))).or(late)?;
                Some((partition, number))
            });
            if let Some((duplicate, exchange)) = duplicate.zip(self.pipeline.get_mut(id)) {
                exchange.scan.partitions[at].refused = NonZero::new(DUPLICATE_SEQUENCE_NUMBER);
                self.awaiting.entries.entry(id).or_default().duplicates.push(duplicate);
            }
        }
    }
}

/// The number that the cluster of a former term has given a batch of so many records: if it was copied, and if it has come late.
fn copied_numbers(
    (term, recent): (u32, &RecentBatches),
    partition: &Partition,
    (batch, count): (Producer, i32),
    cx: &Context<'_>,
) -> Option<[Option<i64>; 2]> {
    let is_older = cx.active.producer_ids.is_of_another_term(batch.id) && !batch.is_transactional;
    let ids = (is_older && Rule::Resend.holds()).then(|| cx.active.producer_ids.in_term(term))?;
    let placement = cx.virtual_cluster.migrated().and_then(|all| all.get(&partition.0));
    let upstream = placement
        .map_or_else(|| ids.upstream(batch.id), |placement| ids.after_moves(batch.id, placement.moves));
    Some([term, RecentBatches::late(term)].map(|term| {
        let find = |id, sequence| recent.find(&(term, id, partition.clone()), (batch.epoch, sequence, count));
        find(upstream, batch.sequence)
            .or_else(|| find(opening_id(upstream, batch, &partition.0, partition.1), 0))
    }))
}

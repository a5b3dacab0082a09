//! The stage that recognises a resent batch whose first attempt was copied before a switch, with either kind of replication.

use crate::{
    Now, TopicPartition,
    limits::ORIGINS_POLL,
    log::{
        ClusterId, Rule,
        synchronous::{RecentBatches, Synchronous},
    },
    producers::{openings::opening_id, order_guard::Producer},
    rules::Context,
    session::{
        Session,
        pipeline::exchange::Asked,
        stages::{Form, Hold, Request, Verdict},
    },
    support::error::{DUPLICATE_SEQUENCE_NUMBER, OUT_OF_ORDER_SEQUENCE_NUMBER},
};
use pointsman_wire::BatchHeader;
use smallvec::SmallVec;
use std::num::NonZero;

/// The offset of a write whose place is not known. Clients take it as from a broker.
const NO_OFFSET: i64 = -1;

/// What the former term knows of a batch.
enum Earlier {
    /// The log has had it at this number, or at [`NO_OFFSET`].
    Written(i64),
    /// Its producer had gone on, so the network has delayed it. The new cluster knows nothing of that producer, and would take it.
    Superseded,
}

impl Session {
    /// Marks such batches as refused. An asynchronous chain has them only for a while after a switch.
    #[inline]
    pub(crate) fn recognise_resent(
        &mut self,
        request: &mut Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Verdict {
        let Some(logs) = &cx.chain.one_log else { return Ok(()) };
        let Some((term, recent)) = logs.resent.as_ref().filter(|_| !self.awaiting.is_exempt) else {
            return Ok(());
        };
        if !recent.has_read(*term) {
            let first = request.form.first();
            if let Some(exchange) = self.exchange(request.id) {
                let mut producers =
                    exchange.scan.partitions.iter().skip(first).filter_map(|batch| batch.producer);
                exchange.scan.awaits_origins = producers.any(|producer| may_be_resent(producer, cx));
            }
        } else if logs.synchronous.is_some() || recent.expects_resends(request.now) {
            self.mark_resent(request, (*term, recent), cx);
        }
        Ok(())
    }

    /// Holds a Produce that came before the origins of the former term were read, and then does the same for it.
    #[inline]
    pub(crate) fn await_origins(
        &mut self,
        request: &mut Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Result<(), Hold> {
        let Some((term, recent)) = cx.chain.one_log.as_ref().and_then(|logs| logs.resent.as_ref()) else {
            return Ok(());
        };
        let Some(exchange) = self.exchange(request.id).filter(|exchange| exchange.scan.awaits_origins) else {
            return Ok(());
        };
        if !recent.has_read(*term) {
            return Err(Hold { asked: Asked::Admission, until: request.now + ORIGINS_POLL });
        }
        exchange.scan.awaits_origins = false;
        self.mark_resent(request, (*term, recent), cx);
        Ok(())
    }

    fn mark_resent(
        &mut self,
        request: &mut Request<'_, impl Form>,
        copied: (u32, &RecentBatches),
        cx: &Context<'_>,
    ) {
        let (id, now, mut batches) = (request.id, request.now, SmallVec::<[(usize, i32); 8]>::new());
        request.form.each_batch(request.version, |number, records, _| {
            batches.push((number, BatchHeader::parse(records).map_or(0, |header| header.records_count)));
        });
        for (at, count) in batches {
            let found = self.exchange_of(id).and_then(|exchange| {
                let batch = exchange.scan.partitions.get(at).filter(|batch| batch.refused.is_none())?;
                let (producer, partition) =
                    (batch.producer?, (exchange.scan.topics[batch.topic].name.clone()?, batch.index));
                let earlier = self.find_earlier(copied, &partition, (producer, count), now, cx)?;
                Some((partition, earlier))
            });
            let Some(((partition, earlier), exchange)) = found.zip(self.pipeline.get_mut(id)) else {
                continue;
            };
            let code = match earlier {
                Earlier::Written(number) => {
                    // The answer replaces this code by a success.
                    self.awaiting.entries.entry(id).or_default().duplicates.push((partition, number));
                    DUPLICATE_SEQUENCE_NUMBER
                }
                Earlier::Superseded => OUT_OF_ORDER_SEQUENCE_NUMBER,
            };
            exchange.scan.partitions[at].refused = NonZero::new(code);
        }
    }

    fn find_earlier(
        &self,
        (term, recent): (u32, &RecentBatches),
        partition: &TopicPartition,
        (batch, count): (Producer, i32),
        now: Now,
        cx: &Context<'_>,
    ) -> Option<Earlier> {
        let upstream = former_id(term, &partition.0, batch, cx)?;
        // `key`: the term, or what stands for it.
        let find = |key| {
            let find =
                |id, sequence| recent.find(&(key, id, partition.clone()), (batch.epoch, sequence, count));
            find(upstream, batch.sequence)
                .or_else(|| find(opening_id(upstream, batch, &partition.0, partition.1), 0))
        };
        let copy = find(term).and_then(|number| match self.has_kept(partition, number + i64::from(count)) {
            true => Some(number),
            false => misplaced_number(
                partition,
                count,
                |standby| find(RecentBatches::misplaced(term, standby)),
                cx,
            ),
        });
        if let Some(number) = copy.or_else(|| find(RecentBatches::late(term))) {
            return Some(Earlier::Written(number));
        }
        // Sequences wrap, so after 2³⁰ further records those of a healthy producer would look older.
        if !recent.expects_resends(now) {
            return None;
        }
        let (source, own) = ((term, upstream, partition.clone()), (batch.epoch, batch.sequence));
        if recent.is_superseded(&source, own) {
            return Some(Earlier::Superseded);
        }
        // Compaction has removed it before it was copied. Written again, it would replace the newer values of its keys.
        let is_table = cx.chain.one_log.as_ref().is_some_and(|logs| logs.topics.is_table(&partition.0));
        let end = recent.enclosing_end(&source, own).filter(|_| is_table)?;
        self.has_kept(partition, end).then_some(Earlier::Written(NO_OFFSET))
    }
}

/// A batch is refused for want of a standby. The lost cluster may have its first attempt, and must not deliver that.
#[cold]
pub(super) fn note_waiting(
    synchronous: &Synchronous,
    topic: &str,
    batch: Option<Producer>,
    cx: &Context<'_>,
) {
    if let Some(term) = synchronous.term.checked_sub(1)
        && let Some(id) = batch.and_then(|batch| former_id(term, topic, batch, cx))
    {
        synchronous.clients.note(term, id);
    }
}

fn may_be_resent(batch: Producer, cx: &Context<'_>) -> bool {
    cx.active.producer_ids.is_of_another_term(batch.id) && !batch.is_transactional && Rule::Resend.holds()
}

/// The producer id under which the cluster of a former term has got a batch; `None`: it cannot have.
fn former_id(term: u32, topic: &str, batch: Producer, cx: &Context<'_>) -> Option<i64> {
    let ids = may_be_resent(batch, cx).then(|| cx.active.producer_ids.in_term(term))?;
    let placement = cx.virtual_cluster.migrated().and_then(|all| all.get(topic));
    Some(
        placement
            .map_or_else(|| ids.upstream(batch.id), |placement| ids.after_moves(batch.id, placement.moves)),
    )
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

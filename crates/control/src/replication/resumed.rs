//! A cluster that serves again after a failover that was never completed (`docs/decisions/0064-origins.md`).
//!
//! Its producers have other ids in the new term, so it would take their batches in flight a second time. No origins name those, but its own logs do.

use crate::kafka::{Brokers, Fault, Side};
use pointsman_core::{
    TopicPartition,
    limits::ORIGINS_RESUMED,
    log::{Log, Logs, Span, synchronous::RecentBatches},
    producers::producer_ids::ProducerIds,
};
use std::{collections::BTreeMap, sync::Arc};

/// The ends of the logs in which such batches can be.
pub(crate) struct Resumed {
    /// Those of the term in which the cluster has served, and of the one that resent batches are looked up in.
    ids: [ProducerIds; 2],
    ends: BTreeMap<TopicPartition, Span>,
}

impl Resumed {
    /// `noted`: the first number of each log that was copied in that term and is still remembered. Its answer may be missing too.
    pub(crate) fn new(
        ids: [ProducerIds; 2],
        logs: &Logs,
        standbys: &[Side],
        noted: &BTreeMap<TopicPartition, i64>,
    ) -> Self {
        let end = |partition: TopicPartition, log: &Log| {
            let copied = |standby: &Side| {
                let end = standby.cluster.ends.end(&partition.0, partition.1);
                log.places(standby.id).zip(end).map_or(0, |(places, end)| places.end(end))
            };
            let first = standbys.iter().map(copied).chain(noted.get(&partition).copied()).min().unwrap_or(0);
            (partition, starting_at(log.open(), log.open().offset(first)))
        };
        let all = logs.iter().flat_map(|(topic, logs)| {
            (0..).zip(logs.iter()).map(|(index, log)| ((topic.clone(), index), log))
        });
        let ends = all.filter(|(_, log)| log.is_replicated()).map(|(partition, log)| end(partition, log));
        Self { ids, ends: ends.collect() }
    }

    /// Enters their batches as the late ones of `term`. Returns whether all brokers have answered.
    pub(super) async fn read(&self, active: &Side, recent: &Arc<RecentBatches>, term: u32) -> bool {
        let mut led = BTreeMap::<i32, BTreeMap<_, _>>::new();
        for (log, span) in &self.ends {
            if let Ok(leader) = active.leader(log) {
                led.entry(leader).or_default().insert(log.clone(), *span);
            }
        }
        let (mut brokers, mut is_whole) = (Brokers::new(active), true);
        let mut reads = brokers.fan_out(led, |mut broker, _, ends| {
            let (ids, recent) = (self.ids, recent.clone());
            async move {
                let read = read_ends(&mut broker, ends, ids, (&recent, term)).await;
                (broker, read)
            }
        });
        while let Some(read) = reads.next().await {
            is_whole &= matches!(read, Ok(Ok(())));
        }
        is_whole
    }
}

async fn read_ends(
    broker: &mut Brokers,
    ends: BTreeMap<TopicPartition, Span>,
    [served, former]: [ProducerIds; 2],
    (recent, term): (&RecentBatches, u32),
) -> Result<(), Fault> {
    let mut offsets = broker.offsets(&Vec::from_iter(ends.keys().cloned())).await;
    for (log, span) in ends {
        let stored = broker.side.part(offsets.remove(&log).map(Ok))?;
        let span = starting_at(&span, stored.start.max(stored.end.saturating_sub(ORIGINS_RESUMED)));
        let scan = broker.scan(&log, span.real..stored.end, false, |batch| {
            if batch.is_idempotent() && batch.header.base_offset >= span.real {
                let producer = former.upstream(served.described(batch.header.producer_id));
                let found = (span.number(batch.header.base_offset), batch.identity());
                recent.learn(&(RecentBatches::late(term), producer, log.clone()), &[found]);
            }
            Ok(())
        });
        scan.await?;
    }
    Ok(())
}

fn starting_at(span: &Span, offset: i64) -> Span {
    Span { first: span.number(offset), real: span.real.max(offset), ..*span }
}

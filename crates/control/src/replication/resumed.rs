//! A cluster that serves again after a failover that was never completed, or whose target has failed soon (`docs/decisions/0064-origins.md`).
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
    ends: BTreeMap<TopicPartition, Vec<Span>>,
}

/// What has happened since a cluster has last served.
#[derive(Clone, Copy)]
pub(crate) enum Interlude {
    /// This instance has seen no other cluster serve.
    Unserved,
    /// Another one has. Only logs whose copy has never gone on here can end with such batches, in closed spans.
    Served,
    /// This instance has started, so it remembers no batch.
    Restart,
}

impl Resumed {
    /// `noted`: the first number of each log that was copied in that term and is still remembered. Its answer may be missing too.
    pub(crate) fn new(
        ids: [ProducerIds; 2],
        logs: &Logs,
        (standbys, interlude): (&[Side], Interlude),
        noted: &BTreeMap<TopicPartition, i64>,
    ) -> Self {
        let end = |partition: TopicPartition, log: &Log| {
            let copied = |standby: &Side| {
                let end = standby.cluster.ends.end(&partition.0, partition.1);
                log.places(standby.id).zip(end).map_or(0, |(places, end)| places.end(end))
            };
            let missed = |standby: &Side| {
                let places = log.places(standby.id)?;
                let (number, next) = (places.diverged()?, places.open()?.first);
                (number < next || (number == next && noted.contains_key(&partition))).then_some(number)
            };
            let mut spans = Vec::from_iter(log.active_spans().copied());
            let uncopied = match interlude {
                // This instance has missed a whole term, and with it the origins of the one before.
                Interlude::Unserved | Interlude::Restart if log.has_diverged() => 0,
                Interlude::Restart => log.open().first,
                Interlude::Unserved => standbys.iter().map(copied).min().unwrap_or(0).max(log.open().first),
                Interlude::Served => {
                    spans.pop();
                    standbys.iter().filter_map(missed).min()?
                }
            };
            let first = uncopied.min(noted.get(&partition).copied().unwrap_or(uncopied));
            Some((partition, spans.iter().map(|span| starting_at(span, span.offset(first))).collect()))
        };
        let all = logs.iter().flat_map(|(topic, logs)| {
            (0..).zip(logs.iter()).map(|(index, log)| ((topic.clone(), index), log))
        });
        let ends =
            all.filter(|(_, log)| log.is_replicated()).filter_map(|(partition, log)| end(partition, log));
        Self { ids, ends: ends.collect() }
    }

    /// The topics with a partition whose leader is not known. A process that has just started may have listed none.
    pub(super) fn unlisted(&self, active: &Side) -> Vec<Arc<str>> {
        let unled = self.ends.keys().filter(|log| active.leader(log).is_err());
        let mut topics = Vec::from_iter(unled.map(|(topic, _)| topic.clone()));
        topics.dedup();
        topics
    }

    /// Enters their batches as the late ones of `term`. Returns whether all brokers have answered.
    pub(super) async fn read(&self, active: &Side, recent: &Arc<RecentBatches>, term: u32) -> bool {
        let mut led = BTreeMap::<i32, BTreeMap<_, _>>::new();
        for (log, spans) in &self.ends {
            if let Ok(leader) = active.leader(log) {
                led.entry(leader).or_default().insert(log.clone(), spans.clone());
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
    ends: BTreeMap<TopicPartition, Vec<Span>>,
    [served, former]: [ProducerIds; 2],
    (recent, term): (&RecentBatches, u32),
) -> Result<(), Fault> {
    let mut offsets = broker.offsets(&Vec::from_iter(ends.keys().cloned())).await;
    for (log, spans) in ends {
        let stored = broker.side.part(offsets.remove(&log).map(Ok))?;
        let end = spans.last().map_or(0, |last| last.end.min(stored.end));
        let oldest = stored.start.max(end.saturating_sub(ORIGINS_RESUMED));
        for span in spans.iter().map(|span| starting_at(span, oldest)) {
            let offsets = span.real..span.end.min(end);
            let scan = broker.scan(&log, offsets.clone(), false, |batch| {
                if batch.is_idempotent() && offsets.contains(&batch.header.base_offset) {
                    let producer = former.upstream(served.described(batch.header.producer_id));
                    let found = (span.number(batch.header.base_offset), batch.identity());
                    recent.learn(&(RecentBatches::late(term), producer, log.clone()), &[found]);
                }
                Ok(())
            });
            scan.await?;
        }
    }
    Ok(())
}

fn starting_at(span: &Span, offset: i64) -> Span {
    Span { first: span.number(offset), real: span.real.max(offset), ..*span }
}

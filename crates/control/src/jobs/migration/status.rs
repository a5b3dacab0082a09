//! Where migrated topics are, and what their former clusters still have, as last polled.

use super::job::Job;
use crate::clock::Clock;
use pointsman_core::{
    log::{
        ClusterId, Span,
        migration::{Copied, Placement},
    },
    snapshot::Migrated,
};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// Migrated topics, and the last jobs.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Migrations")]
pub(crate) struct Overview {
    pub(super) topics: Vec<MigratedTopic>,
    /// The last jobs of this process, newest first.
    pub(super) jobs: Vec<Job>,
}

/// A topic that has moved.
#[derive(Serialize, JsonSchema)]
pub(super) struct MigratedTopic {
    topic: Arc<str>,
    cluster: Arc<str>,
    moves: u32,
    /// Clusters that are not retired.
    former: Vec<Former>,
    /// Seconds until readers get the copy instead of the former cluster's records; 0: they do; `None`: no copy, or the topic is
    /// retired.
    copy_serves_in_s: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Former {
    cluster: Arc<str>,
    /// Records that consumers can read there.
    records: Option<i64>,
    /// Records that were written there after the topic had left.
    stray_records: Option<i64>,
    /// Partitions that have a span there. With 0 the cluster is needed only for committed offsets, until the topic is retired.
    partitions: usize,
    /// Partitions of which a span there was dropped, because its records were deleted.
    dropped_partitions: usize,
}

pub(super) fn topics(migrated: &Migrated) -> Vec<MigratedTopic> {
    let all = &migrated.placements;
    let topic = |(topic, placement): (&Arc<str>, &Placement)| {
        let former = placement.former().map(|cluster| {
            let (records, stray) = remains(migrated, topic, cluster).unzip();
            Former {
                cluster: all.name(cluster),
                records,
                stray_records: stray,
                partitions: all.partitions_with(topic, cluster, Span::has_records),
                dropped_partitions: all.partitions_with(topic, cluster, |span| span.is_dropped),
            }
        });
        MigratedTopic {
            topic: topic.clone(),
            cluster: all.name(placement.on),
            moves: placement.moves,
            former: former.collect(),
            copy_serves_in_s: placement.copied.as_ref().map(serves_in_s).or(all.has_copy(topic).then_some(0)),
        }
    };
    all.topics.iter().map(topic).collect()
}

/// 0 only if it serves.
fn serves_in_s(copied: &Copied) -> u64 {
    if copied.serves { 0 } else { (copied.until_ms.saturating_sub(Clock::unix_ms()) / 1_000).max(1) }
}

/// Records in the spans of a former chain, and behind them. `None`: that is not known.
pub(crate) fn remains(migrated: &Migrated, topic: &str, holder: ClusterId) -> Option<(i64, i64)> {
    let (all, (mut records, mut stray)) = (&migrated.placements, (0, 0));
    for cluster in migrated.get(topic)?.clusters_of(holder) {
        let Some((logs, own, on)) = migrated.place(topic, cluster) else { continue };
        let (has_standby, is_needed) =
            (logs.terms.len() > 1, logs.terms.len() == 1 || logs.holds(own, topic));
        let count = on.topology.load().topics.get(topic).map(|found| found.partitions.len());
        for index in (0..).take(count.or((!is_needed).then_some(0))?) {
            if has_standby && logs.logs.get(topic, index).is_none_or(|log| log.end_on(own).is_none()) {
                continue;
            }
            let polled = on.ends.start(topic, index).zip(on.ends.end(topic, index));
            let (start, end) = polled.or((!is_needed).then_some((0, 0)))?;
            let found = all.remains(topic, index, cluster, &(start..end));
            (records, stray) = (records + found.0, stray + found.1);
        }
    }
    Some((records, stray))
}

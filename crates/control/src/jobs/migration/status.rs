//! Where migrated topics are, and what their former clusters still have, as last polled.

use super::job::Job;
use crate::clock::Clock;
use pointsman_core::{
    log::{
        ClusterId, OPEN, Span,
        migration::{Copied, Placement},
    },
    snapshot::{Migrated, OneLog},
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
                partitions: all.partitions_with(topic, cluster, Span::is_read),
                dropped_partitions: all.partitions_with(topic, cluster, Span::is_dropped),
            }
        });
        MigratedTopic {
            topic: topic.clone(),
            cluster: all.name(placement.on),
            moves: placement.moves,
            former: former.collect(),
            copy_serves_in_s: placement.copied.as_ref().map(serves_in_s),
        }
    };
    all.topics.iter().map(topic).collect()
}

/// 0 only if it serves.
fn serves_in_s(copied: &Copied) -> u64 {
    if copied.serves { 0 } else { (copied.until_ms.saturating_sub(Clock::unix_ms()) / 1_000).max(1) }
}

/// Records in spans, and behind them. `None`: that is not known.
pub(crate) fn remains(migrated: &Migrated, topic: &str, cluster: ClusterId) -> Option<(i64, i64)> {
    if let Some(logs) = migrated.logs_on(cluster, topic) {
        return remains_in_logs(logs, topic);
    }
    let on = &migrated.one_log.term(cluster)?.cluster;
    let count = on.topology.load().topics.get(topic)?.partitions.len();
    (0..).take(count).try_fold((0, 0), |sum, index| {
        let offsets = on.ends.start(topic, index)?..on.ends.end(topic, index)?;
        let (records, stray) = migrated.placements.remains(topic, index, cluster, &offsets);
        Some((sum.0 + records, sum.1 + stray))
    })
}

/// The same for all clusters of a chain with one log.
fn remains_in_logs(logs: &OneLog, topic: &str) -> Option<(i64, i64)> {
    let (mut records, mut stray) = (0, 0);
    for (index, log) in (0..).map_while(|index| Some((index, logs.logs.get(topic, index)?))) {
        for (id, term) in &logs.terms {
            let Some(known) = log.end_on(*id) else { continue };
            let known = if known == OPEN { log.open().real } else { known };
            let ends = &term.cluster.ends;
            let Some((start, end)) = ends.start(topic, index).zip(ends.end(topic, index)) else {
                if log.holders().any(|holder| holder == *id) {
                    return None;
                }
                continue;
            };
            let known = known.max(start).min(end);
            (records, stray) = (records + (known - start).max(0), stray + end - known);
        }
    }
    Some((records, stray))
}

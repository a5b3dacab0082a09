//! Where migrated topics are, and what their former clusters still have, as last polled.

use crate::clock::Clock;
use pointsman_core::{
    migration::{Copied, Placement},
    one_log::{ClusterId, OPEN, Span},
    snapshot::{Migrated, OneLog},
};
use serde_json::{Value, json};
use std::sync::Arc;

pub(super) fn topics(migrated: &Migrated) -> Vec<Value> {
    let all = &migrated.placements;
    let topic = |(topic, placement): (&Arc<str>, &Placement)| {
        let former = placement.former().map(|cluster| {
            let (records, stray) = remains(migrated, topic, cluster).unzip();
            json!({
                "cluster": all.name(cluster), "records": records, "stray_records": stray,
                "partitions": all.partitions_with(topic, cluster, Span::is_read),
                "dropped_partitions": all.partitions_with(topic, cluster, Span::is_dropped),
            })
        });
        json!({
            "topic": topic, "cluster": all.name(placement.on), "moves": placement.moves, "former": former.collect::<Value>(),
            "copy_serves_in_s": placement.copied.as_ref().map(serves_in_s),
        })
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

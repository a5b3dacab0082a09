//! Which cluster holds which offsets of a partition, as last polled.

use pointsman_core::{
    cluster::Cluster,
    log::{Log, OPEN, Span},
    snapshot::{Chain, OneLog},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// Offsets that one cluster holds.
#[derive(Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "OffsetRange")]
pub(super) struct Range {
    /// `None`: the configuration does not have it any more.
    cluster: Option<Arc<str>>,
    role: Role,
    /// The first offset that is not deleted.
    first: i64,
    /// The offset after the last one; `None`: unknown.
    end: Option<i64>,
    /// What the cluster itself calls `first`.
    cluster_first: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum Role {
    /// Consumers read them there.
    Served,
    /// Consumers cannot reach that cluster.
    LeftOut,
    /// A standby has the same records.
    Copy,
    /// A standby's own log, whose offsets mean other records.
    Separate,
}

/// `active`: the cluster that serves the chain, or did last.
pub(super) fn of(chain: &Chain, active: &Cluster, topic: &str, partition: i32) -> Vec<Range> {
    let logs = chain.logs().filter(|logs| chain.one_log.is_some() || logs.migrated.get(topic).is_some());
    if let Some(logs) = logs {
        return of_log(logs, topic, partition);
    }
    let standby = if chain.replication.keeps_offsets() { Role::Copy } else { Role::Separate };
    let range = |cluster: &Arc<Cluster>| {
        let (first, end) = (cluster.ends.start(topic, partition)?, cluster.ends.end(topic, partition));
        let is_drained = chain.draining().is_some_and(|draining| draining.on.cluster.name == cluster.name);
        let role = if cluster.name == active.name || is_drained { Role::Served } else { standby };
        Some(Range { cluster: Some(cluster.name.clone()), role, first, end, cluster_first: first })
    };
    chain.clusters.iter().filter_map(range).collect()
}

fn of_log(logs: &OneLog, topic: &str, partition: i32) -> Vec<Range> {
    let log = logs.logs.get(topic, partition).cloned().unwrap_or_else(|| Log::new(logs.clusters.home));
    // From the number `valid` on, the span has other records than the log.
    let range = |span: &Span, role: Role, valid: i64| {
        let cluster = logs.term(span.cluster).map(|term| &term.cluster);
        let polled = cluster.and_then(|cluster| cluster.ends.end(topic, partition));
        let end = if span.end == OPEN { polled } else { Some(span.end) };
        let end = end.map(|end| span.number(end).min(valid));
        let first = span.number(logs.start(span.cluster, topic, partition));
        let is_written = span.end == OPEN && role != Role::Copy;
        (is_written || end.is_none_or(|end| first < end)).then(|| Range {
            cluster: cluster.map(|cluster| cluster.name.clone()),
            role,
            first,
            end,
            cluster_first: span.offset(first),
        })
    };
    let role = |span: &Span| if logs.is_reachable(span.cluster) { Role::Served } else { Role::LeftOut };
    let read = log.spans().iter().filter(|span| span.is_read());
    let mut ranges: Vec<Range> = read.filter_map(|span| range(span, role(span), OPEN)).collect();
    for places in log.all_places() {
        let valid = places.diverged().unwrap_or(OPEN);
        ranges.extend(places.spans().iter().filter_map(|span| range(span, Role::Copy, valid)));
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example;
    use pointsman_core::log::Places;

    fn figures(logs: &OneLog) -> Vec<(Role, i64, Option<i64>, i64)> {
        of_log(logs, "orders", 0).iter().map(|r| (r.role, r.first, r.end, r.cluster_first)).collect()
    }

    #[test]
    fn a_copy_reaches_as_far_as_the_standby_has_it() {
        let (mut logs, topic) = (example::one_log(), Arc::from("orders"));
        let (standby, term) = logs.terms[0].clone();
        term.cluster.ends.take_ends([(&topic, 0, 95)].into_iter());
        let log = Log::new(logs.clusters.home).with_places(Places::none(standby).continued(0, 0, &(0..5)));
        logs.logs.set(topic.clone(), [log.unwrap()].into());

        assert_eq!(figures(&logs), [(Role::Served, 0, Some(100), 0), (Role::Copy, 0, Some(90), 5)]);
    }

    #[test]
    fn ranges_have_the_offsets_of_clients_without_deleted_records() {
        let (logs, topic) = (example::one_log(), Arc::from("orders"));
        let active = &logs.term(logs.clusters.home).unwrap().cluster;
        active.ends.take_starts([(&topic, 0, 80)].into_iter());

        assert_eq!(figures(&logs), [(Role::LeftOut, 0, Some(200), 0), (Role::Served, 211, Some(231), 80)]);
    }
}

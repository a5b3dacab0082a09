//! Where the records of a topic are, with `positions: one_log`: for `GET /v1/virtual-clusters/{name}/offsets/{topic}`.

use pointsman_core::{
    config::Positions,
    log::{Log, OPEN, Span},
    snapshot::OneLog,
};
use schemars::JsonSchema;
use serde::Serialize;
use std::{borrow::Cow, sync::Arc};

/// Why a virtual cluster has no logs over several clusters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoLogs {
    /// There is none of this name. These exist.
    NoVirtualCluster(Vec<Arc<str>>),
    /// Clients see the offsets of the active cluster.
    Positions(Positions),
}

/// The logs of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct TopicOffsets {
    /// The topic.
    pub topic: String,
    /// The group whose positions the partitions have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// By number.
    pub partitions: Vec<PartitionOffsets>,
}

/// The log of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct PartitionOffsets {
    /// Its number.
    pub partition: i32,
    /// The offset that clients see as its end; `None`: the active cluster has not reported its end offset.
    pub end: Option<i64>,
    /// Its spans, in the order in which consumers read them.
    pub spans: Vec<SpanOffsets>,
    /// Where the group is, if it has a committed offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub committed: Option<CommittedOffset>,
}

/// Where a group is in the log of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct CommittedOffset {
    /// As clients see it.
    pub offset: i64,
    /// The cluster that has the group's next record.
    pub cluster: Option<Arc<str>>,
    /// The offset of that record there.
    pub cluster_offset: i64,
    /// The records from there on, without the gaps between spans; `None`: the end is not known.
    pub lag: Option<i64>,
}

/// A range of offsets that lies on one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct SpanOffsets {
    /// The first offset, as clients see it.
    pub first: i64,
    /// The offset after the last one, as clients see it; `None`: producers write there.
    pub end: Option<i64>,
    /// The cluster; `None`: the configuration does not have it any more.
    pub cluster: Option<Arc<str>>,
    /// The first offset on that cluster.
    pub cluster_first: i64,
    /// Whether consumers are sent there. Otherwise they pass over it, and get the records when the cluster is taken in again.
    pub live: bool,
}

impl TopicOffsets {
    /// `None`: neither the logs nor the active cluster have such a topic.
    pub(crate) fn of(topic: &str, logs: &OneLog) -> Option<Self> {
        let home = logs.term(logs.clusters.home)?;
        let known = home.cluster.topology.load().topics.get(topic).map_or(0, |topic| topic.partitions.len());
        let partitions = (0..)
            .zip(0..)
            .take_while(|(number, partition)| *number < known || logs.logs.get(topic, *partition).is_some());
        let partition = |(_, partition): (usize, i32)| {
            let log = logs.logs.get(topic, partition);
            let log = log.map_or_else(|| Cow::Owned(Log::new(logs.clusters.home)), Cow::Borrowed);
            PartitionOffsets {
                partition,
                end: home.cluster.ends.end(topic, partition).map(|end| log.latest(end)),
                committed: None,
                spans: log
                    .spans()
                    .iter()
                    .filter(|span| span.is_read())
                    .map(|span| SpanOffsets::of(span, logs))
                    .collect(),
            }
        };
        let partitions: Vec<_> = partitions.map(partition).collect();
        (!partitions.is_empty()).then(|| Self { topic: topic.to_owned(), group: None, partitions })
    }

    /// Adds the committed offset that a group has of each partition.
    pub(crate) fn with_group(
        mut self,
        group: String,
        logs: &OneLog,
        committed: impl Fn(i32) -> Option<i64>,
    ) -> Self {
        for of in &mut self.partitions {
            let Some(offset) = committed(of.partition) else { continue };
            // Each span with the first offset in it that is neither committed nor deleted.
            let ahead = of.spans.iter().map(|span| {
                let cluster =
                    logs.all_terms().find(|(_, term)| span.cluster.as_ref() == Some(&term.cluster.name));
                let start = cluster.map_or(0, |(cluster, _)| logs.start(cluster, &self.topic, of.partition));
                (span, offset.max(span.first + (start - span.cluster_first).max(0)))
            });
            let mut ahead = ahead.filter(|(span, next)| span.end.is_none_or(|end| *next < end));
            let lag = ahead.clone().map(|(span, next)| Some((span.end.or(of.end)? - next).max(0))).sum();
            of.committed = ahead.next().map(|(span, next)| {
                let cluster_offset = span.cluster_first.saturating_add(next - span.first);
                CommittedOffset { offset, cluster: span.cluster.clone(), cluster_offset, lag }
            });
        }
        Self { group: Some(group), ..self }
    }
}

impl SpanOffsets {
    fn of(span: &Span, logs: &OneLog) -> Self {
        Self {
            first: span.first,
            end: (span.end != OPEN).then(|| span.number(span.end)),
            cluster: logs.term(span.cluster).map(|term| term.cluster.name.clone()),
            cluster_first: span.real,
            live: logs.is_reachable(span.cluster),
        }
    }
}

//! How near logs are to the limits on spans.

use super::{ClusterId, Log};
use crate::limits::{LOG_SPANS, STATE_SPANS};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// The spans that switches with one log and migrations have made, without those whose records are deleted.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct SpanUsage {
    /// `longest` or `total` as a percentage of its limit, whichever is higher. At 100 planned moves are refused.
    pub used_percent: usize,
    /// The topic that contributes most to that percentage.
    pub topic: Option<Arc<str>>,
    /// The spans of the virtual cluster's longest log.
    pub longest: usize,
    /// The spans of all logs of all virtual clusters.
    pub total: usize,
}

impl SpanUsage {
    /// The topic to name in a refusal; `None`: planned moves are allowed.
    pub fn full_topic(&self) -> Option<&Arc<str>> {
        self.topic.as_ref().filter(|_| self.used_percent >= 100)
    }
}

/// The spans of a topic that the next switch would keep.
#[derive(Debug, Clone)]
pub struct TopicSpans {
    topic: Arc<str>,
    /// Those of its longest log.
    longest: usize,
    total: usize,
}

impl TopicSpans {
    /// Counts them. `start` is where a cluster's log of a partition begins.
    pub fn count(topic: &Arc<str>, logs: &[Log], start: impl Fn(ClusterId, i32) -> i64) -> Self {
        let each = (0..).zip(logs).map(|(index, log)| log.undeleted(|cluster| start(cluster, index)).count());
        let (longest, total) =
            each.fold((0, 0), |(longest, total), spans| (spans.max(longest), total + spans));
        Self { topic: topic.clone(), longest, total }
    }

    /// The usage of each virtual cluster, from the topics of all.
    pub fn usages(all: &[Vec<Self>]) -> impl Iterator<Item = SpanUsage> {
        let total: usize = all.iter().flatten().map(|of| of.total).sum();
        let largest = all.iter().flatten().max_by_key(|of| of.total);
        all.iter().map(move |own| {
            let longest = own.iter().max_by_key(|of| of.longest);
            let spans = longest.map_or(0, |of| of.longest);
            let (of_log, of_state) = (spans * 100 / LOG_SPANS, total * 100 / STATE_SPANS);
            let topic = if of_log >= of_state { longest } else { largest }.map(|of| of.topic.clone());
            SpanUsage { used_percent: of_log.max(of_state), topic, longest: spans, total }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each log has spans of one record, on two clusters in turn.
    fn topic(name: &str, partitions: usize, spans: i64, start: i64) -> TopicSpans {
        let span = |n: i64| format!("{}:{}:{}:", 2 * n, n % 2, n / 2);
        let closed: String = (0..spans - 1).map(|n| format!("{}{};", span(n), n / 2 + 1)).collect();
        let log: Log = (closed + &span(spans - 1)).parse().expect("a log");
        TopicSpans::count(&name.into(), &vec![log; partitions], |_, _| start)
    }

    fn usages(all: &[Vec<TopicSpans>]) -> Vec<String> {
        let text = |of: SpanUsage| format!("{} {}", of.used_percent, of.topic.unwrap_or_default());
        TopicSpans::usages(all).map(text).collect()
    }

    #[test]
    fn a_long_log_counts_for_its_virtual_cluster_without_its_deleted_spans() {
        let own = vec![topic("wide", 100, 50, 0), topic("long", 1, 1_000, 0)];
        let all = [own, vec![topic("expired", 1, 1_000, 400)], Vec::new()];
        assert_eq!(usages(&all), ["100 long", "20 expired", "0 "]);
    }

    #[test]
    fn the_spans_of_the_whole_state_count_for_all_virtual_clusters() {
        let all = [vec![topic("wide", 60_000, 25, 0)], vec![topic("long", 1, 500, 0)]];
        assert_eq!(usages(&all), ["100 wide", "100 wide"]);
    }
}

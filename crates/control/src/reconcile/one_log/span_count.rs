//! The count of spans: every instance makes it, and holds back the moves that would add more. No span is dropped here.

use super::{
    super::{chain::Chain, cluster::ClusterMonitor, span_limit::SpanLimit, virtual_cluster::VirtualCluster},
    plan::exists,
};
use pointsman_core::{Now, limits::SPANS_INTERVAL, log::TopicSpans};
use std::{collections::BTreeMap, sync::Arc};

impl SpanLimit {
    /// Counts the spans if it is time, and tells the machines whether they have room for a planned switch.
    pub(in super::super) fn check_spans(
        &mut self,
        virtual_clusters: &[VirtualCluster],
        chains: &mut [Chain],
        clusters: &[ClusterMonitor],
        now: Now,
    ) {
        if now < self.due {
            return;
        }
        self.due = now + SPANS_INTERVAL;
        let all: Vec<_> = virtual_clusters.iter().map(|of| count_spans(of, chains, clusters)).collect();
        for (of, usage) in virtual_clusters.iter().zip(TopicSpans::usages(&all)) {
            for chain in chains.iter_mut().filter(|chain| chain.is_of(&of.config.name)) {
                let adds_spans = chain.one_log.is_some() && !chain.is_replicated();
                chain.machine.set_full_topic(usage.full_topic().filter(|_| adds_spans).cloned());
            }
            self.note(&of.config.name, usage);
        }
    }
}

fn count_spans(of: &VirtualCluster, chains: &[Chain], clusters: &[ClusterMonitor]) -> Vec<TopicSpans> {
    // Without one log, the deleted spans of migrated topics are dropped without a switch. With it, their chains count them.
    let migrated = of
        .placements
        .logs
        .iter()
        .filter(|_| !of.placements.has_one_log)
        .map(|(topic, logs)| TopicSpans::count(topic, logs, |_, _| -1));
    let chains = chains.iter().filter(|chain| chain.is_of(&of.config.name));
    migrated.chain(chains.flat_map(|chain| count_chain(chain, clusters))).collect()
}

/// What the next switch of a chain would keep. Otherwise a limit would prevent the switch that frees its room.
fn count_chain(chain: &Chain, clusters: &[ClusterMonitor]) -> Vec<TopicSpans> {
    let Some(logs) = chain.one_log.as_ref().filter(|logs| !logs.logs().is_empty()) else { return Vec::new() };
    let members: Vec<_> = clusters.iter().filter(|c| chain.clusters.contains(&c.config.name)).collect();
    let starts: BTreeMap<_, _> =
        members.iter().filter_map(|c| Some((logs.id(&c.config.name)?, c.shared.ends.starts()))).collect();
    let exists = exists(&members);
    let count = |(topic, logs): (&Arc<str>, &Arc<[_]>)| {
        let start = |cluster, partition| starts.get(&cluster).and_then(|all| all.get(topic, partition));
        TopicSpans::count(topic, logs, |cluster, partition| start(cluster, partition).unwrap_or(0))
    };
    logs.logs().iter().filter(|(topic, _)| exists(topic) && !logs.logs().has_left(topic)).map(count).collect()
}

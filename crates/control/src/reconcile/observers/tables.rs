//! The bounded tables of clusters and chains: how full they are, and a log message when one evicts entries.

use super::super::{chain::Chain, cluster::ClusterMonitor, virtual_cluster::VirtualCluster};
use pointsman_core::{Now, limits, observe::status::TableStatus, support::table::Usage};
use std::{collections::HashMap, sync::Arc};

/// A table and its owner.
pub(in super::super) struct Owned {
    /// `cluster`, `virtual_cluster` or `chain`.
    of: &'static str,
    name: Arc<str>,
    usage: Arc<Usage>,
}

/// The present tables.
pub(in super::super) fn all(
    clusters: &[ClusterMonitor],
    virtual_clusters: &[VirtualCluster],
    chains: &[Chain],
) -> impl Iterator<Item = Owned> {
    let of_clusters = clusters.iter().map(|c| {
        let usage = c.shared.topology.coordinator_usage();
        Owned { of: "cluster", name: c.config.name.clone(), usage }
    });
    let of_virtual_clusters = virtual_clusters.iter().flat_map(|v| {
        let of_mesh = v.routes.iter().flat_map(|_| v.mesh.usages());
        let usages = std::iter::once(v.topic_ids.usage()).chain(of_mesh);
        usages.map(|usage| Owned { of: "virtual_cluster", name: v.config.name.clone(), usage })
    });
    let of_chains = chains.iter().flat_map(|Chain { id, handover, .. }| {
        // The tables of the home chain are those of the virtual cluster.
        let of = if id.own_name().is_none() { "virtual_cluster" } else { "chain" };
        let others = [
            handover.members.usage(),
            handover.order_guard.usage(),
            handover.openings.usage(),
            handover.commits.offsets.usage(),
        ];
        let usages = handover.groups.usages().into_iter().chain(others);
        usages.map(move |usage| Owned { of, name: id.name().into(), usage })
    });
    of_clusters.chain(of_virtual_clusters).chain(of_chains)
}

impl Owned {
    pub(in super::super) fn status(&self) -> TableStatus {
        let Self { of, name, usage } = self;
        TableStatus {
            table: usage.kind.word(),
            of,
            name: name.clone(),
            entries: usage.entries.value(),
            bytes: usage.bytes.value(),
            limit: usage.kind.bound().bytes,
            evicted: usage.evicted.value(),
        }
    }
}

/// The evictions that have been logged.
#[derive(Debug, Default)]
pub(in super::super) struct EvictionLog {
    next: Now,
    /// Number of evictions by kind of owner, its name, and table.
    evicted: HashMap<(&'static str, Arc<str>, &'static str), u64>,
}

impl EvictionLog {
    /// Logs new evictions, once per interval.
    pub(in super::super) fn update(&mut self, now: Now, tables: impl Iterator<Item = Owned>) {
        if now < self.next {
            return;
        }
        self.next = now + limits::LOG_INTERVAL;
        let mut evicted = HashMap::new();
        for Owned { of, name, usage } in tables {
            let (table, total) = (usage.kind.word(), usage.evicted.value());
            let key = (of, name, table);
            let more = total.saturating_sub(self.evicted.get(&key).copied().unwrap_or(0));
            if more > 0 {
                let (name, loss) = (&*key.1, usage.kind.loss());
                tracing::warn!(table, "{of} {name}: {more} entries were evicted from a full table: {loss}");
            }
            evicted.insert(key, total);
        }
        self.evicted = evicted;
    }
}

//! How near each virtual cluster is to the limits on spans, and the warnings about that.

use pointsman_core::{
    Now,
    limits::{SPANS_FAILOVER_ONLY_PERCENT, SPANS_WARNING_PERCENT},
    observe::status::SpanUsage,
};
use std::{collections::BTreeMap, sync::Arc};

/// What follows from a percentage of the limits, highest first.
const LEVELS: [(usize, &str); 3] = [
    (SPANS_FAILOVER_ONLY_PERCENT, "planned moves are refused, and returned clusters and late records wait"),
    (100, "planned switches, failbacks and migrations are refused"),
    (SPANS_WARNING_PERCENT, "at 100 % planned switches, failbacks and migrations are refused"),
];

/// The last count.
#[derive(Default)]
pub(super) struct SpanLimit {
    pub(super) due: Now,
    /// By virtual cluster.
    usages: BTreeMap<Arc<str>, SpanUsage>,
}

impl SpanLimit {
    pub(super) fn usage(&self, virtual_cluster: &str) -> SpanUsage {
        self.usages.get(virtual_cluster).cloned().unwrap_or_default()
    }

    /// Whether its chains may take clusters and late records in.
    pub(super) fn allows_switch_in_place(&self, virtual_cluster: &str) -> bool {
        self.usage(virtual_cluster).used_percent < SPANS_FAILOVER_ONLY_PERCENT
    }

    pub(super) fn note(&mut self, name: &Arc<str>, usage: SpanUsage) {
        let level = |usage: &SpanUsage| LEVELS.into_iter().find(|(from, _)| usage.used_percent >= *from);
        if let Some((_, effect)) = level(&usage).filter(|now| Some(*now) > level(&self.usage(name))) {
            tracing::warn!(
                virtual_cluster = &**name,
                topic = usage.topic.as_deref(),
                "the logs have {} % of the spans that are allowed: {effect}. Wait for the retention of this topic, or delete its oldest \
                 records",
                usage.used_percent
            );
        }
        self.usages.insert(name.clone(), usage);
    }
}

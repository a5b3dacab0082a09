//! The topics in which a cluster or its tools describe that cluster. A copy of them would be wrong on any other.

use crate::{access::reserved, config::Replication};

const OF_KAFKA: [&str; 5] = [
    "__cluster_metadata",
    "__consumer_offsets",
    "__remote_log_metadata",
    "__share_group_state",
    "__transaction_state",
];

/// How those of other brokers, of hosted clusters and of Cruise Control begin.
const PREFIXES: [&str; 15] = [
    "__CruiseControlMetrics",
    "__KafkaCruiseControl",
    "__amazon_msk_canary",
    "__auto_balancer_metrics",
    "__confluent.support.",
    "__consumer_timestamps",
    "__internal_confluent_",
    "__redpanda.",
    "__strimzi",
    "_confluent-link-metadata",
    "_confluent-metrics",
    "_confluent-telemetry-metrics",
    "_confluent-tier-state",
    "_confluent_balancer_",
    "_redpanda.",
];

/// Whether a replication leaves a topic on its cluster. Every other one may be an application's, whatever its name.
#[inline]
pub fn is_cluster_local(topic: &str) -> bool {
    let is_listed = || {
        OF_KAFKA.contains(&topic)
            || reserved::is_topic(topic)
            || PREFIXES.iter().any(|prefix| topic.starts_with(prefix))
    };
    (topic.starts_with('_') && is_listed()) || is_mirror_state(topic)
}

/// Whether MirrorMaker 2 keeps its state in a topic. Its checkpoints do not count: applications have topics with such names too.
pub fn is_mirror_state(topic: &str) -> bool {
    let kind = topic.strip_prefix("mm2-").filter(|_| topic.ends_with("internal"));
    kind.is_some_and(|kind| {
        ["configs", "offset-syncs", "offsets", "status"].iter().any(|known| kind.starts_with(known))
    })
}

impl Replication {
    /// Whether a topic counts as the cluster's own in this mode, so that a standby need not have it.
    pub fn ignores(self, topic: &str) -> bool {
        if self == Self::Asynchronous { is_cluster_local(topic) } else { super::is_internal(topic) }
    }
}

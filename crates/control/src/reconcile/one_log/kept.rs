//! Where the logs of a cluster ended when it came back. What stands behind that was written since, perhaps in the place of lost records.
//!
//! An end that was read before the outage must not count. The records behind it would look like new ones, and groups would read them again.

use pointsman_core::{Now, cluster::Cluster, offsets::LogOffsets};
use std::{sync::Arc, time::Duration};

/// Time between two checks for ends that are still missing.
const INTERVAL: Duration = Duration::from_millis(250);

/// The first end that each partition has reported since the return.
#[derive(Debug)]
pub(super) struct Kept {
    /// When the cluster came back.
    pub(super) back: Now,
    /// [`LogEndOffsets::reads`](pointsman_core::offsets::LogEndOffsets::reads) at that time.
    reads: i64,
    pub(super) ends: LogOffsets,
    /// When to check next; `None`: no end is missing.
    due: Option<Now>,
}

impl Kept {
    pub(super) fn new(back: Now, cluster: &Cluster) -> Self {
        Self { back, reads: cluster.ends.reads(), ends: LogOffsets::default(), due: Some(Now::ZERO) }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.due.is_none()
    }

    /// Takes the ends that were read meanwhile, if a check is due. Returns the topics in which it found one missing.
    pub(super) fn collect(&mut self, cluster: &Cluster, now: Now) -> Vec<Arc<str>> {
        let mut missing = Vec::new();
        if self.due.is_none_or(|due| now < due) {
            return missing;
        }
        let topology = cluster.topology.load();
        for topic in topology.topics.values().filter(|topic| !topic.name.starts_with("__")) {
            let name = &topic.name;
            for index in (0..).take(topic.partitions.len()) {
                match self.ends.get(name, index).or_else(|| cluster.ends.end_after(name, index, self.reads)) {
                    Some(end) => self.ends.set(name, index, end),
                    None => missing.push(name.clone()),
                }
            }
        }
        missing.dedup();
        self.due = (!missing.is_empty()).then_some(now + INTERVAL);
        missing
    }
}

//! Where the logs of a cluster ended when it came back. What stands behind that was written since, perhaps in the place of lost records.
//!
//! An end that was read before the outage must not count. The records behind it would look like new ones, and groups would read them again.

use pointsman_core::{
    Now,
    cluster::{Cluster, LogOffsets},
};
use std::{sync::Arc, time::Duration};

/// Time between two checks for ends that are still missing.
const INTERVAL: Duration = Duration::from_millis(250);
/// Longest time between two look-ups of their leaders. A partition may stay without one, and `hold` may last for hours.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// The first end that each partition has reported since the return.
#[derive(Debug)]
pub(in super::super) struct Kept {
    /// When the cluster came back.
    pub(in super::super) back: Now,
    /// [`LogEndOffsets::reads`](pointsman_core::cluster::LogEndOffsets::reads) at that time.
    reads: i64,
    pub(in super::super) ends: LogOffsets,
    /// When to check next; `None`: no end is missing.
    due: Option<Now>,
    /// When leaders may be looked up again.
    look_up_at: Now,
}

impl Kept {
    pub(in super::super) fn new(back: Now, cluster: &Cluster) -> Self {
        let (reads, ends) = (cluster.ends.reads(), LogOffsets::default());
        Self { back, reads, ends, due: Some(Now::ZERO), look_up_at: Now::ZERO }
    }

    pub(in super::super) fn is_complete(&self) -> bool {
        self.due.is_none()
    }

    /// Takes the ends that were read meanwhile, if a check is due. Returns the topics whose leaders to look up now.
    pub(in super::super) fn collect(&mut self, cluster: &Cluster, now: Now) -> Vec<Arc<str>> {
        let mut missing = Vec::new();
        if self.due.is_none_or(|due| now < due) {
            return missing;
        }
        let topology = cluster.topology.load();
        for topic in topology.topics.values().filter(|topic| cluster.ends.tracks(&topic.name)) {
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
        if now < self.look_up_at {
            return Vec::new();
        }
        self.look_up_at = now + (now.saturating_sub(self.back) / 10).min(MAX_PAUSE);
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::cluster::topology::{Observation, Partition, Topic};

    #[test]
    fn a_partition_that_stays_without_a_leader_is_looked_up_less_and_less_often() {
        let (cluster, name) = (Cluster::default(), Arc::<str>::from("orders"));
        let topic = Topic { name: name.clone(), id: uuid::Uuid::nil(), partitions: vec![Partition::UNKNOWN] };
        let brokers = vec![(0, "127.0.0.1:1".parse().expect("an address"), None)];
        let seen = Observation { brokers, topics: vec![topic], all_topics: true, ..Observation::default() };
        cluster.topology.merge(&seen, Now::ZERO);
        cluster.ends.take_ends([(&name, 0, 200)].into_iter());
        let mut kept = Kept::new(Now::ZERO, &cluster);

        let mut look_ups = |checks: std::ops::Range<u32>| {
            checks.filter(|check| !kept.collect(&cluster, INTERVAL * *check).is_empty()).count()
        };
        assert_eq!(look_ups(0..8), 8, "in the first 2 s");
        assert_eq!(look_ups(400..800), 20, "in 100 s");

        cluster.ends.take_ends([(&name, 0, 205)].into_iter());
        kept.collect(&cluster, INTERVAL * 800);
        assert_eq!((kept.is_complete(), kept.ends.get(&name, 0)), (true, Some(205)));
    }
}

//! How logs lose records without a request: retention, compaction, and the loss of a tail.

use super::{Coordinated, Image, Topic, World, key_partition};
use crate::log::ReplicaLog;
use std::sync::Arc;

impl World {
    /// One run of retention on every replica. Each batch counts as a segment.
    pub(crate) fn expire(&mut self, now_ms: i64) {
        let image = Arc::clone(&self.image);
        for topic in with_policy(&image, "delete") {
            let horizon =
                limit(&image, topic, "retention.ms").map_or(i64::MIN, |age| now_ms.saturating_sub(age));
            let bytes = limit(&image, topic, "retention.bytes").and_then(|bytes| usize::try_from(bytes).ok());
            self.logs_of(topic).for_each(|log| log.expire(horizon, bytes.unwrap_or(usize::MAX)));
        }
    }

    /// One run of the log cleaner on every replica.
    pub(crate) fn clean(&mut self, now_ms: i64, active: usize) {
        let image = Arc::clone(&self.image);
        for topic in with_policy(&image, "compact") {
            let [horizon, newest] = ["delete.retention.ms", "min.compaction.lag.ms"]
                .map(|key| now_ms.saturating_sub(limit(&image, topic, key).unwrap_or(i64::MAX)));
            self.logs_of(topic).for_each(|log| log.compact((horizon, i64::MAX), newest, active));
        }
    }

    /// A topic's `delete.retention.ms`; without a limit, the highest number.
    pub(crate) fn tombstones_ms(&self, topic: &str) -> Option<i64> {
        Some(limit(&self.image, self.image.topics.get(topic)?, "delete.retention.ms").unwrap_or(i64::MAX))
    }

    /// Every replica loses its batches from `end` on, and the partition gets a new leader epoch.
    pub(crate) fn lose_tail(&mut self, topic: &str, index: i32, end: i64) {
        let Some(key) = self.image.topics.get(topic).map(|topic| (topic.id, index)) else { return };
        for log in self.brokers.iter_mut().filter_map(|broker| broker.logs.get_mut(&key)) {
            log.lose_tail(end);
        }
        self.reelect(|partition, _| partition == key);
    }

    /// An election empties the log of a group's coordinator. Only this group loses commits by that.
    pub(crate) fn lose_commits(&mut self, group: &str, kept: Option<i64>) {
        self.lose_tail(Coordinated::Groups.topic(), key_partition(group), 0);
        self.groups.lose_commits(group, kept);
    }

    fn logs_of(&mut self, topic: &Topic) -> impl Iterator<Item = &mut ReplicaLog> {
        let logs = self.brokers.iter_mut().flat_map(|broker| &mut broker.logs);
        logs.filter(move |((id, _), _)| *id == topic.id).map(|(_, log)| log)
    }
}

fn with_policy<'a>(image: &'a Image, policy: &'a str) -> impl Iterator<Item = &'a Topic> {
    image
        .topics
        .values()
        .filter(move |topic| image.setting(topic, "cleanup.policy").is_some_and(|list| list.contains(policy)))
}

/// `None`: unlimited.
fn limit(image: &Image, topic: &Topic, key: &str) -> Option<i64> {
    image.setting(topic, key)?.parse().ok().filter(|limit| *limit >= 0)
}

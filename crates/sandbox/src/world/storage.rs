//! How logs lose records without a request: retention, and the loss of a tail.

use super::World;
use std::sync::Arc;

impl World {
    /// One run of retention on every replica. Each batch counts as a segment.
    pub(crate) fn expire(&mut self, now_ms: i64) {
        let image = Arc::clone(&self.image);
        for topic in image.topics.values() {
            let policy = image.setting(topic, "cleanup.policy").unwrap_or_default();
            if !policy.split(',').any(|part| part.trim() == "delete") {
                continue;
            }
            let limit =
                |key: &str| image.setting(topic, key)?.parse::<i64>().ok().filter(|limit| *limit >= 0);
            let horizon = limit("retention.ms").map_or(i64::MIN, |age| now_ms.saturating_sub(age));
            let bytes = limit("retention.bytes").and_then(|bytes| usize::try_from(bytes).ok());
            for ((id, _), log) in self.brokers.iter_mut().flat_map(|broker| &mut broker.logs) {
                if *id == topic.id {
                    log.expire(horizon, bytes.unwrap_or(usize::MAX));
                }
            }
        }
    }

    /// Every replica loses its batches from `end` on, and the partition gets a new leader epoch.
    pub(crate) fn lose_tail(&mut self, topic: &str, index: i32, end: i64) {
        let Some(key) = self.image.topics.get(topic).map(|topic| (topic.id, index)) else { return };
        for log in self.brokers.iter_mut().filter_map(|broker| broker.logs.get_mut(&key)) {
            log.lose_tail(end);
        }
        self.reelect(|partition, _| partition == key);
    }
}

//! The group protocol of the day's consumers, and their static membership.

use super::Applications;
use pointsman_sandbox::client::{ConsumerConfig, GroupProtocol};
use std::sync::atomic::Ordering::Relaxed;

impl Applications {
    /// Whether members use ConsumerGroupHeartbeat, which needs topic ids.
    fn has_consumer_protocol(&self) -> bool {
        self.setup.variety.protocol == GroupProtocol::Consumer
            && self.setup.has_topic_ids
            && self.setup.has_features()
    }

    /// The settings of one further member.
    pub(super) fn member(&self, config: &ConsumerConfig) -> ConsumerConfig {
        let instance = format!("instance-{}", self.started_members.fetch_add(1, Relaxed));
        ConsumerConfig {
            protocol: if self.has_consumer_protocol() {
                GroupProtocol::Consumer
            } else {
                GroupProtocol::Classic
            },
            instance: self.setup.variety.is_static.then_some(instance),
            reports_fencing: true,
            ..config.clone()
        }
    }
}

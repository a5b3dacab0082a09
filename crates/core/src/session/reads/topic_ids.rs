//! Topic ids in the parts of a request that go to other clusters than the active one.

use crate::session::{ExchangeId, Session, pipeline::exchange::Part};
use pointsman_wire::{edit::walk_mut, schema::Entity};
use uuid::Uuid;

impl Session {
    /// Replaces the topic ids of the active cluster with those of the cluster that a part goes to.
    pub(crate) fn name_topics(&self, id: ExchangeId, part: &Part, body: &mut [u8]) {
        if self.virtual_cluster.home().logs().is_none() {
            return;
        }
        let Some((exchange, cx)) = self.exchange_of(id).zip(self.views.of(part.peer)) else { return };
        let Some(active) = self.view_of(id).filter(|view| view.context().active.since != cx.active.since)
        else {
            return;
        };
        let Ok(message) = exchange.rule.key.request(exchange.version) else { return };
        let active = active.context().topology;
        let walked = walk_mut(message, exchange.version, body, |event, bytes| {
            if event.field.entity == Entity::TopicId
                && let Ok(known) = Uuid::from_slice(bytes)
                && let Some(name) = active.topic_names.get(&known)
                && let Some(topic) = cx.topology.topics.get(name)
            {
                bytes.copy_from_slice(topic.id.as_bytes());
            }
        });
        debug_assert!(walked.is_ok(), "it was walked before");
    }
}

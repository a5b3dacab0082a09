//! The real ids of replicated topics on their standbys. A copy that is made anew has another real id, but is the same topic for clients.
//! On a chain that a topic has left, the active cluster has only a copy too.

use super::{Snapshot, VirtualCluster};
use crate::log::Log;
use std::sync::Arc;
use uuid::Uuid;

impl Snapshot {
    /// Shows the topic ids which topics are copies. Call it before sessions get this snapshot.
    pub fn note_copies(&self) {
        for of in &self.virtual_clusters {
            of.topic_ids.set_copies(&copies(of));
        }
    }
}

fn copies(of: &VirtualCluster) -> Vec<(Arc<str>, Arc<str>, Uuid)> {
    let mut copies = Vec::new();
    for chain in of.chains.iter().filter_map(|chain| chain.one_log.as_ref()) {
        for (topic, logs) in chain.logs.iter() {
            let has_left = chain.logs.has_left(topic);
            if has_left || logs.iter().any(Log::is_replicated) {
                let holders = chain.terms.iter().filter(|(id, _)| has_left || *id != chain.clusters.home);
                copies.extend(holders.map(|(id, term)| {
                    (term.cluster.name.clone(), topic.clone(), chain.topics.id(*id, topic))
                }));
            }
        }
    }
    copies
}

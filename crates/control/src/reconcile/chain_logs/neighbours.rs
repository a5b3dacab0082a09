//! The topics that other chains of a mesh serve on the clusters of this one.
//!
//! They get no logs here. Their writes and copies would count as late records, and each return of a cluster would make all groups join again.
//! A log that exists is kept, because a restart can route its topic back.

use super::ChainLogs;
use pointsman_core::{
    log::Log,
    routes::{ChainIndex, Routes},
};
use std::sync::Arc;

/// The chains with which this one has a common cluster.
pub(super) struct Neighbours {
    routes: Arc<Routes>,
    own: ChainIndex,
    others: Vec<ChainIndex>,
}

impl ChainLogs {
    /// Takes the routes of the virtual cluster. `others`: its chains that have a common cluster with this one.
    pub(in super::super) fn set_neighbours(
        &mut self,
        routes: Option<&Arc<Routes>>,
        own: ChainIndex,
        others: Vec<ChainIndex>,
    ) {
        let routes = routes.filter(|_| !others.is_empty()).cloned();
        self.neighbours = routes.map(|routes| Neighbours { routes, own, others });
    }

    /// Whether such a chain serves a topic, and this one has no part in it.
    pub(in super::super) fn is_of_neighbour(&self, topic: &str) -> bool {
        let Some(Neighbours { routes, own, others }) = &self.neighbours else { return false };
        !routes.leads_to(topic, *own)
            && others.iter().any(|other| routes.leads_to(topic, *other))
            && !self.is_migrated(topic)
    }

    /// The logs of all other topics.
    pub(super) fn own_logs(&self) -> impl Iterator<Item = &Log> {
        self.logs.iter().filter(|(topic, _)| !self.is_of_neighbour(topic)).flat_map(|(_, logs)| logs.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::{Now, log::ClusterId, routes::TopicPattern};

    #[test]
    fn a_stored_log_of_a_neighbours_topic_needs_no_switch_in_place() {
        let mut chain = ChainLogs::new(None, Some(&"a".into()), &["a".into(), "b".into()], Now::ZERO);
        let log: Log = "0:1:0:5;6:0:0:".parse().expect("a log");
        chain.logs.set("theirs".into(), [log].into());
        chain.leave_out(ClusterId(1));
        assert!(!chain.take_in_empty(ClusterId(1), [1, 2]));
        let routes = Arc::new(Routes::new([(TopicPattern::all(), ChainIndex(1))]));

        chain.set_neighbours(Some(&routes), ChainIndex::HOME, vec![ChainIndex(1)]);

        assert!(chain.take_in_empty(ClusterId(1), [1, 2]));
    }
}

//! Which topics the survey has to visit again. Among many, few change at a time (`docs/decisions/0073-quiet-partitions.md`).

use crate::replication::{
    Share,
    link::{Link, View},
};
use pointsman_core::{
    Now,
    cluster::topology::Topic,
    limits::PARTITION_PAUSE,
    log::{ClusterId, Logs},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::{replace, take},
    sync::Arc,
    time::Duration,
};
use uuid::Uuid;

/// All topics are visited after this time in any case, or after [`PARTITION_PAUSE`] for each partition.
const LONGEST: Duration = Duration::from_secs(5);

/// What was so before the last visit of each topic.
#[derive(Default)]
pub(super) struct Visited {
    shared: Option<Shared>,
    logs: Logs,
    topics: BTreeMap<Arc<str>, Own>,
    /// When all are visited next.
    pub(super) until: Now,
}

/// What the duties for all partitions depend on.
#[derive(PartialEq, Eq)]
struct Shared {
    share: Share,
    is_fenced: bool,
    up: Vec<ClusterId>,
    /// A revision.
    transactional: u64,
}

/// What those for one topic depend on, apart from its logs.
#[derive(PartialEq, Eq)]
struct Own {
    /// Its leaders and epochs on the active cluster.
    original: Option<Arc<Topic>>,
    ids: Option<[Uuid; 2]>,
    is_wanted: bool,
    /// Of its partitions in the table.
    revision: Option<u64>,
}

impl Visited {
    /// The topics for which a visit may find something new. They count as visited afterwards.
    pub(super) fn take_changed(&mut self, link: &Link, view: &View) -> Vec<Arc<str>> {
        let shared = Some(Shared {
            share: view.share.clone(),
            is_fenced: view.is_fenced,
            up: view.up.clone(),
            transactional: link.around.transactional.revision(),
        });
        if replace(&mut self.shared, shared) != self.shared || link.now() >= self.until {
            self.topics.clear();
            self.until = link.now() + LONGEST.max(link.for_all_partitions(PARTITION_PAUSE));
        }
        // An answer may wait for a check.
        for ((topic, _), _) in link.synchronous.iter().flat_map(|(_, marks)| marks.wanted().into_keys()) {
            self.forget(&topic);
        }
        let (topology, revisions) = (link.source.cluster.topology.load(), link.table.revisions().clone());
        let (before, logs) = (take(&mut self.topics), replace(&mut self.logs, view.logs.clone()));
        let mut changed = Vec::new();
        for topic in BTreeSet::from_iter(topology.topics.keys().chain(revisions.keys())) {
            let own = Own {
                original: topology.topics.get(topic).cloned(),
                ids: link.topic_ids(topic),
                is_wanted: (view.wants)(topic),
                revision: revisions.get(topic).copied(),
            };
            if before.get(topic) != Some(&own) || !logs.agrees(&view.logs, topic) {
                changed.push(topic.clone());
            }
            self.topics.insert(topic.clone(), own);
        }
        changed
    }

    /// The topic is visited again although nothing changes.
    pub(super) fn forget(&mut self, topic: &str) {
        self.topics.remove(topic);
    }
}

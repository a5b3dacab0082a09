//! What clients have deleted through Pointsman. Only that follows to the standbys, so a cluster that has lost its data empties no copy.

use super::{ClusterId, Generation, Logs, Topics};
use crate::{
    fleet::facts::{DeletedTopic, Deletion},
    limits::COPY_DELETIONS,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use uuid::Uuid;

/// The deletions that sessions have seen, until the control plane takes them.
#[derive(Debug, Default)]
pub struct SeenDeletions(Mutex<BTreeMap<Arc<str>, SeenDeletion>>);

/// What clients have deleted of one topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeenDeletion {
    /// How much.
    pub deletion: Deletion,
    /// Only for a whole topic. Instances of older releases do not report it.
    pub origin: Option<DeletedTopic>,
}

/// The deletions of copied topics that an instance knows of, until the standbys have followed. A leader can miss one, or die before it has stored it.
#[derive(Debug, Default)]
pub struct PendingDeletions {
    topics: Mutex<BTreeMap<Arc<str>, DeletedTopic>>,
    /// The topics in which this instance's clients have deleted records, until a state shows that as due.
    records: Mutex<BTreeMap<Arc<str>, DeletedRecords>>,
}

#[derive(Debug)]
struct DeletedRecords {
    cluster: ClusterId,
    /// [`Topics::last_due`] at that time.
    before: Option<Generation>,
}

impl SeenDeletions {
    /// Notes one that the active cluster has accepted.
    pub fn note(&self, topic: &str, deletion: Deletion, origin: Option<DeletedTopic>) {
        let deletion = SeenDeletion { deletion, origin };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() < COPY_DELETIONS {
            let known = all.remove(topic);
            all.insert(topic.into(), known.into_iter().fold(deletion, Ord::max));
        }
    }

    /// Takes all out.
    pub fn take(&self) -> BTreeMap<Arc<str>, SeenDeletion> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl PendingDeletions {
    /// Notes one of this instance's clients, or of another instance.
    pub fn note(&self, topic: &str, deleted: &DeletedTopic) {
        let mut all = self.all();
        let is_news = all.get(topic).is_none_or(|known| known.incarnation <= deleted.incarnation);
        if is_news && !deleted.copies.is_empty() && all.len() < COPY_DELETIONS {
            all.insert(topic.into(), deleted.clone());
        }
    }

    /// Notes that a client has deleted records on `home`, the active cluster of this state.
    pub(crate) fn note_records(&self, topic: &str, topics: &Topics, home: ClusterId) {
        let mut all = self.records();
        if all.len() < COPY_DELETIONS {
            all.insert(topic.into(), DeletedRecords { cluster: home, before: topics.last_due(topic) });
        }
    }

    /// The topics whose deleted records no published state has had yet.
    pub fn missing_records(&self) -> Vec<Arc<str>> {
        self.records().keys().cloned().collect()
    }

    /// Whether the topic with this [identity](Topics::identity) is deleted, and has no id. The next one of its name passes for it meanwhile.
    #[inline]
    pub fn has(&self, topic: &str, identity: Uuid) -> bool {
        let (0, incarnation) = identity.as_u64_pair() else { return false };
        self.all().get(topic).is_some_and(|deleted| deleted.incarnation == incarnation)
    }

    /// Those that a state lacks. `home`: its active cluster.
    pub fn missing_in(&self, logs: &Logs, topics: &Topics, home: ClusterId) -> Vec<(Arc<str>, DeletedTopic)> {
        let all = self.all();
        let missing = all.iter().filter(|(topic, deleted)| deleted.is_missing_in(topic, logs, topics, home));
        missing.map(|(topic, deleted)| (topic.clone(), deleted.clone())).collect()
    }

    /// Forgets those that a published state has dealt with. They stay while they are due, because sessions adopt that state a little later.
    pub fn forget_followed(&self, logs: &Logs, topics: &Topics, home: ClusterId) {
        self.records().retain(|topic, deleted| {
            let has_copy = logs.copies(topic).iter().any(|standby| *standby != home && !standby.is_foreign());
            deleted.cluster == home && has_copy && topics.last_due(topic) <= deleted.before
        });
        self.all().retain(|topic, deleted| {
            deleted.is_missing_in(topic, logs, topics, home)
                || (deleted.incarnation < topics.incarnation(topic)
                    && topics.deletions.values().any(|due| due.contains_key(topic)))
        });
    }

    /// Forgets all.
    pub fn clear(&self) {
        self.all().clear();
        self.records().clear();
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, DeletedTopic>> {
        self.topics.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn records(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, DeletedRecords>> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Topics {
    /// The generation of the newest deletion in a topic that a standby has yet to follow.
    pub(crate) fn last_due(&self, topic: &str) -> Option<Generation> {
        self.deletions.values().filter_map(|due| due.get(topic)).map(|(_, generation)| *generation).max()
    }
}

impl DeletedTopic {
    /// Whether a state still has the logs of that very topic. After a switch clients may be writing to its copy.
    fn is_missing_in(&self, topic: &str, logs: &Logs, topics: &Topics, home: ClusterId) -> bool {
        self.cluster == home.0
            && self.incarnation == topics.incarnation(topic)
            && (logs.of(topic).is_some() || topics.has_restarted(topic))
    }
}

impl Logs {
    /// The standbys that a deletion of a topic follows to. What any other has of that name may be the last copy of a former topic.
    pub fn copies(&self, topic: &str) -> BTreeSet<ClusterId> {
        let all = self.of(topic).unwrap_or_default().iter().flat_map(|log| {
            log.all_places()
                .iter()
                .filter(|places| !places.spans().is_empty() || log.end_on(places.cluster).is_some())
        });
        all.map(|places| places.cluster).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Log;

    const HOME: ClusterId = ClusterId(0);
    const STANDBY: ClusterId = ClusterId(1);

    fn deleted() -> (PendingDeletions, Logs, Topics) {
        let (pending, mut logs) = (PendingDeletions::default(), Logs::default());
        logs.set("orders".into(), ["0:0:0:|1/1//0:1:0:".parse::<Log>().expect("a log")].into());
        pending.note("orders", &DeletedTopic { incarnation: 0, cluster: HOME.0, copies: vec![STANDBY.0] });
        (pending, logs, Topics::default())
    }

    #[test]
    fn a_deletion_is_missing_until_it_is_stored_and_known_until_it_has_followed() {
        let (pending, logs, mut topics) = deleted();
        let after_round = |topics: &Topics| {
            pending.forget_followed(&logs, topics, HOME);
            (pending.missing_in(&logs, topics, HOME).len(), pending.has("orders", Uuid::nil()))
        };
        assert_eq!(after_round(&topics), (1, true));

        topics.note_deletion(&"orders".into(), HOME, 7);
        topics.deletions.insert(STANDBY, [("orders".into(), (Deletion::Topic, 7))].into());

        assert_eq!(after_round(&topics), (0, true));
        assert!(!pending.has("orders", Uuid::from_u64_pair(0, 7)));
        topics.deletions.clear();
        assert_eq!(after_round(&topics), (0, false));
    }

    #[test]
    fn deleted_records_are_missing_until_a_state_has_a_newer_deletion() {
        let (pending, logs, mut topics) = deleted();
        let due = |generation| [("orders".into(), (Deletion::Records, generation))].into();
        topics.deletions.insert(STANDBY, due(5));
        pending.note_records("orders", &topics, HOME);
        pending.note_records("uncopied", &topics, HOME);

        let missing = [due(5), BTreeMap::new(), due(7)].map(|due| {
            topics.deletions.insert(STANDBY, due);
            pending.forget_followed(&logs, &topics, HOME);
            pending.missing_records().join(" ")
        });

        assert_eq!(missing, ["orders", "orders", ""]);
    }

    #[test]
    fn a_deletion_that_a_switch_has_overtaken_is_forgotten() {
        let (pending, logs, topics) = deleted();

        pending.forget_followed(&logs, &topics, STANDBY);

        assert!(pending.missing_in(&logs, &topics, HOME).is_empty() && !pending.has("orders", Uuid::nil()));
    }
}

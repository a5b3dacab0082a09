//! Virtual topic ids: stable over switches, so that a client never takes a topic for a re-created one.
//!
//! A virtual id is the UUID v5 of (virtual cluster, topic name, incarnation). The incarnation is raised only when the
//! real id of the topic changes on the *same* cluster, i.e. the topic was deleted and made again. Incarnations survive a restart, and so
//! do the newest real ids, so that a topic which is made again in between is noticed too. A standby's copy raises nothing.

mod saved;

pub use saved::{RealIds, SavedTopics};

use crate::{
    Now,
    cluster::topology::IdHasher,
    support::table::{Kind, Table, Usage},
};
use std::{
    collections::{BTreeSet, HashMap},
    sync::{
        Arc, PoisonError, RwLock, RwLockWriteGuard,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use uuid::Uuid;

/// The virtual topic ids of one virtual cluster.
#[derive(Debug)]
pub struct TopicIds {
    namespace: Uuid,
    /// Changed only through [`Self::write`].
    inner: RwLock<Inner>,
    revision: AtomicU64,
    /// Incarnations raised since the start.
    raised: AtomicU64,
    /// Real ids that were learned since the start.
    learned: AtomicU64,
}

#[derive(Debug)]
struct Inner {
    by_name: Table<Arc<str>, Entry>,
    by_id: HashMap<Uuid, Arc<str>, IdHasher>,
    /// The clusters and names of the topics that are copies.
    copies: BTreeSet<(Arc<str>, Arc<str>)>,
    /// When to look which topics are still there.
    look_at: Now,
}

impl Default for Inner {
    fn default() -> Self {
        let by_name = Table::new(Usage::of(Kind::TopicIds));
        Self { by_name, by_id: HashMap::default(), copies: BTreeSet::new(), look_at: Now::ZERO }
    }
}

impl Inner {
    fn insert(&mut self, name: &Arc<str>, entry: Entry) {
        self.by_id.insert(entry.virtual_id, name.clone());
        let bytes = entry.bytes(name);
        self.by_name.insert(name.clone(), entry, bytes);
        self.drop_forgotten();
    }

    fn drop_forgotten(&mut self) {
        if self.by_id.len() > self.by_name.len() {
            let known = &self.by_name;
            self.by_id.retain(|_, name| known.peek(name).is_some());
        }
    }
}

#[derive(Debug)]
struct Entry {
    virtual_id: Uuid,
    incarnation: u32,
    /// By cluster, the real ids seen, the newest last. A broker that lags behind still shows an older one. Clusters are few.
    real: Vec<(Arc<str>, Vec<Uuid>)>,
}

impl Entry {
    fn new(virtual_id: Uuid, incarnation: u32) -> Self {
        Self { virtual_id, incarnation, real: Vec::new() }
    }

    /// The real ids seen on a cluster.
    fn seen(&self, cluster: &Arc<str>) -> Option<&Vec<Uuid>> {
        self.real.iter().find(|(name, _)| name == cluster).map(|(_, seen)| seen)
    }

    /// The real ids seen on a cluster, for adding to them.
    fn seen_mut(&mut self, cluster: &Arc<str>) -> &mut Vec<Uuid> {
        let known = self.real.iter().position(|(name, _)| name == cluster);
        let at = known.unwrap_or_else(|| {
            self.real.push((cluster.clone(), Vec::new()));
            self.real.len() - 1
        });
        &mut self.real[at].1
    }

    /// What it points to, and its place among the ids.
    fn bytes(&self, name: &str) -> usize {
        name.len() + 64 + self.real.len() * (64 + REMEMBERED * size_of::<Uuid>())
    }
}

/// Real ids remembered per topic and cluster.
const REMEMBERED: usize = 8;
/// Time between two looks at which topics are still there.
const LOOK: Duration = Duration::from_secs(3_600);

impl TopicIds {
    /// An empty table for the virtual cluster of that name. `incarnations` comes from the state store.
    pub fn new(virtual_cluster: &str, incarnations: impl IntoIterator<Item = (Arc<str>, u32)>) -> Self {
        let namespace = Uuid::new_v5(&Uuid::NAMESPACE_URL, format!("pointsman:{virtual_cluster}").as_bytes());
        let ids = Self {
            namespace,
            inner: RwLock::default(),
            revision: AtomicU64::new(0),
            raised: AtomicU64::new(0),
            learned: AtomicU64::new(0),
        };
        let mut inner = ids.write();
        for (name, incarnation) in incarnations {
            inner.insert(&name, Entry::new(derive(namespace, &name, incarnation), incarnation));
        }
        drop(inner);
        ids
    }

    /// The virtual id of `topic`, whose id on `cluster` is `real` (nil: unknown).
    pub fn to_virtual(&self, cluster: &Arc<str>, topic: &str, real: Uuid) -> Uuid {
        self.known(cluster, topic, real).unwrap_or_else(|| self.learn(cluster, topic, real))
    }

    /// What [`to_virtual`](Self::to_virtual) returns, if it has nothing to learn.
    pub(crate) fn known(&self, cluster: &Arc<str>, topic: &str, real: Uuid) -> Option<Uuid> {
        let inner = self.inner.read().unwrap_or_else(PoisonError::into_inner);
        let entry = inner.by_name.peek(topic)?;
        let is_seen = real.is_nil() || entry.seen(cluster).is_some_and(|seen| seen.contains(&real));
        is_seen.then_some(entry.virtual_id)
    }

    /// A number that grows before each change. A lookup that follows this call stays true as long as the number is the same.
    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Inner> {
        let inner = self.inner.write().unwrap_or_else(PoisonError::into_inner);
        // With the lock held, so that whoever sees the new number waits for the change.
        self.revision.fetch_add(1, Ordering::AcqRel);
        inner
    }

    /// Forgets the ids of a topic on a cluster that does not serve it. A migration there must not look like a new incarnation.
    pub fn forget_real(&self, cluster: &str, topic: &str) {
        let mut inner = self.write();
        if let Some(entry) = inner.by_name.peek_mut(topic) {
            entry.real.retain(|(name, _)| **name != *cluster);
        }
    }

    /// Replaces the list of copies, each with its cluster, name and real id. These ids stay known when their cluster takes over.
    pub(super) fn set_copies(&self, copies: &[(Arc<str>, Arc<str>, Uuid)]) {
        let mut names = copies.iter().map(|(cluster, topic, _)| (cluster.clone(), topic.clone())).collect();
        // The former list is freed without the lock.
        std::mem::swap(&mut self.write().copies, &mut names);
        for (cluster, topic, real) in copies {
            self.to_virtual(cluster, topic, *real);
        }
    }

    /// The name of the topic with this virtual id, if clients were ever shown it and it is the newest incarnation.
    pub fn name(&self, virtual_id: Uuid) -> Option<Arc<str>> {
        self.inner.read().unwrap_or_else(PoisonError::into_inner).by_id.get(&virtual_id).cloned()
    }

    /// How often a topic was seen to be created again.
    pub(crate) fn incarnation(&self, topic: &str) -> u32 {
        let inner = self.inner.read().unwrap_or_else(PoisonError::into_inner);
        inner.by_name.peek(topic).map_or(0, |entry| entry.incarnation)
    }

    /// How often an incarnation was raised since the start: when it grows, what the state store keeps is old.
    pub fn raised(&self) -> u64 {
        self.raised.load(Ordering::Relaxed)
    }

    /// The number of real ids seen for the first time since the start. When it grows, the stored state is stale.
    pub fn learned(&self) -> u64 {
        self.learned.load(Ordering::Relaxed)
    }

    /// Says what time it is. A topic that no cluster has had for [`crate::limits::TOPIC_IDS`] is forgotten.
    pub fn set_time(&self, now: Now, exists: impl Fn(&str) -> bool) {
        let mut inner = self.write();
        if now < inner.look_at {
            return;
        }
        inner.look_at = now + LOOK;
        let present: Vec<Arc<str>> =
            inner.by_name.iter().filter(|(name, _)| exists(name)).map(|(name, _)| name.clone()).collect();
        inner.by_name.renew(now, &present);
        inner.drop_forgotten();
    }

    /// How many topics are remembered.
    pub fn usage(&self) -> Arc<Usage> {
        self.inner.read().unwrap_or_else(PoisonError::into_inner).by_name.usage().clone()
    }

    fn learn(&self, cluster: &Arc<str>, topic: &str, real: Uuid) -> Uuid {
        let mut inner = self.write();
        let name: Arc<str> = topic.into();
        if inner.by_name.peek(&name).is_none() {
            inner.insert(&name, Entry::new(derive(self.namespace, topic, 0), 0));
        }
        let Inner { by_name, by_id, copies, .. } = &mut *inner;
        let Some(entry) = by_name.get(&name) else { return derive(self.namespace, topic, 0) };
        if real.is_nil() {
            return entry.virtual_id;
        }
        let seen = entry.seen_mut(cluster);
        if seen.contains(&real) {
            return entry.virtual_id;
        }
        let made_again = !seen.is_empty() && !copies.contains(&(cluster.clone(), name.clone()));
        if seen.len() >= REMEMBERED {
            seen.remove(0);
        }
        seen.push(real);
        self.learned.fetch_add(1, Ordering::Relaxed);
        if made_again {
            // A topic is usually created again on every cluster. That is one new topic, not another one at the next switch.
            entry.real.retain(|(on, _)| on == cluster);
            by_id.remove(&entry.virtual_id);
            entry.incarnation += 1;
            self.raised.fetch_add(1, Ordering::Relaxed);
            entry.virtual_id = derive(self.namespace, topic, entry.incarnation);
            by_id.insert(entry.virtual_id, name.clone());
        }
        let (id, bytes) = (entry.virtual_id, entry.bytes(&name));
        by_name.weigh(&name, bytes);
        inner.drop_forgotten();
        id
    }
}

fn derive(namespace: Uuid, topic: &str, incarnation: u32) -> Uuid {
    let mut name = topic.as_bytes().to_vec();
    name.push(0);
    name.extend_from_slice(&incarnation.to_be_bytes());
    Uuid::new_v5(&namespace, &name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits;

    #[test]
    fn a_topic_keeps_its_id_over_clusters_and_changes_it_when_made_again() {
        let ids = TopicIds::new("main", []);
        let (a, b): (Arc<str>, Arc<str>) = ("a".into(), "b".into());
        let first = ids.to_virtual(&a, "t", Uuid::from_u128(1));
        assert_eq!(first, ids.to_virtual(&b, "t", Uuid::from_u128(2)));
        assert_eq!(ids.name(first).as_deref(), Some("t"));
        let again = ids.to_virtual(&a, "t", Uuid::from_u128(3));
        assert_ne!(first, again);
        assert_eq!(
            again,
            ids.to_virtual(&a, "t", Uuid::from_u128(1)),
            "a broker that lags behind changes nothing"
        );
        assert_eq!((ids.name(first), ids.name(again).as_deref()), (None, Some("t")));
        assert_eq!((ids.saved().incarnations, ids.raised()), ([("t".into(), 1)].into(), 1));
        let restarted = TopicIds::new("main", ids.saved().incarnations);
        assert_eq!(restarted.name(again).as_deref(), Some("t"));
    }

    #[test]
    fn a_topic_that_is_made_again_on_both_clusters_changes_its_id_once_on_every_instance() {
        let [leader, follower] = [(); 2].map(|()| TopicIds::new("main", []));
        let see =
            |ids: &TopicIds, cluster: &str, real| ids.to_virtual(&cluster.into(), "t", Uuid::from_u128(real));
        for ids in [&leader, &follower] {
            assert_eq!(see(ids, "a", 1), see(ids, "b", 2));
        }
        let again = see(&leader, "b", 3);
        let saved = leader.saved();
        follower.adopt(&saved.incarnations, &saved.real);
        assert_eq!([see(&leader, "a", 4), see(&follower, "a", 4)], [again; 2]);
    }

    #[test]
    fn a_topic_that_is_made_again_between_two_starts_changes_its_id_too() {
        let (a, b): (Arc<str>, Arc<str>) = ("a".into(), "b".into());
        let first = |real| {
            let ids = TopicIds::new("main", []);
            ids.to_virtual(&a, "t", Uuid::from_u128(1));
            ids.to_virtual(&b, "t", Uuid::from_u128(real));
            ids
        };
        let (before, id) = (first(2), first(2).to_virtual(&a, "t", Uuid::nil()));
        let restart = |ids: &TopicIds| {
            let SavedTopics { incarnations, real } = ids.saved();
            TopicIds::new("main", incarnations).with_real(&real)
        };
        let restarted = restart(&before);
        assert_eq!(restarted.name(id).as_deref(), Some("t"), "clients may name it before they look anew");
        assert_eq!(restarted.to_virtual(&b, "t", Uuid::from_u128(2)), id);
        let again = restarted.to_virtual(&a, "t", Uuid::from_u128(3));
        assert_ne!(again, id);
        let restarted = restart(&restarted);
        assert_eq!(restarted.to_virtual(&a, "t", Uuid::from_u128(3)), again);
        assert_eq!((restarted.name(id), restarted.raised()), (None, 0));
    }

    #[test]
    fn a_topic_that_no_cluster_has_any_more_is_forgotten_and_others_keep_their_ids() {
        let (ids, a) = (TopicIds::new("main", []), Arc::<str>::from("a"));
        for number in 0..1_000_u128 {
            ids.to_virtual(&a, &format!("gone{number}"), Uuid::from_u128(1 + number));
        }
        ids.to_virtual(&a, "stays", Uuid::from_u128(5_000));
        let again = ids.to_virtual(&a, "stays", Uuid::from_u128(5_001));
        let days = limits::TOPIC_IDS.unused;
        for half in 1..6 {
            ids.set_time(days * half / 2, |name| name == "stays");
        }
        assert_eq!(ids.usage().entries.value(), 1);
        assert_eq!(ids.inner.read().expect("a test").by_id.len(), 1);
        assert_eq!(ids.name(again).as_deref(), Some("stays"));
        assert_eq!(ids.to_virtual(&a, "stays", Uuid::nil()), again);
    }
}

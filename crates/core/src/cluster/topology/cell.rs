//! The newest view of a cluster, shared by those who observe it and those who read it.

use super::{CoordinatorKind, NodeId, Observation, Topology, merge::Doubts};
use crate::{
    Now,
    cluster::broker_ordinals::BrokerOrdinals,
    support::table::{Kind, Table, Usage},
};
use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    task::Waker,
};

/// Changes of all cells of the process.
static CHANGES: AtomicU64 = AtomicU64::new(0);

/// The shared, observed state of one cluster.
#[derive(Debug)]
pub struct TopologyCell {
    /// What its clients have wanted in vain.
    pub complaints: crate::cluster::complaints::Complaints,
    /// Only while somebody looks for direct clients.
    pub forwarded: std::sync::OnceLock<Arc<crate::cluster::forwarded::Forwarded>>,
    revision: AtomicU64,
    /// Locked for as long as it takes to clone or to replace the `Arc`.
    current: Mutex<Arc<Topology>>,
    /// Locked while a change is made. Readers do not need it.
    doubts: Mutex<Doubts>,
    coordinators: Mutex<Table<(CoordinatorKind, Box<str>), NodeId>>,
    wakers: Mutex<Vec<Waker>>,
}

impl Default for TopologyCell {
    fn default() -> Self {
        Self::new(BrokerOrdinals::default())
    }
}

impl TopologyCell {
    /// Nothing is known but the ordinals that brokers had before a restart.
    pub fn new(ordinals: BrokerOrdinals) -> Self {
        let known = Topology { ordinals, ..Topology::default() };
        Self {
            revision: AtomicU64::new(0),
            complaints: Default::default(),
            forwarded: Default::default(),
            current: Mutex::new(Arc::new(known)),
            doubts: Mutex::default(),
            coordinators: Mutex::new(Table::new(Usage::of(Kind::Coordinators))),
            wakers: Mutex::default(),
        }
    }

    /// The newest view.
    pub fn load(&self) -> Arc<Topology> {
        lock(&self.current).clone()
    }

    /// Revision of the newest view: cheap, to see whether a held view is old.
    pub fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// A number that grows after the revision of any cell has. While it stays the same, no cell has to be asked.
    pub(crate) fn changes() -> u64 {
        CHANGES.load(Ordering::Acquire)
    }

    /// Merges what was observed. Metadata of another cluster is ignored, and so is an empty broker list (last good answer kept); a
    /// partition does not go back to an older epoch of the same topic. Returns whether anything changed.
    pub fn merge(&self, observed: &Observation, now: Now) -> bool {
        // An answer that names all topics is long. What it changes is found before others are kept from changing anything.
        let news = self.load().news(observed);
        let mut doubts = lock(&self.doubts);
        let current = self.load();
        if current.is_other(observed) {
            return false;
        }
        doubts.settle(observed, &news);
        if news.is_empty() && current.knows_cluster(observed) {
            return false;
        }
        let mut next = Topology::clone(&current);
        if !next.apply(observed, &news, &mut doubts, now) {
            return false;
        }
        self.publish(next);
        drop(doubts);
        self.wake();
        true
    }

    /// The cluster has another id than was thought: what was observed is of another one. BrokerOrdinals stay with their node ids.
    pub fn start_over(&self, cluster_id: Arc<str>) {
        let mut doubts = lock(&self.doubts);
        *doubts = Doubts::default();
        let Topology { revision, ordinals, max_epoch, .. } = Topology::clone(&self.load());
        let cluster_id = Some(cluster_id);
        self.publish(Topology { revision, ordinals, max_epoch, cluster_id, ..Topology::default() });
        lock(&self.coordinators).clear();
        drop(doubts);
        self.wake();
    }

    /// Takes the ordinals that the leader of a fleet has stored. Brokers that it does not know yet get free ones.
    pub fn adopt_ordinals(&self, stored: &BrokerOrdinals) {
        let _changing = lock(&self.doubts);
        let (current, mut ordinals) = (self.load(), stored.clone());
        ordinals.assign(&current.brokers.keys().copied().collect());
        if ordinals != current.ordinals {
            self.publish(Topology { ordinals, ..Topology::clone(&current) });
        }
    }

    fn publish(&self, mut next: Topology) {
        next.revision += 1;
        let revision = next.revision;
        let mut current = lock(&self.current);
        let old = std::mem::replace(&mut *current, Arc::new(next));
        self.revision.store(revision, Ordering::Release);
        // Under the lock: whoever has loaded the new view also sees this.
        CHANGES.fetch_add(1, Ordering::Release);
        drop(current);
        // The last holder of a view frees its memory: not under the lock.
        drop(old);
    }

    /// Wakes the task once, at the next change after this call. Look at the revision after it, not before.
    pub fn wake_on_change(&self, waker: &Waker) {
        let mut wakers = lock(&self.wakers);
        if !wakers.iter().any(|w| w.will_wake(waker)) {
            wakers.push(waker.clone());
        }
    }

    fn wake(&self) {
        let wakers = std::mem::take(&mut *lock(&self.wakers));
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Drops a deleted topic without an id. Its partitions and epochs would be taken for those of the next one of its name.
    pub fn forget_topic(&self, name: &Arc<str>) {
        let _changing = lock(&self.doubts);
        let mut next = Topology::clone(&self.load());
        if next.topics.get(name).is_some_and(|topic| topic.id.is_nil()) && next.drop_topic(name) {
            self.publish(next);
        }
    }

    /// Drops brokers that no metadata has listed since `before`.
    pub fn forget_brokers(&self, before: Now) {
        let _changing = lock(&self.doubts);
        let current = self.load();
        if current.brokers.values().all(|b| b.listed || b.seen >= before) {
            return;
        }
        let mut next = Topology::clone(&current);
        Arc::make_mut(&mut next.brokers).retain(|_, b| b.listed || b.seen >= before);
        self.publish(next);
    }

    /// The broker that coordinates `key`, if an answer of FindCoordinator was seen.
    pub fn coordinator(&self, kind: CoordinatorKind, key: &str) -> Option<NodeId> {
        lock(&self.coordinators).get(&(kind, key.into())).copied()
    }

    /// Remembers (or, with `None`, forgets) a coordinator.
    pub fn set_coordinator(&self, kind: CoordinatorKind, key: &str, node: Option<NodeId>) {
        match node {
            Some(node) => lock(&self.coordinators).insert((kind, key.into()), node, key.len()),
            None => drop(lock(&self.coordinators).remove(&(kind, key.into()))),
        }
    }

    /// Says what time it is: coordinators that nobody asks for are forgotten by it.
    pub fn set_time(&self, now: Now) {
        lock(&self.coordinators).at(now);
    }

    /// How many coordinators are remembered.
    pub fn coordinator_usage(&self) -> Arc<Usage> {
        lock(&self.coordinators).usage().clone()
    }
}

fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

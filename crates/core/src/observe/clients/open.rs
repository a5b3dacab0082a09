//! Open client connections: who each one is, and which API versions, topics and groups it uses.
//!
//! Each connection writes to a record of its own, and only what is new. The record ends with the connection.

use crate::limits::{CONNECTION_GROUPS, CONNECTION_TOPICS, SHOWN_NAME};
use foldhash::fast::FixedState;
use std::{
    collections::HashMap,
    hash::BuildHasher,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
};

/// The open connections of a virtual cluster that have sent a request.
#[derive(Debug, Clone, Default)]
pub struct OpenConnections(Arc<Mutex<Registry>>);

#[derive(Debug, Default)]
struct Registry {
    records: HashMap<u64, Weak<Record>>,
    next: u64,
}

#[derive(Debug)]
struct Record {
    registry: OpenConnections,
    number: u64,
    activity: Mutex<Activity>,
}

/// What is known of one connection.
#[derive(Debug, Clone)]
pub struct Activity {
    /// The address of the client.
    pub address: IpAddr,
    /// The client id of its first request.
    pub client_id: Arc<str>,
    /// Its principal, without `User:`.
    pub principal: Option<Arc<str>>,
    /// Name and version of its library (KIP-511).
    pub software: Option<Arc<str>>,
    /// API keys, each with the version of its first request.
    pub apis: Vec<(i16, i16)>,
    /// The first [`CONNECTION_TOPICS`] topics.
    pub topics: HashMap<Arc<str>, TopicUse, foldhash::fast::RandomState>,
    /// The first [`CONNECTION_GROUPS`] groups.
    pub groups: Vec<Arc<str>>,
}

/// What a client does with a topic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TopicUse {
    /// It has sent a Produce request.
    pub produces: bool,
    /// It has sent a Fetch or ShareFetch request.
    pub consumes: bool,
}

/// A session's side of its record. The sessions of a mesh have clones.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tracker {
    record: Option<Arc<Record>>,
    /// A bit for each API key that the record has.
    apis: u128,
    /// Sorted hashes of the recorded topics with their use, so that repeating one takes no lock.
    topics: Vec<u64>,
}

impl TopicUse {
    pub(crate) const PRODUCE: Self = Self { produces: true, consumes: false };
    pub(crate) const CONSUME: Self = Self { produces: false, consumes: true };

    /// Adds another use.
    pub fn add(&mut self, other: Self) {
        self.produces |= other.produces;
        self.consumes |= other.consumes;
    }
}

impl OpenConnections {
    /// Visits each connection. A connection may wait for its visit, so keep it short.
    pub fn visit(&self, visit: &mut dyn FnMut(&Activity)) {
        let records: Vec<Weak<Record>> = lock(&self.0).records.values().cloned().collect();
        records.iter().filter_map(Weak::upgrade).for_each(|record| visit(&lock(&record.activity)));
    }

    fn enter(&self, address: IpAddr, client_id: &[u8]) -> Arc<Record> {
        let activity = Mutex::new(Activity {
            address,
            client_id: shortened(&String::from_utf8_lossy(client_id)).into(),
            principal: None,
            software: None,
            apis: Vec::new(),
            topics: HashMap::default(),
            groups: Vec::new(),
        });
        let mut registry = lock(&self.0);
        registry.next += 1;
        let record = Arc::new(Record { registry: self.clone(), number: registry.next, activity });
        registry.records.insert(record.number, Arc::downgrade(&record));
        record
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        lock(&self.registry.0).records.remove(&self.number);
    }
}

impl Tracker {
    /// Whether this is the first request of an API.
    #[inline]
    pub(crate) fn is_new(&self, key: i16) -> bool {
        (0..128).contains(&key) && self.apis >> key & 1 == 0
    }

    /// Records the [first](Self::is_new) request of an API.
    pub(crate) fn api(&mut self, all: &OpenConnections, address: IpAddr, client_id: &[u8], api: (i16, i16)) {
        self.apis |= 1 << api.0;
        let record = self.record.get_or_insert_with(|| all.enter(address, client_id));
        lock(&record.activity).apis.push(api);
    }

    /// `None`: the client has sent no request, or no client id.
    pub(crate) fn client_id(&self) -> Option<Arc<str>> {
        self.activity().map(|activity| activity.client_id.clone()).filter(|id| !id.is_empty())
    }

    pub(crate) fn principal(&self, name: &str) {
        if let Some(mut activity) = self.activity() {
            activity.principal.get_or_insert_with(|| shortened(name).into());
        }
    }

    pub(crate) fn software(&self, name: &str, version: &str) {
        if let Some(mut activity) = self.activity().filter(|_| !name.is_empty()) {
            activity.software = Some(shortened(&format!("{name} {version}")).into());
        }
    }

    /// Records a new use of a topic, if `is_served` says that it exists and the client may use it.
    #[inline]
    pub(crate) fn topic(&mut self, name: &Arc<str>, used: TopicUse, is_served: impl FnOnce() -> bool) {
        let hash = FixedState::default().hash_one((name, used.produces));
        let Err(place) = self.topics.binary_search(&hash) else { return };
        if self.topics.len() < CONNECTION_TOPICS && is_served() {
            self.topics.insert(place, hash);
            if let Some(mut activity) = self.activity().filter(|a| a.topics.len() < CONNECTION_TOPICS) {
                activity.topics.entry(name.clone()).or_default().add(used);
            }
        }
    }

    pub(crate) fn group(&self, name: &str) {
        let (Some(mut activity), name) = (self.activity(), shortened(name)) else { return };
        if activity.groups.len() < CONNECTION_GROUPS && activity.groups.iter().all(|known| **known != *name) {
            activity.groups.push(name.into());
        }
    }

    fn activity(&self) -> Option<MutexGuard<'_, Activity>> {
        self.record.as_ref().map(|record| lock(&record.activity))
    }
}

fn shortened(name: &str) -> &str {
    &name[..name.floor_char_boundary(SHOWN_NAME)]
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connected(client_id: &[u8]) -> (OpenConnections, Tracker) {
        let (all, mut tracker) = (OpenConnections::default(), Tracker::default());
        tracker.api(&all, [10, 0, 0, 1].into(), client_id, (0, 7));
        (all, tracker)
    }

    fn listed(all: &OpenConnections) -> Vec<Activity> {
        let mut list = Vec::new();
        all.visit(&mut |activity| list.push(activity.clone()));
        list
    }

    #[test]
    fn branches_share_a_record_that_ends_with_the_last_of_them() {
        let (all, mut front) = connected(b"app\xff");
        let (mut branch, orders) = (front.clone(), Arc::from("orders"));
        front.topic(&orders, TopicUse::PRODUCE, || true);
        branch.topic(&orders, TopicUse::CONSUME, || true);
        branch.topic(&"invented".into(), TopicUse::CONSUME, || false);
        assert_eq!([0, 1, -1, 128].map(|key| front.is_new(key)), [false, true, false, false]);
        drop(front);

        let [one] = &listed(&all)[..] else { panic!("one connection") };
        assert_eq!((&*one.client_id, &one.apis[..], one.topics.len()), ("app\u{fffd}", &[(0, 7)][..], 1));
        assert_eq!(one.topics["orders"], TopicUse { produces: true, consumes: true });
        drop(branch);
        assert!(lock(&all.0).records.is_empty());
    }

    #[test]
    fn a_record_is_bounded() {
        let (all, mut tracker) = connected("€".repeat(10_000).as_bytes());
        for number in 0..2 * CONNECTION_TOPICS {
            tracker.topic(&number.to_string().into(), TopicUse::PRODUCE, || true);
            tracker.group(&number.to_string());
        }
        let one = &listed(&all)[0];
        assert_eq!((one.topics.len(), one.groups.len()), (CONNECTION_TOPICS, CONNECTION_GROUPS));
        assert_eq!(*one.client_id, "€".repeat(SHOWN_NAME / 3));
    }
}

//! Applications: the connections with the same principal, client id and address.
//!
//! A Fetch names no group, and most libraries talk to their coordinator on another connection. So the group of a Fetch is the one for which
//! the same application has asked for offsets of that topic.

use super::{
    advice::{self, Advice, Observed},
    label, lock,
};
use crate::{Now, limits};
use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{
        Arc, Mutex, MutexGuard, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

/// The group of a topic that one application reads in several groups.
const SEVERAL: &str = "(several)";
/// Groups of one application and topic that are told apart.
const READERS: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Applications {
    known: Mutex<HashMap<Id, Arc<Application>>>,
    /// Each [`Reader`] holds a reference, which counts them.
    readers: Arc<()>,
}

/// Principal, client id and address.
type Id = (Arc<str>, Arc<str>, IpAddr);

#[derive(Debug, Default)]
pub(crate) struct Application {
    pub(crate) principal: Arc<str>,
    pub(crate) client_id: Arc<str>,
    /// By topic.
    readers: Mutex<HashMap<Arc<str>, Vec<Reader>>>,
    /// Grows when `readers` changes.
    revision: AtomicU64,
    observed: Mutex<Observed>,
}

#[derive(Debug)]
struct Reader {
    group: Arc<str>,
    /// The connection that has named the group last.
    connection: Weak<()>,
    _counted: Arc<()>,
}

impl Applications {
    /// In a full table the connection is an application of its own.
    pub(crate) fn enter(&self, principal: Arc<str>, client_id: Arc<str>, host: IpAddr) -> Arc<Application> {
        let id = (principal.clone(), client_id.clone(), host.to_canonical());
        let new = || Arc::new(Application { principal, client_id, ..Application::default() });
        let mut known = lock(&self.known);
        if known.len() >= limits::APPLICATIONS && !known.contains_key(&id) {
            return new();
        }
        known.entry(id).or_insert_with(new).clone()
    }

    /// A connection of the application uses a group's offsets of a topic.
    pub(crate) fn note_reader(&self, of: &Application, topic: &Arc<str>, group: &[u8], connection: &Arc<()>) {
        let has_room = Arc::strong_count(&self.readers) <= limits::USAGE_SERIES;
        let mut topics = lock(&of.readers);
        if !has_room && !topics.contains_key(topic) {
            return;
        }
        let (readers, group) = (topics.entry(topic.clone()).or_default(), label(group));
        let before = group_of(readers);
        readers.retain(|reader| reader.connection.strong_count() > 0 && reader.group != group);
        readers.truncate(READERS - 1);
        readers.push(Reader {
            group,
            connection: Arc::downgrade(connection),
            _counted: self.readers.clone(),
        });
        if group_of(readers) != before {
            of.revision.fetch_add(1, Relaxed);
        }
    }

    /// Applications without connections stay for their advice, unless the room is needed.
    pub(super) fn sweep(&self, now: Now) {
        let mut known = lock(&self.known);
        let has_room = known.len() < limits::APPLICATIONS / 2;
        known.retain(|_, application| {
            let has_advice = application.observed().age(now);
            Arc::strong_count(application) > 1 || (has_advice && has_room)
        });
    }

    pub(super) fn advice(&self) -> Vec<Advice> {
        let mut known: Vec<_> = lock(&self.known).iter().map(|(id, a)| (id.clone(), a.clone())).collect();
        known.sort_by(|a, b| a.0.cmp(&b.0));
        let members: Vec<_> = known.iter().map(|(_, application)| application.observed().member()).collect();
        let mut all = Vec::new();
        for (((principal, client_id, host), application), shared) in
            known.iter().zip(advice::shared_groups(&members))
        {
            all.extend(application.observed().findings().into_iter().chain(shared).map(|finding| Advice {
                principal: principal.clone(),
                client_id: client_id.clone(),
                host: *host,
                finding,
            }));
        }
        all
    }
}

impl Application {
    pub(crate) fn names(&self) -> [&Arc<str>; 2] {
        [&self.principal, &self.client_id]
    }

    /// The group in which it reads a topic; empty: none is known.
    pub(crate) fn group(&self, topic: &str) -> Arc<str> {
        lock(&self.readers).get(topic).map(|readers| group_of(readers)).unwrap_or_default()
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Relaxed)
    }

    pub(crate) fn observed(&self) -> MutexGuard<'_, Observed> {
        lock(&self.observed)
    }
}

fn group_of(readers: &[Reader]) -> Arc<str> {
    match readers {
        [] => Arc::default(),
        [only] => only.group.clone(),
        _ => SEVERAL.into(),
    }
}

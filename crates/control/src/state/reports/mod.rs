//! The reports of failovers (`docs/decisions/0072-failover-reports.md`).
//!
//! They lie beside the state: in the directory `STATE.reports`, or under keys of their own in etcd. So no failover waits for one, and a release
//! that does not know them never reads them. Readers ignore unknown fields.

pub(super) mod export;
pub(crate) mod facts;
mod medium;
pub(crate) mod rows;
#[cfg(test)]
mod tests;

use facts::{All, Change, Closed};
use medium::{Medium, Version};
use pointsman_core::{config::StateConfig, limits::REPORT_BACKLOG, observe::status::ReportSummary};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::{Mutex, watch};

/// All instances of a fleet add to a new report at once, and in each attempt one of them succeeds.
const ATTEMPTS: usize = 8;

/// The reports of all chains. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reports {
    store: Arc<Mutex<Store>>,
    shown: watch::Sender<Shown>,
}

#[derive(Debug, Default)]
struct Store {
    medium: Medium,
    stored: All,
    /// Of the texts that were last read or written, including those that are not understood.
    versions: BTreeMap<u64, Version>,
    /// Changes that are not stored yet.
    backlog: Vec<Change>,
}

/// The stored reports with the backlog.
#[derive(Debug, Default)]
struct Shown {
    all: All,
    /// Newest first, each with the name of its chain.
    open: Vec<(Arc<str>, ReportSummary)>,
}

impl Reports {
    pub(crate) fn new(state: &StateConfig) -> Self {
        let store = Store { medium: Medium::new(state), ..Store::default() };
        Self { store: Arc::new(store.into()), shown: watch::Sender::default() }
    }

    /// As this instance has last seen them.
    pub(crate) fn all(&self) -> All {
        self.shown.borrow().all.clone()
    }

    /// The open reports of a chain, newest first.
    pub(crate) fn open_of(&self, chain: &str) -> Vec<ReportSummary> {
        let shown = self.shown.borrow();
        shown.open.iter().filter(|(own, _)| **own == *chain).map(|(_, summary)| summary.clone()).collect()
    }

    /// Reads what other instances have changed.
    pub(crate) async fn refresh(&self) -> Result<(), String> {
        let mut store = self.store.lock().await;
        let outcome = store.read().await;
        self.show(&store);
        outcome
    }

    /// Stores these changes. After an error they are shown all the same, and stored by a later call.
    pub(crate) async fn add(&self, changes: Vec<Change>) -> Result<(), String> {
        let mut store = self.store.lock().await;
        let room = REPORT_BACKLOG.saturating_sub(store.backlog.len());
        store.backlog.extend(changes.into_iter().take(room));
        let outcome = store.flush(None).await;
        self.show(&store);
        outcome
    }

    /// It has no effect on a report that is closed or unknown.
    pub(crate) async fn close(&self, id: u64, closed: Closed) -> Result<(), String> {
        let mut store = self.store.lock().await;
        let outcome = store.flush(Some(&Change::Close(id, closed))).await;
        self.show(&store);
        outcome
    }

    fn show(&self, store: &Store) {
        let all = store.changed(None);
        if all != self.shown.borrow().all {
            let open = all.iter().rev().filter(|(_, facts)| facts.closed.is_none());
            let open = open.map(|(id, facts)| (facts.chain.clone(), facts.summary(*id))).collect();
            self.shown.send_replace(Shown { all, open });
        }
    }
}

impl Store {
    /// The reports with the backlog and a further change.
    fn changed(&self, further: Option<&Change>) -> All {
        let mut all = self.stored.clone();
        let next = self.versions.keys().next_back().map_or(1, |id| id.saturating_add(1));
        self.backlog.iter().chain(further).for_each(|change| change.apply(&mut all, next));
        facts::prune(&mut all, |facts| facts.summary(0).needs_attention);
        all
    }

    async fn read(&mut self) -> Result<(), String> {
        let versions = self.medium.list().await?.unwrap_or_else(|| self.versions.clone());
        self.stored.retain(|id, _| versions.contains_key(id));
        self.versions.retain(|id, _| versions.contains_key(id));
        for (id, version) in versions {
            if self.versions.get(&id) == Some(&version) {
                continue;
            }
            match serde_json::from_str(&self.medium.read(id).await?) {
                Ok(facts) => drop(self.stored.insert(id, Arc::new(facts))),
                Err(error) => {
                    tracing::warn!("failover report {id} cannot be read, and is left out: {error}");
                    self.stored.remove(&id);
                }
            }
            self.versions.insert(id, version);
        }
        Ok(())
    }

    async fn flush(&mut self, further: Option<&Change>) -> Result<(), String> {
        for _ in 0..ATTEMPTS {
            // A change that means nothing for an outdated copy would be dropped.
            self.read().await?;
            if self.write(&self.changed(further)).await? {
                self.backlog.clear();
                return Ok(());
            }
        }
        Err("other instances keep changing them".into())
    }

    /// Returns false if another instance has changed one of them.
    async fn write(&mut self, all: &All) -> Result<bool, String> {
        let changed = all.iter().filter(|(id, facts)| self.stored.get(*id) != Some(*facts));
        let dropped = self.stored.keys().filter(|id| !all.contains_key(*id));
        for id in Vec::from_iter(changed.map(|(id, _)| id).chain(dropped).copied()) {
            let facts = all.get(&id);
            let text = facts.map(serde_json::to_string).transpose().map_err(|error| error.to_string())?;
            let before = self.versions.get(&id).map(String::as_str);
            let Some(version) = self.medium.write(id, text, before).await? else { return Ok(false) };
            if let Some(facts) = facts {
                self.stored.insert(id, facts.clone());
                self.versions.insert(id, version);
                continue;
            }
            self.versions.remove(&id);
            let open = self.stored.remove(&id).filter(|facts| facts.closed.is_none());
            if open.is_some_and(|facts| facts.summary(id).needs_attention) {
                tracing::warn!(
                    "failover report {id} was dropped, because too many are open; close the others"
                );
            }
        }
        Ok(true)
    }
}

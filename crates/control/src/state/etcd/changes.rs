//! Changes of users, ACLs and traffic rules, which any instance of a fleet stores (docs/decisions/0040-shared-changes.md).
//!
//! ```text
//! PREFIX/changed                               written with every change; instances poll it
//! PREFIX/changes/KIND/VIRTUAL_CLUSTER/NAME     the last change of that name. A deletion stays for ever
//! ```
//!
//! Each instance has all of them in memory, and stores again what etcd has lost. Values can be credentials, so they are never logged.

use super::{
    client::Client,
    wire::{ABSENT, Fault, Found, Txn, TxnAnswer, get_changed, put, read, unchanged},
};
use crate::tasks::Tasks;
use pointsman_core::{
    config::{EtcdConfig, VirtualClusterConfig},
    limits::{
        ETCD_OPERATIONS, ETCD_TIMEOUT, FLEET_CHANGE, FLEET_CHANGES, FLEET_CHANGES_PAGE, FLEET_CHANGES_POLL,
    },
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// The last change of a name.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Change {
    /// The highest one counts.
    pub(crate) version: u64,
    /// `None`: it is deleted.
    pub(crate) value: Option<String>,
    /// Digests of the last values before it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) former: Vec<String>,
    /// It has changed a line of a read-only file, and ends with that line.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) needs_line: bool,
}

/// The changes of one kind in one virtual cluster, by name.
pub(crate) type Section = BTreeMap<String, Change>;
/// Changes by section and name.
type Batch = BTreeMap<(String, String), Change>;

pub(crate) struct Changes {
    /// As they were at the start. Several can have the same file of users or ACLs.
    pub(crate) virtual_clusters: Vec<VirtualClusterConfig>,
    client: Client,
    prefix: String,
    head: tokio::sync::Mutex<Head>,
    memory: Mutex<Memory>,
}

/// `PREFIX/changed` as it was read last.
#[derive(Default, PartialEq)]
struct Head {
    revision: u64,
    /// Another one after each repair, because revisions from before it mean nothing.
    lineage: String,
}

#[derive(Default)]
struct Memory {
    sections: BTreeMap<String, Arc<Section>>,
    /// To be stored, unless etcd has a higher version.
    offered: Batch,
    problem: Option<String>,
}

/// The right to write after what was read.
pub(crate) struct Turn<'a>(&'a Changes, tokio::sync::MutexGuard<'a, Head>);

impl Changes {
    /// Reads all changes. No client may be served without them.
    pub(crate) async fn load(
        config: &EtcdConfig,
        virtual_clusters: Vec<VirtualClusterConfig>,
    ) -> Result<Arc<Self>, String> {
        let (head, memory) = Default::default();
        let changes = Arc::new(Self {
            virtual_clusters,
            client: Client::new(config),
            prefix: config.prefix.clone(),
            head,
            memory,
        });
        changes.begin().await?;
        Ok(changes)
    }

    /// Follows etcd, and stores what is offered.
    pub(crate) fn follow(self: Arc<Self>, tasks: &Tasks) {
        let stop = tasks.stop.clone();
        tasks.spawn_to_end(async move {
            let round = || async {
                sleep(FLEET_CHANGES_POLL).await;
                self.store_offered().await.err()
            };
            while let Some(problem) = stop.run_until_cancelled(round()).await {
                if let (None, Some(why)) =
                    (std::mem::replace(&mut self.memory().problem, problem.clone()), problem)
                {
                    tracing::warn!("changes of users, ACLs and limits are not shared for now: {why}");
                }
            }
            let rest =
                async { while !self.memory().offered.is_empty() && self.store_offered().await.is_ok() {} };
            drop(timeout(ETCD_TIMEOUT, rest).await);
        });
    }

    /// The changes of `KIND/VIRTUAL_CLUSTER`. The result has another address after each change.
    pub(crate) fn section(&self, section: &str) -> Arc<Section> {
        self.memory().sections.entry(section.into()).or_default().clone()
    }

    /// Why the last poll has failed.
    pub(crate) fn problem(&self) -> Option<String> {
        self.memory().problem.clone()
    }

    /// Stores a change soon, unless its name has that version already.
    pub(crate) fn offer(&self, section: &str, name: &str, change: Change) -> Result<(), String> {
        let mut memory = self.memory();
        let key = (section.to_owned(), name.to_owned());
        if memory.is_newer(&key, &change)
            && memory.offered.get(&key).is_none_or(|known| known.version < change.version)
        {
            memory.check_room(&key, &change, memory.offered.len())?;
            memory.offered.insert(key, change);
        }
        Ok(())
    }

    /// Reads what is new.
    pub(crate) async fn begin(&self) -> Result<Turn<'_>, String> {
        let mut turn = Turn(self, self.head.lock().await);
        Box::pin(turn.refresh()).await.map_err(|fault| fault.to_string())?;
        Ok(turn)
    }

    async fn store_offered(&self) -> Result<(), String> {
        let mut turn = self.begin().await?;
        let offered = self.memory().offered.clone();
        self.write(&mut turn.1, offered).await.map(drop).map_err(|fault| fault.to_string())
    }

    /// The changes since this revision.
    async fn read(&self, mut revision: u64) -> Result<Batch, Fault> {
        let (above, mut all) = (format!("{}/changes/", self.prefix), Batch::new());
        loop {
            let txn = Txn { then: vec![get_changed(&above, revision, FLEET_CHANGES_PAGE)], ..Txn::default() };
            let answer: TxnAnswer = self.client.call(&(&txn).into()).await?;
            let page = answer.ranges().next().unwrap_or_default().kvs;
            for entry in &page {
                let key = entry.key()?;
                let parts: Vec<_> = key.strip_prefix(&above).unwrap_or_default().splitn(3, '/').collect();
                // It may have been a deletion, so it must not be skipped.
                let ([kind, of, name], Ok(change)) = (&parts[..], serde_json::from_str(&entry.value()?))
                else {
                    return Err(Fault::Refused(format!(
                        "the key {key:?} is damaged; delete it, and repeat that change"
                    )));
                };
                all.insert((format!("{kind}/{of}"), (*name).to_owned()), change);
            }
            // A page can end among the changes of one revision.
            match page.get(FLEET_CHANGES_PAGE - 1).and_then(|last| last.mod_revision.parse().ok()) {
                Some(last) if last > revision => revision = last,
                _ => return Ok(all),
            }
        }
    }

    /// Returns false if another instance has written since `head`. The first changes may be stored then.
    async fn write(&self, head: &mut Head, batch: Batch) -> Result<bool, Fault> {
        let (head_key, mut batch) = (self.head_key(), Vec::from_iter(batch));
        batch.sort_by_key(|(_, change)| change.version);
        for part in batch.chunks(ETCD_OPERATIONS - 1) {
            let lineage =
                if head.lineage.is_empty() { Uuid::new_v4().to_string() } else { head.lineage.clone() };
            let mut then = vec![put(&head_key, &lineage)];
            for ((section, name), change) in part {
                then.push(put(&format!("{}/changes/{section}/{name}", self.prefix), &change.text()));
            }
            let txn = Txn { conditions: vec![unchanged(&head_key, &head.revision.to_string())], then };
            let answer: TxnAnswer = self.client.call(&(&txn).into()).await?;
            if !answer.succeeded {
                return Ok(false);
            }
            *head = Head { revision: answer.header.revision.parse().unwrap_or(0), lineage };
            self.memory().merge(part.iter().cloned());
        }
        Ok(true)
    }

    fn head_key(&self) -> String {
        format!("{}/changed", self.prefix)
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Turn<'_> {
    /// Stores the same changes in each section. Returns false if another instance came first, so that they have to be made again.
    pub(crate) async fn write(mut self, sections: &[String], changes: &Section) -> Result<bool, String> {
        let mut batch = Batch::new();
        for section in sections {
            for (before, (name, change)) in changes.iter().enumerate() {
                let key = (section.clone(), name.clone());
                self.0.memory().check_room(&key, change, before)?;
                batch.insert(key, change.clone());
            }
        }
        self.0.write(&mut self.1, batch).await.map_err(|fault| fault.to_string())
    }

    async fn refresh(&mut self) -> Result<(), Fault> {
        let Self(changes, known) = self;
        let found: Found = changes.client.call(&read(&changes.head_key())).await?;
        let entry = found.kvs.first();
        let revision = entry.map_or(ABSENT, |entry| &entry.mod_revision).parse().unwrap_or(0);
        let mut head =
            Head { revision, lineage: entry.map_or(Ok(String::new()), super::wire::Entry::value)? };
        if head == **known {
            return Ok(());
        }
        let continues = head.lineage == known.lineage && head.revision > known.revision;
        let read = changes.read(if continues { known.revision + 1 } else { 0 }).await?;
        let lost = if continues { Batch::new() } else { changes.memory().newer_than(&read) };
        changes.memory().merge(read);
        if !lost.is_empty() {
            tracing::warn!(
                "etcd has lost {} changes of users, ACLs or limits; they are stored again",
                lost.len()
            );
            head.lineage.clear();
            if !changes.write(&mut head, lost).await? {
                return Err(Fault::Refused("another instance stores lost changes; try again".into()));
            }
        }
        **known = head;
        Ok(())
    }
}

impl Change {
    fn text(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl Memory {
    fn is_newer(&self, (section, name): &(String, String), change: &Change) -> bool {
        self.sections
            .get(section)
            .and_then(|of| of.get(name))
            .is_none_or(|known| known.version < change.version)
    }

    fn merge(&mut self, stored: impl IntoIterator<Item = ((String, String), Change)>) {
        for (key, change) in stored {
            if self.offered.get(&key).is_some_and(|offered| offered.version <= change.version) {
                self.offered.remove(&key);
            }
            if self.is_newer(&key, &change) {
                Arc::make_mut(self.sections.entry(key.0).or_default()).insert(key.1, change);
            }
        }
    }

    fn newer_than(&self, stored: &Batch) -> Batch {
        let all = self.sections.iter().flat_map(|(section, of)| {
            of.iter().map(|(name, change)| ((section.clone(), name.clone()), change.clone()))
        });
        all.filter(|(key, own)| stored.get(key).is_none_or(|stored| stored.version < own.version)).collect()
    }

    /// `before`: further changes that are stored before this one.
    fn check_room(
        &self,
        (section, name): &(String, String),
        change: &Change,
        before: usize,
    ) -> Result<(), String> {
        if section.len() + name.len() + change.text().len() > FLEET_CHANGE {
            return Err(format!(
                "a change of {section} has more than {FLEET_CHANGE} bytes; use shorter names"
            ));
        }
        let most = if change.value.is_some() { FLEET_CHANGES } else { 2 * FLEET_CHANGES };
        match self.sections.get(section).filter(|of| !of.contains_key(name) && of.len() + before >= most) {
            Some(_) => Err(format!(
                "the fleet keeps at most {most} changes of {section}; see \"Users and ACLs\" in docs/reference/fleet.md"
            )),
            None => Ok(()),
        }
    }
}

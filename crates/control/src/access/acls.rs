//! The ACLs of a virtual cluster: a file that is read again when it changes, and written when clients change the ACLs.

use crate::{
    access::{
        audit::{self, Audit},
        shared::{
            InForce, SharedFile,
            formats::{Format, acls_of, lines_of_acls},
        },
    },
    clock::Clock,
    state::changes::Changes,
    tasks::{Tasks, spawn_blocking},
    text_file,
};
use pointsman_core::{
    access::acl::{AclsCell, Change, Client, Entry, Keeper},
    config::{AclRules, ConfigErrors, acls},
    limits,
};
use pointsman_socket::tls::Stamp;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{MissedTickBehavior, interval},
};

/// Time between two checks of the file. Each check also logs denied requests.
const LOOK: Duration = Duration::from_secs(1);

/// Why a file has no ACLs.
#[derive(Debug, thiserror::Error)]
pub enum AclsFault {
    /// The file cannot be read.
    #[error("{0} cannot be read: {1}")]
    Unreadable(PathBuf, io::Error),
    /// The file has faults.
    #[error("{0}")]
    Invalid(ConfigErrors),
}

/// Reads an ACL file. Returns its text and the ACLs.
///
/// # Errors
/// The file cannot be read, or has faults.
pub fn read(path: &Path) -> Result<(String, BTreeSet<Entry>), AclsFault> {
    let text = text_file::read_up_to(path, limits::MAX_ACLS_FILE);
    let text = text.map_err(|error| AclsFault::Unreadable(path.to_owned(), error))?;
    let entries = acls::parse(&text, &path.display().to_string()).map_err(AclsFault::Invalid)?;
    Ok((text, entries))
}

/// Reads the ACLs now, and again whenever the file changes. While the file is invalid, the last valid content applies;
/// before that only super users have rights.
pub(crate) fn watch(
    name: Arc<str>,
    rules: &AclRules,
    fleet: Option<&Arc<Changes>>,
    audit: &Arc<Audit>,
    clock: Clock,
    tasks: &Tasks,
) -> Arc<AclsCell> {
    let AclRules { acls_file, super_users, open, writable } = rules.clone();
    let (sender, mut changes) = mpsc::unbounded_channel();
    let keeper =
        writable.then(|| -> Keeper { Box::new(move |change, client| drop(sender.send((change, client)))) });
    let cell = Arc::new(AclsCell::new(super_users, open, keeper));
    let shared =
        fleet.filter(|_| writable).map(|changes| SharedFile::watch(Format::Acls, &acls_file, changes, tasks));
    let mut in_force = shared.as_ref().map(|shared| shared.subscribe());
    let mut file = RulesFile {
        shared,
        name,
        seen: Stamp::of(&acls_file),
        path: acls_file,
        cell: cell.clone(),
        audit: audit.clone(),
    };
    match &mut in_force {
        Some(in_force) => take_shared(&file.name, &cell, &in_force.borrow_and_update()),
        None => file.take(read(&file.path), "only super users may do anything"),
    }
    tasks.spawn(async move {
        let mut looks = interval(LOOK);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                Some((change, client)) = changes.recv() => file.change(change, client).await,
                Some(new) = next_shared(in_force.as_mut()) => {
                    let (name, cell) = (file.name.clone(), file.cell.clone());
                    drop(spawn_blocking(move || take_shared(&name, &cell, &new)).await);
                }
                _ = looks.tick() => {
                    file.look().await;
                    for refusals in file.cell.denials.due(clock.now()) {
                        tracing::warn!("virtual cluster {}: {refusals}", file.name);
                    }
                }
            }
        }
    });
    cell
}

async fn next_shared(in_force: Option<&mut tokio::sync::watch::Receiver<InForce>>) -> Option<InForce> {
    let in_force = in_force?;
    in_force.changed().await.ok()?;
    Some(in_force.borrow_and_update().clone())
}

fn take_shared(name: &str, cell: &AclsCell, InForce { lines, fault }: &InForce) {
    match lines.as_deref().map(acls_of) {
        Some(Ok(entries)) => {
            let count = entries.len();
            if cell.store(entries) {
                tracing::info!("virtual cluster {name}: {count} ACLs are in force");
            }
        }
        Some(Err(why)) => cell.set_fault(format!("an ACL in etcd cannot be read: {why}")),
        None => {}
    }
    fault.iter().for_each(|fault| cell.set_fault(fault.clone()));
}

struct RulesFile {
    /// In a fleet it reads and writes the file.
    shared: Option<Arc<SharedFile>>,
    name: Arc<str>,
    path: PathBuf,
    seen: Option<Stamp>,
    cell: Arc<AclsCell>,
    audit: Arc<Audit>,
}

impl RulesFile {
    async fn look(&mut self) {
        let now = Stamp::of(&self.path);
        if now == self.seen || self.shared.is_some() {
            return;
        }
        let path = self.path.clone();
        let Ok(read) = spawn_blocking(move || read(&path)).await else { return };
        if Stamp::of(&self.path) != now {
            // The file is being written.
            return;
        }
        self.seen = now;
        self.take(read, "the last valid content stays in force");
    }

    /// `otherwise`: what applies while the file is invalid.
    fn take(&self, read: Result<(String, BTreeSet<Entry>), AclsFault>, otherwise: &str) {
        match read {
            Ok((_, entries)) => {
                let count = entries.len();
                if self.cell.store(entries) {
                    tracing::info!("virtual cluster {}: {count} ACLs are in force", self.name);
                }
            }
            Err(fault) => {
                let fault = fault.to_string().replace('\n', "; ");
                tracing::error!("virtual cluster {}: {fault}; {otherwise}", self.name);
                self.cell.set_fault(fault);
            }
        }
    }

    async fn change(&mut self, mut change: Box<dyn Change>, client: Client) {
        let (path, shared) = (self.path.clone(), self.shared.clone());
        let changing = spawn_blocking(move || {
            let changed = match shared {
                Some(shared) => shared.change(|lines| {
                    let stored = apply(&acls_of(lines)?, change.as_mut())?;
                    Ok((lines_of_acls(&stored.entries), stored))
                }),
                None => store(&path, change.as_mut()),
            };
            (change, changed)
        });
        // After a panic the change has been dropped, which answers the client.
        let Ok((change, changed)) = changing.await else { return };
        let after = changed.as_ref().map_or(Value::Null, Stored::words);
        let stored = changed.map(|Stored { entries, .. }| {
            let count = entries.len();
            tracing::info!("virtual cluster {}: a client has changed the ACLs, {count} now", self.name);
            self.cell.store(entries);
        });
        if let Err(fault) = &stored {
            tracing::error!("virtual cluster {}: the ACLs cannot be changed: {fault}", self.name);
        }
        let audited = audit::Change { after, error: stored.clone().err(), ..audit::Change::default() };
        let entry = audit::Entry::of(format!("ACLs of virtual cluster {}", self.name), audited);
        self.audit.done(&entry.by(client.principal, client.host)).await;
        change.done(stored);
    }
}

/// ACLs after a change, with the difference.
struct Stored {
    entries: BTreeSet<Entry>,
    added: Vec<Entry>,
    removed: Vec<Entry>,
}

impl Stored {
    /// The changes for the audit log, in the syntax of the file.
    fn words(&self) -> Value {
        let lines = |entries: &[Entry]| -> Vec<String> {
            let text = if entries.is_empty() { String::new() } else { acls::written(entries, "") };
            text.lines().map(|line| line.trim_start_matches("- ").to_owned()).collect()
        };
        json!({ "added": lines(&self.added), "removed": lines(&self.removed) })
    }
}

/// Writes changed ACLs to the file. Changes that somebody else has made to the file are kept.
fn store(path: &Path, change: &mut dyn Change) -> Result<Stored, String> {
    let _lock =
        text_file::lock(path).map_err(|error| format!("{} cannot be changed: {error}", path.display()))?;
    let (text, before) = read(path).map_err(|fault| fault.to_string())?;
    let stored = apply(&before, change)?;
    text_file::replace(path, &acls::written(&stored.entries, &text))
        .map_err(|error| format!("{} cannot be written: {error}", path.display()))?;
    Ok(stored)
}

fn apply(before: &BTreeSet<Entry>, change: &mut dyn Change) -> Result<Stored, String> {
    let mut entries = before.clone();
    change.make(&mut entries);
    if entries.len() > limits::ACLS {
        return Err(format!("{} ACLs, more than {}; use prefixed patterns", entries.len(), limits::ACLS));
    }
    let (added, removed) = (&entries - before, before - &entries);
    Ok(Stored { entries, added: added.into_iter().collect(), removed: removed.into_iter().collect() })
}

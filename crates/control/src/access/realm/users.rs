//! Changes of the users file by clients.

use crate::{
    access::{
        audit::{Audit, Change, Entry},
        shared::{
            SharedFile,
            formats::{lines_of_users, users_of},
        },
    },
    tasks::spawn_blocking,
    text_file,
};
use pointsman_core::{
    access::{
        acl::USER,
        auth::{
            login::UserStore,
            manage::{Changes, UsersRequest},
            users::{Users, edited},
        },
    },
    limits::MAX_CONFIG,
};
use serde_json::json;
use std::{path::Path, sync::Arc};
use tokio::runtime::Handle;

/// The users file of one virtual cluster.
#[derive(Debug, Clone)]
pub(super) struct UsersFile {
    virtual_cluster: Arc<str>,
    path: Arc<Path>,
    /// In a fleet it reads and writes the file.
    shared: Option<Arc<SharedFile>>,
    audit: Arc<Audit>,
}

impl UserStore for UsersFile {
    fn handle(&self, mut request: UsersRequest) {
        let (file, runtime) = (self.clone(), Handle::current());
        drop(spawn_blocking(move || {
            let carried_out = file.carry_out(&mut request);
            if let Err(why) = &carried_out {
                let (name, path) = (&file.virtual_cluster, file.path.display());
                tracing::error!("virtual cluster {name}: {path}: {why}; no user was changed");
            }
            if let Some(entry) = file.entry(&request, &carried_out) {
                runtime.block_on(file.audit.done(&entry));
            }
            request.done(carried_out.map(drop));
        }));
    }
}

/// Names of users.
#[derive(Debug, Default)]
struct Changed {
    /// They have other passwords.
    set: Vec<String>,
    removed: Vec<String>,
}

impl UsersFile {
    pub(super) fn new(
        virtual_cluster: Arc<str>,
        path: &Path,
        shared: Option<Arc<SharedFile>>,
        audit: Arc<Audit>,
    ) -> Self {
        Self { virtual_cluster, path: path.into(), shared, audit }
    }

    /// For the audit log, if something was to be changed.
    fn entry(&self, request: &UsersRequest, carried_out: &Result<Changed, String>) -> Option<Entry> {
        let change = match carried_out {
            Ok(Changed { set, removed }) if set.is_empty() && removed.is_empty() => return None,
            Ok(Changed { set, removed }) => {
                Change { after: json!({ "set": set, "removed": removed }), ..Change::default() }
            }
            Err(_) if !request.changes() => return None,
            Err(why) => Change { error: Some(why.clone()), ..Change::default() },
        };
        let entry = Entry::of(format!("users of virtual cluster {}", self.virtual_cluster), change);
        Some(entry.by(format!("{USER}{}", request.client()).into(), request.host()))
    }

    fn change_file(&self, request: &mut UsersRequest) -> Result<Changes, String> {
        let _lock = text_file::lock(&self.path)
            .map_err(|error| format!("the users file cannot be changed: {error}"))?;
        let text =
            text_file::read(&self.path).map_err(|error| format!("the users file cannot be read: {error}"))?;
        let users = Users::parse(&text).map_err(|faults| {
            let faults: Vec<_> = faults.iter().map(ToString::to_string).collect();
            format!("the users file has faults: {}", faults.join("; "))
        })?;
        let changes = request.apply(&users);
        if changes.is_empty() {
            return Ok(changes);
        }
        let text = changes.iter().fold(text, |text, (name, user)| edited(&text, name, user.as_ref()));
        if text.len() > MAX_CONFIG {
            return Err(format!("the users file would have more than {MAX_CONFIG} bytes"));
        }
        text_file::replace(&self.path, &text)
            .map_err(|error| format!("the users file cannot be written: {error}"))?;
        Ok(changes)
    }

    fn carry_out(&self, request: &mut UsersRequest) -> Result<Changed, String> {
        let changes = match &self.shared {
            Some(shared) => change_fleet(shared, request)?,
            None => self.change_file(request)?,
        };
        let mut changed = Changed::default();
        for (name, user) in changes {
            let what = if user.is_some() { "has another password" } else { "is removed" };
            tracing::info!(
                "virtual cluster {}: user {name} {what}, by {}",
                self.virtual_cluster,
                request.client()
            );
            let names = if user.is_some() { &mut changed.set } else { &mut changed.removed };
            names.push(name);
        }
        Ok(changed)
    }
}

fn change_fleet(shared: &SharedFile, request: &mut UsersRequest) -> Result<Changes, String> {
    if !request.changes() {
        return Ok(request.apply(&users_of(&*shared.lines()?)?));
    }
    shared.change(|before| {
        let mut users = users_of(before)?;
        let changes = request.apply(&users);
        for (name, user) in changes.clone() {
            match user {
                Some(user) => users.0.insert(name, user),
                None => users.0.remove(&name),
            };
        }
        let after = lines_of_users(users);
        if after.len() > before.len() && after.values().map(String::len).sum::<usize>() > MAX_CONFIG {
            return Err(format!("the users file would have more than {MAX_CONFIG} bytes"));
        }
        Ok((after, changes))
    })
}

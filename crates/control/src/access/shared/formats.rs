//! The files of users and of ACLs as lines with names.

use super::merge::{Lines, differing};
use pointsman_core::{
    access::{
        acl::Entry,
        auth::users::{Users, edited},
    },
    config::{Security, acls},
    limits::{MAX_ACLS_FILE, MAX_CONFIG},
};
use std::{collections::BTreeSet, path::Path};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Format {
    Users,
    Acls,
}

impl Format {
    /// The word in keys of etcd.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Users => "users",
            Self::Acls => "acls",
        }
    }

    /// The file of a virtual cluster, if a fleet shares its changes.
    pub(super) fn path(self, of: &Security) -> Option<&Path> {
        match self {
            Self::Users => of.sasl.as_ref()?.users_file.as_deref(),
            Self::Acls => {
                of.authorization.rules().filter(|rules| rules.writable).map(|rules| &*rules.acls_file)
            }
        }
    }

    pub(super) fn max_bytes(self) -> usize {
        match self {
            Self::Users => MAX_CONFIG,
            Self::Acls => MAX_ACLS_FILE,
        }
    }

    pub(super) fn parse(self, text: &str) -> Result<Lines, String> {
        match self {
            Self::Users => parse_users(text).map(lines_of_users),
            Self::Acls => parse_acls(text).map(|entries| lines_of_acls(&entries)),
        }
    }

    /// The text of a file with other lines.
    pub(super) fn rewritten(self, text: &str, [before, after]: [&Lines; 2]) -> Result<String, String> {
        match self {
            _ if before == after => Ok(text.into()),
            Self::Users => {
                let Users(users) = users_of(after)?;
                Ok(differing(before, after)
                    .fold(text.into(), |text: String, name| edited(&text, name, users.get(name))))
            }
            Self::Acls => Ok(acls::written(&acls_of(after)?, text)),
        }
    }
}

pub(crate) fn lines_of_users(users: Users) -> Lines {
    users.0.into_iter().map(|user| (user.0.clone(), Users([user].into()).to_string())).collect()
}

pub(crate) fn users_of(lines: &Lines) -> Result<Users, String> {
    parse_users(&lines.values().map(String::as_str).collect::<String>())
}

/// The name of an ACL is its line, so that text must be the same in every release.
pub(crate) fn lines_of_acls(entries: &BTreeSet<Entry>) -> Lines {
    entries.iter().map(|entry| (acls::written([entry], "").trim_end().into(), String::new())).collect()
}

pub(crate) fn acls_of(lines: &Lines) -> Result<BTreeSet<Entry>, String> {
    // One by one: together they can be longer than a file, which has lists of names.
    lines.keys().try_fold(BTreeSet::new(), |mut all, line| {
        all.extend(parse_acls(line)?);
        Ok(all)
    })
}

fn parse_users(text: &str) -> Result<Users, String> {
    Users::parse(text).map_err(|faults| faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
}

fn parse_acls(text: &str) -> Result<BTreeSet<Entry>, String> {
    acls::parse(text, "line").map_err(|faults| faults.to_string().replace('\n', "; "))
}

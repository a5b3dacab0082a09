//! The list of ACLs in force, and whether they let a principal do something.

use super::query::{Query, Source, decode};
use pointsman_core::{
    access::acl::{CLUSTER, Entry, Operation, Resource, typed_principal},
    limits::LIST_NAMES,
    snapshot::VirtualCluster,
};
use schemars::JsonSchema;
use serde::Serialize;
use std::{
    collections::BTreeMap,
    fmt::Display,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

const PARAMETERS: [&str; 5] = ["principal", "operation", "resource_type", "resource", "host"];

/// One page of ACLs.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Acls")]
pub(crate) struct Page {
    /// Rows on all pages.
    total: usize,
    acls: Vec<Acl>,
}

/// One ACL, in the words of Kafka's tools.
#[derive(Serialize, JsonSchema)]
struct Acl {
    virtual_cluster: Arc<str>,
    principal: String,
    host: String,
    permission: &'static str,
    operation: &'static str,
    resource_type: &'static str,
    pattern: &'static str,
    resource: String,
}

/// May this principal do that?
pub(crate) struct Question {
    principal: String,
    host: IpAddr,
    operation: Operation,
    resource: Resource,
    name: String,
}

/// Whether Pointsman lets a request pass. The cluster may have ACLs of its own.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "AclVerdict")]
pub(crate) struct Verdict {
    allowed: bool,
    /// With its type.
    principal: String,
    /// The client's address.
    host: IpAddr,
    /// Why, in words.
    reason: &'static str,
    /// At most 20 of the ACLs that decide it.
    acls: Vec<Acl>,
}

pub(crate) fn list(sources: &[Source<'_>], query: &Query) -> Page {
    let all: Vec<_> =
        sources.iter().filter_map(|(of, _)| Some((&of.name, of.acls.as_ref()?.load()))).collect();
    let mut rows: Vec<(&Arc<str>, &Entry)> = Vec::new();
    for (name, acls) in &all {
        let found =
            acls.entries.iter().filter(|entry| query.finds(&entry.principal) || query.finds(&entry.name));
        rows.extend(found.map(|entry| (*name, entry)));
    }
    Page {
        total: rows.len(),
        acls: query.page(
            rows,
            |a, b| (&a.1.principal, a).cmp(&(&b.1.principal, b)),
            |row| show(row.0, row.1),
        ),
    }
}

impl Question {
    /// Parses a query string. The error is for the caller of the API.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut given = BTreeMap::new();
        for pair in text.split('&').filter(|pair| !pair.is_empty()) {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            if !PARAMETERS.contains(&key) {
                return Err(format!("unknown parameter {key:?}; expected one of {}", PARAMETERS.join(", ")));
            }
            given.insert(key, decode(value).ok_or_else(|| format!("{key}: expected percent-encoded UTF-8"))?);
        }
        given.retain(|_, value| !value.is_empty());
        let required = |key: &str| given.get(key).cloned().ok_or_else(|| format!("missing parameter {key}"));
        let resource = Resource::named(&required("resource_type")?);
        let resource = resource.ok_or_else(|| expected("resource_type", Resource::ALL))?;
        let operation =
            Operation::named(&required("operation")?).filter(|it| resource.operations().contains(it));
        let host = given.get("host").map_or(Ok(Ipv4Addr::LOCALHOST.into()), |host| host.parse());
        Ok(Self {
            principal: required("principal")?,
            host: host.map_err(|_| "host: expected an IP address")?,
            operation: operation.ok_or_else(|| expected("operation", resource.operations()))?,
            resource,
            name: if resource == Resource::Cluster { CLUSTER.into() } else { required("resource")? },
        })
    }

    /// Asks the same rights as a session does.
    pub(crate) fn answer(self, of: &VirtualCluster) -> Verdict {
        let Self { principal, host, operation, resource, name } = self;
        let acls = of.acls.as_ref().map(|cell| cell.load()).unwrap_or_default();
        let principal = typed_principal(&acls.entries, &principal);
        let (rights, mut deciding) = (acls.rights(&principal, host), Vec::new());
        let (allowed, reason) = if resource.is_reserved(&name) {
            (false, "the name is reserved for Pointsman")
        } else if of.acls.is_none() {
            (true, "the virtual cluster has no ACLs")
        } else if rights.is_everything() {
            (true, "it is a super user")
        } else {
            deciding = acls.reasons(&principal, host, operation, resource, &name);
            match (rights.allows(operation, resource, &name), deciding.is_empty()) {
                (true, true) => {
                    (true, "no ACL names the resource, and allow_everyone_if_no_acl_found is set")
                }
                (true, false) => (true, "an ACL allows it"),
                (false, true) => (false, "no ACL allows it"),
                (false, false) => (false, "an ACL denies it"),
            }
        };
        let acls = deciding.into_iter().take(LIST_NAMES).map(|entry| show(&of.name, entry)).collect();
        Verdict { allowed, principal, host, reason, acls }
    }
}

fn expected(key: &str, words: &[impl Display]) -> String {
    let words: Vec<String> = words.iter().map(ToString::to_string).collect();
    format!("{key}: expected one of {}", words.join(", "))
}

fn show(virtual_cluster: &Arc<str>, entry: &Entry) -> Acl {
    Acl {
        virtual_cluster: virtual_cluster.clone(),
        principal: entry.principal.clone(),
        host: entry.host.clone(),
        permission: entry.permission.word(),
        operation: entry.operation.word(),
        resource_type: entry.resource.word(),
        pattern: entry.pattern.word(),
        resource: entry.name.clone(),
    }
}

//! The comparison of two clusters' own ACLs and quotas, which readiness and `copy.access` share.

use crate::kafka::admin::access::{Entity, Quota};
use pointsman_core::{
    access::acl::{ANY, Entry, Operation, Pattern, Permission, Resource, USER},
    config::{ClusterAccess, ClusterSasl},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The principal that stands for all users.
pub(crate) const EVERYBODY: &str = "User:*";

/// The principals that each cluster has for itself. Their ACLs, quotas and users are neither compared nor copied.
#[derive(Debug, Clone, Default)]
pub(crate) struct LocalPrincipals(pub(crate) BTreeSet<String>);

/// One value of a quota on which two clusters disagree.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct QuotaDifference {
    pub(crate) entity: Entity,
    pub(crate) key: String,
    /// The value on the active cluster.
    pub(crate) wanted: Option<f64>,
    /// The value on the standby.
    pub(crate) found: Option<f64>,
}

impl LocalPrincipals {
    /// Pointsman's own, `local_principals`, and the users of `credentials` that are not the same on all clusters of the chain.
    pub(crate) fn configured(chain: &[&ClusterAccess]) -> Self {
        let mut all = BTreeSet::new();
        for cluster in chain {
            all.extend(cluster.own_principal().into_iter().chain(cluster.local_principals.iter().cloned()));
            // With `principal` that is another name, which a SCRAM user may still have.
            all.extend(cluster.sasl.as_ref().and_then(ClusterSasl::principal));
            for (client, login) in &cluster.credentials {
                let differs = |other: &&ClusterAccess| {
                    other.credentials.get(client).and_then(ClusterSasl::principal) != login.principal()
                };
                all.extend(login.principal().filter(|_| chain.iter().any(differs)));
            }
        }
        Self(all)
    }

    /// Adds the principals of brokers: those that these ACLs allow `CLUSTER_ACTION`.
    pub(crate) fn with_brokers<'a>(&self, acls: impl IntoIterator<Item = &'a Entry>) -> Self {
        let brokers = allowed_on_cluster(acls, Operation::ClusterAction).map(str::to_owned);
        Self(self.0.iter().cloned().chain(brokers).collect())
    }

    pub(crate) fn has_user(&self, name: &str) -> bool {
        self.0.contains(&format!("{USER}{name}"))
    }

    /// The compared ACLs that only the first cluster has.
    pub(crate) fn only_in<'a>(&self, one: &'a BTreeSet<Entry>, other: &'a BTreeSet<Entry>) -> Vec<&'a Entry> {
        one.difference(other).filter(|entry| !self.0.contains(&entry.principal)).collect()
    }

    /// Quotas of addresses are left out, because those belong to a site.
    pub(crate) fn quota_differences(&self, active: &[Quota], standby: &[Quota]) -> Vec<QuotaDifference> {
        let mut all = BTreeMap::<_, [Option<f64>; 2]>::new();
        for (side, quotas) in [active, standby].into_iter().enumerate() {
            for Quota { entity, values } in quotas {
                if !entity.contains_key("ip") && !user(entity).is_some_and(|name| self.has_user(name)) {
                    for (key, value) in values {
                        all.entry((entity, key)).or_default()[side] = Some(*value);
                    }
                }
            }
        }
        all.into_iter()
            .filter(|(_, [wanted, found])| wanted.map(f64::to_bits) != found.map(f64::to_bits))
            .map(|((entity, key), [wanted, found])| QuotaDifference {
                entity: entity.clone(),
                key: key.clone(),
                wanted,
                found,
            })
            .collect()
    }
}

/// `producer_byte_rate of user alice: none instead of 1000`.
impl fmt::Display for QuotaDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of", self.key)?;
        for (kind, name) in self.entity.iter().rev() {
            write!(f, " {kind} {}", name.as_deref().unwrap_or("<default>"))?;
        }
        let [found, wanted] =
            [self.found, self.wanted].map(|value| value.map_or("none".into(), |value| value.to_string()));
        write!(f, ": {found} instead of {wanted}")
    }
}

/// The single principals with an ACL for exactly this operation.
pub(crate) fn allowed_on_cluster<'a>(
    acls: impl IntoIterator<Item = &'a Entry>,
    operation: Operation,
) -> impl Iterator<Item = &'a str> {
    let wanted = (Resource::Cluster, operation, Permission::Allow);
    acls.into_iter()
        .filter(move |entry| (entry.resource, entry.operation, entry.permission) == wanted)
        .map(|entry| entry.principal.as_str())
        .filter(|principal| *principal != EVERYBODY)
}

/// `None`: the entity has no user, or the default one.
pub(crate) fn user(entity: &Entity) -> Option<&str> {
    entity.get("user")?.as_deref()
}

/// `ALLOW User:alice READ on TOPIC orders`.
pub(crate) fn acl_text(
    Entry { resource, pattern, name, principal, host, operation, permission }: &Entry,
) -> String {
    let prefix = if *pattern == Pattern::Prefixed { "prefix " } else { "" };
    let from = if host == ANY { String::new() } else { format!(" from {host}") };
    format!("{permission} {principal} {operation} on {resource} {prefix}{name}{from}")
}

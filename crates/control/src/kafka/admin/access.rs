//! A cluster's own ACLs, quotas and users.

use super::{ANY, Admin, CallError};
use pointsman_core::{
    access::acl::{Entry, Operation, Pattern, Permission, Resource},
    support::error::SECURITY_DISABLED,
};
use pointsman_wire::{ApiKey, Struct, Value};
use std::collections::{BTreeMap, BTreeSet};

/// In each enum of a filter.
const EVERY: i8 = 1;

/// See [`Quota::entity`].
pub(crate) type Entity = BTreeMap<String, Option<String>>;

/// The quotas of one entity.
#[derive(Debug, Clone, PartialEq)]
pub struct Quota {
    /// Its name for each of `user`, `client-id` and `ip` that it has; `None`: the default.
    pub entity: BTreeMap<String, Option<String>>,
    /// By keys such as `producer_byte_rate`.
    pub values: BTreeMap<String, f64>,
}

impl Admin<'_> {
    /// `None`: the cluster has no authorizer.
    pub(crate) async fn acls(&mut self) -> Result<Option<BTreeSet<Entry>>, CallError> {
        let mut filter = Struct::new();
        for field in ["ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"] {
            filter.set(field, EVERY);
        }
        for field in ["ResourceNameFilter", "PrincipalFilter", "HostFilter"] {
            filter.set(field, Value::Null);
        }
        let answer = match self.call(ApiKey::DESCRIBE_ACLS, 1..=i16::MAX, filter).await {
            Err(CallError::Code { code: SECURITY_DISABLED, .. }) => return Ok(None),
            answer => answer?,
        };
        let all =
            answer.structs("Resources").flat_map(|of| of.structs("Acls").map(move |rule| entry(of, rule)));
        // A kind that is unknown here concerns no request that Pointsman passes on.
        Ok(Some(all.flatten().collect()))
    }

    pub(crate) async fn quotas(&mut self) -> Result<Vec<Quota>, CallError> {
        let answer = self.call(ApiKey::DESCRIBE_CLIENT_QUOTAS, ANY, Struct::new()).await?;
        let name =
            |of: &Struct| (of.str("EntityType").to_owned(), of.opt_str("EntityName").map(str::to_owned));
        let value = |of: &Struct| match of.get("Value") {
            Value::Float(number) => Some((of.str("Key").to_owned(), *number)),
            _ => None,
        };
        let quota = |of: &Struct| Quota {
            entity: of.structs("Entity").map(name).collect(),
            values: of.structs("Values").filter_map(value).collect(),
        };
        Ok(answer.structs("Entries").map(quota).collect())
    }

    pub(crate) async fn scram_users(&mut self) -> Result<BTreeSet<String>, CallError> {
        let all = Struct::new().with("Users", Value::Null);
        let answer = self.call(ApiKey::DESCRIBE_USER_SCRAM_CREDENTIALS, ANY, all).await?;
        Ok(answer.structs("Results").map(|user| user.str("User").to_owned()).collect())
    }

    /// After an error some of them may exist.
    pub(crate) async fn create_acls(&mut self, entries: &[&Entry]) -> Result<(), CallError> {
        let fields = ["ResourceType", "ResourcePatternType", "ResourceName", "Principal", "Host"];
        let request = Struct::new().with("Creations", encoded(entries, fields));
        self.call(ApiKey::CREATE_ACLS, 1..=i16::MAX, request).await.map(drop)
    }

    /// Deletes exactly these: in a filter, `*` and `ALL` match only themselves.
    pub(crate) async fn delete_acls(&mut self, entries: &[&Entry]) -> Result<(), CallError> {
        let fields = [
            "ResourceTypeFilter",
            "PatternTypeFilter",
            "ResourceNameFilter",
            "PrincipalFilter",
            "HostFilter",
        ];
        let request = Struct::new().with("Filters", encoded(entries, fields));
        self.call(ApiKey::DELETE_ACLS, 1..=i16::MAX, request).await.map(drop)
    }

    /// Sets one value, or with `None` removes it.
    pub(crate) async fn set_quota(
        &mut self,
        entity: &Entity,
        key: &str,
        value: Option<f64>,
    ) -> Result<(), CallError> {
        let names = entity.iter().map(|(kind, name)| {
            Struct::new().with("EntityType", kind.as_str()).with("EntityName", name.as_deref())
        });
        let change = Struct::new()
            .with("Key", key)
            .with("Value", value.unwrap_or_default())
            .with("Remove", value.is_none());
        let entry = Struct::new().with("Entity", Vec::from_iter(names)).with("Ops", vec![change]);
        self.call(ApiKey::ALTER_CLIENT_QUOTAS, ANY, Struct::new().with("Entries", vec![entry]))
            .await
            .map(drop)
    }
}

fn encoded(entries: &[&Entry], [resource, pattern, name, principal, host]: [&'static str; 5]) -> Vec<Struct> {
    let encode = |entry: &&Entry| {
        Struct::new()
            .with(resource, entry.resource.code())
            .with(pattern, entry.pattern.code())
            .with(name, entry.name.as_str())
            .with(principal, entry.principal.as_str())
            .with(host, entry.host.as_str())
            .with("Operation", entry.operation.code())
            .with("PermissionType", entry.permission.code())
    };
    entries.iter().map(encode).collect()
}

fn entry(resource: &Struct, rule: &Struct) -> Option<Entry> {
    let code = |of: &Struct, field| i8::try_from(of.int(field)).ok();
    Some(Entry {
        resource: Resource::coded(code(resource, "ResourceType")?)?,
        pattern: Pattern::coded(code(resource, "PatternType")?)?,
        name: resource.str("ResourceName").into(),
        principal: rule.str("Principal").into(),
        host: rule.str("Host").into(),
        operation: Operation::coded(code(rule, "Operation")?)?,
        permission: Permission::coded(code(rule, "PermissionType")?)?,
    })
}

//! A cluster's own ACLs and quotas.

use super::{ANY, Admin, CallError};
use pointsman_core::access::acl::{Entry, Operation, Pattern, Permission, Resource};
use pointsman_wire::{ApiKey, Struct, Value};
use std::collections::{BTreeMap, BTreeSet};

const SECURITY_DISABLED: i16 = 54;
/// In each enum of a filter.
const EVERY: i8 = 1;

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

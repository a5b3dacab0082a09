//! DescribeClientQuotas and AlterClientQuotas (KIP-546) on Pointsman's limits, for `kafka-configs.sh` and similar tools.
//!
//! Kafka's default entity is the pattern `*`. Limits with a topic, a prefix or a shared budget have no equivalent, and are not listed.

use super::{Traffic, label};
use crate::{
    access::acl::USER,
    config::traffic::{Limit, NamePattern, Quantity, Selector},
    support::error,
};
use pointsman_wire::value::{Struct, Value};
use std::collections::{BTreeMap, BTreeSet};

const KEYS: [(&str, Quantity); 2] =
    [("producer_byte_rate", Quantity::Produce), ("consumer_byte_rate", Quantity::Fetch)];

/// Names by entity type; `None`: the default.
type Entity<'a> = BTreeMap<&'static str, Option<&'a str>>;

pub(crate) fn describe(traffic: &Traffic, request: &Struct) -> Struct {
    let mut kinds = BTreeSet::new();
    // As in Kafka. Each component is compared with each limit.
    if !request.structs("Components").all(|component| kinds.insert(component.str("EntityType"))) {
        let refusal = Struct::new().with("ErrorCode", error::INVALID_REQUEST);
        return refusal.with("ErrorMessage", "the filter names an entity type twice");
    }
    let rules = traffic.rules();
    let mut found: BTreeMap<Entity<'_>, BTreeMap<&str, u64>> = BTreeMap::new();
    for limit in rules.limits.iter().map(|active| &active.limit) {
        let Some(entity) = entity(limit).filter(|entity| matches(entity, request)) else { continue };
        for (key, quantity) in KEYS {
            if let Some(value) = limit.values[quantity as usize] {
                found.entry(entity.clone()).or_default().entry(key).or_insert(value);
            }
        }
    }
    let entries = found.into_iter().map(|(entity, values)| {
        let parts = entity.into_iter().map(|(kind, name)| {
            Struct::new().with("EntityType", kind).with("EntityName", name.map_or(Value::Null, Value::from))
        });
        let values = values
            .into_iter()
            .map(|(key, n)| Struct::new().with("Key", key).with("Value", Value::Float(n as f64)));
        Struct::new().with("Entity", parts.collect::<Vec<_>>()).with("Values", values.collect::<Vec<_>>())
    });
    Struct::new().with("Entries", entries.collect::<Vec<_>>())
}

fn entity(limit: &Limit) -> Option<Entity<'_>> {
    let Selector { principal, client_id, topic } = &limit.selector;
    let user = principal.as_ref().and_then(|NamePattern(name)| Some(("user", name.strip_prefix(USER)?)));
    let names = user.into_iter().chain(client_id.as_ref().map(|NamePattern(name)| ("client-id", &**name)));
    let entity: Entity<'_> = names.map(|(kind, name)| (kind, (name != "*").then_some(name))).collect();
    let has_prefix = entity.values().flatten().any(|name| name.ends_with('*'));
    (topic.is_none() && !limit.shared && !has_prefix && !entity.is_empty()).then_some(entity)
}

fn matches(entity: &Entity<'_>, request: &Struct) -> bool {
    let fits = |component: &Struct| {
        entity.get(component.str("EntityType")).is_some_and(|name| match component.int("MatchType") {
            0 => *name == Some(component.str("Match")),
            1 => name.is_none(),
            _ => true,
        })
    };
    request.structs("Components").all(fits)
        && (!request.bool("Strict") || request.array("Components").len() == entity.len())
}

/// Calls `changed` with the former and the new limit of each entry that it has applied.
pub(crate) fn alter(traffic: &Traffic, request: &Struct, changed: &dyn Fn(&Limit, &Limit)) -> Struct {
    let apply = |(number, entry): (usize, &Struct)| {
        if number >= crate::limits::TRAFFIC_RULES {
            return Err("too many entries in one request".to_owned());
        }
        let selector = selector(entry)?;
        let changes = entry.structs("Ops").map(change).collect::<Result<Vec<_>, _>>()?;
        if !request.bool("ValidateOnly") {
            let mut edited = None;
            traffic.edit_limit(&selector, |limit| {
                let before = limit.clone();
                changes.iter().for_each(|(quantity, value)| limit.values[*quantity as usize] = *value);
                edited = Some((before, limit.clone()));
            })?;
            if let Some((before, after)) = edited {
                changed(&before, &after);
            }
        }
        Ok(())
    };
    let results = request.structs("Entries").enumerate().map(|(number, entry)| {
        let result = Struct::new().with("Entity", entry.get("Entity").clone());
        match apply((number, entry)) {
            Ok(()) => result.with("ErrorMessage", Value::Null),
            Err(why) => result.with("ErrorCode", error::INVALID_REQUEST).with("ErrorMessage", &*why),
        }
    });
    Struct::new().with("Entries", results.collect::<Vec<_>>())
}

fn selector(entry: &Struct) -> Result<Selector, String> {
    let mut json = serde_json::Map::new();
    for part in entry.structs("Entity") {
        let name = part.opt_str("EntityName");
        let (key, prefix) = match part.str("EntityType") {
            _ if name.is_some_and(|name| name.contains('*')) => {
                return Err("a name must not contain `*`".into());
            }
            "user" => ("principal", USER),
            "client-id" => ("client_id", ""),
            _ => return Err("Pointsman has quotas for the entity types user and client-id".into()),
        };
        json.insert(key.into(), format!("{prefix}{}", name.unwrap_or("*")).into());
    }
    if json.is_empty() {
        return Err("the entity is empty".into());
    }
    Selector::parse(&serde_json::Value::Object(json).to_string())
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked")]
fn change(operation: &Struct) -> Result<(Quantity, Option<u64>), String> {
    let key = operation.str("Key");
    let Some((_, quantity)) = KEYS.into_iter().find(|(known, _)| *known == key) else {
        return Err(format!(
            "Pointsman has producer_byte_rate and consumer_byte_rate, but not {}",
            label(key.as_bytes())
        ));
    };
    match operation.get("Value") {
        _ if operation.bool("Remove") => Ok((quantity, None)),
        Value::Float(rate) if *rate >= 1.0 => Ok((quantity, Some(rate.min(1e12) as u64))),
        _ => Err(format!("{key} must be 1 or more")),
    }
}

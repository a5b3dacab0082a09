//! Schemas of the maps that have a count for every variant of an enum.

use crate::failover::{Ended, Reason};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};
use std::borrow::Cow;

pub(super) struct SwitchesByCause;

impl JsonSchema for SwitchesByCause {
    fn schema_name() -> Cow<'static, str> {
        "SwitchesByCause".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        counts(&Reason::ALL.map(Reason::word))
    }
}

pub(super) fn drains(_: &mut SchemaGenerator) -> Schema {
    counts(&Ended::ALL.map(Ended::word))
}

fn counts(keys: &[&str]) -> Schema {
    let properties: Value = keys.iter().map(|key| (*key, json!({ "type": "integer" }))).collect();
    json_schema!({ "type": "object", "properties": properties, "required": keys })
}

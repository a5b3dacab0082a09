//! Derived schemas in the plain form of released documents: one `type` for each value, without `oneOf` and `anyOf`.
//!
//! Clients that are generated from the document get other types if that form changes.

use serde_json::{Value, json};

/// Rewrites a schema and those inside it.
pub(super) fn simplify(schema: &mut Value, is_answer: bool) {
    if !schema.is_object() {
        return;
    }
    merge_null(schema);
    merge_variants(schema);
    // These tell of Rust's types and defaults, which are no promise.
    for key in ["format", "default", "uniqueItems"] {
        remove(schema, key);
    }
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.replace('\n', " ").replace("`None`", "null");
    }
    if is_answer && list(&schema["type"]).contains(&json!("object")) {
        complete_object(schema);
    }
    if let Some(Value::Object(fields)) = schema.get_mut("properties") {
        fields.values_mut().for_each(|field| simplify(field, is_answer));
    }
    for key in ["items", "additionalProperties"] {
        if let Some(inner) = schema.get_mut(key) {
            simplify(inner, is_answer);
        }
    }
}

/// Gives an object of an answer both lists of fields. A field that can be left out is never null.
fn complete_object(schema: &mut Value) {
    let required = list(&schema["required"]);
    let mut fields = schema["properties"].as_object().cloned().unwrap_or_default();
    for (_, field) in fields.iter_mut().filter(|(name, _)| !required.contains(&json!(name))) {
        unwrap_option(field);
        if let Some(kind @ Value::Array(_)) = field.get_mut("type") {
            *kind = kind[0].take();
        }
        if let Some(Value::Array(words)) = field.get_mut("enum") {
            words.retain(|word| !word.is_null());
        }
    }
    schema["properties"] = fields.into();
    schema["required"] = required.into();
}

/// Turns "an enum or null" into an enum with null. A reference cannot be merged.
fn merge_null(schema: &mut Value) {
    if schema.pointer("/anyOf/0/$ref").is_none() && unwrap_option(schema) {
        merge_variants(schema);
        schema["type"] = json!([schema["type"], "null"]);
        if let Some(Value::Array(words)) = schema.get_mut("enum") {
            words.push(Value::Null);
        }
    }
}

/// Turns the `anyOf` of an `Option<T>` into the schema of `T`. Returns whether it was one.
fn unwrap_option(schema: &mut Value) -> bool {
    let options = list(&schema["anyOf"]);
    let [Value::Object(some), none] = &options[..] else { return false };
    if none["type"] != "null" {
        return false;
    }
    remove(schema, "anyOf");
    for (key, value) in some {
        if schema.get(key).is_none() {
            schema[key] = value.clone();
        }
    }
    true
}

/// Turns the variants of an enum into a list of words, or into one object with the fields of all.
fn merge_variants(schema: &mut Value) {
    let Some(Value::Array(variants)) = remove(schema, "oneOf") else { return };
    let mut required = list(&schema["required"]);
    for variant in &variants {
        schema["type"] = variant["type"].clone();
        let Some(fields) = variant["properties"].as_object() else {
            add_words(schema, variant, &variant["description"]);
            continue;
        };
        for (name, field) in fields {
            let merged = &mut schema["properties"][name];
            if field.get("const").is_some() {
                add_words(merged, field, &variant["description"]);
            } else {
                *merged = field.clone();
            }
            let name = json!(name);
            if !required.contains(&name) && variants.iter().all(|any| list(&any["required"]).contains(&name))
            {
                required.push(name);
            }
        }
        schema["required"] = required.clone().into();
    }
}

fn add_words(schema: &mut Value, variant: &Value, meaning: &Value) {
    schema["type"] = "string".into();
    schema["enum"] =
        [&schema["enum"], &variant["enum"], &variant["const"]].into_iter().flat_map(list).collect();
    if let (Some(word), Some(meaning)) = (variant["const"].as_str(), meaning.as_str()) {
        let text = format!("{} `{word}`: {meaning}", schema["description"].as_str().unwrap_or_default());
        schema["description"] = text.trim_start().into();
    }
}

/// The values of a keyword that has none, one or several.
fn list(value: &Value) -> Vec<Value> {
    match value {
        Value::Null => Vec::new(),
        Value::Array(all) => all.clone(),
        one => vec![one.clone()],
    }
}

fn remove(schema: &mut Value, key: &str) -> Option<Value> {
    schema.as_object_mut()?.shift_remove(key)
}

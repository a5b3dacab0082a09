//! The generator of `openapi.json`. The file is checked in, because the console's type check reads it and reviews show what changes.
//!
//! `UPDATE_GOLDEN=1 cargo test -p pointsman-control --lib openapi` writes it.

mod plain;

use super::{
    ROUTES,
    answer::Failure,
    events::TrafficEvent,
    operation::{self, Answer, Kind, Operation, Parameter},
};
use pointsman_core::limits::{LIST_PAGE, LIST_PAGE_MAX};
use schemars::{SchemaGenerator, generate::SchemaSettings};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const ACCESS: &str = "Without `admin.users_file` the API listens on loopback only, needs no login, and answers only \
                      requests whose Host header names loopback. An Origin header must always be the API's own.";
const OPERATOR: &str = "Needs the role `operator`, where there are users.";
const REFUSALS: &[Answer] = &[
    operation::json::<Failure>(401, "Nobody has logged in, or no user has this password or token"),
    operation::json::<Failure>(403, "The Host or Origin header is foreign, or the user lacks the role"),
    operation::json::<Failure>(429, "Too many wrong passwords from this address"),
];
const TIMEOUT: &Answer = &operation::json::<Failure>(504, "No answer in time");

/// The text of `openapi.json`, from the table of routes and the types of requests and answers.
pub fn generate_openapi() -> String {
    let settings =
        SchemaSettings::draft2020_12().with(|all| all.definitions_path = "/components/schemas".into());
    let mut requests = settings.clone().for_deserialize().into_generator();
    let mut answers = settings.for_serialize().into_generator();
    let mut paths = json!({});
    for route in ROUTES {
        paths[route.path][route.method.to_lowercase()] = describe(route, &mut requests, &mut answers);
    }
    // OpenAPI 3.1 cannot refer to the data of an event.
    answers.subschema_for::<TrafficEvent>();

    // A type that is part of both is described as a request, which demands less.
    let mut schemas = BTreeMap::new();
    for mut generator in [answers, requests] {
        for (name, mut schema) in generator.take_definitions(false) {
            plain::simplify(&mut schema, generator.contract().is_serialize());
            schemas.insert(name, schema);
        }
    }
    let document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Pointsman admin API",
            "version": "{version}",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
            "description": ACCESS,
        },
        "servers": [{ "url": "http://127.0.0.1:9901" }],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "password": { "type": "http", "scheme": "basic" },
                "token": { "type": "http", "scheme": "bearer" },
            },
        },
        "security": [{ "password": [] }, { "token": [] }, {}],
    });
    format!("{document:#}\n")
}

fn describe(route: &Operation, requests: &mut SchemaGenerator, answers: &mut SchemaGenerator) -> Value {
    let (first, rest) = route.purpose.split_at(1);
    let mut described = json!({ "operationId": route.id, "summary": first.to_uppercase() + rest });
    let details: Vec<&str> =
        route.details.into_iter().chain(route.needs_operator.then_some(OPERATOR)).collect();
    if !details.is_empty() {
        described["description"] = details.join(" ").into();
    }
    if !route.parameters.is_empty() {
        described["parameters"] = route.parameters.iter().map(|one| parameter(one, route.path)).collect();
    }
    if let Some(schema) = route.body {
        let content = json!({ "application/json": { "schema": schema(requests) } });
        described["requestBody"] = json!({ "required": route.needs_body, "content": content });
    }
    let mut all: Vec<&Answer> = route.answers.iter().chain([TIMEOUT]).collect();
    if route.needs_login {
        all.extend(REFUSALS);
    } else {
        described["security"] = json!([]);
    }
    all.sort_by_key(|answer| answer.status);
    for answer in all {
        let response = &mut described["responses"][answer.status.to_string()];
        response["description"] = answer.description.into();
        response["content"][answer.media_type]["schema"] = (answer.schema)(answers).into();
    }
    described
}

fn parameter(parameter: &Parameter, path: &str) -> Value {
    let Parameter { name, description, kind, required } = *parameter;
    let schema = match kind {
        Kind::String => json!({ "type": "string" }),
        Kind::Integer => json!({ "type": "integer" }),
        Kind::Boolean => json!({ "type": "boolean" }),
        Kind::PageSize => json!({ "type": "integer", "default": LIST_PAGE, "maximum": LIST_PAGE_MAX }),
        Kind::Words(words) => json!({ "type": "string", "enum": words }),
    };
    let (place, required) =
        if path.contains(&format!("{{{name}}}")) { ("path", true) } else { ("query", required) };
    json!({ "name": name, "in": place, "required": required, "description": description, "schema": schema })
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::config::traffic::{BreakerRule, Limit, Selector};
    use std::{collections::BTreeSet, fs};

    #[test]
    fn the_checked_in_document_is_the_generated_one() {
        let (file, text) = (concat!(env!("CARGO_MANIFEST_DIR"), "/src/api/openapi.json"), generate_openapi());
        assert!(
            !text.contains("\"anyOf\""),
            "the type of a field that can be null needs #[schemars(inline)]"
        );
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(file, &text).unwrap();
        }
        assert!(fs::read_to_string(file).unwrap() == text, "{file} is stale (UPDATE_GOLDEN=1 writes it)");
    }

    #[test]
    fn commands_have_the_keys_that_their_readers_know() {
        let document: Value = serde_json::from_str(&generate_openapi()).unwrap();
        let body = r#"{"topic":"t","zzzzzzzz":1}"#;
        for (name, fault) in [
            ("LimitSelector", Selector::parse(body).unwrap_err()),
            ("SetLimit", Limit::parse(body).unwrap_err()),
            ("OpenBreaker", BreakerRule::parse(body, &[]).unwrap_err()),
        ] {
            let (_, known) =
                fault.lines().find_map(|line| line.split_once("the keys here are")).expect(&fault);
            // The route takes `dry_run` out before the reader sees the body.
            let known: BTreeSet<&str> = known.split('`').skip(1).step_by(2).chain(["dry_run"]).collect();
            let described = document["components"]["schemas"][name]["properties"].as_object().unwrap();
            assert_eq!(described.keys().map(String::as_str).collect::<BTreeSet<_>>(), known, "{name}");
        }
    }
}

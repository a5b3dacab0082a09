//! A row of the table of routes: method, path, parameters, and the types of its bodies.

use schemars::{JsonSchema, Schema, SchemaGenerator};
use std::fmt;

type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

#[derive(Clone, Copy)]
pub(super) struct Operation {
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    /// Generated clients name their functions after it.
    pub(super) id: &'static str,
    pub(super) purpose: &'static str,
    pub(super) details: Option<&'static str>,
    pub(super) needs_login: bool,
    pub(super) needs_operator: bool,
    pub(super) parameters: &'static [Parameter],
    pub(super) body: Option<SchemaOf>,
    pub(super) needs_body: bool,
    pub(super) answers: &'static [Answer],
}

/// A parameter of the path if the path names it, otherwise of the query.
#[derive(Clone, Copy)]
pub(super) struct Parameter {
    pub(super) name: &'static str,
    pub(super) description: &'static str,
    pub(super) kind: Kind,
    pub(super) required: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Kind {
    String,
    Integer,
    Boolean,
    PageSize,
    Words(&'static [&'static str]),
}

pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) description: &'static str,
    pub(super) media_type: &'static str,
    pub(super) schema: SchemaOf,
}

/// An OpenAPI 3.1 document.
#[derive(JsonSchema)]
pub(super) struct OpenApi {}

pub(super) const fn get(path: &'static str, id: &'static str, purpose: &'static str) -> Operation {
    Operation {
        method: "GET",
        path,
        id,
        purpose,
        details: None,
        needs_login: true,
        needs_operator: false,
        parameters: &[],
        body: None,
        needs_body: false,
        answers: &[],
    }
}

pub(super) const fn post(path: &'static str, id: &'static str, purpose: &'static str) -> Operation {
    Operation { method: "POST", needs_operator: true, ..get(path, id, purpose) }
}

pub(super) const fn parameter(name: &'static str, description: &'static str) -> Parameter {
    Parameter { name, description, kind: Kind::String, required: false }
}

pub(super) const fn json<T: JsonSchema>(status: u16, description: &'static str) -> Answer {
    Answer {
        status,
        description,
        media_type: "application/json",
        schema: SchemaGenerator::subschema_for::<T>,
    }
}

pub(super) const fn text(status: u16, media_type: &'static str, description: &'static str) -> Answer {
    Answer { media_type, ..json::<String>(status, description) }
}

impl Operation {
    pub(super) const fn details(self, details: &'static str) -> Self {
        Self { details: Some(details), ..self }
    }

    pub(super) const fn without_login(self) -> Self {
        Self { needs_login: false, ..self }
    }

    pub(super) const fn for_operators(self) -> Self {
        Self { needs_operator: true, ..self }
    }

    pub(super) const fn parameters(self, parameters: &'static [Parameter]) -> Self {
        Self { parameters, ..self }
    }

    pub(super) const fn body<T: JsonSchema>(self) -> Self {
        Self { needs_body: true, ..self.optional_body::<T>() }
    }

    pub(super) const fn optional_body<T: JsonSchema>(self) -> Self {
        Self { body: Some(SchemaGenerator::subschema_for::<T>), ..self }
    }

    pub(super) const fn answers(self, answers: &'static [Answer]) -> Self {
        Self { answers, ..self }
    }

    /// Whether its path, such as `/v1/virtual-clusters/{name}/switch`, matches that of a request.
    pub(super) fn matches(&self, path: &str) -> bool {
        let (mut parts, mut found) = (self.path.split('/'), path.split('/'));
        loop {
            match (parts.next(), found.next()) {
                (None, None) => return true,
                (Some(part), Some(piece))
                    if part == piece || (part.starts_with('{') && !piece.is_empty()) => {}
                _ => return false,
            }
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.method, self.path, self.purpose)
    }
}

impl Parameter {
    pub(super) const fn of(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    pub(super) const fn required(self) -> Self {
        Self { required: true, ..self }
    }
}

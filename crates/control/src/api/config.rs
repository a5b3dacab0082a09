//! `/v1/config`: the configuration in force, and its reload.

use super::{
    Api,
    answer::{failure, reply, shutting_down},
};
use crate::{
    handle::ShuttingDown,
    reload::{LoadError, NEEDS_RESTART, Outcome},
};
use axum::{
    Json,
    body::Bytes,
    extract::{State, rejection::BytesRejection},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use pointsman_core::config::ConfigError;
use schemars::JsonSchema;
use serde::Serialize;

/// The configuration is in force.
#[derive(Serialize, JsonSchema)]
pub(super) struct Changed {
    /// What changed, one line each; empty: nothing.
    changes: Vec<String>,
}

/// Nothing was applied.
#[derive(Serialize, JsonSchema)]
pub(super) struct Refused {
    /// What went wrong.
    error: &'static str,
    /// The changes that need a restart, one line each.
    refused: Vec<String>,
}

/// Nothing was applied.
#[derive(Serialize, JsonSchema)]
pub(super) struct Invalid {
    /// What went wrong.
    error: String,
    /// Every fault of the file, in its order.
    errors: Vec<ConfigError>,
}

pub(super) async fn config(State(api): State<Api>) -> Response {
    Json(api.reloader.in_force()).into_response()
}

pub(super) async fn reload(State(api): State<Api>, body: Result<Bytes, BytesRejection>) -> Response {
    if let Err(rejection) = body {
        return failure(rejection.status(), "the body is too large or incomplete; send none");
    }
    let (outcome, change) = api.reloader.reload_for_audit().await;
    let mut response = match outcome {
        Outcome::Changed(changes) => Json(Changed { changes }).into_response(),
        Outcome::Refused(refused) => reply(StatusCode::CONFLICT, Refused { error: NEEDS_RESTART, refused }),
        Outcome::Failed(error) => invalid(&error),
        Outcome::ShuttingDown => shutting_down(ShuttingDown),
    };
    response.extensions_mut().insert(change);
    response
}

fn invalid(error: &LoadError) -> Response {
    let (words, faults): (String, &[ConfigError]) = match error {
        LoadError::Invalid(errors) | LoadError::Unusable(errors) => {
            ("nothing was applied: the configuration file has faults".into(), &errors.0)
        }
        LoadError::Unreadable(..) => (format!("nothing was applied: {error}"), &[]),
    };
    reply(StatusCode::UNPROCESSABLE_ENTITY, Invalid { error: words, errors: faults.to_vec() })
}

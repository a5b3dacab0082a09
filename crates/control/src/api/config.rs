//! `/v1/config`: the configuration in force, and its reload.

use super::{
    Api,
    access::Caller,
    answer::{failure, reply, shutting_down},
};
use crate::{
    handle::{ShuttingDown, reloads::Reloaded},
    reload::{LoadError, NEEDS_RESTART, Outcome},
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{State, rejection::BytesRejection},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use pointsman_core::config::ConfigError;
use schemars::JsonSchema;
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc};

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

/// The reload of each instance.
#[derive(Serialize, JsonSchema)]
pub(super) struct FleetReload {
    /// Why not every instance has its file in force.
    error: Option<&'static str>,
    /// By name. A process without a fleet has the empty one.
    instances: BTreeMap<Arc<str>, Reloaded>,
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

/// A file that this instance refuses is probably wrong for all, so the others come second.
pub(super) async fn reload_fleet(State(api): State<Api>, Extension(caller): Extension<Caller>) -> Response {
    let (outcome, mut change) = api.reloader.reload_for_audit().await;
    let own = Reloaded::from(outcome);
    let (mut error, mut instances) =
        (Some("nothing was applied, and no other instance was asked"), BTreeMap::new());
    if own.applied {
        instances = match api.reloader.reload_others(caller.description()).await {
            Ok(others) => others,
            Err(ending) => return shutting_down(ending),
        };
        let has_failed = instances.values().any(|other| !other.applied);
        error =
            has_failed.then_some("some instances have not applied their file: repair that, and reload again");
    }
    instances.insert(api.handle.instance.clone().unwrap_or_default(), own);
    change.error = change.error.or(error.map(String::from));
    let status = if error.is_some() { StatusCode::CONFLICT } else { StatusCode::OK };
    let mut response = reply(status, FleetReload { error, instances });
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

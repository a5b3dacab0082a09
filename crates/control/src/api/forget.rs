//! `/v1/fleet/forget`: an operator ends the wait for former instances.

use super::{Api, answer::shutting_down};
use crate::handle::Request;
use axum::{
    Json,
    extract::State,
    response::{IntoResponse, Response},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// The wait has ended.
#[derive(Serialize, JsonSchema)]
pub(super) struct Forgotten {
    /// The instances that were awaited; empty: none, and nothing has changed.
    forgotten: Vec<Arc<str>>,
}

pub(super) async fn forget(State(api): State<Api>) -> Response {
    let forgotten = api.handle.ask(Request::ForgetMembers).await;
    forgotten.map_or_else(shutting_down, |forgotten| Json(Forgotten { forgotten }).into_response())
}

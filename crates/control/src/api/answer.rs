//! Answers that both listeners share: errors, health, and the time limit.

use crate::handle::ShuttingDown;
use axum::{
    Json,
    extract::Request,
    http::StatusCode,
    middleware::Next,
    response::{IntoResponse, Response},
};
use pointsman_core::limits;
use schemars::JsonSchema;
use serde::Serialize;

/// What went wrong.
#[derive(Default, Serialize, JsonSchema)]
#[schemars(rename = "Error")]
pub(super) struct Failure {
    /// In words.
    pub(super) error: String,
    /// Of a 404: what exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) routes: Option<Vec<String>>,
    /// Of a 405: the methods of this path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) allowed: Option<Vec<&'static str>>,
    /// Of a 503 to a command in a fleet: `no_leader` or `no_answer`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) code: Option<&'static str>,
    /// What to do about that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) remedy: Option<String>,
}

/// The process runs.
#[derive(Serialize, JsonSchema)]
pub(super) struct Health {
    /// Always ok.
    #[schemars(extend("enum" = ["ok"]))]
    pub(super) status: &'static str,
}

/// Whether clients can be served.
#[derive(Serialize, JsonSchema)]
pub(super) struct Ready {
    /// Whether every virtual cluster has an active cluster.
    pub(super) ready: bool,
    /// Why not, one line each.
    pub(super) reasons: Vec<String>,
}

pub(super) fn reply(status: StatusCode, body: impl Serialize) -> Response {
    (status, Json(body)).into_response()
}

/// An error that has only its message.
pub(super) fn failure(status: StatusCode, error: &str) -> Response {
    reply(status, Failure { error: error.into(), ..Failure::default() })
}

pub(super) async fn in_time(request: Request, next: Next) -> Response {
    let is_slow = request.uri().path() == "/v1/fleet/reload";
    let limit = if is_slow { limits::FLEET_RELOAD_REQUEST } else { limits::ADMIN_TIMEOUT };
    let answer = tokio::time::timeout(limit, next.run(request)).await;
    answer.unwrap_or_else(|_| {
        let error = format!("no answer within {} s; the log may say why", limit.as_secs());
        failure(StatusCode::GATEWAY_TIMEOUT, &error)
    })
}

pub(super) fn shutting_down(error: ShuttingDown) -> Response {
    failure(StatusCode::SERVICE_UNAVAILABLE, &error.to_string())
}

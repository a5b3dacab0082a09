//! `/v1/virtual-clusters/{name}/migrations`: starts and cancels migration jobs, and shows them with the migrated topics.

use super::{Api, answer::reply};
use crate::{
    access::audit::Change,
    jobs::migration::{Job, Order},
};
use axum::{
    Json, Router,
    body::Bytes,
    extract::{
        Path, State,
        rejection::{BytesRejection, PathRejection},
    },
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::post,
};
use pointsman_core::snapshot::VirtualCluster;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use std::sync::Arc;

type Name = Result<Path<String>, PathRejection>;

#[derive(Serialize, JsonSchema)]
pub(super) struct NoMigration {
    error: String,
    #[schemars(extend("enum" = ["bad_body", "no_virtual_cluster", "in_progress", "no_job"]))]
    code: &'static str,
    remedy: &'static str,
}

/// Status, code, error and remedy.
struct Refusal(StatusCode, &'static str, String, &'static str);

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        reply(self.0, NoMigration { error: self.2, code: self.1, remedy: self.3 })
    }
}

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/v1/virtual-clusters/{name}/migrations", post(begin).get(status))
        .route("/v1/virtual-clusters/{name}/migrations/cancel", post(cancel))
}

async fn status(State(api): State<Api>, name: Name) -> Result<Response, Refusal> {
    Ok(Json(api.migrations.status(&*find(&api, name)?)).into_response())
}

async fn begin(
    State(api): State<Api>,
    name: Name,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Refusal> {
    let of = find(&api, name)?;
    let example = r#"send JSON such as {"action": "move", "topics": ["orders"], "to": "new"}"#;
    let order = parse(body).map_err(|why| Refusal(StatusCode::BAD_REQUEST, "bad_body", why, example))?;
    let (job, run) = api.migrations.begin(of.name.clone(), order, api.handle.clone()).ok_or_else(|| {
        Refusal(
            StatusCode::CONFLICT,
            "in_progress",
            "another migration is in progress".into(),
            "wait for it, or cancel it",
        )
    })?;
    if let Some(run) = run {
        api.tasks.spawn(api.console.stop.clone().run_until_cancelled_owned(run.complete()));
    }
    Ok(accepted(&job))
}

async fn cancel(State(api): State<Api>, name: Name) -> Result<Response, Refusal> {
    let job = api.migrations.cancel(&find(&api, name)?.name).ok_or_else(|| {
        Refusal(
            StatusCode::CONFLICT,
            "no_job",
            "no migration is in progress".into(),
            "`pointsman migrate back` undoes a finished one",
        )
    })?;
    Ok(accepted(&job))
}

fn parse(body: Result<Bytes, BytesRejection>) -> Result<Order, String> {
    let body = body.map_err(|_| "the body is too large or incomplete")?;
    let order: Order = serde_json::from_slice(&body).map_err(|error| format!("invalid body: {error}"))?;
    order.check()?;
    Ok(order)
}

fn find(api: &Api, name: Name) -> Result<Arc<VirtualCluster>, Refusal> {
    let name = name.map(|Path(name)| name).unwrap_or_default();
    api.migrations.virtual_cluster(&name).ok_or_else(|| {
        let error = format!("there is no virtual cluster {name:?}");
        Refusal(StatusCode::NOT_FOUND, "no_virtual_cluster", error, "name one that `pointsman status` lists")
    })
}

fn accepted(job: &Job) -> Response {
    let mut response = (StatusCode::ACCEPTED, Json(job)).into_response();
    response.extensions_mut().insert(Change { asked: json!(job.order), ..Change::default() });
    response
}

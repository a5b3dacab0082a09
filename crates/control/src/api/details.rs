//! The routes about one thing in a virtual cluster: a topic's partitions, a group's members, and a principal's right.

use super::{Api, answer::failure};
use crate::{
    console::{
        acls::Question,
        members, partitions,
        query::{Accepted, Query},
    },
    kafka::OwnClient,
    tasks::spawn_blocking,
};
use axum::{
    Json, Router,
    extract::{Path, State, rejection::PathRejection},
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
    routing::get,
};
use pointsman_core::{config::refusals, limits::DESCRIBE_WAIT, snapshot::VirtualCluster};
use std::sync::Arc;
use tokio::time::timeout;

const PAGED: Accepted = Accepted { parameters: &[], orders: &[] };

type Names<T> = Result<Path<T>, PathRejection>;

struct Refusal(StatusCode, String);

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        failure(self.0, &self.1)
    }
}

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/v1/virtual-clusters/{name}/topics/{topic}", get(topic))
        .route("/v1/virtual-clusters/{name}/groups/{group}/members", get(group))
        .route("/v1/virtual-clusters/{name}/acls/check", get(check))
}

async fn topic(
    State(api): State<Api>,
    names: Names<(String, String)>,
    uri: Uri,
) -> Result<Response, Refusal> {
    let Path((name, topic)) = names.map_err(|error| bad(error.body_text()))?;
    let (of, query) = (find(&api, &name)?, page(&uri)?);
    let found = partitions::describe(&of, &topic, &query, api.resets.dialer()).await;
    let found =
        found.ok_or_else(|| Refusal(StatusCode::NOT_FOUND, format!("there is no topic {topic:?}")))?;
    Ok(Json(found).into_response())
}

async fn group(
    State(api): State<Api>,
    names: Names<(String, String)>,
    uri: Uri,
) -> Result<Response, Refusal> {
    let Path((name, group)) = names.map_err(|error| bad(error.body_text()))?;
    let (of, query) = (find(&api, &name)?, page(&uri)?);
    let mut client =
        Box::new(OwnClient::new(&of.for_group(&group), api.resets.dialer().clone(), api.console.clock));
    let why = match timeout(DESCRIBE_WAIT, Box::pin(members::list(&mut client, &group, &query))).await {
        Ok(Ok(page)) => return Ok(Json(page).into_response()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "no answer in time".into(),
    };
    let error = format!(
        "the group's coordinator does not describe it ({why}); retry, and check that Pointsman's user has Describe on the group"
    );
    Err(Refusal(StatusCode::BAD_GATEWAY, error))
}

async fn check(State(api): State<Api>, name: Names<String>, uri: Uri) -> Result<Response, Refusal> {
    let of = find(&api, &name.map_err(|error| bad(error.body_text()))?)?;
    let question = Question::parse(uri.query().unwrap_or_default()).map_err(bad)?;
    let answer = spawn_blocking(move || Json(question.answer(&of)).into_response()).await;
    answer.map_err(|_| Refusal(StatusCode::INTERNAL_SERVER_ERROR, "the check failed; see the log".into()))
}

fn find(api: &Api, name: &str) -> Result<Arc<VirtualCluster>, Refusal> {
    match api.console.snapshots.borrow().virtual_cluster(name) {
        None => Err(Refusal(StatusCode::NOT_FOUND, format!("there is no virtual cluster {name:?}"))),
        Some(of) if of.passthrough.is_some() => {
            Err(Refusal(StatusCode::CONFLICT, refusals::PASSTHROUGH.to_string()))
        }
        Some(of) => Ok(of.clone()),
    }
}

fn page(uri: &Uri) -> Result<Query, Refusal> {
    Query::parse(uri.query().unwrap_or_default(), &PAGED).map_err(bad)
}

fn bad(why: String) -> Refusal {
    Refusal(StatusCode::BAD_REQUEST, why)
}

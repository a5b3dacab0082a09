//! `/v1/virtual-clusters/{name}/replication`: the lag of the standbys, and the comparison of their records.

use super::{
    Api,
    answer::{reply, shutting_down},
};
use crate::{
    access::audit::Change,
    handle::{Request, ShuttingDown},
    replication::{
        standby::Copies,
        verify::{self, Verifications},
    },
    tasks::spawn_blocking,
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
    routing::{get, post},
};
use pointsman_core::observe::replication::Standbys;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;

type Shared = State<(Api, Verifications)>;
type Name = Result<Path<String>, PathRejection>;

/// What to compare.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct VerifyBody {
    /// Only these topics; default: all that are copied.
    #[serde(default)]
    topics: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct NoReplication {
    /// What went wrong.
    error: String,
    /// The same in one word.
    #[schemars(extend("enum" = ["bad_body", "no_virtual_cluster", "not_replicated", "switching", "in_progress", "no_job"]))]
    code: &'static str,
    /// What to do about it.
    remedy: &'static str,
}

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("invalid body: {0}")]
    BadBody(String),
    #[error("there is no virtual cluster {0:?}")]
    NoVirtualCluster(String),
    #[error("Pointsman copies no records of {0}")]
    NotReplicated(String),
    #[error("a chain is switching, or has no active cluster")]
    Switching,
    #[error("too many comparisons are running")]
    InProgress,
    #[error("this process has no such comparison")]
    NoJob,
    #[error(transparent)]
    ShuttingDown(#[from] ShuttingDown),
}

pub(super) fn routes(api: Api) -> Router<Api> {
    Router::new()
        .route("/v1/virtual-clusters/{name}/replication", get(lag))
        .route("/v1/virtual-clusters/{name}/replication/verify", post(begin))
        .route("/v1/virtual-clusters/{name}/replication/verify/{id}", get(report))
        .with_state((api, Verifications::default()))
}

async fn lag(State((api, _)): Shared, name: Name) -> Result<Response, Refusal> {
    let (_, copies) = find(&api, name).await?;
    let answer = spawn_blocking(move || {
        let standbys = copies.standbys.iter().map(|of| of.report(usize::MAX)).collect();
        Json(Standbys { standbys }).into_response()
    });
    Ok(answer.await.map_err(|_| ShuttingDown)?)
}

async fn begin(
    State((api, jobs)): Shared,
    name: Name,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Refusal> {
    let topics: Vec<Arc<str>> =
        parse(body).map_err(Refusal::BadBody)?.topics.into_iter().map(Into::into).collect();
    let (name, Copies { standbys, configured }) = find(&api, name).await?;
    if standbys.len() < configured {
        return Err(Refusal::Switching);
    }
    let (job, handle) = (jobs.begin(name).ok_or(Refusal::InProgress)?, api.handle);
    let mut response = reply(StatusCode::ACCEPTED, &*job.report.borrow());
    response.extensions_mut().insert(Change { asked: json!({ "topics": topics }), ..Change::default() });
    api.tasks.spawn(api.console.stop.clone().run_until_cancelled_owned(async move {
        // A topic may be newer than the last poll.
        for standby in &standbys {
            handle.poll_topics(standby.source()).await;
        }
        job.complete(verify::run(&standbys, &topics, &job.report)).await;
    }));
    Ok(response)
}

async fn report(
    State((_, jobs)): Shared,
    path: Result<Path<(String, u64)>, PathRejection>,
) -> Result<Response, Refusal> {
    let found = path.ok().and_then(|Path((name, id))| jobs.poll(&name, id));
    Ok(Json(found.ok_or(Refusal::NoJob)?).into_response())
}

fn parse(body: Result<Bytes, BytesRejection>) -> Result<VerifyBody, String> {
    match body.map_err(|_| "it is too large or incomplete")?.trim_ascii() {
        [] => Ok(VerifyBody::default()),
        body => serde_json::from_slice(body).map_err(|error| error.to_string()),
    }
}

async fn find(api: &Api, name: Name) -> Result<(String, Copies), Refusal> {
    let name = name.map(|Path(name)| name).unwrap_or_default();
    match api.handle.ask(|reply| Request::Copies(name.as_str().into(), reply)).await? {
        None => Err(Refusal::NoVirtualCluster(name)),
        Some(Copies { configured: 0, .. }) => Err(Refusal::NotReplicated(name)),
        Some(copies) => Ok((name, copies)),
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let (status, code, remedy) = match self {
            Self::BadBody(_) => {
                (StatusCode::BAD_REQUEST, "bad_body", r#"send JSON such as {"topics": ["orders"]}"#)
            }
            Self::NoVirtualCluster(_) => {
                (StatusCode::NOT_FOUND, "no_virtual_cluster", "name one that `pointsman status` lists")
            }
            Self::NotReplicated(_) => {
                (StatusCode::CONFLICT, "not_replicated", "give it a standby and `replication: asynchronous`")
            }
            Self::Switching => (StatusCode::CONFLICT, "switching", "retry when a cluster serves it"),
            Self::InProgress => (StatusCode::CONFLICT, "in_progress", "wait for one to end"),
            Self::NoJob => {
                (StatusCode::NOT_FOUND, "no_job", "ask the instance that began it, or begin another")
            }
            Self::ShuttingDown(error) => return shutting_down(error),
        };
        reply(status, NoReplication { error: self.to_string(), code, remedy })
    }
}

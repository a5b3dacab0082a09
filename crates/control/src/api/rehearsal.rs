//! `/v1/virtual-clusters/{name}/rehearsal`: a failover on scratch topics. It takes up to 2 minutes, so its caller polls.

use super::{
    Api,
    answer::{failure, reply, shutting_down},
};
use crate::{
    access::audit::Change,
    handle::Request,
    rehearsal::{self, Order, Outcome, Plan, Report},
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
use pointsman_core::observe::status::VirtualClusterStatus;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::sync::watch;

/// The last rehearsal of each virtual cluster.
type Jobs = Arc<Mutex<BTreeMap<String, watch::Receiver<Report>>>>;
type Name = Result<Path<String>, PathRejection>;

pub(super) fn routes(api: Api) -> Router<Api> {
    Router::new()
        .route("/v1/virtual-clusters/{name}/rehearsal", post(begin).get(report))
        .with_state((api, Jobs::default()))
}

async fn begin(
    State((api, jobs)): State<(Api, Jobs)>,
    name: Name,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let name = name.map(|Path(name)| name).unwrap_or_default();
    let order = match parse(body) {
        Ok(order) => order,
        Err(why) => return failure(StatusCode::BAD_REQUEST, &format!("invalid body: {why}")),
    };
    let (config, status) = match tokio::try_join!(api.handle.ask(Request::Config), api.handle.status()) {
        Ok(both) => both,
        Err(error) => return shutting_down(error),
    };
    let Some(of) = config.virtual_clusters.iter().find(|of| *of.name == *name) else {
        return failure(StatusCode::NOT_FOUND, &format!("there is no virtual cluster {name:?}"));
    };
    let is_active = |clusters: &[Arc<str>], cluster: &str| {
        let mut chains = status
            .virtual_clusters
            .iter()
            .filter(|own| own.name == of.name)
            .flat_map(VirtualClusterStatus::chains);
        chains.any(|(_, chain)| chain.chain == clusters && chain.active.as_deref() == Some(cluster))
    };
    let plan = match Plan::new(&config, of, &order, &is_active) {
        Ok(plan) => plan,
        Err(why) => return failure(StatusCode::UNPROCESSABLE_ENTITY, &why),
    };
    let mut jobs = jobs.lock().unwrap_or_else(PoisonError::into_inner);
    // A thread that has panicked leaves its report unfinished.
    if jobs.values().any(|job| job.borrow().state == Outcome::Running && job.has_changed().is_ok()) {
        return failure(StatusCode::CONFLICT, "a rehearsal is running: wait until it has ended");
    }
    let launch = api.rehearsals.ok_or_else(|| "this program has no data plane for it".to_owned());
    let stop = api.console.stop.child_token();
    let job = match launch
        .and_then(|launch| rehearsal::begin(plan, launch, stop).map_err(|error| error.to_string()))
    {
        Ok(job) => job,
        Err(why) => return failure(StatusCode::CONFLICT, &format!("no rehearsal can begin: {why}")),
    };
    let mut response = reply(StatusCode::ACCEPTED, &*job.borrow());
    response.extensions_mut().insert(Change { asked: serde_json::json!(order), ..Change::default() });
    api.tasks.spawn(api.console.stop.clone().run_until_cancelled_owned(log_end(job.clone())));
    jobs.insert(name, job);
    response
}

async fn log_end(mut job: watch::Receiver<Report>) {
    let Ok(report) = job.wait_for(|report| report.state != Outcome::Running).await else { return };
    let (virtual_cluster, Report { from, to, .. }) = (&*report.virtual_cluster, &*report);
    match (report.state, report.failure()) {
        (_, Some(why)) => {
            tracing::warn!(virtual_cluster, "the rehearsal on {from} and {to} has failed at {why}");
        }
        (Outcome::Passed, _) => {
            tracing::info!(virtual_cluster, "the rehearsal on {from} and {to} has passed");
        }
        _ => tracing::info!(virtual_cluster, "the rehearsal on {from} and {to} has ended without a result"),
    }
}

async fn report(State((_, jobs)): State<(Api, Jobs)>, name: Name) -> Response {
    let name = name.map(|Path(name)| name).unwrap_or_default();
    match jobs.lock().unwrap_or_else(PoisonError::into_inner).get(&name) {
        Some(job) => Json(&*job.borrow()).into_response(),
        None => failure(
            StatusCode::NOT_FOUND,
            "this process has begun no such rehearsal: ask the instance that began it, or begin another",
        ),
    }
}

fn parse(body: Result<Bytes, BytesRejection>) -> Result<Order, String> {
    match body.map_err(|_| "it is too large or incomplete")?.trim_ascii() {
        [] => Ok(Order::default()),
        body => serde_json::from_slice(body).map_err(|error| error.to_string()),
    }
}

//! `/v1/virtual-clusters/{name}/leave`: prepares the active cluster for direct clients. A step can take hours, so its caller polls.

use super::{
    Api,
    answer::{failure, reply},
};
use crate::{
    access::audit::Change,
    adoption::leave::{
        self, Around,
        report::{Order, Outcome, Report},
    },
    clock::Clock,
    tasks::catch_panic,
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
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::sync::watch;
use tokio_util::sync::DropGuard;

/// Reports that are kept. A step that still runs ends with its report.
const KEPT: usize = 8;

/// The newest first.
type Jobs = Arc<Mutex<VecDeque<Job>>>;

struct Job {
    virtual_cluster: String,
    report: watch::Receiver<Report>,
    is_clean_copy: bool,
    _running: DropGuard,
}

pub(super) fn routes(api: Api) -> Router<Api> {
    Router::new()
        .route("/v1/virtual-clusters/{name}/leave", post(begin))
        .route("/v1/virtual-clusters/{name}/leave/{id}", get(report))
        .with_state((api, Jobs::default()))
}

async fn begin(
    State((api, jobs)): State<(Api, Jobs)>,
    name: Result<Path<String>, PathRejection>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let name = name.map(|Path(name)| name).unwrap_or_default();
    let Some(virtual_cluster) = api.console.snapshots.borrow().virtual_cluster(&name).cloned() else {
        return failure(StatusCode::NOT_FOUND, &format!("there is no virtual cluster {name:?}"));
    };
    let order = match parse(body) {
        Ok(order) => order,
        Err(why) => return failure(StatusCode::BAD_REQUEST, &format!("invalid body: {why}")),
    };
    let mut jobs = jobs.lock().unwrap_or_else(PoisonError::into_inner);
    if virtual_cluster.home().one_log.is_none() {
        return failure(
            StatusCode::CONFLICT,
            "this needs replication or one log; without them there is nothing to prepare",
        );
    }
    let is_copying = |job: &Job| job.is_clean_copy && job.report.borrow().state == Outcome::Running;
    if !order.cancel && jobs.iter().any(is_copying) {
        return failure(
            StatusCode::CONFLICT,
            "a clean copy is running: wait until it has ended, or cancel it",
        );
    }
    let id = jobs.front().map_or(0, |last| last.report.borrow().id + 1).max(Clock::unix_ms());
    let (report, stop) =
        (watch::Sender::new(Report { id, ..Report::default() }), api.console.stop.child_token());
    let is_clean_copy = order.clean && !order.dry_run;
    jobs.push_front(Job {
        virtual_cluster: name,
        report: report.subscribe(),
        is_clean_copy,
        _running: stop.clone().drop_guard(),
    });
    // Cancellations must not push out the copy that runs.
    let mut place = 0;
    jobs.retain(|job| {
        place += 1;
        place <= KEPT || is_copying(job)
    });
    let mut response = reply(StatusCode::ACCEPTED, &*report.borrow());
    response.extensions_mut().insert(Change { asked: serde_json::json!(order), ..Change::default() });
    api.tasks.spawn(stop.run_until_cancelled_owned(async move {
        let _turn = if is_clean_copy { Some(api.handle.clean_turn.lock().await) } else { None };
        let around = Around { handle: &api.handle, clock: api.console.clock, metrics: Some(&api.metrics) };
        let result = catch_panic(leave::run(around, &virtual_cluster, &order, &report)).await;
        report.send_modify(|report| {
            report.end(&order, result.unwrap_or_else(|| Err("internal error: see the log".into())));
        });
    }));
    response
}

async fn report(
    State((_, jobs)): State<(Api, Jobs)>,
    path: Result<Path<(String, u64)>, PathRejection>,
) -> Response {
    let (jobs, (name, id)) = (
        jobs.lock().unwrap_or_else(PoisonError::into_inner),
        path.map(|Path(path)| path).unwrap_or_default(),
    );
    match jobs.iter().find(|job| job.virtual_cluster == name && job.report.borrow().id == id) {
        Some(job) => Json(&*job.report.borrow()).into_response(),
        None => failure(
            StatusCode::NOT_FOUND,
            "this process has no such step: ask the instance that began it, or repeat it",
        ),
    }
}

fn parse(body: Result<Bytes, BytesRejection>) -> Result<Order, String> {
    let order: Order = serde_json::from_slice(&body.map_err(|_| "it is too large or incomplete")?)
        .map_err(|error| error.to_string())?;
    if (order.clean || order.cancel) && order.topics.is_empty() {
        Err("clean and cancel need topics".into())
    } else if order.cancel && (order.clean || order.dry_run || !order.groups.is_empty()) {
        Err("cancel takes only topics".into())
    } else {
        Ok(order)
    }
}

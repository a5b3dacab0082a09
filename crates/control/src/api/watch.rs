//! Metrics and health checks, on the admin API and on the listener of `metrics.listen`.
//!
//! That listener has only these routes, for Prometheus and orchestrators on other machines. However many requests there
//! are, the reconcile loop is asked for its status at most once every [`FRESH`].

use super::{
    ROUTES,
    answer::{Failure, Health, Ready, in_time, reply, shutting_down},
    server::serve_router,
};
use crate::{
    api::statuses::{FRESH, Statuses},
    handle::Handle,
    prometheus::{self, AllMetrics},
    tasks::Boxed,
};
use axum::{
    Json, Router,
    extract::{Request, State},
    http::{HeaderValue, StatusCode, Uri, header},
    middleware::from_fn,
    response::{IntoResponse, Response},
    routing::get,
};
use pointsman_core::{
    config::Scope,
    observe::status::{Status, VirtualClusterStatus},
};
use std::{sync::Arc, time::Duration};
use tokio::net::TcpListener;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// What the routes use.
#[derive(Debug, Clone)]
struct Watch {
    statuses: Arc<Statuses>,
    metrics: Arc<AllMetrics>,
}

/// Serves only these routes until `stop`, as tasks of `tasks`.
pub fn serve_metrics(
    listener: TcpListener,
    handle: Handle,
    metrics: Arc<AllMetrics>,
    tasks: TaskTracker,
    stop: CancellationToken,
) -> Boxed<'static, ()> {
    let router = routes(handle, metrics, FRESH)
        .fallback(not_found)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(from_fn(in_time));
    Box::pin(serve_router(listener, router, None, tasks, stop))
}

/// The routes for a router with any state. A status may be reused for up to `fresh`.
pub(super) fn routes<S: Clone + Send + Sync + 'static>(
    handle: Handle,
    metrics: Arc<AllMetrics>,
    fresh: Duration,
) -> Router<S> {
    Router::new()
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/metrics", get(render))
        .with_state(Watch { statuses: Arc::new(Statuses::new(handle, fresh)), metrics })
}

/// Asks the reconcile loop, because a process that cannot decide is not healthy.
async fn healthz(State(watch): State<Watch>) -> Response {
    match watch.statuses.alive().await {
        Ok(()) => Json(Health { status: "ok" }).into_response(),
        Err(error) => shutting_down(error),
    }
}

async fn readyz(State(watch): State<Watch>) -> Response {
    let reasons = match watch.statuses.now().await {
        Ok(status) => unready(&status),
        Err(error) => vec![error.to_string()],
    };
    let ready = reasons.is_empty();
    let code = if ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, Json(Ready { ready, reasons })).into_response()
}

fn unready(status: &Status) -> Vec<String> {
    // With `scope: broker` slots may lead to different clusters, so none needs to be active.
    let leads = |v: &VirtualClusterStatus| {
        v.scope == Some(Scope::Broker) && v.slots.iter().any(|slot| slot.broker.is_some())
    };
    // What one chain cannot serve is no reason to take the others away from clients.
    let serves = |v: &VirtualClusterStatus| v.chains().any(|(_, chain)| chain.active.is_some());
    let without = status.virtual_clusters.iter().filter(|v| !serves(v) && !leads(v));
    let reason = |v: &VirtualClusterStatus| {
        let chain: Vec<String> = v.chain.iter().map(|name| quorum_words(status, name)).collect();
        format!("virtual cluster {} has no active cluster: {}", v.name, chain.join(", "))
    };
    without.map(reason).chain(status.unready_in_fleet()).collect()
}

/// For example `primary has 1 of 2 needed healthy brokers`.
fn quorum_words(status: &Status, name: &str) -> String {
    match status.clusters.iter().find(|c| *c.name == *name) {
        Some(c) => format!("{name} has {} of {} needed healthy brokers", c.healthy, c.needed),
        None => format!("{name} is not known yet"),
    }
}

async fn render(State(watch): State<Watch>) -> Response {
    match watch.statuses.now().await {
        Ok(status) => {
            let lags = watch.statuses.lags().await;
            let page = prometheus::render(prometheus::Input {
                status: &status,
                metrics: &watch.metrics,
                lags: &lags,
            });
            let kind = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
            ([(header::CONTENT_TYPE, kind)], page).into_response()
        }
        Err(error) => shutting_down(error),
    }
}

async fn not_found(uri: Uri) -> Response {
    let here = |path: &str| matches!(path, "/healthz" | "/readyz" | "/metrics");
    let routes = ROUTES.iter().filter(|route| here(route.path));
    let routes: Vec<String> = routes.map(ToString::to_string).collect();
    let error = format!("unknown path {} on this port; the admin API has more routes", uri.path());
    reply(StatusCode::NOT_FOUND, Failure { error, routes: Some(routes), ..Failure::default() })
}

async fn method_not_allowed(request: Request) -> Response {
    let error = format!("method {} is not allowed: this listener is read-only", request.method());
    reply(StatusCode::METHOD_NOT_ALLOWED, Failure { error, allowed: Some(vec!["GET"]), ..Failure::default() })
}

//! `health_listeners`: the quorum of a cluster over HTTP, for load balancers and probes.
//!
//! Any path answers 200 with quorum and 503 without. `/status` also lists the brokers. Requests cannot change anything,
//! and however many there are, the reconcile loop is asked at most once every `FRESH`.

use crate::{
    api::{
        serve_router,
        statuses::{FRESH, Statuses},
    },
    handle::Handle,
};
use axum::{
    Json, Router,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::get,
};
use pointsman_core::{
    config::Config,
    observe::status::{ClusterStatus, Status},
};
use pointsman_socket::Ports;
use std::{io, net::SocketAddr, sync::Arc};
use tokio::net::TcpListener;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The open health listeners of a configuration.
#[derive(Debug, Default)]
pub struct HealthListeners(Vec<(Arc<str>, TcpListener)>);

/// An error at opening a health listener.
#[derive(Debug, thiserror::Error)]
#[error(
    "cluster {cluster}: cannot listen on {address}: {cause}; change `health_listeners`, or end what uses the port"
)]
pub struct ListenError {
    cluster: Arc<str>,
    address: SocketAddr,
    cause: io::Error,
}

impl HealthListeners {
    /// Opens all of them or none.
    ///
    /// # Errors
    /// A port is in use or not allowed.
    pub fn bind(config: &Config, ports: &mut Ports) -> Result<Self, ListenError> {
        let mut open = Vec::new();
        for cluster in &config.clusters {
            for address in &cluster.health_listeners {
                let failed = |cause| ListenError { cluster: cluster.name.clone(), address: *address, cause };
                open.push((cluster.name.clone(), ports.listen(*address).map_err(failed)?));
            }
        }
        Ok(Self(open))
    }

    /// Serves until `stop`, as tasks of `tasks`.
    pub fn serve(self, handle: &Handle, tasks: &TaskTracker, stop: &CancellationToken) {
        let statuses = Arc::new(Statuses::new(handle.clone(), FRESH));
        for (cluster, listener) in self.0 {
            let router = router(Health { cluster, statuses: statuses.clone() });
            tasks.spawn(serve_router(listener, router, None, tasks.clone(), stop.clone()));
        }
    }
}

#[derive(Clone)]
struct Health {
    cluster: Arc<str>,
    statuses: Arc<Statuses>,
}

fn router(health: Health) -> Router {
    Router::new().route("/status", get(with_brokers)).fallback(get(quorum)).with_state(health)
}

async fn quorum(State(health): State<Health>) -> Response {
    let status = health.statuses.now().await.ok();
    let Some(cluster) = status.as_ref().and_then(|s| find(s, &health.cluster)) else { return unknown() };
    let words = if cluster.quorum { "quorum" } else { "no quorum" };
    let numbers = format!("{} of {} brokers are healthy", cluster.healthy, cluster.brokers.len());
    (code(cluster), format!("{words}: {numbers}, {} needed\n", cluster.needed)).into_response()
}

async fn with_brokers(State(health): State<Health>) -> Response {
    let status = health.statuses.now().await.ok();
    match status.as_ref().and_then(|s| find(s, &health.cluster)) {
        Some(cluster) => (code(cluster), Json(cluster.clone())).into_response(),
        None => unknown(),
    }
}

fn find<'a>(status: &'a Status, cluster: &str) -> Option<&'a ClusterStatus> {
    status.clusters.iter().find(|c| *c.name == *cluster)
}

fn code(cluster: &ClusterStatus) -> StatusCode {
    if cluster.quorum { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}

fn unknown() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, "unknown: the cluster is gone, or the process is shutting down\n")
        .into_response()
}

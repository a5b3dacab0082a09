//! `GET /v1/connections?state=closed`: why client connections were closed or refused.

use super::{Api, answer::failure};
use axum::{
    Json,
    extract::State,
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use pointsman_core::observe::closed::Closed;
use schemars::JsonSchema;
use serde::Serialize;
use std::{cmp::Reverse, sync::Arc};

/// Closed connections, newest first.
#[derive(Serialize, JsonSchema)]
pub(super) struct Connections {
    connections: Vec<Ended>,
}

/// A closed connection with its virtual cluster.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ClosedConnection")]
struct Ended {
    virtual_cluster: Arc<str>,
    #[serde(flatten)]
    closed: Closed,
}

pub(super) async fn connections(State(api): State<Api>, uri: Uri) -> Response {
    if !matches!(uri.query(), None | Some("" | "state=closed")) {
        let error = "expected ?state=closed: open connections are counted in GET /v1/status";
        return failure(StatusCode::BAD_REQUEST, error);
    }
    let of = |(name, metrics): &(Arc<str>, Arc<pointsman_core::observe::metrics::VirtualClusterMetrics>)| {
        let name = name.clone();
        metrics
            .closed_list
            .newest()
            .into_iter()
            .map(move |closed| Ended { virtual_cluster: name.clone(), closed })
    };
    let mut all: Vec<Ended> = api.metrics.iter().flat_map(of).collect();
    all.sort_by_key(|ended| Reverse(ended.closed.at_ms));
    Json(Connections { connections: all }).into_response()
}

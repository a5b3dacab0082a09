//! `GET /v1/connections?state=closed`: why client connections were closed or refused.

use super::{Api, answer::failure};
use crate::{
    console::rows::{self, Ended},
    handle::lists::{List, parse_scope},
};
use axum::{
    Json,
    extract::State,
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::cmp::Reverse;

/// Closed connections, newest first.
#[derive(Serialize, JsonSchema)]
pub(super) struct Connections {
    connections: Vec<Ended>,
    /// The instances of the fleet that are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(super) async fn connections(State(api): State<Api>, uri: Uri) -> Response {
    let mut of_fleet = None;
    for pair in
        uri.query().unwrap_or_default().split('&').filter(|pair| !matches!(*pair, "" | "state=closed"))
    {
        let error = "expected ?state=closed: open connections are counted in GET /v1/status";
        match pair.strip_prefix("scope=").ok_or_else(|| error.to_owned()).and_then(parse_scope) {
            Ok(scope) => of_fleet = Some(scope),
            Err(error) => return failure(StatusCode::BAD_REQUEST, &error),
        }
    }
    let others = api.handle.list_of_others(List::Connections, of_fleet).await;
    let (mut connections, (lists, warnings)) = (rows::closed(&api.metrics), others.lists::<Vec<Ended>>());
    connections.iter_mut().for_each(|row| row.instance.clone_from(&others.own));
    for (instance, mut list) in lists {
        list.iter_mut().for_each(|row| row.instance = Some(instance.clone()));
        connections.extend(list);
    }
    connections.sort_by_cached_key(|ended| Reverse(ended.closed["at_ms"].as_u64()));
    Json(Connections { connections, warnings }).into_response()
}

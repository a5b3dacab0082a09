//! The switch API of Conduktor Gateway, so that its scripts work with Pointsman.
//!
//! `POST /admin/pclusters/v1/pcluster/main/switch?to=failover` moves the clients of the cluster `main` to the cluster
//! `failover`.

use super::{
    Api,
    access::Caller,
    answer::{failure, shutting_down},
    switch::{parameters, refusal},
};
use crate::{
    access::audit::Change,
    handle::{CommandError, Order},
};
use axum::{
    Extension, Json,
    extract::{Path, State, rejection::PathRejection},
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use pointsman_core::{
    failover::{Command, Refusal},
    observe::status::{ChainStatus, VirtualClusterStatus},
};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use std::sync::Arc;

/// The answer that scripts for Conduktor Gateway expect.
#[derive(Serialize, JsonSchema)]
pub(super) struct Message {
    message: &'static str,
}

pub(super) async fn switch(
    State(api): State<Api>,
    name: Result<Path<String>, PathRejection>,
    Extension(caller): Extension<Caller>,
    uri: Uri,
) -> Response {
    let name = name.map_or_else(|_| String::new(), |Path(name)| name);
    let Some(order) = order(uri.query().unwrap_or_default(), &caller) else {
        let error = "expected ?to=CLUSTER, perhaps with &force=true or &accept_differences=true";
        return failure(StatusCode::BAD_REQUEST, error);
    };
    let Command::Switch { to, .. } = &order.command else {
        return shutting_down(crate::handle::ShuttingDown);
    };
    let status = match api.handle.status().await {
        Ok(status) => status,
        Err(error) => return shutting_down(error),
    };
    let has = |chain: &ChainStatus, name: &str| chain.chain.iter().any(|cluster| **cluster == *name);
    let meant = |v: &&VirtualClusterStatus| {
        v.chains().any(|(_, chain)| has(chain, to) && (has(chain, &name) || *v.name == *name))
    };
    let names: Vec<Arc<str>> = status.virtual_clusters.iter().filter(meant).map(|v| v.name.clone()).collect();
    let mut change = Change { asked: parameters(&order), before: json!({}), after: json!({}), error: None };
    let mut response = if names.is_empty() {
        let error = format!("no virtual cluster has both {name:?} and {to:?} in its chain");
        change.error = Some(error.clone());
        failure(StatusCode::NOT_FOUND, &error)
    } else {
        Json(Message { message: "Cluster switched" }).into_response()
    };
    for name in names {
        match api.handle.command(name.clone(), order.clone()).await {
            Ok(Ok(decided)) => {
                change.before[&*name] = json!(decided.from);
                change.after[&*name] = json!(decided.to);
            }
            // A repeated request has succeeded.
            Ok(Err(CommandError::Refused(Refusal::AlreadyActive(_)))) => {}
            Ok(Err(error)) => {
                change.error = Some(format!("{name}: {error}"));
                response = refusal(&error);
                break;
            }
            Err(error) => return shutting_down(error),
        }
    }
    response.extensions_mut().insert(change);
    response
}

/// Parses a query such as `to=failover&force=true`. Names of clusters need no decoding.
fn order(query: &str, caller: &Caller) -> Option<Order> {
    let (mut to, mut force, mut accept_differences, mut cut_off_direct) = (None, false, false, false);
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        match pair.split_once('=')? {
            ("to", name) if !name.is_empty() => to = Some(Arc::from(name)),
            ("force", word) => force = word.parse().ok()?,
            ("accept_differences", word) => accept_differences = word.parse().ok()?,
            ("cut_off_direct", word) => cut_off_direct = word.parse().ok()?,
            _ => return None,
        }
    }
    let command = Command::Switch { to: to?, seen: None, force };
    Some(Order { accept_differences, cut_off_direct, caller: caller.description(), ..command.into() })
}

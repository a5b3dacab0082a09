//! `GET /v1/advice`: the settings that clients should change.

use super::super::{Api, answer::failure};
use crate::{
    console::rows::{self, Finding},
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
use std::{collections::BTreeSet, sync::Arc};

/// Advice for the owners of clients.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Advice")]
pub(crate) struct Findings {
    /// The virtual clusters with `advice`.
    observed: Vec<Arc<str>>,
    /// Of the last 10 to 20 minutes.
    findings: Vec<Finding>,
    /// The instances of the fleet that are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(super) async fn advice(State(api): State<Api>, uri: Uri) -> Response {
    let scope = uri.query().unwrap_or_default().split('&').find_map(|pair| pair.strip_prefix("scope="));
    let others = match scope.map(parse_scope).transpose() {
        Ok(of_fleet) => api.handle.list_of_others(List::Advice, of_fleet).await,
        Err(error) => return failure(StatusCode::BAD_REQUEST, &error),
    };
    let (mut findings, (lists, warnings)) = (rows::findings(&api.metrics), others.lists::<Vec<Finding>>());
    findings.iter_mut().for_each(|row| row.instance.clone_from(&others.own));
    for (instance, mut list) in lists {
        let known: BTreeSet<_> = findings.iter().map(Finding::subject).collect();
        list.retain(|row| !known.contains(&row.subject()));
        list.iter_mut().for_each(|row| row.instance = Some(instance.clone()));
        findings.extend(list);
    }
    let observed = api.metrics.iter().filter(|(_, metrics)| metrics.traffic.rules().config.advice);
    Json(Findings { observed: observed.map(|(name, _)| name.clone()).collect(), findings, warnings })
        .into_response()
}

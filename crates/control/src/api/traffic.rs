//! The routes of traffic governance: usage, limits, circuit breakers and advice.

pub(super) mod advice;
pub(super) mod commands;
pub(super) mod lists;
mod preview;

use super::{Api, answer::failure};
use crate::{
    access::audit::Change,
    clock::Clock,
    console::clients::{Connected, own_clients},
    handle::{
        UsageAnswers,
        lists::{
            List::{Clients, Sources},
            Others,
        },
    },
    prometheus::AllMetrics,
    tasks::spawn_blocking,
    traffic::{
        archive::{Archive, Covered},
        effects::Effects,
        query::Query,
        unknown_topic,
    },
};
use axum::{
    Json, Router,
    body::Bytes,
    extract::{
        Path, State,
        rejection::{BytesRejection, PathRejection},
    },
    http::{StatusCode, Uri, header},
    response::{IntoResponse, Response},
    routing::{MethodRouter, get, post},
};
use commands::CloseBreaker;
use lists::{Remarks, list_breakers, list_limits};
use pointsman_core::{
    config::{
        refusals,
        traffic::{BreakerRule, Flow, Limit, Selector},
    },
    limits,
    observe::metrics::VirtualClusterMetrics,
    traffic::Traffic,
};
use preview::Preview;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::Semaphore;

/// One usage query runs at a time, which bounds their memory and threads.
static QUERIES: Semaphore = Semaphore::const_new(1);

type Refusal = (StatusCode, String);
type Done = Result<Subject, Refusal>;
/// Lists the rules in force.
type List<T> = fn(&AllMetrics, Remarks) -> T;

/// The rule that a command has changed.
enum Subject {
    SetLimit(Selector),
    RemovedLimit(Selector),
    OpenedBreaker(Box<BreakerRule>),
    ClosedBreaker(String, Option<Flow>),
}

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/v1/usage", get(usage))
        .route("/v1/limits", listing(list_limits))
        .route("/v1/breakers", listing(list_breakers))
        .route("/v1/advice", get(advice::advice))
        .route("/v1/virtual-clusters/{name}/limits/set", changing(set_limit, list_limits))
        .route("/v1/virtual-clusters/{name}/limits/remove", changing(remove_limit, list_limits))
        .route("/v1/virtual-clusters/{name}/breakers/open", changing(open_breaker, list_breakers))
        .route("/v1/virtual-clusters/{name}/breakers/close", changing(close_breaker, list_breakers))
}

fn listing<T: Serialize + 'static>(list: List<T>) -> MethodRouter<Api> {
    get(
        move |State(api): State<Api>| async move { Json(list(&api.metrics, Remarks::default())).into_response() },
    )
}

fn changing<T: Serialize + 'static>(apply: fn(&Traffic, &Value) -> Done, list: List<T>) -> MethodRouter<Api> {
    post(move |State(api): State<Api>, name, body| command(api, name, body, apply, list))
}

async fn usage(State(api): State<Api>, uri: Uri) -> Response {
    let (parameters, now_ms) = (uri.query().unwrap_or_default(), Clock::unix_ms());
    let query = match Query::parse(parameters, now_ms) {
        Ok(query) => query,
        Err(why) => return failure(StatusCode::BAD_REQUEST, &why),
    };
    let turn = QUERIES.acquire().await;
    let archive = api.handle.archive.clone().filter(|_| !query.is_local);
    let others = async {
        if query.is_local { Ok(Vec::new()) } else { api.handle.usage_of_others(parameters, now_ms).await }
    };
    let (others, sources) = tokio::join!(others, api.handle.list_of_others(Sources, Some(archive.is_some())));
    let Ok(mut others) = others else {
        return failure(StatusCode::SERVICE_UNAVAILABLE, "the process is shutting down");
    };
    let answer = spawn_blocking(move || {
        let _turn = turn;
        let mut sums = query.run(&api.metrics)?;
        if let Some(archive) = archive {
            others.retain(|(_, answer)| answer.is_some());
            let covered = covered(&archive, &others, &sources);
            if let Err(why) =
                tokio::runtime::Handle::current().block_on(query.add_archived(&mut sums, &archive, &covered))
            {
                return Ok(failure(
                    StatusCode::SERVICE_UNAVAILABLE,
                    &format!("{why}; ask each instance for /v1/usage?scope=instance"),
                ));
            }
        }
        for (instance, answer) in others {
            if let Err(why) = sums.add(answer.as_deref()) {
                let why =
                    format!("instance {instance}: {why}; ask each instance for /v1/usage?scope=instance");
                return Ok(failure(StatusCode::SERVICE_UNAVAILABLE, &why));
            }
        }
        Ok(if sums.is_too_large() {
            let why = format!(
                "more than {} rows; use fewer dimensions, a longer step or a filter",
                limits::USAGE_ROWS
            );
            failure(StatusCode::BAD_REQUEST, &why)
        } else if query.is_csv {
            ([(header::CONTENT_TYPE, "text/csv; charset=utf-8")], query.csv(&sums)).into_response()
        } else {
            Json(query.json(&sums)).into_response()
        })
    });
    answer.await.unwrap_or_else(|error| Err(error.into())).unwrap_or_else(|error: std::io::Error| {
        failure(StatusCode::INTERNAL_SERVER_ERROR, &format!("usage cannot be read: {error}"))
    })
}

/// Carries out a command, and answers with the rules that are in force after it.
async fn command<T: Serialize>(
    api: Api,
    name: Result<Path<String>, PathRejection>,
    body: Result<Bytes, BytesRejection>,
    apply: fn(&Traffic, &Value) -> Done,
    list: List<T>,
) -> Response {
    let name = name.map(|Path(name)| name).unwrap_or_default();
    let asked = body.map_err(|rejection| (rejection.status(), "the body is too large or incomplete".into()));
    let asked = asked.and_then(|body| {
        let text = pointsman_core::support::text::decode(&body).map_err(|error| bad(error.to_string()))?;
        serde_json::from_str::<Value>(&text).map_err(|error| bad(format!("expected a JSON object: {error}")))
    });
    let status = api.handle.status().await.ok();
    let mut all = status.iter().flat_map(|status| &status.virtual_clusters);
    let is_passthrough = all.any(|v| *v.name == *name && v.mode == "passthrough");
    let done = match api.metrics.iter().find(|(known, _)| **known == *name) {
        None => Err((StatusCode::NOT_FOUND, format!("there is no virtual cluster {name:?}"))),
        Some(_) if is_passthrough => Err((StatusCode::CONFLICT, refusals::PASSTHROUGH.to_string())),
        Some((_, metrics)) => async { run(&api, (&name, metrics), asked.clone()?, apply).await }.await,
    };
    let (mut response, change) = match done {
        Ok(remarks) => (
            Json(list(&api.metrics, remarks)).into_response(),
            Change { asked: asked.unwrap_or_default(), ..Change::default() },
        ),
        Err((status, why)) => (failure(status, &why), Change { error: Some(why), ..Change::default() }),
    };
    response.extensions_mut().insert(change);
    response
}

/// What this instance and those that have answered count themselves.
fn covered(archive: &Archive, answers: &UsageAnswers, sources: &Others) -> Covered {
    let mut covered = Covered {
        sources: archive.sources().into_iter().collect(),
        instances: answers.iter().map(|(instance, _)| instance.clone()).collect(),
    };
    for (instance, sources) in sources.lists::<Vec<String>>().0 {
        if covered.instances.remove(&instance) {
            covered.sources.extend(sources);
        }
    }
    covered
}

/// A dry run applies the same command to a copy of the rules. Its key is in the body, so that a release without dry runs refuses it.
async fn run(
    api: &Api,
    (name, metrics): (&str, &VirtualClusterMetrics),
    mut asked: Value,
    apply: fn(&Traffic, &Value) -> Done,
) -> Result<Remarks, Refusal> {
    let dry_run = asked.as_object_mut().and_then(|keys| keys.shift_remove("dry_run")).unwrap_or(false.into());
    let is_dry_run = dry_run.as_bool().ok_or_else(|| bad("dry_run: expected true or false".into()))?;
    let (before, copy) = (metrics.traffic.rules(), is_dry_run.then(|| metrics.traffic.detached()));
    let subject = apply(copy.as_ref().unwrap_or(&metrics.traffic), &asked)?;
    let topic = match &subject {
        Subject::SetLimit(selector) => selector.topic.as_ref(),
        Subject::OpenedBreaker(rule) => rule.selector.topic.as_ref(),
        Subject::RemovedLimit(_) | Subject::ClosedBreaker(..) => None,
    };
    let effects = copy.map(|copy| match &subject {
        Subject::SetLimit(selector) | Subject::RemovedLimit(selector) => {
            Effects::of_limit(&before, &copy.rules(), selector)
        }
        Subject::OpenedBreaker(rule) => Effects::of_opening(&before, rule),
        Subject::ClosedBreaker(name, side) => Effects::of_closing(&before, name, *side),
    });
    let view = api.migrations.virtual_cluster(name);
    let mut warnings =
        Vec::from_iter(view.as_ref().zip(topic).and_then(|(view, topic)| unknown_topic(view, topic)));
    let Some(effects) = effects else { return Ok(Remarks { warnings, preview: None }) };
    // Commands reach all instances, also without `peer_listen`.
    let (lists, missing) = api.handle.list_of_others(Clients, Some(true)).await.lists::<Connected>();
    let others = lists.into_iter().filter_map(|(_, mut list)| list.remove(name)).flatten();
    let clients: Vec<_> = others.chain(own_clients(metrics)).collect();
    warnings.extend(missing);
    Ok(Remarks { warnings, preview: Some(Preview::of(effects, view.as_deref(), &clients)) })
}

fn bad(why: String) -> Refusal {
    (StatusCode::BAD_REQUEST, why)
}

/// What the command does not name stays as it is.
fn set_limit(traffic: &Traffic, asked: &Value) -> Done {
    let new = Limit::parse(&asked.to_string()).map_err(bad)?;
    let edited = traffic.edit_limit(&new.selector, |limit| {
        new.quantities().for_each(|(quantity, value)| limit.values[quantity as usize] = Some(value));
        limit.burst = asked.get("burst").map_or(limit.burst, |_| new.burst);
        limit.shared = asked.get("shared").map_or(limit.shared, |_| new.shared);
    });
    edited.map(|()| Subject::SetLimit(new.selector)).map_err(|why| (StatusCode::CONFLICT, why))
}

fn remove_limit(traffic: &Traffic, asked: &Value) -> Done {
    let selector = Selector::parse(&asked.to_string()).map_err(bad)?;
    if !traffic.rules().limits.iter().any(|active| active.by_command && active.limit.selector == selector) {
        let why =
            format!("no command has set a limit {selector}; remove a limit of the configuration in its file");
        return Err((StatusCode::NOT_FOUND, why));
    }
    traffic
        .edit_limit(&selector, |limit| limit.values.fill(None))
        .map(|()| Subject::RemovedLimit(selector))
        .map_err(bad)
}

fn open_breaker(traffic: &Traffic, asked: &Value) -> Done {
    let rule = BreakerRule::parse(&asked.to_string(), &traffic.rules().cluster_names()).map_err(bad)?;
    let subject = Subject::OpenedBreaker(Box::new(rule.clone()));
    traffic.open_breaker(rule).map(|()| subject).map_err(|why| (StatusCode::CONFLICT, why))
}

fn close_breaker(traffic: &Traffic, asked: &Value) -> Done {
    let has_only_text = asked.as_object().is_some_and(|keys| keys.values().all(Value::is_string));
    let CloseBreaker { name, side, .. } = CloseBreaker::deserialize(asked)
        .ok()
        .filter(|_| has_only_text)
        .ok_or_else(|| bad("expected `name`, and optionally `side` with produce or consume".into()))?;
    if !traffic.close_breakers(&name, side) {
        return Err((
            StatusCode::NOT_FOUND,
            format!("there is no such breaker {name:?}; `pointsman breaker` lists them"),
        ));
    }
    Ok(Subject::ClosedBreaker(name, side))
}

//! The lists of topics, groups, clients, rates, time lines, users, ACLs and audit entries, and `GET /v1/session`.

use super::{Api, access::Caller, answer::failure};
use crate::{
    console::{
        acls, audit, clients, groups,
        query::{Accepted, Query, SEARCHED, Source},
        rates, timelines, topics, users,
    },
    tasks::spawn_blocking,
};
use axum::{
    Extension, Json, Router,
    extract::State,
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
    routing::{MethodRouter, get},
};
use pointsman_core::access::auth::admins::Role;
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Lists are made one at a time, so that readers take at most one core from clients.
static TURN: Semaphore = Semaphore::const_new(1);

type List<T> = fn(&Api, &[Source<'_>], &Query) -> T;

/// The caller.
#[derive(Serialize, JsonSchema)]
pub(super) struct Session {
    /// `None`: the API has no users.
    user: Option<Arc<str>>,
    role: Option<Role>,
    /// Whether the console offers commands.
    commands: bool,
}

pub(super) fn routes() -> Router<Api> {
    let groups: List<groups::Page> = |api, sources, query| groups::list(sources, &api.console.lags, query);
    let users: List<users::Page> = |api, sources, query| {
        users::list(api.access.users().as_ref().map(|known| &known.admins), sources, query)
    };
    Router::new()
        .route("/v1/topics", get(list_topics))
        .route("/v1/rates", get(list_rates))
        .route("/v1/groups", route(&groups::ACCEPTED, groups))
        .route("/v1/clients", get(list_clients))
        .route(
            "/v1/timelines",
            route(&timelines::ACCEPTED, |api, _, query| api.console.timelines.list(query)),
        )
        .route("/v1/users", route(&SEARCHED, users))
        .route("/v1/acls", route(&SEARCHED, |_, sources, query| acls::list(sources, query)))
        .route("/v1/audit", get(list_audit))
        .route("/v1/session", get(session))
}

fn route<T: Serialize + 'static>(accepted: &'static Accepted, list: List<T>) -> MethodRouter<Api> {
    get(move |State(api): State<Api>, uri: Uri| answer(api, uri, accepted, list))
}

/// Whether a request names the whole fleet. For an invalid one nobody is asked.
fn scope(uri: &Uri, accepted: &Accepted) -> Option<bool> {
    Query::parse(uri.query().unwrap_or_default(), accepted).map_or(Some(false), |query| query.of_fleet)
}

async fn list_topics(State(api): State<Api>, uri: Uri) -> Response {
    let of_fleet = scope(&uri, &topics::ACCEPTED);
    let others = api.handle.list_of_others(crate::handle::lists::List::Clients, of_fleet).await;
    answer(api, uri, &topics::ACCEPTED, move |api, sources, query| {
        topics::list(sources, &api.console.rates, query, &others, api.console.clock.now())
    })
    .await
}

async fn list_rates(State(api): State<Api>, uri: Uri) -> Response {
    let of_fleet = scope(&uri, &rates::ACCEPTED).unwrap_or(true);
    let others = api.handle.list_of_others(crate::handle::lists::List::Rates, Some(of_fleet)).await;
    answer(api, uri, &rates::ACCEPTED, move |api, _, query| {
        let clock = api.console.clock;
        rates::list(&api.metrics, query, &others, clock.unix_ms_at(clock.now()))
    })
    .await
}

async fn list_clients(State(api): State<Api>, uri: Uri) -> Response {
    let of_fleet = scope(&uri, &clients::ACCEPTED);
    let others = api.handle.list_of_others(crate::handle::lists::List::Clients, of_fleet).await;
    let (chains, now) =
        (api.handle.ask(crate::handle::Request::Served).await.unwrap_or_default(), api.console.clock.now());
    let direct = chains
        .into_iter()
        .filter_map(move |chain| Some((chain.id.to_string(), chain.direct?.get(chain.term, now)?)));
    answer(api, uri, &clients::ACCEPTED, move |_, sources, query| {
        let mut page = clients::list(sources, query, &others);
        page.direct.extend(direct.filter(|(_, direct)| !direct.is_empty()));
        page
    })
    .await
}

async fn list_audit(State(api): State<Api>, uri: Uri) -> Response {
    let of_fleet = scope(&uri, &audit::ACCEPTED);
    let others = api.handle.list_of_others(crate::handle::lists::List::Audit, of_fleet).await;
    answer(api, uri, &audit::ACCEPTED, move |api, _, query| {
        audit::list(&api.access.audit().recent, query, &others)
    })
    .await
}

async fn answer<T: Serialize + 'static>(
    api: Api,
    uri: Uri,
    accepted: &Accepted,
    list: impl FnOnce(&Api, &[Source<'_>], &Query) -> T + Send + 'static,
) -> Response {
    let query = match Query::parse(uri.query().unwrap_or_default(), accepted) {
        Ok(query) => query,
        Err(error) => return failure(StatusCode::BAD_REQUEST, &error),
    };
    let known: Vec<&str> = api.metrics.iter().map(|(name, _)| &**name).collect();
    if let Some(name) = query.virtual_cluster.as_deref().filter(|name| !known.contains(name)) {
        let error = format!("there is no virtual cluster {name:?}; name one of {}", known.join(", "));
        return failure(StatusCode::NOT_FOUND, &error);
    }
    let turn = TURN.acquire().await;
    let made = spawn_blocking(move || {
        let (_turn, snapshot) = (turn, api.console.snapshots.borrow().clone());
        Json(list(&api, &query.sources(&snapshot, &api.metrics), &query)).into_response()
    });
    made.await.unwrap_or_else(|_| failure(StatusCode::INTERNAL_SERVER_ERROR, "the list failed; see the log"))
}

async fn session(State(api): State<Api>, Extension(caller): Extension<Caller>) -> Response {
    let role = caller.user.as_ref().map(|_| caller.role);
    let commands = role.map_or(api.console.offers_commands(), |role| role == Role::Operator);
    Json(Session { user: caller.user, role, commands }).into_response()
}

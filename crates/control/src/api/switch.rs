//! Commands for a virtual cluster: switch, return to automatic failback, and hold or resume automatic moves.

use super::{
    Api,
    access::Caller,
    answer::{failure, reply, shutting_down},
};
use crate::{
    access::audit::Change,
    clock::Clock,
    handle::{CommandError, Order, preview::Difference},
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{
        Path, State,
        rejection::{BytesRejection, PathRejection},
    },
    http::StatusCode,
    response::{IntoResponse, Response},
};
use pointsman_core::failover::{Command, Hold, HoldChange, Purpose, Refusal};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::sync::Arc;

/// Largest size of a reason.
const MAX_REASON: usize = 200;

/// The body of a switch request.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SwitchTo")]
pub(super) struct Body {
    /// The new cluster.
    to: Arc<str>,
    /// The chain, if several have the cluster.
    #[serde(default)]
    chain: Option<Arc<str>>,
    /// Switch even if the cluster has no quorum.
    #[serde(default)]
    force: bool,
    /// The switch is refused if there was another one since this generation.
    #[serde(default)]
    seen: Option<u64>,
    /// Switch even if topics differ.
    #[serde(default)]
    accept_differences: bool,
    /// Switch even if applications use the active cluster directly.
    #[serde(default)]
    cut_off_direct: bool,
    /// With force, to the active cluster: serve the topics that wait for a lost one, without their uncopied records.
    #[serde(default)]
    give_up_waiting: bool,
    /// Only preview the switch.
    #[serde(default)]
    dry_run: bool,
    /// The reason, for the history and the log.
    #[serde(default)]
    reason: Option<Arc<str>>,
}

/// The body of a request for automatic failback.
#[derive(Default, Deserialize, JsonSchema)]
#[schemars(rename = "AutomaticFor")]
pub(super) struct AutomaticBody {
    /// The chain, if commands hold several.
    #[serde(default)]
    chain: Option<Arc<str>>,
}

/// The body of a request for a hold.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "HoldFor")]
pub(super) struct HoldBody {
    /// Default: the home chain.
    chain: Option<Arc<str>>,
    /// What it is for.
    purpose: Purpose,
    /// The reason, for the status and the log.
    reason: Option<Arc<str>>,
}

/// The body of a request for the end of a hold.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "ResumeFor")]
pub(super) struct ResumeBody {
    /// Default: the home chain.
    chain: Option<Arc<str>>,
}

/// Nothing was changed.
#[derive(Default, Serialize, JsonSchema)]
pub(super) struct NotDone {
    /// What went wrong.
    error: String,
    /// Of topics_differ: the topics that clients use, at most the first 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    differences: Option<Vec<Difference>>,
    /// Of topics_differ: how many there are in all.
    #[serde(skip_serializing_if = "Option::is_none")]
    differences_total: Option<usize>,
    /// The same in one word.
    #[schemars(extend("enum" = [
        "bad_body", "no_virtual_cluster", "no_cluster", "no_chain", "several_chains", "not_in_chain",
        "already_active", "no_quorum", "ends_unknown", "not_in_sync", "topics_differ", "direct_clients", "outdated", "nothing_preferred",
        "switching", "not_pinned", "each_slot_alone", "too_many_spans", "state_not_stored", "no_leader", "no_answer",
        "clean_copy", "older_release", "instance_starting",
    ]))]
    code: &'static str,
    /// What to do about it.
    remedy: String,
}

pub(super) async fn switch(
    State(api): State<Api>,
    name: Result<Path<String>, PathRejection>,
    Extension(caller): Extension<Caller>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let body = match body {
        Ok(body) => body,
        Err(rejection) => return too_large(&rejection),
    };
    let parsed: Body = match serde_json::from_slice(&body) {
        Ok(parsed) => parsed,
        Err(error) => return bad_body(&error.to_string()),
    };
    let Body { to, chain, force, seen, accept_differences, cut_off_direct, give_up_waiting, dry_run, reason } =
        parsed;
    if let Some(refusal) = bad_reason(reason.as_deref()) {
        return refusal;
    }
    let command = Command::Switch { to, seen, force };
    run_command(
        &api,
        name,
        Order {
            command,
            chain,
            accept_differences,
            cut_off_direct,
            give_up_waiting,
            dry_run,
            reason,
            caller: caller.description(),
        },
    )
    .await
}

pub(super) async fn automatic(
    State(api): State<Api>,
    name: Result<Path<String>, PathRejection>,
    Extension(caller): Extension<Caller>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let body = match body {
        Ok(body) => body,
        Err(rejection) => return too_large(&rejection),
    };
    // Only a mesh needs a body. Others send none, or anything.
    let AutomaticBody { chain } = serde_json::from_slice(&body).unwrap_or_default();
    let order = Order { chain, caller: caller.description(), ..Command::Automatic.into() };
    run_command(&api, name, order).await
}

pub(super) async fn hold(
    State(api): State<Api>,
    name: Result<Path<String>, PathRejection>,
    Extension(caller): Extension<Caller>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let HoldBody { chain, purpose, reason } = match optional(body) {
        Ok(body) => body,
        Err(refusal) => return *refusal,
    };
    if let Some(refusal) = bad_reason(reason.as_deref()) {
        return refusal;
    }
    let caller = caller.description();
    let hold = Hold { purpose, reason: reason.clone(), caller: caller.clone(), since_ms: Clock::unix_ms() };
    let order = Order { chain, reason, caller, ..Command::Holds(HoldChange::Hold(hold)).into() };
    run_command(&api, name, order).await
}

pub(super) async fn resume(
    State(api): State<Api>,
    name: Result<Path<String>, PathRejection>,
    Extension(caller): Extension<Caller>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let ResumeBody { chain } = match optional(body) {
        Ok(body) => body,
        Err(refusal) => return *refusal,
    };
    let order = Order { chain, caller: caller.description(), ..Command::Holds(HoldChange::Resume).into() };
    run_command(&api, name, order).await
}

/// A body that may be empty.
fn optional<T: Default + DeserializeOwned>(body: Result<Bytes, BytesRejection>) -> Result<T, Box<Response>> {
    let body = body.map_err(|rejection| too_large(&rejection))?;
    if body.trim_ascii().is_empty() {
        return Ok(T::default());
    }
    let remedy = "send no body, or see GET /v1/openapi.json for its keys";
    serde_json::from_slice(&body).map_err(|error| invalid(&error.to_string(), remedy).into())
}

fn bad_reason(reason: Option<&str>) -> Option<Response> {
    let is_bad =
        reason.is_some_and(|reason| reason.len() > MAX_REASON || reason.chars().any(char::is_control));
    is_bad.then(|| {
        invalid(
            &format!("expected a reason of one line and at most {MAX_REASON} bytes"),
            "shorten it, or remove its line breaks and tabs",
        )
    })
}

fn bad_body(error: &str) -> Response {
    invalid(error, "send JSON such as {\"to\": \"secondary\"}, see GET /v1/openapi.json for the other keys")
}

fn invalid(error: &str, remedy: &str) -> Response {
    let error = format!("invalid body: {error}");
    reply(
        StatusCode::BAD_REQUEST,
        NotDone { error, code: "bad_body", remedy: remedy.into(), ..NotDone::default() },
    )
}

fn too_large(rejection: &BytesRejection) -> Response {
    failure(rejection.status(), "the body is too large or incomplete; send a smaller one")
}

async fn run_command(api: &Api, name: Result<Path<String>, PathRejection>, order: Order) -> Response {
    let name = name.map_or_else(|_| String::new(), |Path(name)| name);
    let mut change = Change { asked: parameters(&order), ..Change::default() };
    let dry_run = order.dry_run;
    let mut response = match api.handle.command(name.into(), order).await {
        Ok(Ok(decided)) => {
            if !dry_run {
                change.before = json!({ "active": decided.from });
                let active = decided.to.as_ref().or(decided.from.as_ref());
                change.after = json!({ "active": active, "generation": decided.generation });
            }
            Json(decided).into_response()
        }
        Ok(Err(error)) => {
            change.error = Some(error.to_string());
            refusal(&error)
        }
        Err(error) => shutting_down(error),
    };
    response.extensions_mut().insert(change);
    response
}

/// The parameters of a command for the audit log, without defaults.
pub(super) fn parameters(order: &Order) -> Value {
    let mut asked = json!({});
    if let Command::Switch { to, force, .. } = &order.command {
        asked["to"] = (&**to).into();
        let flags = [
            ("force", *force),
            ("accept_differences", order.accept_differences),
            ("cut_off_direct", order.cut_off_direct),
            ("give_up_waiting", order.give_up_waiting),
            ("dry_run", order.dry_run),
        ];
        flags.into_iter().filter(|(_, set)| *set).for_each(|(key, _)| asked[key] = true.into());
    }
    if let Command::Holds(HoldChange::Hold(hold)) = &order.command {
        asked["purpose"] = hold.purpose.to_string().into();
    }
    if let Some(chain) = &order.chain {
        asked["chain"] = (&**chain).into();
    }
    if let Some(reason) = &order.reason {
        asked["reason"] = (&**reason).into();
    }
    if asked == json!({}) { Value::Null } else { asked }
}

pub(super) fn refusal(why: &CommandError) -> Response {
    let mut more = NotDone::default();
    let (status, code, remedy) = match why {
        CommandError::NoVirtualCluster { known, .. } => {
            (StatusCode::NOT_FOUND, "no_virtual_cluster", one_of(known))
        }
        CommandError::NoCluster { known, .. } => {
            (StatusCode::UNPROCESSABLE_ENTITY, "no_cluster", one_of(known))
        }
        CommandError::NoChain { known, .. } => (StatusCode::UNPROCESSABLE_ENTITY, "no_chain", one_of(known)),
        CommandError::SeveralChains(chains) => {
            let remedy = format!("name the chain with `chain`: {}", chains.join(" or "));
            (StatusCode::UNPROCESSABLE_ENTITY, "several_chains", remedy)
        }
        CommandError::Differs { differences, total, .. } => {
            more.differences = Some(differences.clone());
            more.differences_total = Some(*total);
            let remedy = "create them there as they are here, or accept the differences";
            (StatusCode::CONFLICT, "topics_differ", remedy.into())
        }
        CommandError::Direct(_) => (
            StatusCode::CONFLICT,
            "direct_clients",
            "move them to Pointsman first, or add --cut-off-direct".into(),
        ),
        CommandError::Refused(refusal) => {
            let status = match refusal {
                Refusal::NotInChain(_) => StatusCode::UNPROCESSABLE_ENTITY,
                Refusal::NoLeader | Refusal::NoAnswer => StatusCode::SERVICE_UNAVAILABLE,
                _ => StatusCode::CONFLICT,
            };
            (status, refusal.word(), refusal.remedy().into())
        }
    };
    reply(status, NotDone { error: why.to_string(), code, remedy, ..more })
}

fn one_of(known: &[Arc<str>]) -> String {
    format!("name one of: {}", known.join(", "))
}

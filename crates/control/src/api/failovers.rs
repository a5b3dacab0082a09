//! `/v1/virtual-clusters/{name}/failovers`: the reports of failovers. Any instance of a fleet answers, and closes them.

use super::{
    Api,
    access::Caller,
    answer::{Failure, failure},
    operation::{Answer, Kind, Operation, Parameter, get, json, parameter, post, text},
};
use crate::{
    access::audit::Change,
    clock::Clock,
    state::reports::{
        facts::{All, Closed, Facts, Producer},
        rows::{Head, Report, Row},
    },
    traffic::query::cell,
};
use axum::{
    Extension, Json, Router,
    body::Bytes,
    extract::{
        Path, State,
        rejection::{BytesRejection, PathRejection},
    },
    http::{StatusCode, Uri, header},
    response::{IntoResponse, Response},
    routing,
};
use pointsman_core::support::date;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const MAX_REASON: usize = 200;
const COLUMNS: &str = "topic,partition,fate,first_offset,last_offset,last_possible_offset,records,cluster_offset,from,until,exact_times,\
    delivered_at,producer_ids,producers";

const NAME: Parameter = parameter("name", "The virtual cluster");
const ID: Parameter = parameter("id", "The number of the report").of(Kind::Integer);
const UNKNOWN: Answer = json::<Failure>(404, "There is no such virtual cluster or report");

pub(super) const LIST: Operation =
    get("/v1/virtual-clusters/{name}/failovers", "failovers", "the reports of failovers, open and closed")
        .parameters(&[NAME])
        .answers(&[
            json::<Heads>(200, "The reports"),
            json::<Failure>(404, "There is no such virtual cluster"),
        ]);
pub(super) const SHOW: Operation = get(
    "/v1/virtual-clusters/{name}/failovers/{id}",
    "failover",
    "the records that a failover has lost, delayed or discarded",
)
.parameters(&[NAME, ID, parameter("format", "Default: json").of(Kind::Words(&["json", "csv"]))])
.answers(&[
    json::<Report>(200, "The report"),
    text(200, "text/csv", "The report"),
    json::<Failure>(400, "A parameter is unknown or invalid"),
    UNKNOWN,
]);
pub(super) const CLOSE: Operation =
    post("/v1/virtual-clusters/{name}/failovers/{id}/close", "closeFailover", "closes a failover report")
        .details("Status, readiness and metrics no longer mention it. A second request changes nothing.")
        .parameters(&[NAME, ID])
        .optional_body::<CloseBody>()
        .answers(&[
            json::<Head>(200, "It is closed"),
            json::<Failure>(400, "The body is invalid"),
            UNKNOWN,
            json::<Failure>(503, "It cannot be stored"),
        ]);

/// The reports of a virtual cluster.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Failovers")]
struct Heads {
    /// Newest first.
    failovers: Vec<Head>,
    /// Why the store cannot be read. The list is then as this instance has last seen it.
    error: Option<String>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "CloseFailover")]
struct CloseBody {
    /// What was done about it: one line of at most 200 bytes.
    #[serde(default)]
    reason: Option<Arc<str>>,
}

struct Refusal(StatusCode, String);

type Named = Result<Path<(String, String)>, PathRejection>;

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route(LIST.path, routing::get(list))
        .route(SHOW.path, routing::get(show))
        .route(CLOSE.path, routing::post(close))
}

async fn list(
    State(api): State<Api>,
    name: Result<Path<String>, PathRejection>,
) -> Result<Response, Refusal> {
    let (all, error) = read(&api, &name.map(|Path(name)| name).unwrap_or_default()).await?;
    let failovers = all.iter().rev().map(|(id, facts)| facts.head(*id)).collect();
    Ok(Json(Heads { failovers, error }).into_response())
}

async fn show(State(api): State<Api>, path: Named, uri: Uri) -> Result<Response, Refusal> {
    let is_csv = match uri.query().unwrap_or_default() {
        "" | "format=json" => false,
        "format=csv" => true,
        _ => return Err(Refusal(StatusCode::BAD_REQUEST, "expected format=json or format=csv".into())),
    };
    let (id, facts) = find(&api, path).await?;
    let report = facts.report(id);
    Ok(match is_csv {
        true => ([(header::CONTENT_TYPE, "text/csv; charset=utf-8")], csv(&report)).into_response(),
        false => Json(report).into_response(),
    })
}

async fn close(
    State(api): State<Api>,
    path: Named,
    Extension(caller): Extension<Caller>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Refusal> {
    let body = parse(body).map_err(|why| Refusal(StatusCode::BAD_REQUEST, format!("invalid body: {why}")))?;
    let (id, facts) = find(&api, path).await?;
    let closed =
        Closed { at_ms: Clock::unix_ms(), caller: caller.description(), reason: body.reason.clone() };
    let reports = &api.handle.reports;
    Box::pin(reports.close(id, closed)).await.map_err(|why| {
        Refusal(StatusCode::SERVICE_UNAVAILABLE, format!("report {id} cannot be stored: {why}; try again"))
    })?;
    let head = reports.all().get(&id).unwrap_or(&facts).head(id);
    let (asked, before) = (serde_json::json!(body), serde_json::json!(head.summary));
    let mut response = Json(head).into_response();
    response.extensions_mut().insert(Change { asked, before, ..Change::default() });
    Ok(response)
}

fn parse(body: Result<Bytes, BytesRejection>) -> Result<CloseBody, String> {
    let body: CloseBody = match body.map_err(|_| "it is too large or incomplete")?.trim_ascii() {
        [] => CloseBody::default(),
        body => serde_json::from_slice(body).map_err(|error| error.to_string())?,
    };
    if body.reason.as_ref().is_some_and(|text| text.len() > MAX_REASON || text.contains(char::is_control)) {
        return Err(format!("expected a reason of one line and at most {MAX_REASON} bytes"));
    }
    Ok(body)
}

/// The reports of a virtual cluster, and why they may be outdated.
async fn read(api: &Api, name: &str) -> Result<(All, Option<String>), Refusal> {
    if api.metrics.iter().all(|(known, _)| **known != *name) {
        return Err(Refusal(StatusCode::NOT_FOUND, format!("there is no virtual cluster {name:?}")));
    }
    let error = Box::pin(api.handle.reports.refresh()).await.err();
    let mut all = api.handle.reports.all();
    all.retain(|_, facts| facts.chain.split('/').next() == Some(name));
    Ok((all, error))
}

async fn find(api: &Api, path: Named) -> Result<(u64, Arc<Facts>), Refusal> {
    let (name, id) = path.map(|Path(both)| both).unwrap_or_default();
    let (mut all, error) = read(api, &name).await?;
    id.parse().ok().and_then(|id| all.remove_entry(&id)).ok_or_else(|| {
        let remedy = error.map_or("`pointsman failover reports` lists them".into(), |why| {
            format!("the stored ones cannot be read: {why}")
        });
        Refusal(StatusCode::NOT_FOUND, format!("there is no failover report {id:?}; {remedy}"))
    })
}

/// RFC 4180. Only the first line of a topic has all its producers.
fn csv(report: &Report) -> String {
    let mut text = format!("{COLUMNS}\r\n");
    for rows in report.ranges.chunk_by(|row, next| row.topic == next.topic) {
        for (index, row) in rows.iter().enumerate() {
            let all = report.producers.get(&row.topic).unwrap_or(&row.producers);
            let named = if index == 0 { all } else { &row.producers };
            text += &(csv_line(row, named, all.len() - named.len()) + "\r\n");
        }
    }
    text
}

/// `more`: the number of further producers.
fn csv_line(row: &Row, producers: &[Producer], more: usize) -> String {
    let more = (more > 0).then(|| format!("and {more} more in the topic's first line"));
    let number = |value: Option<i64>| value.map(|value| value.to_string()).unwrap_or_default();
    let time = |ms: Option<i64>| ms.and_then(|ms| ms.try_into().ok()).map(date::utc).unwrap_or_default();
    let producer = |Producer { client_id, principal, address }: &Producer| match principal {
        Some(principal) => format!("{client_id} ({principal}, {address})"),
        None => format!("{client_id} ({address})"),
    };
    [
        cell(&row.topic),
        row.partition.to_string(),
        serde_json::json!(row.fate).as_str().unwrap_or_default().to_owned(),
        row.first_offset.to_string(),
        number(row.last_offset),
        number(row.last_possible_offset),
        // Without a known record the count is unknown, and not 0.
        row.last_offset.map(|_| row.records.to_string()).unwrap_or_default(),
        row.cluster_offset.to_string(),
        time(row.from_ms),
        time(Some(row.until_ms)),
        row.exact_times.to_string(),
        number(row.delivered_at),
        Vec::from_iter(row.producer_ids.iter().map(ToString::to_string)).join(" "),
        cell(&Vec::from_iter(producers.iter().map(producer).chain(more)).join("; ")),
    ]
    .join(",")
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        failure(self.0, &self.1)
    }
}

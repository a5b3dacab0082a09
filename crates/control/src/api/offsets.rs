//! `GET /v1/virtual-clusters/{name}/offsets/{topic}`: which cluster holds which offsets of a topic.

use super::{
    Api,
    answer::{failure, shutting_down},
};
use crate::topic_offsets::{NoLogs, TopicOffsets};
use axum::{
    Json,
    extract::{Path, State, rejection::PathRejection},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::json;

#[derive(Default, serde::Deserialize)]
pub(super) struct Names {
    name: String,
    topic: String,
    group: Option<String>,
}

pub(super) async fn offsets(State(api): State<Api>, path: Result<Path<Names>, PathRejection>) -> Response {
    // What is no text is no name either.
    let Names { name, topic, group } = path.map(|Path(names)| names).unwrap_or_default();
    let migrated = api.migrations.virtual_cluster(&name).and_then(|of| of.migrated()?.logs_of(&topic));
    let logs = match (migrated, api.handle.logs(name.as_str().into()).await) {
        (Some(logs), _) | (_, Ok(Ok(logs))) => logs,
        (_, Ok(Err(why))) => return refusal(&name, &why),
        (_, Err(error)) => return shutting_down(error),
    };
    match (TopicOffsets::of(&topic, &logs), group) {
        (Some(offsets), None) => Json(offsets).into_response(),
        (Some(offsets), Some(group)) => match api.resets.committed(&name, &group).await {
            Ok(all) => {
                Json(offsets.with_group(group, &logs, |index| all.get(&(topic.clone(), index)).copied()))
                    .into_response()
            }
            Err(error) => super::reset::refusal(&error),
        },
        (None, _) => {
            let (error, remedy) = (format!("there is no topic {topic:?}"), "name a topic as clients see it");
            failure(StatusCode::NOT_FOUND, &error, json!({ "code": "no_topic", "remedy": remedy }))
        }
    }
}

fn refusal(name: &str, why: &NoLogs) -> Response {
    let (status, code, error, remedy) = match why {
        NoLogs::NoVirtualCluster(known) => {
            let error = format!("there is no virtual cluster {name:?}");
            (StatusCode::NOT_FOUND, "no_virtual_cluster", error, format!("name one of {}", known.join(", ")))
        }
        NoLogs::Positions(positions) => {
            let error = format!(
                "{name} has `positions: {}`: its clients see the offsets of the active cluster",
                positions.word()
            );
            let remedy = "ask that cluster, e.g. with kafka-get-offsets.sh".to_owned();
            (StatusCode::CONFLICT, "not_one_log", error, remedy)
        }
    };
    failure(status, &error, json!({ "code": code, "remedy": remedy }))
}

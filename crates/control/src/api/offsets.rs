//! `GET /v1/virtual-clusters/{name}/offsets/{topic}`: which cluster holds which offsets of a topic.

use super::{
    Api,
    answer::{reply, shutting_down},
};
use crate::handle::topic_offsets::{NoLogs, TopicOffsets};
use axum::{
    Json,
    extract::{Path, State, rejection::PathRejection},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use pointsman_core::snapshot::{ChainIndex, OneLog, VirtualCluster};
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Serialize, JsonSchema)]
pub(super) struct NoOffsets {
    /// What went wrong.
    error: String,
    /// The same in one word.
    #[schemars(extend("enum" = ["no_virtual_cluster", "no_topic", "not_one_log"]))]
    code: &'static str,
    /// What to do about it.
    remedy: String,
}

#[derive(Default, serde::Deserialize)]
pub(super) struct Names {
    name: String,
    topic: String,
    group: Option<String>,
}

pub(super) async fn offsets(State(api): State<Api>, path: Result<Path<Names>, PathRejection>) -> Response {
    // What is no text is no name either.
    let Names { name, topic, group } = path.map(|Path(names)| names).unwrap_or_default();
    let mesh = api.migrations.virtual_cluster(&name).filter(|of| of.routes.is_some());
    let logs = match mesh {
        Some(mesh) => Ok(routed_logs(&mesh.for_group(group.as_deref().unwrap_or_default()), &topic)),
        None => api.handle.logs(name.as_str().into()).await,
    };
    let logs = match logs {
        Ok(Ok(logs)) => logs,
        Ok(Err(why)) => return refusal(&name, &why),
        Err(error) => return shutting_down(error),
    };
    let mut offsets = TopicOffsets::of(&topic, &logs);
    if let (None, Some(home)) = (&offsets, logs.term(logs.clusters.home)) {
        // It may be new, and used only through other instances.
        api.handle.poll_topics(home.cluster.name.clone()).await;
        offsets = TopicOffsets::of(&topic, &logs);
    }
    match (offsets, group) {
        (Some(offsets), None) => Json(offsets).into_response(),
        (Some(offsets), Some(group)) => match api.resets.committed(&name, &group).await {
            Ok(all) => Json(
                offsets.with_group(group, &logs, |index| all.get(&(topic.as_str().into(), index)).copied()),
            )
            .into_response(),
            Err(error) => super::reset::refusal(&error),
        },
        (None, _) => {
            let (error, remedy) = (format!("there is no topic {topic:?}"), "name a topic as clients see it");
            reply(StatusCode::NOT_FOUND, NoOffsets { error, code: "no_topic", remedy: remedy.into() })
        }
    }
}

/// The logs that have a topic of a mesh. Without a route they are empty.
fn routed_logs(mesh: &VirtualCluster, topic: &str) -> Result<OneLog, NoLogs> {
    let in_a_zone = || (0..mesh.chains.len()).map(ChainIndex).find(|chain| mesh.serves(*chain, topic));
    let Some(chain) = mesh.chain_of(topic).or_else(in_a_zone).map(|chain| mesh.chain(chain)) else {
        return Ok(OneLog::default());
    };
    let logs = chain.logs().filter(|logs| chain.one_log.is_some() || logs.migrated.get(topic).is_some());
    logs.map(|logs| OneLog::clone(logs)).ok_or(NoLogs::Positions(chain.positions))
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
    reply(status, NoOffsets { error, code, remedy })
}

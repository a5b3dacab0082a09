//! A change of the settings of a topic that has left the chain. It goes to all clusters, because any of them may have records of the topic.
//!
//! The mesh sends one such request for each topic: see `rules/mesh/former_settings.rs`.

use super::{Call, Next, Target, Then};
use crate::{limits::STANDBY_TIMEOUT, rules::Context, snapshot::OneLog, support::error};
use pointsman_wire::{ApiKey, value::Struct};

const TOPIC: i64 = 2;

/// Whether an API is AlterConfigs or IncrementalAlterConfigs.
pub(super) fn is_alteration(key: ApiKey) -> bool {
    matches!(key.0, 33 | 44)
}

/// Whether a request changes the settings of one topic, which has left a chain with one log.
pub(crate) fn alters_former(key: ApiKey, request: &Struct, cx: &Context<'_>) -> bool {
    let has_left = |resource: &Struct| {
        resource.int("ResourceType") == TOPIC
            && cx.chain.one_log.as_ref().is_some_and(|of| of.logs.has_left(resource.str("ResourceName")))
    };
    is_alteration(key) && request.array("Resources").len() == 1 && request.structs("Resources").all(has_left)
}

pub(super) fn begin(key: ApiKey, request: &Struct, one_log: &OneLog) -> Next {
    let topic = request.structs("Resources").next().map_or("", |resource| resource.str("ResourceName"));
    let (mut calls, mut needed) = (Vec::new(), Vec::new());
    for (cluster, term) in &one_log.terms {
        let is_live = one_log.clusters.is_live(*cluster);
        let is_deleted = is_live && !term.cluster.topology.load().topics.contains_key(topic);
        if !is_deleted && !one_log.is_replaced(*cluster, topic) {
            // A standby of a chain with MirrorMaker is never live.
            let foreign = one_log
                .migrated
                .foreign
                .iter()
                .find(|of| !is_live && of.term.cluster.name == term.cluster.name);
            let to = Target::Leader(foreign.map_or(*cluster, |of| of.id), topic.into());
            calls.push(Call {
                to,
                key,
                version: i16::MAX,
                body: request.clone(),
                wait: Some(STANDBY_TIMEOUT),
            });
            needed.push(one_log.holds(*cluster, topic).then(|| term.cluster.name.to_string()));
        }
    }
    let result = Struct::new().with("ResourceType", TOPIC).with("ResourceName", topic);
    Next::Ask(calls, Then::new(move |answers| Next::Answer(answer(result, &needed, &answers))))
}

/// `needed`: for each call its cluster's name, if the change fails without it.
fn answer(result: Struct, needed: &[Option<String>], answers: &[Option<Struct>]) -> Struct {
    let failure = needed.iter().zip(answers).find_map(|(cluster, answer)| {
        let cluster = cluster.as_ref()?;
        let result = answer.as_ref().and_then(|answer| answer.structs("Responses").next());
        let code = result.map_or(error::BROKER_NOT_AVAILABLE, |result| result.i16("ErrorCode"));
        let why = result.map_or("no answer", |result| result.str("ErrorMessage"));
        (!matches!(code, 0 | error::UNKNOWN_TOPIC_OR_PARTITION)).then(|| (code, format!("{cluster}: {why}")))
    });
    let (code, why) = failure.unwrap_or_default();
    Struct::new().with("Responses", vec![result.with("ErrorCode", code).with("ErrorMessage", why)])
}

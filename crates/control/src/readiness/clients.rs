//! Connected clients that would skip records or fail. It reads only what sessions record anyway.
//!
//! Retries and `auto.offset.reset` are not on the wire, so a library's defaults give a warning, and never a blocker.

use super::{
    kinds::{IMPATIENT, NOT_IDEMPOTENT, NOT_VISIBLE, SKIPPING, VERSIONS, WEAK_ACKS},
    scope::Scope,
};
use pointsman_core::{
    cluster::api_versions::ApiVersions,
    config::Positions,
    observe::{
        clients::{Activity, TopicUse},
        readiness::Finding,
    },
};
use pointsman_wire::ApiKey;
use std::{collections::BTreeSet, sync::Arc};

/// By default they give a record up within seconds.
const FEW_RETRIES: [&str; 2] = ["sarama", "kafkajs"];
/// They apply `auto.offset.reset` before they learn of a switch point.
const EARLY_RESETS: [&str; 2] = ["kafka-python", "aiokafka"];
/// Requests that no broker gets from a client.
const ANSWERED_HERE: [ApiKey; 3] = [ApiKey::API_VERSIONS, ApiKey::SASL_HANDSHAKE, ApiKey::SASL_AUTHENTICATE];

pub(super) fn settings(scope: &Scope) -> Vec<Finding> {
    if scope.is_passthrough {
        return vec![
            NOT_VISIBLE.found(
                None,
                "in passthrough mode the logins, rights and settings of clients are not visible",
            ),
        ];
    }
    let uses = |client: &Activity, how: fn(&TopicUse) -> bool| {
        client.topics.iter().any(|(topic, used)| how(used) && (scope.serves)(topic))
    };
    let resets = |client: &Activity| match scope.positions {
        Positions::Committed => !scope.replication.is_external(),
        Positions::SwitchPoint | Positions::Earliest => is_one_of(client, EARLY_RESETS),
        Positions::OneLog => false,
    };
    let skipping = ids(scope, |client| resets(client) && uses(client, |of| of.consumes));
    let impatient = ids(scope, |client| is_one_of(client, FEW_RETRIES) && uses(client, |of| of.produces));
    let producers = ids(scope, |client| uses(client, |of| of.produces));
    let advice = Vec::from_iter(scope.metrics.iter().flat_map(|of| of.traffic.advice()));
    let advised = |kind: &str| {
        let all = advice.iter().filter(|of| of.finding.kind == kind).map(|of| &of.client_id);
        BTreeSet::from_iter(all.filter(|id| producers.contains(*id)))
    };
    let found = [
        SKIPPING.naming(None, "consumers can fall back on auto.offset.reset", skipping),
        IMPATIENT.naming(None, "producers use sarama or kafkajs", impatient),
        WEAK_ACKS.naming(None, "producers use acks=0 or acks=1", advised("acks")),
        NOT_IDEMPOTENT.naming(None, "producers are not idempotent", advised("idempotence")),
        scope.forwards_logins.then(|| {
            NOT_VISIBLE.found(None, "forwarded logins and their rights cannot be tried on a standby")
        }),
    ];
    found.into_iter().flatten().collect()
}

/// Clients that negotiated their versions before the standby was known as it is now.
pub(super) fn versions(
    scope: &Scope,
    name: &Arc<str>,
    [active, standby]: [&ApiVersions; 2],
) -> Option<Finding> {
    let is_lost = |&(key, version): &(i16, i16)| {
        let has =
            |of: &ApiVersions| of.apis.get(&key).is_some_and(|(min, max)| (*min..=*max).contains(&version));
        has(active) && !has(standby) && !ANSWERED_HERE.contains(&ApiKey(key))
    };
    let what = format!("clients use protocol versions that {name} lacks");
    VERSIONS.naming(name, &what, ids(scope, |client| client.apis.iter().any(is_lost)))
}

fn ids(scope: &Scope, applies: impl Fn(&Activity) -> bool) -> BTreeSet<Arc<str>> {
    let mut ids = BTreeSet::new();
    if let Some(metrics) = &scope.metrics {
        metrics.open.visit(&mut |client| ids.extend(applies(client).then(|| client.client_id.clone())));
    }
    ids
}

/// A library that gives no name has it in its default client id.
fn is_one_of(client: &Activity, libraries: [&str; 2]) -> bool {
    let name = client.software.as_ref().unwrap_or(&client.client_id);
    libraries.iter().any(|library| name.starts_with(library))
}

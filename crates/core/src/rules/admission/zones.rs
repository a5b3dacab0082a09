//! Groups where topics have a log in each zone: only a client that sees the logs of the group's zone may join it or use its offsets.
//!
//! Every other client gets GROUP_AUTHORIZATION_FAILED. Libraries report that error, and none takes it for a missing offset.

use super::{
    Ruling,
    echo::TOPICS,
    offsets::{GROUPS, refuse_fetch},
};
use crate::{
    rules::k11_join_group::subscribed_topics, snapshot::VirtualCluster, support::error, traffic::label,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::sync::Arc;
use uuid::Uuid;

/// The APIs whose requests [`judge`] has to see.
pub(crate) const APIS: &[ApiKey] = &[
    ApiKey::METADATA,
    ApiKey::OFFSET_COMMIT,
    ApiKey::OFFSET_FETCH,
    ApiKey::JOIN_GROUP,
    ApiKey::HEARTBEAT,
    ApiKey::TXN_OFFSET_COMMIT,
    ApiKey::OFFSET_DELETE,
    ApiKey::CONSUMER_GROUP_HEARTBEAT,
    ApiKey::SHARE_GROUP_HEARTBEAT,
    ApiKey::STREAMS_GROUP_HEARTBEAT,
    ApiKey::DESCRIBE_SHARE_GROUP_OFFSETS,
    ApiKey::ALTER_SHARE_GROUP_OFFSETS,
    ApiKey::DELETE_SHARE_GROUP_OFFSETS,
];

/// Takes refused groups out of a request. `seen`: the virtual cluster as the client sees it. `why` gets the reason for the log.
pub(crate) fn judge(
    (key, version): (ApiKey, i16),
    request: &mut Struct,
    seen: &VirtualCluster,
    why: &mut Option<String>,
) -> Ruling {
    if key == ApiKey::METADATA {
        // The routes refuse such a topic like one that does not exist.
        *why = missing_log(request, seen);
        return Ruling::Pass;
    }
    if request.has("Groups") {
        return GROUPS.sift(request, |group| {
            *why = Some(refusal(group.as_struct()?, seen)?);
            Some(error::GROUP_AUTHORIZATION_FAILED)
        });
    }
    *why = refusal(request, seen);
    match (why.as_deref(), key) {
        (None, _) => Ruling::Pass,
        (_, ApiKey::OFFSET_COMMIT | ApiKey::TXN_OFFSET_COMMIT) => {
            TOPICS.refuse_all(request, error::GROUP_AUTHORIZATION_FAILED)
        }
        (_, ApiKey::OFFSET_FETCH) => refuse_fetch(request, version),
        (Some(why), _) => Ruling::Answer(
            Struct::new().with("ErrorCode", error::GROUP_AUTHORIZATION_FAILED).with("ErrorMessage", why),
        ),
    }
}

/// Why this client must not use the group of a request.
fn refusal(request: &Struct, seen: &VirtualCluster) -> Option<String> {
    let group = request.str("GroupId");
    let shown = || label(group.as_bytes());
    match seen.routes.as_ref()?.zone_of_group(group) {
        Some((_, true)) => None,
        Some((zone, false)) => Some(format!(
            "group {} belongs to zone {zone}, and the client is in {}: give it a client id that `client_ids` of zone {zone} match",
            shown(),
            zone_words(seen)
        )),
        None => topics(request, seen).find(|topic| seen.is_zoned(topic)).map(|topic| {
            format!(
                "group {} has no zone, and topic {} has a log in each: add the group to `groups` of one zone",
                shown(),
                label(topic.as_bytes())
            )
        }),
    }
}

fn missing_log(request: &Struct, seen: &VirtualCluster) -> Option<String> {
    let topic = topics(request, seen).find(|topic| seen.is_zoned(topic) && seen.chain_of(topic).is_none())?;
    Some(format!(
        "topic {} has no log for a client in {}: add its address to a zone in `chains` of the route",
        label(topic.as_bytes()),
        zone_words(seen)
    ))
}

fn zone_words(seen: &VirtualCluster) -> String {
    let zone = seen.routes.as_ref().and_then(|routes| routes.zone_name());
    zone.map_or_else(|| "no zone".into(), |zone| format!("zone {zone}"))
}

/// The topics that a request names or subscribes to. A pattern is not expanded: its member is refused when it asks for offsets.
fn topics<'a>(request: &'a Struct, seen: &'a VirtualCluster) -> impl Iterator<Item = Arc<str>> {
    let named = request.structs("Topics").filter_map(move |topic| {
        let name = [topic.str("Name"), topic.str("TopicName")].into_iter().find(|name| !name.is_empty());
        name.map(Arc::<str>::from).or_else(|| seen.topic_ids.name(Uuid::from_bytes(topic.uuid("TopicId"))))
    });
    let subscribed = request.array("SubscribedTopicNames").iter().filter_map(Value::as_str);
    let is_consumer = request.str("ProtocolType") == "consumer";
    let protocols = request.structs("Protocols").filter(move |_| is_consumer);
    let joined = protocols
        .filter_map(|protocol| protocol.bytes("Metadata"))
        .flat_map(|bytes| subscribed_topics(bytes));
    named.chain(subscribed.chain(joined.filter_map(|name| str::from_utf8(name).ok())).map(Arc::<str>::from))
}

//! Heartbeats that join a group, and so name topics (KIP-848, share groups, Streams).

use super::{Guard, Ruling, ruling::retain};
use crate::{
    access::acl::{
        CLUSTER,
        Operation::{Create, Describe, Read},
        Resource::{Cluster, Group, Topic},
    },
    support::error,
};
use pointsman_wire::value::{Struct, Value};

/// ConsumerGroupHeartbeat, ShareGroupHeartbeat: for who may read the group and see all topics that he names.
pub(super) fn consumer(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Read, Group, request.str("GroupId")) {
        return Ruling::refused(error::GROUP_AUTHORIZATION_FAILED);
    }
    let mut names = request.array("SubscribedTopicNames").iter().filter_map(Value::as_str);
    if !names.all(|topic| guard.may(Describe, Topic, topic)) {
        return Ruling::refused(error::TOPIC_AUTHORIZATION_FAILED);
    }
    // The cluster finds the topics of a pattern with Pointsman's rights.
    let guard = guard.clone();
    Ruling::amend(move |answer| {
        if let Some(assignment) = answer.get_mut("Assignment").and_then(Value::as_struct_mut) {
            let visible = |topic: &str| guard.has(Describe, Topic, topic);
            retain(assignment, "TopicPartitions", |topic| {
                guard.topic_of(topic, "").is_none_or(|topic| visible(&topic))
            });
        }
    })
}

/// StreamsGroupHeartbeat: the same of the topics of its topology. Those that the cluster would make for it, the client must be allowed to
/// make.
pub(super) fn streams(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Read, Group, request.str("GroupId")) {
        return Ruling::refused(error::GROUP_AUTHORIZATION_FAILED);
    }
    let parts = || request.nested("Topology").into_iter().flat_map(|t| t.structs("Subtopologies"));
    let visible = parts().flat_map(topics_of).all(|topic| guard.may(Describe, Topic, topic));
    let everywhere = guard.has(Create, Cluster, CLUSTER);
    let creatable = everywhere
        || parts().flat_map(internal_topics_of).all(|t| guard.exists(t) || guard.may(Create, Topic, t));
    if visible && creatable { Ruling::Pass } else { Ruling::refused(error::TOPIC_AUTHORIZATION_FAILED) }
}

/// All topics of a part of a topology.
pub(crate) fn topics_of(part: &Struct) -> impl Iterator<Item = &str> {
    let named = ["SourceTopics", "RepartitionSinkTopics"].into_iter().flat_map(|array| part.array(array));
    named.filter_map(Value::as_str).chain(internal_topics_of(part))
}

/// Those that belong to the application alone.
fn internal_topics_of(part: &Struct) -> impl Iterator<Item = &str> {
    let made = ["StateChangelogTopics", "RepartitionSourceTopics"].into_iter();
    made.flat_map(|array| part.structs(array)).map(|topic| topic.str("Name"))
}

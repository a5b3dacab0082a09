//! Groups: finding, joining, describing, listing and deleting them.

use super::{
    Guard, Ruling,
    echo::{Echo, PLAIN, name},
    ruling::{append, retain},
};
use crate::{
    access::acl::{
        CLUSTER,
        Operation::{Delete, Describe, Read},
        Resource::{Cluster, Group, Topic, TransactionalId},
    },
    rules::k10_find_coordinator,
    support::error,
};
use pointsman_wire::value::{Struct, Value};

const COORDINATORS: Echo =
    Echo { asked: "CoordinatorKeys", answered: "Coordinators", copied: &[("", "Key")], ..PLAIN };
const DESCRIBED: Echo = Echo { asked: "GroupIds", answered: "Groups", copied: &[("", "GroupId")], ..PLAIN };
const DESCRIBED_CLASSIC: Echo = Echo { asked: "Groups", ..DESCRIBED };
const DELETED: Echo = Echo { asked: "GroupsNames", answered: "Results", ..DESCRIBED };
/// What Kafka says of a group that reads something secret.
const SECRET_TOPICS: &str = "The group has described topic(s) that the client is not authorized to describe.";

/// JoinGroup, Heartbeat, LeaveGroup, SyncGroup.
pub(super) fn member(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if guard.may(Read, Group, request.str("GroupId")) {
        Ruling::Pass
    } else {
        Ruling::refused(error::GROUP_AUTHORIZATION_FAILED)
    }
}

/// FindCoordinator. Coordinators of share partitions are refused to everybody, elsewhere.
pub(super) fn find_coordinator(request: &mut Struct, version: i16, guard: &mut Guard) -> Ruling {
    let (resource, code) = match request.int("KeyType") {
        k10_find_coordinator::TRANSACTION => (TransactionalId, error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        0 => (Group, error::GROUP_AUTHORIZATION_FAILED),
        _ => return Ruling::Pass,
    };
    let nowhere = |answer: Struct| answer.with("NodeId", -1).with("Port", -1).with("Host", "");
    if version < k10_find_coordinator::MANY {
        let allowed = guard.may(Describe, resource, request.str("Key"));
        let refusal = || Ruling::Answer(nowhere(Struct::new().with("ErrorCode", code)));
        return if allowed { Ruling::Pass } else { refusal() };
    }
    let (refused, left) =
        COORDINATORS.take(request, |key| (!guard.may(Describe, resource, name(key, ""))).then_some(code));
    Ruling::parts("Coordinators", refused.into_iter().map(nowhere).collect(), left)
}

/// DescribeGroups.
pub(super) fn describe_classic(request: &mut Struct, version: i16, guard: &mut Guard) -> Ruling {
    describe_each(&DESCRIBED_CLASSIC, request, version >= 3, guard, |_, _| true)
}

/// ConsumerGroupDescribe, ShareGroupDescribe: nothing of a group that has to do with a topic which the client may not see.
pub(super) fn describe(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    describe_each(&DESCRIBED, request, true, guard, |group, guard| {
        let assignments = group.structs("Members").flat_map(|member| {
            ["Assignment", "TargetAssignment"].into_iter().filter_map(|which| member.nested(which))
        });
        let mut topics = assignments.flat_map(|assignment| assignment.structs("TopicPartitions"));
        topics.all(|topic| guard.has(Describe, Topic, topic.str("TopicName")))
    })
}

/// StreamsGroupDescribe: the same of the topics of its topology.
pub(super) fn describe_streams(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    describe_each(&DESCRIBED, request, true, guard, |group, guard| {
        let parts =
            group.nested("Topology").into_iter().flat_map(|topology| topology.structs("Subtopologies"));
        let mut topics = parts.flat_map(super::heartbeats::topics_of).chain(described_topics(group));
        topics.all(|topic| guard.has(Describe, Topic, topic))
    })
}

/// The topics in the description of a topology (KIP-1331). It also names sinks and the sources of global stores.
fn described_topics(group: &Struct) -> impl Iterator<Item = &str> {
    let all = move |array: &'static str| {
        group.nested("TopologyDescription").into_iter().flat_map(move |of| of.structs(array))
    };
    let global =
        all("GlobalStores").flat_map(|store| [store.nested("Source"), store.nested("Processor")]).flatten();
    let nodes = all("Subtopologies").flat_map(|part| part.structs("Nodes")).chain(global);
    nodes
        .flat_map(|node| node.array("SourceTopics").iter().chain([node.get("SinkTopic")]))
        .filter_map(Value::as_str)
}

fn describe_each(
    echo: &Echo,
    request: &mut Struct,
    with_operations: bool,
    guard: &mut Guard,
    shows: impl Fn(&Struct, &Guard) -> bool + Send + Sync + 'static,
) -> Ruling {
    let (refused, left) = echo.take(request, |group| {
        (!guard.may(Describe, Group, name(group, ""))).then_some(error::GROUP_AUTHORIZATION_FAILED)
    });
    if !left {
        return Ruling::parts(echo.answered, refused, left);
    }
    let with_operations = with_operations && request.bool("IncludeAuthorizedOperations");
    let (edited, guard) = (!refused.is_empty(), guard.clone());
    let change = move |answer: &mut Struct| {
        for group in answer.structs_mut("Groups").filter(|group| group.int("ErrorCode") == 0) {
            if !shows(group, &guard) {
                let id = group.get("GroupId").clone();
                *group =
                    Struct::new().with("GroupId", id).with("ErrorCode", error::TOPIC_AUTHORIZATION_FAILED);
                group.set("ErrorMessage", SECRET_TOPICS);
            } else if with_operations {
                let operations = guard.operations(Group, group.str("GroupId"));
                group.set("AuthorizedOperations", operations);
            }
        }
        append(answer, "Groups", refused);
    };
    Ruling::Change { edited, amendment: super::Amendment::new(change) }
}

/// ListGroups: those that the client may see.
pub(super) fn list(_: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if guard.has(Describe, Cluster, CLUSTER) {
        return Ruling::Pass;
    }
    let guard = guard.clone();
    Ruling::amend(move |answer| {
        retain(answer, "Groups", |group| guard.has(Describe, Group, group.str("GroupId")));
    })
}

/// DeleteGroups.
pub(super) fn delete(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    let refusal = |group: &Value| {
        (!guard.may(Delete, Group, name(group, ""))).then_some(error::GROUP_AUTHORIZATION_FAILED)
    };
    DELETED.sift(request, refusal)
}

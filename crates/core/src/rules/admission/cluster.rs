//! Requests about the cluster as a whole. Who lacks the right to one is refused everything that he names in it.

use super::{
    Guard, Ruling,
    echo::{Echo, NUMBERS, PARTITIONS, PLAIN, TOPICS},
};
use crate::{access::acl::Operation::Alter, support::error};
use pointsman_wire::value::Struct;
use std::collections::BTreeSet;

const ELECTED_PARTITIONS: Echo =
    Echo { asked: "Partitions", answered: "PartitionResult", copied: &[("", "PartitionId")], ..PLAIN };
/// ElectLeaders.
pub(super) const ELECTED: Echo = Echo {
    asked: "TopicPartitions",
    answered: "ReplicaElectionResults",
    copied: &[("Topic", "Topic")],
    within: Some(&ELECTED_PARTITIONS),
    ..PLAIN
};

/// AlterPartitionReassignments.
pub(super) const REASSIGNED: Echo = Echo { answered: "Responses", within: Some(&PARTITIONS), ..TOPICS };

const ENTITIES: Echo = Echo {
    asked: "Entity",
    answered: "Entity",
    copied: &[("EntityType", "EntityType"), ("EntityName", "EntityName")],
    ..PLAIN
};
/// AlterClientQuotas.
pub(super) const QUOTAS: Echo =
    Echo { asked: "Entries", answered: "Entries", within: Some(&ENTITIES), ..PLAIN };

/// DescribeUserScramCredentials.
pub(super) const USERS: Echo = Echo { asked: "Users", answered: "Results", ..PLAIN };

const MOVED: Echo =
    Echo { answered: "Results", copied: &[("Name", "TopicName")], within: Some(&NUMBERS), ..TOPICS };

/// AlterReplicaLogDirs: its answer names no directories.
pub(super) fn alter_log_dirs(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    let mut named = request.structs("Dirs").flat_map(|dir| dir.structs("Topics"));
    if guard.may_with_cluster(Alter) && !named.any(|topic| guard.refuses_reserved(Alter, topic.str("Name"))) {
        return Ruling::Pass;
    }
    let topics =
        request.structs("Dirs").flat_map(|dir| MOVED.refuse_each(dir, error::CLUSTER_AUTHORIZATION_FAILED));
    Ruling::Answer(Struct::new().with(MOVED.answered, topics.collect::<Vec<_>>()))
}

/// AlterUserScramCredentials: one result for each user, however often he is named.
pub(super) fn alter_users(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if guard.may_with_cluster(Alter) {
        return Ruling::Pass;
    }
    let named = ["Deletions", "Upsertions"].into_iter().flat_map(|array| request.structs(array));
    let users: BTreeSet<&str> = named.map(|user| user.str("Name")).collect();
    let refuse =
        |user: &str| Struct::new().with("User", user).with("ErrorCode", error::CLUSTER_AUTHORIZATION_FAILED);
    Ruling::Answer(Struct::new().with("Results", users.into_iter().map(refuse).collect::<Vec<_>>()))
}

/// Delegation tokens of a cluster are Pointsman's own there, and whoever had one would have its rights.
pub(super) fn tokens(_: &mut Struct, _: i16, _: &mut Guard) -> Ruling {
    Ruling::refused(error::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
}

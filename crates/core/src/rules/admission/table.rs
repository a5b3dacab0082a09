//! What each api asks of a client's rights.

use super::{
    Guard, Ruling, acls,
    cluster::{self, ELECTED, QUOTAS, REASSIGNED, USERS},
    configs,
    echo::{Echo, PLAIN, name},
    groups, heartbeats, offsets, share, topics, transactions,
};
use crate::{
    access::acl::Operation::{self, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write},
    support::error,
};
use pointsman_wire::{ApiKey, value::Struct};

const DESCRIBE_ACLS: ApiKey = ApiKey(29);
const CREATE_ACLS: ApiKey = ApiKey(30);
const DELETE_ACLS: ApiKey = ApiKey(31);
const CREATE_DELEGATION_TOKEN: ApiKey = ApiKey(38);
const RENEW_DELEGATION_TOKEN: ApiKey = ApiKey(39);
const EXPIRE_DELEGATION_TOKEN: ApiKey = ApiKey(40);
const DESCRIBE_DELEGATION_TOKEN: ApiKey = ApiKey(41);
/// The APIs that never reach a cluster, even from a super user.
const ANSWERED_LOCALLY: [ApiKey; 7] = [
    DESCRIBE_ACLS,
    CREATE_ACLS,
    DELETE_ACLS,
    CREATE_DELEGATION_TOKEN,
    RENEW_DELEGATION_TOKEN,
    EXPIRE_DELEGATION_TOKEN,
    DESCRIBE_DELEGATION_TOKEN,
];

/// What an api asks.
#[derive(Clone, Copy)]
pub(super) enum Check {
    /// Nothing: everybody may.
    Open,
    /// This right to each topic. Its partitions are refused one by one, where the request is split.
    Topics(Operation),
    /// This right to the cluster as a whole, or else the answer repeats the request with errors.
    Cluster(Operation, &'static Echo),
    /// What a function decides.
    Own(fn(&mut Struct, i16, &mut Guard) -> Ruling),
}
use Check::{Cluster, Open, Own, Topics};

static CHECKS: &[(i16, Check)] = &[
    (0, Topics(Write)),    // Produce
    (1, Topics(Read)),     // Fetch
    (2, Topics(Describe)), // ListOffsets
    (3, Own(topics::metadata)),
    (8, Own(offsets::commit)),
    (9, Own(offsets::fetch)),
    (10, Own(groups::find_coordinator)),
    (11, Own(groups::member)), // JoinGroup
    (12, Own(groups::member)), // Heartbeat
    (13, Own(groups::member)), // LeaveGroup
    (14, Own(groups::member)), // SyncGroup
    (15, Own(groups::describe_classic)),
    (16, Own(groups::list)),
    (17, Open), // SaslHandshake
    (18, Open), // ApiVersions
    (19, Own(topics::create)),
    (20, Own(topics::delete)),
    (21, Topics(Delete)), // DeleteRecords
    (22, Own(transactions::init_producer)),
    (23, Topics(Describe)), // OffsetForLeaderEpoch
    (24, Own(transactions::add_partitions)),
    (25, Own(transactions::add_offsets)),
    (26, Own(transactions::end)),
    (27, Own(transactions::write_markers)),
    (28, Own(offsets::commit_transaction)),
    (29, Own(acls::describe)),
    (30, Own(acls::create)),
    (31, Own(acls::delete)),
    (32, Own(configs::describe)),
    (33, Own(configs::alter)),
    (34, Own(cluster::alter_log_dirs)),
    (35, Cluster(Describe, &PLAIN)), // DescribeLogDirs
    (36, Open),                      // SaslAuthenticate
    (37, Own(topics::create_partitions)),
    (38, Own(cluster::tokens)),
    (39, Own(cluster::tokens)),
    (40, Own(cluster::tokens)),
    (41, Own(cluster::tokens)),
    (42, Own(groups::delete)),
    (43, Cluster(Alter, &ELECTED)),
    (44, Own(configs::alter)),
    (45, Cluster(Alter, &REASSIGNED)),
    (46, Cluster(Describe, &PLAIN)), // ListPartitionReassignments
    (47, Own(offsets::delete)),
    (48, Cluster(DescribeConfigs, &PLAIN)), // DescribeClientQuotas
    (49, Cluster(AlterConfigs, &QUOTAS)),
    (50, Cluster(Describe, &USERS)),
    (51, Own(cluster::alter_users)),
    (55, Cluster(Describe, &PLAIN)), // DescribeQuorum
    (57, Cluster(Alter, &PLAIN)),    // UpdateFeatures
    (60, Own(topics::describe_cluster)),
    (61, Topics(Read)),           // DescribeProducers
    (64, Cluster(Alter, &PLAIN)), // UnregisterBroker
    (65, Own(transactions::describe)),
    (66, Own(transactions::list)),
    (68, Own(heartbeats::consumer)),
    (69, Own(groups::describe)),
    (71, Open),                             // GetTelemetrySubscriptions
    (72, Open),                             // PushTelemetry
    (74, Cluster(DescribeConfigs, &PLAIN)), // ListConfigResources
    (75, Own(topics::describe_partitions)),
    (76, Own(heartbeats::consumer)), // ShareGroupHeartbeat
    (77, Own(groups::describe)),     // ShareGroupDescribe
    (78, Own(share::read)),          // ShareFetch
    (79, Own(share::read)),          // ShareAcknowledge
    (88, Own(heartbeats::streams)),
    (89, Own(groups::describe_streams)),
    (90, Own(offsets::describe_share)),
    (91, Own(offsets::alter_share)),
    (92, Own(offsets::delete_share)),
    (93, Own(groups::member)), // StreamsGroupTopologyDescriptionUpdate
];

/// What an api asks; `None`: it is not known here, and nobody may use it.
pub(super) fn check(key: i16) -> Option<Check> {
    CHECKS.binary_search_by_key(&key, |(known, _)| *known).ok().map(|at| CHECKS[at].1)
}

/// Whether a request needs no look into it before it goes on: everybody may send it, or its partitions are judged later.
pub(crate) fn passes_unread(key: i16) -> bool {
    matches!(ApiKey(key), ApiKey::PRODUCE | ApiKey::FETCH) || matches!(check(key), Some(Open | Topics(_)))
}

/// Whether an API is answered here wherever there are ACLs, and by the cluster elsewhere.
pub(crate) fn is_local(key: ApiKey) -> bool {
    ANSWERED_LOCALLY.contains(&key)
}

/// The answer with one error and text for all that a request names.
pub(crate) fn refusal(key: i16, request: &Struct, code: i16, text: &str) -> Struct {
    const ACLS: Echo = Echo { asked: "Creations", answered: "Results", ..PLAIN };
    const FILTERS: Echo = Echo { asked: "Filters", answered: "FilterResults", ..PLAIN };
    let echo = match (ApiKey(key), check(key)) {
        (CREATE_ACLS, _) => &ACLS,
        (DELETE_ACLS, _) => &FILTERS,
        (_, Some(Cluster(_, echo))) => echo,
        _ => &PLAIN,
    };
    let mut answer = match echo.refuse_all(request, code) {
        Ruling::Answer(answer) => answer,
        _ => Struct::new(),
    };
    answer.structs_mut(echo.answered).for_each(|answered| answered.set("ErrorMessage", text));
    answer.with("ErrorCode", code).with("ErrorMessage", text)
}

/// Judges a request as the client sent it, and takes out what is refused.
pub fn judge(key: i16, version: i16, request: &mut Struct, guard: &mut Guard) -> Ruling {
    match check(key) {
        Some(Open | Topics(_)) => Ruling::Pass,
        Some(Cluster(operation, echo)) if guard.may_with_cluster(operation) => {
            // ElectLeaders and AlterPartitionReassignments. Other requests copy no name into their answers.
            let Some((field, _)) = echo.copied.first() else { return Ruling::Pass };
            echo.sift(request, |topic| {
                guard
                    .refuses_reserved(operation, name(topic, field))
                    .then_some(error::TOPIC_AUTHORIZATION_FAILED)
            })
        }
        Some(Cluster(_, echo)) => echo.refuse_all(request, error::CLUSTER_AUTHORIZATION_FAILED),
        Some(Own(judge)) => judge(request, version, guard),
        None => Ruling::refused(error::CLUSTER_AUTHORIZATION_FAILED),
    }
}

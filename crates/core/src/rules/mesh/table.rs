//! How each API is served where a virtual cluster has several chains. `docs/reference/mesh-apis.md` has the same table.

use super::{
    Asked, Next, acls, coordinators, groups, lists, members, metadata, offsets, parts, transactions,
};
use pointsman_wire::value::Struct;

/// How the requests of an API are served.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Way {
    /// By the first chain that has a cluster, or by Pointsman itself, as they are.
    AsIs,
    /// Each partition by the chain of its topic.
    Partitions,
    /// Each partition of a share session by the chain of its topic.
    ShareSession,
    /// By the one chain that has its transaction or the members of its group.
    OneChain(Begin),
    /// Each topic, group or other resource by its chain.
    Split(Begin),
    /// By all chains, whose answers are put together.
    Merged(Begin),
    /// Not at all, because it has no meaning for several clusters.
    Refused,
}

pub(crate) type Begin = fn(&Asked, Struct) -> Next;

use Way::{AsIs, Merged, OneChain, Partitions, Refused, ShareSession, Split};

static WAYS: &[(i16, Way)] = &[
    (0, Partitions), // Produce
    (1, Partitions), // Fetch
    (2, Partitions), // ListOffsets
    (3, Split(metadata::begin)),
    (8, Split(offsets::commit)),
    (9, Split(offsets::fetch)),
    (10, OneChain(coordinators::find)),      // FindCoordinator
    (11, OneChain(coordinators::join)),      // JoinGroup
    (12, OneChain(coordinators::heartbeat)), // Heartbeat
    (13, OneChain(coordinators::at_home)),   // LeaveGroup
    (14, OneChain(coordinators::at_home)),   // SyncGroup
    (15, Merged(groups::describe)),
    (16, Merged(groups::list)),
    (17, AsIs), // SaslHandshake
    (18, AsIs), // ApiVersions
    (19, Split(parts::create_topics)),
    (20, Split(parts::delete_topics)),
    (21, Partitions),                    // DeleteRecords
    (22, OneChain(transactions::begin)), // InitProducerId
    (23, Partitions),                    // OffsetForLeaderEpoch
    (24, OneChain(transactions::begin)), // AddPartitionsToTxn
    (25, OneChain(transactions::begin)), // AddOffsetsToTxn
    (26, OneChain(transactions::begin)), // EndTxn
    (27, OneChain(transactions::begin)), // WriteTxnMarkers
    (28, OneChain(transactions::begin)), // TxnOffsetCommit
    (29, Merged(acls::describe)),        // DescribeAcls
    (30, Split(acls::create)),           // CreateAcls
    (31, Split(acls::delete)),           // DeleteAcls
    (32, Split(parts::describe_configs)),
    (33, Split(parts::alter_configs)),
    (34, Split(lists::alter_log_dirs)),
    (35, Split(lists::log_dirs)),
    (36, AsIs), // SaslAuthenticate
    (37, Split(parts::create_partitions)),
    (38, Refused), // CreateDelegationToken
    (39, Refused), // RenewDelegationToken
    (40, Refused), // ExpireDelegationToken
    (41, Refused), // DescribeDelegationToken
    (42, Merged(groups::delete)),
    (43, Split(parts::elect_leaders)),
    (44, Split(parts::alter_configs)),
    (45, Split(parts::alter_reassignments)),
    (46, Split(parts::list_reassignments)),
    (47, Split(offsets::delete)),
    (48, Merged(acls::describe_quotas)), // DescribeClientQuotas
    (49, Merged(acls::alter_quotas)),    // AlterClientQuotas
    (50, Refused),                       // DescribeUserScramCredentials
    (51, Refused),                       // AlterUserScramCredentials
    (55, AsIs),                          // DescribeQuorum
    (57, Refused),                       // UpdateFeatures
    (60, AsIs),                          // DescribeCluster
    (61, Partitions),
    (64, Refused), // UnregisterBroker
    (65, Merged(lists::describe_transactions)),
    (66, Merged(lists::transactions)),
    (68, Split(members::heartbeat)),
    (69, Merged(groups::describe_members)), // ConsumerGroupDescribe
    (71, AsIs),                             // GetTelemetrySubscriptions
    (72, AsIs),                             // PushTelemetry
    (74, Merged(lists::config_resources)),
    (75, Split(metadata::describe_partitions)),
    (76, Split(members::heartbeat)),
    (77, Merged(groups::describe_members)), // ShareGroupDescribe
    (78, ShareSession),                     // ShareFetch
    (79, ShareSession),                     // ShareAcknowledge
    (88, OneChain(coordinators::streams_heartbeat)), // StreamsGroupHeartbeat
    (89, Merged(groups::describe)),         // StreamsGroupDescribe
    (90, Split(groups::share_offsets)),     // DescribeShareGroupOffsets
    (91, Split(parts::change_share_offsets)), // AlterShareGroupOffsets
    (92, Split(parts::change_share_offsets)), // DeleteShareGroupOffsets
    (93, OneChain(coordinators::at_home)),  // StreamsGroupTopologyDescriptionUpdate
];

/// How the requests of an API are served.
pub(crate) fn way(key: i16) -> Way {
    WAYS.binary_search_by_key(&key, |(known, _)| *known).map_or(Refused, |at| WAYS[at].1)
}

/// Whether a request is answered without chains that hang: Metadata, heartbeats and lists. Other requests may rightly take long, or their
/// outcome would be unknown.
pub(super) fn has_deadline(key: i16) -> bool {
    matches!(key, 3 | 12 | 15 | 16 | 65 | 66 | 68 | 69 | 74..=77)
}

/// Applies a rule so that the chain gets this request and not the client's frame, and the answer can be edited.
pub(super) fn answered(
    begin: impl FnOnce(&Asked, Struct) -> Next,
    asked: &Asked,
    request: Struct,
    fallback: Struct,
) -> Next {
    match begin(asked, request.clone()) {
        Next::Pass(chain) => {
            asked.call(chain, request).then(|answer| Next::Answer(answer.unwrap_or(fallback)))
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules;
    use pointsman_wire::tables;

    #[test]
    fn every_api_that_is_offered_has_a_way() {
        assert!(WAYS.is_sorted_by_key(|(key, _)| *key));
        let known = WAYS.iter().map(|(key, _)| *key).filter(|key| tables::api(*key).is_some());
        let known: Vec<i16> = known.collect();
        let offered: Vec<i16> = rules::ours().apis.keys().copied().collect();
        assert_eq!(known, offered);
    }

    #[test]
    fn the_documentation_has_the_same_table() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/mesh-apis.md");
        let page = std::fs::read_to_string(path).expect("docs/reference/mesh-apis.md");
        for (key, way) in WAYS {
            let Some(name) = tables::api(*key).map(|api| api.name) else { continue };
            let way = match way {
                AsIs => "as is",
                Partitions | ShareSession | Split(_) => "split",
                OneChain(_) => "one chain",
                Merged(_) => "merged",
                Refused => "refused",
            };
            let row = format!("| {name} | {way} |");
            assert!(page.contains(&row), "docs/reference/mesh-apis.md lacks the row {row:?}");
        }
    }
}

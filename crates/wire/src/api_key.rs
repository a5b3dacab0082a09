//! The APIs of the Kafka protocol, by number.

use crate::{error::DecodeError, schema::Message, tables};
use std::fmt;

/// The number of an API. APIs that code tells apart have a name here; a rule of one API uses the number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ApiKey(pub i16);

#[allow(missing_docs, reason = "these are Kafka's names")]
impl ApiKey {
    pub const PRODUCE: Self = Self(0);
    pub const FETCH: Self = Self(1);
    pub const LIST_OFFSETS: Self = Self(2);
    pub const METADATA: Self = Self(3);
    pub const OFFSET_COMMIT: Self = Self(8);
    pub const OFFSET_FETCH: Self = Self(9);
    pub const FIND_COORDINATOR: Self = Self(10);
    pub const JOIN_GROUP: Self = Self(11);
    pub const HEARTBEAT: Self = Self(12);
    pub const LEAVE_GROUP: Self = Self(13);
    pub const SYNC_GROUP: Self = Self(14);
    pub const LIST_GROUPS: Self = Self(16);
    pub const SASL_HANDSHAKE: Self = Self(17);
    pub const API_VERSIONS: Self = Self(18);
    pub const CREATE_TOPICS: Self = Self(19);
    pub const DELETE_TOPICS: Self = Self(20);
    pub const DELETE_RECORDS: Self = Self(21);
    pub const INIT_PRODUCER_ID: Self = Self(22);
    pub const OFFSET_FOR_LEADER_EPOCH: Self = Self(23);
    pub const ADD_PARTITIONS_TO_TXN: Self = Self(24);
    pub const ADD_OFFSETS_TO_TXN: Self = Self(25);
    pub const END_TXN: Self = Self(26);
    pub const WRITE_TXN_MARKERS: Self = Self(27);
    pub const TXN_OFFSET_COMMIT: Self = Self(28);
    pub const DESCRIBE_ACLS: Self = Self(29);
    pub const CREATE_ACLS: Self = Self(30);
    pub const DELETE_ACLS: Self = Self(31);
    pub const DESCRIBE_CONFIGS: Self = Self(32);
    pub const SASL_AUTHENTICATE: Self = Self(36);
    pub const DELETE_GROUPS: Self = Self(42);
    pub const OFFSET_DELETE: Self = Self(47);
    pub const DESCRIBE_CLIENT_QUOTAS: Self = Self(48);
    pub const ALTER_CLIENT_QUOTAS: Self = Self(49);
    pub const DESCRIBE_USER_SCRAM_CREDENTIALS: Self = Self(50);
    pub const ALTER_USER_SCRAM_CREDENTIALS: Self = Self(51);
    pub const DESCRIBE_QUORUM: Self = Self(55);
    pub const DESCRIBE_PRODUCERS: Self = Self(61);
    pub const DESCRIBE_TRANSACTIONS: Self = Self(65);
    pub const LIST_TRANSACTIONS: Self = Self(66);
    pub const CONSUMER_GROUP_HEARTBEAT: Self = Self(68);
    pub const CONSUMER_GROUP_DESCRIBE: Self = Self(69);
    pub const GET_TELEMETRY_SUBSCRIPTIONS: Self = Self(71);
    pub const PUSH_TELEMETRY: Self = Self(72);
    pub const SHARE_GROUP_HEARTBEAT: Self = Self(76);
    pub const SHARE_GROUP_DESCRIBE: Self = Self(77);
    pub const SHARE_FETCH: Self = Self(78);
    pub const SHARE_ACKNOWLEDGE: Self = Self(79);
    pub const STREAMS_GROUP_HEARTBEAT: Self = Self(88);
    pub const STREAMS_GROUP_DESCRIBE: Self = Self(89);
    pub const DESCRIBE_SHARE_GROUP_OFFSETS: Self = Self(90);
    pub const ALTER_SHARE_GROUP_OFFSETS: Self = Self(91);
    pub const DELETE_SHARE_GROUP_OFFSETS: Self = Self(92);
}

impl ApiKey {
    /// The definition of the request in this version.
    pub fn request(self, version: i16) -> Result<&'static Message, DecodeError> {
        tables::request(self.0, version).ok_or(DecodeError::UnsupportedVersion { key: self.0, version })
    }

    /// The definition of the response in this version.
    pub fn response(self, version: i16) -> Result<&'static Message, DecodeError> {
        tables::response(self.0, version).ok_or(DecodeError::UnsupportedVersion { key: self.0, version })
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_the_tables() {
        for (key, name) in [
            (ApiKey::PRODUCE, "Produce"),
            (ApiKey::FETCH, "Fetch"),
            (ApiKey::LIST_OFFSETS, "ListOffsets"),
            (ApiKey::METADATA, "Metadata"),
            (ApiKey::OFFSET_COMMIT, "OffsetCommit"),
            (ApiKey::OFFSET_FETCH, "OffsetFetch"),
            (ApiKey::FIND_COORDINATOR, "FindCoordinator"),
            (ApiKey::JOIN_GROUP, "JoinGroup"),
            (ApiKey::HEARTBEAT, "Heartbeat"),
            (ApiKey::LEAVE_GROUP, "LeaveGroup"),
            (ApiKey::SYNC_GROUP, "SyncGroup"),
            (ApiKey::LIST_GROUPS, "ListGroups"),
            (ApiKey::SASL_HANDSHAKE, "SaslHandshake"),
            (ApiKey::API_VERSIONS, "ApiVersions"),
            (ApiKey::CREATE_TOPICS, "CreateTopics"),
            (ApiKey::DELETE_TOPICS, "DeleteTopics"),
            (ApiKey::DELETE_RECORDS, "DeleteRecords"),
            (ApiKey::INIT_PRODUCER_ID, "InitProducerId"),
            (ApiKey::OFFSET_FOR_LEADER_EPOCH, "OffsetForLeaderEpoch"),
            (ApiKey::ADD_PARTITIONS_TO_TXN, "AddPartitionsToTxn"),
            (ApiKey::ADD_OFFSETS_TO_TXN, "AddOffsetsToTxn"),
            (ApiKey::END_TXN, "EndTxn"),
            (ApiKey::WRITE_TXN_MARKERS, "WriteTxnMarkers"),
            (ApiKey::TXN_OFFSET_COMMIT, "TxnOffsetCommit"),
            (ApiKey::DESCRIBE_ACLS, "DescribeAcls"),
            (ApiKey::CREATE_ACLS, "CreateAcls"),
            (ApiKey::DELETE_ACLS, "DeleteAcls"),
            (ApiKey::DESCRIBE_CONFIGS, "DescribeConfigs"),
            (ApiKey::SASL_AUTHENTICATE, "SaslAuthenticate"),
            (ApiKey::DELETE_GROUPS, "DeleteGroups"),
            (ApiKey::OFFSET_DELETE, "OffsetDelete"),
            (ApiKey::DESCRIBE_CLIENT_QUOTAS, "DescribeClientQuotas"),
            (ApiKey::ALTER_CLIENT_QUOTAS, "AlterClientQuotas"),
            (ApiKey::DESCRIBE_USER_SCRAM_CREDENTIALS, "DescribeUserScramCredentials"),
            (ApiKey::ALTER_USER_SCRAM_CREDENTIALS, "AlterUserScramCredentials"),
            (ApiKey::DESCRIBE_QUORUM, "DescribeQuorum"),
            (ApiKey::DESCRIBE_PRODUCERS, "DescribeProducers"),
            (ApiKey::DESCRIBE_TRANSACTIONS, "DescribeTransactions"),
            (ApiKey::LIST_TRANSACTIONS, "ListTransactions"),
            (ApiKey::CONSUMER_GROUP_HEARTBEAT, "ConsumerGroupHeartbeat"),
            (ApiKey::CONSUMER_GROUP_DESCRIBE, "ConsumerGroupDescribe"),
            (ApiKey::GET_TELEMETRY_SUBSCRIPTIONS, "GetTelemetrySubscriptions"),
            (ApiKey::PUSH_TELEMETRY, "PushTelemetry"),
            (ApiKey::SHARE_GROUP_HEARTBEAT, "ShareGroupHeartbeat"),
            (ApiKey::SHARE_GROUP_DESCRIBE, "ShareGroupDescribe"),
            (ApiKey::SHARE_FETCH, "ShareFetch"),
            (ApiKey::SHARE_ACKNOWLEDGE, "ShareAcknowledge"),
            (ApiKey::STREAMS_GROUP_HEARTBEAT, "StreamsGroupHeartbeat"),
            (ApiKey::STREAMS_GROUP_DESCRIBE, "StreamsGroupDescribe"),
            (ApiKey::DESCRIBE_SHARE_GROUP_OFFSETS, "DescribeShareGroupOffsets"),
            (ApiKey::ALTER_SHARE_GROUP_OFFSETS, "AlterShareGroupOffsets"),
            (ApiKey::DELETE_SHARE_GROUP_OFFSETS, "DeleteShareGroupOffsets"),
        ] {
            assert_eq!(tables::api(key.0).map(|api| api.name), Some(name), "api key {key}");
        }
    }
}

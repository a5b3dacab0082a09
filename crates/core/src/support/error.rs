//! The error codes that Pointsman reads or answers, by number and under Kafka's names.

/// An unexpected fault of the server.
pub const UNKNOWN_SERVER_ERROR: i16 = -1;
/// The log does not have the offset.
pub const OFFSET_OUT_OF_RANGE: i16 = 1;
/// The checksum of a batch is wrong.
pub const CORRUPT_MESSAGE: i16 = 2;
/// The cluster does not have the partition.
pub const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
/// The partition has no leader at present.
pub const LEADER_NOT_AVAILABLE: i16 = 5;
/// Another broker leads the partition.
pub const NOT_LEADER_OR_FOLLOWER: i16 = 6;
/// The outcome is unknown.
pub const REQUEST_TIMED_OUT: i16 = 7;
/// The requested broker is down.
pub const BROKER_NOT_AVAILABLE: i16 = 8;
/// A batch exceeds `max.message.bytes`.
pub const MESSAGE_TOO_LARGE: i16 = 10;
/// A commit exceeds `offset.metadata.max.bytes`.
pub const OFFSET_METADATA_TOO_LARGE: i16 = 12;
/// The coordinator is loading its log. Clients retry.
pub const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
/// The coordinator is unknown at present.
pub const COORDINATOR_NOT_AVAILABLE: i16 = 15;
/// Another broker is the coordinator.
pub const NOT_COORDINATOR: i16 = 16;
/// The topic's name is illegal, or collides with another.
pub const INVALID_TOPIC_EXCEPTION: i16 = 17;
/// A batch exceeds `segment.bytes`.
pub const RECORD_LIST_TOO_LARGE: i16 = 18;
/// Too few replicas are in sync, and the batch was not written. Every library retries it.
pub const NOT_ENOUGH_REPLICAS: i16 = 19;
/// Too few replicas are in sync, but the leader has the batch.
pub const NOT_ENOUGH_REPLICAS_AFTER_APPEND: i16 = 20;
/// The request names another generation than its group has.
pub const ILLEGAL_GENERATION: i16 = 22;
/// The member shares no protocol with its group.
pub const INCONSISTENT_GROUP_PROTOCOL: i16 = 23;
/// The group's name is refused.
pub const INVALID_GROUP_ID: i16 = 24;
/// The group does not know the member, which has to rejoin.
pub const UNKNOWN_MEMBER_ID: i16 = 25;
/// The time-out is outside of the broker's range.
pub const INVALID_SESSION_TIMEOUT: i16 = 26;
/// The group rebalances. Members commit and rejoin.
pub const REBALANCE_IN_PROGRESS: i16 = 27;
/// A commit is too large for the coordinator's log.
pub const INVALID_COMMIT_OFFSET_SIZE: i16 = 28;
/// The client may not access the topic.
pub const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
/// The client may not access the group.
pub const GROUP_AUTHORIZATION_FAILED: i16 = 30;
/// Only brokers may send this request.
pub const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
/// A timestamp is outside of the topic's range.
pub const INVALID_TIMESTAMP: i16 = 32;
/// The mechanism is not offered.
pub const UNSUPPORTED_SASL_MECHANISM: i16 = 33;
/// The request does not fit this step of a login.
pub const ILLEGAL_SASL_STATE: i16 = 34;
/// The API or its version is not offered.
pub const UNSUPPORTED_VERSION: i16 = 35;
/// A new topic's name is taken.
pub const TOPIC_ALREADY_EXISTS: i16 = 36;
/// The number of partitions is refused.
pub const INVALID_PARTITIONS: i16 = 37;
/// The number of replicas is refused.
pub const INVALID_REPLICATION_FACTOR: i16 = 38;
/// A setting is refused.
pub const INVALID_CONFIG: i16 = 40;
/// The request is invalid.
pub const INVALID_REQUEST: i16 = 42;
/// A policy forbids the request.
pub const POLICY_VIOLATION: i16 = 44;
/// The broker lacks the batch before this one.
pub const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;
/// The broker already has the batch.
pub const DUPLICATE_SEQUENCE_NUMBER: i16 = 46;
/// The producer has a higher epoch now.
pub const INVALID_PRODUCER_EPOCH: i16 = 47;
/// A batch belongs to no transaction. Clients get it if they do not know [`TRANSACTION_ABORTABLE`].
pub const INVALID_TXN_STATE: i16 = 48;
/// The time-out exceeds `transaction.max.timeout.ms`.
pub const INVALID_TRANSACTION_TIMEOUT: i16 = 50;
/// An earlier transaction is ending.
pub const CONCURRENT_TRANSACTIONS: i16 = 51;
/// The client may not use the transactional id. None retries.
pub const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: i16 = 53;
/// The cluster has no authorizer.
pub const SECURITY_DISABLED: i16 = 54;
/// Another part of the request has failed.
pub const OPERATION_NOT_ATTEMPTED: i16 = 55;
/// The broker's disk has failed.
pub const KAFKA_STORAGE_ERROR: i16 = 56;
/// The login is refused.
pub const SASL_AUTHENTICATION_FAILED: i16 = 58;
/// Clients abort, and ask for a new id (KIP-360). In the answer to a batch librdkafka takes it for data loss.
pub const UNKNOWN_PRODUCER_ID: i16 = 59;
/// This connection may not manage tokens.
pub const DELEGATION_TOKEN_REQUEST_NOT_ALLOWED: i16 = 64;
/// The group has members.
pub const NON_EMPTY_GROUP: i16 = 68;
/// There is no such group.
pub const GROUP_ID_NOT_FOUND: i16 = 69;
/// The fetch session has ended. Clients start a new one.
pub const FETCH_SESSION_ID_NOT_FOUND: i16 = 70;
/// The leader epoch in the request is outdated.
pub const FENCED_LEADER_EPOCH: i16 = 74;
/// The leader epoch in the request is newer than the broker's.
pub const UNKNOWN_LEADER_EPOCH: i16 = 75;
/// The codec is refused.
pub const UNSUPPORTED_COMPRESSION_TYPE: i16 = 76;
/// A new member gets its id with this error, and joins again with it.
pub const MEMBER_ID_REQUIRED: i16 = 79;
/// The group has no room for another member.
pub const GROUP_MAX_SIZE_REACHED: i16 = 81;
/// A newer member has taken this instance id.
pub const FENCED_INSTANCE_ID: i16 = 82;
/// Members of the group read the topic, so the group's offset of it cannot be deleted.
pub const GROUP_SUBSCRIBED_TO_TOPIC: i16 = 86;
/// The topic refuses a record, such as one without a key.
pub const INVALID_RECORD: i16 = 87;
/// Another producer has the transactional id. The application does not know the outcome of its commit.
pub const PRODUCER_FENCED: i16 = 90;
/// There is no such user or credential.
pub const RESOURCE_NOT_FOUND: i16 = 91;
/// The request names a user twice.
pub const DUPLICATE_RESOURCE: i16 = 92;
/// The credential is refused.
pub const UNACCEPTABLE_CREDENTIAL: i16 = 93;
/// The cluster has no topic with this id.
pub const UNKNOWN_TOPIC_ID: i16 = 100;
/// The coordinator does not know the transactional id.
pub const TRANSACTIONAL_ID_NOT_FOUND: i16 = 105;
/// The member has to release its partitions and rejoin (KIP-848).
pub const FENCED_MEMBER_EPOCH: i16 = 110;
/// Another member has this instance id.
pub const UNRELEASED_INSTANCE_ID: i16 = 111;
/// The member has a newer epoch.
pub const STALE_MEMBER_EPOCH: i16 = 113;
/// The telemetry subscription has ended. Clients request a new one.
pub const UNKNOWN_SUBSCRIPTION_ID: i16 = 117;
/// The transaction must be aborted, and its producer goes on (KIP-890).
pub const TRANSACTION_ABORTABLE: i16 = 120;
/// The share session has ended. Clients start a new one.
pub const SHARE_SESSION_NOT_FOUND: i16 = 122;
/// The share session has another epoch. Clients start a new one.
pub const INVALID_SHARE_SESSION_EPOCH: i16 = 123;
/// The regular expression of a subscription is invalid.
pub const INVALID_REGULAR_EXPRESSION: i16 = 128;
/// The client has to begin again with its bootstrap servers.
pub const REBOOTSTRAP_REQUIRED: i16 = 129;
/// There is no room for another share session.
pub const SHARE_SESSION_LIMIT_REACHED: i16 = 133;

//! Kafka error codes that Pointsman itself answers.

pub(crate) const OFFSET_OUT_OF_RANGE: i16 = 1;
/// The partition has no leader at present.
pub const LEADER_NOT_AVAILABLE: i16 = 5;
/// Another broker leads the partition.
pub const NOT_LEADER_OR_FOLLOWER: i16 = 6;
pub(crate) const REQUEST_TIMED_OUT: i16 = 7;
/// The producer has a higher epoch now.
pub const INVALID_PRODUCER_EPOCH: i16 = 47;
/// The cluster does not have the partition.
pub const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
/// The cluster has no topic with this id.
pub const UNKNOWN_TOPIC_ID: i16 = 100;
/// The coordinator is unknown at present.
pub const COORDINATOR_NOT_AVAILABLE: i16 = 15;
/// Another broker is the coordinator.
pub const NOT_COORDINATOR: i16 = 16;
/// The coordinator is loading its log. Clients retry.
pub const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
/// The request names another generation than its group has.
pub const ILLEGAL_GENERATION: i16 = 22;
/// The group rebalances. Members commit and rejoin.
pub const REBALANCE_IN_PROGRESS: i16 = 27;
/// The group does not know the member, which has to rejoin.
pub const UNKNOWN_MEMBER_ID: i16 = 25;
/// A new member gets its id with this error, and joins again with it.
pub const MEMBER_ID_REQUIRED: i16 = 79;
/// The member has to release its partitions and rejoin (KIP-848).
pub const FENCED_MEMBER_EPOCH: i16 = 110;
/// Another member has this instance id.
pub const UNRELEASED_INSTANCE_ID: i16 = 111;
/// The member has a newer epoch.
pub const STALE_MEMBER_EPOCH: i16 = 113;
/// The regular expression of a subscription is invalid.
pub const INVALID_REGULAR_EXPRESSION: i16 = 128;
/// The group has no room for another member.
pub const GROUP_MAX_SIZE_REACHED: i16 = 81;
/// There is no such group.
pub const GROUP_ID_NOT_FOUND: i16 = 69;
/// Members of the group read the topic, so the group's offset of it cannot be deleted.
pub const GROUP_SUBSCRIBED_TO_TOPIC: i16 = 86;
/// The client may not access the topic.
pub const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
/// The client may not access the group.
pub const GROUP_AUTHORIZATION_FAILED: i16 = 30;
/// The requested broker is down.
pub const BROKER_NOT_AVAILABLE: i16 = 8;
/// Only brokers may send this request.
pub const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
/// The request is invalid.
pub const INVALID_REQUEST: i16 = 42;
/// The telemetry subscription has ended. Clients request a new one.
pub const UNKNOWN_SUBSCRIPTION_ID: i16 = 117;
/// The API or its version is not offered.
pub const UNSUPPORTED_VERSION: i16 = 35;
/// The fetch session has ended. Clients start a new one.
pub const FETCH_SESSION_ID_NOT_FOUND: i16 = 70;
/// The leader epoch in the request is outdated.
pub const FENCED_LEADER_EPOCH: i16 = 74;
/// The share session has ended. Clients start a new one.
pub const SHARE_SESSION_NOT_FOUND: i16 = 122;
/// The share session has another epoch. Clients start a new one.
pub const INVALID_SHARE_SESSION_EPOCH: i16 = 123;
/// There is no room for another share session.
pub const SHARE_SESSION_LIMIT_REACHED: i16 = 133;
/// The broker lacks the batch before this one.
pub const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;

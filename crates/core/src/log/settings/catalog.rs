//! What Pointsman knows of single topic settings: which ones follow, and which of two values keeps more.

/// Whether a topic is compacted, loses its old segments, or both.
pub const CLEANUP_POLICY: &str = "cleanup.policy";
/// Some clusters let a topic get both policies only if it has this one.
pub const POLICY_STEP: &str = "compact";
/// The age at which segments are deleted.
pub const RETENTION_MS: &str = "retention.ms";
/// The size of a partition above which segments are deleted.
pub const RETENTION_BYTES: &str = "retention.bytes";
/// How long compaction keeps a tombstone.
pub const TOMBSTONES_MS: &str = "delete.retention.ms";
/// Its least value while late records are owed: 30 days. Kafka fixes the end of a tombstone when it first compacts that, so no value is safe to
/// set later, and an endless one would stay for ever. A further millisecond tells it from a user's value.
pub(super) const OUTAGE_TOMBSTONES: &str = "2592000001";
/// Stands for tombstones without a limit, which Kafka refuses: 701 days, the most that Confluent Cloud accepts.
pub(super) const ENDLESS_TOMBSTONES: i64 = 60_566_400_000;
/// How long a record stays before compaction may remove it.
pub(super) const COMPACTION_LAG: &str = "min.compaction.lag.ms";
/// The settings that delay compaction.
pub(super) const COMPACTION_LAGS: [&str; 2] = [TOMBSTONES_MS, COMPACTION_LAG];
/// Whether producers or brokers give records their timestamps.
pub const TIMESTAMP_TYPE: &str = "message.timestamp.type";
/// Its value if brokers do.
pub const APPEND_TIME: &str = "LogAppendTime";
/// The settings that refuse old records. Only the active cluster needs them, and they would refuse a standby's copies.
pub(super) const AGE_LIMITS: [&str; 2] =
    ["message.timestamp.before.max.ms", "message.timestamp.difference.max.ms"];
/// A limit on timestamps that refuses nothing.
pub(super) const ANY_TIME: &str = "9223372036854775807";
/// Brokers that count time in nanoseconds store any longer one as this: 292 years.
const CAPPED_MS: i64 = i64::MAX / 1_000_000;
/// How many replicas need a record before it is acknowledged.
pub const MIN_IN_SYNC: &str = "min.insync.replicas";
/// Whether a replica that lacks records may become the leader.
pub const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";
pub(super) const SIZE_LIMITS: [&str; 2] = ["max.message.bytes", "segment.bytes"];
pub(super) const AHEAD_MS: &str = "message.timestamp.after.max.ms";
/// The values during a clean copy. The topic deletes nothing, and takes records with their timestamps. A cleaner would prefer the copy of an
/// old value.
pub const LIFTED: [(&str, &str); 7] = [
    (CLEANUP_POLICY, "delete"),
    (RETENTION_MS, "-1"),
    (RETENTION_BYTES, "-1"),
    (TIMESTAMP_TYPE, "CreateTime"),
    (AHEAD_MS, ANY_TIME),
    (AGE_LIMITS[0], ANY_TIME),
    (AGE_LIMITS[1], ANY_TIME),
];

/// Settings that decide which records a topic keeps. Releases without a ledger create a copy with overrides for all of them.
pub(super) const ESSENTIAL: [&str; 8] = [
    CLEANUP_POLICY,
    "compression.type",
    TOMBSTONES_MS,
    "max.message.bytes",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    RETENTION_BYTES,
    RETENTION_MS,
];

/// Parts of the names of settings that belong to one cluster.
const LOCAL: [&str; 7] = [
    "throttled.replicas",
    "remote.",
    "local.retention.",
    "retention.local.",
    "message.format.",
    "confluent.",
    "redpanda.",
];

/// Whether a copy is wrong or loses records without this setting. Such settings depend on each other, so they are changed together.
pub fn is_vital(name: &str) -> bool {
    [CLEANUP_POLICY, RETENTION_MS, RETENTION_BYTES, "message.timestamp.type"].contains(&name)
}

pub(super) fn is_local(name: &str) -> bool {
    let is_about_schemas =
        is_validation(name) || (name.starts_with("redpanda.") && name.ends_with(".subject.name.strategy"));
    LOCAL.iter().any(|part| name.contains(part)) && !is_about_schemas
}

/// Whether `true` refuses records without a schema id, and so all fillers.
pub(super) fn is_validation(name: &str) -> bool {
    name.ends_with(".schema.id.validation")
}

/// Whether a setting checks what clients write. Only the active cluster needs it, and it would refuse a standby's copies.
pub(super) fn is_for_clients(name: &str) -> bool {
    AGE_LIMITS.contains(&name) || is_validation(name)
}

/// Whether a cleanup policy may need [`POLICY_STEP`] first.
pub fn is_reached_by_step(policy: &str) -> bool {
    policy.contains("compact") && policy.contains("delete")
}

/// Whether two values have the same effect. Brokers differ in how they show a time without a limit.
pub fn is_same(name: &str, value: &str, other: &str) -> bool {
    let least = if name == TOMBSTONES_MS { ENDLESS_TOMBSTONES } else { CAPPED_MS };
    let is_endless = |text: &str| text.parse().is_ok_and(|ms: i64| ms < 0 || ms >= least);
    value == other || (is_time(name) && is_endless(value) && is_endless(other))
}

/// Whether a broker may show `shown` after it was given `given`, because it caps times.
pub(super) fn is_cap_of(name: &str, shown: &str, given: &str) -> bool {
    is_time(name) && shown.parse() == Ok(CAPPED_MS) && given.parse().is_ok_and(|ms: i64| ms >= CAPPED_MS)
}

fn is_time(name: &str) -> bool {
    name.rsplit('.').next() == Some("ms")
}

/// Kafka 4's default, for each setting whose broker default counts on other clusters too. Ledgers omit these values, so they must never change.
pub(super) fn stock(name: &str) -> Option<&'static str> {
    Some(match name {
        CLEANUP_POLICY => "delete",
        "compression.type" => "producer",
        TOMBSTONES_MS => "86400000",
        "max.message.bytes" => "1048588",
        AHEAD_MS => "3600000",
        "message.timestamp.type" => "CreateTime",
        "min.compaction.lag.ms" => "0",
        RETENTION_BYTES => "-1",
        RETENTION_MS => "604800000",
        _ if AGE_LIMITS.contains(&name) => ANY_TIME,
        _ => return None,
    })
}

/// Whether a change from `before` to `after` deletes, refuses and risks no further record.
pub fn is_harmless(name: &str, before: &str, after: &str) -> bool {
    match name {
        CLEANUP_POLICY => after.split(',').all(|policy| before.contains(policy.trim())),
        UNCLEAN_ELECTION => after == before || after == "false",
        "flush.messages" | "flush.ms" => is_at_least(before, after),
        _ => !is_limit(name) || is_at_least(after, before),
    }
}

/// Whether `value` can stand in for `needed`.
pub(super) fn suffices(name: &str, value: &str, needed: &str) -> bool {
    match name {
        CLEANUP_POLICY => is_harmless(name, value, needed) && is_harmless(name, needed, value),
        _ if is_limit(name) => is_at_least(value, needed),
        _ => value == needed,
    }
}

/// Whether a higher number keeps, accepts or protects more.
pub(super) fn is_limit(name: &str) -> bool {
    [RETENTION_MS, RETENTION_BYTES, TOMBSTONES_MS, MIN_IN_SYNC, AHEAD_MS].contains(&name)
        || name.ends_with(".compaction.lag.ms")
        || SIZE_LIMITS.contains(&name)
}

/// A negative number means no limit. A text that is no number compares only with itself.
pub(super) fn is_at_least(value: &str, other: &str) -> bool {
    let limit = |text: &str| text.parse::<i64>().ok().map(|number| u64::try_from(number).unwrap_or(u64::MAX));
    value == other || limit(value).zip(limit(other)).is_some_and(|(value, other)| value >= other)
}

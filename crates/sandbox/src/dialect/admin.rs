//! What each dialect offers to administrators: APIs, replication factors and settings. `settings.rs` applies the last.

use super::Dialect;
use crate::{
    configs::{Kind, Setting},
    errors::{INVALID_CONFIG, INVALID_REPLICATION_FACTOR, INVALID_REQUEST, POLICY_VIOLATION},
};
use std::ops::RangeInclusive;

/// The administrative facts of one dialect.
#[derive(Debug)]
pub(crate) struct Admin {
    /// The APIs of which it has fewer versions than Kafka, by key.
    pub(crate) versions: &'static [(i16, RangeInclusive<i16>)],
    /// The keys of the APIs that it lacks.
    pub(crate) missing: &'static [i16],
    /// Whether ApiVersions lists features, which turn on KIP-848 and KIP-890.
    pub(crate) has_features: bool,
    /// It stores and lists ACLs although it enforces none.
    pub(crate) has_idle_acls: bool,
    pub(super) factors: Factors,
    /// How it treats single settings of topics, and all the others.
    pub(super) rules: &'static [(&'static str, Rule)],
    pub(super) other_rule: Rule,
    /// The error code of a setting that a rule refuses.
    pub(super) refusal: i16,
    /// Its defaults, where they are not Kafka's.
    pub(crate) defaults: &'static [(&'static str, &'static str)],
    /// Settings of topics that Kafka 4 lacks.
    pub(super) further: &'static [Setting],
    /// The only settings that a broker describes; `None`: all.
    pub(crate) broker_settings: Option<&'static [&'static str]>,
    /// Whether DeleteRecords needs the cleanup policy `delete`.
    pub(crate) guards_tables: bool,
    /// Topics that refuse DeleteRecords.
    pub(crate) undeletable: &'static [&'static str],
    /// Topics that refuse Fetch.
    pub(crate) unreadable: &'static [&'static str],
    /// A group of the vendor's, whose one member reads this topic.
    pub(crate) canary: Option<Canary>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Canary {
    pub(crate) group: &'static str,
    pub(crate) topic: &'static str,
}

/// The replication factors of new topics.
#[derive(Debug, Clone, Copy)]
pub(super) enum Factors {
    Any,
    Odd,
    /// Any other gets this error code. An imitation with fewer brokers wants their number.
    Three(i16),
}

/// What becomes of a value for one setting of topics.
#[derive(Debug, Clone)]
pub(super) enum Rule {
    /// As on Kafka.
    Free,
    /// The same, and −1 means no limit.
    Unlimited,
    /// Other numbers are refused.
    Within(RangeInclusive<i64>),
    /// A higher number is stored as this one.
    Capped(i64),
    /// It is described, and any override is refused.
    Fixed,
    /// Only the default is accepted.
    Default,
    /// A change after the topic's creation is refused.
    AtCreation,
    /// Of the cleanup policy: `delete` becomes `compact,delete` only by way of `compact`.
    Stepwise,
    /// Of the cleanup policy: compaction can neither begin nor end.
    KeepsCompaction,
    /// It is accepted, has no effect, and is not described.
    Ignored,
    /// The same at creation. Later it is refused.
    Unknown,
}

const MIB: i64 = 1 << 20;
/// The longest time, in milliseconds, whose nanoseconds fit into 63 bits.
const LONGEST_MS: i64 = 9_223_372_036_854;
const AGE_DIFFERENCE: Setting = ("message.timestamp.difference.max.ms", "9223372036854775807", Kind::Long);
/// Its member is the worse case: whether the real group has one is unknown.
const MSK_CANARY: Canary = Canary { group: "amazon.msk.canary.group.broker-1", topic: "__amazon_msk_canary" };

const KAFKA: Admin = Admin {
    versions: &[],
    missing: &[],
    has_features: true,
    has_idle_acls: false,
    factors: Factors::Any,
    rules: &[],
    other_rule: Rule::Free,
    refusal: INVALID_CONFIG,
    defaults: &[],
    further: &[],
    broker_settings: None,
    guards_tables: false,
    undeletable: &[],
    unreadable: &[],
    canary: None,
};

/// Version 24.3 without authorization, with the caps and the limits on timestamps of later versions.
const REDPANDA: Admin = Admin {
    versions: &[
        (0, 0..=7),
        (1, 4..=11),
        (2, 0..=4),
        (3, 0..=8),
        (8, 1..=8),
        (9, 1..=7),
        (10, 0..=3),
        (11, 0..=6),
        (13, 0..=4),
        (14, 0..=4),
        (15, 0..=5),
        (16, 0..=4),
        (18, 0..=3),
        (19, 0..=6),
        (20, 0..=5),
        (22, 0..=3),
        (24, 0..=3),
        (25, 0..=1),
        (26, 0..=3),
        (28, 0..=3),
        (29, 1..=2),
        (30, 1..=2),
        (31, 1..=2),
        (35, 0..=2),
        (66, 0..=0),
    ],
    missing: &[27, 43, 55, 60, 68, 69, 75],
    has_features: false,
    has_idle_acls: true,
    factors: Factors::Odd,
    rules: &[
        ("cleanup.policy", Rule::Free),
        ("compression.type", Rule::Free),
        ("delete.retention.ms", Rule::Unlimited),
        ("file.delete.delay.ms", Rule::Ignored),
        ("flush.messages", Rule::Ignored),
        ("flush.ms", Rule::Capped(LONGEST_MS)),
        ("follower.replication.throttled.replicas", Rule::Ignored),
        ("index.interval.bytes", Rule::Ignored),
        ("leader.replication.throttled.replicas", Rule::Ignored),
        ("max.compaction.lag.ms", Rule::Ignored),
        ("max.message.bytes", Rule::Free),
        ("message.downconversion.enable", Rule::Ignored),
        ("message.format.version", Rule::Ignored),
        ("message.timestamp.after.max.ms", Rule::Capped(LONGEST_MS)),
        ("message.timestamp.before.max.ms", Rule::Capped(LONGEST_MS)),
        ("message.timestamp.difference.max.ms", Rule::Ignored),
        ("message.timestamp.type", Rule::Free),
        ("min.cleanable.dirty.ratio", Rule::Ignored),
        ("min.compaction.lag.ms", Rule::Ignored),
        ("min.insync.replicas", Rule::Ignored),
        ("preallocate", Rule::Ignored),
        ("redpanda.iceberg.mode", Rule::Free),
        ("redpanda.key.schema.id.validation", Rule::Free),
        ("redpanda.leaders.preference", Rule::Free),
        ("redpanda.value.schema.id.validation", Rule::Free),
        ("retention.bytes", Rule::Free),
        ("retention.ms", Rule::Capped(LONGEST_MS)),
        ("segment.bytes", Rule::Free),
        ("segment.index.bytes", Rule::Ignored),
        ("segment.jitter.ms", Rule::Ignored),
        ("segment.ms", Rule::Capped(LONGEST_MS)),
        ("unclean.leader.election.enable", Rule::Ignored),
    ],
    other_rule: Rule::Unknown,
    defaults: &[
        ("delete.retention.ms", "-1"),
        ("flush.ms", "100"),
        ("max.message.bytes", "1048576"),
        ("message.timestamp.before.max.ms", "9223372036854"),
    ],
    further: &[
        ("redpanda.iceberg.mode", "disabled", Kind::String),
        ("redpanda.key.schema.id.validation", "false", Kind::Boolean),
        ("redpanda.leaders.preference", "none", Kind::String),
        ("redpanda.value.schema.id.validation", "false", Kind::Boolean),
    ],
    broker_settings: Some(&[
        "auto.create.topics.enable",
        "default.replication.factor",
        "log.retention.bytes",
        "log.retention.ms",
        "log.segment.bytes",
        "num.partitions",
    ]),
    guards_tables: true,
    undeletable: &["__consumer_offsets", "_redpanda.audit_log", "_schemas"],
    ..KAFKA
};

/// A Basic or Standard cluster.
const CONFLUENT_CLOUD: Admin = Admin {
    factors: Factors::Three(POLICY_VIOLATION),
    rules: &[
        ("cleanup.policy", Rule::Stepwise),
        ("compression.type", Rule::Default),
        ("delete.retention.ms", Rule::Within(0..=60_566_400_000)),
        ("max.compaction.lag.ms", Rule::Within(604_800_000..=i64::MAX)),
        ("max.message.bytes", Rule::Within(0..=8 * MIB)),
        ("message.timestamp.after.max.ms", Rule::Free),
        ("message.timestamp.before.max.ms", Rule::Free),
        ("message.timestamp.type", Rule::Free),
        ("min.compaction.lag.ms", Rule::Free),
        ("min.insync.replicas", Rule::Within(1..=2)),
        ("retention.bytes", Rule::Free),
        ("retention.ms", Rule::Free),
        ("segment.bytes", Rule::Within(50 * MIB..=1_024 * MIB)),
        ("segment.ms", Rule::Free),
    ],
    other_rule: Rule::Fixed,
    defaults: &[("max.message.bytes", "2097164")],
    unreadable: &["__consumer_offsets"],
    ..KAFKA
};

/// The default is only described: the sandbox never elects a replica that is out of sync.
const MSK: Admin =
    Admin { defaults: &[("unclean.leader.election.enable", "true")], canary: Some(MSK_CANARY), ..KAFKA };

const MSK_EXPRESS: Admin = Admin {
    factors: Factors::Three(INVALID_REPLICATION_FACTOR),
    rules: &[
        ("min.insync.replicas", Rule::Fixed),
        ("segment.bytes", Rule::Fixed),
        ("segment.ms", Rule::Fixed),
        ("unclean.leader.election.enable", Rule::Fixed),
    ],
    refusal: INVALID_REQUEST,
    canary: Some(MSK_CANARY),
    ..KAFKA
};

/// With the APIs that users have reported in 2022.
const MSK_SERVERLESS: Admin = Admin {
    versions: &[(11, 4..=i16::MAX)],
    missing: &[21],
    rules: &[
        ("cleanup.policy", Rule::AtCreation),
        ("compression.type", Rule::Free),
        ("max.message.bytes", Rule::Within(0..=8 * MIB)),
        (AGE_DIFFERENCE.0, Rule::Free),
        ("message.timestamp.type", Rule::Free),
        ("retention.bytes", Rule::Free),
        ("retention.ms", Rule::Free),
    ],
    other_rule: Rule::Fixed,
    defaults: &[("retention.bytes", "268435456000")],
    further: &[AGE_DIFFERENCE],
    ..KAFKA
};

/// Its documentation lists APIs without versions, so they have Kafka's.
const WARPSTREAM: Admin = Admin {
    missing: &[21, 23, 27, 35, 43, 44, 55, 61, 68, 69, 75],
    has_features: false,
    rules: &[("cleanup.policy", Rule::KeepsCompaction)],
    ..KAFKA
};

impl Dialect {
    pub(crate) fn admin(self) -> &'static Admin {
        match self {
            Self::Kafka => &KAFKA,
            Self::Redpanda => &REDPANDA,
            Self::ConfluentCloud => &CONFLUENT_CLOUD,
            Self::Msk => &MSK,
            Self::MskExpress => &MSK_EXPRESS,
            Self::MskServerless => &MSK_SERVERLESS,
            Self::WarpStream => &WARPSTREAM,
        }
    }

    /// The replication factor of a topic that names none, on a cluster of so many brokers.
    #[must_use]
    pub fn default_replication(self, brokers: usize) -> usize {
        match (self.admin().factors, brokers) {
            (Factors::Odd, 2) => 1,
            _ => brokers.min(3),
        }
    }
}

impl Admin {
    /// Refuses a replication factor, on a cluster of so many brokers.
    pub(crate) fn check_factor(&self, factor: usize, brokers: usize) -> Result<(), (i16, String)> {
        match self.factors {
            Factors::Odd if factor.is_multiple_of(2) => {
                Err((INVALID_REPLICATION_FACTOR, "the replication factor has to be odd".into()))
            }
            Factors::Three(code) if factor != brokers.min(3) => {
                Err((code, format!("the replication factor has to be {}", brokers.min(3))))
            }
            _ => Ok(()),
        }
    }
}

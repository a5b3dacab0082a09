//! Real client libraries behind one line protocol.
//!
//! Each driver is a small program in its library's language: told by one JSON argument, it produces or consumes
//! with the library's own defaults (plus acks=all and earliest) and prints one JSON line per event, stamped with
//! the wall clock. It knows nothing about clusters or proxies: what its library does at a failure is what an
//! application would see.

pub(crate) mod connect;
mod driver;
mod install;
pub(crate) mod java;

pub use driver::{Driver, DriverSpec, Event, Mode, TxnEnd};
#[cfg(feature = "bench")]
pub(crate) use install::latency_producer;
pub(crate) use install::{
    CREDENTIALS_FRANZ, CREDENTIALS_KAFKAJS, CREDENTIALS_PY, CREDENTIALS_SARAMA, go, group_members, kafkajs,
    spark,
};
pub use install::{Program, install, kafkajs_overlap, kafkajs_reconnect, share_consumer};
pub use java::{flink, transforms};

use std::collections::BTreeMap;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A client library.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[serde(rename_all = "kebab-case")]
pub enum ClientKind {
    /// Apache Kafka's own Java client, of the version of the brokers.
    Java,
    /// The Java client 4.4.
    Java44,
    /// The Java client 3.9, the last before 4.0.
    Java39,
    /// The Java client 3.7.
    Java37,
    /// The Java client 2.8.
    Java28,
    /// librdkafka, through confluent-kafka for Python.
    Librdkafka,
    /// franz-go.
    Franz,
    /// kafka-python.
    KafkaPython,
    /// aiokafka.
    Aiokafka,
    /// sarama.
    Sarama,
    /// kafkajs.
    Kafkajs,
}

impl ClientKind {
    /// The five libraries of the drills, in the order of the tables.
    pub const ALL: [Self; 5] = [Self::Java, Self::Librdkafka, Self::Franz, Self::KafkaPython, Self::Aiokafka];
    /// The libraries whose drivers can consume without a group.
    pub const GROUPLESS: [Self; 4] = [Self::Java, Self::Librdkafka, Self::Franz, Self::KafkaPython];
    /// Every driver there is.
    pub const EVERY: [Self; 11] = [
        Self::Java,
        Self::Java44,
        Self::Java39,
        Self::Java37,
        Self::Java28,
        Self::Librdkafka,
        Self::Franz,
        Self::Sarama,
        Self::KafkaPython,
        Self::Aiokafka,
        Self::Kafkajs,
    ];

    /// The name used in tables, options and client ids.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Java => "java",
            Self::Java44 => "java-4.4",
            Self::Java39 => "java-3.9",
            Self::Java37 => "java-3.7",
            Self::Java28 => "java-2.8",
            Self::Librdkafka => "librdkafka",
            Self::Franz => "franz",
            Self::KafkaPython => "kafka-python",
            Self::Aiokafka => "aiokafka",
            Self::Sarama => "sarama",
            Self::Kafkajs => "kafkajs",
        }
    }
}

/// What makes the producer of a library idempotent, in its own words. A test reads from the log that it does.
pub fn idempotent(kind: ClientKind) -> BTreeMap<String, String> {
    let name = match kind {
        ClientKind::KafkaPython | ClientKind::Aiokafka => "enable_idempotence",
        _ => "enable.idempotence",
    };
    BTreeMap::from([(name.to_owned(), "true".to_owned())])
}

/// Where a consumer begins that has no position, or one that the log does not have: `auto.offset.reset`.
#[derive(Clone, Copy, Debug, Default, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Reset {
    /// At the first record: what the drivers do by themselves.
    #[default]
    Earliest,
    /// At the end, which is the default of most libraries.
    Latest,
    /// Nowhere: the application gets an error. sarama and kafkajs lack this, and use `latest`.
    None,
}

impl Reset {
    /// The setting of a consumer, in the words of its library.
    pub fn settings(self, kind: ClientKind) -> BTreeMap<String, String> {
        let name = match kind {
            ClientKind::KafkaPython | ClientKind::Aiokafka => "auto_offset_reset",
            _ => "auto.offset.reset",
        };
        let value = match (self, kind) {
            (Self::Earliest, _) => return BTreeMap::new(),
            (Self::Latest, _) | (Self::None, ClientKind::Sarama | ClientKind::Kafkajs) => "latest",
            (Self::None, ClientKind::Librdkafka) => "error",
            (Self::None, _) => "none",
        };
        BTreeMap::from([(name.to_owned(), value.to_owned())])
    }
}

impl FromStr for Reset {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "earliest" => Ok(Self::Earliest),
            "latest" => Ok(Self::Latest),
            "none" => Ok(Self::None),
            _ => Err(format!("--reset: expected earliest, latest or none, got {text:?}")),
        }
    }
}

impl FromStr for ClientKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names: Vec<&str> = Self::EVERY.into_iter().map(Self::name).collect();
        let found = Self::EVERY.into_iter().find(|k| k.name() == text);
        found.ok_or_else(|| format!("unknown client {text:?}; there are: {}", names.join(", ")))
    }
}

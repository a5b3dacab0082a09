//! Imitations of other vendors' brokers.
//!
//! A dialect is a few tables of facts from a vendor's source and documentation. It shows what Pointsman does if those facts
//! are true, and proves nothing about the real broker.

mod admin;
mod logs;
mod settings;

pub(crate) use admin::{Admin, Canary};
pub(crate) use settings::check_schema_ids;

use std::{fmt, str::FromStr};

/// Whose brokers a cluster imitates.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Dialect {
    /// Apache Kafka.
    #[default]
    Kafka,
    /// Redpanda.
    Redpanda,
    /// Confluent Cloud.
    ConfluentCloud,
    /// Amazon MSK with provisioned brokers.
    Msk,
    /// Amazon MSK with Express brokers.
    MskExpress,
    /// Amazon MSK Serverless.
    MskServerless,
    /// WarpStream.
    WarpStream,
}

impl Dialect {
    /// Every dialect.
    pub const ALL: [Self; 7] = [
        Self::Kafka,
        Self::Redpanda,
        Self::ConfluentCloud,
        Self::Msk,
        Self::MskExpress,
        Self::MskServerless,
        Self::WarpStream,
    ];

    /// Its name on a command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Kafka => "kafka",
            Self::Redpanda => "redpanda",
            Self::ConfluentCloud => "confluent-cloud",
            Self::Msk => "msk",
            Self::MskExpress => "msk-express",
            Self::MskServerless => "msk-serverless",
            Self::WarpStream => "warpstream",
        }
    }
}

impl fmt::Display for Dialect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Dialect {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|dialect| dialect.name() == name);
        found.ok_or_else(|| {
            format!("unknown dialect {name:?}, expected one of {}", Self::ALL.map(Self::name).join(", "))
        })
    }
}

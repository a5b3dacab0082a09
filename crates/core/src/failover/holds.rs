//! What keeps a chain on its cluster, whatever its configuration says (`docs/decisions/0071-holds.md`).
//!
//! Holds are stored with the chain, so they bind every instance and outlast all of them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// While a chain has any hold, it neither fails over nor fails back by itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Holds {
    /// That of `pointsman failover hold`.
    pub operator: Option<Hold>,
    /// The topics whose clean copy is unfinished. They have records twice, so clients cannot use them, and planned switches are refused.
    pub clean_copies: BTreeMap<Arc<str>, CleanCopy>,
}

/// The hold of an operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Hold {
    /// What it is for.
    pub purpose: Purpose,
    /// The operator's words.
    pub reason: Option<Arc<str>>,
    /// Who has given the command.
    pub caller: Option<Arc<str>>,
    /// Unix time in milliseconds.
    pub since_ms: u64,
}

/// Why an operator holds a chain. Readiness advises by it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
#[expect(missing_docs, reason = "comments would turn the schema from an enum into alternatives")]
pub enum Purpose {
    Adopting,
    Leaving,
    #[default]
    Maintenance,
}

/// The last attempt at the clean copy of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CleanCopy {
    /// A random number of this attempt.
    pub attempt: u64,
    /// The instance that makes it; `None`: there is no fleet.
    pub instance: Option<Arc<str>>,
    /// A random number of its process.
    pub process: u64,
    /// The term of the chain. In another one the copy cannot be told from its originals.
    pub term: u32,
    /// Unix time in milliseconds.
    pub since_ms: u64,
}

/// A command about the holds of a chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HoldChange {
    /// Sets or replaces the hold of the operator.
    Hold(Hold),
    /// Ends it.
    Resume,
    /// Begins or takes over the clean copy of a topic.
    BeginCopy(Arc<str>, CleanCopy),
    /// Ends it, unless another attempt than this one has taken over.
    EndCopy(Arc<str>, u64),
}

impl Holds {
    /// Whether nothing holds the chain.
    pub fn is_empty(&self) -> bool {
        self.operator.is_none() && self.clean_copies.is_empty()
    }
}

impl std::fmt::Display for Purpose {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Adopting => "adopting",
            Self::Leaving => "leaving",
            Self::Maintenance => "maintenance",
        })
    }
}

impl std::fmt::Display for HoldChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Hold(hold) => write!(f, "hold automatic failover for {}", hold.purpose),
            Self::Resume => f.write_str("resume automatic failover"),
            Self::BeginCopy(topic, _) => write!(f, "close topic {topic} for its clean copy"),
            Self::EndCopy(topic, _) => write!(f, "open topic {topic} after its clean copy"),
        }
    }
}

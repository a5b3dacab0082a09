//! The bodies of commands for limits and circuit breakers.
//!
//! A limit or breaker has the syntax of the configuration, whose reader parses it and names its faults. A test compares the keys here with it.

#![allow(dead_code, reason = "types without `Deserialize` only give their schemas")]

use pointsman_core::config::traffic::{BreakerMode, Flow};
use schemars::JsonSchema;
use serde::Deserialize;

/// Which limit; empty: that of the whole virtual cluster.
#[derive(JsonSchema)]
#[schemars(extend("required" = []))]
pub(crate) struct LimitSelector {
    /// A principal, or a prefix with `*`.
    #[schemars(with = "String", default)]
    principal: Option<String>,
    /// A client id, or a prefix with `*`.
    #[schemars(with = "String", default)]
    client_id: Option<String>,
    /// A topic or a pattern.
    #[schemars(with = "String", default)]
    topic: Option<String>,
    /// Changes nothing, and answers with a `preview`.
    #[schemars(with = "bool", default)]
    dry_run: Option<bool>,
}

/// A limit as in the configuration, with at least one quantity.
#[derive(JsonSchema)]
#[schemars(extend("required" = []))]
pub(crate) struct SetLimit {
    #[serde(flatten)]
    selector: LimitSelector,
    /// Such as 5MB/s.
    #[schemars(with = "String", default)]
    produce: Option<String>,
    /// Such as 5MB/s.
    #[schemars(with = "String", default)]
    fetch: Option<String>,
    /// Such as 100/s.
    #[schemars(with = "String", default)]
    requests: Option<String>,
    /// Open connections.
    #[schemars(with = "u64", default)]
    connections: Option<u64>,
    /// Such as 10/s.
    #[schemars(with = "String", default)]
    connection_rate: Option<String>,
    /// Such as 1s.
    #[schemars(with = "String", default)]
    burst: Option<String>,
    /// Whether all names that match have one budget.
    #[schemars(with = "bool", default)]
    shared: Option<bool>,
}

/// Needs one of topic, principal, client_id and cluster.
#[derive(JsonSchema)]
#[schemars(extend("required" = []))]
pub(crate) struct OpenBreaker {
    #[serde(flatten)]
    selector: LimitSelector,
    /// Only what this cluster serves.
    #[schemars(with = "String", default)]
    cluster: Option<String>,
    /// Default: its topic, principal, client id or cluster.
    #[schemars(with = "String", default)]
    name: Option<String>,
    /// Producers or consumers.
    #[schemars(with = "Flow", default)]
    side: Option<Flow>,
    /// The strictest state.
    #[schemars(with = "BreakerMode", default)]
    mode: Option<BreakerMode>,
    /// The rate of `slow`, such as 1MB/s.
    #[schemars(with = "String", default)]
    limit: Option<String>,
    /// Such as 10m; default: until it is closed.
    #[schemars(with = "String", default)]
    r#for: Option<String>,
    /// For the list, the log and the errors of clients.
    #[schemars(with = "String", default)]
    reason: Option<String>,
}

/// Which breaker; without `side` both.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CloseBreaker {
    /// Its name.
    pub(super) name: String,
    /// Producers or consumers.
    #[schemars(with = "Flow", default)]
    pub(super) side: Option<Flow>,
    /// Changes nothing, and answers with a `preview`.
    #[schemars(with = "bool", default)]
    dry_run: Option<bool>,
}

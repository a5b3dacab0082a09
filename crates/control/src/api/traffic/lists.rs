//! The lists of limits and circuit breakers.

use super::preview::Preview;
use crate::prometheus::AllMetrics;
use pointsman_core::config::traffic::{BreakerMode, Flow, Selector, shadowed};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// What a list says about the command that it answers.
#[derive(Default)]
pub(super) struct Remarks {
    pub(super) warnings: Vec<String>,
    pub(super) preview: Option<Preview>,
}

/// The limits in force.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Limits {
    /// In order of precedence.
    limits: Vec<Limit>,
    /// Limits that others shadow, and a topic of the command that is not known.
    warnings: Vec<String>,
    /// Only for a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    preview: Option<Preview>,
}

/// One limit.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Limit {
    /// The virtual cluster.
    virtual_cluster: Arc<str>,
    /// Its selector as text.
    name: Arc<str>,
    /// Where it was set.
    source: Source,
    /// For how long an unused rate is saved up.
    burst_ms: u128,
    /// Whether all names that match have one budget.
    shared: bool,
    /// How often it was exceeded.
    throttled: u64,
    /// Bytes per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    produce: Option<u64>,
    /// Bytes per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    fetch: Option<u64>,
    /// Per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    requests: Option<u64>,
    /// Open connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    connections: Option<u64>,
    /// New connections per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    connection_rate: Option<u64>,
    #[serde(flatten)]
    patterns: Patterns,
}

/// The circuit breakers.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Breakers {
    /// Those of the configuration, and those that commands have opened.
    breakers: Vec<Breaker>,
    /// A topic of the command that is not known.
    warnings: Vec<String>,
    /// Only for a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    preview: Option<Preview>,
}

/// One breaker.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Breaker {
    #[serde(flatten)]
    patterns: Patterns,
    /// Its name.
    name: Arc<str>,
    /// Producers or consumers.
    side: Flow,
    /// The strictest state.
    mode: BreakerMode,
    /// Only what this cluster serves.
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<Arc<str>>,
    /// The virtual cluster.
    virtual_cluster: Arc<str>,
    /// Where it was set.
    source: Source,
    /// What it does now.
    #[schemars(extend("enum" = ["closed", "slow", "hold", "refuse", "half_open"]))]
    state: &'static str,
    /// Why it is open.
    reason: String,
    /// Bytes per second in the state `slow`.
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<u64>,
    /// For how long it stays open at least.
    #[serde(skip_serializing_if = "Option::is_none")]
    remaining_ms: Option<u128>,
    /// How often it has opened.
    trips: u64,
}

/// What a rule applies to.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Patterns {
    /// A principal, or a prefix with `*`.
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<Arc<str>>,
    /// A client id, or a prefix with `*`.
    #[serde(skip_serializing_if = "Option::is_none")]
    client_id: Option<Arc<str>>,
    /// A topic or a pattern.
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum Source {
    File,
    Command,
}

pub(super) fn list_limits(all: &AllMetrics, remarks: Remarks) -> Limits {
    let (mut limits, mut warnings) = (Vec::new(), Vec::new());
    for (name, metrics) in all {
        let rules = metrics.traffic.rules();
        let lines = shadowed(rules.limits.iter().map(|active| &active.limit));
        warnings.extend(lines.iter().map(|line| format!("{name}: {line}")));
        for active in &rules.limits {
            let limit = &active.limit;
            let [produce, fetch, requests, connections, connection_rate] = limit.values;
            limits.push(Limit {
                virtual_cluster: name.clone(),
                name: active.name.clone(),
                source: source(active.by_command),
                burst_ms: limit.burst.as_millis(),
                shared: limit.shared,
                throttled: active.throttled(),
                produce,
                fetch,
                requests,
                connections,
                connection_rate,
                patterns: patterns(&limit.selector),
            });
        }
    }
    warnings.extend(remarks.warnings);
    Limits { limits, warnings, preview: remarks.preview }
}

pub(super) fn list_breakers(all: &AllMetrics, remarks: Remarks) -> Breakers {
    let mut breakers = Vec::new();
    for (name, metrics) in all {
        for breaker in &metrics.traffic.rules().breakers {
            let (rule, status) = (&breaker.rule, breaker.status());
            breakers.push(Breaker {
                patterns: patterns(&rule.selector),
                name: rule.name.clone(),
                side: rule.flow,
                mode: rule.mode,
                cluster: rule.cluster.clone(),
                virtual_cluster: name.clone(),
                source: source(breaker.by_command()),
                state: breaker.state().word(),
                reason: status.reason,
                limit: rule.limit,
                remaining_ms: breaker.remaining(metrics.traffic.now()).map(|left| left.as_millis()),
                trips: status.trips,
            });
        }
    }
    Breakers { breakers, warnings: remarks.warnings, preview: remarks.preview }
}

fn source(by_command: bool) -> Source {
    if by_command { Source::Command } else { Source::File }
}

fn patterns(selector: &Selector) -> Patterns {
    Patterns {
        principal: selector.principal.as_ref().map(|name| name.0.clone()),
        client_id: selector.client_id.as_ref().map(|name| name.0.clone()),
        topic: selector.topic.as_ref().map(ToString::to_string),
    }
}

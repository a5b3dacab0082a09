//! `virtual_clusters.NAME.breakers`: circuit breakers, and the command that opens one.

use super::{
    DAY, SECOND,
    selector::{Selector, read_name},
    units,
};
use crate::config::{
    error::Problems,
    read::{Field, Keys, Table, words},
};
use serde_json::Value;
use std::{sync::Arc, time::Duration};

const RULE: Keys = Keys {
    known: &["name", "topic", "principal", "client_id", "cluster", "side", "mode", "limit", "for", "when"],
    later: &[],
};
const COMMAND: Keys = Keys {
    known: &["name", "topic", "principal", "client_id", "cluster", "side", "mode", "limit", "for", "reason"],
    later: &[],
};
const WHEN: Keys = Keys { known: &["rate", "errors", "p99", "window"], later: &[] };
const REMEDY: &str = "write e.g. { topic: orders, when: { rate: 50MB/s } }";

/// One circuit breaker. All traffic that it matches counts together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BreakerRule {
    /// By default the first of topic, principal, client id and cluster.
    pub name: Arc<str>,
    /// The clients and topics that it applies to.
    pub selector: Selector,
    /// Only traffic that this cluster serves.
    pub cluster: Option<Arc<str>>,
    /// Producers or consumers.
    pub flow: Flow,
    /// The strictest state that it reaches.
    pub mode: BreakerMode,
    /// Bytes per second in the state `slow`; `None`: it skips that state.
    pub limit: Option<u64>,
    /// How long it stays open; `None`: until a command closes it.
    pub open_for: Option<Duration>,
    /// `None`: a command has opened it.
    pub triggers: Option<Triggers>,
    /// The operator's reason for that command.
    pub reason: Option<Arc<str>>,
}

/// A breaker opens when one of these is exceeded over a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Triggers {
    /// Bytes per second.
    pub rate: Option<u64>,
    /// Partition responses with a broker error, per thousand.
    pub errors: Option<u64>,
    /// 99th percentile of the time until a batch is acknowledged.
    pub p99: Option<Duration>,
    /// The time over which they are measured.
    pub window: Duration,
}

/// The direction of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Flow {
    /// From clients to brokers.
    Produce,
    /// From brokers to clients.
    Consume,
}

/// What an open breaker does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum BreakerMode {
    /// It limits the rate.
    Slow,
    /// It lets nothing pass, and clients wait.
    Hold,
    /// It lets nothing pass, and applications get an error.
    Refuse,
}

impl Flow {
    /// The word in the configuration.
    pub fn word(self) -> &'static str {
        match self {
            Self::Produce => "produce",
            Self::Consume => "consume",
        }
    }
}

impl BreakerMode {
    /// The word in the configuration.
    pub fn word(self) -> &'static str {
        match self {
            Self::Slow => "slow",
            Self::Hold => "hold",
            Self::Refuse => "refuse",
        }
    }
}

impl BreakerRule {
    /// Reads the JSON of a command that opens a breaker. `clusters`: the names that it may use.
    ///
    /// # Errors
    /// Its faults, in words.
    pub fn parse(text: &str, clusters: &[&str]) -> Result<Self, String> {
        super::parse_command(text, |field, problems| {
            let table = field.table(&COMMAND, "a mapping", "write { \"topic\": \"orders\" }", problems)?;
            let rule = read_rule(&table, None, clusters, problems)?;
            if let Some(field) = table.get("limit").filter(|_| rule.mode != BreakerMode::Slow) {
                problems.add(field.key, &field.path, "only mode `slow` has a limit", "remove it");
            }
            Some(rule)
        })
    }

    /// A JSON object with its name, and with what it applies to.
    pub fn json(&self) -> Value {
        let mut json = self.selector.json();
        json["name"] = (*self.name).into();
        json["side"] = self.flow.word().into();
        json["mode"] = self.mode.word().into();
        if let Some(cluster) = self.cluster.as_deref() {
            json["cluster"] = cluster.into();
        }
        json
    }

    /// The command that opens this breaker, without `for`.
    pub fn command(&self) -> Value {
        let mut command = self.json();
        if let Some(limit) = self.limit {
            command["limit"] = format!("{limit}B/s").into();
        }
        if let Some(reason) = self.reason.as_deref() {
            command["reason"] = reason.into();
        }
        command
    }
}

pub(super) fn read(field: &Field<'_>, clusters: &[&str], problems: &mut Problems) -> Option<BreakerRule> {
    let table = field.table(&RULE, "a mapping", REMEDY, problems)?;
    let when = table.require("when", REMEDY, problems)?.table(&WHEN, "a mapping", REMEDY, problems)?;
    if ["rate", "errors", "p99"].iter().all(|key| when.get(key).is_none()) {
        problems.add(when.mark, &when.path, "expected `rate`, `errors` or `p99`", REMEDY);
    }
    let window = when.get("window").and_then(|f| f.duration(SECOND..=600 * SECOND, problems));
    let triggers = Triggers {
        rate: when.get("rate").and_then(|f| units::byte_rate(f, problems)),
        errors: when.get("errors").and_then(|f| units::permille(f, problems)),
        p99: when.get("p99").and_then(|f| f.duration(SECOND / 1_000..=60 * SECOND, problems)),
        window: window.unwrap_or(10 * SECOND),
    };
    let rule = read_rule(&table, Some(triggers), clusters, problems)?;
    if let Some(field) = when.get("p99").filter(|_| rule.flow == Flow::Consume) {
        let problem = "`p99` needs `side: produce`, because brokers delay a Fetch on purpose";
        problems.add(field.key, &field.path, problem, "remove it");
    }
    Some(BreakerRule { open_for: rule.open_for.or(Some(10 * SECOND)), ..rule })
}

fn read_rule(
    table: &Table<'_>,
    triggers: Option<Triggers>,
    clusters: &[&str],
    problems: &mut Problems,
) -> Option<BreakerRule> {
    let Some(target) = ["topic", "principal", "client_id", "cluster"].iter().find_map(|key| table.get(key))
    else {
        let problem = "expected `topic`, `principal`, `client_id` or `cluster`";
        problems.add(table.mark, &table.path, problem, "for all topics write topic: \"*\"");
        return None;
    };
    let cluster = table.get("cluster").and_then(|field| {
        let name = read_name(field, problems)?;
        if !clusters.contains(&&*name) {
            field.expected(
                "the name of a cluster",
                format!("the clusters are {}", words(clusters)),
                problems,
            );
        }
        Some(name)
    });
    let limit = table.get("limit").and_then(|f| units::byte_rate(f, problems));
    let limit = limit.or(triggers.and_then(|triggers| triggers.rate));
    let modes = [BreakerMode::Slow, BreakerMode::Hold, BreakerMode::Refuse].map(|mode| (mode.word(), mode));
    let mode = table.get("mode").and_then(|f| f.choice(&modes, problems));
    if mode == Some(BreakerMode::Slow) && limit.is_none() {
        table.require("limit", "mode `slow` needs a rate such as 1MB/s", problems);
    }
    let flows = [Flow::Produce, Flow::Consume].map(|flow| (flow.word(), flow));
    Some(BreakerRule {
        name: read_name(table.get("name").unwrap_or(target), problems)?,
        selector: Selector::read(table, problems),
        cluster,
        flow: table.get("side").and_then(|f| f.choice(&flows, problems)).unwrap_or(Flow::Produce),
        mode: mode.unwrap_or(if limit.is_some() { BreakerMode::Slow } else { BreakerMode::Hold }),
        limit,
        open_for: table.get("for").and_then(|f| f.duration(SECOND..=30 * DAY, problems)),
        triggers,
        reason: table.get("reason").and_then(|f| read_name(f, problems)),
    })
}

//! `replication` of a virtual cluster and of its routes, and `copy`.

use super::{
    FailoverConfig, Replication, RouteConfig, SynchronousConfig, VirtualClusterConfig,
    error::Problems,
    read::{Field, Keys, Table},
    routes::{read_patterns, routed_replication},
    synchronous::WORDS,
    traffic::{byte_rate, bytes_text},
    yaml::Value,
};
use crate::{
    limits::{SYNC_TIMEOUT, SYNC_TIMEOUTS},
    routes::TopicPattern,
};
use std::{fmt, num::NonZero, sync::Arc, time::Duration};

/// What `replication: asynchronous` copies, and how fast.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopyConfig {
    /// Bytes per second for each standby. Default: no limit.
    pub rate: Option<NonZero<u64>>,
    /// Topics that get no copy, by the names that clients see.
    pub exclude: Vec<TopicPattern>,
    /// `journal: false`.
    pub lacks_journal: bool,
    /// Whether standbys get the active cluster's own ACLs and quotas.
    pub access: bool,
    /// Where answers wait for the copy.
    pub synchronous: SynchronousConfig,
}

impl CopyConfig {
    /// Whether standbys are to have a [journal](crate::log::journal).
    pub fn has_journal(&self) -> bool {
        !self.lacks_journal
    }

    /// Whether `exclude` names this topic.
    pub fn excludes(&self, topic: &str) -> bool {
        self.exclude.iter().any(|pattern| pattern.matches(topic))
    }

    /// Whether answers about this topic wait for the copy, on a chain with `replication: synchronous`.
    pub fn is_synchronous(&self, topic: &str) -> bool {
        let listed = &self.synchronous.topics;
        !self.excludes(topic) && (listed.is_empty() || listed.iter().any(|pattern| pattern.matches(topic)))
    }

    /// A checksum of what waits for whom on the chain of these clusters; `None`: nothing does. All releases must compute the same.
    pub fn synchronous_scope(&self, clusters: &[Arc<str>]) -> Option<u32> {
        (clusters.len() > 1 && self.synchronous.applies_to(clusters)).then(|| {
            let patterns = [&self.synchronous.topics, &self.exclude]
                .map(|all| Vec::from_iter(all.iter().map(ToString::to_string)));

            pointsman_wire::crc::crc32c(serde_json::json!([patterns, clusters]).to_string().as_bytes())
        })
    }
}

/// `rate 5.0 MB/s, exclude [tmp-*]`.
impl fmt::Display for CopyConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = self.rate.map_or("unlimited".into(), |rate| format!("{}/s", bytes_text(rate.get())));
        let exclude: Vec<String> = self.exclude.iter().map(ToString::to_string).collect();
        write!(f, "rate {rate}, exclude [{}]", exclude.join(", "))?;
        if self.access {
            f.write_str(", access true")?;
        }
        if self.lacks_journal {
            f.write_str(", journal false")?;
        }
        if self.synchronous.is_used() { write!(f, ", synchronous: {}", self.synchronous) } else { Ok(()) }
    }
}

impl Replication {
    /// Whether another program copies the records. That applies to all chains, and only a restart changes it.
    pub fn is_external(self) -> bool {
        matches!(self, Self::IdenticalOffsets | Self::MirrorMaker2)
    }
}

impl VirtualClusterConfig {
    /// The replication of the chain of these clusters: that of a route to it, or else that of the virtual cluster.
    pub fn replication_of(&self, clusters: &[Arc<str>]) -> Replication {
        routed_replication(&self.routes, clusters).unwrap_or(self.replication)
    }

    /// The same in the word of the file, which tells `synchronous` apart.
    pub fn replication_word(&self, clusters: &[Arc<str>]) -> &'static str {
        self.copy.synchronous.word(self.replication_of(clusters), clusters)
    }

    /// The failover rules of that chain. Without a replication it has no copy to wait for.
    pub fn failover_of(&self, clusters: &[Arc<str>]) -> FailoverConfig {
        let mut rules = self.failover.clone();
        if self.has_copier() && self.replication_of(clusters) == Replication::None {
            (rules.catch_up, rules.unavailable_after) = (Duration::ZERO, None);
        }
        rules
    }

    /// Whether it, or one of its routes, has `replication: asynchronous`.
    pub fn has_copier(&self) -> bool {
        with_routes(self.replication, &self.routes) == Replication::Asynchronous
    }
}

/// The replication that decides on the keys which all chains share.
pub(super) fn with_routes(own: Replication, routes: &[RouteConfig]) -> Replication {
    routes.iter().filter_map(|route| route.replication).find(|of| *of != Replication::None).unwrap_or(own)
}

pub(super) fn read_replication(
    table: &Table<'_>,
    problems: &mut Problems,
) -> (Replication, SynchronousConfig) {
    let (replication, is_default) =
        table.get("replication").and_then(|field| field.choice(&WORDS, problems)).unwrap_or_default();
    (replication, SynchronousConfig { is_default, ..SynchronousConfig::default() })
}

pub(super) fn read_copy(
    field: &Field<'_>,
    replication: Replication,
    mut synchronous: SynchronousConfig,
    problems: &mut Problems,
) -> Option<CopyConfig> {
    if replication != Replication::Asynchronous {
        let remedy = "remove it, or write that on the virtual cluster or on a route";
        problems.add(field.key, &field.path, "this key needs `replication: asynchronous`", remedy);
    }
    let table = field.table(&COPY, "a mapping", "write e.g. copy: { rate: 50MB/s }", problems)?;
    if let Some(field) = table.get("synchronous") {
        synchronous.read(field, problems);
    }
    Some(CopyConfig {
        synchronous,
        access: table.get("access").and_then(|field| field.boolean(problems)) == Some(true),
        lacks_journal: table.get("journal").and_then(|field| field.boolean(problems)) == Some(false),
        rate: table.get("rate").and_then(|field| byte_rate(field, problems)).and_then(NonZero::new),
        exclude: table.get("exclude").map(|field| read_exclude(field, problems)).unwrap_or_default(),
    })
}

impl SynchronousConfig {
    fn read(&mut self, field: &Field<'_>, problems: &mut Problems) {
        if !self.is_used() {
            let remedy = "remove it, or write that on the virtual cluster or on a route";
            problems.add(field.key, &field.path, "this key needs `replication: synchronous`", remedy);
        }
        let remedy = "write e.g. synchronous: { topics: [orders, \"payments-*\"] }";
        let Some(table) = field.table(&SYNCHRONOUS, "a mapping", remedy, problems) else { return };
        if let Some(field) = table.get("topics") {
            self.topics = read_patterns(
                field,
                "a topic, a pattern, or a list of them",
                remedy,
                "names of topics",
                problems,
            );
        }
        let words = [("continue", false), ("refuse", true)];
        self.timeout =
            table.get("timeout").and_then(|of| of.duration(SYNC_TIMEOUTS, problems)).unwrap_or(SYNC_TIMEOUT);
        self.refuses = table.get("without_standby").and_then(|of| of.choice(&words, problems)) == Some(true);

        self.unclean_failover =
            table.get("unclean_failover").and_then(|of| of.boolean(problems)) == Some(true);
    }
}

fn read_exclude(field: &Field<'_>, problems: &mut Problems) -> Vec<TopicPattern> {
    if matches!(&field.node.value, Value::List(items) if items.is_empty()) {
        return Vec::new();
    }
    let remedy = "write e.g. exclude: [metrics, \"tmp-*\"]";
    read_patterns(field, "a topic, a pattern, or a list of them", remedy, "names of topics", problems)
}

const COPY: Keys = Keys { known: &["rate", "exclude", "journal", "access", "synchronous"], later: &[] };
const SYNCHRONOUS: Keys =
    Keys { known: &["topics", "timeout", "without_standby", "unclean_failover"], later: &[] };

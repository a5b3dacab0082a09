//! Parses a configuration file. The result is a [`Config`] or all faults of the file.
//!
//! It opens no other files. A faulty part is replaced by its default while the rest is read, so that one run reports
//! all faults. A configuration with such a part is never returned.

use super::{
    Config, ConfigErrors, LimitsConfig, LogConfig, LogFormat, MemoryLimit, MetricsConfig, ReadinessConfig,
    clusters::read_clusters,
    env::{self, Lookup},
    error::{Mark, Problems},
    listen::{Listener, check_overlaps, read_listen},
    read::{Field, Keys, Table},
    renaming::{check_prefixes, with_renamed},
    security::read_admin,
    state::read_state,
    virtual_clusters::read_virtual_clusters,
    yaml,
};
use crate::limits::MAX_CONFIG;
use std::path::Path;

const ROOT: Keys = Keys {
    known: &["admin", "metrics", "state", "log", "limits", "readiness", "clusters", "virtual_clusters"],
    later: &[],
};
const LOG: Keys = Keys { known: &["format"], later: &[] };
const LIMITS: Keys = Keys { known: &["max_connections", "memory"], later: &[] };
const METRICS: Keys = Keys { known: &["listen"], later: &[] };

impl Config {
    /// Parses a configuration. `file_name` is used in errors, and for the default place of the state file. Relative
    /// paths are joined to `base_dir`.
    ///
    /// # Errors
    /// All faults, in the order of the file.
    pub fn parse(text: &str, file_name: &str, base_dir: &Path) -> Result<Config, ConfigErrors> {
        Self::parse_with(text, file_name, base_dir, &|_| None)
    }

    /// Parses a configuration that may contain environment variables as `{ env: NAME }`.
    ///
    /// # Errors
    /// All faults, in the order of the file.
    pub fn parse_with(
        text: &str,
        file_name: &str,
        base_dir: &Path,
        environment: Lookup<'_>,
    ) -> Result<Config, ConfigErrors> {
        let mut problems = Problems::new(file_name);
        let own = base_dir.join(Path::new(file_name).file_name().unwrap_or("pointsman.yaml".as_ref()));
        let config = read(text, &own, environment, &mut problems);
        problems.finish(config)
    }
}

fn read(text: &str, own: &Path, environment: Lookup<'_>, problems: &mut Problems) -> Option<Config> {
    if text.len() > MAX_CONFIG {
        let problem = format!("expected a file of at most {MAX_CONFIG} bytes, found {}", text.len());
        problems.add(Mark::START, "", problem, "check that this is the right file");
        return None;
    }
    let node = match yaml::parse(text) {
        Ok(node) => node,
        Err(malformed) => {
            problems.add(malformed.mark, "", malformed.problem, malformed.remedy);
            return None;
        }
    };
    let Some(mut node) = node.filter(|node| !node.is_null()) else {
        problems.add(Mark::START, "", "the file is empty", "start with `clusters:` and `virtual_clusters:`");
        return None;
    };
    env::resolve(&mut node, environment);
    let root = Field::root(&node).table(
        &ROOT,
        "a mapping of settings",
        "start with `clusters:` and `virtual_clusters:`",
        problems,
    )?;
    Some(read_root(&root, own, problems))
}

/// `own`: the path of the configuration file.
fn read_root(root: &Table<'_>, own: &Path, problems: &mut Problems) -> Config {
    let base_dir = own.parent().unwrap_or(Path::new(""));
    let mut listeners = Vec::new();
    let admin = read_admin(root, base_dir, &mut listeners, problems);
    let metrics = read_metrics(root, &mut listeners, problems);
    let log = read_log(root, problems);
    let limits = read_limits(root, problems);
    let readiness = ReadinessConfig::read(root, problems);
    let clusters = read_clusters(root, base_dir, &mut listeners, problems);
    let virtual_clusters = read_virtual_clusters(root, &clusters, base_dir, &mut listeners, problems);
    check_prefixes(root, &virtual_clusters, problems);
    let clusters = with_renamed(clusters, &virtual_clusters);
    super::copied_access::check_principals(root, &clusters, &virtual_clusters, problems);
    let state = read_state(root, own, &virtual_clusters, &mut listeners, problems);
    check_overlaps(&listeners, problems);
    let mut config = Config { admin, metrics, state, log, limits, readiness, clusters, virtual_clusters };
    if let Some(fleet) = config.fleet().cloned() {
        fleet.add_server_names(&mut config.virtual_clusters);
    }
    config
}

fn read_log(root: &Table<'_>, problems: &mut Problems) -> LogConfig {
    let table = root
        .get("log")
        .and_then(|field| field.table(&LOG, "a mapping", "write log: { format: json }", problems));
    let format = table.as_ref().and_then(|table| table.get("format"));
    let words = [("text", LogFormat::Text), ("json", LogFormat::Json)];
    LogConfig { format: format.and_then(|field| field.choice(&words, problems)).unwrap_or_default() }
}

fn read_limits(root: &Table<'_>, problems: &mut Problems) -> LimitsConfig {
    let remedy = "write limits: { max_connections: 20000 }";
    let table = root.get("limits").and_then(|field| field.table(&LIMITS, "a mapping", remedy, problems));
    let most = table.as_ref().and_then(|table| table.get("max_connections"));
    let memory = table.as_ref().and_then(|table| table.get("memory"));
    LimitsConfig {
        max_connections: most.and_then(|field| field.integer(1..=u32::MAX, problems)),
        memory: memory.and_then(|field| MemoryLimit::read(field, problems)).unwrap_or_default(),
    }
}

fn read_metrics(
    root: &Table<'_>,
    listeners: &mut Vec<Listener>,
    problems: &mut Problems,
) -> Option<MetricsConfig> {
    let (expected, remedy) =
        ("an IP address of this machine with a port", "write metrics: { listen: 0.0.0.0:9902 }");
    let table = root.get("metrics")?.table(&METRICS, "a mapping", remedy, problems)?;
    let field = table.require("listen", remedy, problems)?;
    let listen = read_listen(field, expected, remedy, listeners, problems)?;
    Some(MetricsConfig { listen })
}

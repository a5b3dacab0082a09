//! `readiness`: the continuous check of whether a failover would work.

use super::{
    error::Problems,
    read::{Keys, Table, duration_text},
};
use std::{fmt, time::Duration};

const KEYS: Keys = Keys { known: &["enabled", "interval", "max_lag", "canary"], later: &[] };

/// How the standbys are checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadinessConfig {
    /// Default true.
    pub enabled: bool,
    /// Time between the starts of two rounds. Default 10 s.
    pub interval: Duration,
    /// A standby whose copy lags more is not ready. Default 10 s.
    pub max_lag: Duration,
    /// Whether each round writes and reads a record on each cluster. Default false.
    pub canary: bool,
}

impl ReadinessConfig {
    /// Without any checks.
    pub const OFF: Self = Self {
        enabled: false,
        interval: Duration::from_secs(10),
        max_lag: Duration::from_secs(10),
        canary: false,
    };

    pub(super) fn read(root: &Table<'_>, problems: &mut Problems) -> Self {
        let (mut config, remedy) =
            (Self::default(), "write readiness: { canary: true }, or { enabled: false }");
        let table = root.get("readiness").and_then(|field| field.table(&KEYS, "a mapping", remedy, problems));
        let Some(table) = table else { return config };
        for (key, value) in [("enabled", &mut config.enabled), ("canary", &mut config.canary)] {
            *value = table.get(key).and_then(|field| field.boolean(problems)).unwrap_or(*value);
        }
        for (key, value) in [("interval", &mut config.interval), ("max_lag", &mut config.max_lag)] {
            let range = Duration::from_secs(1)..=Duration::from_secs(3_600);
            *value = table.get(key).and_then(|field| field.duration(range, problems)).unwrap_or(*value);
        }
        config
    }
}

impl Default for ReadinessConfig {
    fn default() -> Self {
        Self { enabled: true, ..Self::OFF }
    }
}

/// `every 10s, max_lag 10s, with a canary`.
impl fmt::Display for ReadinessConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.enabled {
            return f.write_str("off");
        }
        let canary = if self.canary { ", with a canary" } else { "" };
        write!(f, "every {}, max_lag {}{canary}", duration_text(self.interval), duration_text(self.max_lag))
    }
}

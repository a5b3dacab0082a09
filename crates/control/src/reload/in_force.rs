//! The answer of `GET /v1/config`: the configuration in force, and the result of the last reload.

use crate::clock::Clock;
use pointsman_core::config::Shown;
use schemars::JsonSchema;
use serde::Serialize;

/// The configuration in force.
#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
#[schemars(rename = "Config")]
pub struct InForce {
    /// The configuration file; `None`: there is none.
    pub file: Option<String>,
    /// Time of the last change: Unix time in milliseconds.
    pub since_ms: u64,
    /// The content of the file, without secrets.
    #[serde(flatten)]
    pub shown: Shown,
    /// The last reload since the start.
    pub last_reload: Option<LastReload>,
}

/// The result of a reload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct LastReload {
    /// Unix time in milliseconds.
    pub at_ms: u64,
    /// `changed` or `unchanged`: the file is in force. `refused`: a change needs a restart. `failed`: the file cannot be used.
    #[schemars(extend("enum" = ["changed", "unchanged", "refused", "failed"]))]
    pub outcome: &'static str,
    /// The changes, or the reasons why nothing was applied.
    pub details: Vec<String>,
}

impl InForce {
    /// Records a reload. `applied`: the new content of the file, if it is in force now.
    pub(crate) fn record(&mut self, outcome: &'static str, details: Vec<String>, applied: Option<Shown>) {
        let at_ms = Clock::unix_ms();
        self.last_reload = Some(LastReload { at_ms, outcome, details });
        if let Some(applied) = applied.filter(|applied| *applied != self.shown) {
            (self.since_ms, self.shown) = (at_ms, applied);
        }
    }
}

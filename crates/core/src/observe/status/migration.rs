//! The migration job that is running.

use schemars::JsonSchema;
use serde::Serialize;

/// A job of `pointsman migrate` or `pointsman evacuate` that has not ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct RunningMigration {
    /// What it does.
    #[schemars(extend("enum" = ["move", "back", "retire", "evacuate"]))]
    pub action: &'static str,
    /// The number of its topics. An evacuation has 0 until it has listed them.
    pub topics_total: usize,
    /// How many of them have an outcome.
    pub topics_done: usize,
    /// What it waits for.
    pub reason: Option<String>,
}

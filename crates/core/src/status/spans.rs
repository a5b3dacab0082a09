//! The status of the limits on spans.

use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// The spans that switches with one log and migrations have made, without those whose records are deleted.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct SpanUsage {
    /// `longest` or `total` as a percentage of its limit, whichever is higher. At 100 planned moves are refused.
    pub used_percent: usize,
    /// The topic that contributes most to that percentage.
    pub topic: Option<Arc<str>>,
    /// The spans of the virtual cluster's longest log.
    pub longest: usize,
    /// The spans of all logs of all virtual clusters.
    pub total: usize,
}

impl SpanUsage {
    /// The topic to name in a refusal; `None`: planned moves are allowed.
    pub fn full_topic(&self) -> Option<&Arc<str>> {
        self.topic.as_ref().filter(|_| self.used_percent >= 100)
    }
}

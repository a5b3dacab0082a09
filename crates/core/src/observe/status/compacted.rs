//! The status of a chain's compacted topics.

use schemars::JsonSchema;
use serde::Serialize;
use std::{collections::BTreeSet, sync::Arc};

/// Longest list of names.
const NAMED: usize = 100;

/// The compacted topics of a chain that need an operator's attention.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct CompactedTopics {
    /// Those of which a standby has no copy. After a failover no new reader gets their whole table.
    pub without_copy: TopicNames,
    /// With `positions: one_log`: those whose log has older records behind newer ones.
    pub reordered: TopicNames,
    /// With `positions: one_log`: those in which running consumers may have passed over records in the last 7 days.
    pub passed_over: TopicNames,
    /// How many records that were at most.
    pub passed_over_records: u64,
}

/// Some topics.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct TopicNames {
    /// The first 100 names.
    pub topics: Vec<Arc<str>>,
    /// How many there are.
    pub total: usize,
}

impl FromIterator<Arc<str>> for TopicNames {
    fn from_iter<I: IntoIterator<Item = Arc<str>>>(names: I) -> Self {
        let all: BTreeSet<Arc<str>> = names.into_iter().collect();
        Self { total: all.len(), topics: all.into_iter().take(NAMED).collect() }
    }
}

//! Which topics of a cluster are compacted, as last polled.

use std::{collections::BTreeMap, sync::Arc};

/// The `cleanup.policy` of a cluster's topics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CleanupPolicies {
    /// Grows with each change. 0: nothing is known.
    pub revision: u64,
    /// Whether each topic is compacted; `None`: the cluster refuses to say.
    pub compacted: BTreeMap<Arc<str>, Option<bool>>,
}

impl CleanupPolicies {
    /// Whether a value of `cleanup.policy` includes compaction.
    pub fn compacts(policy: &str) -> bool {
        policy.split(',').any(|word| word.trim() == "compact")
    }

    /// The topics with this entry in [`compacted`](Self::compacted).
    pub fn topics(&self, wanted: Option<bool>) -> impl Iterator<Item = &Arc<str>> {
        self.compacted.iter().filter(move |(_, found)| **found == wanted).map(|(topic, _)| topic)
    }

    /// Whether any of these clusters compacts a topic; `None`: one that has not said it may.
    pub fn is_table(clusters: &[Arc<Self>], topic: &str) -> Option<bool> {
        let answers = || clusters.iter().filter_map(|cluster| cluster.compacted.get(topic).copied());
        if answers().any(|answer| answer == Some(true)) {
            return Some(true);
        }
        let is_known = clusters.iter().all(|cluster| cluster.revision > 0);
        (is_known && answers().min() == Some(Some(false))).then_some(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_stops_being_a_table_only_when_all_clusters_say_so() {
        let says =
            |answer| Arc::new(CleanupPolicies { revision: 1, compacted: [("t".into(), answer)].into() });
        let others = [says(Some(true)), says(Some(false)), says(None), Arc::default()];
        let found = others.map(|other| CleanupPolicies::is_table(&[says(Some(false)), other], "t"));
        assert_eq!(found, [Some(true), Some(false), None, None]);
        assert_eq!(
            ["compact", "delete, compact", "delete"].map(CleanupPolicies::compacts),
            [true, true, false]
        );
    }
}

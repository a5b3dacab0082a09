//! What the state store keeps of the logs of a chain.

use super::{ClusterId, Clusters, Log, Logs, Topics, synchronous::InSync};
use crate::cluster::LogOffsets;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What a restart needs of the logs of a chain.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedLogs {
    /// The number of each cluster that a span or a commit may name, by its name in the configuration.
    pub ids: BTreeMap<Arc<str>, ClusterId>,
    /// Which of them are live; `None`: none has been active yet.
    pub clusters: Option<Clusters>,
    /// What readers have left behind, by cluster.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub passed: BTreeMap<ClusterId, LogOffsets>,
    /// The logs that a switch has changed, without those of migrated topics.
    pub logs: Logs,
    /// Whether the chain has such topics. The placements have their logs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_migrated: bool,
    /// Which topics their spans refer to.
    #[serde(default, skip_serializing_if = "Topics::is_empty")]
    pub topics: Arc<Topics>,
    /// See [`ChainSwitch::in_doubt`](super::ChainSwitch::in_doubt). No cluster serves before a switch has emptied this.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub in_doubt: BTreeSet<ClusterId>,
    /// Only with `replication: synchronous`.
    #[serde(default, skip_serializing_if = "InSync::is_empty")]
    pub in_sync: InSync,
    /// Only in a fleet: what its instances need beyond what a restart needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<FleetLogs>,
}

/// What the leader of a fleet stores with the logs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FleetLogs {
    /// The generation in which spans changed last.
    pub version: u64,
    /// A switch in place has waited for the answers to produces since this generation.
    pub settling: Option<u64>,
    /// The generation of the fence of a switch in place. No cluster serves meanwhile.
    pub fence: Option<u64>,
}

impl SavedLogs {
    /// The name of the active cluster, and the generation that took a cluster in last; `None`: no log has spans.
    pub fn home(&self) -> Option<(&Arc<str>, u64)> {
        let clusters = self.clusters.as_ref().filter(|_| !self.logs.is_empty() || self.has_migrated)?;
        let (name, _) = self.ids.iter().find(|(_, id)| **id == clusters.home)?;
        Some((name, clusters.newest()))
    }
}

/// As a map from topics to texts: the logs by partition, with a comma between them. A line for each span would make a state file of
/// hundreds of megabytes.
impl Serialize for Logs {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.texts())
    }
}

thread_local! {
    /// See [`Logs::reuse`]. Derived deserializers pass no context on.
    static KNOWN: RefCell<Vec<Logs>> = const { RefCell::new(Vec::new()) };
}

impl Logs {
    /// Runs `read`. Logs that it deserializes share each topic that one of the `known` ones has unchanged. So a large state costs only its
    /// changes to parse, and to compare with the former one.
    pub fn reuse<T>(known: Vec<Self>, read: impl FnOnce() -> T) -> T {
        let before = KNOWN.replace(known);
        let result = read();
        KNOWN.set(before);
        result
    }
}

impl<'de> Deserialize<'de> for Logs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (mut read, known) = (Self::default(), KNOWN.with_borrow(Clone::clone));
        for (topic, text) in BTreeMap::<Arc<str>, String>::deserialize(deserializer)? {
            if known.iter().any(|known| known.has_text(&topic, &text) && read.share(known, &topic)) {
                continue;
            }
            let logs: Result<Arc<[Log]>, _> = text.split(',').map(str::parse).collect();
            let logs = logs.map_err(|_| D::Error::custom(format!("spans of topic {topic}: {text}")))?;
            read.set(topic, logs);
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_back() {
        let mut clusters = Clusters::new(ClusterId(1), [ClusterId(0), ClusterId(1)]);
        clusters.take_in(ClusterId(0), 7);
        let mut passed = LogOffsets::default();
        passed.set(&"orders".into(), 1, 190);
        let mut logs = Logs::default();
        let moved: Log = "0:0:0:200;201:1:70:".parse().expect("a log");
        logs.set("orders".into(), [moved, Log::new(ClusterId(1))].into());
        let ids = [("a".into(), ClusterId(0)), ("b".into(), ClusterId(1))].into();
        let saved = SavedLogs {
            ids,
            clusters: Some(clusters),
            passed: [(ClusterId(2), passed)].into(),
            logs,
            ..SavedLogs::default()
        };
        let text = serde_json::to_string(&saved).expect("it is JSON");
        let expected = r#"{"ids":{"a":0,"b":1},"clusters":{"home":1,"joining":7,"live":{"0":7,"1":0}},"passed":{"2":{"orders":",190"}},"logs":{"orders":"0:0:0:200;201:1:70:,0:1:0:"}}"#;
        assert_eq!(text, expected);
        assert_eq!(serde_json::from_str::<SavedLogs>(&text).expect("as written"), saved);
        let damaged = text.replace("201:1", "199:1");
        let error = serde_json::from_str::<SavedLogs>(&damaged).expect_err("two spans overlap").to_string();
        assert!(error.starts_with("spans of topic orders: 0:0:0:200;199:1:70:"), "{error}");
    }
}

//! What the next failover of a chain is expected to store. It is written beside the state, and means nothing until an amendment refers to it.

use super::checksum::digest;
use pointsman_core::{cluster::LogOffsets, log::Logs};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;

/// The tables that a failover replaces.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Tables {
    pub(crate) logs: Logs,
    /// Of the switch point.
    pub(crate) ends: LogOffsets,
}

/// Such tables as they are stored.
#[derive(Debug, PartialEq)]
pub struct Expected {
    pub(crate) tables: Arc<Tables>,
    /// Their JSON inside a JSON string, where no topic's name can look like the beginning of the state.
    pub(super) text: String,
    pub(super) checksum: String,
}

impl Expected {
    /// This takes milliseconds for thousands of partitions.
    pub fn new(logs: Logs, ends: LogOffsets) -> Self {
        let tables = Tables { logs, ends };
        // The order of the topics is then the same in every process, so etcd keeps its chunks.
        let mut sorted = json!(tables);
        sorted.sort_all_objects();
        let text = json!(sorted.to_string()).to_string();
        Self { tables: tables.into(), checksum: digest(&text), text }
    }
}

impl Tables {
    pub(super) fn parse(text: &str, checksum: &str) -> Result<Self, String> {
        if digest(text) != checksum {
            return Err("its checksum does not match its prepared logs".into());
        }
        let inner = serde_json::from_str::<String>(text);
        inner.and_then(|inner| serde_json::from_str(&inner)).map_err(|error| error.to_string())
    }
}

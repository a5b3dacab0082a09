//! Topic settings whose differences clients notice after a switch.

use crate::kafka::{Admin, CallError};
use std::{collections::BTreeMap, sync::Arc};

/// Settings by topic and name.
pub type Settings = BTreeMap<Arc<str>, BTreeMap<&'static str, String>>;

/// Topics in one request, so that the response stays far below the limit of a connection.
pub(super) const AT_ONCE: usize = 500;
const REPLICATION: &str = "replication.factor";
const NOTICED: [&str; 9] = [
    "cleanup.policy",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "min.insync.replicas",
    "retention.bytes",
    "retention.ms",
];

/// Asks for the settings of at most [`AT_ONCE`] topics.
pub(super) async fn ask(mut admin: Admin<'_>, topics: &[Arc<str>]) -> Result<Settings, CallError> {
    let mut settings = Settings::new();
    for (topic, factor) in admin.metadata(0, Some(topics)).await?.replicas() {
        settings.insert(topic.into(), BTreeMap::from([(REPLICATION, factor.to_string())]));
    }
    for (topic, found) in admin.settings(topics, Some(&NOTICED)).await? {
        let found = found?.into_iter();
        let noticed = found.filter_map(|of| NOTICED.into_iter().find(|key| *key == of.name).zip(of.value));
        settings.entry(topic).and_modify(|known| known.extend(noticed));
    }
    Ok(settings)
}

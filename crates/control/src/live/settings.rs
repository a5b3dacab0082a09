//! Topic settings whose differences clients notice after a switch.

use crate::kafka::{Admin, CallError, admin::topics::Setting};
use pointsman_core::log::settings::is_same;
use std::{collections::BTreeMap, fmt, sync::Arc};

/// Settings by topic and name.
pub type Settings = BTreeMap<Arc<str>, TopicSettings>;
/// The settings of one topic, by name.
pub type TopicSettings = BTreeMap<&'static str, String>;

/// A setting that has another value on a standby.
#[derive(Debug)]
pub struct Difference<'a> {
    /// Its name.
    pub key: &'static str,
    pub(crate) expected: &'a str,
    pub(crate) found: &'a str,
    /// Otherwise the standby does not describe it, and behaves as with `found`.
    is_described: bool,
}

/// Topics in one request, so that the response stays far below the limit of a connection.
pub(crate) const AT_ONCE: usize = 500;
pub(crate) const REPLICATION: &str = "replication.factor";
const NOTICED: [&str; 10] = [
    "cleanup.policy",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "min.insync.replicas",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
];
/// The settings that some brokers accept and ignore, each with the value that has no effect.
const IGNORABLE: [(&str, &str); 2] =
    [("max.compaction.lag.ms", "9223372036854775807"), ("min.compaction.lag.ms", "0")];

/// Asks for the settings of at most [`AT_ONCE`] topics.
pub(super) async fn ask(mut admin: Admin<'_>, topics: &[Arc<str>]) -> Result<Settings, CallError> {
    let mut settings = Settings::new();
    for (topic, factor) in admin.metadata(0, Some(topics)).await?.replicas() {
        settings.insert(topic.into(), BTreeMap::from([(REPLICATION, factor.to_string())]));
    }
    for (topic, found) in describe(&mut admin, topics).await? {
        let found = found?;
        settings.entry(topic).and_modify(|known| known.extend(found));
    }
    Ok(settings)
}

/// As `ask`, with a result for each topic, and without the replication factor.
pub(crate) async fn describe(
    admin: &mut Admin<'_>,
    topics: &[Arc<str>],
) -> Result<Vec<(Arc<str>, Result<TopicSettings, CallError>)>, CallError> {
    let noticed = |of: Setting| NOTICED.into_iter().find(|key| *key == of.name).zip(of.value);
    let all = admin.settings(topics, Some(&NOTICED)).await?.into_iter();
    Ok(all
        .map(|(topic, found)| (topic, found.map(|found| found.into_iter().filter_map(noticed).collect())))
        .collect())
}

/// The settings that have another effect on the standby.
pub fn differences<'a>(
    expected: &'a TopicSettings,
    found: &'a TopicSettings,
) -> impl Iterator<Item = Difference<'a>> {
    let both = expected.iter().filter_map(|(key, expected)| {
        let described = found.get(key).map(String::as_str);
        let idle = IGNORABLE.iter().find(|(name, _)| name == key).map(|(_, value)| *value);
        Some(Difference { key, expected, found: described.or(idle)?, is_described: described.is_some() })
    });
    both.filter(|of| !is_same(of.key, of.expected, of.found))
}

impl fmt::Display for Difference<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = if self.is_described { self.found } else { "is not supported" };
        write!(f, "{} {found}, expected {}", self.key, self.expected)
    }
}

//! Gives a standby the topics of the active cluster, with their partitions and settings. Only differences are written.

use super::{
    brokers::{ACKS_MS, Brokers},
    link::{Fault, Side},
};
use crate::kafka::CallError;
use crate::kafka::admin::topics::{NewTopic, Setting};
use std::{collections::BTreeMap, slice::from_ref, sync::Arc, time::Duration};

/// Settings that decide which records a topic keeps. They follow also where they are defaults of the brokers.
const ESSENTIAL: [&str; 8] = [
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];
/// Parts of the names of settings that belong to one cluster, or that would refuse old records.
const LOCAL: [&str; 7] = [
    "throttled.replicas",
    "remote.",
    "local.retention.",
    "message.format.",
    "confluent.",
    "timestamp.before.",
    "timestamp.difference.",
];

/// Topics whose settings are read with one request.
pub(super) const SETTINGS_ROUND: usize = 100;

/// What the copier needs to know of a topic.
#[derive(Clone, Copy)]
pub(super) struct Settings {
    /// Its largest batch.
    pub(super) batch_bytes: usize,
    /// Whether it has `LogAppendTime`.
    pub(super) sets_timestamps: bool,
    /// Whether a replica that lacks records can become its leader.
    pub(super) may_lose_records: bool,
    /// How long it keeps tombstones; `None`: it is not compacted.
    pub(super) tombstones: Option<Duration>,
}

pub(super) struct Topics {
    source: Brokers,
    target: Brokers,
}

impl Topics {
    pub(super) fn new(source: &Side, target: &Side) -> Self {
        Self { source: Brokers::new(source), target: Brokers::new(target) }
    }

    /// Creates the topic or the partitions that the standby lacks.
    pub(super) async fn create(&mut self, topic: &Arc<str>) -> Result<(), Fault> {
        let [wanted, found] = [&self.source, &self.target]
            .map(|of| of.side.cluster.topology.load().topics.get(topic).map_or(0, |of| of.partitions.len()));
        if found >= wanted {
            return Ok(());
        } else if found > 0 {
            let (side, mut admin) = self.target.controller().await?;
            return side.ask(admin.grow(topic, wanted, false)).await;
        }
        let (all, replicas) =
            (settings(&mut self.source, topic).await?, replicas(&mut self.source, topic).await?);
        let settings = all
            .into_iter()
            .filter(|of| ESSENTIAL.contains(&&*of.name))
            .filter_map(|of| Some((of.name, of.value?)))
            .collect();
        let (side, mut admin) = self.target.controller().await?;
        // Brokers that are down count, or the topic would have too few replicas for good.
        let replicas = replicas.min(side.cluster.topology.load().brokers.len());
        side.ask(admin.create(
            NewTopic { name: topic, partitions: wanted, replicas, settings, wait_ms: ACKS_MS },
            false,
        ))
        .await?;
        tracing::info!(cluster = &*side.cluster.name, "topic {topic} was created for its copy");
        Ok(())
    }

    /// Copies the settings that differ, of up to [`SETTINGS_ROUND`] topics.
    pub(super) async fn configure(
        &mut self,
        topics: &[Arc<str>],
    ) -> Result<BTreeMap<Arc<str>, Result<Settings, Fault>>, Fault> {
        let mut found = BTreeMap::new();
        if topics.is_empty() {
            return Ok(found);
        }
        let (sources, mut targets) =
            tokio::try_join!(all_settings(&mut self.source, topics), all_settings(&mut self.target, topics))?;
        for (topic, source) in sources {
            let outcome =
                match (self.source.side.part(Some(source)), self.target.side.part(targets.remove(&topic))) {
                    (Ok(source), Ok(target)) => self.adjust(&topic, &source, &target).await,
                    (Err(fault), _) | (_, Err(fault)) => Err(fault),
                };
            found.insert(topic, outcome);
        }
        Ok(found)
    }

    async fn adjust(
        &mut self,
        topic: &Arc<str>,
        source: &[Setting],
        target: &[Setting],
    ) -> Result<Settings, Fault> {
        let mut changes = differences(source, target);
        if let Some(at) = changes.iter().position(|(name, _)| name == "min.insync.replicas")
            && changes[at].1.parse::<usize>().ok() > Some(replicas(&mut self.target, topic).await?)
        {
            changes.remove(at);
        }
        if !changes.is_empty() {
            let (side, mut admin) = self.target.controller().await?;
            side.ask(admin.alter(topic, changes)).await?;
        }
        let value = |name| source.iter().find(|of| of.name == name)?.value.as_deref();
        let is_table = value("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        Ok(Settings {
            may_lose_records: value("unclean.leader.election.enable") == Some("true"),
            sets_timestamps: value("message.timestamp.type") == Some("LogAppendTime"),
            batch_bytes: value("max.message.bytes")
                .and_then(|bytes| bytes.parse().ok())
                .unwrap_or(usize::MAX),
            tombstones: value("delete.retention.ms")
                .filter(|_| is_table)
                .and_then(|ms| ms.parse().ok())
                .map(Duration::from_millis),
        })
    }
}

async fn settings(brokers: &mut Brokers, topic: &Arc<str>) -> Result<Vec<Setting>, Fault> {
    let found = all_settings(brokers, from_ref(topic)).await?.remove(topic);
    brokers.side.part(found)
}

async fn all_settings(
    brokers: &mut Brokers,
    topics: &[Arc<str>],
) -> Result<BTreeMap<Arc<str>, Result<Vec<Setting>, CallError>>, Fault> {
    let (side, mut admin) = brokers.controller().await?;
    Ok(side.ask(admin.settings(topics, None)).await?.into_iter().collect())
}

async fn replicas(brokers: &mut Brokers, topic: &Arc<str>) -> Result<usize, Fault> {
    let (side, mut admin) = brokers.controller().await?;
    side.part(
        side.ask(admin.metadata(4, Some(from_ref(topic))))
            .await?
            .replicas()
            .next()
            .map(|(_, replicas)| Ok(replicas)),
    )
}

/// The values that the standby needs. Settings that its version of Kafka lacks are left out.
fn differences(source: &[Setting], target: &[Setting]) -> Vec<(String, String)> {
    let differs = |wanted: &&Setting| {
        let found = target.iter().find(|found| found.name == wanted.name && found.value != wanted.value);
        found.is_some_and(|found| wanted.is_own || found.is_own || ESSENTIAL.contains(&&*wanted.name))
            && !LOCAL.iter().any(|part| wanted.name.contains(part))
    };
    source.iter().filter(differs).filter_map(|of| Some((of.name.clone(), of.value.clone()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_and_essential_settings_follow_but_not_those_of_one_cluster() {
        let all = |value: &str, own: &[&str]| {
            ["retention.ms", "segment.ms", "flush.ms", "segment.bytes", "remote.storage.enable"].map(|name| {
                Setting { name: name.into(), value: Some(value.into()), is_own: own.contains(&name) }
            })
        };
        let source = all("1", &["segment.ms", "remote.storage.enable"]);

        let found = differences(&source, &all("2", &["flush.ms"]));

        assert_eq!(found, ["retention.ms", "segment.ms", "flush.ms"].map(|name| (name.into(), "1".into())));
        assert_eq!([differences(&source, &source), differences(&source, &[])], [[], []]);
    }
}

//! Requests about a cluster and its topics: metadata, settings and creation.

use super::{ANY, Admin, check, check_all, numbers, strings};
use crate::{
    kafka::{Allowance, CallError},
    tasks::compute,
};
use pointsman_core::{
    TopicPartition,
    cluster::topology::{Observation, Partition, Topic},
    config::Address,
    log::settings::{CLEANUP_POLICY, POLICY_STEP, is_reached_by_step},
    support::error::{
        INVALID_CONFIG, INVALID_PARTITIONS, INVALID_REQUEST, INVALID_TOPIC_EXCEPTION, POLICY_VIOLATION,
        UNKNOWN_TOPIC_OR_PARTITION,
    },
};
use pointsman_wire::{ApiKey, Struct, Value};
use std::{collections::BTreeMap, sync::Arc};
use uuid::Uuid;

/// The resource type of topics, and the source of a setting that a topic has itself.
const TOPIC: i8 = 2;
const SET_ON_TOPIC: i64 = 1;
/// The resource type of brokers.
const BROKER: i8 = 4;
const ALTER_CONFIGS: ApiKey = ApiKey(33);
const INCREMENTAL_ALTER_CONFIGS: ApiKey = ApiKey(44);
/// So many partitions take tens of milliseconds to read.
const LARGE_ANSWER: usize = 10_000;

/// The answer to a Metadata request.
pub(crate) struct Metadata(pub(crate) Struct);

/// A setting of a topic.
pub(crate) struct Setting {
    pub(crate) name: String,
    pub(crate) value: Option<String>,
    /// The topic has it itself, and not as a default.
    pub(crate) is_own: bool,
    /// The default of the brokers, if it was asked for and is shown.
    pub(crate) default: Option<String>,
}

/// The nodes that have a partition.
#[derive(Clone, Default)]
pub(crate) struct Replicas {
    pub(crate) leader: Option<i32>,
    pub(crate) all: Vec<i32>,
    pub(crate) in_sync: Vec<i32>,
}

/// A topic to create.
pub(crate) struct NewTopic<'a> {
    pub(crate) name: &'a str,
    pub(crate) partitions: usize,
    pub(crate) replicas: usize,
    pub(crate) settings: Vec<(String, String)>,
    /// How long the broker may wait for its controller.
    pub(crate) wait_ms: i32,
}

impl Admin<'_> {
    /// The brokers and these topics, or with `None` all topics. It creates none. `since`: the oldest version that will do.
    pub(crate) async fn metadata(
        &mut self,
        since: i16,
        topics: Option<&[Arc<str>]>,
    ) -> Result<Metadata, CallError> {
        let named = |name: &Arc<str>| Struct::new().with("Name", &**name);
        let mut topics = Value::from(topics.map(|topics| topics.iter().map(named).collect::<Vec<_>>()));
        if topics.is_null() && !self.offers(ApiKey::METADATA, 1..=i16::MAX) {
            // In version 0 an empty list means all topics.
            topics = Value::Array(Vec::new());
        }
        let request = Struct::new().with("Topics", topics).with("AllowAutoTopicCreation", false);
        let answer = self.send(ApiKey::METADATA, since..=i16::MAX, request).await?;
        check(ApiKey::METADATA, &answer).map(|()| Metadata(answer))
    }

    /// [`metadata`](Self::metadata) for a topology. Missing topics are left out.
    pub(crate) async fn observe(&mut self, topics: Option<&[Arc<str>]>) -> Result<Observation, CallError> {
        let is_version_0 = !self.offers(ApiKey::METADATA, 1..=i16::MAX);
        let all_topics = topics.is_none_or(|topics| topics.is_empty() && is_version_0);
        Ok(self.metadata(0, topics).await?.digest(|metadata| metadata.observation(all_topics)))
    }

    /// The leader of the metadata quorum, or −1 if there is none. `None`: the broker does not support the request.
    pub(crate) async fn quorum_leader(&mut self) -> Result<Option<i32>, CallError> {
        if !self.offers(ApiKey::DESCRIBE_QUORUM, ANY) {
            return Ok(None);
        }
        let partitions = vec![Struct::new().with("PartitionIndex", 0)];
        let topic = Struct::new().with("TopicName", "__cluster_metadata").with("Partitions", partitions);
        let answer =
            self.call(ApiKey::DESCRIBE_QUORUM, ANY, Struct::new().with("Topics", vec![topic])).await?;
        let partition = answer.structs("Topics").flat_map(|t| t.structs("Partitions")).next();
        Ok(Some(partition.map_or(-1, |p| p.i32("LeaderId"))))
    }

    /// These settings of each topic, or with `None` all.
    pub(crate) async fn settings(
        &mut self,
        topics: &[Arc<str>],
        names: Option<&[&str]>,
    ) -> Result<Vec<(Arc<str>, Result<Vec<Setting>, CallError>)>, CallError> {
        self.describe_topics(topics, names, false).await
    }

    /// All settings of each topic, with the defaults behind them.
    pub(crate) async fn settings_with_defaults(
        &mut self,
        topics: &[Arc<str>],
    ) -> Result<Vec<(Arc<str>, Result<Vec<Setting>, CallError>)>, CallError> {
        self.describe_topics(topics, None, true).await
    }

    async fn describe_topics(
        &mut self,
        topics: &[Arc<str>],
        names: Option<&[&str]>,
        with_synonyms: bool,
    ) -> Result<Vec<(Arc<str>, Result<Vec<Setting>, CallError>)>, CallError> {
        let resource = |topic: &Arc<str>| {
            let resource = Struct::new().with("ResourceType", TOPIC).with("ResourceName", &**topic);
            resource.with("ConfigurationKeys", names.map(strings))
        };
        let request = Struct::new().with("Resources", topics.iter().map(resource).collect::<Vec<_>>());
        let answer =
            self.send(ApiKey::DESCRIBE_CONFIGS, ANY, request.with("IncludeSynonyms", with_synonyms)).await?;
        let setting = |of: &Struct| Setting {
            name: of.str("Name").into(),
            value: of.opt_str("Value").map(Into::into),
            is_own: of.int("ConfigSource") == SET_ON_TOPIC,
            default: broker_default(of),
        };
        let read = |of: &Struct| {
            check(ApiKey::DESCRIBE_CONFIGS, of).map(|()| of.structs("Configs").map(setting).collect())
        };
        Ok(answer.structs("Results").map(|topic| (topic.str("ResourceName").into(), read(topic))).collect())
    }

    /// A setting of the broker that is asked, whose id is `node`; `None`: it has none of this name.
    pub(crate) async fn broker_setting(&mut self, node: i32, key: &str) -> Result<Option<String>, CallError> {
        let resource = Struct::new().with("ResourceType", BROKER).with("ResourceName", node.to_string());
        let request =
            Struct::new().with("Resources", vec![resource.with("ConfigurationKeys", strings(&[key]))]);
        let answer = self.call(ApiKey::DESCRIBE_CONFIGS, ANY, request).await?;
        let mut all = answer.structs("Results").flat_map(|of| of.structs("Configs"));
        Ok(all.find(|of| of.str("Name") == key).and_then(|of| of.opt_str("Value")).map(Into::into))
    }

    pub(crate) async fn create(&mut self, topic: NewTopic<'_>, validate_only: bool) -> Result<(), CallError> {
        let setting = |(name, value): (String, String)| Struct::new().with("Name", name).with("Value", value);
        let new = Struct::new()
            .with("Name", topic.name)
            .with("NumPartitions", i32::try_from(topic.partitions).unwrap_or(0))
            .with("ReplicationFactor", i16::try_from(topic.replicas).unwrap_or(0))
            .with("Configs", topic.settings.into_iter().map(setting).collect::<Vec<_>>());
        let request = Struct::new().with("Topics", vec![new]).with("timeoutMs", topic.wait_ms);
        self.call(ApiKey::CREATE_TOPICS, 2..=7, request.with("validateOnly", validate_only)).await.map(drop)
    }

    /// Deletes a topic, if it exists.
    pub(crate) async fn delete(&mut self, topic: &str, wait_ms: i32) -> Result<(), CallError> {
        let request = Struct::new().with("TopicNames", vec![Value::from(topic)]).with("TimeoutMs", wait_ms);
        match self.call(ApiKey::DELETE_TOPICS, 0..=5, request).await {
            Ok(_)
            | Err(CallError::Code {
                code: pointsman_core::support::error::UNKNOWN_TOPIC_OR_PARTITION, ..
            }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Sets some settings of a topic or with `None` removes them, and keeps the others. A refused cleanup policy is tried again by way of
    /// [`POLICY_STEP`], which the topic may have after an error.
    pub(crate) async fn alter(
        &mut self,
        topic: &str,
        settings: &[(&str, Option<&str>)],
    ) -> Result<(), CallError> {
        let refusal = match self.alter_all(&[topic], settings).await {
            Err(error) if is_refusal(&error) && Allowance::PolicyStep.holds() => error,
            outcome => return outcome,
        };
        let policy = settings
            .iter()
            .position(|(name, value)| *name == CLEANUP_POLICY && value.is_some_and(is_reached_by_step));
        let Some(at) = policy else { return Err(refusal) };
        let mut step = settings.to_vec();
        step[at].1 = Some(POLICY_STEP);
        self.alter_all(&[topic], &step).await?;
        self.alter_all(&[topic], &settings[at..=at]).await
    }

    /// The same for several topics. After an error some of them may have changed.
    pub(crate) async fn alter_all(
        &mut self,
        topics: &[&str],
        settings: &[(&str, Option<&str>)],
    ) -> Result<(), CallError> {
        const SET: i8 = 0;
        const DELETE: i8 = 1;
        if !self.offers(INCREMENTAL_ALTER_CONFIGS, ANY) {
            return self.replace_all(topics, settings).await;
        }
        let set = |&(name, value): &(&str, Option<&str>)| {
            let operation = if value.is_some() { SET } else { DELETE };
            Struct::new().with("Name", name).with("ConfigOperation", operation).with("Value", value)
        };
        let resource = |topic: &&str| {
            Struct::new()
                .with("ResourceType", TOPIC)
                .with("ResourceName", *topic)
                .with("Configs", settings.iter().map(set).collect::<Vec<_>>())
        };
        self.call(
            INCREMENTAL_ALTER_CONFIGS,
            ANY,
            Struct::new().with("Resources", Vec::from_iter(topics.iter().map(resource))),
        )
        .await
        .map(drop)
    }

    /// AlterConfigs replaces all overrides, so the others are read first. It undoes a change that comes between the two requests.
    async fn replace_all(
        &mut self,
        topics: &[&str],
        changes: &[(&str, Option<&str>)],
    ) -> Result<(), CallError> {
        // Version 0 does not say which values are overrides.
        if !self.offers(ApiKey::DESCRIBE_CONFIGS, 1..=i16::MAX) {
            return Err(CallError::Unanswered("the cluster does not show the overrides of a topic".into()));
        }
        let (names, mut resources) = (Vec::from_iter(topics.iter().copied().map(Arc::from)), Vec::new());
        for (topic, present) in self.settings(&names, None).await? {
            let (present, mut all) = (present?, Vec::new());
            let is_kept = |of: &&Setting| of.is_own && changes.iter().all(|(name, _)| *name != of.name);
            for Setting { name, value, .. } in present.iter().filter(is_kept) {
                let hidden =
                    || CallError::Unanswered(format!("a change would remove the hidden {name} of {topic}"));
                all.push((name.as_str(), value.as_deref().ok_or_else(hidden)?));
            }
            all.extend(changes.iter().filter_map(|(name, value)| Some((*name, (*value)?))));
            let configs =
                all.into_iter().map(|(name, value)| Struct::new().with("Name", name).with("Value", value));
            let resource = Struct::new().with("ResourceType", TOPIC).with("ResourceName", &*topic);
            resources.push(resource.with("Configs", Vec::from_iter(configs)));
        }
        if resources.len() < topics.len() {
            return Err(CallError::Unanswered("the response to DescribeConfigs lacks a topic".into()));
        }
        self.call(ALTER_CONFIGS, ANY, Struct::new().with("Resources", resources)).await.map(drop)
    }

    /// Raises the number of partitions of a topic.
    pub(crate) async fn grow(
        &mut self,
        topic: &str,
        count: usize,
        validate_only: bool,
    ) -> Result<(), CallError> {
        const CREATE_PARTITIONS: ApiKey = ApiKey(37);
        let count = i32::try_from(count).unwrap_or(0);
        let grown = Struct::new().with("Name", topic).with("Count", count).with("Assignments", Value::Null);
        let request = Struct::new().with("Topics", vec![grown]).with("ValidateOnly", validate_only);
        match self.call(CREATE_PARTITIONS, 0..=3, request.with("TimeoutMs", 10_000)).await {
            // An earlier attempt has added them, and the metadata does not show that yet.
            Err(CallError::Code { code: INVALID_PARTITIONS, .. }) => Ok(()),
            result => result.map(drop),
        }
    }
}

impl Metadata {
    /// Gives it to `read`, which may visit and free all its partitions.
    pub(crate) fn digest<T>(self, read: impl FnOnce(Self) -> T) -> T {
        let mut partitions = self.0.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        let is_large = partitions.nth(LARGE_ANSWER).is_some();
        drop(partitions);
        compute(is_large, || read(self))
    }

    /// The names of all topics, also of those with an error.
    pub(crate) fn names(&self) -> Vec<Arc<str>> {
        self.0.structs("Topics").map(|topic| topic.str("Name").into()).collect()
    }

    /// The one topic that was asked for; `None`: it does not exist.
    pub(crate) fn topic(&self) -> Result<Option<Topic>, CallError> {
        let exists =
            |t: &&Struct| !matches!(t.i16("ErrorCode"), UNKNOWN_TOPIC_OR_PARTITION | INVALID_TOPIC_EXCEPTION);
        let found = self.0.structs("Topics").find(exists);
        found.map(|found| check(ApiKey::METADATA, found).map(|()| topic(found))).transpose()
    }

    /// The partitions of the one topic that was asked for, by index.
    pub(crate) fn partitions(&self) -> BTreeMap<i32, Replicas> {
        let replicas = |p: &Struct| Replicas {
            leader: Some(p.i32("LeaderId")).filter(|node| *node >= 0),
            all: numbers(p.array("ReplicaNodes")),
            in_sync: numbers(p.array("IsrNodes")),
        };
        let all = self.sound_topics().flat_map(|topic| topic.structs("Partitions"));
        all.map(|p| (p.i32("PartitionIndex"), replicas(p))).collect()
    }

    /// Fails if the cluster calls a name invalid. For [`topic`](Self::topic) that one does not exist.
    pub(crate) fn check_names(&self) -> Result<(), CallError> {
        let invalid =
            self.0.structs("Topics").find(|topic| topic.i16("ErrorCode") == INVALID_TOPIC_EXCEPTION);
        invalid.map_or(Ok(()), |topic| check(ApiKey::METADATA, topic))
    }

    /// Fails unless a topic is described, or if one that exists has an error in any partition.
    pub(crate) fn check(&self) -> Result<(), CallError> {
        if self.0.array("Topics").is_empty() {
            return Err(CallError::Unanswered("it was not described".into()));
        }
        self.topic()?.map_or(Ok(()), |_| check_all(ApiKey::METADATA, &self.0))
    }

    /// The replication factor of each topic. A partition has more replicas while it is reassigned.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = (&str, usize)> {
        let factor = |t: &Struct| t.structs("Partitions").map(|p| p.array("ReplicaNodes").len()).min();
        self.sound_topics().map(move |topic| (topic.str("Name"), factor(topic).unwrap_or(0)))
    }

    /// The fewest in-sync replicas among the partitions of each topic, in the order of [`replicas`](Self::replicas).
    pub(crate) fn in_sync(&self) -> impl Iterator<Item = usize> {
        self.sound_topics()
            .map(|t| t.structs("Partitions").map(|p| p.array("IsrNodes").len()).min().unwrap_or(0))
    }

    /// The replicas in sync of each partition that lacks some.
    pub(crate) fn under_replicated(&self) -> BTreeMap<TopicPartition, usize> {
        let all = self
            .sound_topics()
            .flat_map(|topic| topic.structs("Partitions").map(move |partition| (topic, partition)));
        all.filter(|(_, partition)| partition.array("IsrNodes").len() < partition.array("ReplicaNodes").len())
            .map(|(topic, partition)| {
                (
                    (topic.str("Name").into(), partition.i32("PartitionIndex")),
                    partition.array("IsrNodes").len(),
                )
            })
            .collect()
    }

    /// `all_topics`: all were asked for.
    pub(crate) fn observation(&self, all_topics: bool) -> Observation {
        let Self(answer) = self;
        let broker = |b: &Struct| {
            let port = u16::try_from(b.int("Port")).ok().filter(|p| *p > 0)?;
            let address = Address { host: b.str("Host").into(), port };
            Some((b.i32("NodeId"), address, b.opt_str("Rack").map(Arc::from)))
        };
        Observation {
            cluster_id: answer.opt_str("ClusterId").map(Arc::from),
            controller: answer.has("ControllerId").then(|| answer.i32("ControllerId")).filter(|n| *n >= 0),
            brokers: answer.structs("Brokers").filter_map(broker).collect(),
            topics: self.sound_topics().map(topic).collect(),
            all_topics,
        }
    }

    fn sound_topics(&self) -> impl Iterator<Item = &Struct> {
        self.0.structs("Topics").filter(|t| t.i16("ErrorCode") == 0 && t.opt_str("Name").is_some())
    }
}

/// Whether a cluster does not accept a topic or a setting. Vendors differ in the code.
pub(crate) fn is_refusal(error: &CallError) -> bool {
    matches!(error, CallError::Code { code: INVALID_CONFIG | INVALID_REQUEST | POLICY_VIOLATION, .. })
}

/// The first synonym behind the topic's own value, unless it has another unit.
fn broker_default(setting: &Struct) -> Option<String> {
    let synonym = setting.structs("Synonyms").find(|synonym| synonym.int("Source") != SET_ON_TOPIC)?;
    let has_other_unit = [".hours", ".minutes"].iter().any(|unit| synonym.str("Name").ends_with(unit));
    synonym.opt_str("Value").filter(|_| !has_other_unit).map(Into::into)
}

fn topic(t: &Struct) -> Topic {
    // A topic has at most as many partitions as the response lists, so a higher index is ignored.
    let mut partitions = vec![Partition::UNKNOWN; t.array("Partitions").len()];
    for p in t.structs("Partitions") {
        let index = usize::try_from(p.i32("PartitionIndex")).ok();
        if let Some(slot) = index.and_then(|i| partitions.get_mut(i)) {
            let epoch = if p.has("LeaderEpoch") { p.i32("LeaderEpoch") } else { -1 };
            *slot = Partition { leader: p.i32("LeaderId"), epoch };
        }
    }
    Topic { name: t.str("Name").into(), id: Uuid::from_bytes(t.uuid("TopicId")), partitions }
}

//! The Kafka requests of a migration. They go to one chain, and are in its own offsets: with one log, in the numbers of that log.

use super::{
    job::{Stop, refuse},
    standbys,
};
use crate::{clock::Clock, own_client::OwnClient};
use pointsman_core::{
    cluster::Cluster,
    migration::Extent,
    rules::error,
    snapshot::{Chain, ChainIndex, Term, VirtualCluster},
    topic_ids::TopicIds,
};
use pointsman_socket::Dialer;
use pointsman_wire::{ApiKey, Struct, Value, tables};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

const INVALID_TOPIC: i16 = 17;
/// Errors that no retry ends: a group with members, missing rights, invalid topic settings, policies.
const FINAL: [i16; 8] = [25, 29, 30, 31, 37, 38, 40, 44];
/// The resource type of topics, and the source of a setting that a topic has itself.
const TOPIC: i8 = 2;
const SET_ON_TOPIC: i64 = 1;
/// Replica id and timestamp of ListOffsets. The debugging replica also sees records that are not replicated yet.
const LOG_START: (i32, i64) = (-1, -2);
const HIGH_WATERMARK: (i32, i64) = (-1, -1);
const LOG_END: (i32, i64) = (-2, -1);

/// The settings of a topic, each with whether the topic has it itself.
pub(super) type Settings = BTreeMap<String, (String, bool)>;

/// After an error it must not be used again.
pub(super) struct Requests {
    client: OwnClient,
    /// The active cluster of the chain.
    pub(super) cluster: Arc<Cluster>,
    /// The cluster that stands for the chain in placements.
    pub(super) name: Arc<str>,
}

impl Requests {
    pub(super) fn new(
        of: &VirtualCluster,
        chain: ChainIndex,
        dialer: &Dialer,
        clock: Clock,
    ) -> Result<Self, Stop> {
        let name = standbys::name_of(of, chain)?;
        let Some(cluster) = of.chain(chain).active.as_ref().map(|term| term.cluster.clone()) else {
            return Err(Stop::Failed(format!("cluster {name} is not available")));
        };
        // The ids that clients see must not change because of a topic that they do not see.
        let topic_ids = Arc::new(TopicIds::new(&of.name, []));
        let branch = VirtualCluster { topic_ids, ..of.branch(chain).unrestricted() };
        Ok(Self { client: OwnClient::new(&branch, dialer.clone(), clock), cluster, name })
    }

    /// Requests to one cluster of a chain, active or not, in its own offsets.
    pub(super) fn direct(
        of: &VirtualCluster,
        chain: ChainIndex,
        term: &Term,
        dialer: &Dialer,
        clock: Clock,
    ) -> Self {
        let cluster = term.cluster.clone();
        let term = Term { cluster: cluster.clone(), since: 1, ..Term::default() };
        let alone = Chain {
            clusters: vec![cluster.clone()],
            active: Some(term.clone()),
            last: Some(term),
            ..Chain::default()
        };
        let topic_ids = Arc::new(TopicIds::new(&of.name, []));
        let branch = VirtualCluster { topic_ids, chains: vec![alone], ..of.branch(chain).unrestricted() };
        Self { client: OwnClient::new(&branch, dialer.clone(), clock), name: cluster.name.clone(), cluster }
    }

    async fn send(
        &mut self,
        key: ApiKey,
        versions: RangeInclusive<i16>,
        request: Struct,
    ) -> Result<Struct, Stop> {
        let Some(version) = self.client.version(key, versions) else {
            return refuse(format!("the clusters offer no suitable version of {}", name(key)));
        };
        let answer = Box::pin(self.client.call(key, version, &request)).await;
        answer.map_err(|why| Stop::Failed(format!("cluster {}: {why}", self.cluster.name)))
    }

    async fn call(
        &mut self,
        key: ApiKey,
        versions: RangeInclusive<i16>,
        request: Struct,
    ) -> Result<Struct, Stop> {
        let answer = self.send(key, versions, request).await?;
        self.check(key, &answer).map(|()| answer)
    }

    /// Fails if there is an error code anywhere in a response.
    fn check(&self, key: ApiKey, part: &Struct) -> Result<(), Stop> {
        let code = part.i16("ErrorCode");
        if code != 0 {
            let text = part.opt_str("ErrorMessage").map(|text| format!(": {text}")).unwrap_or_default();
            let why =
                format!("cluster {} answered {} with error code {code}{text}", self.cluster.name, name(key));
            return Err(if FINAL.contains(&code) { Stop::Refused(why) } else { Stop::Failed(why) });
        }
        part.fields().flat_map(|(field, _)| part.structs(field)).try_for_each(|inner| self.check(key, inner))
    }

    pub(super) async fn topics(&mut self) -> Result<Vec<Arc<str>>, Stop> {
        let answer = self.send(ApiKey::METADATA, 10..=12, Struct::new().with("Topics", Value::Null)).await?;
        Ok(answer.structs("Topics").map(|topic| topic.str("Name").into()).collect())
    }

    /// The metadata of a topic; `None`: it does not exist.
    async fn describe(&mut self, topic: &str) -> Result<Option<Struct>, Stop> {
        let request = about(topic, Vec::new()).with("AllowAutoTopicCreation", false);
        let answer = self.send(ApiKey::METADATA, 10..=12, request).await?;
        let found =
            answer.structs("Topics").next().ok_or_else(|| Stop::Failed("it was not described".into()))?;
        match found.i16("ErrorCode") {
            error::UNKNOWN_TOPIC_OR_PARTITION | INVALID_TOPIC => Ok(None),
            _ => self.check(ApiKey::METADATA, found).map(|()| Some(found.clone())),
        }
    }

    /// The offsets that consumers can read; `None`: the topic does not exist.
    pub(super) async fn extent(&mut self, topic: &str) -> Result<Option<Extent>, Stop> {
        let Some(found) = self.describe(topic).await? else { return Ok(None) };
        let id = self.cluster.topology.load().topics.get(topic).and_then(|topic| topic.real_id());
        let id =
            id.ok_or_else(|| Stop::Failed(format!("cluster {} gives it no topic id", self.cluster.name)))?;
        let count = found.array("Partitions").len();
        let starts = self.offsets(topic, count, LOG_START).await?;
        let ends = self.offsets(topic, count, HIGH_WATERMARK).await?;
        let epoch =
            found.structs("Partitions").map(|partition| partition.i32("LeaderEpoch")).fold(0, i32::max);
        // One log without records ends before the gap behind which it starts.
        let partitions = starts.into_iter().zip(ends).map(|(start, end)| start..end.max(start)).collect();
        Ok(Some(Extent { cluster: self.name.clone(), id, epoch, partitions }))
    }

    /// Whether the leaders have no record behind an extent, replicated or not.
    pub(super) async fn ends_with(&mut self, topic: &str, extent: &Extent) -> Result<bool, Stop> {
        let ends = self.offsets(topic, extent.partitions.len(), LOG_END).await?;
        Ok(extent.partitions.iter().zip(ends).all(|(offsets, end)| offsets.end == end.max(offsets.start)))
    }

    async fn offsets(
        &mut self,
        topic: &str,
        count: usize,
        (replica, time): (i32, i64),
    ) -> Result<Vec<i64>, Stop> {
        let asked = (0_i32..)
            .take(count)
            .map(|index| Struct::new().with("PartitionIndex", index).with("Timestamp", time));
        let answer = self
            .call(ApiKey::LIST_OFFSETS, 1..=7, about(topic, asked.collect()).with("ReplicaId", replica))
            .await?;
        let found: BTreeMap<i32, i64> =
            partitions(&answer, topic).map(|p| (p.i32("PartitionIndex"), p.int("Offset"))).collect();
        let all = (0..).take(count).map(|index| found.get(&index).copied().filter(|offset| *offset >= 0));
        all.collect::<Option<_>>().ok_or_else(|| Stop::Failed("a partition has no offset".into()))
    }

    /// The id of a producer that has written to a topic in a transaction, as far as its leaders remember. With `only_open` that
    /// transaction has no marker yet.
    pub(super) async fn transactional_producer(
        &mut self,
        topic: &str,
        count: usize,
        only_open: bool,
    ) -> Result<Option<i64>, Stop> {
        let indexes: Vec<Value> = (0_i32..).take(count).map(Value::from).collect();
        let topics = vec![Struct::new().with("Name", topic).with("PartitionIndexes", indexes)];
        let answer =
            self.call(ApiKey::DESCRIBE_PRODUCERS, 0..=0, Struct::new().with("Topics", topics)).await?;
        let mut producers =
            partitions(&answer, topic).flat_map(|partition| partition.structs("ActiveProducers"));
        let found = producers.find(|of| {
            of.int("CurrentTxnStartOffset") >= 0 || (!only_open && of.int("CoordinatorEpoch") >= 0)
        });
        Ok(found.map(|of| of.int("ProducerId")))
    }

    /// Whether coordinators can be asked for their transactions (KIP-664, Kafka 3.0).
    pub(super) fn lists_transactions(&self) -> bool {
        [ApiKey::LIST_TRANSACTIONS, ApiKey::DESCRIBE_TRANSACTIONS]
            .into_iter()
            .all(|key| self.client.version(key, 0..=0).is_some())
    }

    /// The first of these transactional ids that no coordinator serves yet. Asking makes a cluster create its transaction log.
    pub(super) async fn without_coordinator(&mut self, ids: &[Arc<str>]) -> Result<Option<String>, Stop> {
        const NOT_READY: [i16; 3] =
            [error::COORDINATOR_LOAD_IN_PROGRESS, error::COORDINATOR_NOT_AVAILABLE, error::NOT_COORDINATOR];
        let ids: Vec<Value> = ids.iter().map(|id| Value::from(&**id)).collect();
        let request = Struct::new().with("TransactionalIds", ids);
        let described = self.send(ApiKey::DESCRIBE_TRANSACTIONS, 0..=0, request).await?;
        let found =
            described.structs("TransactionStates").find(|of| NOT_READY.contains(&of.i16("ErrorCode")));
        Ok(found.map(|of| of.str("TransactionalId").to_owned()))
    }

    /// The transactions that are open or whose markers are being written, as entries of a DescribeTransactions response.
    pub(super) async fn incomplete_transactions(&mut self) -> Result<Vec<Struct>, Stop> {
        const STATES: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];
        let request = Struct::new().with("StateFilters", STATES.map(Value::from).to_vec());
        let listed = self.call(ApiKey::LIST_TRANSACTIONS, 0..=0, request).await?;
        let ids: Vec<Value> =
            listed.structs("TransactionStates").map(|of| of.get("TransactionalId").clone()).collect();
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let request = Struct::new().with("TransactionalIds", ids);
        let described = self.call(ApiKey::DESCRIBE_TRANSACTIONS, 0..=0, request).await?;
        Ok(described
            .structs("TransactionStates")
            .filter(|of| STATES.contains(&of.str("TransactionState")))
            .cloned()
            .collect())
    }

    pub(super) async fn settings(&mut self, topic: &str) -> Result<Settings, Stop> {
        let resource = Struct::new()
            .with("ResourceType", TOPIC)
            .with("ResourceName", topic)
            .with("ConfigurationKeys", Value::Null);
        let answer = self
            .call(ApiKey::DESCRIBE_CONFIGS, 1..=4, Struct::new().with("Resources", vec![resource]))
            .await?;
        let setting = |of: &Struct| {
            (of.str("Name").into(), (of.str("Value").into(), of.int("ConfigSource") == SET_ON_TOPIC))
        };
        Ok(answer.structs("Results").flat_map(|result| result.structs("Configs")).map(setting).collect())
    }

    /// The replication factor. A partition has more replicas while it is reassigned.
    pub(super) async fn replicas(&mut self, topic: &str) -> Result<Option<usize>, Stop> {
        let found = self.describe(topic).await?.unwrap_or_default();
        Ok(found.structs("Partitions").map(|partition| partition.array("ReplicaNodes").len()).min())
    }

    /// Creates a topic with the partitions and the replication factor that it has on another cluster.
    pub(super) async fn create(
        &mut self,
        topic: &str,
        like: &mut Self,
        settings: Vec<Struct>,
        validate_only: bool,
    ) -> Result<(), Stop> {
        let model = like.describe(topic).await?.unwrap_or_default();
        let replicas = like.replicas(topic).await?;
        let new = Struct::new()
            .with("Name", topic)
            .with("NumPartitions", i32::try_from(model.array("Partitions").len()).unwrap_or(0))
            .with("ReplicationFactor", replicas.and_then(|count| i16::try_from(count).ok()).unwrap_or(0))
            .with("Configs", settings);
        let request = Struct::new().with("Topics", vec![new]).with("validateOnly", validate_only);
        self.call(ApiKey::CREATE_TOPICS, 2..=7, request).await.map(drop)
    }

    /// Raises the number of partitions of a topic.
    pub(super) async fn grow(&mut self, topic: &str, count: usize, validate_only: bool) -> Result<(), Stop> {
        const CREATE_PARTITIONS: ApiKey = ApiKey(37);
        const INVALID_PARTITIONS: i16 = 37;
        let count = i32::try_from(count).unwrap_or(0);
        let grown = Struct::new().with("Name", topic).with("Count", count).with("Assignments", Value::Null);
        let request = Struct::new().with("Topics", vec![grown]).with("ValidateOnly", validate_only);
        let answer = self.send(CREATE_PARTITIONS, 0..=3, request.with("TimeoutMs", 10_000)).await?;
        // An earlier attempt has added them, and the metadata does not show that yet.
        if answer.structs("Results").any(|result| result.i16("ErrorCode") == INVALID_PARTITIONS) {
            return Ok(());
        }
        self.check(CREATE_PARTITIONS, &answer)
    }

    /// All groups with their protocol types.
    pub(super) async fn groups(&mut self) -> Result<Vec<(String, String)>, Stop> {
        let answer = self.call(ApiKey::LIST_GROUPS, 0..=5, Struct::new()).await?;
        Ok(answer
            .structs("Groups")
            .map(|group| (group.str("GroupId").into(), group.str("ProtocolType").into()))
            .collect())
    }

    pub(super) async fn share_group_reads(&mut self, group: &str, topic: &str) -> Result<bool, Stop> {
        let groups = vec![Struct::new().with("GroupId", group).with("Topics", Value::Null)];
        let answer = self
            .call(ApiKey::DESCRIBE_SHARE_GROUP_OFFSETS, 0..=1, Struct::new().with("Groups", groups))
            .await?;
        Ok(answer
            .structs("Groups")
            .flat_map(|group| group.structs("Topics"))
            .any(|read| read.str("TopicName") == topic))
    }

    /// What a group has committed of a topic, as partitions of an OffsetFetch response.
    pub(super) async fn committed(&mut self, group: &str, topic: &str) -> Result<Vec<Struct>, Stop> {
        let request = Struct::new().with("GroupId", group).with("Topics", Value::Null);
        Ok(partitions(&self.call(ApiKey::OFFSET_FETCH, 2..=7, request).await?, topic).cloned().collect())
    }

    /// Commits without a member. The coordinator accepts that only if the group has none on this cluster.
    pub(super) async fn commit(
        &mut self,
        group: &str,
        topic: &str,
        partitions: Vec<Struct>,
    ) -> Result<(), Stop> {
        let request = about(topic, partitions).with("GroupId", group).with("GenerationIdOrMemberEpoch", -1);
        self.call(ApiKey::OFFSET_COMMIT, 2..=8, request).await.map(drop)
    }

    /// Deletes what a group has committed of the first `count` partitions of a topic.
    pub(super) async fn delete_commits(
        &mut self,
        group: &str,
        topic: &str,
        count: usize,
    ) -> Result<(), Stop> {
        let partitions = (0_i32..).take(count).map(|index| Struct::new().with("PartitionIndex", index));
        let request = about(topic, partitions.collect()).with("GroupId", group);
        self.call(ApiKey::OFFSET_DELETE, 0..=0, request).await.map(drop)
    }
}

fn name(key: ApiKey) -> &'static str {
    tables::api(key.0).map_or("a request", |api| api.name)
}

fn about(topic: &str, partitions: Vec<Struct>) -> Struct {
    let topic = Struct::new().with("Name", topic);
    Struct::new().with(
        "Topics",
        vec![if partitions.is_empty() { topic } else { topic.with("Partitions", partitions) }],
    )
}

fn partitions<'a>(answer: &'a Struct, topic: &'a str) -> impl Iterator<Item = &'a Struct> {
    answer.structs("Topics").filter(move |of| of.str("Name") == topic).flat_map(|of| of.structs("Partitions"))
}

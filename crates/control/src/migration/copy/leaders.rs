//! Requests to the leaders of partitions, to all brokers at the same time. They pass no session, so nothing in them is translated or held.

use crate::{
    kafka::{CallError, Connection, Log},
    migration::job::Stop,
};
use pointsman_core::{
    cluster::{Cluster, NodeId},
    config::Address,
    limits::MIGRATION_REQUEST,
};
use pointsman_socket::Dialer;
use pointsman_wire::{ApiKey, Struct, Value};
use std::{collections::BTreeMap, sync::Arc};
use tokio::{task::JoinSet, time::timeout};

/// The last version of Produce and Fetch that names topics.
const BY_NAME: i16 = 12;
const READ_COMMITTED: i8 = 1;
/// How long a leader may wait for its followers: less than [`MIGRATION_REQUEST`].
const REPLICATION_MS: i32 = 10_000;

/// The field names of topics, their name, their partitions, and the index of one.
type Names = [&'static str; 4];

/// An API, with the names in its request and in its response.
struct Api(ApiKey, Names, Names);

const FETCH: Api = Api(
    ApiKey::FETCH,
    ["Topics", "Topic", "Partitions", "Partition"],
    ["Responses", "Topic", "Partitions", "PartitionIndex"],
);
const PRODUCE: Api = Api(
    ApiKey::PRODUCE,
    ["TopicData", "Name", "PartitionData", "Index"],
    ["Responses", "Name", "PartitionResponses", "Index"],
);

/// The entry of each requested partition in the responses. None has an error.
pub(super) type Answers = BTreeMap<Log, Struct>;

/// Connections to the brokers of one cluster.
pub(super) struct Leaders {
    pub(super) cluster: Arc<Cluster>,
    dialer: Dialer,
    connections: BTreeMap<NodeId, Connection>,
}

impl Leaders {
    pub(super) fn new(cluster: &Arc<Cluster>, dialer: &Dialer) -> Self {
        Self { cluster: cluster.clone(), dialer: dialer.of(&cluster.name), connections: BTreeMap::new() }
    }

    /// Reads committed records from these offsets on, without waiting for any. `max_bytes`: of each partition, and of each broker.
    pub(super) async fn fetch(
        &mut self,
        offsets: Vec<(Log, i64)>,
        max_bytes: [u64; 2],
    ) -> Result<Answers, Stop> {
        let [of_partition, of_broker] = max_bytes.map(|bytes| i32::try_from(bytes).unwrap_or(i32::MAX));
        let part = |(log, offset): (Log, i64)| {
            (log, Struct::new().with("FetchOffset", offset).with("PartitionMaxBytes", of_partition))
        };
        let request = Struct::new()
            .with("ReplicaId", -1)
            .with("MaxBytes", of_broker)
            .with("IsolationLevel", READ_COMMITTED);
        self.split(&FETCH, &request, offsets.into_iter().map(part).collect()).await
    }

    /// Appends a batch to each of these partitions, on all in-sync replicas. The partitions of a topic must be adjacent.
    pub(super) async fn produce(&mut self, batches: Vec<(Log, bytes::Bytes)>) -> Result<Answers, Stop> {
        let parts =
            batches.into_iter().map(|(log, batch)| (log, Struct::new().with("Records", batch))).collect();
        self.split(&PRODUCE, &Struct::new().with("Acks", -1).with("TimeoutMs", REPLICATION_MS), parts).await
    }

    /// The id of a new idempotent producer, from the leader of any partition.
    pub(super) async fn new_producer(&mut self, log: &Log) -> Result<i64, Stop> {
        let requests = vec![(self.leader(log)?, Struct::new().with("TransactionalId", Value::Null))];
        let answer = self.send(ApiKey::INIT_PRODUCER_ID, requests).await?.pop().unwrap_or_default();
        self.check(log, &answer).map(|()| answer.int("ProducerId"))
    }

    async fn split(
        &mut self,
        api: &Api,
        request: &Struct,
        parts: Vec<(Log, Struct)>,
    ) -> Result<Answers, Stop> {
        let Api(key, [topics, name, partitions, index], reported) = *api;
        let (mut by_leader, mut logs) = (BTreeMap::<NodeId, Vec<(Arc<str>, Struct)>>::new(), Vec::new());
        for (log, part) in parts {
            by_leader.entry(self.leader(&log)?).or_default().push((log.0.clone(), part.with(index, log.1)));
            logs.push(log);
        }
        let mut requests = Vec::new();
        for (node, parts) in by_leader {
            let topic = |same: &[(Arc<str>, Struct)]| {
                let entries: Vec<Struct> = same.iter().map(|(_, part)| part.clone()).collect();
                Struct::new().with(name, &*same[0].0).with(partitions, entries)
            };
            let all: Vec<Struct> = parts.chunk_by(|a, b| a.0 == b.0).map(topic).collect();
            requests.push((node, request.clone().with(topics, all)));
        }
        let mut entries = entries(&self.send(key, requests).await?, reported);
        let answer = |log: Log| {
            let entry = entries.remove(&log).ok_or_else(|| self.failed("an answer lacks a partition"))?;
            self.check(&log, &entry).map(|()| (log, entry))
        };
        logs.into_iter().map(answer).collect()
    }

    async fn send(&mut self, key: ApiKey, requests: Vec<(NodeId, Struct)>) -> Result<Vec<Struct>, Stop> {
        let (mut exchanges, mut answers) = (JoinSet::new(), Vec::new());
        for (node, request) in requests {
            let address = self.cluster.topology.load().address(node).cloned();
            let address = address.ok_or_else(|| self.failed("a leader has no address"))?;
            let dial = (self.dialer.clone(), address);
            let exchange = Box::pin(exchange(self.connections.remove(&node), dial, key, request));
            exchanges.spawn(async move { (node, timeout(MIGRATION_REQUEST, exchange).await) });
        }
        while let Some(ended) = exchanges.join_next().await {
            match ended.map_err(|why| self.failed(&why.to_string()))? {
                (node, Ok(Ok((connection, answer)))) => {
                    self.connections.insert(node, connection);
                    answers.push(answer);
                }
                (node, Ok(Err(why))) => return Err(self.failed(&format!("broker {node}: {why}"))),
                (node, Err(_)) => return Err(self.failed(&format!("broker {node} does not answer"))),
            }
        }
        Ok(answers)
    }

    fn leader(&self, (topic, index): &Log) -> Result<NodeId, Stop> {
        let leader = self.cluster.topology.load().leader(topic, *index);
        leader.ok_or_else(|| self.failed(&format!("partition {index} has no leader")).of(topic))
    }

    fn check(&self, (topic, index): &Log, answer: &Struct) -> Result<(), Stop> {
        let code = answer.i16("ErrorCode");
        let why = || {
            format!(
                "cluster {} answered the copy of partition {index} with error code {code}",
                self.cluster.name
            )
        };
        let remedy = match code {
            0 => return Ok(()),
            10 | 18 => "raise max.message.bytes and segment.bytes there",
            29 | 31 => "allow Pointsman's user to read and write the topic there",
            32 => "let the topic accept the records' timestamps there",
            87 => "a record is invalid there, for example because it has no key",
            _ => return Err(Stop::Failed(why()).of(topic)),
        };
        Err(Stop::Refused(format!("{}: {remedy}", why())).of(topic))
    }

    fn failed(&self, why: &str) -> Stop {
        Stop::Failed(format!("cluster {}: {why}", self.cluster.name))
    }
}

fn entries(answers: &[Struct], [topics, name, partitions, index]: Names) -> Answers {
    let mut entries = Answers::new();
    for topic in answers.iter().flat_map(|answer| answer.structs(topics)) {
        let name: Arc<str> = topic.str(name).into();
        entries
            .extend(topic.structs(partitions).map(|entry| ((name.clone(), entry.i32(index)), entry.clone())));
    }
    entries
}

async fn exchange(
    kept: Option<Connection>,
    (dialer, address): (Dialer, Address),
    key: ApiKey,
    request: Struct,
) -> Result<(Connection, Struct), CallError> {
    let mut broker = match Box::pin(Connection::renew(kept, &dialer)).await {
        Some(broker) => broker,
        None => {
            let mut broker = Connection::from(Box::pin(dialer.open(&address, MIGRATION_REQUEST)).await?);
            broker.api_versions().await?;
            broker
        }
    };
    let version = broker.version(key.0)?.min(BY_NAME);
    let answer = broker.call(key.0, version, &request).await?;
    Ok((broker, answer))
}
